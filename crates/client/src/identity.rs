//! IAM users, groups, roles, policies and access keys.
//!
//! ```no_run
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! use client::identity::{CreateAccessKeyRequest, CreateUserRequest, PutUserPolicyRequest};
//!
//! let identity = client::Client::from_env()?.identity();
//! let user_name = "billing".to_owned();
//! identity.create_user(CreateUserRequest { user_name: user_name.clone(), ..Default::default() }).await?;
//! identity
//!     .put_user_policy(PutUserPolicyRequest {
//!         user_name: user_name.clone(),
//!         policy_name: "read".to_owned(),
//!         policy_document: std::fs::read_to_string("read.json")?,
//!     })
//!     .await?;
//! let key = identity.create_access_key(CreateAccessKeyRequest { user_name: Some(user_name) }).await?;
//! # let _ = key.secret_access_key;
//! # Ok(())
//! # }
//! ```
//!
//! Requests and responses are the messages of `conclave.identity.v1`, which expose all the fields of AWS IAM. Writes
//! have no idempotency token, so they are not retried if their outcome is unknown.

pub use proto::identity::v1::{
    AccessKeyMetadata, AddUserToGroupRequest, AddUserToGroupResponse, AttachGroupPolicyRequest,
    AttachGroupPolicyResponse, AttachRolePolicyRequest, AttachRolePolicyResponse, AttachUserPolicyRequest,
    AttachUserPolicyResponse, AttachedPolicy, BindCertificateRequest, BindCertificateResponse, CertificateBinding,
    ContextEntry, CreateAccessKeyRequest, CreateAccessKeyResponse, CreateGroupRequest, CreateGroupResponse,
    CreatePolicyRequest, CreatePolicyResponse, CreatePolicyVersionRequest, CreatePolicyVersionResponse,
    CreateRoleRequest, CreateRoleResponse, CreateUserRequest, CreateUserResponse, DeleteAccessKeyRequest,
    DeleteAccessKeyResponse, DeleteGroupPolicyRequest, DeleteGroupPolicyResponse, DeleteGroupRequest,
    DeleteGroupResponse, DeletePolicyRequest, DeletePolicyResponse, DeletePolicyVersionRequest,
    DeletePolicyVersionResponse, DeleteRolePermissionsBoundaryRequest, DeleteRolePermissionsBoundaryResponse,
    DeleteRolePolicyRequest, DeleteRolePolicyResponse, DeleteRoleRequest, DeleteRoleResponse,
    DeleteUserPermissionsBoundaryRequest, DeleteUserPermissionsBoundaryResponse, DeleteUserPolicyRequest,
    DeleteUserPolicyResponse, DeleteUserRequest, DeleteUserResponse, DetachGroupPolicyRequest,
    DetachGroupPolicyResponse, DetachRolePolicyRequest, DetachRolePolicyResponse, DetachUserPolicyRequest,
    DetachUserPolicyResponse, EvaluationResult, ExplainDecisionRequest, ExplainDecisionResponse, ExplainedStatement,
    GetAccessKeyLastUsedRequest, GetAccessKeyLastUsedResponse, GetAccountSummaryRequest, GetAccountSummaryResponse,
    GetGroupPolicyRequest, GetGroupPolicyResponse, GetGroupRequest, GetGroupResponse, GetPolicyRequest,
    GetPolicyResponse, GetPolicyVersionRequest, GetPolicyVersionResponse, GetRolePolicyRequest, GetRolePolicyResponse,
    GetRoleRequest, GetRoleResponse, GetUserPolicyRequest, GetUserPolicyResponse, GetUserRequest, GetUserResponse,
    Group, ListAccessKeysRequest, ListAccessKeysResponse, ListAttachedGroupPoliciesRequest,
    ListAttachedGroupPoliciesResponse, ListAttachedRolePoliciesRequest, ListAttachedRolePoliciesResponse,
    ListAttachedUserPoliciesRequest, ListAttachedUserPoliciesResponse, ListCertificateBindingsRequest,
    ListCertificateBindingsResponse, ListEntitiesForPolicyRequest, ListEntitiesForPolicyResponse,
    ListGroupPoliciesRequest, ListGroupPoliciesResponse, ListGroupsForUserRequest, ListGroupsForUserResponse,
    ListGroupsRequest, ListGroupsResponse, ListPoliciesRequest, ListPoliciesResponse, ListPolicyTagsRequest,
    ListPolicyTagsResponse, ListPolicyVersionsRequest, ListPolicyVersionsResponse, ListRolePoliciesRequest,
    ListRolePoliciesResponse, ListRoleTagsRequest, ListRoleTagsResponse, ListRolesRequest, ListRolesResponse,
    ListUserPoliciesRequest, ListUserPoliciesResponse, ListUserTagsRequest, ListUserTagsResponse, ListUsersRequest,
    ListUsersResponse, MatchedStatement, Policy, PolicyHolder, PolicyVersion, Position, PutGroupPolicyRequest,
    PutGroupPolicyResponse, PutRolePermissionsBoundaryRequest, PutRolePermissionsBoundaryResponse,
    PutRolePolicyRequest, PutRolePolicyResponse, PutUserPermissionsBoundaryRequest, PutUserPermissionsBoundaryResponse,
    PutUserPolicyRequest, PutUserPolicyResponse, RemoveUserFromGroupRequest, RemoveUserFromGroupResponse, Role,
    SetDefaultPolicyVersionRequest, SetDefaultPolicyVersionResponse, SimulateCustomPolicyRequest,
    SimulateCustomPolicyResponse, SimulatePrincipalPolicyRequest, SimulatePrincipalPolicyResponse, Tag,
    TagPolicyRequest, TagPolicyResponse, TagRoleRequest, TagRoleResponse, TagUserRequest, TagUserResponse,
    UnbindCertificateRequest, UnbindCertificateResponse, UntagPolicyRequest, UntagPolicyResponse, UntagRoleRequest,
    UntagRoleResponse, UntagUserRequest, UntagUserResponse, UpdateAccessKeyRequest, UpdateAccessKeyResponse,
    UpdateAssumeRolePolicyRequest, UpdateAssumeRolePolicyResponse, UpdateGroupRequest, UpdateGroupResponse,
    UpdateRoleDescriptionRequest, UpdateRoleDescriptionResponse, UpdateRoleRequest, UpdateRoleResponse,
    UpdateUserRequest, UpdateUserResponse, User,
};
pub use proto::prost_types::Timestamp;

