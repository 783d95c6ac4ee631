//! The top-level command line. The arguments of each command are defined in `cli` and `cli-admin`.

pub(crate) mod aliases;
mod groups;
pub(crate) mod help;
#[cfg(feature = "server")]
pub(crate) mod man;
mod positionals;
#[cfg(test)]
mod reference;
#[cfg(test)]
mod released;
mod suggestions;
mod synonyms;
pub(crate) mod unavailable;

#[cfg(feature = "server")]
use std::path::PathBuf;

use clap::{Args, CommandFactory, Parser, Subcommand};
use clap_complete::Shell;
use cli::commands::access::args::AccessCommand;
#[cfg(unix)]
use cli::commands::agent::AgentArgs;
use cli::commands::alarm::args::AlarmCommand;
use cli::commands::audit::args::EventCommand;
use cli::commands::env::Syntax;
use cli::commands::export::ExportArgs;
use cli::commands::iam::args::IamCommand;
use cli::commands::iam::sessions::args::StsCommand;
use cli::commands::import::args::ImportCommand;
use cli::commands::key::args::KeyCommand;
use cli::commands::login::args::LoginArgs;
use cli::commands::policy::args::IamPolicyCommand;
use cli::commands::render::RenderArgs;
use cli::commands::rotator::args::RotatorArgs;
use cli::commands::run::RunArgs;
use cli::commands::secret::args::SecretCommand;
use cli::commands::usage::args::UsageCommand;
use cli::connection::{Connection, ConnectionOptions, HEADING};
use cli::output::Output;
#[cfg(feature = "server")]
use cli_admin::{
    account::args::AccountCommand,
    audit::TrailCommand,
    backup::args::BackupCommand,
    chaos::args::ChaosCommand,
    cluster::args::ClusterCommand,
    dev::args::DevArgs,
    install::args::{InitArgs, JoinArgs},
    operator::args::OperatorCommand,
    probe::ProbeArgs,
    provision::args::ProvisionArgs,
    restore::args::RestoreArgs,
    server::ServerArgs,
    support_bundle::SupportBundleArgs,
};
#[cfg(feature = "server")]
use key_service::pkcs11::PKCS11_HELPER;
#[cfg(feature = "server")]
use types::rotation::ROTATOR_HELPER;
use version::VERSION;

#[cfg(feature = "server")]
use crate::manual_file::ManualArgs;

/// Builds the command tree, including the synonyms of commands and the positional forms of options.
fn tree() -> clap::Command {
    let root = synonyms::add(positionals::add(Cli::command(), ""), "");
    if cfg!(feature = "server") {
        return root;
    }
    let hide_reset = |policy: clap::Command| policy.mut_subcommand("reset", |reset| reset.hide(true));
    root.mut_subcommand("key", |key| key.mut_subcommand("policy", hide_reset))
}

