//! Barrier key term maintenance on the leader. It adds a new term when the newest one reaches its age or usage limit,
//! and retires terms that no longer encrypt any data.
//!
//! # Retiring a term
//! 1. Every member reports that it encrypts under the newest term.
//! 2. The leader picks a log index that it has committed since then. Every later entry is encrypted under the newest
//!    term, whichever leader writes it.
//! 3. Keys in the state are re-encrypted. Members that hold any data under an older term are compacted, one at a time.
//! 4. Every member reports that its log starts after that index, and that nothing in its files is encrypted under an
//!    older term.
//! 5. The older terms are removed from the keyring. From then on, `apply` returns Conflict for keys that were encrypted
//!    under them, and the chain of successors starts at the oldest remaining term.
//!
//! An unresponsive member blocks retirement, because it may need an older term to start. Retirement does not begin
//! until all sessions whose tokens use an older term have expired and, in a restored cluster, until a scheduled backup has
//! rewrapped the keys of the audit records that exist only in the backup.
//!
//! Only the index is retained between steps, and it is discarded when the Raft term changes. A new leader therefore
//! starts again at step 1.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use consensus::{Holdings, Proposal, Published, Replica, Role};
use key_service::{Barrier, IdempotencyKey, KeyIdentity, KeyMaterial, SealedKind, TermBounds, record_term};
use state::{Applied, Authority, Command, Keyring, Reseal, Resealed, SealedKey, SetKeyring, State};
use tasks::Ticker;
use tokio::sync::watch;
use types::{NodeId, Principal, ProposalId, Timestamp, limits};

use crate::pipeline::Pipeline;
use crate::pipeline::replicated::Replicated;
use crate::service::Service;

/// How often the leader checks for work.
const CHECK_INTERVAL: Duration = Duration::from_secs(20);
/// The check interval when retirement is disabled. The limits are measured in days and billions of records, so
/// infrequent checks suffice.
const SLOW_CHECK_INTERVAL: Duration = Duration::from_mins(10);
/// The delay between consecutive steps while work remains.
const STEP_DELAY: Duration = Duration::from_millis(200);
/// The timeout for a read barrier.
const READ_BARRIER_TIMEOUT: Duration = Duration::from_secs(10);

/// The range of barrier key terms in a keyring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Terms {
    pub oldest: u32,
    /// The active term, which encrypts new data.
    pub newest: u32,
    /// When the newest term was created, if known.
    pub created: Option<Timestamp>,
}

/// An updated keyring, ready to be proposed.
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

/// Operations on this node's keyring that need no operator. The methods block.
pub trait KeyringEditor: Send + Sync {
    /// Returns the terms of `current`, or of this node's keyring file if the state has no keyring.
    ///
    /// # Errors
    /// A description of the problem with the keyring.
    fn terms(&self, current: Option<&Keyring>) -> Result<Terms, String>;

    /// Builds a keyring with one more term, using the auto-unseal mechanism to unwrap the root key.
    ///
    /// # Errors
    /// The reason for the failure, and what an operator can do about it.
    fn rotate(&self, current: Option<&Keyring>) -> Result<ChangedTerms, String>;

    /// Builds a keyring without the terms before `oldest`.
    ///
    /// # Errors
    /// A description of the problem with the keyring.
    fn retire(&self, current: Option<&Keyring>, oldest: u32) -> Result<ChangedTerms, String>;
}

/// The health of barrier key term maintenance on this node, for metrics.
#[derive(Debug, Default)]
pub struct TermsHealth {
    overdue: AtomicBool,
    /// The term that the last automatic rotation tried to replace.
    due_term: AtomicU32,
}

impl TermsHealth {
    /// Returns whether this node is the leader and failed to replace a term that is due for rotation.
    pub fn is_overdue(&self) -> bool {
        self.overdue.load(Ordering::Relaxed)
    }

    /// Like [`Self::is_overdue`], but false as soon as an operator has rotated the key, not only after the next check.
    pub fn is_term_overdue(&self, active_term: u32) -> bool {
        self.is_overdue() && active_term <= self.due_term.load(Ordering::Relaxed)
    }
}

impl Service {
    /// Starts the task that rotates and retires barrier key terms whenever this node is the leader. Older terms are
    /// retired once the newest term is older than `grace`, which should be at least the maximum session duration. If
    /// `grace` is `None`, retirement is disabled.
    pub fn start_term_maintenance(
        &self,
        keyring_editor: Arc<dyn KeyringEditor>,
        bounds: TermBounds,
        grace: watch::Receiver<Option<Duration>>,
    ) -> Arc<TermsHealth> {
        let health = Arc::<TermsHealth>::default();
        let turns = TermMaintenance::new(keyring_editor, bounds, *grace.borrow(), health.clone());
        self.pipeline
            .supervisor
            .isolated()
            .spawn_loop("barrier key rotation", &self.pipeline, |ticker| run(ticker, turns, grace));
        health
    }
}

