//! The leader's own work on barrier terms: it adds a new term when the newest one has sealed for long enough, and
//! retires terms under which nothing is sealed any more.
//!
//! # Retiring a term
//! 1. Every member says that it seals under the newest term.
//! 2. The leader takes an index that it has committed since. Every entry behind it is sealed under the newest term, by
//!    whichever leader.
//! 3. Keys in the state are sealed again. Members that hold anything under an older term are compacted, one after the
//!    other.
//! 4. Every member says that its log begins behind the index, and that nothing in its files is under an older term.
//! 5. The keyring loses the older terms. From then on `apply` answers Conflict to keys that were sealed before, and the
//!    chain of successors begins at the oldest term that is left.
//!
//! A member that does not answer keeps the terms in place, since it may need an older one to start. None of this begins
//! before the sessions have ended whose tokens are sealed under an older term.
//!
//! Nothing but the index is kept between two turns, and a change of the leader's term drops that. So a new leader
//! begins with the first step.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use consensus::{Holdings, Proposal, Published, Replica, Role};
use key_service::{Barrier, IdempotencyKey, KeyMaterial, SealedKind, TermBounds, record_term};
use state::{Applied, Authority, Command, Keyring, Reseal, Resealed, SealedKey, SetKeyring, State};
use types::{NodeId, Principal, ProposalId, Timestamp, limits};

use crate::pipeline::Pipeline;
use crate::pipeline::replicated::Replicated;
use crate::service::Service;

/// Pause between two looks of the leader for work.
const LOOK_EVERY: Duration = Duration::from_secs(20);
/// Pause between two looks where no term is retired: an age of days and a count of billions need no closer look.
const LOOK_RARELY: Duration = Duration::from_mins(10);
/// From one step to the next while there is.
const PAUSE: Duration = Duration::from_millis(200);
/// Time for a pass of the barrier.
const BARRIER_TIME: Duration = Duration::from_secs(10);

/// The terms of a keyring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Terms {
    /// The number of the oldest one.
    pub oldest: u32,
    /// The number of the one that seals.
    pub newest: u32,
    /// Time when the newest term was made; `None` if that is not known.
    pub created: Option<Timestamp>,
}

/// A keyring with other terms, ready to be proposed.
pub struct ChangedTerms {
    /// See [`Keyring::sealed`].
    pub sealed: Vec<u8>,
    /// See [`Keyring::terms`].
    pub terms: Vec<u8>,
}

impl std::fmt::Debug for ChangedTerms {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ChangedTerms")
    }
}

/// The keyring of this node, as far as no operator is needed. The functions block.
pub trait TermKeeper: Send + Sync {
    /// The terms of `current`, or of this node's file when there is none in the state.
    ///
    /// # Errors
    /// What is wrong with the keyring.
    fn terms(&self, current: Option<&Keyring>) -> Result<Terms, String>;

    /// Makes the keyring with one more term, with what opens the root key unattended.
    ///
    /// # Errors
    /// What is in the way, and what an operator can do about it.
    fn rotate(&self, current: Option<&Keyring>) -> Result<ChangedTerms, String>;

    /// Makes the keyring without the terms before `oldest`.
    ///
    /// # Errors
    /// What is wrong with the keyring.
    fn retire(&self, current: Option<&Keyring>, oldest: u32) -> Result<ChangedTerms, String>;
}

/// The state of the work on terms on this node, for its metrics.
#[derive(Debug, Default)]
pub struct TermsHealth {
    overdue: AtomicBool,
}

impl TermsHealth {
    /// Returns whether this node leads and could not replace a term that has sealed for long enough.
    pub fn is_overdue(&self) -> bool {
        self.overdue.load(Ordering::Relaxed)
    }
}

impl Service {
    /// Has the service look after the barrier terms whenever this node leads. Older terms go once the newest one is as
    /// old as `grace`, which should be no less than the longest session; `None` keeps them.
    pub fn keep_terms(
        &self,
        keeper: Arc<dyn TermKeeper>,
        bounds: TermBounds,
        grace: Option<Duration>,
    ) -> Arc<TermsHealth> {
        let health = Arc::<TermsHealth>::default();
        tasks::spawn(run(Arc::downgrade(&self.pipeline), Turns::new(keeper, bounds, grace, health.clone())));
        health
    }
}

