//! The leader's rotation loop: it tracks the state, consults the planner and starts runs.
//!
//! Rotation windows are measured from the timestamps that leaders attach to changes. They are not measured in log time,
//! because a single wrong clock can advance log time permanently. A timestamp more than a day in the future is treated
//! as being in the distant past. A scheduled rotation starts only when the clocks of a quorum agree that it is due.
//!
//! The leader processes only the differences between states, so a million secrets without rotation cost nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rotation::{ConcurrencyLimits, Entry, Planner, Progress, QueueClass, Step};
use state::{Effect, RotationJob, RotationResult, RotationTask, Rotations, SecretUid, State};
use tasks::Ticker;
use tokio::task::{AbortHandle, Id, JoinSet};
use tokio::time::Instant;
use types::{Namespace, Region, Timestamp, VersionId};

use super::RotationSettings;
use super::job::{Run, is_built_in};
use super::rate_limit::StartRateLimiter;
use super::retirement::monitor::Monitor;
use super::retirement::step::due_time;
use super::runtime::RotationState;
use super::validate;
use crate::pipeline::Pipeline;
use crate::pipeline::audit::rotation_event::{RotationEvent, RotationEventKind};
use crate::pipeline::replicated::Replicated;

/// Interval at which the leader checks for due rotations.
const ROTATION_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Minimum interval between checks while there is a backlog.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How far ahead of this node's clock a previous leader's timestamp may be and still be trusted.
const MAX_CLOCK_LEAD: Duration = Duration::from_hours(24);
/// Number of secrets to process before yielding to other tasks.
const SECRETS_PER_YIELD: usize = 1_000;

/// The name under which the supervisor reports a panic.
pub(super) const TASK: &str = "rotation";

/// Runs until the service is dropped. Rotates only while this node is the leader.
pub(crate) async fn run<R: Replicated + 'static>(ticker: Ticker<Pipeline<R>>) {
    let mut leadership = None::<Leadership>;
    loop {
        {
            let Some(pipeline) = ticker.owner() else { return };
            let term = pipeline.replicated.leading_term();
            // Losing leadership aborts in-flight runs. The next leader resumes them.
            leadership = leadership.filter(|leadership| Some(leadership.term) == term);
            if let Some(term) = term {
                let settings = pipeline.extension::<RotationState>().settings.load();
                let leadership = leadership.get_or_insert_with(|| Leadership::new(term, &pipeline, &settings));
                leadership.tick(&pipeline, &settings).await;
            } else {
                pipeline.extension::<RotationState>().counters.set_in_flight(0);
            }
        }
        match &mut leadership {
            Some(leadership) => leadership.wait().await,
            None => tokio::time::sleep(ROTATION_POLL_INTERVAL).await,
        }
    }
}

/// In-memory state for one period of leadership.
struct Leadership {
    term: u64,
    since: Instant,
    /// See [`Run::inherited_until`].
    inherited_until: Timestamp,
    seen: Rotations,
    is_first_scan: bool,
    planner: Planner,
    retirements: Monitor,
    pace: StartRateLimiter,
    /// Delay until the next check, unless a run finishes first.
    pause: Duration,
    runs: JoinSet<Option<()>>,
    running: BTreeMap<SecretUid, Running>,
    secrets: BTreeMap<Id, SecretUid>,
    /// Runs that have finished since the last check.
    ended: Vec<Id>,
}

struct Running {
    /// The rotation in progress, once it has started.
    job: Option<(VersionId, RotationTask)>,
    handle: AbortHandle,
}

impl Leadership {
    fn new<R: Replicated>(term: u64, pipeline: &Pipeline<R>, settings: &RotationSettings) -> Self {
        Self {
            term,
            since: Instant::now(),
            // The former leader's clock may have been ahead, and its last entries may not be applied yet.
            inherited_until: pipeline.replicated.local_state().state.time().max(pipeline.clock.settled()),
            seen: Rotations::default(),
            is_first_scan: true,
            planner: Planner::default(),
            retirements: Monitor::default(),
            pace: StartRateLimiter::new(settings.per_second),
            pause: ROTATION_POLL_INTERVAL,
            runs: JoinSet::new(),
            running: BTreeMap::new(),
            secrets: BTreeMap::new(),
            ended: Vec::new(),
        }
    }

    /// Catches up with the local state and starts the rotations that are due.
    ///
    /// A stale state is harmless: each run starts with a read barrier, and `apply` rejects outdated changes.
    async fn tick<R: Replicated + 'static>(&mut self, pipeline: &Arc<Pipeline<R>>, settings: &Arc<RotationSettings>) {
        while let Some(ended) = self.runs.try_join_next_with_id() {
            self.ended.push(ended.map_or_else(|error| error.id(), |(id, _)| id));
        }
        // Read the state after collecting the finished runs, so that it includes their writes.
        let state = &pipeline.replicated.local_state().state;
        let now = pipeline.clock.settled();
        self.sync_with_state(pipeline, state, settings, now).await;
        for id in std::mem::take(&mut self.ended) {
            let Some(secret) = self.secrets.remove(&id) else { continue };
            self.running.remove(&secret);
            // The run's result may not show up as a tracked change: labels and versions also determine whether the
            // rotation continues.
            self.planner.set(secret.0, entry(pipeline, state, &self.seen, secret, settings, now), now);
            self.planner.finished(secret.0, now);
        }

