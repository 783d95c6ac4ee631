//! Arguments of the `conclave iam` commands for inline policies, managed policies and attachments.

use clap::Subcommand;

/// Inline policy commands.
#[derive(Debug, Subcommand)]
pub enum InlinePolicyCommand {
    /// Add or replace a user's inline policy.
    PutUserPolicy {
        /// User name.
        #[arg(long)]
        user_name: String,
        /// Policy name.
        #[arg(long)]
        policy_name: String,
        /// Policy document, as JSON or `file://PATH`.
        #[arg(long)]
        policy_document: String,
    },
    /// Show a user's inline policy.
    GetUserPolicy {
        /// User name.
        #[arg(long)]
        user_name: String,
        /// Policy name.
        #[arg(long)]
        policy_name: String,
    },
    /// Delete a user's inline policy.
    DeleteUserPolicy {
        /// User name.
        #[arg(long)]
        user_name: String,
        /// Policy name.
        #[arg(long)]
        policy_name: String,
    },
    /// List a user's inline policies.
    ListUserPolicies {
        /// User name.
        #[arg(long)]
        user_name: String,
    },
    /// Add or replace a group's inline policy.
    PutGroupPolicy {
        /// Group name.
        #[arg(long)]
        group_name: String,
        /// Policy name.
        #[arg(long)]
        policy_name: String,
        /// Policy document, as JSON or `file://PATH`.
        #[arg(long)]
        policy_document: String,
    },
    /// Show a group's inline policy.
    GetGroupPolicy {
        /// Group name.
        #[arg(long)]
        group_name: String,
        /// Policy name.
        #[arg(long)]
        policy_name: String,
    },
    /// Delete a group's inline policy.
    DeleteGroupPolicy {
        /// Group name.
        #[arg(long)]
        group_name: String,
        /// Policy name.
        #[arg(long)]
        policy_name: String,
    },
    /// List a group's inline policies.
    ListGroupPolicies {
        /// Group name.
        #[arg(long)]
        group_name: String,
    },
    /// Add or replace a role's inline policy.
    PutRolePolicy {
        /// Role name.
        #[arg(long)]
        role_name: String,
        /// Policy name.
        #[arg(long)]
        policy_name: String,
        /// Policy document, as JSON or `file://PATH`.
        #[arg(long)]
        policy_document: String,
    },
    /// Show a role's inline policy.
    GetRolePolicy {
        /// Role name.
        #[arg(long)]
        role_name: String,
        /// Policy name.
        #[arg(long)]
        policy_name: String,
    },
    /// Delete a role's inline policy.
    DeleteRolePolicy {
        /// Role name.
        #[arg(long)]
        role_name: String,
        /// Policy name.
        #[arg(long)]
        policy_name: String,
    },
    /// List a role's inline policies.
    ListRolePolicies {
        /// Role name.
        #[arg(long)]
        role_name: String,
    },
}

