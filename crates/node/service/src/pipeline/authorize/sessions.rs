//! Authorization rules for roles and sessions.

use std::borrow::Cow;
use std::sync::Arc;

use state::Role;
use types::{AccountId, ApiError, ErrorCode};

use super::object::Object;
use super::{Action, Conditions, Target, also_allowed};
use crate::pipeline::RequestContext;

const NEEDS_MFA: &str = "A session created without an MFA code cannot call IAM. Pass an MFA code to GetSessionToken, \
                         or use long-term credentials.";
const NO_CONSOLE: &str = "A session created without an MFA code cannot sign in to the console. Pass an MFA code to \
                          GetSessionToken, or use long-term credentials.";
const NOT_IN_SESSION: &str =
    "A session from GetSessionToken cannot call any STS operation except AssumeRole and GetCallerIdentity.";

/// A role that a caller wants to assume.
#[derive(Debug)]
pub(crate) struct RoleObject<'v> {
    /// The ARN exactly as the caller specified it.
    pub(crate) arn: Cow<'v, str>,
    /// `None` if the role does not exist.
    pub(crate) role: Option<&'v Arc<Role>>,
}

impl<'v> RoleObject<'v> {
    pub(crate) fn of(arn: &'v str, ctx: &'v RequestContext<'_>) -> Self {
        Self { arn: Cow::Borrowed(arn), role: ctx.state().role_of_arn(arn) }
    }

    /// Returns the account that owns the role.
    pub(super) fn owner(&self, caller: AccountId) -> AccountId {
        let named = || self.arn.split(':').nth(4)?.parse().ok();
        self.role.map(|role| role.account).or_else(named).unwrap_or(caller)
    }
}

/// Rejects operations that AWS never allows with GetSessionToken credentials, regardless of policies.
///
/// # Errors
/// AccessDenied.
pub(super) fn check_session_restrictions(ctx: &RequestContext<'_>, action: Action) -> Result<(), ApiError> {
    let Some(session) = ctx.session.as_ref().filter(|session| session.represents_long_term_credentials()) else {
        return Ok(());
    };
    let text = match action.name().split_once(':') {
        // As on AWS, a user who has signed in may call IAM.
        Some(("iam", _)) if session.mfa.is_none() && session.origin.is_none() => NEEDS_MFA,
        // Otherwise a sign-in link would bypass that rule.
        Some(("signin", _)) if session.mfa.is_none() && session.origin.is_none() => NO_CONSOLE,
        Some(("sts", "AssumeRole" | "GetCallerIdentity" | "TagSession" | "SetSourceIdentity")) => return Ok(()),
        Some(("sts", _)) => NOT_IN_SESSION,
        _ => return Ok(()),
    };
    Err(ApiError::new(ErrorCode::AccessDenied, text))
}

/// Sets the condition keys that exist only for session credentials.
pub(super) fn set_session_keys<'v>(conditions: &mut Conditions<'_, 'v>, ctx: &'v RequestContext<'_>) {
    let Some(session) = &ctx.session else { return };
    conditions.set_some("aws:TokenIssueTime", super::condition_keys::date(session.begun));
    conditions.flag("aws:MultiFactorAuthPresent", session.mfa.is_some());
    let age = session.mfa.map(|at| ctx.now.since(at).as_secs().to_string());
    conditions.set_some("aws:MultiFactorAuthAge", age);
    conditions.set_some("aws:SourceIdentity", session.source_identity.as_deref());
    if let Some(federation) = &session.federation {
        conditions.set("aws:FederatedProvider", &*federation.provider);
        conditions.set_issuer_key(&federation.issuer, "sub", &*federation.subject);
        conditions.set_issuer_key(&federation.issuer, "aud", &*federation.audience);
    }
}

/// A request to use the console. It needs no Allow, but an explicit Deny rejects it.
pub(crate) struct ConsoleAccess;

impl Target for ConsoleAccess {
    fn resource(&self) -> Option<&str> {
        None
    }

    fn object<'v>(&'v self, _: &'v RequestContext<'_>) -> Object<'v> {
        Object::Any
    }
}

/// Rejects requests from a console, password or single sign-on session, or from a role session that is derived from
/// one, while a policy denies `signin:ConsoleLogin` to its principal.
///
/// # Errors
/// UnrecognizedClient, which redirects the browser to the sign-in page.
pub(crate) fn must_be_admitted(ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    if ctx.session.as_ref().is_none_or(|session| session.origin.is_none()) {
        return Ok(());
    }
    also_allowed(ctx, Action::ConsoleLogin, &ConsoleAccess).map_err(|error| match error.code {
        ErrorCode::AccessDenied => ApiError::new(ErrorCode::UnrecognizedClient, error.message),
        _ => error,
    })
}
