//! Retirement of the credential that a rotation has left valid: when it happens, and the requests that bring it forward.
//!
//! The leader's [`monitor`] makes a retirement due once its consumers have moved or its deadline has come. The engine
//! then runs its [`step`] like a rotation, so that the two never overlap for one secret.

pub(super) mod monitor;
pub(super) mod step;

use std::sync::{Arc, OnceLock};

use state::{
    Applied, ChangeRotation, Command, Effect, Retirement, RetirementReason, RotationChange, RotationResult,
    RotationTask, RotatorKind, Secret, State,
};
use types::format::counted;
use types::{ApiError, ErrorCode, Namespace, Reason, StagingLabel, Timestamp, VersionId};

use super::consumers::{ConsumerState, Depth, Report, Source, Survey};
use super::messages::{ResumedRotationOutput, RetireCredentialInput};
use super::rotate_secret::authorize_rotation;
use super::validate::{self, CancelRotateSecretRequest};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::secret_target;
use crate::pipeline::{Plan, RequestContext, Write};
use crate::secrets::encryption::open_for_comparison;

const CANNOT_RETIRE: &str = "The secret's rotator cannot keep the previous credential valid and retire it later. That \
     takes alternating users (\"masterarn\" in the secret), Redis, a worker or a generator. Nothing was changed.";
const NOTHING_TO_RETIRE: &str = "No rotation has left a previous credential of this secret valid. To replace the \
     current one, rotate the secret first.";
const UNFINISHED_ROTATION: &str = "The secret has an unfinished rotation, which uses the inactive user. Finish it or \
     roll it back first; see `conclave secret rotation NAME`.";

use_case! {
    /// Retires the previous credential without waiting for its consumers or its deadline.
    RetireCredential(RetireCredentialInput => CancelRotateSecretRequest) -> ResumedRotationOutput = parse,
        action = RotateSecret;
}

fn parse(input: RetireCredentialInput, namespace: &Namespace) -> Result<CancelRotateSecretRequest, ApiError> {
    Ok(CancelRotateSecretRequest { secret: secret_target(input.secret_id, namespace)? })
}

impl Write for RetireCredential {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let state = ctx.state();
        state.check_effect(Effect::RotationRequest)?;
        let secret = ctx.live_primary(&request.secret)?;
        let command = |token: &VersionId, change| {
            Command::ChangeRotation(ChangeRotation { target: secret.arn.clone(), token: token.clone(), change })
        };
        let invalid = |message| Err(ApiError::new(ErrorCode::InvalidRequest, message));
        let Some(retirement) = state.retirement(secret.uid) else {
            let function = secret.rotation.as_ref().map(|rotation| &*rotation.function);
            return match function.map(|function| overlap(secret, function, ctx)) {
                Some(Overlap::None) => invalid(CANNOT_RETIRE),
                // The last rotation took place before the cluster stored retirements.
                Some(Overlap::UntilNextRotation) if let Some(current) = rotated_current_version(secret, state) => {
                    authorize_rotation(&**request, secret, current, ctx)?;
                    Ok(Plan::Prepare(command(current, RotationChange::KeepPrevious)))
                }
                _ => invalid(NOTHING_TO_RETIRE),
            };
        };
        if !retirement.is_outstanding() {
            let version_id = Some(retirement.version.clone());
            return Ok(Plan::Respond(ResumedRotationOutput { arn: secret.arn.clone(), version_id }));
        }
        if !retirement.is_scheduled() && secret.pending_rotation().is_some() {
            return invalid(UNFINISHED_ROTATION);
        }
        if state.rotator(&secret.namespace, &retirement.function).is_some_and(|it| it.settings.kind.is_built_in()) {
            authorize_rotation(&**request, secret, &retirement.successor, ctx)?;
        }
        Ok(Plan::Propose(command(&retirement.successor, RotationChange::Retire(RetirementReason::Requested))))
    }

    fn output(applied: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        let Applied::Written { arn, .. } = applied else { return None };
        let retirement = ctx.state().retirement(ctx.secret(&request.secret).ok()?.uid)?;
        Some(ResumedRotationOutput { arn, version_id: Some(retirement.version.clone()) })
    }
}

/// For how long the previous credential stays valid after a rotation, unless the user sets a delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Overlap {
    /// The rotator replaces the credential, or the cluster cannot tell what it does.
    None,
    /// The rotator alternates between two database users.
    UntilNextRotation,
    UntilRetired,
}

