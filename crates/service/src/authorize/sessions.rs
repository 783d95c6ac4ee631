//! The objects of requests of STS.

use std::borrow::Cow;
use std::sync::Arc;

use policy::{Context, Layers, Named, ResourceLayer, Rule, Subject, SubjectKind};
use state::Role;
use types::{AccountId, ApiError, ErrorCode, Timestamp};

use super::object::Object;
use super::{Action, Conditions, Decision, Target};
use crate::caller::Caller;
use crate::door::View;
use crate::sessions::Federation;
use crate::shape::identity::{
    AccessKeyInfoRequest, AssumeRoleRequest, CallerIdentityRequest, SessionTokenRequest, WebIdentityRequest,
};

const NEEDS_MFA: &str = "A session that was begun without an MFA code may not call IAM.";
const NO_CONSOLE: &str = "A session that was begun without an MFA code may not sign in to the console.";
const NOT_IN_SESSION: &str = "A session of GetSessionToken may call AssumeRole and GetCallerIdentity only of STS.";

/// A role that a caller wants to assume.
#[derive(Debug)]
pub(crate) struct RoleObject<'v> {
    /// The ARN as the caller wrote it.
    pub(crate) arn: Cow<'v, str>,
    /// The role; absent if there is none.
    pub(crate) role: Option<&'v Arc<Role>>,
}

impl<'v> RoleObject<'v> {
    pub(crate) fn of(arn: &'v str, view: &'v View<'_>) -> Self {
        Self { arn: Cow::Borrowed(arn), role: view.state().role_of_arn(arn) }
    }

    /// The account whose policies can open it to others.
    pub(super) fn owner(&self, caller: AccountId) -> AccountId {
        let named = || self.arn.split(':').nth(4)?.parse().ok();
        self.role.map(|role| role.account).or_else(named).unwrap_or(caller)
    }
}

macro_rules! on_nothing {
    ($($request:ty),+) => {
        $(impl Target for $request {
            fn resource(&self) -> Option<&str> {
                None
            }

            fn object<'v>(&'v self, _: &'v View<'_>) -> Object<'v> {
                Object::Any
            }
        })+
    };
}

on_nothing!(CallerIdentityRequest, AccessKeyInfoRequest, SessionTokenRequest);

impl Target for AssumeRoleRequest {
    fn resource(&self) -> Option<&str> {
        Some(&self.role_arn)
    }

    fn object<'v>(&'v self, view: &'v View<'_>) -> Object<'v> {
        Object::Role(RoleObject::of(&self.role_arn, view))
    }

    fn conditions<'v>(&'v self, keys: &mut Conditions<'_, 'v>, view: &'v View<'_>) {
        keys.set("sts:RoleSessionName", self.session.as_str());
        keys.set_some("sts:ExternalId", self.external_id.as_deref());
        let known = view.session.as_ref().and_then(|session| session.source_identity.as_deref());
        keys.set_some("sts:SourceIdentity", self.source_identity.as_deref().or(known));
        keys.request_tags(&self.tags);
        keys.set_many("sts:TransitiveTagKeys", self.transitive.iter().map(|key| &**key));
        if self.code.is_some() {
            // The code is looked at once it is known that it would help.
            keys.flag("aws:MultiFactorAuthPresent", true);
            keys.set("aws:MultiFactorAuthAge", "0");
        }
    }
}

/// Refuses operations that AWS never allows with the credentials of GetSessionToken, whatever the policies say.
///
/// # Errors
/// AccessDenied.
pub(super) fn must_fit_session(view: &View<'_>, action: Action) -> Result<(), ApiError> {
    let Some(session) = view.session.as_ref().filter(|session| session.is_of_long_term_credentials()) else {
        return Ok(());
    };
    let text = match action.name().split_once(':') {
        // As on AWS, a person who has signed in to the console may call IAM.
        Some(("iam", _)) if session.mfa.is_none() && session.console.is_none() => NEEDS_MFA,
        // Otherwise a link would be the way around that rule.
        Some(("signin", _)) if session.mfa.is_none() && session.console.is_none() => NO_CONSOLE,
        Some(("sts", "AssumeRole" | "GetCallerIdentity" | "TagSession" | "SetSourceIdentity")) => return Ok(()),
        Some(("sts", _)) => NOT_IN_SESSION,
        _ => return Ok(()),
    };
    Err(ApiError::new(ErrorCode::AccessDenied, text))
}

/// The condition keys that only who calls in a session has.
pub(super) fn of_session<'v>(conditions: &mut Conditions<'_, 'v>, view: &'v View<'_>) {
    let Some(session) = &view.session else { return };
    conditions.set_some("aws:TokenIssueTime", super::conditions::date(session.begun));
    conditions.flag("aws:MultiFactorAuthPresent", session.mfa.is_some());
    let age = session.mfa.map(|at| view.now.since(at).as_secs().to_string());
    conditions.set_some("aws:MultiFactorAuthAge", age);
    conditions.set_some("aws:SourceIdentity", session.source_identity.as_deref());
    if let Some(federation) = &session.federation {
        conditions.set("aws:FederatedProvider", &*federation.provider);
        conditions.set_of(&federation.issuer, "sub", &*federation.subject);
        conditions.set_of(&federation.issuer, "aud", &*federation.audience);
    }
}

/// Returns whether the trust policy of a role lets in a subject that an identity provider vouches for.
///
/// # Errors
/// When it does not; the decision is left in `trace` in any case.
pub(crate) fn may_assume_with_web_identity(
    caller: &Caller,
    now: Timestamp,
    role: &Role,
    request: &WebIdentityRequest,
    federation: &Federation,
    methods: &[String],
    trace: &mut Option<Decision>,
) -> Result<(), ()> {
    let mut context = Context::with_capacity(16);
    let mut keys = Conditions::new(&mut context);
    keys.of_moment(now);
    keys.of_connection(caller);
    keys.set("sts:RoleSessionName", request.session.as_str());
    keys.set("aws:FederatedProvider", &*federation.provider);
    keys.set_of(&federation.issuer, "sub", &*federation.subject);
    keys.set_of(&federation.issuer, "aud", &*federation.audience);
    context.set_many(format!("{}:amr", federation.issuer), methods.iter().map(String::as_str));
    let subject = Subject { account: None, arn: &federation.provider, kind: SubjectKind::Federated };
    let trust = role.trust.parsed();
    let policy = Some(Named { name: super::TRUST_POLICY, policy: &trust });
    let resource = Some(ResourceLayer { owner: role.account, rule: Rule::Trust, policy });
    let layers = Layers { resource, ..Layers::default() };
    let (action, arn) = (Action::AssumeRoleWithWebIdentity, role.arn());
    let decided = policy::evaluate(&subject, action.name(), Some(&arn), &context, &layers);
    let resource = Some(audit::Resource::of_arn(arn.clone()));
    *trace = Some(Decision { resource, ..Decision::of(&decided) });
    if decided.is_allowed() { Ok(()) } else { Err(()) }
}
