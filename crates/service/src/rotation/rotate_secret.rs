//! RotateSecret and CancelRotateSecret, and how a secret's rotation is described.
//!
//! What is done here is the configuration and the version that a rotation begins with. `rotations` carries it out, and
//! finds both in the state.

use state::{Applied, Command, Secret};
use types::{ApiError, ErrorCode, VersionId};

use super::messages::{RotationDescription, RotationOutput, RotationRulesDescription};
use super::progress::taken_up_again;
use super::runtime::RotationState;
use super::validate::{self, CancelRotateSecretRequest, RotateSecretRequest};
use crate::pipeline::authorize::{Action, Authorized, Target};
use crate::pipeline::macros::use_case;
use crate::pipeline::{Plan, RequestContext, Write};
use crate::secrets::default_key::key_of;
use crate::secrets::encryption::{may_encrypt, may_have_value_used};
use crate::secrets::messages::{CancelRotateSecretInput, RotateSecretInput};

const NOT_INVOKED: &str = "Secrets Manager cannot invoke the specified Lambda function. Ensure that the function policy \
                           grants access to the principal secretsmanager.amazonaws.com.";

use_case! {
    /// Configures how a secret is rotated, and begins a rotation.
    ///
    /// Whether another one is under way, and whether there is a function at all, is for `apply` to say.
    RotateSecret(RotateSecretInput => RotateSecretRequest) -> RotationOutput = validate::rotate_secret;
}

impl Write for RotateSecret {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let secret = ctx.live_primary(&request.secret)?;
        let command = Command::RotateSecret(state::RotateSecret {
            target: secret.arn.clone(),
            token: request.token.clone(),
            function: request.function.clone(),
            rules: request.rules.as_ref().map_err(ApiError::clone)?.clone(),
            immediately: request.immediately,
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
                    no_function_arn(ctx)
                });
            };
            // A configuration is tested with a copy of the value, which the cluster makes.
            if function.is_built_in || !request.immediately {
                may_have_rotated(&**request, secret, &request.token, ctx)?;
            }
        }
        // "That rotation will be reattempted", says the refusal.
        Ok(taken_up_again(secret, ctx).map_or(Plan::Propose(command), Plan::Prepare))
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        output(applied)
    }
}

/// Checks that the caller may have the cluster itself read the secret and give it a value. A function has an identity
/// of its own, which needs the same permissions.
///
/// # Errors
/// AccessDenied.
pub(super) fn may_have_rotated<T: Target>(
    request: &T,
    secret: &Secret,
    token: &VersionId,
    ctx: &RequestContext<'_>,
) -> Result<(), ApiError> {
    may_have_value_used(Action::RotateSecret, request, Some(secret), ctx)?;
    key_of(secret, ctx.state()).map_or(Ok(()), |key| may_encrypt(key, &secret.arn, token, ctx))
}

use_case! {
    /// Ends the rotations of a secret. What one that is under way has left stays.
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

/// The rotation of a secret; `None` if it was never configured.
pub(crate) fn describe(secret: &Secret) -> Option<RotationDescription> {
    let rotation = secret.rotation.as_deref()?;
    let rules = rotation.rules.as_ref();
    // Rules that have no schedule are not stored.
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

fn no_function_arn(ctx: &RequestContext<'_>) -> ApiError {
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