        let at_once = |arn: &str| {
            // If the function does not exist, the run only has to record a failure.
            namespace_of(arn)
                .and_then(|at| pipeline.extension::<RotationState>().functions.function(state, &at, arn))
                .map_or(1, |found| found.at_once)
        };
        self.pace.set_rate(settings.per_second);
        let bounds = ConcurrencyLimits { at_once: settings.at_once, starts: self.pace.available_starts() };
        let is_held = !state.allows(Effect::Rotation);
        let tasks = if is_held { Vec::new() } else { self.planner.plan(now, bounds, at_once) };
        let is_behind = !is_held && self.planner.has_more(now, bounds, at_once);
        self.pace.record_starts(tasks.len(), is_behind);
        self.pause = if is_behind { self.pace.interval().max(MIN_POLL_INTERVAL) } else { ROTATION_POLL_INTERVAL };
        let term = self.term;
        let leading_since = self.since;
        let inherited_until = self.inherited_until;
        let run_for = |secret| Run {
            pipeline: pipeline.clone(),
            settings: settings.clone(),
            term,
            leading_since,
            inherited_until,
            secret,
        };
        self.retirements.tick(run_for);
        for task in tasks {
            let secret = SecretUid(task.secret);
            let run = run_for(secret);
            let counted_from = self.seen.configured(secret).map(|rotation| rotation.counted_from);
            let run = pipeline.supervisor.isolated().guard(TASK, run.execute(task.window.zip(counted_from)));
            let handle = self.runs.spawn(run);
            self.secrets.insert(handle.id(), secret);
            let in_flight = self.seen.job(secret).filter(|job| job.is_in_progress());
            self.running.insert(secret, Running { job: in_flight.map(|job| (job.token.clone(), job.task)), handle });
        }
        pipeline.extension::<RotationState>().counters.set_in_flight(self.running.len());
    }

    async fn sync_with_state<R: Replicated>(
        &mut self,
        pipeline: &Pipeline<R>,
        state: &State,
        settings: &RotationSettings,
        now: Timestamp,
    ) {
        let rotations = state.rotations();
        let changed: BTreeSet<SecretUid> = rotations.changed_since(&self.seen).collect();
        for (count, secret) in changed.into_iter().enumerate() {
            if count % SECRETS_PER_YIELD == SECRETS_PER_YIELD - 1 {
                tokio::task::yield_now().await;
            }
            self.planner.set(secret.0, entry(pipeline, state, &rotations, secret, settings, now), now);
            self.retirements.update(secret, state);
            let before = self.seen.job(secret);
            let after = rotations.job(secret);
            if !self.is_first_scan {
                record_events(pipeline, state, before, after);
            }
            self.abort_if_cancelled(secret, after);
        }
        self.seen = rotations;
        self.is_first_scan = false;
    }

    /// Aborts the run of a rotation that a user or another node has cancelled or superseded.
    fn abort_if_cancelled(&mut self, secret: SecretUid, job: Option<&Arc<RotationJob>>) {
        use RotationResult::{Cancelled, Superseded};
        let Some(running) = self.running.get_mut(&secret) else { return };
        // A rotation that finished normally was completed by its own run, which exits by itself.
        let wanted = job.filter(|job| !matches!(job.ended, Some((_, Cancelled | Superseded))));
        let wanted = wanted.map(|job| (job.token.clone(), job.task));
        match &running.job {
            None => running.job = wanted.filter(|_| job.is_some_and(|job| job.is_in_progress())),
            Some(_) if running.job != wanted => running.handle.abort(),
            Some(_) => {}
        }
    }

    /// Waits until a run finishes or the next check is due.
    async fn wait(&mut self) {
        if self.runs.is_empty() {
            return tokio::time::sleep(self.pause).await;
        }
        if let Ok(Some(ended)) = tokio::time::timeout(self.pause, self.runs.join_next_with_id()).await {
            let id = ended.map_or_else(|error| error.id(), |(id, _)| id);
            // The next check removes the run, after it has seen the run's writes.
            self.ended.push(id);
        }
    }
}

/// Parses the account and region from an ARN.
fn namespace_of(arn: &str) -> Option<Namespace> {
    let mut parts = arn.split(':').skip(3);
    let region = Region::parse(parts.next()?).ok()?;
    Some(Namespace { account: parts.next()?.parse().ok()?, region })
}

