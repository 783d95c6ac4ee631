//! The operations on users, groups, roles and their policies.
//!
//! Requests name identities by names and ARNs; commands name them by ids, which are resolved here, on the state that
//! the request is decided on. If an identity is gone or has changed by the time that the command is applied, the
//! request is decided again.

mod access_keys;
mod account_summary;
mod administrators;
mod attachments;
mod certificates;
mod describe;
mod errors;
mod explain;
mod groups;
mod inline_policies;
mod managed_policies;
pub(crate) mod messages;
mod mfa_devices;
mod oidc_providers;
mod pagination;
pub(crate) mod policy_lint;
pub(crate) mod principals;
pub(crate) mod qr_code;
mod revoke_sessions;
mod roles;
mod simulate;
mod stubs;
mod tags;
mod targets;
mod users;
pub(crate) mod validate;

use std::sync::Arc;

use state::{
    Applied, Group, IdentityApplied, IdentityChange, IdentityRefusal, ManagedPolicy, Owner, PolicyRef, Role, User,
};
use types::{ApiError, ErrorCode, GroupName, Principal, RoleName, Tag, UniqueId, UserName};

use crate::pipeline::authorize::{Action, Object, must_be_allowed};
use crate::pipeline::{Change, Plan, RequestContext, audit};
use validate::{Entity, IdentityRequest, no_such, no_such_policy};

pub(crate) use access_keys::{CreateAccessKey, DeleteAccessKey, GetAccessKeyLastUsed, ListAccessKeys, UpdateAccessKey};
pub(crate) use account_summary::GetAccountSummary;
pub(crate) use attachments::{
    AttachGroupPolicy, AttachRolePolicy, AttachUserPolicy, DeleteRolePermissionsBoundary,
    DeleteUserPermissionsBoundary, DetachGroupPolicy, DetachRolePolicy, DetachUserPolicy, ListAttachedGroupPolicies,
    ListAttachedRolePolicies, ListAttachedUserPolicies, ListEntitiesForPolicy, PutRolePermissionsBoundary,
    PutUserPermissionsBoundary,
};
pub(crate) use certificates::{BindCertificate, ListCertificateBindings, UnbindCertificate};
pub(crate) use explain::ExplainDecision;
pub(crate) use groups::{
    AddUserToGroup, CreateGroup, DeleteGroup, GetGroup, ListGroups, ListGroupsForUser, RemoveUserFromGroup, UpdateGroup,
};
pub(crate) use inline_policies::{
    DeleteGroupPolicy, DeleteRolePolicy, DeleteUserPolicy, GetGroupPolicy, GetRolePolicy, GetUserPolicy,
    ListGroupPolicies, ListRolePolicies, ListUserPolicies, PutGroupPolicy, PutRolePolicy, PutUserPolicy,
};
pub(crate) use managed_policies::{
    CreatePolicy, CreatePolicyVersion, DeletePolicy, DeletePolicyVersion, GetPolicy, GetPolicyVersion, ListPolicies,
    ListPolicyVersions, SetDefaultPolicyVersion,
};
pub(crate) use mfa_devices::{
    CreateVirtualMFADevice, DeactivateMFADevice, DeleteVirtualMFADevice, EnableMFADevice, ListMFADeviceTags,
    ListMFADevices, ListVirtualMFADevices, ResyncMFADevice, TagMFADevice, UntagMFADevice,
};
pub(crate) use oidc_providers::{
    AddClientIDToOpenIDConnectProvider, CreateOpenIDConnectProvider, DeleteOpenIDConnectProvider,
    GetOpenIDConnectProvider, ListOpenIDConnectProviderTags, ListOpenIDConnectProviders,
    RemoveClientIDFromOpenIDConnectProvider, TagOpenIDConnectProvider, UntagOpenIDConnectProvider,
    UpdateOpenIDConnectProviderKeys, UpdateOpenIDConnectProviderThumbprint, UpdateOpenIDConnectProviderTokenReview,
};
pub(crate) use revoke_sessions::{RevokeRoleSessions, RevokeUserSessions};
pub(crate) use roles::{
    CreateRole, DeleteRole, GetRole, ListRoles, UpdateAssumeRolePolicy, UpdateRole, UpdateRoleDescription,
};
pub(crate) use simulate::{
    GetContextKeysForCustomPolicy, GetContextKeysForPrincipalPolicy, SimulateCustomPolicy, SimulatePrincipalPolicy,
};
pub(crate) use stubs::OnAbsent;
pub(crate) use tags::{
    ListPolicyTags, ListRoleTags, ListUserTags, TagPolicy, TagRole, TagUser, UntagPolicy, UntagRole, UntagUser,
};
pub(crate) use users::{CreateUser, DeleteUser, GetUser, ListUsers, UpdateUser};

/// Root and sessions have no name that a user could be found by.
const NO_USER: &str = "Must specify userName when calling with non-User credentials";
const OTHERS_POLICY: &str = "Policy is outside your own account.";

fn user<'v>(ctx: &'v RequestContext<'_>, name: &UserName) -> Result<&'v Arc<User>, ApiError> {
    ctx.state().user_named(ctx.namespace.account, name).ok_or_else(|| no_such("user", name))
}

