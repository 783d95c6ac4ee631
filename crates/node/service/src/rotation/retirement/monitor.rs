//! Decides on the leader when a waiting retirement becomes due.
//!
//! Only the deadline is replicated. A new leader starts observing the consumers from the beginning.

use std::collections::BTreeMap;
use std::time::Duration;

use state::{Effect, RetirementReason, RotationChange, SecretUid, State};
use tokio::task::JoinSet;
use tokio::time::Instant;
use types::{StagingLabel, Timestamp, VersionId};

use super::deadline;
use crate::pipeline::replicated::Replicated;
use crate::rotation::consumers::{Consumer, ConsumerState, Depth, Source, Survey};
use crate::rotation::engine::TASK;
use crate::rotation::job::Run;

/// Most consumers move within seconds. One that has not moved after [`EAGER_FOR`] is unlikely to do so soon.
const EAGER_INTERVAL: Duration = Duration::from_secs(5);
const EAGER_FOR: Duration = Duration::from_mins(10);
const PATIENT_INTERVAL: Duration = Duration::from_mins(1);
/// How long all consumers must have been current, so that requests which began with the old credential can finish.
const SETTLE_TIME: Duration = Duration::from_secs(10);
/// The shortest pause between two checks, which applies once the deadline has come.
const MIN_INTERVAL: Duration = Duration::from_millis(500);
const CONCURRENT_CHECKS: usize = 8;

/// The retirements that wait for their consumers.
#[derive(Default)]
pub(in crate::rotation) struct Monitor {
    waiting: BTreeMap<SecretUid, Observation>,
    checks: JoinSet<(SecretUid, Option<Observation>)>,
}

/// What the earlier checks of one retirement have found.
#[derive(Clone)]
struct Observation {
    successor: VersionId,
    /// `None` while a check is running.
    next_check: Option<Instant>,
    /// The version that was current in the last check. The fields below apply to it.
    current: Option<VersionId>,
    all_current_since: Option<Instant>,
    /// A reader of an earlier version, and when it was last found not to have read again. Searching for its next read is
    /// much cheaper than searching for all reads.
    blocker: Option<(Consumer, Timestamp)>,
}

impl Observation {
    fn new(successor: VersionId, next_check: Instant) -> Self {
        Self { successor, next_check: Some(next_check), current: None, all_current_since: None, blocker: None }
    }
}

impl Monitor {
    /// Starts or stops observing a secret whose rotation state has changed.
    pub(in crate::rotation) fn update(&mut self, secret: SecretUid, state: &State) {
        match state.retirement(secret).filter(|retirement| retirement.is_waiting()) {
            Some(it) if self.waiting.get(&secret).is_some_and(|known| known.successor == it.successor) => {}
            Some(it) => drop(self.waiting.insert(secret, Observation::new(it.successor.clone(), Instant::now()))),
            None => drop(self.waiting.remove(&secret)),
        }
    }

    /// Collects the finished checks, and starts those that are due.
    pub(in crate::rotation) fn tick<R: Replicated + 'static>(&mut self, run_for: impl Fn(SecretUid) -> Run<R>) {
        while let Some(finished) = self.checks.try_join_next() {
            let Ok((secret, found)) = finished else { continue };
            let Some(known) = self.waiting.get_mut(&secret).filter(|known| known.next_check.is_none()) else {
                continue;
            };
            let fresh = || Observation::new(known.successor.clone(), Instant::now() + EAGER_INTERVAL);
            *known = found.filter(|found| found.successor == known.successor).unwrap_or_else(fresh);
        }
        let now = Instant::now();
        let mut due: Vec<_> =
            self.waiting.iter_mut().filter(|(_, it)| it.next_check.is_some_and(|at| at <= now)).collect();
        due.sort_by_key(|(_, observation)| observation.next_check);
        for (&secret, observation) in due.into_iter().take(CONCURRENT_CHECKS - self.checks.len()) {
            observation.next_check = None;
            let run = run_for(secret);
            let check = run.pipeline.supervisor.isolated().guard(TASK, check(run, observation.clone()));
            self.checks.spawn(async move { (secret, check.await.flatten()) });
        }
    }
}

/// Makes a retirement due if its time has come. Returns `None` if nothing could be observed.
async fn check<R: Replicated + 'static>(run: Run<R>, mut observation: Observation) -> Option<Observation> {
    let published = run.current().await.ok()?;
    let index = published.applied_index;
    let secret = published.state.secret(run.secret).filter(|secret| !secret.is_scheduled_for_deletion())?.clone();
    let retirement = published.state.retirement(run.secret).filter(|retirement| retirement.is_waiting())?.clone();
    let deadline = deadline(&retirement, &secret).filter(|_| published.state.allows(Effect::Rotation))?;
    let now = run.pipeline.clock.settled();
    let current = secret.version_with_label(&StagingLabel::Current);
    if observation.current.as_ref() != current {
        observation =
            Observation { current: current.cloned(), ..Observation::new(observation.successor, Instant::now()) };
    }

    let reason = if run.pipeline.replicated.agreed_time().is_some_and(|agreed| agreed >= deadline) {
        Some(RetirementReason::Deadline)
    } else {
        let survey = |since| run.as_cluster(&published, &secret, |ctx| Survey::new(&secret, since, ctx));
        observation.observe(survey, run.pipeline.clock.now()).await;
        let has_settled = observation.all_current_since.is_some_and(|since| since.elapsed() >= SETTLE_TIME);
        has_settled.then_some(RetirementReason::Consumers)
    };
    if let Some(reason) = reason {
        run.propose(index, &secret, &retirement.successor, RotationChange::Retire(reason)).await.ok()?;
    }

    let is_eager = now.since(retirement.began) < EAGER_FOR || observation.all_current_since.is_some();
    let interval = if is_eager { EAGER_INTERVAL } else { PATIENT_INTERVAL };
    observation.next_check = Some(Instant::now() + interval.min(deadline.since(now)).max(MIN_INTERVAL));
    Some(observation)
}

impl Observation {
    async fn observe(&mut self, survey: impl Fn(Option<Timestamp>) -> Survey, now: Timestamp) {
        if let Some((reader, checked)) = &mut self.blocker {
            // No later read clears the clients of an address, because it may come from another process.
            if reader.instance.is_none() || !survey(Some(*checked)).has_read_again(reader).await {
                *checked = now;
                return;
            }
        }
        let report = survey(None).run(Depth::UntilFirstDoubt).await;
        self.all_current_since = report.is_all_current().then(|| self.all_current_since.unwrap_or_else(Instant::now));
        let is_blocker =
            |consumer: &Consumer| consumer.source == Source::Read && consumer.state != ConsumerState::Current;
        self.blocker = report.consumers.into_iter().find(is_blocker).map(|reader| (reader, now));
    }
}