/// The members, as far as the terms need them.
pub(crate) trait Members: Send + Sync {
    /// The leader's term of Raft, if this node leads.
    fn leads_in(&self) -> Option<u64>;

    /// The terms and log indices in every member's files.
    fn holdings(&self) -> impl Future<Output = BTreeMap<NodeId, Result<Holdings, String>>> + Send;

    /// Has a member's files hold nothing that has left the state.
    fn compact(&self, member: NodeId) -> impl Future<Output = Result<(), String>> + Send;
}

impl Members for Replica {
    fn leads_in(&self) -> Option<u64> {
        let status = self.status();
        (status.role == Role::Leader).then_some(status.term)
    }

    fn holdings(&self) -> impl Future<Output = BTreeMap<NodeId, Result<Holdings, String>>> + Send {
        Self::holdings(self)
    }

    fn compact(&self, member: NodeId) -> impl Future<Output = Result<(), String>> + Send {
        Self::compact(self, member)
    }
}

async fn run(pipeline: Weak<Pipeline<Replica>>, mut turns: Turns) {
    // To know what a term has sealed, all members are asked, and they read their logs for that.
    let look_every = if turns.grace.is_some() { LOOK_EVERY } else { LOOK_RARELY };
    let mut pause = LOOK_EVERY;
    loop {
        tokio::time::sleep(pause).await;
        let Some(pipeline) = pipeline.upgrade() else { return };
        pause = if Box::pin(turns.take(&pipeline)).await { PAUSE } else { look_every };
    }
}

/// One turn after the other.
pub(crate) struct Turns {
    keeper: Arc<dyn TermKeeper>,
    bounds: TermBounds,
    grace: Option<Duration>,
    health: Arc<TermsHealth>,
    fence: Option<Fence>,
}

/// A point of the log behind which everything is sealed under the newest term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Fence {
    newest: u32,
    raft_term: u64,
    index: u64,
}

impl Turns {
    pub(crate) fn new(
        keeper: Arc<dyn TermKeeper>,
        bounds: TermBounds,
        grace: Option<Duration>,
        health: Arc<TermsHealth>,
    ) -> Self {
        Self { keeper, bounds, grace, health, fence: None }
    }

    /// Takes one step, if one is due and this node leads. Returns whether there may be another one at once.
    pub(crate) async fn take<R: Replicated + Members>(&mut self, pipeline: &Pipeline<R>) -> bool {
        let Some(raft_term) = pipeline.replicated.leads_in() else {
            self.fence = None;
            self.health.overdue.store(false, Ordering::Relaxed);
            return false;
        };
        match self.step(pipeline, raft_term).await {
            Ok(goes_on) => goes_on,
            Err(why) => {
                tracing::warn!(why, "work on the barrier terms has to wait");
                false
            }
        }
    }

    async fn step<R: Replicated + Members>(&mut self, pipeline: &Pipeline<R>, raft_term: u64) -> Result<bool, String> {
        let published = pipeline.replicated.local_state();
        if published.state.cluster().is_none() {
            return Ok(false);
        }
        let (current, made_of) = (published.state.keyring().cloned(), MadeOf::of(&published));
        // A compaction may take ten minutes, and would keep every secret of this state in memory.
        drop(published);
        let terms = self.ask({
            let current = current.clone();
            move |keeper| keeper.terms(current.as_deref())
        });
        let (terms, members) = (terms.await?, pipeline.replicated.holdings().await);
        if let Some(due) = self.bounds.due(terms.created, records(&members, terms.newest), pipeline.clock.now()) {
            let prepared = self.ask(move |keeper| keeper.rotate(current.as_deref())).await;
            self.health.overdue.store(prepared.is_err(), Ordering::Relaxed);
            match prepared {
                Ok(prepared) => {
                    set_keyring(pipeline, made_of, prepared, false).await?;
                    tracing::info!(?due, after = terms.newest, "a new barrier term begins");
                    return Ok(true);
                }
                // The keyring may be full, and then the end of old terms is what makes room.
                Err(why) => tracing::warn!(?due, why, "the newest barrier term is due to be followed, and is not"),
            }
        } else {
            self.health.overdue.store(false, Ordering::Relaxed);
        }
        // Tokens of sessions are sealed too, and there is no list of them.
        let is_settled = |grace| terms.created.is_none_or(|at| pipeline.clock.now().since(at) >= grace);
        if !self.grace.is_some_and(is_settled) || terms.oldest == terms.newest {
            self.fence = None;
            return Ok(false);
        }
        self.retire(pipeline, raft_term, terms, &members).await
    }