/// Managed policy commands.
#[derive(Debug, Subcommand)]
pub enum ManagedPolicyCommand {
    /// Create a managed policy.
    CreatePolicy {
        /// Policy name.
        #[arg(long)]
        policy_name: String,
        /// Path, such as `/team/` [default: /].
        #[arg(long)]
        path: Option<String>,
        /// Policy document, as JSON or `file://PATH`.
        #[arg(long)]
        policy_document: String,
        /// Policy description.
        #[arg(long)]
        description: Option<String>,
        /// Tag to set (repeatable).
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
    },
    /// Show a managed policy.
    GetPolicy {
        /// Managed policy name or ARN.
        #[arg(long)]
        policy_arn: String,
    },
    /// List managed policies.
    ListPolicies {
        /// Filter by scope: `All`, `AWS` or `Local`.
        #[arg(long)]
        scope: Option<String>,
        /// List only policies attached to a user, group or role.
        #[arg(long)]
        only_attached: bool,
        /// List only entries whose path starts with this prefix.
        #[arg(long)]
        path_prefix: Option<String>,
        /// Filter by usage: `PermissionsPolicy` or `PermissionsBoundary`.
        #[arg(long)]
        policy_usage_filter: Option<String>,
    },
    /// Delete a managed policy.
    DeletePolicy {
        /// Managed policy name or ARN.
        #[arg(long)]
        policy_arn: String,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Create a new version of a managed policy.
    CreatePolicyVersion {
        /// Managed policy name or ARN.
        #[arg(long)]
        policy_arn: String,
        /// Policy document, as JSON or `file://PATH`.
        #[arg(long)]
        policy_document: String,
        /// Make the new version the default, effective immediately.
        #[arg(long)]
        set_as_default: bool,
    },
    /// Show a version of a managed policy.
    GetPolicyVersion {
        /// Managed policy name or ARN.
        #[arg(long)]
        policy_arn: String,
        /// Version ID, such as `v2`.
        #[arg(long)]
        version_id: String,
    },
    /// List the versions of a managed policy.
    ListPolicyVersions {
        /// Managed policy name or ARN.
        #[arg(long)]
        policy_arn: String,
    },
    /// Delete a version of a managed policy.
    DeletePolicyVersion {
        /// Managed policy name or ARN.
        #[arg(long)]
        policy_arn: String,
        /// Version ID, such as `v2`.
        #[arg(long)]
        version_id: String,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Set the default version of a managed policy.
    SetDefaultPolicyVersion {
        /// Managed policy name or ARN.
        #[arg(long)]
        policy_arn: String,
        /// Version ID, such as `v2`.
        #[arg(long)]
        version_id: String,
    },
    /// Add or update a managed policy's tags.
    TagPolicy {
        /// Managed policy name or ARN.
        #[arg(long)]
        policy_arn: String,
        /// Tag to set (repeatable).
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
    },
    /// Remove tags from a managed policy.
    UntagPolicy {
        /// Managed policy name or ARN.
        #[arg(long)]
        policy_arn: String,
        /// Key of a tag to remove (repeatable).
        #[arg(long = "tag-key", value_name = "KEY", required = true)]
        tag_keys: Vec<String>,
    },
    /// List a managed policy's tags.
    ListPolicyTags {
        /// Managed policy name or ARN.
        #[arg(long)]
        policy_arn: String,
    },
    /// List the users, groups and roles that use a managed policy.
    ListEntitiesForPolicy {
        /// Managed policy name or ARN.
        #[arg(long)]
        policy_arn: String,
        /// Filter by entity type: `User`, `Role` or `Group`.
        #[arg(long)]
        entity_filter: Option<String>,
        /// List only entries whose path starts with this prefix.
        #[arg(long)]
        path_prefix: Option<String>,
        /// Filter by usage: `PermissionsPolicy` or `PermissionsBoundary`.
        #[arg(long)]
        policy_usage_filter: Option<String>,
    },
}

/// Policy attachment and permissions boundary commands.
#[derive(Debug, Subcommand)]
pub enum AttachmentCommand {
    /// Attach a managed policy to a user.
    AttachUserPolicy {
        /// User name.
        #[arg(long)]
        user_name: String,
        /// Managed policy name or ARN.
        #[arg(long)]
        policy_arn: String,
    },
    /// Detach a managed policy from a user.
    DetachUserPolicy {
        /// User name.
        #[arg(long)]
        user_name: String,
        /// Managed policy name or ARN.
        #[arg(long)]
        policy_arn: String,
    },
    /// List the managed policies attached to a user.
    ListAttachedUserPolicies {
        /// User name.
        #[arg(long)]
        user_name: String,
        /// List only entries whose path starts with this prefix.
        #[arg(long)]
        path_prefix: Option<String>,
    },
    /// Attach a managed policy to a group.
    AttachGroupPolicy {
        /// Group name.
        #[arg(long)]
        group_name: String,
        /// Managed policy name or ARN.
        #[arg(long)]
        policy_arn: String,
    },
    /// Detach a managed policy from a group.
    DetachGroupPolicy {
        /// Group name.
        #[arg(long)]
        group_name: String,
        /// Managed policy name or ARN.
        #[arg(long)]
        policy_arn: String,
    },
    /// List the managed policies attached to a group.
    ListAttachedGroupPolicies {
        /// Group name.
        #[arg(long)]
        group_name: String,
        /// List only entries whose path starts with this prefix.
        #[arg(long)]
        path_prefix: Option<String>,
    },
    /// Attach a managed policy to a role.
    AttachRolePolicy {
        /// Role name.
        #[arg(long)]
        role_name: String,
        /// Managed policy name or ARN.
        #[arg(long)]
        policy_arn: String,
    },
    /// Detach a managed policy from a role.
    DetachRolePolicy {
        /// Role name.
        #[arg(long)]
        role_name: String,
        /// Managed policy name or ARN.
        #[arg(long)]
        policy_arn: String,
    },
    /// List the managed policies attached to a role.
    ListAttachedRolePolicies {
        /// Role name.
        #[arg(long)]
        role_name: String,
        /// List only entries whose path starts with this prefix.
        #[arg(long)]
        path_prefix: Option<String>,
    },
    /// Set a user's permissions boundary.
    PutUserPermissionsBoundary {
        /// User name.
        #[arg(long)]
        user_name: String,
        /// Name or ARN of the managed policy to use as the permissions boundary.
        #[arg(long)]
        permissions_boundary: String,
    },
    /// Remove a user's permissions boundary.
    DeleteUserPermissionsBoundary {
        /// User name.
        #[arg(long)]
        user_name: String,
    },
    /// Set a role's permissions boundary.
    PutRolePermissionsBoundary {
        /// Role name.
        #[arg(long)]
        role_name: String,
        /// Name or ARN of the managed policy to use as the permissions boundary.
        #[arg(long)]
        permissions_boundary: String,
    },
    /// Remove a role's permissions boundary.
    DeleteRolePermissionsBoundary {
        /// Role name.
        #[arg(long)]
        role_name: String,
    },
}
