//! Managed policy attachments and permissions boundaries.

use state::{IdentityChange, PolicyRef};
use types::{ApiError, ErrorCode, IdentityKind, UniqueId};

use super::managed_policies::arn;
use super::messages::{
    AttachGroupPolicyInput, AttachRolePolicyInput, AttachUserPolicyInput, AttachedPolicy,
    DeleteRolePermissionsBoundaryInput, DeleteUserPermissionsBoundaryInput, DetachGroupPolicyInput,
    DetachRolePolicyInput, DetachUserPolicyInput, IdentityName, ListAttachedGroupPoliciesInput,
    ListAttachedPoliciesOutput, ListAttachedRolePoliciesInput, ListAttachedUserPoliciesInput,
    ListEntitiesForPolicyInput, ListEntitiesForPolicyOutput, PolicyHolder, PutRolePermissionsBoundaryInput,
    PutUserPermissionsBoundaryInput,
};
use super::pagination::{Listing, page, page_from};
use super::validate::{
    AttachmentParams, IdentityRequest, ListAttachmentsParams, ListEntitiesParams, Usage, attach_group_policy,
    attach_role_policy, attach_user_policy, delete_role_permissions_boundary, delete_user_permissions_boundary,
    detach_group_policy, detach_role_policy, detach_user_policy, list_attached_group_policies,
    list_attached_role_policies, list_attached_user_policies, list_entities_for_policy, put_role_permissions_boundary,
    put_user_permissions_boundary,
};
use super::{describe, id_of, policy_ref};
use crate::pipeline::authorize::{Action, Authorized};
use crate::pipeline::macros::{changes, use_case};
use crate::pipeline::{Read, RequestContext};

use_case! {
    /// Lists the managed policies of a user.
    ListAttachedUserPolicies(ListAttachedUserPoliciesInput => IdentityRequest<ListAttachmentsParams>)
        -> ListAttachedPoliciesOutput = list_attached_user_policies;
    /// Lists the managed policies of a group.
    ListAttachedGroupPolicies(ListAttachedGroupPoliciesInput => IdentityRequest<ListAttachmentsParams>)
        -> ListAttachedPoliciesOutput = list_attached_group_policies;
    /// Lists the managed policies of a role.
    ListAttachedRolePolicies(ListAttachedRolePoliciesInput => IdentityRequest<ListAttachmentsParams>)
        -> ListAttachedPoliciesOutput = list_attached_role_policies;
    /// Lists the users, groups and roles that use a managed policy.
    ListEntitiesForPolicy(ListEntitiesForPolicyInput => IdentityRequest<ListEntitiesParams>) -> ListEntitiesForPolicyOutput
        = list_entities_for_policy;
}

changes! {
    type Change = IdentityChange;

    /// Attaches a managed policy to a user.
    AttachUserPolicy(AttachUserPolicyInput => IdentityRequest<AttachmentParams>) -> () = attach_user_policy,
        change = attach;
    /// Attaches a managed policy to a group.
    AttachGroupPolicy(AttachGroupPolicyInput => IdentityRequest<AttachmentParams>) -> () = attach_group_policy,
        change = attach;
    /// Attaches a managed policy to a role.
    AttachRolePolicy(AttachRolePolicyInput => IdentityRequest<AttachmentParams>) -> () = attach_role_policy,
        change = attach;
    /// Detaches a managed policy from a user.
    DetachUserPolicy(DetachUserPolicyInput => IdentityRequest<AttachmentParams>) -> () = detach_user_policy,
        change = detach;
    /// Detaches a managed policy from a group.
    DetachGroupPolicy(DetachGroupPolicyInput => IdentityRequest<AttachmentParams>) -> () = detach_group_policy,
        change = detach;
    /// Detaches a managed policy from a role.
    DetachRolePolicy(DetachRolePolicyInput => IdentityRequest<AttachmentParams>) -> () = detach_role_policy,
        change = detach;
    /// Sets a user's permissions boundary.
    PutUserPermissionsBoundary(PutUserPermissionsBoundaryInput => IdentityRequest<AttachmentParams>) -> ()
        = put_user_permissions_boundary, change = set_boundary;
    /// Sets a role's permissions boundary.
    PutRolePermissionsBoundary(PutRolePermissionsBoundaryInput => IdentityRequest<AttachmentParams>) -> ()
        = put_role_permissions_boundary, change = set_boundary;
    /// Removes a user's permissions boundary.
    DeleteUserPermissionsBoundary(DeleteUserPermissionsBoundaryInput => IdentityRequest<()>) -> ()
        = delete_user_permissions_boundary,
        change = |request, ctx| id_of(&request.entity, ctx).map(IdentityChange::DeleteBoundary);
    /// Removes a role's permissions boundary.
    DeleteRolePermissionsBoundary(DeleteRolePermissionsBoundaryInput => IdentityRequest<()>) -> ()
        = delete_role_permissions_boundary,
        change = |request, ctx| id_of(&request.entity, ctx).map(IdentityChange::DeleteBoundary);
}

fn attach(request: &IdentityRequest<AttachmentParams>, ctx: &RequestContext<'_>) -> Result<IdentityChange, ApiError> {
    let to = id_of(&request.entity, ctx)?;
    Ok(IdentityChange::AttachPolicy { to, policy: policy_ref(ctx, &request.policy_arn)? })
}

