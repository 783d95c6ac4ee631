//! ExplainDecision: explains how the current policies would decide a hypothetical request.

use std::borrow::Cow;

use types::{ApiError, ErrorCode, IdentityKind, Principal, SessionName};

use super::messages::{ExplainDecisionInput, ExplainDecisionOutput};
use super::simulate::no_such_source;
use super::validate::{Entity, ExplainParams, ExplainedResource, IdentityRequest, explain_decision};
use crate::pipeline::authorize::explain::explain;
use crate::pipeline::authorize::{Action, Authorized, KeyObject, Object, RoleObject, SecretObject, must_be_allowed};
use crate::pipeline::macros::use_case;
use crate::pipeline::{Read, RequestContext};

/// The role session name to use if the request does not specify one.
const SESSION: &str = "explained";
const PROVIDER_NEEDS_ROLE: &str = "For an identity provider, the resource must be a role ARN and the action must be \
     sts:AssumeRoleWithWebIdentity, sts:TagSession or sts:SetSourceIdentity.";

use_case! {
    /// Explains the decision for a hypothetical request by a principal.
    // An explanation reveals no more than a simulation, so it needs the same permission.
    ExplainDecision(ExplainDecisionInput => IdentityRequest<ExplainParams>) -> ExplainDecisionOutput = explain_decision,
        action = SimulatePrincipalPolicy;
}

impl Read for ExplainDecision {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let Entity::Source(arn) = &request.entity else { return Err(ErrorCode::InternalService.into()) };
        let own = ctx.as_principal(ctx.principal.clone(), &request.namespace);
        let object = object(&request.object, &own);
        // The response quotes the resource's policy, and permission to simulate does not imply permission to read it.
        let given = request.given.as_deref();
        match &object {
            Object::Secret(_) => must_be_allowed(&own, Action::GetResourcePolicy, &object, given).map(drop)?,
            Object::Key(_) => must_be_allowed(&own, Action::GetKeyPolicy, &object, given).map(drop)?,
            Object::Topic { .. } => must_be_allowed(&own, Action::GetTopicAttributes, &object, given).map(drop)?,
            Object::Role(RoleObject { arn, role }) => {
                let tags = role.map_or(&[][..], |role| &role.tags);
                let role = Object::Named { arn: arn.as_ref().into(), tags };
                must_be_allowed(&own, Action::GetRole, &role, given).map(drop)?;
            }
            Object::Any | Object::Named { .. } | Object::Nothing => {}
        }
        if let Some(provider) = ctx.state().oidc_provider(arn).filter(|found| found.account == ctx.namespace.account) {
            return match &object {
                Object::Role(role) if request.action != Action::AssumeRole => {
                    role.explain_web_identity(&own, provider, request.action, &request.entries)
                }
                _ => Err(ApiError::new(ErrorCode::InvalidInput, PROVIDER_NEEDS_ROLE)),
            };
        }
        let principal = principal(arn, ctx).ok_or_else(|| no_such_source(arn))?;
        explain(&own, &ctx.as_principal(principal, &request.namespace), request.action, &object, &request.entries)
    }
}

fn object<'v>(params: &'v ExplainedResource, ctx: &'v RequestContext<'_>) -> Object<'v> {
    let state = ctx.state();
    match params {
        ExplainedResource::Any => Object::Any,
        ExplainedResource::Secret(target) => Object::Secret(SecretObject::of(target, ctx)),
        ExplainedResource::Role(arn) => Object::Role(RoleObject::of(arn, ctx)),
        ExplainedResource::NewSecret(arn) => {
            Object::Secret(SecretObject { arn: Cow::Borrowed(arn.as_str()), secret: None, policy: None })
        }
        ExplainedResource::Key(target) => Object::Key(KeyObject::of(target, ctx)),
        ExplainedResource::Arn(arn) => {
            let topic = state.monitoring().topic_by_arn(&ctx.namespace, arn);
            if let Some(topic) = topic.filter(|topic| topic.settings.policy.is_some()) {
                return Object::Topic { arn, topic };
            }
            let id = state.id_of_arn(arn);
            let of_user = id.and_then(|id| state.user(&id)).map(|user| user.tags.as_slice());
            let of_role = || id.and_then(|id| state.role(&id)).map(|role| role.tags.as_slice());
            Object::Named { arn: Cow::Borrowed(arn), tags: of_user.or_else(of_role).unwrap_or_default() }
        }
    }
}

/// Resolves an ARN in the caller's account to a principal. A role gets a synthetic session.
fn principal(arn: &str, ctx: &RequestContext<'_>) -> Option<Principal> {
    let account = ctx.namespace.account;
    let state = ctx.state();
    let root = Principal::Root(account);
    if root.arn() == arn {
        return Some(root);
    }
    let id = state.id_of_arn(arn)?;
    let found = match id.kind() {
        IdentityKind::User => state.user(&id)?.principal(),
        IdentityKind::Role => {
            let session = arn.strip_prefix("arn:aws:sts:").and_then(|rest| rest.rsplit('/').next());
            state.role(&id)?.session(SessionName::parse(session.unwrap_or(SESSION)).ok()?)
        }
        IdentityKind::Group | IdentityKind::Policy => return None,
    };
    Some(found).filter(|found| found.account() == Some(account))
}
