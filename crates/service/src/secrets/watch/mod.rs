//! Watches: a caller is told of secrets when they change, instead of asking again and again.
//!
//! A watch tells the state and no history: each secret once, with its newest change. So nothing is ever lost to a
//! compaction, and a slow reader costs nothing. What has changed since a log index is found in the state itself
//! (`state/src/secrets/change_history.rs`), so a watch goes on where an earlier one has ended, on any node.
//!
//! ```text
//! change_feed   one task a node compares states while anybody watches, and passes a read barrier every 10 s
//!   |- registry     who watches what, and what each watcher has to look at
//!   |- capacity     the slots and the memory of watches, shared by account
//! Watch    looks at its marks, and tells of one secret after the other
//!   |- request      the secrets that are watched
//!   |- audit        the records of a watch
//!   `- visibility   what the watcher may see, decided anew on each state that it is told of
//! ```
//!
//! # Correctness
//! * The decision on a secret and what is told of it come from one state. So after a revocation was acknowledged,
//!   nothing is told of later changes, on any node.
//! * Messages come in the order of their indexes, and everything up to the index of a message has been told. Of several
//!   changes with one index, only the last message has that index; the others have the one before. A Reset begins the
//!   indexes anew.

mod audit;
mod capacity;
mod change_feed;
mod registry;
mod request;
mod visibility;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use consensus::{Proposal, Published};
use futures_util::stream::{BoxStream, StreamExt, unfold};
use state::{BeginHistory, Command, History, Secret, SecretUid};
use tokio::time::{Instant, sleep, sleep_until};
use types::{ApiError, ErrorCode, Principal, ProposalId, SecretArn, SecretId, StagingLabel};

use self::registry::{Place, Taken};
use self::request::WatchRequest;
use self::visibility::{Sight, has_same_access, may_describe, may_have_grant, must_list, see, view_of};
use super::messages::{
    ChangedSecret, GetSecretValueInput, GetSecretValueOutput, UnseenSecret, WatchEvent, WatchMessage, WatchSecretsInput,
};
use super::{GetSecretValue, describe};
use crate::pipeline::audit::OpenRecord;
use crate::pipeline::authorize::Action;
use crate::pipeline::caller::Caller;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Call, DynRead, DynUseCase, Pipeline, RequestContext};
use crate::service::Service;

pub(crate) use registry::{Watchers, share};

/// Shortest time between two looks of a watcher at its marks. Changes in between are told as one.
const LOOK_PAUSE: Duration = Duration::from_millis(50);
/// Pause before the next look whether this node has what a read barrier has promised.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(5);
/// Secrets that are decided on before others on the runtime have their turn.
const SECRETS_A_TURN: u32 = 64;
/// Steps for checking whether a deleted secret was watched.
const STEPS_PER_GONE_SECRET: u64 = 256;

/// Messages of a watch. After an error there is none.
pub type Watching = BoxStream<'static, Result<WatchMessage, ApiError>>;

impl Service {
    /// Begins a watch.
    ///
    /// # Errors
    /// Validation; AccessDenied for prefixes, if the caller may not list secrets; ServiceUnavailable without a quorum,
    /// and like Throttling when there are too many watches.
    pub async fn watch(&self, caller: Caller, input: WatchSecretsInput) -> Result<Watching, ApiError> {
        Ok(Watch::begin(self.pipeline.clone(), caller, input).await?.into_stream())
    }
}

/// One watch.
pub(crate) struct Watch<R: Replicated + 'static> {
    pipeline: Arc<Pipeline<R>>,
    caller: Caller,
    request: WatchRequest,
    place: Place,
    /// Log index of the read barrier at the beginning.
    begun_at: u64,
    /// History of the indexes, until it is told.
    history: Option<Vec<u8>>,
    stage: Stage,
    /// Log index up to which the watcher knows everything; `None` if it knows nothing.
    known_through: Option<u64>,
    /// Log index of the last state on which everything was decided.
    decided_at: u64,
    /// Secrets that the watcher knows, and whether it may read their values.
    told: BTreeMap<SecretUid, bool>,
    /// Secrets to tell of, in the order of their indexes.
    due: VecDeque<Due>,
    /// Names of a watcher that comes back, which it may not describe now.
    denied: Vec<UnseenSecret>,
    has_progress: bool,
    last_index: u64,
    last_look: Instant,
    decisions: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The watcher has to be told that everything comes anew.
    Resets,
    /// Nothing was looked at yet.
    Begins,
    /// All that there was at the beginning is being told.
    Syncs,
    /// The watcher waits for changes.
    Waits,
}

