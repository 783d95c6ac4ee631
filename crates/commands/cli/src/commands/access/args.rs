//! The arguments of `conclave access`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args, Subcommand};

use crate::commands::iam::sessions::args::KeyArgs;
use crate::values::{parse_duration, parse_provider_arn};

#[derive(Debug, Subcommand)]
pub enum AccessCommand {
    /// Create a user for a person, and print a one-time password and a login command.
    AddPerson(PersonArgs),
    /// Create an identity for a service or a CI job, and write or print its settings.
    ///
    /// With --out, the service gets an access key or a client certificate. With --issuer, it authenticates with OIDC
    /// tokens and has no stored credential. It can read nothing until you run `conclave access grant`.
    AddService(ServiceArgs),
    /// Let a user, group or role read secrets or folders, in all regions.
    Grant {
        /// Secret name, or a folder with a trailing slash.
        #[arg(required = true, value_name = "PATH")]
        paths: Vec<String>,
        /// User, group or role. If the name is ambiguous, write user/NAME, group/NAME or role/NAME.
        #[arg(long, value_name = "NAME")]
        to: String,
        /// Also allow creating, changing, rolling back, recoverable deletion, restoring and setting the expiry date.
        #[arg(long)]
        write: bool,
        /// End the grant after this time, such as 2h or 7d. Repeat the command to extend it. It never shortens a grant.
        #[arg(long = "for", value_name = "DURATION", value_parser = parse_duration)]
        duration: Option<Duration>,
    },
    /// Revoke all grants of a path, or only some.
    ///
    /// If access remains through another grant, a group, a role or a policy, exits 1 and prints the commands that end it.
    Revoke {
        /// Secret name or folder, as it was granted.
        #[arg(required = true, value_name = "PATH")]
        paths: Vec<String>,
        /// User, group or role. If the name is ambiguous, write user/NAME, group/NAME or role/NAME.
        #[arg(long, value_name = "NAME")]
        from: String,
        #[command(flatten)]
        only: GrantSelection,
    },
    /// List all grants, or who can read or change a path through any policy.
    List {
        /// Secret name, or a folder with a trailing slash.
        path: Option<String>,
    },
    /// Remove a person, service or group, and list the secrets to change.
    ///
    /// Revokes all sessions of a user or role, and deletes it. The list has the secrets of which it knows a key that is
    /// unchanged, or a password that the database still accepts, in any region. Those that have been replaced or deleted
    /// since are listed for review. Removing a group revokes no session.
    ///
    /// For a person who uses single sign-on, pass --provider and --subject, and disable the person at the provider too.
    /// The command can be interrupted and repeated, also to see the lists again. It exits 6 if they may be incomplete, and
    /// 1 if a group's members still have role sessions.
    Remove(RemoveArgs),
}

#[derive(Debug, Args)]
pub struct GrantSelection {
    /// Revoke only read grants.
    #[arg(long, conflicts_with = "write")]
    pub(super) read: bool,
    /// Revoke only write grants.
    #[arg(long)]
    pub(super) write: bool,
    /// Revoke only grants that were made with --for.
    #[arg(long, conflicts_with = "permanent")]
    pub(super) temporary: bool,
    /// Revoke only grants that were made without --for.
    #[arg(long)]
    pub(super) permanent: bool,
}

#[derive(Debug, Args)]
pub struct RemoveArgs {
    /// User, group or role. If the name is ambiguous, write user/NAME, group/NAME or role/NAME.
    #[arg(required_unless_present_any = ["provider", "subject"], conflicts_with_all = ["provider", "subject"])]
    pub(super) name: Option<String>,
    /// ARN of the OIDC provider that authenticates the person.
    #[arg(long, value_name = "PROVIDER", requires = "subject", value_parser = parse_provider_arn)]
    pub(super) provider: Option<String>,
    /// The `sub` claim of the person's tokens. `conclave access remove NAME` shows it.
    #[arg(long, value_name = "SUBJECT", requires = "provider", value_parser = NonEmptyStringValueParser::new())]
    #[arg(allow_hyphen_values = true)]
    pub(super) subject: Option<String>,
    /// Do not ask for confirmation. Required to delete an identity without a terminal.
    #[arg(long)]
    pub(super) yes: bool,
}

#[derive(Debug, Args)]
pub struct PersonArgs {
    /// User name.
    pub(super) name: String,
    /// Group to join, which is created if necessary (repeatable).
    #[arg(long = "group", value_name = "NAME")]
    pub(super) groups: Vec<String>,
    /// Let the person operate the cluster and search the audit trail of all accounts, but never read a secret's value.
    #[arg(long)]
    pub(super) operator: bool,
    /// Also issue a client certificate from this operator directory. Unlike a login, it works without a quorum.
    #[arg(long, value_name = "DIR")]
    pub(super) operator_dir: Option<PathBuf>,
    /// New or empty directory for that certificate [default: the person's name].
    #[arg(long, value_name = "DIR", requires = "operator_dir")]
    pub(super) out: Option<PathBuf>,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("credential").args(["out", "issuer"]).required(true).multiple(true)))]
#[command(group(ArgGroup::new("token").args(["subject", "audience", "jwks", "jwks_url", "authorities"]).multiple(true).requires("issuer")))]
pub struct ServiceArgs {
    /// Name of the new user or, with --issuer, role.
    pub(super) name: String,
    /// New or empty directory for `env` and `ca.pem`.
    #[arg(long, value_name = "DIR")]
    pub(super) out: Option<PathBuf>,
    /// Absolute path of that directory on the service's machine [default: where it is now].
    #[arg(long, value_name = "PATH")]
    pub(super) installed_at: Option<PathBuf>,
    /// Issue a client certificate from this operator directory instead of an access key. AWS SDKs cannot use it.
    #[arg(long, value_name = "DIR", conflicts_with = "issuer")]
    pub(super) operator_dir: Option<PathBuf>,
    /// Issuer URL of the job's OIDC tokens. It is registered as an identity provider, unless one has the same issuer and keys.
    #[arg(long, value_name = "URL", requires = "subject")]
    pub(super) issuer: Option<String>,
    /// The `sub` claim of the job's tokens, in which `*` matches any text after the owner's name (repeatable).
    #[arg(long, value_name = "SUBJECT")]
    pub(super) subject: Vec<String>,
    /// The `aud` claim of the job's tokens. An existing provider must have it as a client ID.
    #[arg(long, value_name = "AUDIENCE", default_value = "conclave")]
    pub(super) audience: String,
    #[command(flatten)]
    pub(super) keys: KeyArgs,
}
