//! `conclave iam`: the operations of AWS IAM, by the names that they have in the AWS CLI.

mod policies;

use clap::Subcommand;

use super::sessions::args::{MfaCommand, OidcProviderCommand, RevokeArgs};
use crate::connection::Connection;

pub(crate) use self::policies::{AttachmentCommand, InlinePolicyCommand, ManagedPolicyCommand};

#[derive(Debug, Subcommand)]
pub(crate) enum IamCommand {
    #[command(flatten)]
    Users(UserCommand),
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
    /// Ends all sessions of a role or a user that have begun, on every node at once.
    RevokeSessions(RevokeArgs),
    /// MFA devices.
    #[command(subcommand)]
    Mfa(MfaCommand),
    /// Identity providers, whose tokens roles can be assumed with.
    #[command(subcommand)]
    OidcProvider(OidcProviderCommand),
}

/// Users and their access keys.
#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Makes a user.
    CreateUser {
        /// Path, such as `/team/`; `/` when absent.
        #[arg(long)]
        path: Option<String>,
        /// The user.
        #[arg(long)]
        user_name: String,
        /// The ARN of a managed policy that bounds what it may do.
        #[arg(long)]
        permissions_boundary: Option<String>,
        /// A tag; may be given several times.
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows a user.
    GetUser {
        /// The user; the caller when absent.
        #[arg(long)]
        user_name: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists users.
    ListUsers {
        /// Lists only entries whose path begins with this.
        #[arg(long)]
        path_prefix: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Gives a user another name or path.
    UpdateUser {
        /// The user.
        #[arg(long)]
        user_name: String,
        /// New path.
        #[arg(long)]
        new_path: Option<String>,
        /// New name of the user.
        #[arg(long)]
        new_user_name: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Deletes a user.
    DeleteUser {
        /// The user.
        #[arg(long)]
        user_name: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Sets tags of a user.
    TagUser {
        /// The user.
        #[arg(long)]
        user_name: String,
        /// A tag; may be given several times.
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Removes tags of a user.
    UntagUser {
        /// The user.
        #[arg(long)]
        user_name: String,
        /// The key of a tag that goes; may be given several times.
        #[arg(long = "tag-key", value_name = "KEY", required = true)]
        tag_keys: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the tags of a user.
    ListUserTags {
        /// The user.
        #[arg(long)]
        user_name: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Makes an access key.
    CreateAccessKey {
        /// The user; the caller when absent.
        #[arg(long)]
        user_name: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the access keys of a user.
    ListAccessKeys {
        /// The user; the caller when absent.
        #[arg(long)]
        user_name: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Switches an access key on or off.
    UpdateAccessKey {
        /// The user; the caller when absent.
        #[arg(long)]
        user_name: Option<String>,
        /// The access key.
        #[arg(long)]
        access_key_id: String,
        /// `Active` or `Inactive`.
        #[arg(long)]
        status: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Deletes an access key.
    DeleteAccessKey {
        /// The user; the caller when absent.
        #[arg(long)]
        user_name: Option<String>,
        /// The access key.
        #[arg(long)]
        access_key_id: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows when an access key was last used.
    GetAccessKeyLastUsed {
        /// The access key.
        #[arg(long)]
        access_key_id: String,
        #[command(flatten)]
        connection: Connection,
    },
}

/// Groups.
#[derive(Debug, Subcommand)]
pub(crate) enum GroupCommand {
    /// Makes a group.
    CreateGroup {
        /// Path, such as `/team/`; `/` when absent.
        #[arg(long)]
        path: Option<String>,
        /// The group.
        #[arg(long)]
        group_name: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows a group and who is in it.
    GetGroup {
        /// The group.
        #[arg(long)]
        group_name: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists groups.
    ListGroups {
        /// Lists only entries whose path begins with this.
        #[arg(long)]
        path_prefix: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Gives a group another name or path.
    UpdateGroup {
        /// The group.
        #[arg(long)]
        group_name: String,
        /// New path.
        #[arg(long)]
        new_path: Option<String>,
        /// New name of the group.
        #[arg(long)]
        new_group_name: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Deletes a group.
    DeleteGroup {
        /// The group.
        #[arg(long)]
        group_name: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Puts a user into a group.
    AddUserToGroup {
        /// The group.
        #[arg(long)]
        group_name: String,
        /// The user.
        #[arg(long)]
        user_name: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Takes a user out of a group.
    RemoveUserFromGroup {
        /// The group.
        #[arg(long)]
        group_name: String,
        /// The user.
        #[arg(long)]
        user_name: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the groups that a user is in.
    ListGroupsForUser {
        /// The user.
        #[arg(long)]
        user_name: String,
        #[command(flatten)]
        connection: Connection,
    },
}

/// Roles.
#[derive(Debug, Subcommand)]
pub(crate) enum RoleCommand {
    /// Makes a role.
    CreateRole {
        /// Path, such as `/team/`; `/` when absent.
        #[arg(long)]
        path: Option<String>,
        /// The role.
        #[arg(long)]
        role_name: String,
        /// Trust policy of the role, which says who may use it: JSON, or `file://` and the path of a file.
        #[arg(long)]
        assume_role_policy_document: String,
        /// Description.
        #[arg(long)]
        description: Option<String>,
        /// Seconds, 3,600 to 43,200.
        #[arg(long)]
        max_session_duration: Option<i64>,
        /// The ARN of a managed policy that bounds what it may do.
        #[arg(long)]
        permissions_boundary: Option<String>,
        /// A tag; may be given several times.
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows a role.
    GetRole {
        /// The role.
        #[arg(long)]
        role_name: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists roles.
    ListRoles {
        /// Lists only entries whose path begins with this.
        #[arg(long)]
        path_prefix: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Changes the description or the longest session of a role.
    UpdateRole {
        /// The role.
        #[arg(long)]
        role_name: String,
        /// Description.
        #[arg(long)]
        description: Option<String>,
        /// Seconds, 3,600 to 43,200.
        #[arg(long)]
        max_session_duration: Option<i64>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Describes a role anew.
    UpdateRoleDescription {
        /// The role.
        #[arg(long)]
        role_name: String,
        /// Description.
        #[arg(long)]
        description: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Deletes a role.
    DeleteRole {
        /// The role.
        #[arg(long)]
        role_name: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Changes who may use a role.
    UpdateAssumeRolePolicy {
        /// The role.
        #[arg(long)]
        role_name: String,
        /// The policy, as JSON, or `file://` and the path of it.
        #[arg(long)]
        policy_document: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Sets tags of a role.
    TagRole {
        /// The role.
        #[arg(long)]
        role_name: String,
        /// A tag; may be given several times.
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Removes tags of a role.
    UntagRole {
        /// The role.
        #[arg(long)]
        role_name: String,
        /// The key of a tag that goes; may be given several times.
        #[arg(long = "tag-key", value_name = "KEY", required = true)]
        tag_keys: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the tags of a role.
    ListRoleTags {
        /// The role.
        #[arg(long)]
        role_name: String,
        #[command(flatten)]
        connection: Connection,
    },
}

/// Client certificates, which AWS does not know.
#[derive(Debug, Subcommand)]
pub(crate) enum CertificateCommand {
    /// Lets a client certificate authenticate a user or a role; the caller, if neither is named.
    BindCertificate {
        /// The one URI in the certificate, as `operator issue-client` has put it there.
        #[arg(long)]
        certificate_uri: String,
        /// The user.
        #[arg(long, conflicts_with = "role_name")]
        user_name: Option<String>,
        /// The role.
        #[arg(long, requires = "role_session_name")]
        role_name: Option<String>,
        /// Name of the role's session, in its ARN and in records.
        #[arg(long, requires = "role_name")]
        role_session_name: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Takes the binding of a client certificate away.
    UnbindCertificate {
        /// The one URI in the certificate.
        #[arg(long)]
        certificate_uri: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists client certificates and the principals that they authenticate.
    ListCertificateBindings {
        #[command(flatten)]
        connection: Connection,
    },
}

/// Simulations, and what the account has.
#[derive(Debug, Subcommand)]
pub(crate) enum AccountCommand {
    /// Tells what policies would decide.
    SimulateCustomPolicy {
        /// A policy, as JSON, or `file://` and the path of it; may be given several times.
        #[arg(long = "policy-input", required = true)]
        policy_input_list: Vec<String>,
        /// A policy that bounds them, as JSON, or `file://` and the path of it.
        #[arg(long = "permissions-boundary-policy-input")]
        permissions_boundary_policy_input_list: Vec<String>,
        /// Action, `service:Operation`; may be given several times.
        #[arg(long = "action-name", required = true)]
        action_names: Vec<String>,
        /// On what [default: *]; may be given several times.
        #[arg(long = "resource-arn")]
        resource_arns: Vec<String>,
        /// The policy of the resource, as JSON, or `file://` and the path of it.
        #[arg(long)]
        resource_policy: Option<String>,
        /// The account that the resource is of, by its ARN.
        #[arg(long)]
        resource_owner: Option<String>,
        /// Caller of the simulated request, by ARN.
        #[arg(long)]
        caller_arn: Option<String>,
        /// A key of conditions and its value, a string; may be given several times.
        #[arg(long = "context", value_name = "KEY=VALUE")]
        context: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Simulates decisions by the policies of a user, a group or a role.
    SimulatePrincipalPolicy {
        /// User, group or role whose policies are simulated.
        #[arg(long)]
        policy_source_arn: String,
        /// A policy, as JSON, or `file://` and the path of it; may be given several times.
        #[arg(long = "policy-input")]
        policy_input_list: Vec<String>,
        /// A policy that bounds them, as JSON, or `file://` and the path of it.
        #[arg(long = "permissions-boundary-policy-input")]
        permissions_boundary_policy_input_list: Vec<String>,
        /// Action, `service:Operation`; may be given several times.
        #[arg(long = "action-name", required = true)]
        action_names: Vec<String>,
        /// On what [default: *]; may be given several times.
        #[arg(long = "resource-arn")]
        resource_arns: Vec<String>,
        /// The policy of the resource, as JSON, or `file://` and the path of it.
        #[arg(long)]
        resource_policy: Option<String>,
        /// The account that the resource is of, by its ARN.
        #[arg(long)]
        resource_owner: Option<String>,
        /// Caller of the simulated request, by ARN.
        #[arg(long)]
        caller_arn: Option<String>,
        /// A key of conditions and its value, a string; may be given several times.
        #[arg(long = "context", value_name = "KEY=VALUE")]
        context: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Counts what an account has.
    GetAccountSummary {
        #[command(flatten)]
        connection: Connection,
    },
}
