//! Runs one rotation from its current step until it finishes or has to wait.
//!
//! # A value that may be in use is never discarded
//! Once `setSecret` has started, AWSPENDING survives failures and cancellations, because the target service may already
//! have the new value. A rotation that fails after that point could lock applications out, so it does not simply stop:
//! it resumes automatically after the longest retry delay, unless a user rolls it back. A rollback runs `setSecret`
//! with the two values swapped. A rotation is also rolled back if it would overwrite a value that the secret has
//! received in the meantime. A failed rollback is retried until it succeeds or another rotation is requested.
//!
//! After the last step, the run logs in with AWSCURRENT once more. If the login fails, the run sets the value again,
//! because a previous leader's write may have landed last (see the `rotators` crate).

use std::sync::Arc;
use std::time::Duration;

use consensus::{Proposal, Published, Receipt};
use rotation::{Failure, Invocation, Purpose, Step, Window};
use state::{
    ChangeRotation, Command, Level, Refusal, RotationChange, RotationJob, RotationTask, Secret, SecretUid, State,
};
use tokio::time::Instant;
use types::{KeyId, Principal, ProposalId, StagingLabel, Timestamp, VersionId};

use super::fence::Fence;
use super::functions::Function;
use super::pending_author::has_lost_access;
use super::runtime::RotationState;
use super::secret_store::SecretStore;
use super::{RotationSettings, rotator_message, secret_store};
use crate::pipeline::caller::Caller;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Pipeline, RequestContext};

/// Delay before restarting a run that found no quorum.
const RESTART_DELAY: Duration = Duration::from_millis(500);
const AUTHOR_LOST_ACCESS: &str = "the AWSPENDING version is not applied, because its author may no longer write the \
     secret; restore that access, or check which password the target system has and remove the label";

/// The run stopped before its rotation finished. Nothing is recorded, and the rotation is resumed later.
#[derive(Debug)]
pub(super) struct Interrupted;

/// Executes one rotation for as long as this node is the leader.
pub(super) struct Run<R> {
    pub(super) pipeline: Arc<Pipeline<R>>,
    pub(super) settings: Arc<RotationSettings>,
    /// The Raft term in which this node is the leader.
    pub(super) term: u64,
    pub(super) leading_since: Instant,
    /// Work that began up to this time may have been started by a former leader.
    pub(super) inherited_until: Timestamp,
    pub(super) secret: SecretUid,
}