/// A secret that there may be something to tell of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Due {
    index: u64,
    uid: SecretUid,
    /// True if the secret was there.
    is_there: bool,
    /// True if the watcher has to hear of it in any case. Otherwise only if it sees another thing than before.
    is_news: bool,
    /// True if the watcher may know the secret from an earlier watch.
    may_be_known: bool,
}

/// The parts of a watch that its request decides.
struct Begun {
    request: WatchRequest,
    place: Place,
    begun_at: u64,
    history: Vec<u8>,
    stage: Stage,
    known_through: Option<u64>,
}

impl<R: Replicated + 'static> Watch<R> {
    /// Begins a watch, with a record of it: as a listing if it has prefixes, and else as a description.
    ///
    /// # Errors
    /// Errors of [`Service::watch`].
    pub(crate) async fn begin(
        pipeline: Arc<Pipeline<R>>,
        caller: Caller,
        input: WatchSecretsInput,
    ) -> Result<Self, ApiError> {
        let action = if input.name_prefixes.is_empty() { Action::DescribeSecret } else { Action::ListSecrets };
        let mut record = pipeline.open_record(action, &caller);
        let begun = prepare(&pipeline, &caller, input, &mut record).await;
        let Begun { request, place, begun_at, history, stage, known_through } = record.end(begun).await?;
        Ok(Self {
            pipeline,
            caller,
            request,
            place,
            begun_at,
            history: Some(history),
            stage,
            known_through,
            decided_at: 0,
            told: BTreeMap::new(),
            due: VecDeque::new(),
            denied: Vec::new(),
            has_progress: false,
            last_index: 0,
            last_look: Instant::now(),
            decisions: 0,
        })
    }

    fn into_stream(self) -> Watching {
        let messages = unfold(Some(self), |watch| async move {
            let mut watch = watch?;
            match watch.next().await {
                Ok(message) => Some((Ok(message), Some(watch))),
                Err(error) => Some((Err(error), None)),
            }
        });
        messages.boxed()
    }

    /// Waits for the next message.
    ///
    /// # Errors
    /// The reason why the watch ends: the caller is not known any more or may not list secrets, or the node cannot
    /// serve it.
    pub(crate) async fn next(&mut self) -> Result<WatchMessage, ApiError> {
        loop {
            if let Some(due) = self.due.pop_front() {
                if let Some(event) = self.tell(due).await? {
                    return Ok(self.message(due.index, event));
                }
                continue;
            }
            let now = self.known_through.unwrap_or_default();
            if let Some(denied) = self.denied.pop() {
                return Ok(self.message(now, WatchEvent::Gone(denied)));
            }
            match self.stage {
                Stage::Resets => {
                    self.stage = Stage::Begins;
                    return Ok(self.message(0, WatchEvent::Reset));
                }
                Stage::Begins => {
                    while self.place.followed().applied_index < self.begun_at {
                        sleep(CATCH_UP_PAUSE).await;
                    }
                    self.look().await?;
                    self.stage = Stage::Syncs;
                }
                Stage::Syncs => {
                    self.stage = Stage::Waits;
                    return Ok(self.message(now, WatchEvent::Synced));
                }
                Stage::Waits if std::mem::take(&mut self.has_progress) => {
                    return Ok(self.message(now, WatchEvent::Progress));
                }
                Stage::Waits => {
                    self.place.woken().await;
                    sleep_until(self.last_look + LOOK_PAUSE).await;
                    self.look().await?;
                }
            }
        }
    }

    fn message(&mut self, index: u64, event: WatchEvent) -> WatchMessage {
        self.last_index = self.last_index.max(index);
        WatchMessage { index: self.last_index, history: self.history.take(), event }
    }

    /// Finds out what there is to tell up to the state that the marks lead to.
    async fn look(&mut self) -> Result<(), ApiError> {
        let Taken { state, marks, is_confirmed } = self.place.take();
        self.caller.arrived = std::time::Instant::now();
        let ctx = view_of(&self.pipeline, &self.caller, state)?;
        must_list(&self.request, &ctx)?;
        let earlier = self.known_through;
        let (is_first, now) = (self.stage == Stage::Begins, ctx.index());
        let is_all = is_first || marks.all;
        let secrets: BTreeSet<SecretUid> = match is_all {
            true => {
                let found = self.request.find(&ctx, &mut self.place.reservation).await?;
                found.into_iter().chain(self.told.keys().copied()).collect()
            }
            false => marks.secrets,
        };
        self.place.reservation.track_at_least(secrets.len())?;
        let since = if is_first { earlier.unwrap_or_default() } else { self.decided_at };
        let mut due = Vec::new();
        for (count, uid) in secrets.into_iter().enumerate() {
            if count % request::SECRETS_A_TURN == request::SECRETS_A_TURN - 1 {
                tokio::task::yield_now().await;
            }
            let Some(secret) = ctx.state().secret(uid) else {
                if self.told.contains_key(&uid) {
                    let index = ctx.state().gone(uid).map_or(now, |gone| gone.index);
                    due.push(Due { index, uid, is_there: false, is_news: true, may_be_known: true });
                }
                continue;
            };
            let changed = changed_at(secret, &self.request, ctx.state().history());
            let is_new = earlier.is_none_or(|earlier| changed > earlier);
            let may_gain = self.told.get(&uid) == Some(&false) && may_have_grant(secret, &ctx);
            let is_same = !is_new && earlier.is_some() && !may_gain && has_same_access(secret, &ctx, since);
            if is_same && !is_first {
                continue;
            }
            let is_news = is_new || is_first && !is_same;
            let index = if is_new { changed } else { now };
            due.push(Due { index, uid, is_there: true, is_news, may_be_known: is_first && earlier.is_some() });
        }
        if let Some(earlier) = earlier.filter(|_| is_first) {
            let (allowed, denied) = decide_targets(&self.request, &ctx).await?;
            self.denied = denied;
            due.extend(gone_since(earlier, &self.request, &allowed, &ctx).await?);
        }
        if is_all {
            self.decided_at = now;
        }
        self.known_through = Some(now);
        self.due = in_order(due);
        self.has_progress |= is_confirmed;
        self.last_look = Instant::now();
        self.place.reservation.track(self.told.len() + self.due.len())
    }

    /// The event that a secret is worth on the newest state; `None` if the watcher knows it all.
    async fn tell(&mut self, due: Due) -> Result<Option<WatchEvent>, ApiError> {
        self.decisions = self.decisions.wrapping_add(1);
        if self.decisions.is_multiple_of(SECRETS_A_TURN) {
            tokio::task::yield_now().await;
        }
        self.caller.arrived = std::time::Instant::now();
        let state = self.place.followed();
        let ctx = view_of(&self.pipeline, &self.caller, state.clone())?;
        must_list(&self.request, &ctx)?;
        let sight = see(&self.request, due.uid, &ctx);
        // Large policies make a few decisions as expensive as a whole turn.
        ctx.work.pause().await?;
        let (secret, is_readable) = match sight {
            Sight::Shown { secret, is_readable } => (secret, is_readable),
            Sight::Missing => {
                let was_known = self.told.remove(&due.uid).is_some() || due.may_be_known;
                let gone = ctx.state().gone(due.uid).map(|gone| unseen(&gone.arn, gone.name.as_str()));
                if was_known && gone.is_none() {
                    // So many others are gone since that this one is forgotten.
                    self.start_over();
                }
                return Ok(gone.filter(|_| was_known));
            }
            Sight::Scheduled(secret) => {
                let was_known = self.told.remove(&due.uid).is_some() || due.may_be_known && due.is_news;
                return Ok(was_known.then(|| unseen(&secret.arn, secret.name.as_str())));
            }
            Sight::Denied(secret) => {
                // A caller that may list secrets may know the name of each.
                let may_know = due.may_be_known && due.is_news && self.request.has_prefix_of(&secret.name);
                let was_told = self.told.remove(&due.uid).is_some();
                // Only the start of the watch and the loss of access are recorded, not each later change.
                let is_requested = self.stage == Stage::Syncs && self.request.names(&secret);
                if self.request.with_values && secret.namespace == ctx.namespace && (was_told || is_requested) {
                    audit::record_denial(&self.pipeline, &secret, &ctx).await;
                }
                return Ok((was_told || may_know).then(|| unseen(&secret.arn, secret.name.as_str())));
            }
        };
        let had = self.told.insert(due.uid, is_readable);
        let is_other = had.map_or(!due.may_be_known, |had| had != is_readable);
        if !due.is_news && !is_other {
            return Ok(None);
        }
        let described = describe(&secret, ctx.state());
        let current_version_id = secret.holder(&StagingLabel::Current).cloned();
        // A value that the watcher may not read is requested too, so that the denial has a record.
        let with_value = self.request.with_values && (is_readable || current_version_id.is_some());
        let value = if with_value { value_on(&self.pipeline, &self.caller, state, &secret.arn).await? } else { None };
        let value = value.filter(|_| is_readable);
        Ok(Some(WatchEvent::Changed(Box::new(ChangedSecret {
            secret: described,
            current_version_id,
            is_refused: !is_readable || with_value && value.is_none(),
            value,
        }))))
    }

    /// Has everything told anew. A watcher that is interrupted meanwhile must not go on from an index of before.
    fn start_over(&mut self) {
        self.stage = Stage::Resets;
        self.known_through = None;
        self.last_index = 0;
        self.told.clear();
        self.due.clear();
        self.denied.clear();
    }
}

