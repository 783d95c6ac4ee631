//! Rotation progress reports, and retry or rollback of a stuck rotation.

use std::sync::Arc;

use state::{
    Applied, ChangeRotation, Command, Effect, RetirementReason, RotationChange, RotationFailure, RotationJob,
    RotationResult, RotationTask, Secret,
};
use types::{ApiError, ErrorCode, Namespace, VersionId};

use super::functions::Function;
use super::messages::{
    DescribeRotationInput, ResumedRotationOutput, RetirementReport, RetryRotationInput, RollBackRotationInput,
    RotationFailureReport, RotationOutput, RotationProgress, RotationReport, RotationStepReport,
};
use super::rotate_secret::authorize_rotation;
use super::runtime::RotationState;
use super::validate::CancelRotateSecretRequest;
use super::{retirement, rotator_message, status};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::pipeline::{Plan, Read, RequestContext, Write};

const NO_UNFINISHED_ROTATION: &str = "The secret has no rotation that is in progress or was left unfinished.";
const START_ANOTHER: &str = " Start a rotation with `conclave secret rotate NAME --wait`, or repeat the connection \
     test with `conclave secret rotation NAME --dry-run --wait`.";
const ONLY_BUILT_IN: &str = "The rotation has already changed the target service, and only a built-in rotator can roll \
     that back. Retry the rotation, or repair the service manually and remove AWSPENDING.";
const NO_ROTATOR: &str = "The secret's rotator no longer exists, so the rotation's changes cannot be rolled back. \
     Re-create the rotator, or cancel the rotation and rotate the secret with a different rotator.";

use_case! {
    /// Reports the progress of a secret's latest rotation.
    DescribeRotation(DescribeRotationInput => CancelRotateSecretRequest) -> RotationReport = parse_describe_rotation,
        action = DescribeSecret;
}

fn parse_describe_rotation(
    input: DescribeRotationInput,
    namespace: &Namespace,
) -> Result<CancelRotateSecretRequest, ApiError> {
    Ok(CancelRotateSecretRequest { secret: crate::pipeline::resource_id::secret_target(input.secret_id, namespace)? })
}

impl Read for DescribeRotation {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let secret = ctx.secret(&request.secret)?;
        let state = ctx.state();
        let explained = |failure: &RotationFailure| RotationFailureReport {
            rotator_message: failure.message.as_ref().and_then(|it| rotator_message::open(it, &request.secret, ctx)),
            ..failure_report(failure)
        };
        let job = state.rotation_job(secret.uid);
        Ok(RotationReport {
            arn: secret.arn.clone(),
            name: secret.name.clone(),
            configured: super::rotate_secret::describe(secret),
            pending: state.rotation_to_resume(secret).cloned(),
            progress: job.map(|job| RotationProgress {
                last_failure: job.last_failure.as_ref().map(explained),
                ..progress(job)
            }),
            retirement: state.retirement(secret.uid).map(|retirement| RetirementReport {
                version_id: retirement.version.clone(),
                deadline: retirement::deadline(retirement, secret),
                retired_at: retirement.retired,
                reason: retirement.reason.filter(|_| !retirement.is_outstanding()).map(RetirementReason::name),
                last_failure: retirement.last_failure.as_ref().filter(|_| retirement.is_failing()).map(explained),
                retry_at: retirement.retry_at,
            }),
            retire_after_seconds: secret.rotation.as_ref().and_then(|rotation| rotation.retire_after_seconds),
            statuses: status::statuses(secret, state, ctx.now),
        })
    }
}

use_case! {
    /// Retries a rotation immediately: the step that is waiting for its next attempt, or every step if the rotation has
    /// failed.
    RetryRotation(RetryRotationInput => CancelRotateSecretRequest) -> ResumedRotationOutput = parse_retry_rotation,
        action = RotateSecret;
}

fn parse_retry_rotation(
    input: RetryRotationInput,
    namespace: &Namespace,
) -> Result<CancelRotateSecretRequest, ApiError> {
    Ok(CancelRotateSecretRequest { secret: crate::pipeline::resource_id::secret_target(input.secret_id, namespace)? })
}

impl Write for RetryRotation {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        ctx.state().check_effect(Effect::RotationRequest)?;
        let secret = ctx.live_primary(&request.secret)?;
        let token = unfinished(secret, ctx)?;
        if function_of(secret, ctx).is_some_and(|function| function.is_built_in) {
            authorize_rotation(&**request, secret, &token, ctx)?;
        }
        let is_in_progress = ctx.state().rotation_job(secret.uid).is_some_and(|job| job.is_in_progress());
        let how = if is_in_progress { RotationChange::Retry } else { resumption(secret, ctx) };
        Ok(Plan::Propose(change(secret, token, how)))
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        output(applied)
    }
}

use_case! {
    /// Restores the AWSCURRENT value in the target service, then discards what the rotation created.
    RollBackRotation(RollBackRotationInput => CancelRotateSecretRequest) -> ResumedRotationOutput
        = parse_roll_back_rotation, action = RotateSecret;
}

fn parse_roll_back_rotation(
    input: RollBackRotationInput,
    namespace: &Namespace,
) -> Result<CancelRotateSecretRequest, ApiError> {
    Ok(CancelRotateSecretRequest { secret: crate::pipeline::resource_id::secret_target(input.secret_id, namespace)? })
}

