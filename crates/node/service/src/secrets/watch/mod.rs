//! Watches: streaming notifications of changes to secrets, as an alternative to polling.
//!
//! A watch reports state, not history: each secret is reported once, with its latest change. Log compaction therefore
//! never loses events, and a slow reader builds up no backlog. The state itself records what changed since a log index,
//! so a watch can resume on any node.
//!
//! ```text
//! change_feed  one task per node: diffs states while there are watchers, and runs a read barrier every 10 s
//!   |- registry    who watches what, and what each watcher must recheck
//!   |- capacity    slots and memory for watches, shared fairly among accounts
//! Watch        processes its marks and reports one secret at a time
//!   |- request     the watched secrets
//!   |- audit       the watch's audit records
//!   |- holders     the versions that its client holds, for the report of a secret's consumers
//!   `- visibility  what the watcher may see, reauthorized against each state
//! ```
//!
//! # Correctness
//! * A secret is authorized and reported from the same state. Once a revocation has been acknowledged, no node reports
//!   later changes.
//! * A date condition changes access without a log entry, so a watcher rechecks everything when one is reached.
//! * Messages arrive in index order, and everything up to a message's index has been reported. If several changes share
//!   an index, only the last message carries that index, and the others carry the preceding one. A Reset restarts the
//!   index sequence.
//! * Only a watcher that may describe every named secret, and list those under its prefixes, resumes. Any other gets a
//!   Reset, which reveals no history and shows it what it has lost.

mod audit;
mod capacity;
mod change_feed;
mod holders;
mod registry;
mod request;
mod stable_hash;
mod visibility;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use consensus::{Proposal, Published};
use futures_util::stream::{BoxStream, StreamExt, unfold};
use state::{BeginHistory, Command, History, Secret, SecretUid};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use types::{ApiError, ErrorCode, Principal, ProposalId, SecretArn, StagingLabel, Timestamp};

use self::holders::Holder;
use self::registry::{MarkedState, WatcherRegistration};
use self::request::WatchRequest;
use self::stable_hash::stable_hash;
use self::visibility::{
    Access, PrefixScope, SecretVisibility, authorize_prefixes, describe_current_value, has_same_access, may_have_grant,
    may_resume, prefix_scope, view_of, visibility_of,
};
use super::encryption::key_of_current;
use super::messages::{
    ChangedSecret, GetSecretValueInput, GetSecretValueOutput, UnseenSecret, WatchEvent, WatchMessage, WatchSecretsInput,
};
use super::{GetSecretValue, describe};
use crate::pipeline::audit::OpenRecord;
use crate::pipeline::authorize::Action;
use crate::pipeline::authorize::time_limits::TimeLimits;
use crate::pipeline::caller::Caller;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Call, DynRead, DynUseCase, Pipeline, RequestContext};
use crate::service::Service;

pub use capacity::WatchUsage;
pub(crate) use holders::{Holders, INTERRUPTED_FOR, sweep};
pub(crate) use registry::{Watchers, quota_key};

/// Minimum interval between a watcher's checks of its marks. Changes within an interval are coalesced.
const SCAN_INTERVAL: Duration = Duration::from_millis(50);
/// Polling interval while waiting for the followed state to reach the initial read barrier.
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(5);
/// Number of secrets to authorize before yielding to the runtime.
const SECRETS_PER_YIELD: u32 = 64;
/// Steps charged for checking whether a deleted secret was watched.
const STEPS_PER_GONE_SECRET: u64 = 256;

/// The messages of a watch. The stream ends after an error.
pub type WatchStream = BoxStream<'static, Result<WatchMessage, ApiError>>;

impl Service {
    /// Starts a watch.
    ///
    /// # Errors
    /// Validation for invalid input. AccessDenied for a prefix under which the caller may not find secrets.
    /// ServiceUnavailable without a quorum. ServiceUnavailable or Throttling if there are too many watches.
    pub async fn watch(&self, caller: Caller, input: WatchSecretsInput) -> Result<WatchStream, ApiError> {
        Ok(Watch::begin(self.pipeline.clone(), caller, input).await?.into_stream())
    }

    pub fn watch_usage(&self) -> WatchUsage {
        self.pipeline.extension::<Arc<Watchers>>().usage()
    }
}