impl<R: Replicated + 'static> Run<R> {
    /// Executes steps until the rotation finishes or has to wait. If `window` is set, starts a new rotation first. It
    /// holds the rotation window and the timestamp used to compute it.
    pub(super) async fn execute(self, window: Option<(Window, Timestamp)>) {
        let run = async {
            self.retire_if_due().await?;
            match window {
                Some((window, counted_from)) => self.begin(window, counted_from).await?,
                None => self.resume_failed().await?,
            }
            self.run_steps().await
        };
        if run.await.is_err() {
            tokio::time::sleep(RESTART_DELAY).await;
        }
    }

    async fn begin(&self, window: Window, counted_from: Timestamp) -> Result<(), Interrupted> {
        let published = self.current().await?;
        let Some(secret) = published.state.secret(self.secret) else { return Ok(()) };
        if self.pipeline.replicated.agreed_time().is_none_or(|now| now < window.start) {
            tracing::warn!(secret = self.secret.0, "rotation delayed: too few nodes' clocks agree with the leader's");
            return Err(Interrupted);
        }
        let Some(token) = published.state.rotation_to_resume(secret).cloned().or_else(new_token) else { return Ok(()) };
        let change = match self.must_roll_back(&published.state, secret) {
            true => RotationChange::RollBack,
            false => RotationChange::Begin { counted_from, until: window.end },
        };
        // A rejection means that the change was planned on a stale state.
        self.propose(published.applied_index, secret, &token, change).await?.outcome.map(drop).map_err(|_| Interrupted)
    }

    /// Retries or rolls back a failed rotation that cannot be left unfinished.
    async fn resume_failed(&self) -> Result<(), Interrupted> {
        let published = self.current().await?;
        let state = &published.state;
        let (Some(job), Some(secret)) = (state.rotation_job(self.secret), state.secret(self.secret)) else {
            return Ok(());
        };
        let has_to_go_back = job.needs_rollback(secret) && is_built_in(&self.pipeline, state, secret);
        if !job.needs_resume(secret) && !has_to_go_back {
            return Ok(());
        }
        // A temporarily unavailable rotator must not turn a rollback into a retry.
        let can_go_back = function_of(&self.pipeline, state, secret).map_or(true, |function| function.is_built_in);
        let is_rollback = job.task == RotationTask::RollBack && can_go_back;
        let change = match is_rollback || has_to_go_back || self.must_roll_back(state, secret) {
            true => RotationChange::RollBack,
            false => RotationChange::Retry,
        };
        if change == RotationChange::Retry && !secret.rotation.as_ref().is_some_and(|rotation| rotation.enabled) {
            // A user has cancelled the rotation in the meantime.
            return Ok(());
        }
        self.change(published.applied_index, secret, &job.token, change).await.map(drop)
    }

    /// Returns whether the last rotation must be rolled back before another one starts.
    fn must_roll_back(&self, state: &State, secret: &Secret) -> bool {
        state.rotation_to_resume(secret).is_some()
            && secret.has_outdated_rotation()
            && is_built_in(&self.pipeline, state, secret)
    }

    /// Returns whether the job is about to apply a value whose author has lost access to the secret.
    fn is_abandoned(&self, published: &Arc<Published>, secret: &Arc<Secret>, job: &RotationJob) -> bool {
        let entry = secret.version(&job.token).filter(|_| matches!(job.step, Step::CreateSecret | Step::SetSecret));
        entry
            .is_some_and(|entry| self.as_cluster(published, secret, |ctx| has_lost_access(&entry.version, secret, ctx)))
    }

    /// Calls `work` with the cluster's own request context in the secret's account and region.
    pub(super) fn as_cluster<T>(
        &self,
        published: &Arc<Published>,
        secret: &Secret,
        work: impl FnOnce(&RequestContext<'_>) -> T,
    ) -> T {
        let caller = Caller::cluster(secret.namespace.region.clone());
        work(&self.pipeline.system_view(&caller, published.clone(), secret.namespace.clone()))
    }

    /// Waits until a worker has stopped any step that it claimed from a former leader, for work that dates from `began`.
    pub(super) async fn wait_for_earlier_worker(&self, function: &Function, began: Timestamp) {
        if function.has_worker && began <= self.inherited_until {
            tokio::time::sleep_until(self.leading_since + function.timeout).await;
        }
    }

    /// Discards the job's version. A scheduled rotation then begins with a new one, in the same window.
    async fn start_again(&self, index: u64, secret: &Secret, job: &RotationJob) -> Result<Arc<Published>, Interrupted> {
        let published = self.change(index, secret, &job.token, RotationChange::Discard).await?;
        let (Some(until), Some(rotation), Some(token)) = (job.until, &secret.rotation, new_token()) else {
            return Ok(published);
        };
        let begin = RotationChange::Begin { counted_from: rotation.counted_from, until };
        self.change(published.applied_index, secret, &token, begin).await
    }

    async fn run_steps(&self) -> Result<(), Interrupted> {
        let mut published = self.current().await?;
        loop {
            let state = &published.state;
            let index = published.applied_index;
            let job = state.rotation_job(self.secret).filter(|job| job.is_in_progress());
            let (Some(job), Some(secret)) = (job, state.secret(self.secret)) else { return Ok(()) };
            if self.settings.waits_until(job, self.pipeline.clock.settled()).is_some() {
                return Ok(());
            }
            // The rotation was cancelled, then resumed by a node that had not seen the secret's newer value.
            let is_of_job = job.task == RotationTask::Rotate && secret.pending_rotation() == Some(&job.token);
            if is_of_job && self.must_roll_back(state, secret) {
                published = self.change(index, secret, &job.token, RotationChange::RollBack).await?;
                continue;
            }
            let mut function = function_of(&self.pipeline, state, secret);
            if is_of_job && self.is_abandoned(&published, secret, job) {
                if can_discard(state, job) {
                    published = self.start_again(index, secret, job).await?;
                    continue;
                }
                function = Err(Failure::new(AUTHOR_LOST_ACCESS));
            }
            let secret = secret.clone();
            let job = job.clone();
            let fence = Fence::before(&job, &secret, state);
            // A step may take an hour, and holding this state would keep all its secrets in memory.
            drop(published);
            fence.wait(self.pipeline.agreed_cutoff(), self.leading_since).await;
            let function = self.retire_before(&job).await?.and(function);
            published = match self.step(index, function, &secret, &job).await {
                Ok(()) => {
                    self.keep_previous(&job).await?;
                    self.change(index, &secret, &job.token, RotationChange::Done(job.step)).await?
                }
                Err(failure) => {
                    let may_be_in_flight = matches!(job.step, Step::SetSecret | Step::FinishSecret);
                    let recorded = self.record_failure(index, &secret, &job, &failure).await;
                    if may_be_in_flight && recorded.is_err() {
                        // The next job's fence will not know about this statement.
                        tokio::time::sleep(rotators::FENCE).await;
                    }
                    recorded?
                }
            };
        }
    }

    async fn record_failure(
        &self,
        index: u64,
        secret: &Secret,
        job: &RotationJob,
        failure: &Failure,
    ) -> Result<Arc<Published>, Interrupted> {
        // The step may have failed only because this node lost leadership.
        self.current().await?;
        self.change(index, secret, &job.token, self.failed(job, failure)).await
    }

    fn failed(&self, job: &RotationJob, failure: &Failure) -> RotationChange {
        let now = self.pipeline.clock.settled();
        // Retry the step within this window if possible; otherwise retry all steps in the next window. Tests are not
        // retried.
        let is_test = job.task == RotationTask::Test;
        let retry_at = self.settings.retries().next_retry(job.failures, now, job.until).filter(|_| !is_test);
        self.failure_change(job.step, failure, retry_at)
    }

    pub(super) fn failure_change(&self, step: Step, failure: &Failure, retry_at: Option<Timestamp>) -> RotationChange {
        tracing::info!(
            secret = self.secret.0,
            step = step.name(),
            will_retry = retry_at.is_some(),
            "a rotation step failed"
        );
        let published = self.pipeline.replicated.local_state();
        let secret = published.state.secret(self.secret).filter(|_| published.state.level() >= Level(8));
        let message = failure.rotator_message.as_deref().zip(secret).and_then(|(message, secret)| {
            self.as_cluster(&published, secret, |ctx| rotator_message::seal(message, secret, ctx))
        });
        RotationChange::Failed { step, reason: rotator_message::one_line(&failure.message).into(), message, retry_at }
    }

    /// Executes the next step of a job that was read at log index `index`.
    async fn step(
        &self,
        index: u64,
        function: Result<Function, Failure>,
        secret: &Secret,
        job: &RotationJob,
    ) -> Result<(), Failure> {
        let function = function?;
        if job.task == RotationTask::RollBack && !function.is_built_in {
            return Err(Failure::new(
                "cannot roll back: only a built-in rotator supports that; restore the password in the target system \
                 yourself, then remove the AWSPENDING label",
            ));
        }
        // Below level 7, the state machine resumes any AWSPENDING version.
        if function.is_built_in && secret.version(&job.token).is_some_and(|entry| entry.version.is_from_client()) {
            return Err(Failure::new(
                "the AWSPENDING version was not generated by the rotator, so it is not applied; remove that label, \
                 then rotate the secret again",
            ));
        }
        self.wait_for_earlier_worker(&function, job.began).await;
        let store = SecretStore::new(self.pipeline.clone(), self.term, secret, job, &function);
        if job.task == RotationTask::Test {
            self.create_test_version(index, secret, job, &store).await?;
        }
        self.invoke(&function, &store, secret, job, job.step).await?;
        if job.step != Step::FinishSecret {
            return Ok(());
        }
        let published =
            self.pipeline.replicated.read_barrier(secret_store::deadline()).await.map_err(secret_store::no_quorum)?;
        let finished = published.state.secret(self.secret);
        if finished.is_some_and(|secret| secret.version_with_label(&StagingLabel::Current) != Some(&job.token)) {
            return Err(Failure::new(
                "the new version did not become current: the rotator reported success without moving AWSCURRENT; fix \
                 its finishSecret step, then retry",
            ));
        }
        drop(published);
        if function.is_built_in { self.check_current(&function, &store, secret, job).await } else { Ok(()) }
    }

    /// Logs in with AWSCURRENT once more, and sets it again if a previous leader's in-flight change overwrote it.
    async fn check_current(
        &self,
        function: &Function,
        store: &SecretStore<R>,
        secret: &Secret,
        job: &RotationJob,
    ) -> Result<(), Failure> {
        if self.invoke(function, store, secret, job, Step::TestSecret).await.is_ok() {
            return Ok(());
        }
        tracing::warn!(secret = self.secret.0, "login with a rotated secret's new value failed; setting it again");
        let again = self.invoke(function, store, secret, job, Step::SetSecret).await;
        again.map_err(|error| {
            Failure::new(format_args!(
                "the new password is current but does not work, and setting it again failed: {error}"
            ))
        })?;
        self.invoke(function, store, secret, job, Step::TestSecret).await
    }

    async fn invoke(
        &self,
        function: &Function,
        store: &SecretStore<R>,
        secret: &Secret,
        job: &RotationJob,
        step: Step,
    ) -> Result<(), Failure> {
        let invocation = Invocation {
            step,
            secret: secret.arn.clone(),
            token: job.token.clone(),
            timeout: function.timeout,
            may_reset: store.may_reset(),
            purpose: match job.task {
                RotationTask::Rotate => Purpose::Rotate,
                RotationTask::Test => Purpose::Test,
                RotationTask::RollBack => Purpose::RollBack,
            },
        };
        function.invoke(&invocation, store).await
    }

    /// Creates the version for a rotation test, with the value of AWSCURRENT.
    async fn create_test_version(
        &self,
        index: u64,
        secret: &Secret,
        job: &RotationJob,
        store: &SecretStore<R>,
    ) -> Result<(), Failure> {
        if secret.pending_rotation() != Some(&job.token) {
            let sampled = self.propose(index, secret, &job.token, RotationChange::Sample).await;
            let sampled = sampled.map_err(|Interrupted| Failure::new(secret_store::NO_QUORUM))?;
            sampled.outcome.map_err(|rejection| match rejection {
                Refusal::Api(error) => {
                    Failure::new(format_args!("cannot create a version for the test: {}", error.message))
                }
                _ => Failure::new("the test was interrupted: the secret changed at the same time; run it again"),
            })?;
        }
        store.copy_current().await
    }

    /// Passes the read barrier and returns the state, if this node is still the leader.
    pub(super) async fn current(&self) -> Result<Arc<Published>, Interrupted> {
        let published =
            self.pipeline.replicated.read_barrier(secret_store::deadline()).await.map_err(|_| Interrupted)?;
        self.if_leading(published)
    }

    fn if_leading(&self, published: Arc<Published>) -> Result<Arc<Published>, Interrupted> {
        if self.pipeline.replicated.leading_term() == Some(self.term) { Ok(published) } else { Err(Interrupted) }
    }

    /// Commits a step's result and returns a state that includes it, along with any concurrent changes.
    pub(super) async fn change(
        &self,
        index: u64,
        secret: &Secret,
        token: &VersionId,
        change: RotationChange,
    ) -> Result<Arc<Published>, Interrupted> {
        let written = self.propose(index, secret, token, change).await?;
        let local = self.pipeline.replicated.local_state();
        // A state that includes this write also includes everything acknowledged before it, so no read barrier is
        // needed.
        if local.applied_index >= written.index { self.if_leading(local) } else { self.current().await }
    }

    /// Proposes a change that was planned on the state at log index `index`.
    pub(super) async fn propose(
        &self,
        index: u64,
        secret: &Secret,
        token: &VersionId,
        change: RotationChange,
    ) -> Result<Receipt, Interrupted> {
        let command = ChangeRotation { target: secret.arn.clone(), token: token.clone(), change };
        // This change does not depend on the secret's policy, so a policy change must not cause a conflict.
        let decided_at = self.pipeline.replicated.local_state().applied_index.max(index);
        let proposal = Proposal {
            id: ProposalId::new(decided_at, key_service::random()),
            principal: Principal::System,
            decided_at,
            command: Command::ChangeRotation(command),
        };
        self.pipeline.replicated.propose(proposal, secret_store::deadline()).await.map_err(|_| Interrupted)
    }
}