impl Write for RollBackRotation {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        ctx.state().check_effect(Effect::RotationRequest)?;
        let secret = ctx.live_primary(&request.secret)?;
        let token =
            ctx.state().rotation_to_resume(secret).cloned().ok_or_else(|| no_unfinished_rotation(secret, ctx))?;
        let job = ctx.state().rotation_job(secret.uid).filter(|job| job.token == token);
        let function = function_of(secret, ctx);
        if job.is_none_or(|job| job.is_set) && !function.as_ref().is_some_and(|function| function.is_built_in) {
            let reason = if function.is_none() { NO_ROTATOR } else { ONLY_BUILT_IN };
            return Err(ApiError::new(ErrorCode::InvalidRequest, reason));
        }
        if function.is_some_and(|function| function.is_built_in) {
            authorize_rotation(&**request, secret, &token, ctx)?;
        }
        Ok(Plan::Propose(change(secret, token, RotationChange::RollBack)))
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        output(applied)
    }
}

fn output(applied: Applied) -> Option<ResumedRotationOutput> {
    let RotationOutput { arn, version_id, .. } = super::rotate_secret::output(applied)?;
    Some(ResumedRotationOutput { arn, version_id })
}

/// Returns the command that resumes an interrupted rotation, if there is one. A cancelled rotation needs no command
/// unless it must be rolled back first, because the next RotateSecret resumes it.
pub(super) fn resume_command(secret: &Secret, ctx: &RequestContext<'_>) -> Option<Command> {
    let token = ctx.state().rotation_to_resume(secret)?;
    let rotation = secret.rotation.as_ref()?;
    let job = ctx.state().rotation_job(secret.uid);
    let is_in_progress = job.is_some_and(|job| job.is_in_progress());
    let how = (!is_in_progress).then_some(resumption(secret, ctx))?;
    let retries_automatically = !rotation.enabled && how == RotationChange::Retry;
    (!retries_automatically).then(|| change(secret, token.clone(), how))
}

/// Decides how to resume an unfinished rotation. If resuming would overwrite a newer AWSCURRENT value, the rotation is
/// rolled back where possible.
fn resumption(secret: &Secret, ctx: &RequestContext<'_>) -> RotationChange {
    let can_go_back = function_of(secret, ctx).is_some_and(|function| function.is_built_in);
    let was_overtaken = ctx.state().rotation_job(secret.uid).is_some_and(|job| job.was_superseded_after_set(secret));
    let is_outdated = was_overtaken || secret.has_outdated_rotation();
    if can_go_back && is_outdated { RotationChange::RollBack } else { RotationChange::Retry }
}

fn function_of(secret: &Secret, ctx: &RequestContext<'_>) -> Option<Function> {
    let rotation = secret.rotation.as_ref()?;
    ctx.extension::<RotationState>().functions.function(ctx.state(), &secret.namespace, &rotation.function)
}

fn change(secret: &Secret, token: VersionId, change: RotationChange) -> Command {
    Command::ChangeRotation(ChangeRotation { target: secret.arn.clone(), token, change })
}

/// Returns the version ID of the rotation that can be resumed.
fn unfinished(secret: &Secret, ctx: &RequestContext<'_>) -> Result<VersionId, ApiError> {
    let in_flight = ctx.state().rotation_job(secret.uid).filter(|job| job.is_in_progress());
    let left = ctx.state().rotation_to_resume(secret).filter(|_| secret.rotation.is_some());
    let token = in_flight.map(|job| &job.token).or(left);
    token.cloned().ok_or_else(|| no_unfinished_rotation(secret, ctx))
}

/// Builds the error returned when there is no rotation to resume. The message mentions any version that lost AWSPENDING
/// but whose value may be active in the target service.
fn no_unfinished_rotation(secret: &Secret, ctx: &RequestContext<'_>) -> ApiError {
    let is_lost = |job: &&Arc<RotationJob>| job.may_be_set_on_target(secret);
    let lost = ctx.state().rotation_job(secret.uid).filter(is_lost).map(|job| {
        format!(
            " However, the target service may be using the value of version {}. Attach AWSPENDING to that version \
             again to roll the rotation back.",
            job.token.as_str()
        )
    });
    let advice = lost.as_deref().unwrap_or(START_ANOTHER);
    ApiError::new(ErrorCode::InvalidRequest, format!("{NO_UNFINISHED_ROTATION}{advice}"))
}

pub(crate) fn progress(job: &RotationJob) -> RotationProgress {
    RotationProgress {
        version_id: job.token.clone(),
        task: match job.task {
            RotationTask::Rotate => "rotation",
            RotationTask::Test => "test",
            RotationTask::RollBack => "rollback",
        },
        began: job.began,
        until: job.until,
        step: job.step.name(),
        failures: job.failures,
        retry_at: job.retry_at.filter(|_| job.is_in_progress()),
        done: job.done.iter().map(|done| RotationStepReport { step: done.step.name(), at: done.at }).collect(),
        last_failure: job.last_failure.as_ref().map(failure_report),
        ended: job.ended.map(|(at, result)| (at, result_name(result))),
    }
}

fn failure_report(failure: &RotationFailure) -> RotationFailureReport {
    let reason = failure.reason.as_ref().to_owned();
    RotationFailureReport { step: failure.step.name(), at: failure.at, reason, rotator_message: None }
}

const fn result_name(result: RotationResult) -> &'static str {
    match result {
        RotationResult::Succeeded => "succeeded",
        RotationResult::Failed => "failed",
        RotationResult::Cancelled => "cancelled",
        RotationResult::Superseded => "superseded",
        RotationResult::RolledBack => "rolled back",
    }
}
