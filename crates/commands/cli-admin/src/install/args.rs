//! Arguments and prompts of `conclave init` and `conclave join`, which install a node on this machine.

use std::io::{self, Write};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use anyhow::Context;
use backup_store::describe_providers;
use clap::Args;
use cli::input::read_token;
use cli::operator_dir::OperatorDir;
use cli::prompt;
use key_service::pkcs11::Token;
use key_service::{Barrier, Keyring, ProviderKind, RootKeyProvider};
use types::report::{Usage, with_causes};
use types::text::strip_byte_order_mark;
use types::{AccountId, ClusterId, NodeId};
use zeroize::Zeroizing;

use crate::backup::keyring::BackupUnsealArgs;
use crate::operator::args::{ClusterArgs, ensure_distinct_ports};
use crate::operator::{
    self, Credentials, ExternalKeys, KeyfileProtection, NodeAddresses, NodeOptions, StagedDir, Tuning, bracketed,
    members,
};
use crate::seal::args::{ProviderChoice, TokenArgs};
use crate::seal::write_shares;
use crate::unseal_input::AttendedArgs;

/// The number of blank lines that may precede a token on stdin.
const MAX_BLANK_LINES: usize = 8;
const TOKEN_IN_ARGUMENTS: &str = "a join token on the command line is visible to other users of this machine. Run \
                                  `conclave join -` and paste the token, or pipe it to stdin";

/// Where a node is installed and which ports it uses.
#[derive(Clone, Debug, Args)]
pub(crate) struct NodeArgs {
    /// Directory for the node's configuration and certificates.
    #[arg(long, value_name = "DIR", default_value = "/etc/conclave")]
    pub(crate) dir: PathBuf,
    /// Directory for the log, state and keyring.
    #[arg(long, value_name = "DIR", default_value = "/var/lib/conclave/data")]
    pub(crate) data_dir: PathBuf,
    /// Client port.
    #[arg(long, value_name = "P", default_value_t = 7400, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) client_port: u16,
    /// Peer port.
    #[arg(long, value_name = "P", default_value_t = 7401, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) peer_port: u16,
    /// Port of the web console, without which a node accepts no password logins [default: 7402 if the other ports have
    /// their defaults, and otherwise no console].
    #[arg(long, value_name = "P", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) console_port: Option<u16>,
    /// Address to listen on.
    #[arg(long, value_name = "IP", default_value = "0.0.0.0")]
    pub(crate) bind: IpAddr,
    /// Allow this node and its peers to unseal each other. Anyone who steals the node's disk and can reach the
    /// cluster's network can then read the secrets. New machines inherit this when they join.
    #[arg(long)]
    pub(crate) peer_unseal: bool,
    /// Do not start the systemd unit.
    #[arg(long)]
    pub(crate) no_start: bool,
}

impl NodeArgs {
    /// Validates the options and makes the paths absolute.
    pub(crate) fn resolve(&self) -> anyhow::Result<Self> {
        ensure_distinct_ports(self.client_port, self.peer_port)?;
        if self.console_port.is_some_and(|port| port == self.client_port || port == self.peer_port) {
            return Err(Usage("--console-port must differ from --client-port and --peer-port".to_owned()).into());
        }
        let dir = std::path::absolute(&self.dir)?;
        let data_dir = std::path::absolute(&self.data_dir)?;
        if dir.starts_with(&data_dir) {
            return Err(Usage("--dir must be outside --data-dir".to_owned()).into());
        }
        Ok(Self { dir, data_dir, ..self.clone() })
    }

    pub(crate) fn config(&self) -> PathBuf {
        self.dir.join("conclave.toml")
    }

    /// Describes the node. The first host is its advertised address.
    pub(crate) fn options(&self, id: NodeId, hosts: &[String]) -> anyhow::Result<NodeOptions> {
        let host = bracketed(hosts.first().context("the node has no host")?);
        let addresses = NodeAddresses {
            client_listen: SocketAddr::new(self.bind, self.client_port),
            client_advertise: format!("{host}:{}", self.client_port),
            peer_listen: SocketAddr::new(self.bind, self.peer_port),
            peer_advertise: format!("{host}:{}", self.peer_port),
        };
        let has_default_ports = self.client_port == 7400 && self.peer_port == 7401;
        Ok(NodeOptions {
            id,
            hosts: hosts.to_vec(),
            addresses,
            first: false,
            install_dir: self.dir.clone(),
            data_dir: self.data_dir.clone(),
            tuning: Tuning::Default,
            peer_unseal: self.peer_unseal,
            console_port: self.console_port.or_else(|| has_default_ports.then_some(7402)),
        })
    }
}