pub(crate) struct Watch<R: Replicated + 'static> {
    pipeline: Arc<Pipeline<R>>,
    caller: Caller,
    request: WatchRequest,
    registration: WatcherRegistration,
    holder: Holder,
    /// The latest day on which the state showed a read of every secret that the client follows.
    touched_on: Option<Timestamp>,
    /// Log index of the initial read barrier.
    begun_at: u64,
    /// ID of the history that the indexes belong to. It is sent with the first message.
    history: Option<Vec<u8>>,
    stage: Stage,
    /// Log index up to which the watcher is current, or `None` if it has received nothing yet.
    known_through: Option<u64>,
    /// Log index of the state used the last time all secrets were authorized.
    decided_at: u64,
    /// The next time at which a date condition can change the watcher's access.
    recheck_at: Option<Timestamp>,
    /// Secrets that the watcher knows of, and its access to them.
    reported: BTreeMap<SecretUid, Access>,
    /// Secrets to report, in index order.
    due: VecDeque<PendingEvent>,
    has_progress: bool,
    last_index: u64,
    last_look: Instant,
    decisions: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The watcher must be sent a Reset.
    Resetting,
    /// The initial scan has not run yet.
    Starting,
    /// The secrets from the initial scan are being reported.
    Syncing,
    /// The watcher is waiting for changes.
    Waiting,
}

/// A secret that may need an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PendingEvent {
    index: u64,
    uid: SecretUid,
    /// Whether the secret existed when it was checked.
    is_there: bool,
    /// Whether to report it unconditionally. Otherwise it is reported only if the watcher's view of it has changed.
    is_news: bool,
    /// Whether the watcher may know the secret from an earlier watch.
    may_be_known: bool,
}

/// The parts of a watch that are derived from its request.
struct PreparedWatch {
    request: WatchRequest,
    registration: WatcherRegistration,
    holder: Holder,
    begun_at: u64,
    history: Vec<u8>,
    stage: Stage,
    known_through: Option<u64>,
}

