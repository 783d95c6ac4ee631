//! `conclave rotator`.

use std::path::PathBuf;

use clap::builder::PossibleValuesParser;
use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use types::TlsMode;

use crate::connection::Connection;

#[derive(Debug, Subcommand)]
pub(crate) enum RotatorCommand {
    /// Registers a rotator, and prints the ARN by which secrets name it.
    Create {
        /// The name: letters, digits, hyphens and underscores.
        name: String,
        #[command(flatten)]
        rotator: Box<NewRotator>,
        /// The tenant whose secrets it is for [default: the caller's own account].
        #[arg(long, value_name = "ID")]
        account: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the rotators of the region.
    List {
        /// The tenant whose secrets they are for [default: the caller's own account].
        #[arg(long, value_name = "ID")]
        account: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Has a rotator try the current value of a secret. Nothing is changed; status 1 says that it has failed.
    Test {
        /// The name.
        name: String,
        /// The secret, by name or ARN.
        secret_id: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Takes a rotator off the list. Secrets that name it are rotated no more.
    Delete {
        /// The name.
        name: String,
        /// The tenant whose secrets it is for [default: the caller's own account].
        #[arg(long, value_name = "ID")]
        account: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
}

/// The kind of rotator, and its reach.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("kind").required(true))]
pub(crate) struct NewRotator {
    /// A function written for AWS Lambda: its container, the runtime interface emulator, or a server like Lambda.
    #[arg(long, value_name = "URL", group = "kind")]
    pub(crate) lambda_url: Option<String>,
    /// A service that speaks `conclave.rotator.v1`.
    #[arg(long, value_name = "URL", group = "kind")]
    pub(crate) grpc_url: Option<String>,
    /// Conclave itself, in these databases.
    #[arg(long, value_enum, value_name = "DATABASE", group = "kind")]
    pub(crate) builtin: Option<BuiltInDatabase>,
    /// A host that it may connect to, as it stands in secrets; `*.db.internal` for all that end like that.
    #[arg(long = "allow-host", value_name = "H", requires = "builtin")]
    pub(crate) allow_hosts: Vec<String>,
    /// The same by address, as in 10.1.0.0/16.
    #[arg(long = "allow-cidr", value_name = "C", requires = "builtin")]
    pub(crate) allow_cidrs: Vec<String>,
    /// A user whose password it may change; `*` stands for any characters.
    #[arg(long = "allow-user", value_name = "U", requires = "builtin")]
    pub(crate) allow_users: Vec<String>,
    /// The ARN of a secret with which it may change other users.
    #[arg(long = "master-secret", value_name = "ARN", requires = "builtin")]
    pub(crate) master_secrets: Vec<String>,
    /// The authorities of the other side's certificate, PEM [default: the system's].
    #[arg(long, value_name = "FILE")]
    pub(crate) rotator_ca: Option<PathBuf>,
    /// The least protection of its connections; a secret can ask for more, by `sslmode` [default: verify-full with
    /// --rotator-ca, else what the secret says, else prefer].
    #[arg(long, value_name = "MODE", requires = "builtin", value_parser = PossibleValuesParser::new(TlsMode::ALL.map(TlsMode::name)))]
    pub(crate) tls_mode: Option<String>,
    /// Seconds that a step may take [default: 30].
    #[arg(long, value_name = "SECONDS")]
    pub(crate) timeout: Option<u64>,
    /// Steps that it carries out at once [default: 16, and 1 with --lambda-url].
    #[arg(long, value_name = "N")]
    pub(crate) at_once: Option<u32>,
}

/// The databases that Conclave knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum BuiltInDatabase {
    /// PostgreSQL, and Redshift, which speaks its protocol.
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
