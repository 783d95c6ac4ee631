//! `conclave iam`. JSON output uses the field names of the AWS API, with RFC 3339 dates and policies as nested JSON
//! rather than strings.

pub mod args;
pub(crate) mod json;
mod passwords;
mod policy_names;
pub mod sessions;
mod tables;

use client::identity::{
    AddUserToGroupRequest, AttachGroupPolicyRequest, AttachRolePolicyRequest, AttachUserPolicyRequest,
    BindCertificateRequest, ContextEntry, CreateAccessKeyRequest, CreateGroupRequest, CreatePolicyRequest,
    CreatePolicyVersionRequest, CreateRoleRequest, CreateUserRequest, DeleteAccessKeyRequest, DeleteGroupPolicyRequest,
    DeleteGroupRequest, DeletePolicyRequest, DeletePolicyVersionRequest, DeleteRolePermissionsBoundaryRequest,
    DeleteRolePolicyRequest, DeleteRoleRequest, DeleteUserPermissionsBoundaryRequest, DeleteUserPolicyRequest,
    DeleteUserRequest, DetachGroupPolicyRequest, DetachRolePolicyRequest, DetachUserPolicyRequest,
    GetAccessKeyLastUsedRequest, GetAccountSummaryRequest, GetGroupPolicyRequest, GetGroupRequest, GetGroupResponse,
    GetPolicyRequest, GetPolicyVersionRequest, GetRolePolicyRequest, GetRoleRequest, GetUserPolicyRequest,
    GetUserRequest, Identity, ListAccessKeysRequest, ListAttachedGroupPoliciesRequest, ListAttachedRolePoliciesRequest,
    ListAttachedUserPoliciesRequest, ListCertificateBindingsRequest, ListEntitiesForPolicyRequest,
    ListGroupPoliciesRequest, ListGroupsForUserRequest, ListGroupsRequest, ListPoliciesRequest, ListPolicyTagsRequest,
    ListPolicyVersionsRequest, ListRolePoliciesRequest, ListRoleTagsRequest, ListRolesRequest, ListUserPoliciesRequest,
    ListUserTagsRequest, ListUsersRequest, PutGroupPolicyRequest, PutRolePermissionsBoundaryRequest,
    PutRolePolicyRequest, PutUserPermissionsBoundaryRequest, PutUserPolicyRequest, RemoveUserFromGroupRequest,
    SetDefaultPolicyVersionRequest, SimulateCustomPolicyRequest, SimulatePrincipalPolicyRequest, Tag, TagPolicyRequest,
    TagRoleRequest, TagUserRequest, UnbindCertificateRequest, UntagPolicyRequest, UntagRoleRequest, UntagUserRequest,
    UpdateAccessKeyRequest, UpdateAssumeRolePolicyRequest, UpdateGroupRequest, UpdateRoleDescriptionRequest,
    UpdateRoleRequest, UpdateUserRequest,
};
use client::{Client, Listing};
use policy::Kind;
use serde_json::{Value, json};

use self::args::{
    AccountCommand as IamAccountCommand, AttachmentCommand, CertificateCommand, GroupCommand, IamCommand,
    InlinePolicyCommand, ManagedPolicyCommand, RoleCommand, UserCommand,
};
use self::json::Json;
use super::policy::print_lint_warnings;
use super::{block_on, connect};
use crate::connection::Connection;
use crate::error::with_denial_hint;
use crate::input::policy_from_argument;
use crate::output::{Output, stdio};
use crate::prompt;
use crate::values::parse_key_value;

pub fn run(command: IamCommand, connection: &Connection, output: Output) -> anyhow::Result<()> {
    // A wrong password or MFA code is also reported as a denial.
    let checks_credentials = matches!(command, IamCommand::Passwords(_) | IamCommand::Mfa(_));
    let response = block_on(Box::pin(execute(command, connection)))
        .map_err(|error| if checks_credentials { error } else { with_denial_hint(error) })?;
    print(&response, output)
}