impl<R: Replicated + 'static> Watch<R> {
    /// Starts a watch. It is audited as ListSecrets if it has prefixes, and as DescribeSecret otherwise.
    ///
    /// # Errors
    /// See [`Service::watch`].
    pub(crate) async fn begin(
        pipeline: Arc<Pipeline<R>>,
        caller: Caller,
        input: WatchSecretsInput,
    ) -> Result<Self, ApiError> {
        let action = if input.name_prefixes.is_empty() { Action::DescribeSecret } else { Action::ListSecrets };
        let mut record = pipeline.open_record(action, &caller);
        let started = prepare(&pipeline, &caller, input, &mut record).await;
        let PreparedWatch { request, registration, holder, begun_at, history, stage, known_through } =
            record.end(started).await?;
        Ok(Self {
            touched_on: None,
            pipeline,
            caller,
            request,
            registration,
            holder,
            begun_at,
            history: Some(history),
            stage,
            known_through,
            decided_at: 0,
            recheck_at: None,
            reported: BTreeMap::new(),
            due: VecDeque::new(),
            has_progress: false,
            last_index: 0,
            last_look: Instant::now(),
            decisions: 0,
        })
    }

    fn into_stream(self) -> WatchStream {
        let messages = unfold(Some(self), |watch| async move {
            let mut watch = watch?;
            match watch.next().await {
                Ok(message) => Some((Ok(message), Some(watch))),
                Err(error) => {
                    watch.holder.fail();
                    Some((Err(error), None))
                }
            }
        });
        messages.boxed()
    }

    /// Waits for the next message.
    ///
    /// # Errors
    /// An error ends the watch: the caller no longer authenticates or has lost access to a prefix, or the node cannot
    /// serve the watch.
    pub(crate) async fn next(&mut self) -> Result<WatchMessage, ApiError> {
        loop {
            if let Some(due) = self.due.pop_front() {
                if let Some(event) = self.event_for(due).await? {
                    return Ok(self.message(due.index, event));
                }
                continue;
            }
            let now = self.known_through.unwrap_or_default();
            match self.stage {
                Stage::Resetting => {
                    self.stage = Stage::Starting;
                    return Ok(self.message(0, WatchEvent::Reset));
                }
                Stage::Starting => {
                    while self.registration.followed().applied_index < self.begun_at {
                        sleep(CATCH_UP_INTERVAL).await;
                    }
                    self.scan_marks().await?;
                }
                Stage::Syncing => {
                    self.stage = Stage::Waiting;
                    self.request.forget_held_versions();
                    return Ok(self.message(now, WatchEvent::Synced));
                }
                Stage::Waiting if std::mem::take(&mut self.has_progress) => {
                    return Ok(self.message(now, WatchEvent::Progress));
                }
                Stage::Waiting => {
                    self.wait_for_marks().await;
                    sleep_until(self.last_look + SCAN_INTERVAL).await;
                    self.scan_marks().await?;
                }
            }
        }
    }

    /// Waits for marks, a read barrier or the next date condition. The periodic barrier bounds the delay if the clock
    /// jumps.
    async fn wait_for_marks(&self) {
        let notified = self.registration.notified();
        match self.recheck_at {
            Some(at) => drop(timeout(at.since(self.pipeline.clock.latest()), notified).await),
            None => notified.await,
        }
    }

    fn message(&mut self, index: u64, event: WatchEvent) -> WatchMessage {
        self.last_index = self.last_index.max(index);
        WatchMessage { index: self.last_index, history: self.history.take(), event }
    }

    /// Takes the marks and queues the secrets to report, up to the followed state.
    async fn scan_marks(&mut self) -> Result<(), ApiError> {
        let MarkedState { state, marks, is_confirmed } = self.registration.take();
        self.caller.arrived = std::time::Instant::now();
        let ctx = view_of(&self.pipeline, &self.caller, state)?;
        self.holder.seen_at(ctx.clock.now());
        let today = Some(ctx.now.start_of_day());
        if self.stage == Stage::Waiting && self.touched_on < today && touch_followed(&self.holder, &ctx) {
            self.touched_on = today;
        }
        let earlier = self.known_through;
        let is_first = self.stage == Stage::Starting;
        let now = ctx.index();
        if is_first && earlier.is_some() && !may_resume(&self.request, &ctx).await? {
            self.reset();
            return Ok(());
        }
        let is_all = is_first || marks.all || self.recheck_at.is_some_and(|at| at <= ctx.now);
        let caller_limits = TimeLimits::of_caller(&ctx);
        let mut recheck_at = earliest(self.recheck_at.filter(|_| !is_all), caller_limits.next);
        let secrets: BTreeSet<SecretUid> = match is_all {
            true => {
                let candidates = authorize_prefixes(&self.request, &ctx).await?;
                let found = self.request.find(&ctx, &candidates, &mut self.registration.reservation).await?;
                found.into_iter().chain(self.reported.keys().copied()).collect()
            }
            false => marks.secrets,
        };
        self.registration.reservation.track_at_least(secrets.len())?;
        let since = if is_first { earlier.unwrap_or_default() } else { self.decided_at };
        let mut due = Vec::new();
        for (count, uid) in secrets.into_iter().enumerate() {
            if count % request::SECRETS_PER_YIELD == request::SECRETS_PER_YIELD - 1 {
                tokio::task::yield_now().await;
            }
            let Some(secret) = ctx.state().secret(uid) else {
                if self.reported.contains_key(&uid) {
                    let index = ctx.state().gone(uid).map_or(now, |gone| gone.index);
                    due.push(PendingEvent { index, uid, is_there: false, is_news: true, may_be_known: true });
                }
                continue;
            };
            let changed = changed_at(secret, &self.request, ctx.state().history());
            let is_new = earlier.is_none_or(|earlier| changed > earlier);
            let is_readable = self.reported.get(&uid).is_some_and(|access| access.is_readable());
            let may_gain = !is_readable && may_have_grant(secret, &ctx);
            let limits = caller_limits.with_secret(secret, key_of_current(secret, ctx.state()).map(Arc::as_ref), &ctx);
            recheck_at = earliest(recheck_at, limits.next);
            let may_differ = may_gain || limits.exist;
            let is_same = !is_new && earlier.is_some() && !may_differ && has_same_access(secret, &ctx, since);
            if is_same && !is_first {
                continue;
            }
            let is_news = is_new || is_first && !is_same;
            let index = if is_new { changed } else { now };
            due.push(PendingEvent { index, uid, is_there: true, is_news, may_be_known: is_first && earlier.is_some() });
        }
        if let Some(earlier) = earlier.filter(|_| is_first) {
            due.extend(gone_since(earlier, &self.request, &ctx).await?);
        }
        if is_first {
            self.stage = Stage::Syncing;
        }
        if is_all {
            self.decided_at = now;
        }
        self.known_through = Some(now);
        self.recheck_at = recheck_at;
        self.due = in_order(due);
        self.has_progress |= is_confirmed;
        self.last_look = Instant::now();
        self.registration.reservation.track(self.reported.len() + self.due.len())
    }

    /// Builds a secret's event from the latest state, or returns `None` if the watcher is already up to date.
    async fn event_for(&mut self, due: PendingEvent) -> Result<Option<WatchEvent>, ApiError> {
        self.decisions = self.decisions.wrapping_add(1);
        if self.decisions.is_multiple_of(SECRETS_PER_YIELD) {
            tokio::task::yield_now().await;
        }
        self.caller.arrived = std::time::Instant::now();
        let state = self.registration.followed();
        let ctx = view_of(&self.pipeline, &self.caller, state.clone())?;
        let scope = prefix_scope(&self.request, &ctx)?;
        if scope == PrefixScope::Accessible && self.stage == Stage::Syncing && due.may_be_known {
            // The caller has lost the permission to list secrets since it resumed.
            self.reset();
            return Ok(None);
        }
        let visibility = visibility_of(&self.request, scope, due.uid, &ctx).await?;
        // With large policies, a few authorizations can use up a whole time slice.
        ctx.work.yield_if_needed().await?;
        let (secret, access) = match visibility {
            SecretVisibility::Shown(secret, access) => (secret, access),
            SecretVisibility::Missing => {
                self.holder.release(due.uid);
                let was_known = self.reported.remove(&due.uid).is_some() || due.may_be_known;
                let gone = ctx.state().gone(due.uid).map(|gone| gone_event(&gone.arn, gone.name.as_str()));
                if was_known && gone.is_none() {
                    // The tombstone for this secret has been evicted from the state by later deletions.
                    self.reset();
                }
                return Ok(gone.filter(|_| was_known));
            }
            SecretVisibility::Scheduled(secret) => {
                let was_known = self.reported.remove(&due.uid).is_some() || due.may_be_known && due.is_news;
                return Ok(was_known.then(|| gone_event(&secret.arn, secret.name.as_str())));
            }
            SecretVisibility::Denied(secret) => {
                // A caller that may list secrets is allowed to know all their names.
                let may_know = due.may_be_known && due.is_news && self.request.has_prefix_of(&secret.name);
                let was_reported = self.reported.remove(&due.uid).is_some();
                // Only the start of the watch and the loss of access are recorded, not each later change.
                let is_requested = self.stage == Stage::Syncing && self.request.names(&secret);
                if self.request.with_values && secret.namespace == ctx.namespace && (was_reported || is_requested) {
                    audit::record_denial(&self.pipeline, &secret, &ctx).await;
                }
                return Ok((was_reported || may_know).then(|| gone_event(&secret.arn, secret.name.as_str())));
            }
        };
        if access.is_readable() {
            self.holder.hold(due.uid, self.request.take_holding(&secret, &ctx.namespace));
        }
        let is_value_only = matches!(access, Access::ValueOnly(_));
        let is_listable =
            scope == PrefixScope::All && secret.namespace == ctx.namespace && self.request.has_prefix_of(&secret.name);
        let hides_history = is_value_only && !is_listable;
        let now = self.known_through.unwrap_or_default();
        if hides_history && self.stage == Stage::Syncing && due.index < now {
            // The index of the last change is metadata. This watcher cannot resume, so the order does not matter.
            self.due.push_back(PendingEvent { index: now, ..due });
            return Ok(None);
        }
        let is_reportable = match self.reported.insert(due.uid, access) {
            Some(had) => had != access || due.is_news && !is_value_only,
            None => due.is_news || !due.may_be_known,
        };
        if !is_reportable {
            return Ok(None);
        }
        let is_readable = access.is_readable();
        let described = if is_value_only { describe_current_value(&secret) } else { describe(&secret, &ctx) };
        let current_version_id = secret.version_with_label(&StagingLabel::Current).cloned();
        // Request the value even if the watcher may not read it, so that the denial is audited.
        let with_value = self.request.with_values && (is_readable || current_version_id.is_some());
        let value = if with_value { read_value(&self.pipeline, &self.caller, state, &secret.arn).await? } else { None };
        let value = value.filter(|_| is_readable);
        Ok(Some(WatchEvent::Changed(Box::new(ChangedSecret {
            secret: described,
            current_version_id,
            is_refused: !is_readable || with_value && value.is_none(),
            value,
        }))))
    }

    /// Restarts the watch with a Reset. A watcher that is interrupted during the resync must not resume from an earlier
    /// index.
    fn reset(&mut self) {
        self.stage = Stage::Resetting;
        self.known_through = None;
        self.last_index = 0;
        self.reported.clear();
        self.due.clear();
    }
}