/// Authenticates the caller, and finds the place where its watch begins.
async fn prepare<R: Replicated + 'static>(
    pipeline: &Arc<Pipeline<R>>,
    caller: &Caller,
    input: WatchSecretsInput,
    record: &mut OpenRecord<'_>,
) -> Result<Begun, ApiError> {
    let _turn = pipeline.enter(caller)?;
    let mut ctx = pipeline.view_past_barrier(caller, record).await?;
    pipeline.throttle.charge(&ctx.principal, caller.arrived)?;
    let mut request = WatchRequest::parse(input, &ctx.namespace)?;
    audit::describe(&request, &ctx, record);
    must_list(&request, &ctx)?;
    if ctx.state().history().is_none() {
        begin_history(pipeline, &ctx).await?;
        ctx = pipeline.view_past_barrier(caller, record).await?;
    }
    let history = *ctx.state().history().ok_or(ErrorCode::ServiceUnavailable)?;
    let name = history_name(&history, &ctx.principal);
    let earliest = history.since.max(history.forgotten_through);
    let is_good = |(index, of): &&(u64, Vec<u8>)| *of == name && (earliest..=ctx.index()).contains(index);
    // The caller chooses the length of the history, so the watch does not keep it.
    let after = request.after.take();
    let known_through = after.as_ref().filter(is_good).map(|(index, _)| *index);
    let is_lost = after.is_some() && known_through.is_none();
    let topics = request.topics(&ctx.namespace);
    let headers = [&caller.user_agent, &caller.host, &caller.consistency].into_iter().flatten().map(String::len);
    let bytes = request.bytes() + headers.sum::<usize>();
    let (place, is_first) =
        pipeline.extension::<Arc<Watchers>>().join(pipeline.replicated.local_state(), &ctx.principal, topics, bytes)?;
    if is_first {
        tasks::spawn(change_feed::follow(pipeline.clone()));
    }
    let stage = if is_lost { Stage::Resets } else { Stage::Begins };
    Ok(Begun { request, place, begun_at: ctx.index(), history: name, stage, known_through })
}