fn detach(request: &IdentityRequest<AttachmentParams>, ctx: &RequestContext<'_>) -> Result<IdentityChange, ApiError> {
    let from = id_of(&request.entity, ctx)?;
    let not_attached = || {
        let text = format!("Policy {} was not found.", request.policy_arn);
        ApiError::new(ErrorCode::NoSuchEntity, text)
    };
    let policy = policy_ref(ctx, &request.policy_arn).map_err(|_| not_attached())?;
    let is_attached = ctx.state().permissions(&from).is_some_and(|permissions| permissions.attached.contains(&policy));
    if is_attached { Ok(IdentityChange::DetachPolicy { from, policy }) } else { Err(not_attached()) }
}

fn set_boundary(
    request: &IdentityRequest<AttachmentParams>,
    ctx: &RequestContext<'_>,
) -> Result<IdentityChange, ApiError> {
    let of = id_of(&request.entity, ctx)?;
    Ok(IdentityChange::SetBoundary { of, policy: policy_ref(ctx, &request.policy_arn)? })
}

fn list(
    action: Action,
    request: &IdentityRequest<ListAttachmentsParams>,
    ctx: &RequestContext<'_>,
) -> Result<ListAttachedPoliciesOutput, ApiError> {
    let id = id_of(&request.entity, ctx)?;
    let listing = Listing { action, of: &[id.as_str(), &request.path_prefix] };
    let attached = ctx.state().permissions(&id).map(|permissions| &permissions.attached);
    let mut policies: Vec<_> = attached
        .into_iter()
        .flatten()
        .filter(|policy| path_of(**policy, ctx).starts_with(&request.path_prefix))
        .filter_map(|policy| describe::name_and_arn(*policy, ctx))
        .map(|(name, arn)| {
            (arn.as_ref().to_owned(), AttachedPolicy { policy_name: name, policy_arn: arn.as_ref().to_owned() })
        })
        .collect();
    policies.sort_unstable_by(|one, other| one.0.cmp(&other.0));
    let (attached_policies, marker) = page(ctx, &listing, &request.page, policies.into_iter())?;
    Ok(ListAttachedPoliciesOutput { attached_policies, marker })
}

fn path_of<'v>(policy: PolicyRef, ctx: &'v RequestContext<'_>) -> &'v str {
    match policy {
        PolicyRef::BuiltIn(_) => "/",
        PolicyRef::Customer(id) => ctx.state().managed_policy(&id).map_or("/", |policy| policy.path.as_str()),
    }
}

macro_rules! list_attached {
    ($($list:ident),+) => {
        $(impl Read for $list {
            async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
                list(Action::$list, &request, ctx)
            }
        })+
    };
}

list_attached!(ListAttachedUserPolicies, ListAttachedGroupPolicies, ListAttachedRolePolicies);

impl Read for ListEntitiesForPolicy {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let params: &ListEntitiesParams = &request;
        let policy = policy_ref(ctx, arn(&request.entity))?;
        let filter = format!("{:?}{:?}", params.kind, params.usage);
        let listing = Listing {
            action: Action::ListEntitiesForPolicy,
            of: &[arn(&request.entity), &filter, &params.path_prefix],
        };
        let listed = |id: UniqueId| {
            let (path, name) = path_and_name(id, ctx)?;
            let is_listed = params.kind.is_none_or(|kind| id.kind() == kind) && path.starts_with(&params.path_prefix);
            is_listed.then(|| (format!("{}{id}", order(id)), PolicyHolder { name, id }))
        };
        let (holders, marker) = page_from(ctx, &listing, &params.page, |after| {
            // Group IDs sort before user IDs, which sort before role IDs.
            let after = after.and_then(|key| UniqueId::parse(key.get(1..)?));
            let state = ctx.state();
            let account = ctx.namespace.account;
            let ids: Box<dyn Iterator<Item = UniqueId>> = match params.usage {
                None => Box::new(state.identities_using_policy(policy, account, after)),
                Some(Usage::Permissions) => Box::new(state.attached_to(policy, account, after)),
                Some(Usage::Boundary) => Box::new(state.bounded_by(policy, account, after)),
            };
            ids.filter_map(listed)
        })?;
        Ok(ListEntitiesForPolicyOutput { holders, marker })
    }
}

/// Returns the sort rank: groups, then users, then roles.
fn order(id: UniqueId) -> u8 {
    match id.kind() {
        IdentityKind::Group => 0,
        IdentityKind::User => 1,
        IdentityKind::Role | IdentityKind::Policy => 2,
    }
}

fn path_and_name<'v>(id: UniqueId, ctx: &'v RequestContext<'_>) -> Option<(&'v str, IdentityName)> {
    let state = ctx.state();
    match id.kind() {
        IdentityKind::User => state.user(&id).map(|user| (user.path.as_str(), IdentityName::User(user.name.clone()))),
        IdentityKind::Group => {
            state.group(&id).map(|group| (group.path.as_str(), IdentityName::Group(group.name.clone())))
        }
        IdentityKind::Role => state.role(&id).map(|role| (role.path.as_str(), IdentityName::Role(role.name.clone()))),
        IdentityKind::Policy => None,
    }
}