/// The operations on cluster members that term maintenance needs.
pub(crate) trait Members: Send + Sync {
    /// Returns the Raft term if this node is the leader.
    fn raft_term_if_leader(&self) -> Option<u64>;

    /// Returns the barrier key terms and log indices in each member's files.
    fn holdings(&self) -> impl Future<Output = BTreeMap<NodeId, Result<Holdings, String>>> + Send;

    /// Compacts a member, so that its files hold nothing that was removed from the state.
    fn compact(&self, member: NodeId) -> impl Future<Output = Result<(), String>> + Send;
}

impl Members for Replica {
    fn raft_term_if_leader(&self) -> Option<u64> {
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

async fn run(ticker: Ticker<Pipeline<Replica>>, mut turns: TermMaintenance, grace: watch::Receiver<Option<Duration>>) {
    let mut pause = CHECK_INTERVAL;
    while let Some(pipeline) = ticker.after(pause).await {
        turns.grace = *grace.borrow();
        // Checks are expensive: counting a term's records makes every member read its log.
        let look_every = if turns.grace.is_some() { CHECK_INTERVAL } else { SLOW_CHECK_INTERVAL };
        pause = if Box::pin(turns.tick(&pipeline)).await { STEP_DELAY } else { look_every };
    }
}

/// Drives barrier key term maintenance, one step at a time.
pub(crate) struct TermMaintenance {
    keyring_editor: Arc<dyn KeyringEditor>,
    bounds: TermBounds,
    grace: Option<Duration>,
    health: Arc<TermsHealth>,
    fence: Option<Fence>,
}

/// A log position after which every entry is encrypted under the newest barrier key term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Fence {
    newest: u32,
    raft_term: u64,
    index: u64,
}

impl TermMaintenance {
    pub(crate) fn new(
        keyring_editor: Arc<dyn KeyringEditor>,
        bounds: TermBounds,
        grace: Option<Duration>,
        health: Arc<TermsHealth>,
    ) -> Self {
        Self { keyring_editor, bounds, grace, health, fence: None }
    }

    /// Runs one step if this node is the leader and work is due. Returns whether another step may follow immediately.
    pub(crate) async fn tick<R: Replicated + Members>(&mut self, pipeline: &Pipeline<R>) -> bool {
        let Some(raft_term) = pipeline.replicated.raft_term_if_leader() else {
            self.fence = None;
            self.health.overdue.store(false, Ordering::Relaxed);
            return false;
        };
        match self.step(pipeline, raft_term).await {
            Ok(has_more_work) => has_more_work,
            Err(why) => {
                tracing::warn!(why, "barrier key term maintenance failed; will retry");
                false
            }
        }
    }

    async fn step<R: Replicated + Members>(&mut self, pipeline: &Pipeline<R>, raft_term: u64) -> Result<bool, String> {
        let published = pipeline.replicated.local_state();
        if published.state.cluster().is_none() {
            return Ok(false);
        }
        let current = published.state.keyring().cloned();
        let base = BaseKeyring::of(&published);
        // A compaction can take ten minutes, and holding this state would keep all of its secrets in memory that long.
        drop(published);
        let terms = self.with_keyring_editor({
            let current = current.clone();
            move |keyring_editor| keyring_editor.terms(current.as_deref())
        });
        let terms = terms.await?;
        let members = pipeline.replicated.holdings().await;
        let now = pipeline.clock.settled();
        // The age of a term that was created under a wrong clock is unknown, which makes it due.
        let created = terms.created.filter(|created| *created <= now.plus_days(1));
        if let Some(due) = self.bounds.due(created, records(&members, terms.newest), now) {
            let prepared =
                self.with_keyring_editor(move |keyring_editor| keyring_editor.rotate(current.as_deref())).await;
            self.health.due_term.store(terms.newest, Ordering::Relaxed);
            self.health.overdue.store(prepared.is_err(), Ordering::Relaxed);
            match prepared {
                Ok(prepared) => {
                    set_keyring(pipeline, base, prepared, false).await?;
                    tracing::info!(?due, after = terms.newest, "started a new barrier key term");
                    return Ok(true);
                }
                // The keyring may be full, so carry on: retiring old terms frees space.
                Err(why) => tracing::warn!(?due, why, "barrier key term rotation is due but failed"),
            }
        } else {
            self.health.overdue.store(false, Ordering::Relaxed);
        }
        // Session tokens are encrypted under these terms too and cannot be enumerated, so wait for them to expire.
        let is_settled = |grace| terms.created.is_none_or(|at| pipeline.clock.settled().since(at) >= grace);
        if !self.grace.is_some_and(is_settled) || terms.oldest == terms.newest {
            self.fence = None;
            return Ok(false);
        }
        self.retire(pipeline, raft_term, terms, &members).await
    }

