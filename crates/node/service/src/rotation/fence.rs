//! Keeps a late database statement from overwriting a newer password.
//!
//! A statement can take effect for up to [`FENCE`] after its rotator confirmed that it leads and that the job is in
//! progress. That is harmless within a job, whose statements all set the same password, so a new leader resumes a job
//! at once. Only a job that sets a different password has to wait, for the first of two deadlines:
//!
//! * The earlier job's end, plus the fence. This is a replicated timestamp, so it passes however often leaders change.
//! * The start of this leadership, plus the fence, if every step of the earlier job got its response. Only a former
//!   leader can then have a statement in flight. Otherwise, the fence from now.

use std::time::Duration;

use consensus::Cutoff;
use rotation::Step;
use rotators::FENCE;
use state::{RotationJob, RotationResult, RotationTask, RotatorKind, Secret, State};
use tokio::time::Instant;
use types::{Timestamp, limits};

/// How far behind the quorum's clocks the leader that timestamped a job's end may have been. A node adopts the quorum's
/// time once its own is five seconds off.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(10);

/// The earlier jobs whose statements must have settled before a step runs.
pub(super) struct Fence(Vec<EarlierJob>);

struct EarlierJob {
    ended: Timestamp,
    /// Whether the job completed without a failed or aborted step.
    is_clean: bool,
}

impl Fence {
    /// Returns the fence before a job's current step.
    pub(super) fn before(job: &RotationJob, secret: &Secret, state: &State) -> Self {
        // A generator sends no statement, and no leader can bound the time that a worker's program takes.
        let rotator = secret.rotation.as_ref().and_then(|it| state.rotator(&secret.namespace, &it.function));
        let is_unfenced = rotator
            .is_some_and(|it| matches!(it.settings.kind, RotatorKind::Generator { .. } | RotatorKind::Worker { .. }));
        if job.step != Step::SetSecret || is_unfenced {
            return Self(Vec::new());
        }
        let past = state.past_rotations(job.secret);
        let is_same_password = |earlier: &RotationJob| {
            earlier.token == job.token && (earlier.task, job.task) == (RotationTask::Rotate, RotationTask::Rotate)
        };
        let with_successor = past.iter().zip(past.iter().chain([job]).skip(1));
        let mut jobs: Vec<_> = with_successor
            .filter(|(earlier, _)| earlier.is_set && !is_same_password(earlier))
            .map(|(earlier, next)| EarlierJob {
                // A job that was replaced while in progress has no end of its own.
                ended: earlier.ended.map_or(next.began, |(at, _)| at),
                is_clean: earlier.last_failure.is_none()
                    && matches!(earlier.ended, Some((_, RotationResult::Succeeded | RotationResult::RolledBack))),
            })
            .collect();
        // Retiring an alternate user's password is a statement too, and this job sets the same user's.
        if let Some((retirement, ended)) = state.retirement(job.secret).and_then(|it| Some((it, it.retired?)))
            && state
                .rotator(&secret.namespace, &retirement.function)
                .is_none_or(|it| !it.settings.kind.always_retires())
        {
            jobs.push(EarlierJob { ended, is_clean: retirement.last_failure.is_none() });
        }
        // The history is bounded.
        if past.len() >= limits::PAST_ROTATIONS {
            let ended = past.first().unwrap_or(job).began;
            jobs.push(EarlierJob { ended, is_clean: job.task != RotationTask::RollBack });
        }
        // The cluster that ran the jobs before a restore has been stopped.
        jobs.retain(|earlier| state.last_restore().is_none_or(|restore| earlier.ended >= restore.at));
        Self(jobs)
    }

    /// Waits until no statement of an earlier job can take effect.
    ///
    /// A job that ended just after a suspension has a timestamp from before it. Only the cutoff disregards that jump,
    /// and its lag costs at most the fence.
    pub(super) async fn wait(self, cutoff: Option<Cutoff>, leading_since: Instant) {
        let delay = |earlier: &EarlierJob| {
            let by_timer = if earlier.is_clean { FENCE.saturating_sub(leading_since.elapsed()) } else { FENCE };
            let since_end = cutoff.map_or(Duration::ZERO, |cutoff| cutoff.min_age_of(earlier.ended));
            by_timer.min((FENCE + CLOCK_TOLERANCE).saturating_sub(since_end))
        };
        if let Some(delay) = self.0.iter().map(delay).max().filter(|delay| !delay.is_zero()) {
            tokio::time::sleep(delay).await;
        }
    }
}
