//! Arguments of `conclave iam`. Subcommands have the same names as in the AWS CLI.

mod policies;

use clap::Subcommand;

use super::passwords::PasswordCommand;
use super::sessions::args::{MfaCommand, OidcProviderCommand, RevokeArgs};

pub(crate) use self::policies::{AttachmentCommand, InlinePolicyCommand, ManagedPolicyCommand};

#[derive(Debug, Subcommand)]
pub enum IamCommand {
    #[command(flatten)]
    Users(UserCommand),
    #[command(flatten)]
    Passwords(PasswordCommand),
    #[command(flatten)]
    Groups(GroupCommand),
    #[command(flatten)]
    Roles(RoleCommand),
    #[command(flatten)]
    InlinePolicies(InlinePolicyCommand),
    #[command(flatten)]
    ManagedPolicies(ManagedPolicyCommand),
    #[command(flatten)]
    Attachments(AttachmentCommand),
    #[command(flatten)]
    Certificates(CertificateCommand),
    #[command(flatten)]
    Account(AccountCommand),
    /// Revoke all existing sessions of a role, a user, or a person who uses single sign-on.
    ///
    /// Also revokes the sessions and join tokens derived from them, even if the role, user or provider has been deleted.
    ///
    /// Takes effect on every node immediately.
    RevokeSessions(RevokeArgs),
    /// Manage MFA devices.
    #[command(subcommand)]
    Mfa(MfaCommand),
    /// Manage OIDC identity providers, whose tokens can be used to assume roles.
    #[command(subcommand)]
    OidcProvider(OidcProviderCommand),
}

/// User and access key commands.
#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// Create a user.
    CreateUser {
        /// Path, such as `/team/` [default: /].
        #[arg(long)]
        path: Option<String>,
        /// User name.
        #[arg(long)]
        user_name: String,
        /// Name or ARN of the managed policy to use as the permissions boundary.
        #[arg(long)]
        permissions_boundary: Option<String>,
        /// Tag to set (repeatable).
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
    },
    /// Show a user.
    GetUser {
        /// User name [default: the caller].
        #[arg(long)]
        user_name: Option<String>,
    },
    /// List users.
    ListUsers {
        /// List only entries whose path starts with this prefix.
        #[arg(long)]
        path_prefix: Option<String>,
    },
    /// Change a user's name or path.
    UpdateUser {
        /// User name.
        #[arg(long)]
        user_name: String,
        /// New path.
        #[arg(long)]
        new_path: Option<String>,
        /// New user name.
        #[arg(long)]
        new_user_name: Option<String>,
    },
    /// Delete a user and revoke its sessions.
    ///
    /// The user must have no credentials or policies left. `conclave access remove` removes those too.
    DeleteUser {
        /// User name.
        #[arg(long)]
        user_name: String,
    },
    /// Add or update a user's tags.
    TagUser {
        /// User name.
        #[arg(long)]
        user_name: String,
        /// Tag to set (repeatable).
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
    },
    /// Remove tags from a user.
    UntagUser {
        /// User name.
        #[arg(long)]
        user_name: String,
        /// Key of a tag to remove (repeatable).
        #[arg(long = "tag-key", value_name = "KEY", required = true)]
        tag_keys: Vec<String>,
    },
    /// List a user's tags.
    ListUserTags {
        /// User name.
        #[arg(long)]
        user_name: String,
    },
    /// Create an access key.
    CreateAccessKey {
        /// User name [default: the caller].
        #[arg(long)]
        user_name: Option<String>,
    },
    /// List a user's access keys.
    ListAccessKeys {
        /// User name [default: the caller].
        #[arg(long)]
        user_name: Option<String>,
    },
    /// Activate or deactivate an access key.
    UpdateAccessKey {
        /// User name [default: the caller].
        #[arg(long)]
        user_name: Option<String>,
        /// Access key ID.
        #[arg(long)]
        access_key_id: String,
        /// New status: `Active` or `Inactive`.
        #[arg(long)]
        status: String,
    },
    /// Delete an access key.
    DeleteAccessKey {
        /// User name [default: the caller].
        #[arg(long)]
        user_name: Option<String>,
        /// Access key ID.
        #[arg(long)]
        access_key_id: String,
    },
    /// Show when an access key was last used.
    GetAccessKeyLastUsed {
        /// Access key ID.
        #[arg(long)]
        access_key_id: String,
    },
}