/// Counts a watch as a read of the secrets that its client follows, because the client need not read them again.
///
/// Returns whether the state already shows these reads. A mark can get lost, or be stored with an earlier date.
fn touch_followed(holder: &Holder, ctx: &RequestContext<'_>) -> bool {
    let mut is_stored = true;
    for (uid, version) in holder.followed() {
        let Some(secret) = ctx.state().secret(uid).filter(|secret| !secret.is_scheduled_for_deletion()) else {
            continue;
        };
        let mut versions = version.iter().chain(secret.version_with_label(&StagingLabel::Current));
        if let Some(entry) = versions.find_map(|id| secret.version(id)) {
            is_stored &= secret.last_accessed >= Some(ctx.now.start_of_day());
            ctx.touch(secret, entry);
        }
    }
    is_stored
}

fn earliest(one: Option<Timestamp>, other: Option<Timestamp>) -> Option<Timestamp> {
    one.into_iter().chain(other).min()
}

/// Authenticates the caller, registers the watcher and determines where the watch starts.
async fn prepare<R: Replicated + 'static>(
    pipeline: &Arc<Pipeline<R>>,
    caller: &Caller,
    input: WatchSecretsInput,
    record: &mut OpenRecord<'_>,
) -> Result<PreparedWatch, ApiError> {
    let connection = input.connection.clone();
    let _turn = pipeline.enter(caller)?;
    let mut ctx = pipeline.linearizable_view(caller, record).await?;
    pipeline.throttle.charge(&ctx.principal, caller.arrived)?;
    let mut request = WatchRequest::parse(input, &ctx.namespace)?;
    audit::describe(&request, &ctx, record);
    authorize_prefixes(&request, &ctx).await?;
    audit::note_allowed_prefixes(&request, &ctx, record);
    if ctx.state().history().is_none() {
        begin_history(pipeline, &ctx).await?;
        ctx = pipeline.linearizable_view(caller, record).await?;
    }
    let history = *ctx.state().history().ok_or(ErrorCode::ServiceUnavailable)?;
    let name = history_name(&history, &ctx.principal);
    let earliest = history.since.max(history.forgotten_through);
    let is_valid = |(index, of): &&(u64, Vec<u8>)| *of == name && (earliest..=ctx.index()).contains(index);
    // The caller controls the length of the history ID, so the watch does not retain it.
    let after = request.after.take();
    let known_through = after.as_ref().filter(is_valid).map(|(index, _)| *index);
    let is_lost = after.is_some() && known_through.is_none();
    let topics = request.topics(&ctx.namespace);
    let headers = [&caller.user_agent, &caller.host, &caller.consistency].into_iter().flatten().map(String::len);
    let bytes = request.bytes() + headers.sum::<usize>();
    let holders = pipeline.extension::<Arc<Holders>>();
    let (registration, is_first) = pipeline
        .extension::<Arc<Watchers>>()
        .join(pipeline.replicated.local_state(), &ctx.principal, topics, bytes)
        .inspect_err(|_| holders.note_refusal(request.named_secrets(&ctx)))?;
    if is_first {
        pipeline.supervisor.isolated().spawn("change feed", change_feed::follow(pipeline.clone()));
    }
    let holder = holders.track(connection, &ctx);
    let stage = if is_lost { Stage::Resetting } else { Stage::Starting };
    Ok(PreparedWatch { request, registration, holder, begun_at: ctx.index(), history: name, stage, known_through })
}

