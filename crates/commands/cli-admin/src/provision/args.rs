//! The arguments of `conclave provision`.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::str::FromStr;

use clap::Args;
use cli::operator_dir::OperatorDir;
use types::report::Usage;

use crate::install::args::{NodeArgs, random_account_id};
use crate::operator::{self, Credentials, InitOptions, InitProvider, NodeOptions};

/// The variable that tells a server where its keyfile is.
pub(crate) const KEYFILE_VARIABLE: &str = "CONCLAVE_KEYS_KEYFILE";

#[derive(Debug, Args)]
pub struct ProvisionArgs {
    /// Host name or IP address of this node (repeatable); the first is its advertised address and must be a --peer.
    #[arg(long = "host", value_name = "H", required = true)]
    pub(crate) hosts: Vec<String>,
    /// Advertised hosts of all nodes, including this one (comma-separated). Only the first may create the cluster.
    #[arg(long = "peer", value_name = "H", required = true, value_delimiter = ',')]
    pub(crate) peers: Vec<String>,
    /// Directory or Kubernetes Secret, shared by all nodes, for the cluster's ID, CA certificate and join credential.
    #[arg(long, value_name = "DIR|secret:NAME")]
    pub(crate) cluster_store: StoreLocation,
    /// Directory or Kubernetes Secret that receives a new cluster's CA keys and root credentials. Without this option,
    /// no cluster is created.
    #[arg(long, value_name = "DIR|secret:NAME")]
    pub(crate) operator_store: Option<StoreLocation>,
    /// The cluster's keyfile, such as a mounted Secret. It is never copied to the volume.
    #[arg(long, value_name = "FILE")]
    pub(crate) keyfile: PathBuf,
    /// Generate --keyfile for a new cluster if the file does not exist.
    #[arg(long)]
    pub(crate) generate_keyfile: bool,
    /// Where to put the copy of the keyfile that the server reads; should be on a memory file system.
    #[arg(long, env = KEYFILE_VARIABLE, value_name = "FILE")]
    pub(crate) private_keyfile: PathBuf,
    /// The node's persistent volume.
    #[arg(long, value_name = "DIR", default_value = "/var/lib/conclave")]
    pub(crate) volume: PathBuf,
    /// ID of a new cluster's first account [default: 12 random digits].
    #[arg(long, value_name = "ID")]
    account_id: Option<String>,
    /// Region that a new cluster serves (repeatable); the first is the default region.
    #[arg(long = "region", value_name = "R", default_value = "us-east-1")]
    regions: Vec<String>,
    /// Client port of every node.
    #[arg(long, value_name = "P", default_value_t = 7400, value_parser = clap::value_parser!(u16).range(1..))]
    client_port: u16,
    /// Peer port of every node.
    #[arg(long, value_name = "P", default_value_t = 7401, value_parser = clap::value_parser!(u16).range(1..))]
    peer_port: u16,
    /// Address to listen on.
    #[arg(long, value_name = "IP", default_value = "0.0.0.0")]
    bind: IpAddr,
    /// Directory with the `token`, `ca.crt` and `namespace` files for the Kubernetes API.
    #[arg(long, value_name = "DIR", default_value = "/var/run/secrets/kubernetes.io/serviceaccount")]
    pub(crate) service_account_dir: PathBuf,
    /// Run the node afterward, in place of this process.
    #[arg(long)]
    pub(crate) run: bool,
    /// Only copy the keyfile and wait for a signal, so that you can run other commands on the stopped node.
    #[arg(long)]
    pub(crate) pause: bool,
}

/// A place for files that must outlive the nodes' volumes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StoreLocation {
    Directory(PathBuf),
    /// The name of a Secret in the pod's namespace.
    Secret(String),
}

impl FromStr for StoreLocation {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_name_char = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '-' | '.');
        match text.strip_prefix("secret:") {
            Some(name) if name.starts_with(char::is_alphanumeric) && name.chars().all(is_name_char) => {
                Ok(Self::Secret(name.to_owned()))
            }
            Some(_) => Err("the name of a Secret consists of lowercase letters, digits, `-` and `.`"),
            None if text.is_empty() => Err("expected a directory or `secret:NAME`"),
            None => Ok(Self::Directory(text.into())),
        }
    }
}