/// Prints a response as tables for human readers, and as JSON otherwise.
fn print(response: &Value, output: Output) -> anyhow::Result<()> {
    let is_for_a_person = output.is_human_readable();
    output.print(response, |out| match response {
        Value::Object(members) if members.is_empty() => Ok(()),
        _ if is_for_a_person => tables::write(out, response),
        _ => stdio::write_document(out, &format!("{response:#}")),
    })
}

/// Executes the command and returns the response, merging all pages of a listing.
async fn execute(mut command: IamCommand, connection: &Connection) -> anyhow::Result<Value> {
    policy_names::resolve(&mut command, connection).await?;
    match command {
        IamCommand::Users(command) => users(command, connection).await,
        IamCommand::Passwords(command) => passwords::run(command, connection).await,
        IamCommand::Groups(command) => groups(command, connection).await,
        IamCommand::Roles(command) => roles(command, connection).await,
        IamCommand::InlinePolicies(command) => inline_policies(command, connection).await,
        IamCommand::ManagedPolicies(command) => managed_policies(command, connection).await,
        IamCommand::Attachments(command) => attachments(command, connection).await,
        IamCommand::Certificates(command) => certificates(command, connection).await,
        IamCommand::Account(command) => account(command, connection).await,
        IamCommand::RevokeSessions(args) => sessions::revoke(args, connection).await,
        IamCommand::Mfa(command) => sessions::mfa(command, connection).await,
        IamCommand::OidcProvider(command) => sessions::oidc_provider(command, connection).await,
    }
}

async fn users(command: UserCommand, connection: &Connection) -> anyhow::Result<Value> {
    Ok(match command {
        UserCommand::CreateUser { path, user_name, permissions_boundary, tags } => {
            let request = CreateUserRequest { path, user_name, permissions_boundary, tags: parsed_tags(&tags)? };
            identity(connection)?.create_user(request).await?.json()
        }
        UserCommand::GetUser { user_name } => {
            let request = GetUserRequest { user_name };
            identity(connection)?.get_user(request).await?.json()
        }
        UserCommand::ListUsers { path_prefix } => {
            let request = ListUsersRequest { path_prefix, max_items: None, marker: None };
            list(&connect(connection)?, "Users", request).await?
        }
        UserCommand::UpdateUser { user_name, new_path, new_user_name } => {
            let request = UpdateUserRequest { user_name, new_path, new_user_name };
            identity(connection)?.update_user(request).await?.json()
        }
        UserCommand::DeleteUser { user_name } => {
            identity(connection)?.delete_user(DeleteUserRequest { user_name }).await?.json()
        }
        UserCommand::TagUser { user_name, tags } => {
            let request = TagUserRequest { user_name, tags: parsed_tags(&tags)? };
            identity(connection)?.tag_user(request).await?.json()
        }
        UserCommand::UntagUser { user_name, tag_keys } => {
            let request = UntagUserRequest { user_name, tag_keys };
            identity(connection)?.untag_user(request).await?.json()
        }
        UserCommand::ListUserTags { user_name } => {
            let request = ListUserTagsRequest { user_name, max_items: None, marker: None };
            list(&connect(connection)?, "Tags", request).await?
        }
        UserCommand::CreateAccessKey { user_name } => {
            let request = CreateAccessKeyRequest { user_name };
            identity(connection)?.create_access_key(request).await?.json()
        }
        UserCommand::ListAccessKeys { user_name } => {
            let request = ListAccessKeysRequest { user_name, max_items: None, marker: None };
            list(&connect(connection)?, "AccessKeyMetadata", request).await?
        }
        UserCommand::UpdateAccessKey { user_name, access_key_id, status } => {
            let request = UpdateAccessKeyRequest { user_name, access_key_id, status };
            identity(connection)?.update_access_key(request).await?.json()
        }
        UserCommand::DeleteAccessKey { user_name, access_key_id } => {
            let request = DeleteAccessKeyRequest { user_name, access_key_id };
            identity(connection)?.delete_access_key(request).await?.json()
        }
        UserCommand::GetAccessKeyLastUsed { access_key_id } => {
            let request = GetAccessKeyLastUsedRequest { access_key_id };
            identity(connection)?.get_access_key_last_used(request).await?.json()
        }
    })
}