pub(super) fn overlap(secret: &Secret, function: &str, ctx: &RequestContext<'_>) -> Overlap {
    match ctx.state().rotator(&secret.namespace, function).map(|rotator| &rotator.settings.kind) {
        Some(kind) if kind.always_retires() => Overlap::UntilRetired,
        Some(RotatorKind::BuiltIn { .. }) if has_master(secret, ctx) => Overlap::UntilNextRotation,
        _ => Overlap::None,
    }
}

/// Rejects a delay for a rotator that would ignore it.
pub(super) fn must_be_able_to_retire(
    secret: &Secret,
    function: &str,
    ctx: &RequestContext<'_>,
) -> Result<(), ApiError> {
    match overlap(secret, function, ctx) {
        Overlap::None => Err(ApiError::new(ErrorCode::InvalidRequest, CANNOT_RETIRE)),
        Overlap::UntilNextRotation | Overlap::UntilRetired => Ok(()),
    }
}

/// Returns when a credential is retired at the latest: at its own deadline, or when the next window opens.
pub(super) fn deadline(retirement: &Retirement, secret: &Secret) -> Option<Timestamp> {
    let rotation = secret.rotation.as_ref().filter(|rotation| rotation.enabled && retirement.is_outstanding());
    let window = rotation.and_then(|it| validate::schedule(it.rules.as_ref()?).ok()?.next_window(it.counted_from));
    retirement.deadline.map(|own| window.map_or(own, |window| own.min(window.start)))
}

/// Checks that a requested rotation may retire the previous credential, which it does first.
///
/// The consumers are surveyed once per request. Until `consumers` is set, the result is the work that sets it.
pub(super) fn check_unused<T>(
    secret: &Secret,
    consumers: &Arc<OnceLock<Report>>,
    ctx: &RequestContext<'_>,
) -> Result<Option<Plan<T>>, ApiError> {
    let is_protected = |it: &&Arc<Retirement>| it.is_waiting() && deadline(it, secret) > Some(ctx.earliest_time());
    let Some(retirement) = ctx.state().retirement(secret.uid).filter(is_protected) else { return Ok(None) };
    let Some(report) = consumers.get() else {
        let survey = Survey::new(secret, None, ctx);
        let consumers = consumers.clone();
        return Ok(Some(Plan::Compute(Box::pin(async move {
            let report = survey.run(Depth::Watches).await;
            consumers.get_or_init(|| report);
            Ok(())
        }))));
    };
    // A watch that has timed out is `unknown`, but its last report is still the best evidence.
    let holders = report.consumers.iter().filter(|consumer| {
        let has_reported_it = consumer.version_id.as_deref() == Some(retirement.version.as_str());
        consumer.state == ConsumerState::Old || consumer.source == Source::Watch && has_reported_it
    });
    match holders.count() {
        0 => Ok(None),
        count => {
            let message = format!(
                "Another rotation would retire the previous credential, which is still held by {}. Wait with `conclave \
                 secret consumers NAME --wait-current`, or revoke it with `conclave secret rotation NAME --retire-now`. \
                 Nothing was changed.",
                counted(count as u64, "consumer")
            );
            Err(ApiError::new(ErrorCode::InvalidRequest, message).with_reason(Reason::CredentialInUse))
        }
    }
}

/// Returns whether the current value names a master secret, which selects alternating users.
fn has_master(secret: &Secret, ctx: &RequestContext<'_>) -> bool {
    let current = secret.version_with_label(&StagingLabel::Current).and_then(|id| secret.version(id));
    let value = current.and_then(|entry| open_for_comparison(secret, &entry.version, ctx).ok().flatten());
    let fields = value.and_then(|value| diff::json_fields(str::from_utf8(value.plaintext().expose_secret()).ok()?));
    fields.is_some_and(|fields| fields.iter().any(|(key, value)| key == "masterarn" && !value.is_empty()))
}

/// Returns the current version if a rotation created it and replaced another.
fn rotated_current_version<'a>(secret: &'a Secret, state: &State) -> Option<&'a VersionId> {
    let current = secret.version_with_label(&StagingLabel::Current)?;
    let mut jobs = state.past_rotations(secret.uid).iter().chain(state.rotation_job(secret.uid).map(Arc::as_ref));
    let is_rotated = jobs.any(|job| {
        let has_succeeded = matches!(job.ended, Some((_, RotationResult::Succeeded)));
        job.task == RotationTask::Rotate && job.token == *current && has_succeeded
    });
    let has_previous = secret.version_with_label(&StagingLabel::Previous).is_some_and(|previous| previous != current);
    (is_rotated && has_previous).then_some(current)
}
