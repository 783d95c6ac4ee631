//! The command line.

pub(crate) mod aliases;
pub(crate) mod help;

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use clap_complete::Shell;
use key_service::pkcs11::PKCS11_HELPER;
use state::{Level, Levels};
use types::rotation::ROTATOR_HELPER;
use version::VERSION;

use crate::commands::account::args::AccountCommand;
use crate::commands::audit::args::AuditCommand;
use crate::commands::backup::args::BackupCommand;
use crate::commands::cluster::certificates_args::{AuthorityCommand, ClientCaCommand};
use crate::commands::iam::args::IamCommand;
use crate::commands::iam::sessions::args::{LoginArgs, StsCommand};
use crate::commands::key::args::KeyCommand;
use crate::commands::policy::args::IamPolicyCommand;
use crate::commands::restore::RestoreArgs;
use crate::commands::rotator::args::RotatorCommand;
use crate::commands::seal::args::{LiveCommand, PassphraseArgs, ProviderChoice, TokenArgs};
use crate::commands::secret::args::SecretCommand;
use crate::commands::usage::args::UsageCommand;
use crate::connection::{Connection, ConnectionOptions, HEADING};
use crate::output::Output;

/// The variable that `dev` takes the root access key's secret from.
pub const DEV_SECRET_ACCESS_KEY: &str = "CONCLAVE_DEV_SECRET_ACCESS_KEY";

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
    /// Loads the library of a token for the process that has started it, and answers on its pipes.
    #[command(name = PKCS11_HELPER, hide = true)]
    Pkcs11Helper,
    /// Carries out a step of a rotation for the process that has started it, and asks that process on its pipes.
    #[command(name = ROTATOR_HELPER, hide = true)]
    RotatorHelper,
}

#[derive(Debug, Args)]
pub struct ServerArgs {
    /// The node's configuration, TOML. `CONCLAVE_<SECTION>_<KEY>` in the environment overrides a value.
    #[arg(long, value_name = "FILE")]
    pub config: PathBuf,
    /// Reads the configuration and the files of keys and certificates that it names, says whether they are good, and
    /// ends.
    #[arg(long)]
    pub check: bool,
    /// Starts empty, as a node with a new id: log and state of the node that has lived in the data directory are set
    /// aside in it. For one start only.
    #[arg(long, conflicts_with = "check")]
    pub rejoin: bool,
    /// Has the node behave like one of an older release, which knows the levels up to this one. For tests.
    #[arg(long, env = "CONCLAVE_MAX_LEVEL", value_name = "N", value_parser = clap::value_parser!(u32).range(1..),
          hide = true)]
    pub max_level: Option<u32>,
}

impl ServerArgs {
    /// The levels that the node knows.
    pub fn levels(&self) -> Levels {
        self.max_level.map_or(Levels::KNOWN, |newest| Levels::up_to(Level(newest)))
    }
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = false, subcommand_negates_reqs = true)]
pub struct DevArgs {
    /// Number of nodes [default: 3].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=9))]
    pub nodes: Option<u64>,
    /// Folder of the cluster's data, which a later run resumes [default: a temporary one].
    #[arg(long, value_name = "DIR", global = true)]
    pub data_dir: Option<PathBuf>,
    /// The account that owns the secrets [default: 123456789012].
    #[arg(long, value_name = "ID")]
    pub account_id: Option<String>,
    /// The root access key: 4 to 128 letters and digits [default: drawn].
    #[arg(long, env = "CONCLAVE_DEV_ACCESS_KEY_ID", value_name = "ID", requires = "secret_access_key")]
    pub access_key_id: Option<String>,
    /// The root access key's secret. The variable is the better place: a shell keeps its command lines.
    #[arg(long, env = DEV_SECRET_ACCESS_KEY, hide_env_values = true, value_name = "KEY", requires = "access_key_id")]
    pub secret_access_key: Option<String>,
    /// A region that the cluster serves; the first one is the default [default: six of AWS's].
    #[arg(long = "region", value_name = "R")]
    pub regions: Vec<String>,
    /// The first port; each node takes two [default: free ones].
    #[arg(long, value_name = "P", value_parser = clap::value_parser!(u16).range(1..))]
    pub base_port: Option<u16>,
    #[command(subcommand)]
    pub command: Option<DevCommand>,
}

