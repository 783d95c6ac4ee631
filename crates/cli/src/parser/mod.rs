//! The top-level command line. The arguments of each command are defined in [`crate::commands`].

pub(crate) mod aliases;
mod groups;
pub(crate) mod help;
pub(crate) mod man;
#[cfg(test)]
mod reference;
pub(crate) mod values;

use std::path::PathBuf;

use clap::{Parser, Subcommand};
use clap_complete::Shell;
use key_service::pkcs11::PKCS11_HELPER;
use types::rotation::ROTATOR_HELPER;
use version::VERSION;

use crate::commands::account::args::AccountCommand;
use crate::commands::audit::args::AuditCommand;
use crate::commands::backup::args::BackupCommand;
use crate::commands::cluster::args::ClusterCommand;
use crate::commands::dev::DevArgs;
use crate::commands::iam::args::IamCommand;
use crate::commands::iam::sessions::args::StsCommand;
use crate::commands::key::args::KeyCommand;
use crate::commands::login::args::LoginArgs;
use crate::commands::operator::args::OperatorCommand;
use crate::commands::policy::args::IamPolicyCommand;
use crate::commands::restore::RestoreArgs;
use crate::commands::rotator::args::RotatorCommand;
use crate::commands::secret::args::SecretCommand;
use crate::commands::server::ServerArgs;
use crate::commands::usage::args::UsageCommand;
use crate::connection::{Connection, ConnectionOptions, HEADING};
use crate::output::Output;

/// A replicated secrets store that speaks the AWS Secrets Manager API.
#[derive(Debug, Parser)]
#[command(name = "conclave", version = VERSION, arg_required_else_help = true)]
pub(crate) struct Cli {
    /// The form of the answer [env: CONCLAVE_OUTPUT] [default: text].
    #[arg(long, short, global = true, value_enum, help_heading = HEADING)]
    pub(crate) output: Option<Output>,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Runs one node.
    Server(ServerArgs),
    /// Runs a whole cluster on this machine, for development and tests.
    Dev(DevArgs),
    /// Makes a new cluster's keys and certificates.
    #[command(subcommand)]
    Operator(OperatorCommand),
    /// Restores a cluster from a backup: makes the first node, to which others are added.
    Restore(Box<RestoreArgs>),
    /// Looks at a cluster and changes its members.
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Makes backups of a cluster, and looks after them.
    #[command(subcommand)]
    Backup(BackupCommand),
    /// Reads and writes secrets.
    #[command(subcommand)]
    Secret(SecretCommand),
    /// Makes and uses keys.
    #[command(subcommand)]
    Key(KeyCommand),
    /// Administers the accounts of tenants.
    #[command(subcommand)]
    Account(AccountCommand),
    /// Finds events in the audit trail, and proves it: who has asked for what, and what came of it.
    #[command(subcommand)]
    Audit(AuditCommand),
    /// Reports usage and its cost.
    #[command(subcommand)]
    Usage(UsageCommand),
    /// Registers the rotators that change passwords, and the hosts and users that they may use.
    #[command(subcommand)]
    Rotator(RotatorCommand),
    /// Administers users, groups, roles and their policies.
    #[command(subcommand)]
    Iam(Box<IamCommand>),
    /// Explains decisions, and finds faults in policies.
    #[command(subcommand)]
    Policy(IamPolicyCommand),
    /// Begins sessions, and tells who the caller is.
    #[command(subcommand)]
    Sts(Box<StsCommand>),
    /// Remembers a cluster, or begins a session for the commands that follow: with an MFA code, of a role, or both.
    Login(Box<LoginArgs>),
    /// Forgets the session, and the cluster that `--cluster` names.
    Logout {
        #[command(flatten)]
        connection: ConnectionOptions,
    },
    /// Opens the web console in a browser, signed in as the sender of the commands.
    ///
    /// The link is good once, for 60 seconds.
    Console {
        /// Prints the link and opens no browser.
        #[arg(long)]
        print: bool,
        /// Prints the SHA-256 of the console's certificate, to compare with what the browser shows.
        #[arg(long, conflicts_with = "print")]
        fingerprint: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Tells who the commands are sent by, and to which cluster and region.
    Whoami {
        #[command(flatten)]
        connection: Connection,
    },
    /// Prints the completions of a shell.
    Completions {
        /// The shell.
        shell: Shell,
    },
    /// Write the man pages into a directory, for packaging.
    #[command(hide = true)]
    ManPages {
        /// The output directory.
        dir: PathBuf,
    },
    /// Loads the library of a token for the process that has started it, and answers on its pipes.
    #[command(name = PKCS11_HELPER, hide = true)]
    Pkcs11Helper,
    /// Carries out a step of a rotation for the process that has started it, and asks that process on its pipes.
    #[command(name = ROTATOR_HELPER, hide = true)]
    RotatorHelper,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }
}