    /// The next step on the way to the end of the older terms.
    async fn retire<R: Replicated + Members>(
        &mut self,
        pipeline: &Pipeline<R>,
        raft_term: u64,
        terms: Terms,
        members: &BTreeMap<NodeId, Result<Holdings, String>>,
    ) -> Result<bool, String> {
        let published = pipeline.replicated.local_state();
        if let Some(reseal) = next_reseal(&published.state, pipeline.barrier(), terms.newest)? {
            let applied = propose(pipeline, published.applied_index, Command::Reseal(reseal)).await?;
            return Ok(applied == Applied::Resealed);
        }
        drop(published);
        let mut holdings = Vec::with_capacity(members.len());
        for (id, said) in members {
            match said {
                Ok(said) if said.active_term == terms.newest => holdings.push((*id, *said)),
                Ok(_) => return Ok(false),
                Err(why) => {
                    tracing::debug!(member = %id, why, "older barrier terms stay, since a member does not answer");
                    return Ok(false);
                }
            }
        }
        let same = |fence: &Fence| (fence.newest, fence.raft_term) == (terms.newest, raft_term);
        let Some(fence) = self.fence.filter(same) else {
            let deadline = Instant::now() + BARRIER_TIME;
            let passed = pipeline.replicated.read_barrier(deadline).await.map_err(|error| error.to_string())?;
            // Led in the same term before and after, so what is committed now was committed in it.
            if pipeline.replicated.leads_in() == Some(raft_term) {
                self.fence = Some(Fence { newest: terms.newest, raft_term, index: passed.applied_index });
            }
            return Ok(true);
        };
        let is_old =
            |said: &Holdings| said.oldest_term < terms.newest || said.purged < fence.index || said.is_receiving;
        if let Some((member, _)) = holdings.iter().find(|(_, said)| is_old(said)) {
            pipeline
                .replicated
                .compact(*member)
                .await
                .map_err(|why| format!("member {member} is not compacted: {why}"))?;
            return Ok(true);
        }
        let published = pipeline.replicated.local_state();
        let current = published.state.keyring().cloned();
        let left = self.ask(move |keeper| keeper.retire(current.as_deref(), terms.newest)).await?;
        set_keyring(pipeline, MadeOf::of(&published), left, true).await?;
        tracing::info!(before = terms.newest, "older barrier terms are retired");
        self.fence = None;
        Ok(false)
    }

    async fn ask<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn TermKeeper) -> Result<T, String> + Send + 'static,
    ) -> Result<T, String> {
        let keeper = self.keeper.clone();
        tasks::blocking(move || work(&*keeper)).await.map_err(|error| error.to_string())?
    }
}

/// The keyring that a new one was made of.
#[derive(Clone, Copy)]
struct MadeOf {
    revision: u64,
    /// Log index of the state that had the keyring.
    index: u64,
}

impl MadeOf {
    fn of(published: &Published) -> Self {
        let revision = published.state.keyring().map_or(0, |keyring| keyring.revision);
        Self { revision, index: published.applied_index }
    }
}

/// Puts a new keyring in the place of the one that it was made of.
async fn set_keyring<R: Replicated>(
    pipeline: &Pipeline<R>,
    made_of: MadeOf,
    changed: ChangedTerms,
    retires: bool,
) -> Result<(), String> {
    let ChangedTerms { sealed, terms } = changed;
    let set = SetKeyring { revision: made_of.revision + 1, sealed: sealed.into(), terms: terms.into(), retires };
    propose(pipeline, made_of.index, Command::SetKeyring(set)).await.map(drop)
}