async fn groups(command: GroupCommand, connection: &Connection) -> anyhow::Result<Value> {
    Ok(match command {
        GroupCommand::CreateGroup { path, group_name } => {
            let request = CreateGroupRequest { path, group_name };
            identity(connection)?.create_group(request).await?.json()
        }
        GroupCommand::GetGroup { group_name } => group_with_members(&identity(connection)?, group_name).await?.json(),
        GroupCommand::ListGroups { path_prefix } => {
            let request = ListGroupsRequest { path_prefix, max_items: None, marker: None };
            list(&connect(connection)?, "Groups", request).await?
        }
        GroupCommand::UpdateGroup { group_name, new_path, new_group_name } => {
            let request = UpdateGroupRequest { group_name, new_path, new_group_name };
            identity(connection)?.update_group(request).await?.json()
        }
        GroupCommand::DeleteGroup { group_name } => {
            let request = DeleteGroupRequest { group_name };
            identity(connection)?.delete_group(request).await?.json()
        }
        GroupCommand::AddUserToGroup { group_name, user_name } => {
            let request = AddUserToGroupRequest { group_name, user_name };
            identity(connection)?.add_user_to_group(request).await?.json()
        }
        GroupCommand::RemoveUserFromGroup { group_name, user_name } => {
            let request = RemoveUserFromGroupRequest { group_name, user_name };
            identity(connection)?.remove_user_from_group(request).await?.json()
        }
        GroupCommand::ListGroupsForUser { user_name } => {
            let request = ListGroupsForUserRequest { user_name, max_items: None, marker: None };
            list(&connect(connection)?, "Groups", request).await?
        }
    })
}

async fn roles(command: RoleCommand, connection: &Connection) -> anyhow::Result<Value> {
    Ok(match command {
        RoleCommand::CreateRole {
            path,
            role_name,
            assume_role_policy_document,
            description,
            max_session_duration,
            permissions_boundary,
            tags,
        } => {
            let request = CreateRoleRequest {
                path,
                role_name,
                assume_role_policy_document: load_and_lint_policy(&assume_role_policy_document, Kind::Trust)?,
                description,
                max_session_duration,
                permissions_boundary,
                tags: parsed_tags(&tags)?,
            };
            identity(connection)?.create_role(request).await?.json()
        }
        RoleCommand::GetRole { role_name } => {
            let request = GetRoleRequest { role_name };
            identity(connection)?.get_role(request).await?.json()
        }
        RoleCommand::ListRoles { path_prefix } => {
            let request = ListRolesRequest { path_prefix, max_items: None, marker: None };
            list(&connect(connection)?, "Roles", request).await?
        }
        RoleCommand::UpdateRole { role_name, description, max_session_duration } => {
            let request = UpdateRoleRequest { role_name, description, max_session_duration };
            identity(connection)?.update_role(request).await?.json()
        }
        RoleCommand::UpdateRoleDescription { role_name, description } => {
            let request = UpdateRoleDescriptionRequest { role_name, description };
            identity(connection)?.update_role_description(request).await?.json()
        }
        RoleCommand::DeleteRole { role_name } => {
            identity(connection)?.delete_role(DeleteRoleRequest { role_name }).await?.json()
        }
        RoleCommand::UpdateAssumeRolePolicy { role_name, policy_document } => {
            let policy_document = load_and_lint_policy(&policy_document, Kind::Trust)?;
            let request = UpdateAssumeRolePolicyRequest { role_name, policy_document };
            identity(connection)?.update_assume_role_policy(request).await?.json()
        }
        RoleCommand::TagRole { role_name, tags } => {
            let request = TagRoleRequest { role_name, tags: parsed_tags(&tags)? };
            identity(connection)?.tag_role(request).await?.json()
        }
        RoleCommand::UntagRole { role_name, tag_keys } => {
            let request = UntagRoleRequest { role_name, tag_keys };
            identity(connection)?.untag_role(request).await?.json()
        }
        RoleCommand::ListRoleTags { role_name } => {
            let request = ListRoleTagsRequest { role_name, max_items: None, marker: None };
            list(&connect(connection)?, "Tags", request).await?
        }
    })
}

