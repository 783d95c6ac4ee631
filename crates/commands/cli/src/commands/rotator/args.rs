//! Arguments of `conclave rotator`.

use std::path::PathBuf;

use clap::builder::PossibleValuesParser;
use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use types::TlsMode;

use super::update::RotatorChanges;

#[derive(Debug, Subcommand)]
pub enum RotatorCommand {
    /// Register a rotator and print the ARN that secrets use to refer to it.
    Create {
        /// Rotator name: letters, digits, hyphens and underscores.
        name: String,
        #[command(flatten)]
        rotator: Box<NewRotator>,
        /// Tenant account that the rotator serves [default: the caller's account].
        #[arg(long, value_name = "ID")]
        account: Option<String>,
    },
    /// Change a rotator's settings.
    ///
    /// Omitted options keep their values. A repeatable option replaces the whole list, and an empty value clears it.
    Update {
        /// Rotator name.
        name: String,
        #[command(flatten)]
        changes: Box<RotatorChanges>,
        /// Tenant account that the rotator serves [default: the caller's account].
        #[arg(long, value_name = "ID")]
        account: Option<String>,
    },
    /// List the rotators in the region.
    List {
        /// List the rotators for this tenant account [default: the caller's account].
        #[arg(long, value_name = "ID")]
        account: Option<String>,
    },
    /// Test a secret's current value with a rotator.
    ///
    /// Exits 1 if the test fails. Changes nothing: to update the secret's rotation status, use `secret rotation
    /// --dry-run --wait`.
    Test {
        /// Rotator name.
        name: String,
        /// Secret name or ARN.
        secret_id: String,
    },
    /// Delete a rotator.
    ///
    /// Secrets that use it are no longer rotated. If there are any, the command asks first.
    Delete {
        /// Rotator name.
        name: String,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
        /// Tenant account that the rotator serves [default: the caller's account].
        #[arg(long, value_name = "ID")]
        account: Option<String>,
    },
}

/// Rotator type and access restrictions.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("kind").required(true))]
pub struct NewRotator {
    /// URL of an AWS Lambda rotation function. The function can run in its own container, in the Lambda Runtime
    /// Interface Emulator or on a Lambda-compatible server.
    #[arg(long, value_name = "URL", group = "kind")]
    pub(crate) lambda_url: Option<String>,
    /// URL of a gRPC service that implements `conclave.rotator.v1`.
    #[arg(long, value_name = "URL", group = "kind")]
    pub(crate) grpc_url: Option<String>,
    /// Database engine whose built-in rotator to use.
    #[arg(long, value_enum, value_name = "DATABASE", group = "kind")]
    pub(crate) builtin: Option<BuiltInDatabase>,
    /// Host that the rotator may connect to, as it appears in the secret (repeatable). A wildcard such as
    /// `*.db.internal` matches any host with that suffix.
    #[arg(long = "allow-host", value_name = "H", requires = "builtin")]
    pub(crate) allow_hosts: Vec<String>,
    /// Address range that the rotator may connect to, such as 10.1.0.0/16 (repeatable).
    #[arg(long = "allow-cidr", value_name = "C", requires = "builtin")]
    pub(crate) allow_cidrs: Vec<String>,
    /// User whose password the rotator may change; `*` is a wildcard (repeatable).
    #[arg(long = "allow-user", value_name = "U", requires = "builtin")]
    pub(crate) allow_users: Vec<String>,
    /// ARN of a secret that the rotator may use to change other users' passwords (repeatable).
    #[arg(long = "master-secret", value_name = "ARN", requires = "builtin")]
    pub(crate) master_secrets: Vec<String>,
    /// CA certificates for verifying the remote server (PEM) [default: the system trust store].
    #[arg(long, value_name = "FILE")]
    pub(crate) rotator_ca: Option<PathBuf>,
    /// Minimum TLS mode; a secret can require a stricter one with `sslmode` [default: verify-full if --rotator-ca is
    /// set; otherwise the secret's `sslmode`, or prefer if the secret has none].
    #[arg(long, value_name = "MODE", requires = "builtin", value_parser = PossibleValuesParser::new(TlsMode::ALL.map(TlsMode::name)))]
    pub(crate) tls_mode: Option<String>,
    /// Timeout for each rotation step, in seconds [default: 30].
    #[arg(long, value_name = "SECONDS")]
    pub(crate) timeout: Option<u64>,
    /// Maximum number of concurrent rotation steps [default: 16, or 1 with --lambda-url].
    #[arg(long, value_name = "N")]
    pub(crate) at_once: Option<u32>,
}

/// Databases that have a built-in rotator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum BuiltInDatabase {
    /// PostgreSQL and Redshift.
    Postgres,
    /// MySQL and MariaDB.
    Mysql,
    /// MongoDB and DocumentDB.
    Mongodb,
}

impl BuiltInDatabase {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Postgres => "postgres",
            Self::Mysql => "mysql",
            Self::Mongodb => "mongodb",
        }
    }
}
