//! Parsing of operations on the inline policies of users, groups and roles.

use std::sync::Arc;

use policy::Kind;
use types::{ApiError, Namespace, PolicyName};

use super::groups::{group, take_group};
use super::roles::{role, take_role};
use super::target::IdentityRequest;
use super::users::{take_user, user};
use super::{Constraints, Page, document, policy_name, take_document, take_name, take_page};
use crate::iam::messages::{
    DeleteGroupPolicyInput, DeleteRolePolicyInput, DeleteUserPolicyInput, GetGroupPolicyInput, GetRolePolicyInput,
    GetUserPolicyInput, ListGroupPoliciesInput, ListRolePoliciesInput, ListUserPoliciesInput, PutGroupPolicyInput,
    PutRolePolicyInput, PutUserPolicyInput,
};

/// An inline policy to create or replace.
#[derive(Debug)]
pub(crate) struct PutInlinePolicyParams {
    pub(crate) name: PolicyName,
    pub(crate) document: Arc<str>,
}

/// The name of an inline policy.
#[derive(Debug)]
pub(crate) struct InlinePolicyParams {
    pub(crate) name: PolicyName,
}

fn take_policy_name(constraints: &mut Constraints, given: Option<String>) -> String {
    take_name(constraints, "policyName", given, 1..=128)
}

macro_rules! parse_inline_policy_requests {
    ($($take:ident, $entity:ident, $named:ident: $put:ident($put_input:ty), $get:ident($get_input:ty), $delete:ident($delete_input:ty), $list:ident($list_input:ty);)+) => {
        $(
            #[doc = concat!("Parses ", stringify!($put), ".")]
            pub(crate) fn $put(input: $put_input, _: &Namespace) -> Result<IdentityRequest<PutInlinePolicyParams>, ApiError> {
                let mut constraints = Constraints::default();
                let owner = $take(&mut constraints, input.$named);
                let name = take_policy_name(&mut constraints, input.policy_name);
                let text = take_document(&mut constraints, "policyDocument", input.policy_document);
                constraints.finish()?;
                let params = PutInlinePolicyParams { name: policy_name(&name)?, document: document(text, Kind::Identity)? };
                Ok(IdentityRequest::new($entity(&owner)?, params))
            }

            #[doc = concat!("Parses ", stringify!($get), ".")]
            pub(crate) fn $get(input: $get_input, _: &Namespace) -> Result<IdentityRequest<InlinePolicyParams>, ApiError> {
                let mut constraints = Constraints::default();
                let owner = $take(&mut constraints, input.$named);
                let name = take_policy_name(&mut constraints, input.policy_name);
                constraints.finish()?;
                Ok(IdentityRequest::new($entity(&owner)?, InlinePolicyParams { name: policy_name(&name)? }))
            }

            #[doc = concat!("Parses ", stringify!($delete), ".")]
            pub(crate) fn $delete(input: $delete_input, _: &Namespace) -> Result<IdentityRequest<InlinePolicyParams>, ApiError> {
                let mut constraints = Constraints::default();
                let owner = $take(&mut constraints, input.$named);
                let name = take_policy_name(&mut constraints, input.policy_name);
                constraints.finish()?;
                Ok(IdentityRequest::new($entity(&owner)?, InlinePolicyParams { name: policy_name(&name)? }))
            }

            #[doc = concat!("Parses ", stringify!($list), ".")]
            pub(crate) fn $list(input: $list_input, _: &Namespace) -> Result<IdentityRequest<Page>, ApiError> {
                let mut constraints = Constraints::default();
                let owner = $take(&mut constraints, input.$named);
                let page = take_page(&mut constraints, input.max_items, input.marker);
                constraints.finish()?;
                Ok(IdentityRequest::new($entity(&owner)?, page))
            }
        )+
    };
}

parse_inline_policy_requests! {
    take_user, user, user_name: put_user_policy(PutUserPolicyInput), get_user_policy(GetUserPolicyInput),
        delete_user_policy(DeleteUserPolicyInput), list_user_policies(ListUserPoliciesInput);
    take_group, group, group_name: put_group_policy(PutGroupPolicyInput), get_group_policy(GetGroupPolicyInput),
        delete_group_policy(DeleteGroupPolicyInput), list_group_policies(ListGroupPoliciesInput);
    take_role, role, role_name: put_role_policy(PutRolePolicyInput), get_role_policy(GetRolePolicyInput),
        delete_role_policy(DeleteRolePolicyInput), list_role_policies(ListRolePoliciesInput);
}