async fn inline_policies(command: InlinePolicyCommand, connection: &Connection) -> anyhow::Result<Value> {
    Ok(match command {
        InlinePolicyCommand::PutUserPolicy { user_name, policy_name, policy_document } => {
            let policy_document = load_and_lint_policy(&policy_document, Kind::Identity)?;
            let request = PutUserPolicyRequest { user_name, policy_name, policy_document };
            identity(connection)?.put_user_policy(request).await?.json()
        }
        InlinePolicyCommand::GetUserPolicy { user_name, policy_name } => {
            let request = GetUserPolicyRequest { user_name, policy_name };
            identity(connection)?.get_user_policy(request).await?.json()
        }
        InlinePolicyCommand::DeleteUserPolicy { user_name, policy_name } => {
            let request = DeleteUserPolicyRequest { user_name, policy_name };
            identity(connection)?.delete_user_policy(request).await?.json()
        }
        InlinePolicyCommand::ListUserPolicies { user_name } => {
            let request = ListUserPoliciesRequest { user_name, max_items: None, marker: None };
            list(&connect(connection)?, "PolicyNames", request).await?
        }
        InlinePolicyCommand::PutGroupPolicy { group_name, policy_name, policy_document } => {
            let policy_document = load_and_lint_policy(&policy_document, Kind::Identity)?;
            let request = PutGroupPolicyRequest { group_name, policy_name, policy_document };
            identity(connection)?.put_group_policy(request).await?.json()
        }
        InlinePolicyCommand::GetGroupPolicy { group_name, policy_name } => {
            let request = GetGroupPolicyRequest { group_name, policy_name };
            identity(connection)?.get_group_policy(request).await?.json()
        }
        InlinePolicyCommand::DeleteGroupPolicy { group_name, policy_name } => {
            let request = DeleteGroupPolicyRequest { group_name, policy_name };
            identity(connection)?.delete_group_policy(request).await?.json()
        }
        InlinePolicyCommand::ListGroupPolicies { group_name } => {
            let request = ListGroupPoliciesRequest { group_name, max_items: None, marker: None };
            list(&connect(connection)?, "PolicyNames", request).await?
        }
        InlinePolicyCommand::PutRolePolicy { role_name, policy_name, policy_document } => {
            let policy_document = load_and_lint_policy(&policy_document, Kind::Identity)?;
            let request = PutRolePolicyRequest { role_name, policy_name, policy_document };
            identity(connection)?.put_role_policy(request).await?.json()
        }
        InlinePolicyCommand::GetRolePolicy { role_name, policy_name } => {
            let request = GetRolePolicyRequest { role_name, policy_name };
            identity(connection)?.get_role_policy(request).await?.json()
        }
        InlinePolicyCommand::DeleteRolePolicy { role_name, policy_name } => {
            let request = DeleteRolePolicyRequest { role_name, policy_name };
            identity(connection)?.delete_role_policy(request).await?.json()
        }
        InlinePolicyCommand::ListRolePolicies { role_name } => {
            let request = ListRolePoliciesRequest { role_name, max_items: None, marker: None };
            list(&connect(connection)?, "PolicyNames", request).await?
        }
    })
}

