//! Denials that an MFA code would lift.
//!
//! The first factor never changes the second: users who have an MFA device need it to manage their own devices.

use types::{ApiError, ErrorCode, Reason};

use super::{Action, Decision, Denied, Effect, Object, Target, cross_account, decide};
use crate::pipeline::RequestContext;

const NEEDS_MFA: &str = "You already have an MFA device, so changing your devices requires a session that was started \
    with an MFA code. If the device is lost or out of sync, ask an administrator.";

/// Denies a change to the caller's own devices without MFA, whatever the policies allow. Creating and deleting devices
/// need no guard, because they affect only unassigned ones.
pub(super) fn denied(ctx: &RequestContext<'_>, action: Action, object: &Object<'_>) -> Option<Denied> {
    let changes_devices =
        matches!(action, Action::EnableMFADevice | Action::DeactivateMFADevice | Action::ResyncMFADevice);
    if !changes_devices || ctx.session.as_ref().is_some_and(|session| session.mfa.is_some()) {
        return None;
    }
    let user = ctx.state().id_of_arn(object.arn()?)?;
    let is_own = ctx.principal.unique_id() == Some(user)
        || ctx.session.as_ref().is_some_and(|session| session.identities().any(|(_, id)| id == user));
    (is_own && ctx.state().mfa_devices_of(user).next().is_some()).then(|| Denied {
        decision: Decision::without_policy(Effect::Deny, policy::Layer::Guardrail),
        error: ApiError::new(ErrorCode::AccessDenied, NEEDS_MFA),
    })
}

/// Adds [`Reason::MfaRequired`] to a denial if it applies. This spends the request's budget on a second evaluation, so
/// call it only for a denial that ends the request.
pub(super) fn note_missing_mfa(
    error: ApiError,
    ctx: &RequestContext<'_>,
    action: Action,
    request: &dyn Target,
) -> ApiError {
    // Only a role's owner may learn whether it exists and why it rejects a caller.
    if error.code != ErrorCode::AccessDenied
        || action.name().starts_with("sts:")
        || cross_account::denied_in_scope(ctx, action, request.scope()).is_some()
    {
        return error;
    }
    let object = request.object(ctx);
    let with_mfa = decide(ctx, action, &object, None, &|keys| {
        request.conditions(keys, ctx);
        keys.flag("aws:MultiFactorAuthPresent", true);
        keys.set("aws:MultiFactorAuthAge", "0");
    });
    if with_mfa.is_ok() { error.with_reason(Reason::MfaRequired) } else { error }
}
