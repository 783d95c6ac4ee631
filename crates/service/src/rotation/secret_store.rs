//! A rotator's view of the store: the secret being rotated, and the master secrets listed in the rotator's
//! registration.
//!
//! No other secret can be reached through an externally supplied name. `apply` rejects the rotator's writes once the
//! rotation is over.

use std::sync::Arc;
use std::time::Instant;

use consensus::{NoQuorum, Proposal, Published};
use rotation::{Failure, RotationFuture, SecretStage, Step, Store};
use state::{Command, Refusal, RotationJob, RotationTask, Secret, SecretUid, State};
use types::{ApiError, Plaintext, Principal, ProposalId, SecretArn, StagingLabel, ValueKind, VersionId, limits};

use super::functions::Function;
use crate::pipeline::caller::Caller;
use crate::pipeline::encryption::SecretValue;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Pipeline, Plan, RequestContext};
use crate::secrets;
use crate::secrets::messages::GetRandomPasswordInput;
use crate::secrets::usage::{Consumer, read_for};

/// Gives a rotator access to one secret, the version being created, and the master secrets.
pub(crate) struct SecretStore<R> {
    pipeline: Arc<Pipeline<R>>,
    /// The Raft term in which this node must be the leader to make changes. `None` for a read-only rotator test.
    term: Option<u64>,
    /// The cluster's own identity.
    caller: Caller,
    secret: SecretUid,
    arn: SecretArn,
    token: VersionId,
    /// True for a rollback, which applies AWSCURRENT instead of the rotation's version.
    goes_back: bool,
    /// The version that was AWSCURRENT when the step started, if the step may reset its password. Pinned, so that a
    /// concurrent write cannot inherit that permission.
    resettable: Option<VersionId>,
    rotator_arn: Arc<str>,
    master_secrets: Vec<Arc<str>>,
}

