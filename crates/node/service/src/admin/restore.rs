//! The hold on a cluster that was restored from a backup, and the operations that lift it.
//!
//! While the cluster is held, no rotation starts and no scheduled deletion runs. An operator first reviews the due
//! deletions and tests the current values of rotating secrets against their databases. A database has the password from
//! its last rotation, which may be newer than the backup.
//!
//! These operations bypass the secrets' own policies, so only root reaches the secrets of other accounts.

use std::sync::Arc;
use std::time::{Duration, Instant};

use api::cluster::{DescribeHoldInput, ResumeInput, TryRotationsInput};
use api::responses;
use consensus::{Proposal, Replica};
use futures_util::future::join_all;
use state::{
    Applied, ChangeRotation, Command, Effect, Refusal, Resume, RotateSecret, RotationChange, RotationResult,
    RotationTask, Secret, SecretUid, State,
};
use types::{
    ApiError, ErrorCode, KeyId, Namespace, Principal, ProposalId, SecretArn, StagingLabel, Timestamp, VersionId, limits,
};

use super::seal::{KEYRING_CHANGE_TIMEOUT, propose_until_known};
use crate::pipeline::Pipeline;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::{no_resource, use_case};
use crate::rotation::function_of;
use crate::rotation::rotators::try_function;
use crate::service::Service;
use crate::service::administration::{Administration, ClusterWide};

/// Maximum number of due deletions listed per kind.
const MAX_LISTED_DELETIONS: usize = 100;
/// Number of secrets tested concurrently in one call.
const TEST_BATCH_SIZE: usize = 16;
/// Maximum number of secrets that one call can rotate.
const MAX_ROTATIONS_PER_CALL: usize = 100;
const ROTATION_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The work that is paused until a restored cluster resumes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HoldOutput {
    /// True until the cluster resumes.
    pub held: bool,
    /// The cluster's epoch: 1 unless it was restored.
    pub epoch: u64,
    /// When the cluster was restored.
    pub restored: Option<Timestamp>,
    /// The address of a node in the old cluster that is still serving requests.
    pub rival: Option<String>,
    /// The first few due deletions of each kind.
    pub due: Vec<DueDeletion>,
    /// Total number of due deletions.
    pub due_count: usize,
    /// Number of secrets with a rotation schedule.
    pub rotating: usize,
}

/// A scheduled deletion whose waiting period has elapsed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DueDeletion {
    /// `secret`, `key` or `account`.
    pub kind: &'static str,
    /// The secret's ARN, or the key's or account's ID.
    pub name: String,
    /// End of the waiting period.
    pub due: Timestamp,
}

/// The result of testing current secret values against their databases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TryRotationsOutput {
    /// Number of secrets tested. Only those with a built-in rotator can be tested.
    pub tried: usize,
    pub failures: Vec<FailedTrial>,
    /// The secrets that cannot be tested, because they have no value or no built-in rotator.
    pub skipped: Vec<SecretArn>,
    /// Number of other accounts' secrets that the caller may neither test nor name.
    pub withheld: usize,
    /// Cursor for the next call. `None` after the last batch.
    pub next: Option<u64>,
}

/// A secret whose current value failed the test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedTrial {
    pub secret: SecretArn,
    /// The reason. Never contains a secret value.
    pub why: String,
    /// False if the password may be correct, for example because the database is down.
    pub password_rejected: bool,
}

responses! {
    HoldOutput: |hold| {
        "Held": hold.held,
        "Epoch": hold.epoch,
        "RestoredMs": hold.restored.map(Timestamp::as_millis),
        "Rival": hold.rival,
        "Due": hold.due,
        "DueCount": hold.due_count,
        "Rotating": hold.rotating,
    }
    DueDeletion: |deletion| {
        "Kind": deletion.kind,
        "Name": deletion.name,
        "DueMs": deletion.due.as_millis(),
    }
    TryRotationsOutput: |trial| {
        "Tried": trial.tried,
        "Failures": trial.failures,
        "Next": trial.next,
        "Skipped": trial.skipped,
        "Withheld": trial.withheld,
    }
    FailedTrial: |failed| {
        "Secret": failed.secret,
        "Why": failed.why,
        "PasswordRejected": failed.password_rejected,
    }
}