async fn managed_policies(command: ManagedPolicyCommand, connection: &Connection) -> anyhow::Result<Value> {
    Ok(match command {
        ManagedPolicyCommand::CreatePolicy { policy_name, path, policy_document, description, tags } => {
            let request = CreatePolicyRequest {
                policy_name,
                path,
                policy_document: load_and_lint_policy(&policy_document, Kind::Identity)?,
                description,
                tags: parsed_tags(&tags)?,
            };
            identity(connection)?.create_policy(request).await?.json()
        }
        ManagedPolicyCommand::GetPolicy { policy_arn } => {
            let request = GetPolicyRequest { policy_arn };
            identity(connection)?.get_policy(request).await?.json()
        }
        ManagedPolicyCommand::ListPolicies { scope, only_attached, path_prefix, policy_usage_filter } => {
            let request = ListPoliciesRequest {
                scope,
                only_attached,
                path_prefix,
                policy_usage_filter,
                max_items: None,
                marker: None,
            };
            list(&connect(connection)?, "Policies", request).await?
        }
        ManagedPolicyCommand::DeletePolicy { policy_arn, yes } => {
            if !yes {
                prompt::confirm(&format!("This permanently deletes {policy_arn}."), "delete")?;
            }
            let request = DeletePolicyRequest { policy_arn };
            identity(connection)?.delete_policy(request).await?.json()
        }
        ManagedPolicyCommand::CreatePolicyVersion { policy_arn, policy_document, set_as_default } => {
            let policy_document = load_and_lint_policy(&policy_document, Kind::Identity)?;
            let request = CreatePolicyVersionRequest { policy_arn, policy_document, set_as_default };
            identity(connection)?.create_policy_version(request).await?.json()
        }
        ManagedPolicyCommand::GetPolicyVersion { policy_arn, version_id } => {
            let request = GetPolicyVersionRequest { policy_arn, version_id };
            identity(connection)?.get_policy_version(request).await?.json()
        }
        ManagedPolicyCommand::ListPolicyVersions { policy_arn } => {
            let request = ListPolicyVersionsRequest { policy_arn, max_items: None, marker: None };
            list(&connect(connection)?, "Versions", request).await?
        }
        ManagedPolicyCommand::DeletePolicyVersion { policy_arn, version_id, yes } => {
            if !yes {
                prompt::confirm(&format!("This permanently deletes {version_id} of {policy_arn}."), "delete")?;
            }
            let request = DeletePolicyVersionRequest { policy_arn, version_id };
            identity(connection)?.delete_policy_version(request).await?.json()
        }
        ManagedPolicyCommand::SetDefaultPolicyVersion { policy_arn, version_id } => {
            let request = SetDefaultPolicyVersionRequest { policy_arn, version_id };
            identity(connection)?.set_default_policy_version(request).await?.json()
        }
        ManagedPolicyCommand::TagPolicy { policy_arn, tags } => {
            let request = TagPolicyRequest { policy_arn, tags: parsed_tags(&tags)? };
            identity(connection)?.tag_policy(request).await?.json()
        }
        ManagedPolicyCommand::UntagPolicy { policy_arn, tag_keys } => {
            let request = UntagPolicyRequest { policy_arn, tag_keys };
            identity(connection)?.untag_policy(request).await?.json()
        }
        ManagedPolicyCommand::ListPolicyTags { policy_arn } => {
            let request = ListPolicyTagsRequest { policy_arn, max_items: None, marker: None };
            list(&connect(connection)?, "Tags", request).await?
        }
        ManagedPolicyCommand::ListEntitiesForPolicy { policy_arn, entity_filter, path_prefix, policy_usage_filter } => {
            let request = ListEntitiesForPolicyRequest {
                policy_arn,
                entity_filter,
                path_prefix,
                policy_usage_filter,
                max_items: None,
                marker: None,
            };
            list(&connect(connection)?, "Holders", request).await?
        }
    })
}

