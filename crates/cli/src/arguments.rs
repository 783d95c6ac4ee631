//! The command line.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use client::Consistency;
use state::{Level, Levels};
use types::Timestamp;

mod account;
mod audit;
mod backup;
mod certificates;
mod help;
mod iam;
mod keys;
mod operator;
mod policies;
mod resource_policies;
mod restore;
mod rotation;
mod rotator;
mod sessions;
mod slips;
mod trail;
mod usage;

pub(crate) use account::AccountCommand;
pub(crate) use audit::{AuditCommand, EventArgs, ReplayArgs};
pub(crate) use backup::{BackupCommand, ScheduleCommand};
pub(crate) use certificates::{AuthorityArgs, AuthorityCommand, ClientCaArgs, ClientCaCommand};
pub(crate) use help::command as command_line;
pub(crate) use iam::{
    AccountCommand as IamAccountCommand, AttachmentCommand, CertificateCommand, GroupCommand, IamCommand,
    InlinePolicyCommand, ManagedPolicyCommand, RoleCommand, UserCommand,
};
pub(crate) use keys::{AliasCommand, CiphertextArgs, GrantCommand, KeyCommand, KeyPolicyCommand, OneKey};
pub(crate) use operator::{
    AttendedArgs, LiveCommand, NewProviderKind, PassphraseArgs, ProviderChoice, ProviderCommand, TokenArgs,
};
pub(crate) use policies::{IamPolicyCommand, KindOfPolicy};
pub(crate) use resource_policies::{DocumentArgs, PolicyCommand};
pub use restore::{RestoreArgs, Typed};
pub(crate) use rotation::{ProgressArgs, RotationArgs};
pub(crate) use rotator::{NewRotator, RotatorCommand};
pub(crate) use sessions::{KeyArgs, LoginArgs, MfaCommand, OidcProviderCommand, RevokeArgs, StsCommand};
pub(crate) use slips::parse;
pub(crate) use trail::{TrailCommand, VerifyArgs};
pub(crate) use usage::UsageCommand;

pub(crate) use crate::connection::{Connection, Whole};
use crate::connection::{ConnectionOptions, HEADING};
use crate::failure::Usage;
use crate::output::Output;
use crate::version::VERSION;

/// The hidden command that a token's library is loaded by.
pub(crate) const PKCS11_HELPER: &str = "pkcs11-helper";
/// The hidden command that a built-in rotator carries out a step in.
pub const ROTATOR_HELPER: &str = "rotator-helper";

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