/// A replicated secrets store, compatible with the AWS Secrets Manager API.
#[derive(Debug, Parser)]
#[command(name = "conclave", version = VERSION, arg_required_else_help = true)]
pub(crate) struct Cli {
    /// Output format [env: CONCLAVE_OUTPUT] [default: text].
    #[arg(long, short, global = true, value_enum, help_heading = HEADING)]
    pub(crate) output: Option<Output>,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a node.
    #[cfg(feature = "server")]
    Server(ServerArgs),
    /// Run a local cluster for development and testing.
    #[cfg(feature = "server")]
    Dev(DevArgs),
    /// Test fault tolerance and check the cluster's guarantees.
    #[command(subcommand)]
    #[cfg(feature = "server")]
    Chaos(Box<ChaosCommand>),
    /// Initialize, seal and unseal a cluster, and issue certificates.
    #[command(subcommand)]
    #[cfg(feature = "server")]
    Operator(OperatorCommand),
    /// Create a cluster and its first node on this machine.
    ///
    /// Starts the systemd unit if there is one. Add the other nodes with `cluster join-token create` and `join`.
    #[cfg(feature = "server")]
    Init(Box<InitArgs>),
    /// Add this machine to a cluster, using a join token.
    ///
    /// Besides the token, the machine needs the cluster's keyfile, passphrase, shares or PKCS#11 token. The data of a
    /// former node is moved aside. If the command is interrupted, run it again with the same token.
    #[cfg(feature = "server")]
    Join(Box<JoinArgs>),
    /// Prepare a container's volume: create or join a cluster, or replace a lost node.
    ///
    /// Run it before every start of the node, as the Helm chart and the Compose file do. It waits until it can act. It
    /// creates a cluster only if both stores are empty and every peer confirms that it has no data.
    #[cfg(feature = "server")]
    Provision(Box<ProvisionArgs>),
    /// Check whether a node is ready to serve requests. Exits 1 if it is not.
    ///
    /// Needs no credentials. Use it as a container's health check.
    #[cfg(feature = "server")]
    Probe(ProbeArgs),
    /// Restore a cluster from a backup.
    ///
    /// Creates the cluster's first node. Add the other nodes with `join`.
    #[cfg(feature = "server")]
    Restore(Box<RestoreArgs>),
    /// Inspect the cluster and manage membership, upgrades and CAs.
    #[command(subcommand)]
    #[cfg(feature = "server")]
    Cluster(ClusterCommand),
    /// Create, verify and schedule backups.
    #[command(subcommand)]
    #[cfg(feature = "server")]
    Backup(BackupCommand),
    /// Collect diagnostics into an archive that you can review and send to support.
    ///
    /// The archive contains plain text, and no keys, secret values or secret names. The command works without a quorum.
    /// With `--config`, it also covers the node on this machine, even if that node is stopped.
    #[cfg(feature = "server")]
    SupportBundle(Box<SupportBundleArgs>),
    /// Read and write secrets.
    Secret(Box<Group<SecretCommand>>),
    /// Run a command with secrets in its environment.
    #[command(long_about = cli::commands::run::LONG_ABOUT)]
    Run(Box<RunArgs>),
    /// Import secrets from Vault, AWS Secrets Manager or a file.
    ///
    /// An import never changes its source. It can be interrupted and run again without creating duplicate versions.
    /// It prints the `secret undo` command that reverts its updates. Remove new secrets with `secret delete`.
    #[command(subcommand)]
    Import(Box<ImportCommand>),
    /// Print the secrets in a path as JSON or as environment variables.
    Export(Box<ExportArgs>),
    /// Render a template that contains secrets.
    ///
    /// Templates use Jinja syntax, as in `password = {{ secret("prod/db").password | json }}`.
    Render(Box<RenderArgs>),
    /// Run a local cache that serves secrets to AWS SDKs and renders files.
    ///
    /// The agent fails over between nodes, follows changes, and serves the last values during an outage. It runs until
    /// SIGINT or SIGTERM.
    #[cfg(unix)]
    Agent(Box<AgentArgs>),
    /// Manage and use KMS keys.
    Key(Box<Group<KeyCommand>>),
    /// Manage tenant accounts.
    #[cfg(feature = "server")]
    Account(Box<Group<AccountCommand>>),
    /// Search and verify the audit trail.
    #[command(subcommand)]
    Audit(AuditCommand),
    /// Manage alarms and their notifications.
    Alarm(Box<Group<AlarmCommand>>),
    /// Report usage and cost.
    #[command(subcommand)]
    Usage(UsageCommand),
    /// Manage rotators, or run one with your own program.
    Rotator(Box<RotatorArgs>),
    /// Add and remove people and services, and grant them secrets and folders.
    Access(Box<Group<AccessCommand>>),
    /// Manage users, groups, roles and policies.
    Iam(Box<Group<IamCommand>>),
    /// Explain access decisions and check policies.
    #[command(subcommand)]
    Policy(IamPolicyCommand),
    /// Get temporary credentials and show the caller's identity.
    Sts(Box<Group<StsCommand>>),
    /// Save a cluster's connection settings or start a session.
    ///
    /// Subsequent commands use the session. A session can use an MFA code, a role, or both. With `--user`, it starts from
    /// your console password, and with `--sso` from your identity provider. Neither needs a certificate or an access key.
    Login(Box<LoginArgs>),
    /// End the local session; with `--cluster`, also remove that saved cluster.
    ///
    /// A session that was started with a password or single sign-on is also revoked on all nodes.
    Logout {
        #[command(flatten)]
        connection: ConnectionOptions,
    },
    /// Print the login session's credentials for the AWS CLI and SDKs.
    ///
    /// Set `credential_process = conclave credential-process --cluster NAME` in a profile in `~/.aws/config`. The output
    /// is always JSON. Exits 2 if there is no session, or if it has expired or was revoked.
    CredentialProcess {
        #[command(flatten)]
        connection: Connection,
    },
    /// Print shell commands that point `conclave` and the AWS tools at other endpoints.
    ///
    /// Pass the output to `eval` or `Invoke-Expression`. Credentials stay as they are. To print secrets as variables, use `conclave export`.
    Env {
        /// Comma-separated client addresses. The AWS tools use the first.
        #[arg(long, value_name = "HOST:PORT,...")]
        endpoints: String,
        /// Syntax of the commands.
        #[arg(long, value_enum, default_value_t)]
        format: Syntax,
    },
    /// Open the web console, signed in with your current identity.
    ///
    /// The sign-in link works once and expires after 60 seconds.
    Console {
        /// Print the link instead of opening a browser.
        #[arg(long)]
        print: bool,
        /// Print the SHA-256 fingerprint of the console's certificate, to compare with the one shown by the browser.
        #[arg(long, conflicts_with = "print")]
        fingerprint: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Show the current identity, cluster and region.
    Whoami {
        #[command(flatten)]
        connection: Connection,
    },
    /// Write the manual as one HTML file that works offline.
    ///
    /// Needs no cluster. The packages install the same file as `/usr/share/doc/conclave/manual.html`, and the console
    /// serves it at `/manual`.
    #[cfg(feature = "server")]
    Manual(ManualArgs),
    /// Print a shell completion script.
    Completions {
        /// Shell to generate the script for.
        shell: Shell,
    },
    /// Write the man pages into a directory, for packaging.
    #[command(hide = true)]
    #[cfg(feature = "server")]
    ManPages {
        /// The output directory.
        dir: PathBuf,
    },
    /// Load a PKCS#11 library and serve the parent process over pipes.
    #[command(name = PKCS11_HELPER, hide = true)]
    #[cfg(feature = "server")]
    Pkcs11Helper,
    /// Run a rotation step, communicating with the parent process over pipes.
    #[command(name = ROTATOR_HELPER, hide = true)]
    #[cfg(feature = "server")]
    RotatorHelper,
}

// Verifying a copy of the trail needs a node's keys, so those commands are in `cli-admin`.
#[derive(Debug, Subcommand)]
pub(crate) enum AuditCommand {
    #[command(flatten)]
    Events(Box<EventCommand>),
    #[command(flatten)]
    #[cfg(feature = "server")]
    Trail(TrailCommand),
}

/// A group whose commands all contact a cluster, and therefore share its connection options.
#[derive(Debug, Args)]
pub(crate) struct Group<C: Subcommand> {
    #[command(subcommand)]
    pub(crate) command: C,
    #[command(flatten)]
    pub(crate) connection: Connection,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cli_definition_is_valid() {
        tree().debug_assert();
    }

    #[test]
    fn subject_may_start_with_a_hyphen() {
        let line = "conclave iam revoke-sessions --subject -Abc --provider arn:aws:iam::123456789012:oidc-provider/id";
        let matches = help::command().try_get_matches_from(line.split(' ')).unwrap();
        let revoke = matches.subcommand_matches("iam").unwrap().subcommand_matches("revoke-sessions").unwrap();
        assert_eq!(revoke.get_one::<String>("subject").unwrap(), "-Abc");
    }
}