/// Has the cluster remember changes from now on.
async fn begin_history<R: Replicated>(pipeline: &Pipeline<R>, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    let proposal = Proposal {
        id: ProposalId::new(ctx.index(), key_service::random()),
        principal: Principal::System,
        decided_at: ctx.index(),
        command: Command::BeginHistory(BeginHistory { id: key_service::random() }),
    };
    // The state will show whether it was carried out.
    let proposed = pipeline.replicated.propose(proposal, ctx.deadline).await;
    proposed.map(drop).map_err(|_| ErrorCode::ServiceUnavailable.into())
}

/// The name of a history for one principal. Another one may see other secrets, and could not go on from the same index.
fn history_name(history: &History, principal: &Principal) -> Vec<u8> {
    let mut hasher = DefaultHasher::new();
    share(principal).hash(&mut hasher);
    [&history.id[..], &hasher.finish().to_be_bytes()].concat()
}

/// Log index of the last change of a secret that the watcher wants to hear of. Changes before the history count as old
/// as that.
fn changed_at(secret: &Secret, request: &WatchRequest, history: Option<&History>) -> u64 {
    let changed = if request.with_metadata { secret.changed_at } else { secret.value_changed_at };
    changed.max(history.map_or(0, |history| history.since))
}

/// Splits the names and ARNs of a request into those that the caller may describe and the others. A watcher that comes
/// back may know the secrets of the others. It is told so whether or not there are such secrets, and learns nothing by
/// it.
async fn decide_targets<'r>(
    request: &'r WatchRequest,
    ctx: &RequestContext<'_>,
) -> Result<(BTreeSet<&'r str>, Vec<UnseenSecret>), ApiError> {
    let (mut allowed, mut denied) = (BTreeSet::new(), Vec::new());
    for target in &request.targets {
        ctx.work.pause().await?;
        match (&target.secret.id, may_describe(target, ctx)) {
            (SecretId::Name(name), true) => _ = allowed.insert(name.as_str()),
            (SecretId::Arn(arn), true) => _ = allowed.insert(arn.as_str()),
            (SecretId::Name(name), false) => denied.push(UnseenSecret { arn: None, name: Some(name.to_string()) }),
            (SecretId::Arn(arn), false) => denied.push(UnseenSecret { arn: Some(arn.clone()), name: None }),
            (SecretId::Nowhere, _) => {}
        }
    }
    Ok((allowed, denied))
}