async fn attachments(command: AttachmentCommand, connection: &Connection) -> anyhow::Result<Value> {
    Ok(match command {
        AttachmentCommand::AttachUserPolicy { user_name, policy_arn } => {
            let request = AttachUserPolicyRequest { user_name, policy_arn };
            identity(connection)?.attach_user_policy(request).await?.json()
        }
        AttachmentCommand::DetachUserPolicy { user_name, policy_arn } => {
            let request = DetachUserPolicyRequest { user_name, policy_arn };
            identity(connection)?.detach_user_policy(request).await?.json()
        }
        AttachmentCommand::ListAttachedUserPolicies { user_name, path_prefix } => {
            let request = ListAttachedUserPoliciesRequest { user_name, path_prefix, max_items: None, marker: None };
            list(&connect(connection)?, "AttachedPolicies", request).await?
        }
        AttachmentCommand::AttachGroupPolicy { group_name, policy_arn } => {
            let request = AttachGroupPolicyRequest { group_name, policy_arn };
            identity(connection)?.attach_group_policy(request).await?.json()
        }
        AttachmentCommand::DetachGroupPolicy { group_name, policy_arn } => {
            let request = DetachGroupPolicyRequest { group_name, policy_arn };
            identity(connection)?.detach_group_policy(request).await?.json()
        }
        AttachmentCommand::ListAttachedGroupPolicies { group_name, path_prefix } => {
            let request = ListAttachedGroupPoliciesRequest { group_name, path_prefix, max_items: None, marker: None };
            list(&connect(connection)?, "AttachedPolicies", request).await?
        }
        AttachmentCommand::AttachRolePolicy { role_name, policy_arn } => {
            let request = AttachRolePolicyRequest { role_name, policy_arn };
            identity(connection)?.attach_role_policy(request).await?.json()
        }
        AttachmentCommand::DetachRolePolicy { role_name, policy_arn } => {
            let request = DetachRolePolicyRequest { role_name, policy_arn };
            identity(connection)?.detach_role_policy(request).await?.json()
        }
        AttachmentCommand::ListAttachedRolePolicies { role_name, path_prefix } => {
            let request = ListAttachedRolePoliciesRequest { role_name, path_prefix, max_items: None, marker: None };
            list(&connect(connection)?, "AttachedPolicies", request).await?
        }
        AttachmentCommand::PutUserPermissionsBoundary { user_name, permissions_boundary } => {
            let request = PutUserPermissionsBoundaryRequest { user_name, permissions_boundary };
            identity(connection)?.put_user_permissions_boundary(request).await?.json()
        }
        AttachmentCommand::DeleteUserPermissionsBoundary { user_name } => {
            let request = DeleteUserPermissionsBoundaryRequest { user_name };
            identity(connection)?.delete_user_permissions_boundary(request).await?.json()
        }
        AttachmentCommand::PutRolePermissionsBoundary { role_name, permissions_boundary } => {
            let request = PutRolePermissionsBoundaryRequest { role_name, permissions_boundary };
            identity(connection)?.put_role_permissions_boundary(request).await?.json()
        }
        AttachmentCommand::DeleteRolePermissionsBoundary { role_name } => {
            let request = DeleteRolePermissionsBoundaryRequest { role_name };
            identity(connection)?.delete_role_permissions_boundary(request).await?.json()
        }
    })
}

async fn certificates(command: CertificateCommand, connection: &Connection) -> anyhow::Result<Value> {
    Ok(match command {
        CertificateCommand::BindCertificate { certificate_uri, user_name, role_name, role_session_name } => {
            let request = BindCertificateRequest { certificate_uri, user_name, role_name, role_session_name };
            identity(connection)?.bind_certificate(request).await?.json()
        }
        CertificateCommand::UnbindCertificate { certificate_uri } => {
            identity(connection)?.unbind_certificate(UnbindCertificateRequest { certificate_uri }).await?.json()
        }
        CertificateCommand::ListCertificateBindings => {
            list(&connect(connection)?, "Bindings", ListCertificateBindingsRequest::default()).await?
        }
    })
}

