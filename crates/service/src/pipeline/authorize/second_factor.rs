//! The first factor never changes the second: users who have an MFA device need it to manage their own devices.

use types::{ApiError, ErrorCode};

use super::{Action, Decision, Denied, Effect, Object};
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
