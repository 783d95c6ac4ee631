//! A rotator's view of the store: the secret being rotated, and the master secrets listed in the rotator's
//! registration.
//!
//! No other secret can be reached through an externally supplied name. `apply` rejects the rotator's writes once the
//! rotation is over.

use std::sync::Arc;
use std::time::Instant;

use consensus::{NoQuorum, Proposal, Published};
use rotation::{Failure, RotationFuture, SecretStage, Step, Store};
use state::{Command, Refusal, Retirement, RotationJob, RotationTask, Secret, SecretUid, State};
use types::{ApiError, Plaintext, Principal, ProposalId, SecretArn, StagingLabel, ValueKind, VersionId, limits};

use super::functions::Function;
use crate::pipeline::caller::Caller;
use crate::pipeline::encryption::SecretValue;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Pipeline, Plan, RequestContext};
use crate::secrets;
use crate::secrets::messages::GetRandomPasswordInput;
use crate::secrets::usage::{Consumer, read_for};

pub(super) const NO_QUORUM: &str =
    "the step was interrupted: the cluster has no quorum; see `conclave cluster status`, then retry";
pub(super) const NO_VALUE: &str =
    "cannot test the secret: it has no current value; store one with `conclave secret put`";
const ROTATION_ENDED: &str = "the step was interrupted: the rotation was canceled or replaced by a newer value; see \
     `conclave secret rotation NAME`";
const DELETED: &str =
    "the secret is deleted or scheduled for deletion; `conclave secret restore` cancels a scheduled deletion";
const CONFLICTS: &str =
    "cannot update the secret: it is being changed concurrently; retry when the other writes have stopped";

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
    /// For a retirement, the version whose credential is revoked.
    retiring: Option<VersionId>,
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
            && pipeline.replicated.local_state().state.may_reset_password(secret, &job.token);
        let resettable = secret.version_with_label(&StagingLabel::Current).filter(|_| may_reset).cloned();
        Self { term: Some(term), goes_back, resettable, ..Self::for_trial(pipeline, secret, &job.token, function) }
    }

    pub(super) fn for_retirement(
        pipeline: Arc<Pipeline<R>>,
        term: u64,
        secret: &Secret,
        retirement: &Retirement,
        function: &Function,
    ) -> Self {
        let retiring = Some(retirement.version.clone());
        Self { term: Some(term), retiring, ..Self::for_trial(pipeline, secret, &retirement.successor, function) }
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
            retiring: None,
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
        self.write(value.ok_or_else(|| Failure::new(NO_VALUE))?).await
    }

    async fn published(&self) -> Result<Arc<Published>, Failure> {
        self.pipeline.replicated.read_barrier(deadline()).await.map_err(no_quorum)
    }

    fn secret_in<'s>(&self, state: &'s State) -> Result<&'s Arc<Secret>, Failure> {
        let secret = state.secret(self.secret).filter(|secret| !secret.is_scheduled_for_deletion());
        secret.ok_or_else(|| Failure::new(DELETED))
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
        let name = if secret.uid == self.secret { "the secret" } else { "the master secret" };
        let value = read_for(Consumer::Rotator(&self.rotator_arn), secret, version, &ctx).await;
        value.map_err(|error| Failure::new(format_args!("cannot read {name}: {}", error.message)))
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
        Err(Failure::new(CONFLICTS))
    }

    /// Proposes a command. Returns `false` if it was not applied because the state it was planned on has changed.
    async fn propose(&self, published: &Published, command: Command) -> Result<bool, Failure> {
        let proposal = Proposal {
            id: ProposalId::new(published.applied_index, key_service::random()),
            principal: Principal::System,
            decided_at: published.applied_index,
            command,
        };
        let uncommitted = |error| {
            Failure::new(format_args!("cannot update the secret: {error}; see `conclave cluster status`, then retry"))
        };
        let receipt = self.pipeline.replicated.propose(proposal, deadline()).await;
        match receipt.map_err(uncommitted)?.outcome {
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
            (SecretStage::Pending, _) if self.retiring.is_some() => None,
            (SecretStage::Previous, _) if self.retiring.is_some() => self.retiring.clone(),
            (SecretStage::Pending, false) | (SecretStage::Current, true) => made(),
            (SecretStage::Current, false) | (SecretStage::Pending, true) => current(),
            (SecretStage::Previous, _) => secret.version_with_label(&StagingLabel::Previous).cloned(),
        }
    }

    fn may_change(&self) -> Result<u64, Failure> {
        self.term.ok_or_else(|| Failure::internal("the rotator tried to make a change during a test"))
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
                return Err(Failure::new(
                    "the rotator may not use this master secret; update the rotator with its ARN in --master-secret",
                ));
            }
            let published = self.published().await?;
            let master = published.state.secret_by_arn(&SecretArn::from_stored(&arn));
            let none = || {
                Failure::new(
                    "cannot read the master secret: it does not exist or has no value; check \"masterarn\" in the \
                     secret, including the ARN's six-character suffix",
                )
            };
            let master = master.ok_or_else(none)?;
            let current = master.version_with_label(&StagingLabel::Current).ok_or_else(none)?;
            let value = self.read(&published, master, current).await?;
            value.map(SecretValue::into_plaintext).ok_or_else(none)
        })
    }

    fn random_password<'a>(&'a self, length: usize, excluded: &'a str) -> RotationFuture<'a, Plaintext> {
        let input = GetRandomPasswordInput {
            password_length: i64::try_from(length).ok(),
            exclude_characters: Some(excluded.to_owned()),
            // A character type that is required must not be empty.
            exclude_punctuation: Some(('!'..='~').filter(char::is_ascii_punctuation).all(|c| excluded.contains(c))),
            ..GetRandomPasswordInput::default()
        };
        Box::pin(async { secrets::random_password(input).map_err(|error| Failure::internal(error.message)) })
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
                    return Err(Failure::new(ROTATION_ENDED));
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
            Err(Failure::new(CONFLICTS))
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
            let is_wanted = match &self.retiring {
                Some(version) => {
                    published.state.retirement(self.secret).is_some_and(|it| it.is_due() && it.version == *version)
                }
                None => published.state.rotation_job(self.secret).is_some_and(is_it),
            };
            if !is_wanted {
                return Err(Failure::new(ROTATION_ENDED));
            }
            match self.pipeline.replicated.leading_term() {
                Some(leading) if leading == term => Ok(()),
                _ => Err(Failure::new(
                    "the step was interrupted: the leader changed; the new leader resumes the rotation",
                )),
            }
        })
    }
}

pub(super) fn deadline() -> Instant {
    Instant::now() + limits::REQUEST_DEADLINE
}

pub(super) fn no_quorum(_: NoQuorum) -> Failure {
    Failure::new(NO_QUORUM)
}

fn api_failure(error: ApiError) -> Failure {
    Failure::new(format_args!("cannot update the secret: {}", error.message))
}