/// Group commands.
#[derive(Debug, Subcommand)]
pub enum GroupCommand {
    /// Create a group.
    CreateGroup {
        /// Path, such as `/team/` [default: /].
        #[arg(long)]
        path: Option<String>,
        /// Group name.
        #[arg(long)]
        group_name: String,
    },
    /// Show a group and its members.
    GetGroup {
        /// Group name.
        #[arg(long)]
        group_name: String,
    },
    /// List groups.
    ListGroups {
        /// List only entries whose path starts with this prefix.
        #[arg(long)]
        path_prefix: Option<String>,
    },
    /// Change a group's name or path.
    UpdateGroup {
        /// Group name.
        #[arg(long)]
        group_name: String,
        /// New path.
        #[arg(long)]
        new_path: Option<String>,
        /// New group name.
        #[arg(long)]
        new_group_name: Option<String>,
    },
    /// Delete a group.
    DeleteGroup {
        /// Group name.
        #[arg(long)]
        group_name: String,
    },
    /// Add a user to a group.
    AddUserToGroup {
        /// Group name.
        #[arg(long)]
        group_name: String,
        /// User name.
        #[arg(long)]
        user_name: String,
    },
    /// Remove a user from a group.
    RemoveUserFromGroup {
        /// Group name.
        #[arg(long)]
        group_name: String,
        /// User name.
        #[arg(long)]
        user_name: String,
    },
    /// List a user's groups.
    ListGroupsForUser {
        /// User name.
        #[arg(long)]
        user_name: String,
    },
}

/// Role commands.
#[derive(Debug, Subcommand)]
pub enum RoleCommand {
    /// Create a role.
    CreateRole {
        /// Path, such as `/team/` [default: /].
        #[arg(long)]
        path: Option<String>,
        /// Role name.
        #[arg(long)]
        role_name: String,
        /// Trust policy that controls who may assume the role, as JSON or `file://PATH`.
        #[arg(long)]
        assume_role_policy_document: String,
        /// Role description.
        #[arg(long)]
        description: Option<String>,
        /// Maximum session duration in seconds, 3600 to 43200.
        #[arg(long)]
        max_session_duration: Option<i64>,
        /// Name or ARN of the managed policy to use as the permissions boundary.
        #[arg(long)]
        permissions_boundary: Option<String>,
        /// Tag to set (repeatable).
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
    },
    /// Show a role.
    GetRole {
        /// Role name.
        #[arg(long)]
        role_name: String,
    },
    /// List roles.
    ListRoles {
        /// List only entries whose path starts with this prefix.
        #[arg(long)]
        path_prefix: Option<String>,
    },
    /// Change a role's description or maximum session duration.
    UpdateRole {
        /// Role name.
        #[arg(long)]
        role_name: String,
        /// Role description.
        #[arg(long)]
        description: Option<String>,
        /// Maximum session duration in seconds, 3600 to 43200.
        #[arg(long)]
        max_session_duration: Option<i64>,
    },
    /// Change a role's description.
    UpdateRoleDescription {
        /// Role name.
        #[arg(long)]
        role_name: String,
        /// Role description.
        #[arg(long)]
        description: String,
    },
    /// Delete a role and revoke its sessions.
    ///
    /// The role must have no credentials or policies left. `conclave access remove` removes those too.
    DeleteRole {
        /// Role name.
        #[arg(long)]
        role_name: String,
    },
    /// Replace a role's trust policy.
    UpdateAssumeRolePolicy {
        /// Role name.
        #[arg(long)]
        role_name: String,
        /// Policy document, as JSON or `file://PATH`.
        #[arg(long)]
        policy_document: String,
    },
    /// Add or update a role's tags.
    TagRole {
        /// Role name.
        #[arg(long)]
        role_name: String,
        /// Tag to set (repeatable).
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
    },
    /// Remove tags from a role.
    UntagRole {
        /// Role name.
        #[arg(long)]
        role_name: String,
        /// Key of a tag to remove (repeatable).
        #[arg(long = "tag-key", value_name = "KEY", required = true)]
        tag_keys: Vec<String>,
    },
    /// List a role's tags.
    ListRoleTags {
        /// Role name.
        #[arg(long)]
        role_name: String,
    },
}

