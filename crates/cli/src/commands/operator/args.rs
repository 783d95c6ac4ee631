//! The arguments of `conclave operator`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::commands::seal::args::{LiveCommand, PassphraseArgs, ProviderChoice, TokenArgs};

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

impl IssueNodeArgs {
    pub(crate) fn client_listen(&self) -> SocketAddr {
        SocketAddr::new(self.bind, self.client_port)
    }

    pub(crate) fn peer_listen(&self) -> SocketAddr {
        SocketAddr::new(self.bind, self.peer_port)
    }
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