impl Service {
    /// Returns `true` if the cluster is a restore drill.
    pub fn is_drill(&self) -> bool {
        self.replica().local_state().state.is_drill()
    }
}

/// Returns whether an administrator of the cluster may name, test and repair a secret.
fn is_in_reach(principal: &Principal, secret: &Secret) -> bool {
    matches!(principal, Principal::Root(_)) || principal.account() == Some(secret.namespace.account)
}

/// Includes secrets that are rotated only on demand, because they can be outdated too.
fn is_rotated(state: &State, secret: &Secret) -> bool {
    let is_enabled = secret.rotation.as_ref().is_some_and(|rotation| rotation.enabled);
    is_enabled && !secret.is_scheduled_for_deletion() && !state.is_replica(secret)
}

fn hold_of(replica: &Replica, state: &State, principal: &Principal, now: Timestamp) -> HoldOutput {
    let shown = |kind, name, due| DueDeletion { kind, name, due };
    let secrets = state.due(now).filter_map(|uid| {
        let secret = state.secret(uid).filter(|secret| is_in_reach(principal, secret))?;
        Some(shown("secret", secret.arn.as_str().to_owned(), secret.deletion?.due))
    });
    let keys = state.keys_due(now).filter_map(|id| {
        let due = state.encryption_key(&id)?.deletion_date()?;
        Some(shown("key", id.to_string(), due))
    });
    let accounts = state.accounts_due(now).map(|id| {
        let ends = state.account(&id).map_or(now, |account| account.recovery_deadline().unwrap_or(now));
        shown("account", id.to_string(), ends)
    });
    let due = secrets
        .take(MAX_LISTED_DELETIONS)
        .chain(keys.take(MAX_LISTED_DELETIONS))
        .chain(accounts.take(MAX_LISTED_DELETIONS))
        .collect();
    let due_count = state.due(now).count() + state.keys_due(now).count() + state.accounts_due(now).count();
    HoldOutput {
        held: state.is_paused_after_restore(),
        epoch: state.epoch(),
        restored: state.last_restore().map(|restore| restore.at),
        rival: replica.split_brain_peer(),
        due,
        due_count,
        rotating: state.auto_rotating_from(SecretUid(0)).count(),
    }
}

use_case! {
    /// Returns the work that is paused until the cluster resumes.
    DescribeHold(DescribeHoldInput => ClusterWide) -> HoldOutput = |_, _| Ok(ClusterWide), action = DescribeCluster;
}

impl Administration for DescribeHold {
    async fn perform(
        _: Authorized<'_, ClusterWide>,
        service: &Service,
        principal: &Principal,
    ) -> Result<HoldOutput, ApiError> {
        let replica = service.replica();
        Ok(hold_of(replica, &replica.local_state().state, principal, service.pipeline.clock.now()))
    }
}

#[derive(Debug)]
pub(crate) struct TryRotationsRequest {
    from: SecretUid,
}

#[derive(Debug)]
pub(crate) struct ResumeRequest {
    epoch: u64,
    rotate: Vec<SecretArn>,
}

no_resource!(TryRotationsRequest, ResumeRequest);

use_case! {
    /// Tests a batch of secrets by logging in with their current values through their rotators. Changes nothing.
    TryRotations(TryRotationsInput => TryRotationsRequest) -> TryRotationsOutput = parse_try_rotations,
        action = ResumeCluster;
}

fn parse_try_rotations(input: TryRotationsInput, _: &Namespace) -> Result<TryRotationsRequest, ApiError> {
    Ok(TryRotationsRequest { from: SecretUid(input.from.unwrap_or_default().cast_unsigned()) })
}

impl Administration for TryRotations {
    async fn perform(
        request: Authorized<'_, TryRotationsRequest>,
        service: &Service,
        principal: &Principal,
    ) -> Result<TryRotationsOutput, ApiError> {
        let published = service.replica().local_state();
        let state = &published.state;
        if !state.allows(Effect::RotatorTest) {
            return Ok(TryRotationsOutput::default());
        }
        let rotated = state.secrets_from(request.from).filter(|secret| is_rotated(state, secret));
        let mut secrets: Vec<_> = rotated.take(TEST_BATCH_SIZE + 1).collect();
        let next = if secrets.len() > TEST_BATCH_SIZE { secrets.pop().map(|secret| secret.uid.0) } else { None };
        let withheld = secrets.extract_if(.., |secret| !is_in_reach(principal, secret)).count();
        let mut output = TryRotationsOutput { next, withheld, ..TryRotationsOutput::default() };
        for (secret, trial) in test_batch(&service.pipeline, state, &secrets).await {
            match trial {
                None => output.skipped.push(secret),
                Some(result) => {
                    output.tried += 1;
                    output.failures.extend(result.err());
                }
            }
        }
        Ok(output)
    }
}