#[derive(Debug, Subcommand)]
pub(crate) enum SecretCommand {
    /// Makes a secret.
    Create {
        /// The name.
        name: String,
        /// Description.
        #[arg(long, value_name = "TEXT")]
        description: Option<String>,
        /// The key that encrypts it: id, ARN or alias [default: the account's own].
        #[arg(long, value_name = "ID")]
        kms_key_id: Option<String>,
        /// A tag; may be given several times.
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
        /// Another region that the secret is to be in; may be given several times.
        #[arg(long = "replica-region", value_name = "REGION")]
        replica_regions: Vec<String>,
        /// Makes the secret without a value.
        #[arg(long, conflicts_with_all = ["from_file", "binary", "trim"])]
        no_value: bool,
        /// Names the request, so that a retry is harmless; 32 to 64 characters [default: drawn].
        #[arg(long, value_name = "TOKEN")]
        client_request_token: Option<String>,
        #[command(flatten)]
        value: ValueArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Prints a secret's value.
    Get {
        /// Name or ARN.
        secret_id: String,
        /// A version [default: the one with the label AWSCURRENT].
        #[arg(long, value_name = "ID")]
        version_id: Option<String>,
        /// The version with this label.
        #[arg(long, value_name = "LABEL")]
        version_stage: Option<String>,
        /// Prints one member of a value that is a JSON object.
        #[arg(long, value_name = "KEY")]
        field: Option<String>,
        #[command(flatten)]
        freshness: FreshnessArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Gives a secret a new value.
    Put {
        /// Name or ARN.
        secret_id: String,
        /// A label for the new version; may be given several times [default: AWSCURRENT].
        #[arg(long = "version-stage", value_name = "LABEL")]
        version_stages: Vec<String>,
        /// Names the request, so that a retry is harmless; 32 to 64 characters [default: drawn].
        #[arg(long, value_name = "TOKEN")]
        client_request_token: Option<String>,
        #[command(flatten)]
        value: ValueArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows a secret's metadata.
    Describe {
        /// Name or ARN.
        secret_id: String,
        #[command(flatten)]
        freshness: FreshnessArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists secrets.
    List {
        /// Only names that begin like this.
        #[arg(long, value_name = "PREFIX")]
        name: Option<String>,
        /// Only secrets with this tag; may be given several times.
        #[arg(long = "tag", value_name = "KEY[=VALUE]")]
        tags: Vec<String>,
        /// Only secrets whose name, description or tags have words that begin like these.
        #[arg(long, value_name = "WORDS")]
        search: Option<String>,
        /// Shows when each secret was changed, and its description.
        #[arg(long, short)]
        long: bool,
        /// Secrets in their deletion window too.
        #[arg(long)]
        include_planned_deletion: bool,
        #[command(flatten)]
        freshness: FreshnessArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Deletes a secret, after a window in which it can be restored.
    Delete {
        /// Name or ARN.
        secret_id: String,
        /// Days of the window, 7 to 30 [default: 30].
        #[arg(long, value_name = "DAYS", conflicts_with = "force")]
        recovery_window_in_days: Option<i64>,
        /// At once and for ever. At a terminal the command wants a confirmation.
        #[arg(long = "force-delete-without-recovery", visible_alias = "force")]
        force: bool,
        /// Asks nothing.
        #[arg(long, requires = "force")]
        yes: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Changes a secret's description or key, gives it a new value, or all at once.
    Update {
        /// Name or ARN.
        secret_id: String,
        /// Description; empty to remove it.
        #[arg(long, value_name = "TEXT")]
        description: Option<String>,
        /// The key that encrypts it; empty for the default key.
        #[arg(long, value_name = "ID")]
        kms_key_id: Option<String>,
        /// Reads a new value from a file, `-` for stdin, byte for byte [default: the value stays].
        #[arg(long, value_name = "FILE")]
        from_file: Option<PathBuf>,
        /// The new value is bytes, not text.
        #[arg(long, requires = "from_file")]
        binary: bool,
        /// Leaves out the line end behind the new value.
        #[arg(long, requires = "from_file", conflicts_with = "binary")]
        trim: bool,
        /// Names the request, so that a retry is harmless; 32 to 64 characters [default: drawn].
        #[arg(long, value_name = "TOKEN")]
        client_request_token: Option<String>,
        #[command(flatten)]
        refused: Refused,
        #[command(flatten)]
        connection: Connection,
    },
    /// Tells of secrets as they change, until you stop it.
    ///
    /// A line has the log index, `changed` or `gone`, the name, and the version with the label AWSCURRENT.
    Watch {
        /// Names or ARNs; there may be no secret of that name yet.
        #[arg(value_name = "SECRET_ID")]
        secret_ids: Vec<String>,
        /// All secrets whose names begin so; may be given several times.
        #[arg(long = "prefix", value_name = "TEXT")]
        prefixes: Vec<String>,
        /// Tells only of changes after this log index.
        #[arg(long, value_name = "INDEX")]
        after: Option<u64>,
        /// Adds the current values; needs `--output json`.
        #[arg(long)]
        values: bool,
        /// Tells of changes of descriptions, tags, keys, policies and rotations too.
        #[arg(long)]
        metadata: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the versions of a secret.
    Versions {
        /// Name or ARN.
        secret_id: String,
        /// Versions without a label too.
        #[arg(long)]
        include_deprecated: bool,
        #[command(flatten)]
        freshness: FreshnessArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the versions of a secret by their numbers, with their authors.
    History {
        /// Name or ARN.
        secret_id: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows the keys or lines in which two versions, or two secrets, differ.
    Diff {
        /// Name or ARN.
        secret_id: String,
        /// Two numbers of versions, or another secret [default: the previous version and the current one].
        #[arg(value_name = "FROM TO | OTHER", num_args = 0..=2)]
        others: Vec<String>,
        /// Shows the values too.
        #[arg(long)]
        reveal: bool,
        /// Ends with status 3 if there is a difference.
        #[arg(long)]
        exit_code: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Makes an earlier version the current one.
    Rollback {
        /// Name or ARN.
        secret_id: String,
        /// The number of the version, as `secret history` shows it.
        #[arg(long, value_name = "N")]
        to: u64,
        /// Does it for a secret that is rotated too; its database keeps the password that it has.
        #[arg(long)]
        label_only: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Moves a staging label from one version to another.
    #[command(group = ArgGroup::new("versions").multiple(true).required(true))]
    Stage {
        /// Name or ARN.
        secret_id: String,
        /// The label.
        #[arg(value_name = "LABEL")]
        version_stage: String,
        /// The version that gets it; without one the label is taken away.
        #[arg(long, value_name = "ID", group = "versions")]
        move_to_version_id: Option<String>,
        /// The version that has it; needed unless none has it.
        #[arg(long, value_name = "ID", group = "versions")]
        remove_from_version_id: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows who has read a secret, and who still has an old version of it.
    Access {
        /// Name or ARN.
        secret_id: String,
        /// Greatest age of the reads: 12h or 30d.
        #[arg(long, value_name = "AGE", value_parser = audit::age, default_value = "90d")]
        since: Duration,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the secrets that nobody has read for so long.
    Unused {
        /// Days without a read.
        #[arg(long, value_name = "N", default_value_t = 90)]
        days: u32,
        #[command(flatten)]
        connection: Connection,
    },
    /// Takes a secret out of its deletion window.
    Restore {
        /// Name or ARN.
        secret_id: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Gives a secret the value that it had at a time, from the scheduled backups.
    ///
    /// A secret that is gone is made anew.
    Recover {
        /// Name or ARN.
        secret_id: String,
        /// The time, such as 2026-12-24T02:00Z; the last backup before it is taken.
        #[arg(long, value_name = "TIME", value_parser = restore::moment)]
        at: Timestamp,
        /// Leaves the secret as it is, and makes another one of this name with the value.
        #[arg(long = "as", value_name = "NEW")]
        new_name: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Sets tags of a secret.
    Tag {
        /// Name or ARN.
        secret_id: String,
        /// The tags; a key that the secret has gets the new value.
        #[arg(required = true, value_name = "KEY=VALUE")]
        tags: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Removes tags of a secret.
    Untag {
        /// Name or ARN.
        secret_id: String,
        /// The keys of the tags; those that the secret does not have do not count.
        #[arg(required = true, value_name = "KEY")]
        tag_keys: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Configures how a secret is rotated, and begins a rotation.
    Rotate {
        /// Name or ARN.
        secret_id: String,
        #[command(flatten)]
        rotation: RotationArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows how far the last rotation of a secret has come and why it is stuck, and helps it on.
    Rotation {
        /// Name or ARN.
        secret_id: String,
        #[command(flatten)]
        progress: ProgressArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Ends the rotations of a secret. What one that is under way has left stays.
    CancelRotate {
        /// Name or ARN.
        secret_id: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Replicates a secret to other regions of the cluster.
    Replicate {
        /// Name or ARN.
        secret_id: String,
        /// The regions.
        #[arg(required = true, value_name = "REGION")]
        regions: Vec<String>,
        /// Deletes a secret of that name that is in such a region, at once.
        #[arg(long)]
        force_overwrite: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Deletes replicas of a secret, at once.
    RemoveRegions {
        /// Name or ARN.
        secret_id: String,
        /// The regions.
        #[arg(required = true, value_name = "REGION")]
        regions: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Makes a replica a secret like every other; --region is the replica's.
    StopReplication {
        /// Name or ARN.
        secret_id: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Policies of secrets, which allow other principals to use one.
    #[command(subcommand)]
    Policy(PolicyCommand),
    /// Lets the cluster make a password, which it does not keep.
    RandomPassword {
        #[command(flatten)]
        password: PasswordArgs,
        #[command(flatten)]
        connection: Connection,
    },
}

impl SecretCommand {
    /// The secret that the command is about, if it is one that exists already.
    pub(crate) const fn secret(&self) -> Option<(&String, &Connection)> {
        match self {
            Self::Get { secret_id, connection, .. }
            | Self::Put { secret_id, connection, .. }
            | Self::Describe { secret_id, connection, .. }
            | Self::Delete { secret_id, connection, .. }
            | Self::Update { secret_id, connection, .. }
            | Self::Versions { secret_id, connection, .. }
            | Self::History { secret_id, connection }
            | Self::Diff { secret_id, connection, .. }
            | Self::Rollback { secret_id, connection, .. }
            | Self::Access { secret_id, connection, .. }
            | Self::Stage { secret_id, connection, .. }
            | Self::Restore { secret_id, connection }
            | Self::Tag { secret_id, connection, .. }
            | Self::Untag { secret_id, connection, .. }
            | Self::Rotate { secret_id, connection, .. }
            | Self::Rotation { secret_id, connection, .. }
            | Self::CancelRotate { secret_id, connection }
            | Self::Replicate { secret_id, connection, .. }
            | Self::RemoveRegions { secret_id, connection, .. }
            | Self::StopReplication { secret_id, connection } => Some((secret_id, connection)),
            // It may be one that is gone.
            Self::Recover { .. }
            | Self::Create { .. }
            | Self::List { .. }
            | Self::Unused { .. }
            | Self::Watch { .. }
            | Self::Policy(_)
            | Self::RandomPassword { .. } => None,
        }
    }
}

/// The consistency of the answer.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct FreshnessArgs {
    /// Consistency of the answer; the nodes must be configured for a weaker one.
    #[arg(long, value_enum, value_name = "CONSISTENCY", default_value_t)]
    consistency: ConsistencyArg,
    /// Greatest age of a stale answer, in seconds: 5s [default: the nodes' own limit].
    #[arg(long, value_name = "AGE", value_parser = seconds)]
    max_age: Option<Duration>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum ConsistencyArg {
    /// Every write that was acknowledged before is seen.
    #[default]
    Linearizable,
    /// The leader is believed without its quorum's word; wrong clocks and pauses may hide writes.
    Lease,
    /// The answer may be old.
    Stale,
}

impl FreshnessArgs {
    /// The consistency that the cluster is asked for.
    ///
    /// # Errors
    /// [`Usage`] for an age of something that has none.
    pub(crate) fn consistency(self) -> Result<Consistency, Usage> {
        match (self.consistency, self.max_age) {
            (ConsistencyArg::Stale, max_age) => Ok(Consistency::Stale { max_age }),
            (_, Some(_)) => Err(Usage("--max-age is for --consistency stale".to_owned())),
            (ConsistencyArg::Linearizable, None) => Ok(Consistency::Linearizable),
            (ConsistencyArg::Lease, None) => Ok(Consistency::Lease),
        }
    }
}

fn seconds(text: &str) -> Result<Duration, String> {
    let seconds = text.strip_suffix('s').unwrap_or(text).parse::<u32>();
    seconds.map(|seconds| Duration::from_secs(seconds.into())).map_err(|_| "whole seconds, such as 5s".to_owned())
}

/// The form of a new password.
#[derive(Debug, Args)]
pub(crate) struct PasswordArgs {
    /// Characters, 1 to 4096 [default: 32].
    #[arg(long, value_name = "N")]
    pub(crate) password_length: Option<i64>,
    /// Characters that it must not have.
    #[arg(long, value_name = "CHARACTERS", allow_hyphen_values = true)]
    pub(crate) exclude_characters: Option<String>,
    /// No digits.
    #[arg(long)]
    pub(crate) exclude_numbers: bool,
    /// No punctuation.
    #[arg(long)]
    pub(crate) exclude_punctuation: bool,
    /// No capitals.
    #[arg(long)]
    pub(crate) exclude_uppercase: bool,
    /// No small letters.
    #[arg(long)]
    pub(crate) exclude_lowercase: bool,
    /// Spaces too.
    #[arg(long)]
    pub(crate) include_space: bool,
    /// Does not demand a character of each allowed type.
    #[arg(long)]
    pub(crate) no_require_each_included_type: bool,
}

/// The source of a value: stdin, a file, or a prompt without echo.
#[derive(Debug, Args)]
pub(crate) struct ValueArgs {
    /// Reads the value from a file, `-` for stdin, byte for byte [default: stdin, or a prompt on a terminal].
    #[arg(long, value_name = "FILE")]
    pub(crate) from_file: Option<PathBuf>,
    /// The value is bytes, not text.
    #[arg(long)]
    pub(crate) binary: bool,
    /// Leaves out the line end behind the value, as `echo` adds one.
    #[arg(long, conflicts_with = "binary")]
    pub(crate) trim: bool,
    #[command(flatten)]
    pub(crate) refused: Refused,
}

/// Values among the arguments, which are never accepted: they only exist to say why.
#[derive(Debug, Default, Args)]
pub(crate) struct Refused {
    /// A value behind the other arguments.
    #[arg(hide = true, value_name = "VALUE")]
    refused_value: Option<String>,
    /// A value behind an option that other tools have.
    #[arg(long = "value", alias = "secret-string", alias = "secret-binary", hide = true, value_name = "VALUE")]
    refused_option: Option<String>,
}

impl Refused {
    /// Returns whether a value was given as an argument, which is refused.
    pub(crate) const fn is_there(&self) -> bool {
        self.refused_value.is_some() || self.refused_option.is_some()
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn an_age_is_of_a_stale_answer_and_in_seconds() {
        let asked = |arguments: &[&str]| {
            let line = ["conclave", "secret", "get", "s"].iter().chain(arguments);
            let Command::Secret(SecretCommand::Get { freshness, .. }) = Cli::try_parse_from(line).ok()?.command else {
                return None;
            };
            freshness.consistency().ok()
        };
        let stale = |max_age: Option<u64>| Some(Consistency::Stale { max_age: max_age.map(Duration::from_secs) });
        assert_eq!(asked(&[]), Some(Consistency::Linearizable));
        assert_eq!(asked(&["--consistency", "lease"]), Some(Consistency::Lease));
        assert_eq!(asked(&["--consistency", "stale"]), stale(None));
        assert_eq!(asked(&["--consistency", "stale", "--max-age", "5s"]), stale(Some(5)));
        assert_eq!(asked(&["--consistency", "stale", "--max-age", "60"]), stale(Some(60)));
        for refused in ["-1", "5m", "", "s", "1.5s"] {
            assert_eq!(asked(&["--consistency", "stale", &format!("--max-age={refused}")]), None, "{refused}");
        }
        assert_eq!(asked(&["--max-age", "5s"]), None);
        assert_eq!(asked(&["--consistency", "eventual"]), None);
    }
}
