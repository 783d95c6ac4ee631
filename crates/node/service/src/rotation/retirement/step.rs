//! The parts of a run that concern a retirement.

use std::sync::Arc;
use std::time::Duration;

use consensus::Published;
use rotation::{Failure, Invocation, Purpose, Step};
use state::{Level, Retirement, RetirementReason, RotationChange, RotationJob, RotationTask, Secret};
use types::{StagingLabel, Timestamp};

use super::{Overlap, deadline, overlap};
use crate::pipeline::audit::rotation_event::RetirementEvent;
use crate::pipeline::replicated::Replicated;
use crate::rotation::consumers::{ConsumerState, Depth, Survey};
use crate::rotation::job::{Interrupted, Run, function_named};
use crate::rotation::secret_store::SecretStore;
use crate::secrets::encryption::open_for_comparison;

/// The delay before a failed retirement is tried again.
const RETRY_DELAY: Duration = Duration::from_hours(1);

/// Returns when a due retirement may run. A time too far ahead is assumed to come from a wrong clock.
pub(in crate::rotation) fn due_time(retirement: &Retirement, now: Timestamp) -> Option<Timestamp> {
    let retry_at = retirement.retry_at.filter(|at| at.since(now) <= RETRY_DELAY);
    retirement.is_due().then(|| retry_at.unwrap_or(now))
}

impl<R: Replicated + 'static> Run<R> {
    /// Runs the secret's retirement if it is due.
    pub(in crate::rotation) async fn retire_if_due(&self) -> Result<(), Interrupted> {
        let now = self.pipeline.clock.settled();
        let is_due = |published: &Published| {
            let retirement = published.state.retirement(self.secret);
            retirement.and_then(|retirement| due_time(retirement, now)).is_some_and(|at| at <= now)
        };
        // Most runs are rotations, which need no read barrier for this.
        if is_due(&self.pipeline.replicated.local_state()) {
            let published = self.current().await?;
            if is_due(&published) {
                self.retire(published).await.map(drop)?;
            }
        }
        Ok(())
    }

    /// Retires the previous credential, if there is one, before a rotation creates the next. Many services allow only two.
    pub(in crate::rotation) async fn retire_before(
        &self,
        job: &RotationJob,
    ) -> Result<Result<(), Failure>, Interrupted> {
        let published = self.pipeline.replicated.local_state();
        let retirement = published.state.retirement(self.secret).filter(|retirement| retirement.is_scheduled());
        let retirement = retirement.filter(|_| (job.task, job.step) == (RotationTask::Rotate, Step::CreateSecret));
        let (Some(retirement), Some(secret)) = (retirement, published.state.secret(self.secret)) else {
            return Ok(Ok(()));
        };
        let has_expired = deadline(retirement, secret).is_some_and(|at| at <= self.pipeline.clock.settled());
        let reason = if has_expired { RetirementReason::Deadline } else { RetirementReason::Requested };
        let due = self.change(published.applied_index, secret, &retirement.successor, RotationChange::Retire(reason));
        let due = due.await?;
        drop(published);
        Ok(self.retire(due).await?.map_err(|failure| Failure {
            message: format!(
                "the previous credential must be retired first, which failed: {failure}; to give it up and leave it \
                 valid, run `conclave secret rotation NAME --cancel`"
            ),
            ..failure
        }))
    }

    /// Records that a rotation with alternating users has left the previous user's password valid.
    pub(in crate::rotation) async fn keep_previous(&self, job: &RotationJob) -> Result<(), Interrupted> {
        let published = self.pipeline.replicated.local_state();
        let is_finished = (job.task, job.step) == (RotationTask::Rotate, Step::FinishSecret);
        let secret = published.state.secret(self.secret).filter(|_| is_finished && published.state.level() >= Level(8));
        let Some((secret, rotation)) = secret.and_then(|secret| Some((secret, secret.rotation.as_ref()?))) else {
            return Ok(());
        };
        if self.as_cluster(&published, secret, |ctx| overlap(secret, &rotation.function, ctx))
            == Overlap::UntilNextRotation
        {
            self.change(published.applied_index, secret, &job.token, RotationChange::KeepPrevious).await?;
        }
        Ok(())
    }

    /// Runs retireSecret and commits its result.
    async fn retire(&self, published: Arc<Published>) -> Result<Result<(), Failure>, Interrupted> {
        let index = published.applied_index;
        let retirement = published.state.retirement(self.secret).filter(|retirement| retirement.is_due()).cloned();
        let secret = published.state.secret(self.secret).filter(|secret| !secret.is_scheduled_for_deletion()).cloned();
        let (Some(retirement), Some(secret)) = (retirement, secret) else { return Ok(Ok(())) };
        if self.is_current_again(&published, &secret, &retirement) {
            let failure = Failure::new("the credential is current again");
            let given_up = self.failure_change(Step::RetireSecret, &failure, None);
            return self.change(index, &secret, &retirement.successor, given_up).await.map(|_| Ok(()));
        }
        let function = function_named(&self.pipeline, &published.state, &secret, &retirement.function);
        let survey = self.as_cluster(&published, &secret, |ctx| Survey::new(&secret, None, ctx));
        drop(published);
        let report = survey.run(Depth::Everything).await;

        let result = async {
            let function = function?;
            self.wait_for_earlier_worker(&function, retirement.began).await;
            let store = SecretStore::for_retirement(self.pipeline.clone(), self.term, &secret, &retirement, &function);
            let invocation = Invocation {
                step: Step::RetireSecret,
                secret: secret.arn.clone(),
                token: retirement.successor.clone(),
                timeout: function.timeout,
                may_reset: false,
                purpose: Purpose::Rotate,
            };
            function.invoke(&invocation, &store).await
        }
        .await;
        if let Err(failure) = &result {
            // The step may have failed only because this node lost leadership.
            self.current().await?;
            let retry_at = self.pipeline.clock.settled().plus(RETRY_DELAY);
            let failed = self.failure_change(Step::RetireSecret, failure, Some(retry_at));
            self.change(index, &secret, &retirement.successor, failed).await?;
            return Ok(result);
        }
        let done =
            self.propose(index, &secret, &retirement.successor, RotationChange::Done(Step::RetireSecret)).await?;
        if let (Ok(_), Some(reason)) = (done.outcome, retirement.reason) {
            self.pipeline.recording.credential_retired(&RetirementEvent {
                secret: &secret.arn,
                version: &retirement.version,
                reason,
                consumers: [ConsumerState::Current, ConsumerState::Old, ConsumerState::Unknown]
                    .map(|state| (state.name(), report.count(state))),
                is_complete: report.gaps.is_empty(),
            });
        }
        Ok(Ok(()))
    }

    /// Returns whether someone has stored the retiring value again, as a new version.
    fn is_current_again(&self, published: &Arc<Published>, secret: &Secret, retirement: &Retirement) -> bool {
        self.as_cluster(published, secret, |ctx| {
            let open = |id| open_for_comparison(secret, &secret.version(id)?.version, ctx).ok().flatten();
            let current = secret.version_with_label(&StagingLabel::Current).and_then(open);
            current.zip(open(&retirement.version)).is_some_and(|(current, retiring)| {
                current.plaintext().expose_secret() == retiring.plaintext().expose_secret()
            })
        })
    }
}