/// Records that the members have sealed under a term. A member that does not say counts as the busiest of those that
/// do: it may have led.
fn records(members: &BTreeMap<NodeId, Result<Holdings, String>>, term: u32) -> u64 {
    let said = |said: &Result<Holdings, String>| match said {
        Ok(said) if said.active_term == term => Some(said.sealed_records),
        Ok(_) => Some(0),
        Err(_) => None,
    };
    let most = members.values().filter_map(said).max().unwrap_or(0);
    members.values().map(|member| said(member).unwrap_or(most)).fold(0, u64::saturating_add)
}

/// The keys of the state that are sealed under older terms, as many as one command takes, sealed again.
fn next_reseal(state: &State, barrier: &Barrier, newest: u32) -> Result<Option<Reseal>, String> {
    let is_older = |key: &SealedKey, sealed: &[u8]| {
        let term = match key {
            SealedKey::Material { .. } => KeyMaterial::sealing_term(sealed),
            SealedKey::Idempotency
            | SealedKey::AccessKey(_)
            | SealedKey::MfaSeed(_)
            | SealedKey::ReviewCredential(_)
            | SealedKey::Authority(_) => record_term(sealed),
        };
        term.is_none_or(|term| term < newest)
    };
    let older = state.sealed_keys().filter(|(key, sealed)| is_older(key, sealed));
    let keys = older.take(limits::RESEALS_PER_COMMAND).map(|(key, from)| {
        let to = resealed(state, barrier, barrier, &key, from)?;
        Ok(Resealed { key, from: from.clone(), to: to.into() })
    });
    let keys: Vec<Resealed> = keys.collect::<Result<_, String>>()?;
    Ok(Some(Reseal { keys }).filter(|reseal| !reseal.keys.is_empty()))
}

/// All sealed keys of a state, sealed by the barrier of another cluster that is to have the state.
///
/// # Errors
/// The key that does not open.
pub fn resealed_for(state: &State, from: &Barrier, to: &Barrier) -> Result<Vec<Resealed>, String> {
    let again = |(key, sealed): (SealedKey, &Arc<[u8]>)| {
        let again = resealed(state, from, to, &key, sealed)?;
        Ok(Resealed { key, from: sealed.clone(), to: again.into() })
    };
    state.sealed_keys().map(again).collect()
}

/// A key of the state that one barrier has sealed, sealed by another one.
fn resealed(state: &State, from: &Barrier, to: &Barrier, key: &SealedKey, sealed: &[u8]) -> Result<Vec<u8>, String> {
    let failed = |error: &dyn std::fmt::Display| format!("{key:?} cannot be sealed again: {error}");
    let again = |kind, name: &[u8]| {
        let opened = from.open(kind, name, sealed).map_err(|error| failed(&error))?;
        Ok(to.seal(kind, name, &opened))
    };
    match key {
        SealedKey::Idempotency => {
            let opened = IdempotencyKey::open(from, sealed).map_err(|error| failed(&error))?;
            Ok(opened.seal(to))
        }
        SealedKey::AccessKey(id) => again(SealedKind::AccessKeySecret, id.as_str().as_bytes()),
        SealedKey::MfaSeed(serial) => again(SealedKind::MfaSeed, serial.as_bytes()),
        SealedKey::ReviewCredential(arn) => again(SealedKind::ReviewCredential, arn.as_bytes()),
        SealedKey::Authority(role) => {
            let number = state.authority(*role).ok_or_else(|| failed(&"it is gone"))?.number;
            again(SealedKind::AuthorityKey, Authority::key_name(*role, number).as_bytes())
        }
        SealedKey::Material { key: id, number } => {
            let account = state.encryption_key(id).ok_or_else(|| failed(&"its key is gone"))?.account;
            let opened = KeyMaterial::open(from, account, *id, *number, sealed).map_err(|error| failed(&error))?;
            Ok(opened.seal(to))
        }
    }
}

async fn propose<R: Replicated>(pipeline: &Pipeline<R>, decided_at: u64, command: Command) -> Result<Applied, String> {
    let (kind, id) = (command.kind(), ProposalId::new(decided_at, key_service::random()));
    let proposal = Proposal { id, principal: Principal::System, decided_at, command };
    let receipt = pipeline.replicated.propose(proposal, Instant::now() + limits::REQUEST_DEADLINE).await;
    let receipt = receipt.map_err(|error| format!("{kind}: {error}"))?;
    receipt.outcome.map_err(|refusal| format!("{kind}: {refusal:?}"))
}
