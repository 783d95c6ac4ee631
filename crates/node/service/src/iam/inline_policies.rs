//! IAM operations on the inline policies of users, groups and roles.

use state::IdentityChange;
use types::{ApiError, ErrorCode};

use super::id_of;
use super::messages::{
    DeleteGroupPolicyInput, DeleteRolePolicyInput, DeleteUserPolicyInput, GetGroupPolicyInput, GetRolePolicyInput,
    GetUserPolicyInput, IdentityName, InlinePolicyOutput, ListGroupPoliciesInput, ListInlinePoliciesOutput,
    ListRolePoliciesInput, ListUserPoliciesInput, PutGroupPolicyInput, PutRolePolicyInput, PutUserPolicyInput,
};
use super::pagination::{Listing, page};
use super::validate::{
    Entity, IdentityRequest, InlinePolicyParams, Page, PutInlinePolicyParams, delete_group_policy, delete_role_policy,
    delete_user_policy, get_group_policy, get_role_policy, get_user_policy, list_group_policies, list_role_policies,
    list_user_policies, put_group_policy, put_role_policy, put_user_policy,
};
use crate::pipeline::authorize::{Action, Authorized};
use crate::pipeline::macros::{changes, use_case};
use crate::pipeline::{Read, RequestContext};

use_case! {
    GetUserPolicy(GetUserPolicyInput => IdentityRequest<InlinePolicyParams>) -> InlinePolicyOutput = get_user_policy;
    GetGroupPolicy(GetGroupPolicyInput => IdentityRequest<InlinePolicyParams>) -> InlinePolicyOutput = get_group_policy;
    GetRolePolicy(GetRolePolicyInput => IdentityRequest<InlinePolicyParams>) -> InlinePolicyOutput = get_role_policy;
    ListUserPolicies(ListUserPoliciesInput => IdentityRequest<Page>) -> ListInlinePoliciesOutput = list_user_policies;
    ListGroupPolicies(ListGroupPoliciesInput => IdentityRequest<Page>) -> ListInlinePoliciesOutput
        = list_group_policies;
    ListRolePolicies(ListRolePoliciesInput => IdentityRequest<Page>) -> ListInlinePoliciesOutput = list_role_policies;
}

changes! {
    type Change = IdentityChange;

    /// Adds an inline policy to a user, replacing any policy of the same name.
    PutUserPolicy(PutUserPolicyInput => IdentityRequest<PutInlinePolicyParams>) -> () = put_user_policy, change = put;
    /// Adds an inline policy to a group, replacing any policy of the same name.
    PutGroupPolicy(PutGroupPolicyInput => IdentityRequest<PutInlinePolicyParams>) -> () = put_group_policy, change = put;
    /// Adds an inline policy to a role, replacing any policy of the same name.
    PutRolePolicy(PutRolePolicyInput => IdentityRequest<PutInlinePolicyParams>) -> () = put_role_policy, change = put;
    DeleteUserPolicy(DeleteUserPolicyInput => IdentityRequest<InlinePolicyParams>) -> () = delete_user_policy, change = delete;
    DeleteGroupPolicy(DeleteGroupPolicyInput => IdentityRequest<InlinePolicyParams>) -> () = delete_group_policy,
        change = delete;
    DeleteRolePolicy(DeleteRolePolicyInput => IdentityRequest<InlinePolicyParams>) -> () = delete_role_policy, change = delete;
}

fn put(request: &IdentityRequest<PutInlinePolicyParams>, ctx: &RequestContext<'_>) -> Result<IdentityChange, ApiError> {
    let of = id_of(&request.entity, ctx)?;
    Ok(IdentityChange::PutInlinePolicy { of, name: request.name.clone(), document: request.document.clone() })
}

fn delete(request: &IdentityRequest<InlinePolicyParams>, ctx: &RequestContext<'_>) -> Result<IdentityChange, ApiError> {
    // Look up the policy first, so that a missing policy yields an error that includes its name.
    get(request, ctx)?;
    let of = id_of(&request.entity, ctx)?;
    Ok(IdentityChange::DeleteInlinePolicy { of, name: request.name.clone() })
}

fn get(
    request: &IdentityRequest<InlinePolicyParams>,
    ctx: &RequestContext<'_>,
) -> Result<InlinePolicyOutput, ApiError> {
    let id = id_of(&request.entity, ctx)?;
    let (owner, kind) = match &request.entity {
        Entity::Group(name) => (IdentityName::Group(name.clone()), "group"),
        Entity::Role(name) => (IdentityName::Role(name.clone()), "role"),
        Entity::User(name) => (IdentityName::User(name.clone()), "user"),
        // Only users, groups and roles have inline policies.
        _ => return Err(ErrorCode::InternalService.into()),
    };
    let found = ctx.state().permissions(&id).and_then(|permissions| permissions.inline_named(&request.name));
    let found = found.ok_or_else(|| {
        let text = format!("The {kind} policy with name {} cannot be found.", request.name);
        ApiError::new(ErrorCode::NoSuchEntity, text)
    })?;
    Ok(InlinePolicyOutput { owner, policy_name: request.name.clone(), policy_document: found.document.text().clone() })
}

fn list(
    action: Action,
    request: &IdentityRequest<Page>,
    ctx: &RequestContext<'_>,
) -> Result<ListInlinePoliciesOutput, ApiError> {
    let id = id_of(&request.entity, ctx)?;
    let listing = Listing { action, of: &[id.as_str()] };
    let inline = ctx.state().permissions(&id).map(|permissions| &permissions.inline);
    let names = inline.into_iter().flatten().map(|policy| (policy.name.as_str().to_owned(), policy.name.clone()));
    let (policy_names, marker) = page(ctx, &listing, request, names)?;
    Ok(ListInlinePoliciesOutput { policy_names, marker })
}

macro_rules! inline_policy_reads {
    (gets: $($get:ident),+; lists: $($list:ident),+;) => {
        $(impl Read for $get {
            async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
                get(&request, ctx)
            }
        })+
        $(impl Read for $list {
            async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
                list(Action::$list, &request, ctx)
            }
        })+
    };
}

inline_policy_reads! {
    gets: GetUserPolicy, GetGroupPolicy, GetRolePolicy;
    lists: ListUserPolicies, ListGroupPolicies, ListRolePolicies;
}