/// Returns whether the secret's rotation function is built in, and therefore supports rollback.
pub(super) fn is_built_in<R>(pipeline: &Pipeline<R>, state: &State, secret: &Secret) -> bool {
    function_of(pipeline, state, secret).is_ok_and(|function| function.is_built_in)
}

/// Returns the secret's rotation function.
pub(crate) fn function_of<R>(pipeline: &Pipeline<R>, state: &State, secret: &Secret) -> Result<Function, Failure> {
    let arn = secret.rotation.as_ref().map(|rotation| &*rotation.function);
    let arn = arn.ok_or_else(|| {
        Failure::new("the secret has no rotator; choose one with `conclave secret rotate NAME --rotator ROTATOR`")
    })?;
    function_named(pipeline, state, secret, arn)
}

/// Returns a function of the secret's account and region.
pub(super) fn function_named<R>(
    pipeline: &Pipeline<R>,
    state: &State,
    secret: &Secret,
    arn: &str,
) -> Result<Function, Failure> {
    let function = pipeline.extension::<RotationState>().functions.function(state, &secret.namespace, arn);
    function.ok_or_else(|| {
        let name = arn.rsplit(':').next().unwrap_or(arn);
        Failure::new(format_args!(
            "the rotator {name} was deleted or cannot be loaded; create it again with `conclave rotator create`, or \
             choose another one"
        ))
    })
}

/// Returns whether no attempt has sent the job's value to the target service, so that nothing can depend on it.
fn can_discard(state: &State, job: &RotationJob) -> bool {
    let was_sent = state.past_rotations(job.secret).iter().any(|earlier| earlier.token == job.token && earlier.is_set);
    job.step == Step::CreateSecret && !was_sent && state.level() >= Level(8)
}

fn new_token() -> Option<VersionId> {
    VersionId::parse(&KeyId(crate::pipeline::request_id::new_uuid()).to_string()).ok()
}