async fn account(command: IamAccountCommand, connection: &Connection) -> anyhow::Result<Value> {
    Ok(match command {
        IamAccountCommand::SimulateCustomPolicy {
            policy_input_list,
            permissions_boundary_policy_input_list,
            action_names,
            resource_arns,
            resource_policy,
            resource_owner,
            caller_arn,
            context,
        } => {
            let client = connect(connection)?;
            let request = SimulateCustomPolicyRequest {
                policy_input_list: documents(&policy_input_list)?,
                permissions_boundary_policy_input_list: documents(&permissions_boundary_policy_input_list)?,
                action_names,
                resource_arns,
                resource_policy: resource_policy.as_deref().map(policy_from_argument).transpose()?,
                resource_owner,
                caller_arn,
                context_entries: context_entries(&context)?,
                max_items: None,
                marker: None,
            };
            list(&client, "EvaluationResults", request).await?
        }
        IamAccountCommand::SimulatePrincipalPolicy {
            policy_source_arn,
            policy_input_list,
            permissions_boundary_policy_input_list,
            action_names,
            resource_arns,
            resource_policy,
            resource_owner,
            caller_arn,
            context,
        } => {
            let client = connect(connection)?;
            let request = SimulatePrincipalPolicyRequest {
                policy_source_arn,
                policy_input_list: documents(&policy_input_list)?,
                permissions_boundary_policy_input_list: documents(&permissions_boundary_policy_input_list)?,
                action_names,
                resource_arns,
                resource_policy: resource_policy.as_deref().map(policy_from_argument).transpose()?,
                resource_owner,
                caller_arn,
                context_entries: context_entries(&context)?,
                max_items: None,
                marker: None,
            };
            list(&client, "EvaluationResults", request).await?
        }
        IamAccountCommand::GetAccountSummary => {
            let request = GetAccountSummaryRequest {};
            identity(connection)?.get_account_summary(request).await?.json()
        }
    })
}

pub(super) fn identity(connection: &Connection) -> anyhow::Result<Identity> {
    Ok(connect(connection)?.identity())
}

/// Fetches every page of a listing, and returns an object with the entries in `field`.
async fn list<L: Listing<Entry: Json>>(client: &Client, field: &str, request: L) -> anyhow::Result<Value> {
    let entries = client.list(request).all().await?;
    Ok(json!({ field: entries.json() }))
}

/// Fetches every page of a group's members. [`Client::list`] would return only the members, without the group.
async fn group_with_members(identity: &Identity, group_name: String) -> anyhow::Result<GetGroupResponse> {
    let mut request = GetGroupRequest { group_name, max_items: None, marker: None };
    let mut users = Vec::new();
    loop {
        let mut page = identity.get_group(request.clone()).await?;
        users.append(&mut page.users);
        if page.marker.is_none() {
            return Ok(GetGroupResponse { users, ..page });
        }
        request.marker = page.marker;
    }
}

fn parsed_tags(given: &[String]) -> anyhow::Result<Vec<Tag>> {
    let tag =
        |text: &String| parse_key_value(text).map(|(key, value)| Tag { key: key.to_owned(), value: value.to_owned() });
    given.iter().map(tag).collect()
}

fn context_entries(given: &[String]) -> anyhow::Result<Vec<ContextEntry>> {
    let entry = |text: &String| {
        let (key, value) = parse_key_value(text)?;
        Ok(ContextEntry {
            context_key_name: key.to_owned(),
            context_key_values: vec![value.to_owned()],
            context_key_type: "string".to_owned(),
        })
    };
    given.iter().map(entry).collect()
}

/// Loads a policy that is about to be stored, and prints its lint warnings.
fn load_and_lint_policy(given: &str, kind: Kind) -> anyhow::Result<String> {
    let text = policy_from_argument(given)?;
    print_lint_warnings(&text, kind);
    Ok(text)
}

fn documents(given: &[String]) -> anyhow::Result<Vec<String>> {
    given.iter().map(|given| policy_from_argument(given)).collect()
}