impl ProvisionArgs {
    /// Validates the options, and returns the node's directories and ports.
    pub(crate) fn node(&self) -> anyhow::Result<NodeArgs> {
        for (option, hosts) in [("--host", &self.hosts), ("--peer", &self.peers)] {
            net::pki::check_hosts(hosts).map_err(|error| Usage(format!("{option}: {error}")))?;
        }
        let max_hosts = types::limits::JOIN_HOSTS;
        if self.hosts.len() > max_hosts {
            return Err(Usage(format!("--host: a node can have at most {max_hosts} hosts")).into());
        }
        if !self.peers.iter().any(|peer| peer == self.host()) {
            return Err(Usage(format!("--peer must include this node's first host, {}", self.host())).into());
        }
        // A repeated name usually stands in for a missing peer, whose volume would not be checked for a cluster.
        let mut seen = BTreeSet::new();
        if let Some(peer) = self.peers.iter().find(|peer| !seen.insert(peer.to_ascii_lowercase())) {
            return Err(Usage(format!("--peer lists {peer} more than once")).into());
        }
        if self.operator_store.as_ref() == Some(&self.cluster_store) {
            return Err(Usage("--operator-store and --cluster-store must differ".to_owned()).into());
        }
        self.init_options()?;
        let node = NodeArgs {
            dir: self.volume.join("config"),
            data_dir: self.volume.join("data"),
            client_port: self.client_port,
            peer_port: self.peer_port,
            bind: self.bind,
            peer_unseal: false,
            console_port: None,
            no_start: true,
        };
        node.resolve()
    }

    /// Returns this node's advertised host.
    pub(crate) fn host(&self) -> &str {
        self.hosts.first().map_or("", String::as_str)
    }

    /// Writes the operator directory of a new cluster, and its first node into the node's empty directories.
    pub(crate) fn create_cluster(&self, operator: &OperatorDir, options: &NodeOptions) -> anyhow::Result<()> {
        let created = operator::init(operator, self.init_options()?)?;
        operator::install_first_node(
            operator,
            &NodeOptions { first: true, ..options.clone() },
            None,
            &operator::ExternalKeys::default(),
        )?;
        operator::env::write(operator, Some(&created.credentials))
    }

    fn init_options(&self) -> anyhow::Result<InitOptions> {
        Ok(InitOptions {
            account: operator::account(&self.account_id.clone().unwrap_or_else(random_account_id))?,
            regions: operator::regions(&self.regions)?,
            credentials: Credentials::generate(),
            provider: InitProvider::ExternalKeyfile(self.private_keyfile.clone()),
        })
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        args: ProvisionArgs,
    }

    #[test]
    fn duplicate_peer_is_rejected() {
        let validate = |peers: &str| {
            let line = format!("provision --host a --cluster-store s --keyfile k --private-keyfile p --peer {peers}");
            Command::parse_from(line.split(' ')).args.node().map(drop).map_err(|error| error.to_string())
        };
        assert_eq!(validate("a,b,c"), Ok(()));
        assert_eq!(validate("a,b,b"), Err("--peer lists b more than once".to_owned()));
        assert_eq!(validate("a,b --peer A"), Err("--peer lists A more than once".to_owned()));
    }

    #[test]
    fn store_is_a_directory_or_a_secret() {
        assert_eq!("secret:a-1.b".parse(), Ok(StoreLocation::Secret("a-1.b".to_owned())));
        assert_eq!("/etc/conclave".parse(), Ok(StoreLocation::Directory("/etc/conclave".into())));
        for invalid in ["", "secret:", "secret:..", "secret:a/b", "secret:A", "secret:a?watch=1"] {
            assert!(invalid.parse::<StoreLocation>().is_err(), "{invalid}");
        }
    }
}