#[derive(Debug, Subcommand)]
pub enum DevCommand {
    /// Starts a node again that has died; does nothing to a live one.
    RestartNode {
        /// The node.
        id: u64,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum OperatorCommand {
    /// Makes a new cluster's authorities, root key, keyring and root credentials.
    Init(InitArgs),
    /// Makes the directory of one node: certificates, keyring, keyfile, configuration.
    IssueNode(IssueNodeArgs),
    /// Makes a client's certificate and key. What it may do is for `iam bind-certificate` to say.
    IssueClient(IssueClientArgs),
    /// Issues a client certificate for the root of an account, for the `conclave` command and the gRPC API.
    IssueRoot(IssueRootArgs),
    #[command(flatten)]
    Live(LiveCommand),
}

#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// The operator's directory; it must not exist or be empty.
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// The first account.
    #[arg(long, value_name = "ID")]
    pub(crate) account_id: String,
    /// A region that the cluster serves; the first one is the default.
    #[arg(long = "region", value_name = "R", default_value = "us-east-1")]
    pub(crate) regions: Vec<String>,
    /// Provider that opens the root key. A passphrase is taken from the prompt or from stdin.
    #[arg(long, value_enum, default_value = "keyfile")]
    pub(crate) provider: ProviderChoice,
    /// Shares that are dealt, with `--provider shamir`.
    #[arg(long, value_name = "N", default_value_t = 5)]
    pub(crate) shares: u8,
    /// Shares that are needed, with `--provider shamir`.
    #[arg(long, value_name = "K", default_value_t = 3)]
    pub(crate) threshold: u8,
    #[command(flatten)]
    pub(crate) passphrase: PassphraseArgs,
    #[command(flatten)]
    pub(crate) token: TokenArgs,
    /// Has the token make the key first.
    #[arg(long)]
    pub(crate) pkcs11_create_key: bool,
}

#[derive(Debug, Args)]
pub(crate) struct IssueNodeArgs {
    /// The operator's directory, made by `operator init`.
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// The node's id, never given before in this cluster.
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) id: u64,
    /// A host name or IP address by which clients reach the node; the first one is advertised [default with --reissue:
    /// those that it has].
    #[arg(long = "host", value_name = "H", required_unless_present = "reissue")]
    pub(crate) hosts: Vec<String>,
    /// Port for clients.
    #[arg(long, value_name = "P", default_value_t = 7400)]
    pub(crate) client_port: u16,
    /// Port for the other nodes.
    #[arg(long, value_name = "P", default_value_t = 7401)]
    pub(crate) peer_port: u16,
    /// The address that the node binds.
    #[arg(long, value_name = "IP", default_value = "0.0.0.0")]
    pub(crate) bind: std::net::IpAddr,
    /// This is the cluster's first node: it starts the cluster, the others are added to it.
    #[arg(long)]
    pub(crate) first: bool,
    /// The node's directory, to be copied to its machine; it must not exist or be empty.
    #[arg(long, value_name = "DIR")]
    pub(crate) out: PathBuf,
    /// Path that the directory will have on the node's machine [default: the path where it is made].
    #[arg(long, value_name = "DIR")]
    pub(crate) install_dir: Option<PathBuf>,
    /// Path of log, state and keyring on the node's machine, on another device than the keyfile if you can. The content
    /// of `data` goes there [default: /var/lib/conclave/data with --install-dir, else `data` where it is made].
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Issues new certificates to the node that has this id already, because the old ones end or are lost, and makes
    /// nothing else. Never use it for a node that lost its data: such a node needs a new id.
    #[arg(long, conflicts_with = "first")]
    pub(crate) reissue: bool,
    /// Lets peers unseal the node, and the node unseal its peers: a thief of its disk who reaches the network has the
    /// secrets.
    #[arg(long)]
    pub(crate) peer_unseal: bool,
}

