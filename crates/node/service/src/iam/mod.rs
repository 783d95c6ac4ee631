//! IAM operations on users, groups, roles and their policies.
//!
//! Requests refer to identities by name or ARN, whereas commands use unique IDs. IDs are resolved here, against the
//! same state used to authorize the request. If an identity has changed or been deleted by the time the command is
//! applied, the request is evaluated again.

pub(crate) mod access;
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
pub(crate) mod open_trust;
mod pagination;
pub(crate) mod passwords;
pub(crate) mod policy_lint;
pub(crate) mod qr_code;
mod revoke_sessions;
mod roles;
mod simulate;
mod stubs;
mod tags;
mod targets;
pub(crate) mod user_search;
mod users;
pub(crate) mod validate;

use std::sync::Arc;

use state::{
    Applied, Group, IdentityApplied, IdentityChange, IdentityRefusal, ManagedPolicy, Owner, PolicyRef, Role, User,
};
use types::{ApiError, ErrorCode, GroupName, IdentityKind, Principal, RoleName, Tag, UniqueId, UserName};

use crate::pipeline::authorize::{Action, Object, must_be_allowed};
use crate::pipeline::{Change, Plan, RequestContext, audit};
use validate::{Entity, IdentityRequest, no_such, no_such_policy};

pub(crate) use access::{ListAccessGrants, ListAllowedPrincipals, ListPathAccess};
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
    AddClientIDToOpenIDConnectProvider, CheckOpenIDConnectProviderKeys, CreateOpenIDConnectProvider,
    DeleteOpenIDConnectProvider, GetOpenIDConnectProvider, ListOpenIDConnectProviderTags, ListOpenIDConnectProviders,
    RemoveClientIDFromOpenIDConnectProvider, TagOpenIDConnectProvider, UntagOpenIDConnectProvider,
    UpdateOpenIDConnectProviderKeys, UpdateOpenIDConnectProviderSignIn, UpdateOpenIDConnectProviderThumbprint,
    UpdateOpenIDConnectProviderTokenReview,
};
pub(crate) use passwords::{DeleteLoginProfile, GetLoginProfile};
pub(crate) use revoke_sessions::{RevokeRoleSessions, RevokeSubjectSessions, RevokeUserSessions};
pub(crate) use roles::{
    CreateRole, DeleteRole, GetRole, ListRoles, UpdateAssumeRolePolicy, UpdateRole, UpdateRoleDescription,
};
pub(crate) use simulate::{
    GetContextKeysForCustomPolicy, GetContextKeysForPrincipalPolicy, SimulateCustomPolicy, SimulatePrincipalPolicy,
    SimulationMemory,
};
pub(crate) use stubs::OnAbsent;
pub(crate) use tags::{
    ListPolicyTags, ListRoleTags, ListUserTags, TagPolicy, TagRole, TagUser, UntagPolicy, UntagRole, UntagUser,
};
pub(crate) use users::{CreateUser, DeleteUser, GetUser, ListUsers, UpdateUser};

/// Root and sessions have no user name to default to.
const NO_USER: &str = "Must specify userName when calling with non-User credentials";
const POLICY_OUTSIDE_ACCOUNT: &str = "Policy is outside your own account.";

fn user<'v>(ctx: &'v RequestContext<'_>, name: &UserName) -> Result<&'v Arc<User>, ApiError> {
    ctx.state()
        .user_named(ctx.namespace.account, name)
        .ok_or_else(|| missing(ctx, IdentityKind::User, "user", name.as_str()))
}

fn group<'v>(ctx: &'v RequestContext<'_>, name: &GroupName) -> Result<&'v Arc<Group>, ApiError> {
    ctx.state()
        .group_named(ctx.namespace.account, name)
        .ok_or_else(|| missing(ctx, IdentityKind::Group, "group", name.as_str()))
}

fn role<'v>(ctx: &'v RequestContext<'_>, name: &RoleName) -> Result<&'v Arc<Role>, ApiError> {
    ctx.state()
        .role_named(ctx.namespace.account, name)
        .ok_or_else(|| missing(ctx, IdentityKind::Role, "role", name.as_str()))
}

/// Returns the error for a missing identity. Names are unique regardless of case, so it may exist in another spelling.
fn missing(ctx: &RequestContext<'_>, kind: IdentityKind, noun: &str, name: &str) -> ApiError {
    let mut error = no_such(noun, name);
    if let Some(stored) = ctx.state().stored_spelling(ctx.namespace.account, kind, name) {
        error.message = format!("{} Its name is spelled {stored}.", error.message).into();
    }
    error
}