use crate::messages::services;

services! {
    /// Client for IAM operations.
    Identity as identity {
        /// Creates a user.
        Never create_user(CreateUserRequest) -> CreateUserResponse;
        /// Returns a user.
        Read get_user(GetUserRequest) -> GetUserResponse;
        /// Lists users.
        Read list_users(ListUsersRequest) -> ListUsersResponse;
        /// Changes a user's name or path.
        Never update_user(UpdateUserRequest) -> UpdateUserResponse;
        /// Deletes a user.
        Never delete_user(DeleteUserRequest) -> DeleteUserResponse;
        /// Adds or updates a user's tags.
        Never tag_user(TagUserRequest) -> TagUserResponse;
        /// Removes tags from a user.
        Never untag_user(UntagUserRequest) -> UntagUserResponse;
        /// Lists a user's tags.
        Read list_user_tags(ListUserTagsRequest) -> ListUserTagsResponse;
        /// Creates an access key.
        Never create_access_key(CreateAccessKeyRequest) -> CreateAccessKeyResponse;
        /// Lists a user's access keys.
        Read list_access_keys(ListAccessKeysRequest) -> ListAccessKeysResponse;
        /// Activates or deactivates an access key.
        Never update_access_key(UpdateAccessKeyRequest) -> UpdateAccessKeyResponse;
        /// Deletes an access key.
        Never delete_access_key(DeleteAccessKeyRequest) -> DeleteAccessKeyResponse;
        /// Returns when an access key was last used.
        Read get_access_key_last_used(GetAccessKeyLastUsedRequest) -> GetAccessKeyLastUsedResponse;
        /// Creates a group.
        Never create_group(CreateGroupRequest) -> CreateGroupResponse;
        /// Returns a group and its members.
        Read get_group(GetGroupRequest) -> GetGroupResponse;
        /// Lists groups.
        Read list_groups(ListGroupsRequest) -> ListGroupsResponse;
        /// Changes a group's name or path.
        Never update_group(UpdateGroupRequest) -> UpdateGroupResponse;
        /// Deletes a group.
        Never delete_group(DeleteGroupRequest) -> DeleteGroupResponse;
        /// Adds a user to a group.
        Never add_user_to_group(AddUserToGroupRequest) -> AddUserToGroupResponse;
        /// Removes a user from a group.
        Never remove_user_from_group(RemoveUserFromGroupRequest) -> RemoveUserFromGroupResponse;
        /// Lists the groups that a user belongs to.
        Read list_groups_for_user(ListGroupsForUserRequest) -> ListGroupsForUserResponse;
        /// Creates a role.
        Never create_role(CreateRoleRequest) -> CreateRoleResponse;
        /// Returns a role.
        Read get_role(GetRoleRequest) -> GetRoleResponse;
        /// Lists roles.
        Read list_roles(ListRolesRequest) -> ListRolesResponse;
        /// Changes a role's description or maximum session duration.
        Never update_role(UpdateRoleRequest) -> UpdateRoleResponse;
        /// Changes a role's description.
        Never update_role_description(UpdateRoleDescriptionRequest) -> UpdateRoleDescriptionResponse;
        /// Deletes a role.
        Never delete_role(DeleteRoleRequest) -> DeleteRoleResponse;
        /// Replaces a role's trust policy, which controls who may assume the role.
        Never update_assume_role_policy(UpdateAssumeRolePolicyRequest) -> UpdateAssumeRolePolicyResponse;
        /// Adds or updates a role's tags.
        Never tag_role(TagRoleRequest) -> TagRoleResponse;
        /// Removes tags from a role.
        Never untag_role(UntagRoleRequest) -> UntagRoleResponse;
        /// Lists a role's tags.
        Read list_role_tags(ListRoleTagsRequest) -> ListRoleTagsResponse;
        /// Adds or replaces a user's inline policy.
        Never put_user_policy(PutUserPolicyRequest) -> PutUserPolicyResponse;
        /// Returns a user's inline policy.
        Read get_user_policy(GetUserPolicyRequest) -> GetUserPolicyResponse;
        /// Deletes a user's inline policy.
        Never delete_user_policy(DeleteUserPolicyRequest) -> DeleteUserPolicyResponse;
        /// Lists a user's inline policies.
        Read list_user_policies(ListUserPoliciesRequest) -> ListUserPoliciesResponse;
        /// Adds or replaces a group's inline policy.
        Never put_group_policy(PutGroupPolicyRequest) -> PutGroupPolicyResponse;
        /// Returns a group's inline policy.
        Read get_group_policy(GetGroupPolicyRequest) -> GetGroupPolicyResponse;
        /// Deletes a group's inline policy.
        Never delete_group_policy(DeleteGroupPolicyRequest) -> DeleteGroupPolicyResponse;
        /// Lists a group's inline policies.
        Read list_group_policies(ListGroupPoliciesRequest) -> ListGroupPoliciesResponse;
        /// Adds or replaces a role's inline policy.
        Never put_role_policy(PutRolePolicyRequest) -> PutRolePolicyResponse;
        /// Returns a role's inline policy.
        Read get_role_policy(GetRolePolicyRequest) -> GetRolePolicyResponse;
        /// Deletes a role's inline policy.
        Never delete_role_policy(DeleteRolePolicyRequest) -> DeleteRolePolicyResponse;
        /// Lists a role's inline policies.
        Read list_role_policies(ListRolePoliciesRequest) -> ListRolePoliciesResponse;
        /// Creates a managed policy.
        Never create_policy(CreatePolicyRequest) -> CreatePolicyResponse;
        /// Returns a managed policy.
        Read get_policy(GetPolicyRequest) -> GetPolicyResponse;
        /// Lists managed policies.
        Read list_policies(ListPoliciesRequest) -> ListPoliciesResponse;
        /// Deletes a managed policy.
        Never delete_policy(DeletePolicyRequest) -> DeletePolicyResponse;
        /// Creates a new version of a managed policy.
        Never create_policy_version(CreatePolicyVersionRequest) -> CreatePolicyVersionResponse;
        /// Returns a version of a managed policy.
        Read get_policy_version(GetPolicyVersionRequest) -> GetPolicyVersionResponse;
        /// Lists the versions of a managed policy.
        Read list_policy_versions(ListPolicyVersionsRequest) -> ListPolicyVersionsResponse;
        /// Deletes a version of a managed policy.
        Never delete_policy_version(DeletePolicyVersionRequest) -> DeletePolicyVersionResponse;
        /// Sets the default version of a managed policy, which is the one in effect.
        Never set_default_policy_version(SetDefaultPolicyVersionRequest) -> SetDefaultPolicyVersionResponse;
        /// Adds or updates a managed policy's tags.
        Never tag_policy(TagPolicyRequest) -> TagPolicyResponse;
        /// Removes tags from a managed policy.
        Never untag_policy(UntagPolicyRequest) -> UntagPolicyResponse;
        /// Lists a managed policy's tags.
        Read list_policy_tags(ListPolicyTagsRequest) -> ListPolicyTagsResponse;
        /// Lists the users, groups and roles that use a managed policy.
        Read list_entities_for_policy(ListEntitiesForPolicyRequest) -> ListEntitiesForPolicyResponse;
        /// Attaches a managed policy to a user.
        Never attach_user_policy(AttachUserPolicyRequest) -> AttachUserPolicyResponse;
        /// Detaches a managed policy from a user.
        Never detach_user_policy(DetachUserPolicyRequest) -> DetachUserPolicyResponse;
        /// Lists the managed policies attached to a user.
        Read list_attached_user_policies(ListAttachedUserPoliciesRequest) -> ListAttachedUserPoliciesResponse;
        /// Attaches a managed policy to a group.
        Never attach_group_policy(AttachGroupPolicyRequest) -> AttachGroupPolicyResponse;
        /// Detaches a managed policy from a group.
        Never detach_group_policy(DetachGroupPolicyRequest) -> DetachGroupPolicyResponse;
        /// Lists the managed policies attached to a group.
        Read list_attached_group_policies(ListAttachedGroupPoliciesRequest) -> ListAttachedGroupPoliciesResponse;
        /// Attaches a managed policy to a role.
        Never attach_role_policy(AttachRolePolicyRequest) -> AttachRolePolicyResponse;
        /// Detaches a managed policy from a role.
        Never detach_role_policy(DetachRolePolicyRequest) -> DetachRolePolicyResponse;
        /// Lists the managed policies attached to a role.
        Read list_attached_role_policies(ListAttachedRolePoliciesRequest) -> ListAttachedRolePoliciesResponse;
        /// Sets a user's permissions boundary.
        Never put_user_permissions_boundary(PutUserPermissionsBoundaryRequest) -> PutUserPermissionsBoundaryResponse;
        /// Removes a user's permissions boundary.
        Never delete_user_permissions_boundary(DeleteUserPermissionsBoundaryRequest) -> DeleteUserPermissionsBoundaryResponse;
        /// Sets a role's permissions boundary.
        Never put_role_permissions_boundary(PutRolePermissionsBoundaryRequest) -> PutRolePermissionsBoundaryResponse;
        /// Removes a role's permissions boundary.
        Never delete_role_permissions_boundary(DeleteRolePermissionsBoundaryRequest) -> DeleteRolePermissionsBoundaryResponse;
        /// Binds a client certificate to the user or role that it authenticates.
        Never bind_certificate(BindCertificateRequest) -> BindCertificateResponse;
        /// Removes a client certificate binding.
        Never unbind_certificate(UnbindCertificateRequest) -> UnbindCertificateResponse;
        /// Lists client certificates and the principals that they authenticate.
        Read list_certificate_bindings(ListCertificateBindingsRequest) -> ListCertificateBindingsResponse;
        /// Returns the authorization decision that the cluster would make, and the reasons for it.
        Read explain_decision(ExplainDecisionRequest) -> ExplainDecisionResponse;
        /// Simulates authorization decisions against the given policies.
        Read simulate_custom_policy(SimulateCustomPolicyRequest) -> SimulateCustomPolicyResponse;
        /// Simulates authorization decisions against the policies of a user, group or role.
        Read simulate_principal_policy(SimulatePrincipalPolicyRequest) -> SimulatePrincipalPolicyResponse;
        /// Returns the number of IAM resources in the account.
        Read get_account_summary(GetAccountSummaryRequest) -> GetAccountSummaryResponse;
    }
}