fn group<'v>(ctx: &'v RequestContext<'_>, name: &GroupName) -> Result<&'v Arc<Group>, ApiError> {
    ctx.state().group_named(ctx.namespace.account, name).ok_or_else(|| no_such("group", name))
}

fn role<'v>(ctx: &'v RequestContext<'_>, name: &RoleName) -> Result<&'v Arc<Role>, ApiError> {
    ctx.state().role_named(ctx.namespace.account, name).ok_or_else(|| no_such("role", name))
}

/// A managed policy that the account may use: one of its own, or a built-in one.
pub(crate) fn policy_ref(ctx: &RequestContext<'_>, arn: &str) -> Result<PolicyRef, ApiError> {
    let found = ctx.state().policy_ref(arn).filter(|policy| match policy {
        PolicyRef::BuiltIn(_) => true,
        PolicyRef::Customer(id) => {
            ctx.state().managed_policy(id).is_some_and(|policy| policy.account == ctx.namespace.account)
        }
    });
    found.ok_or_else(|| no_such_policy(arn))
}

/// A managed policy of the account itself, which can be changed.
fn own_policy<'v>(ctx: &'v RequestContext<'_>, arn: &str) -> Result<&'v Arc<ManagedPolicy>, ApiError> {
    match policy_ref(ctx, arn)? {
        PolicyRef::BuiltIn(_) => Err(ApiError::new(ErrorCode::AccessDenied, OTHERS_POLICY)),
        PolicyRef::Customer(id) => ctx.state().managed_policy(&id).ok_or_else(|| no_such_policy(arn)),
    }
}

/// The id of what a request is about.
pub(crate) fn id_of(entity: &Entity, ctx: &RequestContext<'_>) -> Result<UniqueId, ApiError> {
    match entity {
        Entity::User(name) => user(ctx, name).map(|user| user.id),
        Entity::Group(name) => group(ctx, name).map(|group| group.id),
        Entity::Role(name) => role(ctx, name).map(|role| role.id),
        Entity::Policy(arn) => own_policy(ctx, arn).map(|policy| policy.id),
        Entity::Caller => caller(ctx).map(|user| user.id),
        // Requests on these ask for no id.
        _ => Err(ErrorCode::InternalService.into()),
    }
}

/// Lets an identity take another name or path only if the caller may also change an identity that has these. Otherwise
/// a policy on a path could be escaped by a move.
///
/// Source: "UpdateUser" and "UpdateGroup" in the IAM API reference: the permission is needed on both ARNs.
fn may_become(ctx: &RequestContext<'_>, action: Action, future: &Entity, tags: &[Tag]) -> Result<(), ApiError> {
    let arn = future.future_arn(ctx.namespace.account).ok_or(ErrorCode::InternalService)?;
    let object = Object::Named { arn: arn.as_str().into(), tags };
    must_be_allowed(ctx, action, &object, Some(&arn)).map(drop)
}

/// The user that calls.
fn caller<'v>(ctx: &'v RequestContext<'_>) -> Result<&'v Arc<User>, ApiError> {
    let Principal::User(user) = &ctx.principal else { return Err(ApiError::new(ErrorCode::Validation, NO_USER)) };
    ctx.state().user(&user.id).ok_or_else(|| no_such("user", &user.name))
}

/// The owner of the access keys that a request concerns.
fn owner(entity: &Entity, ctx: &RequestContext<'_>) -> Result<Owner, ApiError> {
    match (entity, &ctx.principal) {
        (Entity::Caller, Principal::Root(account)) => Ok(Owner::Root(*account)),
        _ => id_of(entity, ctx).map(Owner::User),
    }
}

/// Proposes a change of an identity.
fn change<T>(ctx: &RequestContext<'_>, change: IdentityChange) -> Plan<T> {
    let account = ctx.namespace.account;
    Plan::Propose(state::Command::ChangeIdentity(state::ChangeIdentity { account, change }))
}

/// Records a change that was applied, if it concerns root or administrators. `ctx` is the one that the change was
/// planned on.
fn note(action: Action, change: &IdentityChange, ctx: &RequestContext<'_>) {
    if let Some(subject) = administrators::concerned(change, ctx.state()) {
        audit::administration(action, ctx, &subject);
    }
}

/// The result of a change of an identity; `None` for other commands.
const fn applied(applied: &Applied) -> Option<IdentityApplied> {
    match applied {
        Applied::Identity(applied) => Some(*applied),
        _ => None,
    }
}

impl<A> Change<IdentityRequest<A>> for IdentityChange {
    fn plan<T: Default>(self, _: &IdentityRequest<A>, ctx: &RequestContext<'_>) -> Result<Plan<T>, ApiError> {
        Ok(change(ctx, self))
    }

    fn matches(result: &Applied) -> bool {
        applied(result).is_some()
    }

    fn on_applied(action: Action, change: impl FnOnce() -> Result<Self, ApiError>, ctx: &RequestContext<'_>) {
        // On the same view it is the same change.
        if let Ok(change) = change() {
            note(action, &change, ctx);
        }
    }

    fn identity_error(refusal: IdentityRefusal, request: &IdentityRequest<A>) -> ApiError {
        errors::refusal(refusal, &request.entity)
    }
}