/// Resolves the ARN of a built-in policy or of one of the account's managed policies.
pub(crate) fn policy_ref(ctx: &RequestContext<'_>, arn: &str) -> Result<PolicyRef, ApiError> {
    let found = ctx.state().policy_ref(arn).filter(|policy| match policy {
        PolicyRef::BuiltIn(_) => true,
        PolicyRef::Customer(id) => {
            ctx.state().managed_policy(id).is_some_and(|policy| policy.account == ctx.namespace.account)
        }
    });
    found.ok_or_else(|| no_such_policy(arn))
}

/// Resolves the ARN of one of the account's managed policies. Built-in policies are read-only and yield `AccessDenied`.
fn own_policy<'v>(ctx: &'v RequestContext<'_>, arn: &str) -> Result<&'v Arc<ManagedPolicy>, ApiError> {
    match policy_ref(ctx, arn)? {
        PolicyRef::BuiltIn(_) => Err(ApiError::new(ErrorCode::AccessDenied, POLICY_OUTSIDE_ACCOUNT)),
        PolicyRef::Customer(id) => ctx.state().managed_policy(&id).ok_or_else(|| no_such_policy(arn)),
    }
}

/// Resolves the request's target entity to its unique ID.
pub(crate) fn id_of(entity: &Entity, ctx: &RequestContext<'_>) -> Result<UniqueId, ApiError> {
    match entity {
        Entity::User(name) => user(ctx, name).map(|user| user.id),
        Entity::Group(name) => group(ctx, name).map(|group| group.id),
        Entity::Role(name) => role(ctx, name).map(|role| role.id),
        Entity::Policy(arn) => own_policy(ctx, arn).map(|policy| policy.id),
        Entity::Caller => caller(ctx).map(|user| user.id),
        // Requests on other entities never need an ID.
        _ => Err(ErrorCode::InternalService.into()),
    }
}

/// Authorizes a rename or path change against the identity's new ARN. Otherwise a caller could escape a path-based
/// policy by moving the identity.
///
/// Source: "UpdateUser" and "UpdateGroup" in the IAM API reference require the permission on both ARNs.
fn authorize_rename(ctx: &RequestContext<'_>, action: Action, future: &Entity, tags: &[Tag]) -> Result<(), ApiError> {
    let arn = future.future_arn(ctx.namespace.account).ok_or(ErrorCode::InternalService)?;
    let object = Object::Named { arn: arn.as_str().into(), tags };
    must_be_allowed(ctx, action, &object, Some(&arn)).map(drop)
}

/// Returns the calling user. Fails if the caller is not an IAM user.
fn caller<'v>(ctx: &'v RequestContext<'_>) -> Result<&'v Arc<User>, ApiError> {
    let Principal::User(user) = &ctx.principal else { return Err(ApiError::new(ErrorCode::Validation, NO_USER)) };
    ctx.state().user(&user.id).ok_or_else(|| no_such("user", &user.name))
}

/// Returns the owner of the access keys that the request targets.
fn owner(entity: &Entity, ctx: &RequestContext<'_>) -> Result<Owner, ApiError> {
    match (entity, &ctx.principal) {
        (Entity::Caller, Principal::Root(account)) => Ok(Owner::Root(*account)),
        _ => id_of(entity, ctx).map(Owner::User),
    }
}

fn change<T>(ctx: &RequestContext<'_>, change: IdentityChange) -> Plan<T> {
    let account = ctx.namespace.account;
    Plan::Propose(state::Command::ChangeIdentity(state::ChangeIdentity { account, change }))
}

/// Logs an applied change if it affects root or an administrator. `ctx` must be the request context used to plan the
/// change.
fn note(action: Action, change: &IdentityChange, ctx: &RequestContext<'_>) {
    if let Some(subject) = administrators::admin_change_subject(change, ctx.state()) {
        audit::administration(action, ctx, &subject);
    }
}

/// Returns the result of an identity change, or `None` for other commands.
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
        // The same request context yields the same change as in `plan`.
        if let Ok(change) = change() {
            note(action, &change, ctx);
        }
    }

    fn identity_error(rejection: IdentityRefusal, request: &IdentityRequest<A>) -> ApiError {
        errors::refusal(rejection, &request.entity)
    }
}