impl<R: Replicated + 'static> SecretStore<R> {
    pub(super) fn new(
        pipeline: Arc<Pipeline<R>>,
        term: u64,
        secret: &Secret,
        job: &RotationJob,
        function: &Function,
    ) -> Self {
        let goes_back = job.task == RotationTask::RollBack;
        let may_reset = (job.task, job.step) == (RotationTask::Rotate, Step::SetSecret)
            && pipeline.replicated.local_state().state.may_reset_password(secret);
        let resettable = secret.version_with_label(&StagingLabel::Current).filter(|_| may_reset).cloned();
        Self { term: Some(term), goes_back, resettable, ..Self::for_trial(pipeline, secret, &job.token, function) }
    }

    /// Creates a read-only store for testing a rotator with one version.
    pub(crate) fn for_trial(
        pipeline: Arc<Pipeline<R>>,
        secret: &Secret,
        token: &VersionId,
        function: &Function,
    ) -> Self {
        Self {
            pipeline,
            term: None,
            caller: Caller::cluster(secret.namespace.region.clone()),
            secret: secret.uid,
            arn: secret.arn.clone(),
            token: token.clone(),
            goes_back: false,
            resettable: None,
            rotator_arn: function.arn.clone(),
            master_secrets: function.master_secrets.clone(),
        }
    }

    /// See [`rotation::Invocation::may_reset`].
    pub(super) const fn may_reset(&self) -> bool {
        self.resettable.is_some()
    }

    /// Copies the value of AWSCURRENT into the rotation's version.
    pub(super) async fn copy_current(&self) -> Result<(), Failure> {
        let published = self.published().await?;
        let secret = self.secret_in(&published.state)?;
        let current = secret.version_with_label(&StagingLabel::Current);
        let value = match current {
            Some(current) => self.read(&published, secret, current).await?,
            None => None,
        };
        self.write(value.ok_or_else(|| Failure::new("the secret has no value to test with"))?).await
    }

    async fn published(&self) -> Result<Arc<Published>, Failure> {
        self.pipeline.replicated.read_barrier(deadline()).await.map_err(no_quorum)
    }

    fn secret_in<'s>(&self, state: &'s State) -> Result<&'s Arc<Secret>, Failure> {
        let secret = state.secret(self.secret).filter(|secret| !secret.is_scheduled_for_deletion());
        secret.ok_or_else(|| Failure::new("the secret is gone, or scheduled for deletion"))
    }

    fn context(&self, published: &Arc<Published>, secret: &Secret) -> RequestContext<'_> {
        self.pipeline.system_view(&self.caller, published.clone(), secret.namespace.clone())
    }

    async fn read(
        &self,
        published: &Arc<Published>,
        secret: &Secret,
        version: &VersionId,
    ) -> Result<Option<SecretValue>, Failure> {
        let ctx = self.context(published, secret);
        read_for(Consumer::Rotator(&self.rotator_arn), secret, version, &ctx).await.map_err(api_failure)
    }

    async fn write(&self, value: SecretValue) -> Result<(), Failure> {
        for _ in 0..limits::DECISIONS_PER_REQUEST {
            let published = self.published().await?;
            let secret = self.secret_in(&published.state)?;
            if secret.version(&self.token).is_some_and(|entry| entry.version.value.is_some()) {
                return Ok(());
            }
            let planned = {
                let ctx = self.context(&published, secret);
                secrets::plan_value::<()>(secret, &self.token, &value, &[StagingLabel::Pending], None, &ctx)
                    .map_err(api_failure)?
            };
            let (command, is_all) = match planned {
                Plan::Propose(command) => (command, true),
                Plan::Prepare(command) => (command, false),
                Plan::Respond(()) => return Ok(()),
                Plan::Refuse(_, error) => return Err(api_failure(error)),
                Plan::Compute(work) => {
                    work.await.map_err(api_failure)?;
                    continue;
                }
            };
            if self.propose(&published, command).await? && is_all {
                return Ok(());
            }
        }
        Err(Failure::new("the rotation has been ended, or what it writes to keeps changing"))
    }

    /// Proposes a command. Returns `false` if it was not applied because the state it was planned on has changed.
    async fn propose(&self, published: &Published, command: Command) -> Result<bool, Failure> {
        let proposal = Proposal {
            id: ProposalId::new(published.applied_index, key_service::random()),
            principal: Principal::System,
            decided_at: published.applied_index,
            command,
        };
        let receipt = self.pipeline.replicated.propose(proposal, deadline()).await;
        match receipt.map_err(|error| Failure::new(format_args!("the cluster did not take a change: {error}")))?.outcome
        {
            Ok(_) => Ok(true),
            Err(Refusal::Conflict | Refusal::Forgotten) => Ok(false),
            Err(Refusal::Api(error)) => Err(api_failure(error)),
            Err(Refusal::Key(_) | Refusal::Identity(_)) => {
                Err(api_failure(crate::pipeline::encryption::cannot_encrypt(None)))
            }
        }
    }

    /// Resolves the version that the rotator asks for. A rollback swaps pending and current.
    fn version(&self, secret: &Secret, which: SecretStage) -> Option<VersionId> {
        let current =
            || self.resettable.as_ref().or_else(|| secret.version_with_label(&StagingLabel::Current)).cloned();
        let made = || Some(self.token.clone());
        match (which, self.goes_back) {
            (SecretStage::Pending, false) | (SecretStage::Current, true) => made(),
            (SecretStage::Current, false) | (SecretStage::Pending, true) => current(),
            (SecretStage::Previous, _) => secret.version_with_label(&StagingLabel::Previous).cloned(),
        }
    }

    fn may_change(&self) -> Result<u64, Failure> {
        self.term.ok_or_else(|| Failure::new("a rotator test cannot make changes"))
    }
}

