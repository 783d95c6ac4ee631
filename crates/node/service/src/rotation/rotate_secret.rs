//! The RotateSecret and CancelRotateSecret operations, and the description of a secret's rotation.
//!
//! These operations only store the configuration and the rotation's initial version. The background rotation task reads
//! both from the state and performs the rotation.

use state::{Applied, Command, Effect, Secret};
use types::{ApiError, ErrorCode, Timestamp, VersionId};

use super::messages::{RotationDescription, RotationOutput, RotationRulesDescription};
use super::progress::resume_command;
use super::retirement;
use super::runtime::RotationState;
use super::validate::{self, CancelRotateSecretRequest, RotateSecretRequest};
use crate::pipeline::authorize::{Action, Authorized, Target};
use crate::pipeline::macros::use_case;
use crate::pipeline::secret_keys::key_of;
use crate::pipeline::{Plan, RequestContext, Write};
use crate::secrets::encryption::{authorize_delegated_use, may_encrypt};
use crate::secrets::messages::{CancelRotateSecretInput, RotateSecretInput};

const NOT_INVOKED: &str = "Secrets Manager cannot invoke the specified Lambda function. Ensure that the function policy \
                           grants access to the principal secretsmanager.amazonaws.com.";

use_case! {
    /// Configures rotation for a secret and starts a rotation.
    ///
    /// `apply` checks whether another rotation is in progress and whether a function is configured at all.
    RotateSecret(RotateSecretInput => RotateSecretRequest) -> RotationOutput = validate::rotate_secret;
}

impl Write for RotateSecret {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        ctx.state().check_effect(Effect::RotationRequest)?;
        let secret = ctx.live_primary(&request.secret)?;
        let command = Command::RotateSecret(state::RotateSecret {
            target: secret.arn.clone(),
            token: request.token.clone(),
            function: request.function.clone(),
            rules: request.rules.as_ref().map_err(ApiError::clone)?.clone(),
            immediately: request.immediately,
            retire_after_seconds: request.retire_after_seconds,
        });
        let function =
            request.function.as_deref().or_else(|| secret.rotation.as_ref().map(|rotation| &*rotation.function));
        if let Some(arn) = function {
            let Some(function) = ctx.extension::<RotationState>().functions.function(ctx.state(), &ctx.namespace, arn)
            else {
                let is_function = validate::is_function_arn(arn);
                return Err(if is_function {
                    ApiError::new(ErrorCode::AccessDenied, NOT_INVOKED)
                } else {
                    invalid_function_arn(ctx)
                });
            };
            // To test a configuration, the cluster itself copies the value.
            if function.is_built_in || !request.immediately {
                authorize_rotation(&**request, secret, &request.token, ctx)?;
            }
            if request.retire_after_seconds.is_some() {
                retirement::must_be_able_to_retire(secret, arn, ctx)?;
            }
        }
        let is_new = request.immediately && secret.version(&request.token).is_none();
        if is_new && let Some(survey) = retirement::check_unused(secret, &request.consumers, ctx)? {
            return Ok(survey);
        }
        // The error message promises "That rotation will be reattempted", so resume that rotation first.
        Ok(resume_command(secret, ctx).map_or(Plan::Propose(command), Plan::Prepare))
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        output(applied)
    }
}

/// Checks that the caller may let the cluster read and write the secret on its behalf, and fails with AccessDenied
/// otherwise. A user-supplied function has its own identity, which needs the same permissions.
pub(super) fn authorize_rotation<T: Target>(
    request: &T,
    secret: &Secret,
    token: &VersionId,
    ctx: &RequestContext<'_>,
) -> Result<(), ApiError> {
    authorize_delegated_use(Action::RotateSecret, request, Some(secret), ctx)?;
    key_of(secret, ctx.state()).map_or(Ok(()), |key| may_encrypt(key, &secret.arn, token, ctx))
}

use_case! {
    /// Disables rotation for a secret. Changes already made by a rotation in progress are not undone.
    CancelRotateSecret(CancelRotateSecretInput => CancelRotateSecretRequest) -> RotationOutput
        = validate::cancel_rotate_secret;
}

impl Write for CancelRotateSecret {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let target = ctx.live_primary(&request.secret)?.arn.clone();
        Ok(Plan::Propose(Command::CancelRotateSecret(state::CancelRotateSecret { target })))
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        output(applied)
    }
}

/// Describes a secret's rotation, or returns `None` if it was never configured.
pub(crate) fn describe(secret: &Secret) -> Option<RotationDescription> {
    let rotation = secret.rotation.as_deref()?;
    let rules = rotation.rules.as_ref();
    // Rules without a valid schedule are never stored.
    let scheduled = rules.and_then(|rules| Some((rules, validate::schedule(rules).ok()?)));
    let next = scheduled.as_ref().filter(|_| rotation.enabled);
    let next = next.and_then(|(_, schedule)| schedule.next_window(rotation.counted_from));
    Some(RotationDescription {
        enabled: rotation.enabled,
        lambda_arn: rotation.function.as_ref().to_owned(),
        rules: scheduled.map(|(rules, schedule)| RotationRulesDescription {
            automatically_after_days: schedule.automatically_after_days(rotation.counted_from),
            duration: rules.duration.as_deref().map(str::to_owned),
            schedule_expression: match &rules.schedule {
                state::RotationSchedule::AfterDays(_) => None,
                state::RotationSchedule::Expression(expression) => Some(expression.as_ref().to_owned()),
            },
        }),
        last_rotated_date: rotation.last_rotated.filter(|_| rotation.enabled),
        next_rotation_date: next.map(|window| window.last_second()),
    })
}

/// Returns whether a window has closed without a rotation.
pub(crate) fn is_overdue(secret: &Secret, now: Timestamp) -> bool {
    describe(secret).and_then(|rotation| rotation.next_rotation_date).is_some_and(|due| due < now)
}

fn invalid_function_arn(ctx: &RequestContext<'_>) -> ApiError {
    let region = &ctx.namespace.region;
    let message = format!(
        "Invalid rotation Lambda ARN. Ensure the ARN matches format \
         arn:aws:lambda:{region}:<account>:function:<functionName>."
    );
    ApiError::new(ErrorCode::InvalidRequest, message)
}

pub(super) fn output(applied: Applied) -> Option<RotationOutput> {
    let Applied::Written { arn, name, version, .. } = applied else { return None };
    Some(RotationOutput { arn, name, version_id: version })
}
