//! Arguments of `conclave rotator`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::PossibleValuesParser;
use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use types::TlsMode;

use super::generator::GeneratorArgs;
use super::update::RotatorChanges;
use crate::connection::ConnectionOptions;

/// The options of the rotator types that connect to nothing.
const UNCONNECTED: [&str; 2] = ["worker", "generate"];

#[derive(Debug, Args)]
pub struct RotatorArgs {
    #[command(subcommand)]
    pub(super) command: RotatorCommand,
    #[command(flatten)]
    pub(super) connection: ConnectionOptions,
}

#[derive(Debug, Subcommand)]
pub(super) enum RotatorCommand {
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
    /// Run a rotator's steps with your own program, until stopped.
    ///
    /// Run this as the identity that `rotator create --worker` names. The program's last argument is the step. Its
    /// standard input is JSON with `name`, `version_id` and the values `current`, `pending` and `previous`, where they
    /// exist. `create` prints the new value, `set` applies `pending`, `test` uses it, and `retire` revokes `previous`.
    ///
    /// Steps can repeat. A non-zero exit fails the step, with the last line of standard error as its message.
    Serve {
        /// Rotator name.
        name: String,
        /// Program to run, and its arguments.
        #[arg(last = true, required = true, value_name = "PROGRAM")]
        program: Vec<OsString>,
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
#[command(group = ArgGroup::new("kind").required(true).arg("generate"))]
pub(super) struct NewRotator {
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
    /// User or role that runs the steps with `conclave rotator serve`.
    #[arg(long, value_name = "NAME", group = "kind")]
    pub(crate) worker: Option<String>,
    #[command(flatten)]
    pub(crate) generator: GeneratorArgs,
    /// Host that the rotator may connect to, as it appears in the secret (repeatable). A wildcard such as
    /// `*.db.internal` matches any host with that suffix.
    #[arg(long = "allow-host", value_name = "H", requires = "builtin", conflicts_with_all = UNCONNECTED)]
    pub(crate) allow_hosts: Vec<String>,
    /// Address range that the rotator may connect to, such as 10.1.0.0/16 (repeatable).
    #[arg(long = "allow-cidr", value_name = "C", requires = "builtin", conflicts_with_all = UNCONNECTED)]
    pub(crate) allow_cidrs: Vec<String>,
    /// User whose password the rotator may change; `*` is a wildcard (repeatable).
    #[arg(long = "allow-user", value_name = "U", requires = "builtin", conflicts_with_all = UNCONNECTED)]
    pub(crate) allow_users: Vec<String>,
    /// ARN of a secret that the rotator may use to change other users' passwords (repeatable).
    #[arg(long = "master-secret", value_name = "ARN", requires = "builtin", conflicts_with_all = UNCONNECTED)]
    pub(crate) master_secrets: Vec<String>,
    /// CA certificates for verifying the remote server (PEM) [default: the system trust store].
    #[arg(long, value_name = "FILE", conflicts_with_all = UNCONNECTED)]
    pub(crate) rotator_ca: Option<PathBuf>,
    /// Minimum TLS mode; a secret can require a stricter one with `sslmode` [default: verify-full if --rotator-ca is
    /// set, and for Redis; otherwise the secret's `sslmode`, or prefer if the secret has none].
    #[arg(long, value_name = "MODE", requires = "builtin", conflicts_with_all = UNCONNECTED)]
    #[arg(value_parser = PossibleValuesParser::new(TlsMode::ALL.map(TlsMode::name)))]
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
    /// Redis and Valkey.
    Redis,
}

impl BuiltInDatabase {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Postgres => "postgres",
            Self::Mysql => "mysql",
            Self::Mongodb => "mongodb",
            Self::Redis => "redis",
        }
    }
}