/// Makes the cluster start tracking changes.
async fn begin_history<R: Replicated>(pipeline: &Pipeline<R>, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    let proposal = Proposal {
        id: ProposalId::new(ctx.index(), key_service::random()),
        principal: Principal::System,
        decided_at: ctx.index(),
        command: Command::BeginHistory(BeginHistory { id: key_service::random() }),
    };
    // The caller checks the state to see whether the command took effect.
    let proposed = pipeline.replicated.propose(proposal, ctx.deadline).await;
    proposed.map(drop).map_err(|_| ErrorCode::ServiceUnavailable.into())
}

/// Returns the history ID for one principal. Different principals may see different secrets, so one must not resume
/// from another's index.
fn history_name(history: &History, principal: &Principal) -> Vec<u8> {
    [&history.id[..], &stable_hash(&quota_key(principal)).to_be_bytes()].concat()
}

/// Returns the log index of the secret's last change that is relevant to the watcher. Changes that predate the history
/// are treated as if they happened at its start.
fn changed_at(secret: &Secret, request: &WatchRequest, history: Option<&History>) -> u64 {
    let changed = if request.with_metadata { secret.changed_at } else { secret.value_changed_at };
    changed.max(history.map_or(0, |history| history.since))
}

/// Returns the watched secrets deleted after `index`, for a caller that [may resume](may_resume).
async fn gone_since(
    index: u64,
    request: &WatchRequest,
    ctx: &RequestContext<'_>,
) -> Result<Vec<PendingEvent>, ApiError> {
    let mut due = Vec::new();
    for gone in ctx.state().tombstones_after(index) {
        ctx.work.steps.take(STEPS_PER_GONE_SECRET);
        ctx.work.yield_if_needed().await?;
        if request.matches_deleted(gone, &ctx.namespace) {
            due.push(PendingEvent {
                index: gone.index,
                uid: gone.uid,
                is_there: false,
                is_news: true,
                may_be_known: true,
            });
        }
    }
    Ok(due)
}

