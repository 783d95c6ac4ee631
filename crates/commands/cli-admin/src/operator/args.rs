//! The arguments of `conclave operator`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use types::report::Usage;

use crate::install::credential::ProtectKeyfileArgs;
use crate::seal::args::{LiveCommand, PassphraseArgs, ProviderChoice, TokenArgs};

#[derive(Debug, Subcommand)]
pub enum OperatorCommand {
    /// Generate the CAs, root key, keyring and root credentials for a new cluster.
    Init(InitArgs),
    /// Create a node's directory: certificates, keyring, keyfile and configuration.
    IssueNode(IssueNodeArgs),
    /// Issue a client certificate and private key.
    ///
    /// Use `iam bind-certificate` to bind it to a user or role, which determines its permissions.
    IssueClient(IssueClientArgs),
    /// Issue a client certificate for an account's root user.
    ///
    /// The certificate works with the `conclave` command and the gRPC API.
    IssueRoot(IssueRootArgs),
    /// Renew root's certificate in the operator directory.
    ///
    /// Replaces root.pem and root.key. Needs no running cluster, and also works after the certificate has expired.
    RenewRoot {
        /// Operator directory [default: the directory containing the CONCLAVE_CA file].
        #[arg(long, value_name = "DIR")]
        dir: Option<PathBuf>,
    },
    /// Rebuild a lost operator directory from a stopped node and an unseal provider.
    ///
    /// Recovers the node CA, the server CA and root's access key, and generates a new client CA and root certificate. The
    /// cluster trusts them once the node is running again. The command is recorded in the audit trail.
    Rebuild(super::RebuildArgs),
    /// Encrypt this machine's keyfile again, on a node installed with `--protect-keyfile systemd`.
    ///
    /// Run it as root when `cluster health` says so, after the TPM was replaced or cleared, or to install a new keyfile.
    /// The node may be running or stopped, and the old credential stays in place until the new one has been decrypted.
    ProtectKeyfile(ProtectKeyfileArgs),
    #[command(flatten)]
    Live(LiveCommand),
}

#[derive(Debug, Args)]
pub struct InitArgs {
    /// Operator directory to create; must be empty if it exists.
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// ID of the first account.
    #[arg(long, value_name = "ID")]
    pub(crate) account_id: String,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}

/// The regions and the root key provider of a new cluster.
#[derive(Debug, Args)]
pub(crate) struct ClusterArgs {
    /// Region to serve (repeatable); the first is the default region.
    #[arg(long = "region", value_name = "R", default_value = "us-east-1")]
    pub(crate) regions: Vec<String>,
    /// Provider that protects the root key. With `passphrase`, the passphrase is read from a prompt or stdin.
    #[arg(long, value_enum, default_value = "keyfile")]
    pub(crate) provider: ProviderChoice,
    /// Number of unseal shares to generate (`--provider shamir` only).
    #[arg(long, value_name = "N", default_value_t = 5)]
    pub(crate) shares: u8,
    /// Number of shares required to unseal (`--provider shamir` only).
    #[arg(long, value_name = "K", default_value_t = 3)]
    pub(crate) threshold: u8,
    #[command(flatten)]
    pub(crate) passphrase: PassphraseArgs,
    #[command(flatten)]
    pub(crate) token: TokenArgs,
    /// Generate the key on the PKCS#11 token before using it.
    #[arg(long)]
    pub(crate) pkcs11_create_key: bool,
}

#[derive(Debug, Args)]
pub struct IssueNodeArgs {
    /// Operator directory created by `operator init`.
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// Node ID; must never have been used in this cluster.
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) id: u64,
    /// Host name or IP address that clients use to reach the node (repeatable); the first is the node's advertised
    /// address [default with --reissue: the node's current hosts].
    #[arg(long = "host", value_name = "H", required_unless_present = "reissue")]
    pub(crate) hosts: Vec<String>,
    /// Client port.
    #[arg(long, value_name = "P", default_value_t = 7400)]
    pub(crate) client_port: u16,
    /// Peer port.
    #[arg(long, value_name = "P", default_value_t = 7401)]
    pub(crate) peer_port: u16,
    /// Address to listen on.
    #[arg(long, value_name = "IP", default_value = "0.0.0.0")]
    pub(crate) bind: std::net::IpAddr,
    /// Make this the first node, which bootstraps the cluster. Other nodes are added later.
    #[arg(long)]
    pub(crate) first: bool,
    /// Output directory, to be copied to the node's machine; must be empty if it exists.
    #[arg(long, value_name = "DIR")]
    pub(crate) out: PathBuf,
    /// Path where the output directory will be installed on the node's machine [default: the path of --out].
    #[arg(long, value_name = "DIR")]
    pub(crate) install_dir: Option<PathBuf>,
    /// Directory for the log, state and keyring on the node's machine, ideally on a different device from the keyfile.
    /// Copy the contents of the generated `data` directory to this path [default: /var/lib/conclave/data if
    /// --install-dir is set, otherwise `data` in the --out directory].
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Reissue only the certificates, for an existing node whose certificates are about to expire or have been lost.
    /// Never use this for a node that lost its data: that node needs a new ID.
    #[arg(long, conflicts_with = "first")]
    pub(crate) reissue: bool,
    /// Allow this node and its peers to unseal each other. Anyone who steals the node's disk and can reach the
    /// cluster's network can then read the secrets.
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
pub struct IssueClientArgs {
    /// Operator directory created by `operator init`.
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// URI that identifies the client, such as a SPIFFE ID: `spiffe://corp/billing`.
    #[arg(long, value_name = "URI")]
    pub(crate) uri: String,
    /// Output directory for `client.pem` and `client.key`; must be empty if it exists.
    #[arg(long, value_name = "DIR")]
    pub(crate) out: PathBuf,
}

#[derive(Debug, Args)]
pub struct IssueRootArgs {
    /// Operator directory created by `operator init`.
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// Account ID: either the cluster's first account or an account created with `account create`.
    #[arg(long, value_name = "ID")]
    pub(crate) account_id: String,
    /// Output directory for `root.pem` and `root.key`; must be empty if it exists.
    #[arg(long, value_name = "DIR")]
    pub(crate) out: PathBuf,
}

/// Rejects ports with which the node could not start.
pub(crate) fn ensure_distinct_ports(client: u16, peer: u16) -> Result<(), Usage> {
    if client == peer {
        return Err(Usage(format!("--client-port and --peer-port must differ, but both are {peer}")));
    }
    Ok(())
}
