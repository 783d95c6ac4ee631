//! Policies of identities: inline and managed ones, and their attachments.

use clap::Subcommand;

use crate::connection::Connection;

/// Policies that belong to one identity.
#[derive(Debug, Subcommand)]
pub(crate) enum InlinePolicyCommand {
    /// Gives a user an inline policy.
    PutUserPolicy {
        /// The user.
        #[arg(long)]
        user_name: String,
        /// Name of the policy.
        #[arg(long)]
        policy_name: String,
        /// The policy, as JSON, or `file://` and the path of it.
        #[arg(long)]
        policy_document: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows an inline policy of a user.
    GetUserPolicy {
        /// The user.
        #[arg(long)]
        user_name: String,
        /// Name of the policy.
        #[arg(long)]
        policy_name: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Deletes an inline policy of a user.
    DeleteUserPolicy {
        /// The user.
        #[arg(long)]
        user_name: String,
        /// Name of the policy.
        #[arg(long)]
        policy_name: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the inline policies of a user.
    ListUserPolicies {
        /// The user.
        #[arg(long)]
        user_name: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Gives a group an inline policy.
    PutGroupPolicy {
        /// The group.
        #[arg(long)]
        group_name: String,
        /// Name of the policy.
        #[arg(long)]
        policy_name: String,
        /// The policy, as JSON, or `file://` and the path of it.
        #[arg(long)]
        policy_document: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows an inline policy of a group.
    GetGroupPolicy {
        /// The group.
        #[arg(long)]
        group_name: String,
        /// Name of the policy.
        #[arg(long)]
        policy_name: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Deletes an inline policy of a group.
    DeleteGroupPolicy {
        /// The group.
        #[arg(long)]
        group_name: String,
        /// Name of the policy.
        #[arg(long)]
        policy_name: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the inline policies of a group.
    ListGroupPolicies {
        /// The group.
        #[arg(long)]
        group_name: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Gives a role an inline policy.
    PutRolePolicy {
        /// The role.
        #[arg(long)]
        role_name: String,
        /// Name of the policy.
        #[arg(long)]
        policy_name: String,
        /// The policy, as JSON, or `file://` and the path of it.
        #[arg(long)]
        policy_document: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows an inline policy of a role.
    GetRolePolicy {
        /// The role.
        #[arg(long)]
        role_name: String,
        /// Name of the policy.
        #[arg(long)]
        policy_name: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Deletes an inline policy of a role.
    DeleteRolePolicy {
        /// The role.
        #[arg(long)]
        role_name: String,
        /// Name of the policy.
        #[arg(long)]
        policy_name: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the inline policies of a role.
    ListRolePolicies {
        /// The role.
        #[arg(long)]
        role_name: String,
        #[command(flatten)]
        connection: Connection,
    },
}

/// Managed policies.
#[derive(Debug, Subcommand)]
pub(crate) enum ManagedPolicyCommand {
    /// Makes a managed policy.
    CreatePolicy {
        /// Name of the policy.
        #[arg(long)]
        policy_name: String,
        /// Path, such as `/team/`; `/` when absent.
        #[arg(long)]
        path: Option<String>,
        /// The policy, as JSON, or `file://` and the path of it.
        #[arg(long)]
        policy_document: String,
        /// Description.
        #[arg(long)]
        description: Option<String>,
        /// A tag; may be given several times.
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows a managed policy.
    GetPolicy {
        /// The managed policy, by its ARN.
        #[arg(long)]
        policy_arn: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists managed policies.
    ListPolicies {
        /// `All`, `AWS` or `Local`.
        #[arg(long)]
        scope: Option<String>,
        /// Lists only policies that an identity has.
        #[arg(long)]
        only_attached: bool,
        /// Lists only entries whose path begins with this.
        #[arg(long)]
        path_prefix: Option<String>,
        /// `PermissionsPolicy` or `PermissionsBoundary`.
        #[arg(long)]
        policy_usage_filter: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Deletes a managed policy.
    DeletePolicy {
        /// The managed policy, by its ARN.
        #[arg(long)]
        policy_arn: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Makes a version of a managed policy.
    CreatePolicyVersion {
        /// The managed policy, by its ARN.
        #[arg(long)]
        policy_arn: String,
        /// The policy, as JSON, or `file://` and the path of it.
        #[arg(long)]
        policy_document: String,
        /// True if the new version is in force at once.
        #[arg(long)]
        set_as_default: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows a version of a managed policy.
    GetPolicyVersion {
        /// The managed policy, by its ARN.
        #[arg(long)]
        policy_arn: String,
        /// `v` and the number of the version.
        #[arg(long)]
        version_id: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the versions of a managed policy.
    ListPolicyVersions {
        /// The managed policy, by its ARN.
        #[arg(long)]
        policy_arn: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Deletes a version of a managed policy.
    DeletePolicyVersion {
        /// The managed policy, by its ARN.
        #[arg(long)]
        policy_arn: String,
        /// `v` and the number of the version.
        #[arg(long)]
        version_id: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Puts a version of a managed policy in force.
    SetDefaultPolicyVersion {
        /// The managed policy, by its ARN.
        #[arg(long)]
        policy_arn: String,
        /// `v` and the number of the version.
        #[arg(long)]
        version_id: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Sets tags of a managed policy.
    TagPolicy {
        /// The managed policy, by its ARN.
        #[arg(long)]
        policy_arn: String,
        /// A tag; may be given several times.
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Removes tags of a managed policy.
    UntagPolicy {
        /// The managed policy, by its ARN.
        #[arg(long)]
        policy_arn: String,
        /// The key of a tag that goes; may be given several times.
        #[arg(long = "tag-key", value_name = "KEY", required = true)]
        tag_keys: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the tags of a managed policy.
    ListPolicyTags {
        /// The managed policy, by its ARN.
        #[arg(long)]
        policy_arn: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the users, groups and roles that a managed policy concerns.
    ListEntitiesForPolicy {
        /// The managed policy, by its ARN.
        #[arg(long)]
        policy_arn: String,
        /// `User`, `Role` or `Group` alone.
        #[arg(long)]
        entity_filter: Option<String>,
        /// Lists only entries whose path begins with this.
        #[arg(long)]
        path_prefix: Option<String>,
        /// `PermissionsPolicy` or `PermissionsBoundary`.
        #[arg(long)]
        policy_usage_filter: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
}

/// Managed policies of identities, and their boundaries.
#[derive(Debug, Subcommand)]
pub(crate) enum AttachmentCommand {
    /// Attaches a managed policy to a user.
    AttachUserPolicy {
        /// The user.
        #[arg(long)]
        user_name: String,
        /// The managed policy, by its ARN.
        #[arg(long)]
        policy_arn: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Takes a managed policy from a user.
    DetachUserPolicy {
        /// The user.
        #[arg(long)]
        user_name: String,
        /// The managed policy, by its ARN.
        #[arg(long)]
        policy_arn: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the managed policies attached to a user.
    ListAttachedUserPolicies {
        /// The user.
        #[arg(long)]
        user_name: String,
        /// Lists only entries whose path begins with this.
        #[arg(long)]
        path_prefix: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Attaches a managed policy to a group.
    AttachGroupPolicy {
        /// The group.
        #[arg(long)]
        group_name: String,
        /// The managed policy, by its ARN.
        #[arg(long)]
        policy_arn: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Takes a managed policy from a group.
    DetachGroupPolicy {
        /// The group.
        #[arg(long)]
        group_name: String,
        /// The managed policy, by its ARN.
        #[arg(long)]
        policy_arn: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the managed policies attached to a group.
    ListAttachedGroupPolicies {
        /// The group.
        #[arg(long)]
        group_name: String,
        /// Lists only entries whose path begins with this.
        #[arg(long)]
        path_prefix: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Attaches a managed policy to a role.
    AttachRolePolicy {
        /// The role.
        #[arg(long)]
        role_name: String,
        /// The managed policy, by its ARN.
        #[arg(long)]
        policy_arn: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Takes a managed policy from a role.
    DetachRolePolicy {
        /// The role.
        #[arg(long)]
        role_name: String,
        /// The managed policy, by its ARN.
        #[arg(long)]
        policy_arn: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the managed policies attached to a role.
    ListAttachedRolePolicies {
        /// The role.
        #[arg(long)]
        role_name: String,
        /// Lists only entries whose path begins with this.
        #[arg(long)]
        path_prefix: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Bounds what a user may do.
    PutUserPermissionsBoundary {
        /// The user.
        #[arg(long)]
        user_name: String,
        /// The ARN of a managed policy that bounds what it may do.
        #[arg(long)]
        permissions_boundary: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Ends that for a user.
    DeleteUserPermissionsBoundary {
        /// The user.
        #[arg(long)]
        user_name: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Bounds what a role may do.
    PutRolePermissionsBoundary {
        /// The role.
        #[arg(long)]
        role_name: String,
        /// The ARN of a managed policy that bounds what it may do.
        #[arg(long)]
        permissions_boundary: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Ends that for a role.
    DeleteRolePermissionsBoundary {
        /// The role.
        #[arg(long)]
        role_name: String,
        #[command(flatten)]
        connection: Connection,
    },
}