/// Sorts secrets into reporting order. If several changes have the same index, only the last one keeps it, so that a
/// watch interrupted between them receives them all again.
fn in_order(mut due: Vec<PendingEvent>) -> VecDeque<PendingEvent> {
    // A deleted secret is reported before a new secret that reuses its name.
    due.sort_unstable_by_key(|due| (due.index, due.is_there, due.uid));
    let next: Vec<u64> = due.iter().skip(1).map(|due| due.index).collect();
    for (due, next) in due.iter_mut().zip(next) {
        if due.index == next {
            due.index = next.saturating_sub(1);
        }
    }
    due.into()
}

fn gone_event(arn: &SecretArn, name: &str) -> WatchEvent {
    WatchEvent::Gone(UnseenSecret { arn: arn.clone(), name: name.to_owned() })
}

/// Reads a secret's current value from the given state, authorized and audited as GetSecretValue. Returns `None` if the
/// value cannot be read.
///
/// # Errors
/// ServiceUnavailable, including when the audit record cannot be written: no value leaves the node unaudited.
async fn read_value<R: Replicated>(
    pipeline: &Pipeline<R>,
    caller: &Caller,
    state: Arc<Published>,
    arn: &SecretArn,
) -> Result<Option<GetSecretValueOutput>, ApiError> {
    let input = GetSecretValueInput { secret_id: Some(arn.as_str().to_owned()), ..GetSecretValueInput::default() };
    let mut request = Call::<GetSecretValue>::new(input);
    let mut record = pipeline.open_record(Action::GetSecretValue, caller);
    let read = read_recorded(pipeline, caller, state, &mut request, &mut record).await;
    if let (Ok(applied_index), Some(output)) = (&read, request.output()) {
        record.capture_response(output, *applied_index);
    }
    match record.end(read).await {
        Ok(_) => Ok(request.output),
        Err(error) if error.code == ErrorCode::ServiceUnavailable => Err(error),
        Err(_) => Ok(None),
    }
}

/// Performs the read and returns the state's log index.
async fn read_recorded<R: Replicated>(
    pipeline: &Pipeline<R>,
    caller: &Caller,
    state: Arc<Published>,
    request: &mut Call<GetSecretValue>,
    record: &mut OpenRecord<'_>,
) -> Result<u64, ApiError> {
    let ctx = pipeline.context(caller, state, record)?;
    request.parse(&ctx.namespace, record)?;
    let ctx = ctx.cross_account(Action::GetSecretValue, request.target()?).unwrap_or(ctx);
    request.act(&ctx, &mut record.decision).await?;
    Ok(ctx.index())
}