    /// Runs the next step of retiring the older terms.
    async fn retire<R: Replicated + Members>(
        &mut self,
        pipeline: &Pipeline<R>,
        raft_term: u64,
        terms: Terms,
        members: &BTreeMap<NodeId, Result<Holdings, String>>,
    ) -> Result<bool, String> {
        let published = pipeline.replicated.local_state();
        if super::backups::needs_older_terms(&published.state) {
            tracing::debug!("cannot retire older barrier key terms before the next successful scheduled backup");
            return Ok(false);
        }
        if let Some(reseal) = next_reseal(&published.state, pipeline.barrier(), terms.newest)? {
            let applied = propose(pipeline, published.applied_index, Command::Reseal(reseal)).await?;
            return Ok(applied == Applied::Resealed);
        }
        drop(published);
        let mut holdings = Vec::with_capacity(members.len());
        for (id, reported) in members {
            match reported {
                Ok(reported) if reported.active_term == terms.newest => holdings.push((*id, *reported)),
                Ok(_) => return Ok(false),
                Err(why) => {
                    tracing::debug!(member = %id, why, "cannot retire older barrier key terms: a member did not respond");
                    return Ok(false);
                }
            }
        }
        let same = |fence: &Fence| (fence.newest, fence.raft_term) == (terms.newest, raft_term);
        let Some(fence) = self.fence.filter(same) else {
            let deadline = Instant::now() + READ_BARRIER_TIMEOUT;
            let passed = pipeline.replicated.read_barrier(deadline).await.map_err(|error| error.to_string())?;
            // This node was the leader in the same Raft term before and after the read barrier, so the index was
            // committed in that term.
            if pipeline.replicated.raft_term_if_leader() == Some(raft_term) {
                self.fence = Some(Fence { newest: terms.newest, raft_term, index: passed.applied_index });
            }
            return Ok(true);
        };
        let is_old = |reported: &Holdings| {
            reported.oldest_term < terms.newest || reported.purged < fence.index || reported.is_receiving
        };
        if let Some((member, _)) = holdings.iter().find(|(_, reported)| is_old(reported)) {
            pipeline
                .replicated
                .compact(*member)
                .await
                .map_err(|why| format!("failed to compact member {member}: {why}"))?;
            return Ok(true);
        }
        let published = pipeline.replicated.local_state();
        let current = published.state.keyring().cloned();
        let left = self
            .with_keyring_editor(move |keyring_editor| keyring_editor.retire(current.as_deref(), terms.newest))
            .await?;
        set_keyring(pipeline, BaseKeyring::of(&published), left, true).await?;
        tracing::info!(before = terms.newest, "retired older barrier key terms");
        self.fence = None;
        Ok(false)
    }

    async fn with_keyring_editor<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn KeyringEditor) -> Result<T, String> + Send + 'static,
    ) -> Result<T, String> {
        let keyring_editor = self.keyring_editor.clone();
        tasks::blocking(move || work(&*keyring_editor)).await.map_err(|error| error.to_string())?
    }
}

/// The keyring revision from which a new keyring was derived.
#[derive(Clone, Copy)]
struct BaseKeyring {
    revision: u64,
    /// The log index of the state that held that keyring.
    index: u64,
}

impl BaseKeyring {
    fn of(published: &Published) -> Self {
        let revision = published.state.keyring().map_or(0, |keyring| keyring.revision);
        Self { revision, index: published.applied_index }
    }
}

/// Proposes a new keyring to replace its base keyring.
async fn set_keyring<R: Replicated>(
    pipeline: &Pipeline<R>,
    base: BaseKeyring,
    changed: ChangedTerms,
    retires: bool,
) -> Result<(), String> {
    let ChangedTerms { sealed, terms } = changed;
    let set = SetKeyring {
        revision: base.revision + 1,
        sealed: sealed.into(),
        terms: terms.into(),
        retires,
        revokes_tokens_before: None,
    };
    propose(pipeline, base.index, Command::SetKeyring(set)).await.map(drop)
}