async fn test_batch(
    pipeline: &Arc<Pipeline<Replica>>,
    state: &State,
    secrets: &[&Arc<Secret>],
) -> Vec<(SecretArn, Option<Result<(), FailedTrial>>)> {
    let mut trials = Vec::with_capacity(secrets.len());
    for secret in secrets {
        trials.push(test_current_value(pipeline, state, secret));
    }
    let trials = join_all(trials).await;
    secrets.iter().map(|secret| secret.arn.clone()).zip(trials).collect()
}

/// Tests a secret's current value. Returns `None` if it has no current version or no built-in rotator.
async fn test_current_value(
    pipeline: &Arc<Pipeline<Replica>>,
    state: &State,
    secret: &Secret,
) -> Option<Result<(), FailedTrial>> {
    let function = function_of(pipeline, state, secret).ok().filter(|function| function.is_built_in)?;
    let current = secret.version_with_label(&StagingLabel::Current)?;
    let tried = try_function(pipeline, &function, secret, current).await;
    Some(tried.map_err(|failure| FailedTrial {
        secret: secret.arn.clone(),
        why: failure.message,
        password_rejected: failure.is_password_rejected,
    }))
}

use_case! {
    /// Lifts the hold, rotates the specified secrets, and waits a limited time for the first attempt of each. A secret
    /// is rotated only if its database rejects the password.
    ///
    /// Fails with InvalidRequest if a node of the old cluster is still serving.
    ResumeCluster(ResumeInput => ResumeRequest) -> HoldOutput = parse_resume_cluster;
}

fn parse_resume_cluster(input: ResumeInput, _: &Namespace) -> Result<ResumeRequest, ApiError> {
    let rotate = input.rotate.unwrap_or_default();
    if rotate.len() > MAX_ROTATIONS_PER_CALL {
        return Err(ApiError::validation(format_args!(
            "One call can rotate at most {MAX_ROTATIONS_PER_CALL} secrets."
        )));
    }
    let rotate = rotate.iter().map(|arn| SecretArn::from_stored(arn)).collect();
    Ok(ResumeRequest { epoch: input.epoch.unwrap_or_default().cast_unsigned(), rotate })
}

impl Administration for ResumeCluster {
    fn subject(request: &ResumeRequest) -> Option<String> {
        Some(format!("epoch {}, {} secrets to rotate", request.epoch, request.rotate.len()))
    }

    async fn perform(
        request: Authorized<'_, ResumeRequest>,
        service: &Service,
        principal: &Principal,
    ) -> Result<HoldOutput, ApiError> {
        let replica = service.replica();
        let deadline = Instant::now() + KEYRING_CHANGE_TIMEOUT;
        if let Some(at) = replica.split_brain_peer() {
            return Err(ApiError::new(ErrorCode::InvalidRequest, still_serves(&at)));
        }
        if !request.rotate.is_empty() {
            replica.local_state().state.check_effect(Effect::RotationRequest)?;
        }
        // The first epoch has no hold, but a discarded copy of the cluster may have changed its passwords.
        let only_rotates = request.epoch == 1 && replica.local_state().state.epoch() == 1 && !request.rotate.is_empty();
        if !only_rotates {
            let command = Command::Resume(Resume { epoch: request.epoch });
            match propose(replica, principal.clone(), command, deadline).await? {
                Ok(_) => {}
                Err(Refusal::Api(error)) => return Err(error),
                Err(_) => return Err(ApiError::new(ErrorCode::InvalidRequest, NOT_RESTORED)),
            }
        }
        let mut rotating = Vec::new();
        for batch in request.rotate.chunks(TEST_BATCH_SIZE) {
            // The caller tests the secrets again, and so learns of any that was not repaired.
            if Instant::now() + limits::REQUEST_DEADLINE >= deadline {
                break;
            }
            for target in needing_rotation(service, principal, batch).await {
                rotate(replica, &target, deadline).await?;
                rotating.push(target);
            }
        }
        replica.read_barrier(deadline).await.map_err(crate::pipeline::no_quorum)?;
        while Instant::now() < deadline && is_any_rotating(&replica.local_state().state, &rotating) {
            tokio::time::sleep(ROTATION_POLL_INTERVAL).await;
        }
        Ok(hold_of(replica, &replica.local_state().state, principal, service.pipeline.clock.now()))
    }
}