#[derive(Debug, Args)]
pub struct InitArgs {
    /// Host name or IP address of this machine (repeatable); the first is the node's advertised address. The others, such
    /// as a load balancer's name, are shared by all nodes, except for loopback names.
    #[arg(long = "host", value_name = "H", required = true)]
    pub(crate) hosts: Vec<String>,
    /// Operator directory to create, for the keyfile, the CAs and root's credentials; must be empty if it exists.
    #[arg(long, value_name = "DIR")]
    pub(crate) out: PathBuf,
    /// Keep the node's keyfile off its data disk, as production requires. `systemd` encrypts it with the machine's TPM.
    /// Without a TPM, pass a directory on another device. Joining machines inherit this [default: none].
    #[arg(long, value_name = "systemd|DIR|none")]
    pub(crate) protect_keyfile: Option<KeyfileProtection>,
    /// ID of the first account [default: 12 random digits].
    #[arg(long, value_name = "ID")]
    pub(crate) account_id: Option<String>,
    /// Succeed if this machine already has a node for this host, and only make sure that it is started.
    #[arg(long)]
    pub(crate) if_needed: bool,
    #[command(flatten)]
    pub(crate) node: NodeArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// A new cluster, as its operator directory describes it.
pub(crate) struct NewCluster {
    pub(crate) operator: OperatorDir,
    pub(crate) id: ClusterId,
    pub(crate) account: AccountId,
    provider: ProviderKind,
    /// Empty unless this process has generated them.
    shares: Vec<Zeroizing<String>>,
}

impl std::fmt::Debug for NewCluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "NewCluster({})", self.id)
    }
}

/// What the first node of a new cluster needs in addition to the operator directory.
#[derive(Debug)]
pub(crate) struct FirstNode {
    operator: OperatorDir,
    credentials: Credentials,
    token: Option<Token>,
}

impl InitArgs {
    pub(crate) const fn has_keyfile(&self) -> bool {
        matches!(self.cluster.provider, ProviderChoice::Keyfile)
    }

    /// Writes the operator directory, prompting for a passphrase if the options select one. The caller must commit it.
    pub(crate) fn create_cluster(&self) -> anyhow::Result<(NewCluster, FirstNode, StagedDir)> {
        let account = operator::account(&self.account_id.clone().unwrap_or_else(random_account_id))?;
        let operator = OperatorDir(std::path::absolute(&self.out)?);
        StagedDir::check(&operator)?;
        let options = self.cluster.init_options(account)?;
        let token = match &options.provider {
            operator::InitProvider::Pkcs11 { token, .. } => Some(token.clone()),
            _ => None,
        };
        let staged = StagedDir::begin(&operator)?;
        let created = operator::create_cluster_files(&staged, options)?;
        let cluster = NewCluster { shares: created.shares, ..NewCluster::read(operator.clone())? };
        Ok((cluster, FirstNode { operator, credentials: created.credentials, token }, staged))
    }

    /// Returns the cluster in `--out`, if that is a complete operator directory.
    pub(crate) fn existing_cluster(&self) -> anyhow::Result<Option<NewCluster>> {
        let operator = OperatorDir(std::path::absolute(&self.out)?);
        (operator.cluster().exists() && !operator.is_incomplete()).then(|| NewCluster::read(operator)).transpose()
    }
}

impl FirstNode {
    /// Writes the node into its empty directories, and `env` into the operator directory.
    pub(crate) fn install(&self, options: &NodeOptions, external: &ExternalKeys) -> anyhow::Result<()> {
        let options = NodeOptions { first: true, ..options.clone() };
        operator::install_first_node(&self.operator, &options, self.token.as_ref(), external)?;
        members::track(&self.operator, options.id)?;
        operator::env::write(&self.operator, Some(&self.credentials))
    }
}

impl NewCluster {
    fn read(operator: OperatorDir) -> anyhow::Result<Self> {
        let (file, id) = operator.read_cluster()?;
        let keyring = Keyring::load(&operator.keyring())?;
        let provider = keyring.providers().next().context("the keyring has no provider")?.kind;
        Ok(Self { operator, id, account: operator::account(&file.account_id)?, provider, shares: Vec::new() })
    }

    /// Returns the options with which `conclave join` unseals this cluster's keyring.
    pub(crate) const fn join_options(&self) -> &'static str {
        match self.provider {
            ProviderKind::Keyfile => "--keyfile root.keyfile",
            ProviderKind::Passphrase => "--with-passphrase",
            ProviderKind::Shamir => "--with-shares",
            ProviderKind::Pkcs11 => "--pkcs11-module FILE --pkcs11-token LABEL --pkcs11-pin-file FILE",
        }
    }

    /// Returns the option for `operator unseal`, or `None` if nodes unseal automatically.
    pub(crate) fn unseal_option(&self) -> Option<&'static str> {
        self.provider.is_attended().then(|| self.join_options())
    }

    pub(crate) fn shares(&self) -> Vec<&str> {
        self.shares.iter().map(|share| share.as_str()).collect()
    }

    pub(crate) fn write_shares(&self, out: &mut dyn Write) -> io::Result<()> {
        write_shares(out, &self.shares())
    }
}

/// Generates twelve digits without a leading zero, which spreadsheets and YAML would drop.
pub(crate) fn random_account_id() -> String {
    const LOWEST: u64 = 100_000_000_000;
    (LOWEST + u64::from_le_bytes(key_service::random()) % (9 * LOWEST)).to_string()
}