#[derive(Debug, Args)]
pub(crate) struct IssueClientArgs {
    /// The operator's directory, made by `operator init`.
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// URI by which the cluster knows the client, such as the SPIFFE id of a service: `spiffe://corp/billing`.
    #[arg(long, value_name = "URI")]
    pub(crate) uri: String,
    /// Folder for `client.pem` and `client.key`; it must not exist or be empty.
    #[arg(long, value_name = "DIR")]
    pub(crate) out: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct IssueRootArgs {
    /// The operator's directory, made by `operator init`.
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// The account: the first one, or one that `account create` has made.
    #[arg(long, value_name = "ID")]
    pub(crate) account_id: String,
    /// Folder for `root.pem` and `root.key`; it must not exist or be empty.
    #[arg(long, value_name = "DIR")]
    pub(crate) out: PathBuf,
}

impl IssueNodeArgs {
    pub(crate) fn client_listen(&self) -> SocketAddr {
        SocketAddr::new(self.bind, self.client_port)
    }

    pub(crate) fn peer_listen(&self) -> SocketAddr {
        SocketAddr::new(self.bind, self.peer_port)
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Shows every member, also those that cannot be reached.
    Status {
        #[command(flatten)]
        connection: Connection,
    },
    /// Forces a checkpoint on every node.
    Snapshot {
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows each node's state digest and applied index.
    Digest {
        #[command(flatten)]
        connection: Connection,
    },
    /// Adds a node and makes it a voter once it has caught up. Doing it again is harmless.
    AddNode {
        /// The node's id.
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        id: u64,
        /// Port for the other nodes, 7401 unless you chose another.
        #[arg(long, value_name = "HOST:PORT")]
        peer_addr: String,
        /// Port for clients, 7400 unless you chose another.
        #[arg(long, value_name = "HOST:PORT")]
        client_addr: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Takes a node out of the cluster for good: its id is not given again. Doing it again is harmless.
    RemoveNode {
        /// The node's id.
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        id: u64,
        /// Asks nothing; at a terminal the command wants a confirmation when it leaves one node alone, and for an id
        /// that is no member's.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Hands leadership to another voter, before maintenance of the leader's machine for example.
    TransferLeader {
        /// The next leader [default: the voter that is least behind].
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        id: Option<u64>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Has a cluster that was restored from a backup rotate secrets and remove what is due again. Secrets whose values
    /// are not taken at their databases any more are named and rotated anew.
    Resume {
        /// Asks nothing; at a terminal the command lists the deletions that are due, and wants a confirmation.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows how far an upgrade of the nodes is, and decides how long there is a way back.
    #[command(subcommand)]
    Upgrade(UpgradeCommand),
    /// Shows the certificates of all nodes, their ends, and who renews them. Ends with status 1 when one ends within 14
    /// days and nothing will renew it.
    Certificates {
        #[command(flatten)]
        connection: Connection,
    },
    /// Changes the authorities that sign the certificates of the nodes.
    #[command(subcommand)]
    Authority(AuthorityCommand),
    /// Changes the authorities whose clients the nodes take.
    #[command(subcommand)]
    ClientCa(ClientCaCommand),
    /// Shows the quotas: how many there may be of something.
    Quotas {
        #[command(flatten)]
        connection: Connection,
    },
    /// Gives a quota another value. What is there stays, also if it is more, but the next new version of a secret drops
    /// the versions above the quota that have no label.
    SetQuota {
        /// Name of the quota, as `cluster quotas` shows it.
        name: String,
        /// New value, within the bounds that `cluster quotas` shows.
        value: u64,
        #[command(flatten)]
        connection: Connection,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum UpgradeCommand {
    /// Shows the level of the cluster, the release of each node, and the node that is next.
    Status {
        #[command(flatten)]
        connection: Connection,
    },
    /// Keeps the level, and with it the way back to the release before, until `finalize`.
    Hold {
        #[command(flatten)]
        connection: Connection,
    },
    /// Raises the level now, and not a day after the last node was upgraded. The release before is refused from then
    /// on.
    Finalize {
        #[command(flatten)]
        connection: Connection,
    },
    /// Takes the level back, if nothing needs it, so that the release before can be installed again.
    Revert {
        #[command(flatten)]
        connection: Connection,
    },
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