impl<R: Replicated + 'static> Store for SecretStore<R> {
    fn value(&self, which: SecretStage) -> RotationFuture<'_, Option<Plaintext>> {
        Box::pin(async move {
            let published = self.published().await?;
            let secret = self.secret_in(&published.state)?;
            let Some(version) = self.version(secret, which) else { return Ok(None) };
            let value = self.read(&published, secret, &version).await?;
            Ok(value.map(SecretValue::into_plaintext))
        })
    }

    fn master(&self, arn: &str) -> RotationFuture<'_, Plaintext> {
        let arn = arn.to_owned();
        Box::pin(async move {
            if !self.master_secrets.iter().any(|granted| **granted == *arn) {
                return Err(Failure::new(format_args!("the rotator was not granted the master secret {arn:?}")));
            }
            let published = self.published().await?;
            let master = published.state.secret_by_arn(&SecretArn::from_stored(&arn));
            let none = || Failure::new(format_args!("the master secret {arn:?} has no value"));
            let master = master.ok_or_else(none)?;
            let current = master.version_with_label(&StagingLabel::Current).ok_or_else(none)?;
            let unreadable = |failure| Failure::new(format_args!("cannot read the master secret {arn:?}: {failure}"));
            let value = self.read(&published, master, current).await.map_err(unreadable)?;
            value.map(SecretValue::into_plaintext).ok_or_else(none)
        })
    }

    fn random_password<'a>(&'a self, length: usize, excluded: &'a str) -> RotationFuture<'a, Plaintext> {
        let input = GetRandomPasswordInput {
            password_length: i64::try_from(length).ok(),
            exclude_characters: Some(excluded.to_owned()),
            ..GetRandomPasswordInput::default()
        };
        Box::pin(async { secrets::random_password(input).map_err(api_failure) })
    }

    fn put_pending(&self, value: Plaintext) -> RotationFuture<'_, ()> {
        Box::pin(async move {
            self.may_change()?;
            let published = self.published().await?;
            let secret = self.secret_in(&published.state)?;
            // Use the same value kind as AWSCURRENT. Otherwise applications would not find the value in the field that
            // they read.
            let current = secret.version_with_label(&StagingLabel::Current).and_then(|id| secret.version(id));
            let kind =
                current.and_then(|entry| entry.version.value.as_ref()).map_or(ValueKind::String, |value| value.kind);
            self.write(SecretValue::new(kind, value)).await
        })
    }

    fn finish(&self) -> RotationFuture<'_, ()> {
        Box::pin(async move {
            self.may_change()?;
            for _ in 0..limits::DECISIONS_PER_REQUEST {
                let published = self.published().await?;
                let secret = self.secret_in(&published.state)?;
                let current = secret.version_with_label(&StagingLabel::Current);
                if current == Some(&self.token) {
                    return Ok(());
                }
                if secret.version_with_label(&StagingLabel::Pending) != Some(&self.token) {
                    return Err(Failure::new("the rotation has been ended"));
                }
                let command = Command::UpdateSecretVersionStage(state::UpdateSecretVersionStage {
                    target: self.arn.clone(),
                    label: StagingLabel::Current,
                    move_to: Some(self.token.clone()),
                    // Makes the command fail if the secret gets another value concurrently.
                    remove_from: current.cloned(),
                });
                if self.propose(&published, command).await? {
                    return Ok(());
                }
            }
            Err(Failure::new("the secret keeps changing"))
        })
    }

    fn confirm_leadership(&self) -> RotationFuture<'_, ()> {
        Box::pin(async move {
            let term = self.may_change()?;
            let published = self.published().await?;
            // If the rotation was cancelled, the caller has already been notified that it is over.
            let is_it = |job: &Arc<RotationJob>| {
                job.is_in_progress()
                    && job.token == self.token
                    && (job.task == RotationTask::RollBack) == self.goes_back
            };
            if !published.state.rotation_job(self.secret).is_some_and(is_it) {
                return Err(Failure::new("the rotation has been ended"));
            }
            match self.pipeline.replicated.leading_term() {
                Some(leading) if leading == term => Ok(()),
                _ => Err(Failure::new("this node does not lead the cluster any more")),
            }
        })
    }
}

pub(super) fn deadline() -> Instant {
    Instant::now() + limits::REQUEST_DEADLINE
}

pub(super) fn no_quorum(_: NoQuorum) -> Failure {
    Failure::new("there is no quorum")
}

fn api_failure(error: ApiError) -> Failure {
    Failure::new(error.message)
}