/// Watched secrets that are gone since an index, as far as the caller may hear of them. `allowed` has the names and
/// ARNs that the caller may describe.
async fn gone_since(
    index: u64,
    request: &WatchRequest,
    allowed: &BTreeSet<&str>,
    ctx: &RequestContext<'_>,
) -> Result<Vec<Due>, ApiError> {
    let mut due = Vec::new();
    for gone in ctx.state().gone_after(index) {
        ctx.work.steps.take(STEPS_PER_GONE_SECRET);
        ctx.work.pause().await?;
        let is_allowed = || allowed.contains(gone.name.as_str()) || allowed.contains(gone.arn.as_str());
        if request.was_for(gone, &ctx.namespace) && (request.has_prefix_of(&gone.name) || is_allowed()) {
            due.push(Due { index: gone.index, uid: gone.uid, is_there: false, is_news: true, may_be_known: true });
        }
    }
    Ok(due)
}

/// Secrets in the order in which they are told. A watch that is interrupted between two changes with the same index must
/// hear of both again.
fn in_order(mut due: Vec<Due>) -> VecDeque<Due> {
    // A secret that is gone comes before the one that has taken its name.
    due.sort_unstable_by_key(|due| (due.index, due.is_there, due.uid));
    let next: Vec<u64> = due.iter().skip(1).map(|due| due.index).collect();
    for (due, next) in due.iter_mut().zip(next) {
        if due.index == next {
            due.index = next.saturating_sub(1);
        }
    }
    due.into()
}

fn unseen(arn: &SecretArn, name: &str) -> WatchEvent {
    WatchEvent::Gone(UnseenSecret { arn: Some(arn.clone()), name: Some(name.to_owned()) })
}

/// Reads the current value of a secret on one state, as GetSecretValue does and with a record of it. `None` if it cannot
/// be read.
///
/// # Errors
/// ServiceUnavailable, also where the record cannot be written: no value leaves the node without one.
async fn value_on<R: Replicated>(
    pipeline: &Pipeline<R>,
    caller: &Caller,
    state: Arc<Published>,
    arn: &SecretArn,
) -> Result<Option<GetSecretValueOutput>, ApiError> {
    let input = GetSecretValueInput { secret_id: Some(arn.as_str().to_owned()), ..GetSecretValueInput::default() };
    let mut asked = Call::<GetSecretValue>::new(input);
    let mut record = pipeline.open_record(Action::GetSecretValue, caller);
    let read = read_recorded(pipeline, caller, state, &mut asked, &mut record).await;
    if let (Ok(applied_index), Some(output)) = (&read, asked.output()) {
        record.answered(output, *applied_index);
    }
    match record.end(read).await {
        Ok(_) => Ok(asked.output),
        Err(error) if error.code == ErrorCode::ServiceUnavailable => Err(error),
        Err(_) => Ok(None),
    }
}

/// Answers the log index of the state.
async fn read_recorded<R: Replicated>(
    pipeline: &Pipeline<R>,
    caller: &Caller,
    state: Arc<Published>,
    asked: &mut Call<GetSecretValue>,
    record: &mut OpenRecord<'_>,
) -> Result<u64, ApiError> {
    let ctx = pipeline.context(caller, state, record)?;
    asked.parse(&ctx.namespace, record)?;
    let ctx = ctx.abroad(Action::GetSecretValue, asked.target()?).unwrap_or(ctx);
    asked.act(&ctx, &mut record.decision).await?;
    Ok(ctx.index())
}