/// Returns the secrets that [`TryRotations`] would report to this caller with a rejected password.
async fn needing_rotation(service: &Service, principal: &Principal, targets: &[SecretArn]) -> Vec<SecretArn> {
    let published = service.replica().local_state();
    let mut secrets: Vec<_> = targets.iter().filter_map(|arn| published.state.secret_by_arn(arn)).collect();
    secrets.retain(|secret| is_in_reach(principal, secret) && is_rotated(&published.state, secret));
    let mut trials = test_batch(&service.pipeline, &published.state, &secrets).await;
    trials.retain(|(_, trial)| matches!(trial, Some(Err(FailedTrial { password_rejected: true, .. }))));
    trials.into_iter().map(|(secret, _)| secret).collect()
}

/// Starts a rotation that may reset the password.
async fn rotate(replica: &Replica, target: &SecretArn, deadline: Instant) -> Result<(), ApiError> {
    let Some((token, start)) = rotation_command(&replica.local_state().state, target) else { return Ok(()) };
    let allow = ChangeRotation { target: target.clone(), token, change: RotationChange::AllowReset };
    // A level that refuses the permission does not require it.
    for command in [Command::ChangeRotation(allow), start] {
        if let Err(refusal) = propose(replica, Principal::System, command, deadline).await? {
            tracing::debug!(?refusal, "a command to rotate on resume was refused");
        }
    }
    Ok(())
}

/// Returns the command that starts a rotation of `target` or retries its unfinished one, and the rotation's version.
fn rotation_command(state: &State, target: &SecretArn) -> Option<(VersionId, Command)> {
    let secret = state.secret_by_arn(target)?;
    let target = target.clone();
    let job = state.rotation_job(secret.uid).filter(|job| secret.pending_rotation() == Some(&job.token));
    if let Some(job) = job.filter(|job| matches!(job.ended, None | Some((_, RotationResult::Failed)))) {
        let is_failed_rollback = job.task == RotationTask::RollBack && !job.is_in_progress();
        let change = if is_failed_rollback { RotationChange::RollBack } else { RotationChange::Retry };
        let retry = ChangeRotation { target, token: job.token.clone(), change };
        return Some((job.token.clone(), Command::ChangeRotation(retry)));
    }
    let token = VersionId::parse(&KeyId(crate::pipeline::request_id::new_uuid()).to_string()).ok()?;
    let start = RotateSecret {
        target,
        token: token.clone(),
        function: None,
        rules: None,
        immediately: true,
        retire_after_seconds: None,
    };
    Some((token, Command::RotateSecret(start)))
}

/// Returns whether one of the secrets has a rotation that has neither finished nor failed an attempt.
fn is_any_rotating(state: &State, secrets: &[SecretArn]) -> bool {
    let mut jobs = secrets.iter().filter_map(|arn| state.rotation_job(state.secret_by_arn(arn)?.uid));
    jobs.any(|job| job.is_in_progress() && job.failures == 0)
}

const NOT_RESTORED: &str = "The cluster was not restored from a backup, or has been restored again in the meantime.";

fn still_serves(at: &str) -> String {
    format!("The old cluster from before the restore is still serving at {at}. Stop its nodes, or stop this cluster.")
}

pub(super) async fn propose(
    replica: &Replica,
    principal: Principal,
    command: Command,
    deadline: Instant,
) -> Result<Result<Applied, Refusal>, ApiError> {
    let published = replica.read_barrier(deadline).await.map_err(crate::pipeline::no_quorum)?;
    let decided_at = published.applied_index;
    let id = ProposalId::new(decided_at, key_service::random());
    let receipt = propose_until_known(replica, Proposal { id, principal, decided_at, command }, deadline).await?;
    Ok(receipt.outcome)
}