#[derive(Args)]
pub struct JoinArgs {
    /// File that contains the join token, or `-` to read it from stdin.
    #[arg(value_name = "FILE|-")]
    from: PathBuf,
    /// Fail unless the token was created for this host.
    #[arg(long, value_name = "H")]
    pub(crate) host: Option<String>,
    /// Succeed if this machine already has a member, and only make sure that it is started. The token may then be empty.
    #[arg(long)]
    pub(crate) if_needed: bool,
    /// The cluster's keyfile. The node stores its own copy, so you can delete this one afterward.
    #[arg(long, value_name = "FILE")]
    pub(crate) keyfile: Option<PathBuf>,
    /// Where to store the node's keyfile: see `conclave init` [default: as this machine's former node did, or else as the
    /// cluster's nodes do].
    #[arg(long, value_name = "systemd|DIR|none", requires = "keyfile", conflicts_with = "no_copy")]
    pub(crate) protect_keyfile: Option<KeyfileProtection>,
    /// Configure the node to read the keyfile or PIN file where it is, instead of copying it. The node's user becomes
    /// the file's owner.
    #[arg(long)]
    pub(crate) no_copy: bool,
    #[command(flatten)]
    attended: AttendedArgs,
    #[command(flatten)]
    pkcs11: TokenArgs,
    #[command(flatten)]
    pub(crate) node: NodeArgs,
}

/// Omits the arguments, because a user may pass the token in place of a file name.
impl std::fmt::Debug for JoinArgs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("JoinArgs")
    }
}

impl JoinArgs {
    /// Returns the options of a join that prompts for nothing and does not copy `keyfile`.
    pub(crate) fn with_external_keyfile(node: NodeArgs, keyfile: PathBuf) -> Self {
        Self {
            from: PathBuf::new(),
            host: None,
            if_needed: false,
            keyfile: Some(keyfile),
            protect_keyfile: None,
            no_copy: true,
            attended: AttendedArgs::default(),
            pkcs11: TokenArgs::default(),
            node,
        }
    }

    /// Reads the token's text. On a terminal, prompts for it without echo. Returns `None` if the input is empty
    /// and `--if-needed` allows that.
    pub(crate) fn read_token(&self) -> anyhow::Result<Option<Zeroizing<String>>> {
        if self.from != Path::new("-") {
            if self.from.to_string_lossy().contains("cj1.") && !self.from.exists() {
                return Err(Usage(TOKEN_IN_ARGUMENTS.to_owned()).into());
            }
            if !self.if_needed {
                return Ok(Some(Zeroizing::new(read_token(&self.from)?)));
            }
            let text = Zeroizing::new(files::read_text(&self.from)?);
            return Ok(Some(Zeroizing::new(text.trim().to_owned())).filter(|token| !token.is_empty()));
        }
        for _ in 0..=MAX_BLANK_LINES {
            let Some(line) = prompt::line("Join token (not shown): ")? else { break };
            let token = strip_byte_order_mark(&line).trim();
            if !token.is_empty() {
                return Ok(Some(Zeroizing::new(token.to_owned())));
            }
        }
        anyhow::ensure!(self.if_needed, "no join token on stdin. Create one with `conclave cluster join-token create`");
        Ok(None)
    }

    /// Returns the PKCS#11 token that unwraps the root key, if the options specify one.
    pub(crate) fn pkcs11(&self) -> anyhow::Result<Option<Token>> {
        self.pkcs11.token()
    }

    /// Returns the option for `operator unseal`, or `None` if the node will unseal automatically.
    pub(crate) fn unseal_option(&self) -> anyhow::Result<Option<&'static str>> {
        let option = if self.attended.with_shares { "--with-shares" } else { "--with-passphrase" };
        let is_attended = self.attended.with_shares || self.attended.with_passphrase > 0;
        Ok((is_attended && self.keyfile.is_none() && self.pkcs11()?.is_none()).then_some(option))
    }

    /// Unseals the cluster's keyring, prompting for passphrases and shares.
    pub(crate) fn unseal(&self, keyring: &Keyring) -> anyhow::Result<Barrier> {
        let given = BackupUnsealArgs { keyfile: self.keyfile.clone(), attended: self.attended };
        let mut providers = given.providers(keyring)?;
        if let Some(token) = self.pkcs11()? {
            providers.push(Box::new(token.provider()?));
        }
        let accepted = describe_providers(keyring);
        anyhow::ensure!(
            !providers.is_empty(),
            "a token alone cannot join: this cluster is unsealed with {accepted}. Pass --keyfile, --with-passphrase, \
             --with-shares or --pkcs11-module. The token was not used"
        );
        let providers: Vec<&dyn RootKeyProvider> = providers.iter().map(|provider| &**provider).collect();
        let unsealed = keyring.unseal(&providers).map_err(|error| {
            let cause = with_causes(&error);
            anyhow::anyhow!(
                "cannot unseal the cluster's keyring: {cause}. It accepts {accepted}. The token was not used"
            )
        });
        Ok(unsealed?.barrier)
    }
}