/// Client certificate commands, which have no AWS equivalent.
#[derive(Debug, Subcommand)]
pub enum CertificateCommand {
    /// Bind a client certificate to a user or role.
    ///
    /// Clients that present the certificate then authenticate as that user or role. If you specify neither, the
    /// certificate is bound to the caller. A binding accepts every certificate with the URI, so the command asks for
    /// confirmation unless the audit trail shows that the URI was never unbound.
    BindCertificate {
        /// The certificate's URI, as passed to `operator issue-client`. The certificate must have exactly one URI.
        #[arg(long)]
        certificate_uri: String,
        /// User name.
        #[arg(long, conflicts_with = "role_name")]
        user_name: Option<String>,
        /// Role name.
        #[arg(long, requires = "role_session_name")]
        role_name: Option<String>,
        /// Role session name, shown in the session's ARN and in audit records.
        #[arg(long, requires = "role_name")]
        role_session_name: Option<String>,
    },
    /// Revoke all client certificates with a URI. It can never be bound again.
    UnbindCertificate {
        /// The certificate's URI. The certificate must have exactly one URI.
        #[arg(long)]
        certificate_uri: String,
    },
    /// List client certificates and the principals they are bound to.
    ListCertificateBindings,
}

/// Policy simulation and account summary commands.
#[derive(Debug, Subcommand)]
pub enum AccountCommand {
    /// Simulate requests against the given policies.
    SimulateCustomPolicy {
        /// Policy document, as JSON or `file://PATH` (repeatable).
        #[arg(long = "policy-input", required = true)]
        policy_input_list: Vec<String>,
        /// Permissions boundary, as JSON or `file://PATH`.
        #[arg(long = "permissions-boundary-policy-input")]
        permissions_boundary_policy_input_list: Vec<String>,
        /// Action, as `service:Operation` (repeatable).
        #[arg(long = "action-name", required = true)]
        action_names: Vec<String>,
        /// Resource ARN (repeatable) [default: *].
        #[arg(long = "resource-arn")]
        resource_arns: Vec<String>,
        /// Resource policy, as JSON or `file://PATH`.
        #[arg(long)]
        resource_policy: Option<String>,
        /// ARN of the account that owns the resource.
        #[arg(long)]
        resource_owner: Option<String>,
        /// ARN of the simulated caller.
        #[arg(long)]
        caller_arn: Option<String>,
        /// Condition key and its string value (repeatable).
        #[arg(long = "context", value_name = "KEY=VALUE")]
        context: Vec<String>,
    },
    /// Simulate requests against the policies of a user, group or role.
    SimulatePrincipalPolicy {
        /// ARN of the user, group or role to simulate.
        #[arg(long)]
        policy_source_arn: String,
        /// Additional policy document, as JSON or `file://PATH` (repeatable).
        #[arg(long = "policy-input")]
        policy_input_list: Vec<String>,
        /// Permissions boundary, as JSON or `file://PATH`.
        #[arg(long = "permissions-boundary-policy-input")]
        permissions_boundary_policy_input_list: Vec<String>,
        /// Action, as `service:Operation` (repeatable).
        #[arg(long = "action-name", required = true)]
        action_names: Vec<String>,
        /// Resource ARN (repeatable) [default: *].
        #[arg(long = "resource-arn")]
        resource_arns: Vec<String>,
        /// Resource policy, as JSON or `file://PATH`.
        #[arg(long)]
        resource_policy: Option<String>,
        /// ARN of the account that owns the resource.
        #[arg(long)]
        resource_owner: Option<String>,
        /// ARN of the simulated caller.
        #[arg(long)]
        caller_arn: Option<String>,
        /// Condition key and its string value (repeatable).
        #[arg(long = "context", value_name = "KEY=VALUE")]
        context: Vec<String>,
    },
    /// Show the account's IAM entity counts.
    GetAccountSummary,
}