/// Returns the number of records that all members have encrypted under a barrier key term. An unresponsive member may
/// have been the leader, so it is assumed to have encrypted as many as the busiest member that responded.
fn records(members: &BTreeMap<NodeId, Result<Holdings, String>>, term: u32) -> u64 {
    let records_of = |records_of: &Result<Holdings, String>| match records_of {
        Ok(records_of) if records_of.active_term == term => Some(records_of.sealed_records),
        Ok(_) => Some(0),
        Err(_) => None,
    };
    let max = members.values().filter_map(records_of).max().unwrap_or(0);
    members.values().map(|member| records_of(member).unwrap_or(max)).fold(0, u64::saturating_add)
}

/// Re-encrypts as many keys as fit in one command, out of those in the state that are still encrypted under older
/// terms.
fn next_reseal(state: &State, barrier: &Barrier, newest: u32) -> Result<Option<Reseal>, String> {
    let is_older = |key: &SealedKey, sealed: &[u8]| {
        let term = match key {
            SealedKey::Material { .. } => KeyMaterial::sealing_term(sealed),
            SealedKey::Idempotency
            | SealedKey::AccessKey(_)
            | SealedKey::MfaSeed(_)
            | SealedKey::ReviewCredential(_)
            | SealedKey::SsoClientSecret(_)
            | SealedKey::Setting(_)
            | SealedKey::Authority(_) => record_term(sealed),
        };
        term.is_none_or(|term| term < newest)
    };
    let older = state.sealed_keys().filter(|(key, sealed)| is_older(key, sealed));
    let mut bytes = 0;
    let fitting = older.take(limits::RESEALS_PER_COMMAND).take_while(|(_, sealed)| {
        let has_capacity = bytes < limits::RESEAL_BYTES_PER_COMMAND;
        bytes += sealed.len();
        has_capacity
    });
    let keys = fitting.map(|(key, from)| {
        let to = resealed(state, barrier, barrier, &key, from)?;
        Ok(Resealed { key, from: from.clone(), to: to.into() })
    });
    let keys: Vec<Resealed> = keys.collect::<Result<_, String>>()?;
    Ok(Some(Reseal { keys }).filter(|reseal| !reseal.keys.is_empty()))
}

/// Re-encrypts all keys in a state for the encryption barrier of another cluster that will receive the state.
///
/// # Errors
/// Names the key that could not be decrypted.
pub fn resealed_for(state: &State, from: &Barrier, to: &Barrier) -> Result<Vec<Resealed>, String> {
    let again = |(key, sealed): (SealedKey, &Arc<[u8]>)| {
        let again = resealed(state, from, to, &key, sealed)?;
        Ok(Resealed { key, from: sealed.clone(), to: again.into() })
    };
    state.sealed_keys().map(again).collect()
}

/// Decrypts a key in the state with one encryption barrier and re-encrypts it with another.
fn resealed(state: &State, from: &Barrier, to: &Barrier, key: &SealedKey, sealed: &[u8]) -> Result<Vec<u8>, String> {
    let failed = |error: &dyn std::fmt::Display| format!("failed to re-encrypt {key:?}: {error}");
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
        SealedKey::SsoClientSecret(arn) => again(SealedKind::SsoClientSecret, arn.as_bytes()),
        SealedKey::Setting(key) => again(SealedKind::Setting, key.as_bytes()),
        SealedKey::Authority(role) => {
            let number =
                state.authority(*role).ok_or_else(|| failed(&"the certificate authority no longer exists"))?.number;
            again(SealedKind::AuthorityKey, Authority::key_name(*role, number).as_bytes())
        }
        SealedKey::Material { key: id, number } => {
            let key = state.encryption_key(id).ok_or_else(|| failed(&"the KMS key no longer exists"))?;
            let resealed = match key.as_symmetric() {
                Some(key) => KeyMaterial::open(from, key.account, *id, *number, sealed).map(|opened| opened.seal(to)),
                None => KeyIdentity { account: key.account, key: *id }.reseal(key.kind.spec(), sealed, from, to),
            };
            resealed.map_err(|error| failed(&error))
        }
    }
}

async fn propose<R: Replicated>(pipeline: &Pipeline<R>, decided_at: u64, command: Command) -> Result<Applied, String> {
    let kind = command.kind();
    let id = ProposalId::new(decided_at, key_service::random());
    let proposal = Proposal { id, principal: Principal::System, decided_at, command };
    let receipt = pipeline.replicated.propose(proposal, Instant::now() + limits::REQUEST_DEADLINE).await;
    let receipt = receipt.map_err(|error| format!("{kind}: {error}"))?;
    receipt.outcome.map_err(|rejection| format!("{kind}: {rejection:?}"))
}