/// Builds the planner's entry for a secret.
fn entry<R>(
    pipeline: &Pipeline<R>,
    state: &State,
    rotations: &Rotations,
    uid: SecretUid,
    settings: &RotationSettings,
    now: Timestamp,
) -> Option<Entry> {
    let secret = state.secret(uid)?;
    let rotation = secret.rotation.as_ref()?;
    let job = rotations.job(uid);
    let progress = match job.map(|job| (job, job.ended)) {
        Some((job, None)) => {
            let not_before =
                settings.waits_until(job, now).unwrap_or_else(|| job.retry_at.unwrap_or(job.began).min(now));
            let turn = match (job.is_set, job.failures) {
                (false, _) => QueueClass::Requested,
                (true, 0) => QueueClass::Interrupted,
                (true, _) => QueueClass::PartiallyApplied,
            };
            Progress::InProgress(turn, not_before)
        }
        // A rollback is useful even if rotation has been disabled.
        Some((job, Some((at, _))))
            if job.needs_resume(secret) && (rotation.enabled || is_built_in(pipeline, state, secret)) =>
        {
            Progress::InProgress(QueueClass::PartiallyApplied, at.min(now).plus(settings.longest_pause()))
        }
        // Until the fence expires, statements already sent for this rotation may still take effect.
        Some((job, Some((at, _)))) if job.needs_rollback(secret) && is_built_in(pipeline, state, secret) => {
            Progress::InProgress(QueueClass::PartiallyApplied, at.min(now).plus(rotators::FENCE))
        }
        Some((job, Some((at, RotationResult::Failed)))) if job.task != RotationTask::Test => {
            Progress::Failed(at.min(now))
        }
        // If a user has just rolled back a rotation, do not restart it in the current window. This does not apply to a
        // rollback caused by a newer value.
        Some((job, Some((at, RotationResult::RolledBack)))) if !secret.is_newer_than(&job.token) => {
            Progress::Failed(at.min(now))
        }
        _ => Progress::Idle,
    };
    let retirement = state.retirement(uid).filter(|_| !secret.is_scheduled_for_deletion());
    let progress = match (retirement.and_then(|retirement| due_time(retirement, now)), progress) {
        (Some(due), Progress::InProgress(_, at)) if at <= due => progress,
        (Some(due), _) => Progress::InProgress(QueueClass::Requested, due),
        (None, _) => progress,
    };
    // This timestamp was written by a leader whose clock was far ahead. Treat it as being in the distant past;
    // otherwise no rotation would be due until that time.
    let is_wrong = rotation.counted_from.since(now) > MAX_CLOCK_LEAD;
    let counted_from = if is_wrong { Timestamp::ZERO } else { rotation.counted_from };
    let rules = rotations.configured(uid).and_then(|rotation| rotation.rules.as_ref());
    let schedule = rules.and_then(|rules| validate::schedule(rules).ok()).map(Arc::new);
    if schedule.is_none() && !matches!(progress, Progress::InProgress(..)) {
        return None;
    }
    Some(Entry { schedule, counted_from, progress, rotator: rotation.function.clone() })
}

/// Records the rotation events that occurred for a secret between two checks.
fn record_events<R: Replicated>(
    pipeline: &Pipeline<R>,
    state: &State,
    before: Option<&Arc<RotationJob>>,
    after: Option<&Arc<RotationJob>>,
) {
    let Some(after) = after else { return };
    let Some(secret) = state.secret(after.secret) else { return };
    let report = |kind: RotationEventKind, job: &RotationJob, reason| {
        pipeline.extension::<RotationState>().counters.count(kind);
        let secret = &secret.arn;
        let version = &job.token;
        pipeline.recording.rotation(&RotationEvent { kind, secret, version, number: after.secret.0, reason });
    };
    let is_same = before
        .is_some_and(|before| (&before.token, before.task, before.began) == (&after.token, after.task, after.began));
    if !is_same {
        // A rotation has succeeded once its value is AWSCURRENT, even if another rotation replaced it before it
        // reported success. If the new rotation has the same version, it took over before the value became AWSCURRENT.
        let is_finishing = |job: &&Arc<RotationJob>| {
            job.is_in_progress()
                && (job.task, job.step) == (RotationTask::Rotate, Step::FinishSecret)
                && job.token != after.token
        };
        if let Some(before) = before.filter(is_finishing) {
            report(RotationEventKind::for_result(before, RotationResult::Succeeded), before, None);
        }
        report(RotationEventKind::for_start(after), after, None);
    }
    let was_in_progress = !is_same || before.is_some_and(|before| before.is_in_progress());
    if let Some((_, result)) = after.ended.filter(|_| was_in_progress) {
        let failure = after.last_failure.as_ref().filter(|_| result == RotationResult::Failed);
        report(RotationEventKind::for_result(after, result), after, failure.map(|failure| &*failure.reason));
    }
}
