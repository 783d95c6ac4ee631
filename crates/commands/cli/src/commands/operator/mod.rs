//! Offline operator commands that set up a cluster: certificate authorities, root key, keyring and certificates.
//!
//! These run on the operator's machine and need no network. The cluster trusts the directory that `init` creates, so
//! that directory must be kept offline. Only the files that `issue-node` writes to a node directory are copied to a
//! node.

pub(crate) mod args;
mod authorities;
pub mod env;
mod external_keys;
mod init;
pub(crate) mod issue_client;
mod issue_node;
pub(crate) mod members;
mod rebuild;
mod renew_root;
mod staging;

use std::path::{Path, PathBuf};

use key_service::passphrase_cost;
use serde::{Deserialize, Serialize};
use types::edit_distance::edit_distance;
use types::report::Usage;
use types::{AccountId, ClusterId, shell};

use self::args::{ClusterArgs, OperatorCommand};
use super::seal::args::ProviderChoice;
use super::seal::write_shares;
use crate::output::Output;
use crate::prompt;

pub(crate) use self::authorities::Authorities;
pub use self::external_keys::{ExternalKeyfile, ExternalKeys, KeyfileProtection};
pub(crate) use self::init::create_cluster_files;
pub use self::init::{Credentials, InitOptions, InitProvider, InitializedCluster, init};
pub use self::issue_node::{
    ConfiguredNode, IssuedNode, NODE_FILES, NodeAddresses, NodeOptions, RestoredFiles, Tuning, issue_node, issue_root,
    reissue_node, write_adjusted, write_restored,
};
pub(crate) use self::issue_node::{install_first_node, mark_node_removed};
pub use self::rebuild::{Rebuild, RebuildArgs, RebuiltFiles};
pub use self::staging::StagedDir;

/// The default data directory under systemd, inside the unit's `StateDirectory`.
const SYSTEM_DATA_DIR: &str = "/var/lib/conclave/data";

const MISSING_TOKEN_OPTIONS: &str = "--provider pkcs11 requires --pkcs11-module, --pkcs11-token and --pkcs11-pin-file";

/// The layout of the operator directory.
#[derive(Clone, Debug)]
pub struct OperatorDir(pub PathBuf);

macro_rules! paths {
    ($($(#[$doc:meta])* $name:ident = $file:literal;)+) => {
        const FILE_NAMES: &[&str] = &[$($file),+];

        impl OperatorDir {
            $($(#[$doc])* pub fn $name(&self) -> PathBuf {
                self.0.join($file)
            })+
        }
    };
}

paths! {
    /// The cluster ID, account and regions.
    cluster = "cluster.json";
    node_ca = "node-ca.pem";
    node_ca_key = "node-ca.key";
    /// The client CA. Trusting this file also means trusting the server certificates on the client ports.
    client_ca = "client-ca.pem";
    /// A copy of `client-ca.pem`, under the name that clients are taught.
    ca = "ca.pem";
    client_ca_key = "client-ca.key";
    /// The CA for client port certificates. Older directories have none.
    server_ca = "server-ca.pem";
    server_ca_key = "server-ca.key";
    /// The root client certificate, for the `conclave` command.
    root_certificate = "root.pem";
    root_key = "root.key";
    /// The keyfile that unwraps the root key.
    keyfile = "root.keyfile";
    /// The encrypted barrier key terms.
    keyring = "keyring";
    /// The first node's encrypted bootstrap proposal.
    bootstrap = "bootstrap";
    /// The PKCS#11 token that unwraps the root key, without its PIN.
    token = "token.json";
    /// Contains one file per issued node ID.
    issued = "issued";
    /// Shell variables that point commands at the cluster.
    env = "env";
    /// Contains the client CAs that were trusted when the directory was rebuilt, or that a rotation has replaced.
    former_client_cas = "former-client-cas";
}

/// The content of `cluster.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ClusterFile {
    pub(crate) cluster_id: String,
    pub(crate) account_id: String,
    pub(crate) regions: Vec<String>,
}

impl OperatorDir {
    /// Brings `ca.pem` up to date. Returns the file to give to clients, which differs if the site has its own `ca.pem`.
    pub(crate) fn write_ca(&self) -> anyhow::Result<PathBuf> {
        let is_written = files::write_ca_file(&self.client_ca(), &files::read_text(&self.client_ca())?)?;
        Ok(if is_written { self.ca() } else { self.client_ca() })
    }

    /// Returns whether `path` is this directory's CA file, under either name.
    fn has_ca_file(&self, path: &Path) -> bool {
        path == self.ca() || path == self.client_ca()
    }

    pub(crate) fn read_cluster(&self) -> anyhow::Result<(ClusterFile, ClusterId)> {
        let text = files::read_text(&self.cluster())?;
        let file: ClusterFile = serde_json::from_str(&text)?;
        let id = file.cluster_id.parse()?;
        Ok((file, id))
    }
}

impl ClusterArgs {
    /// Validates the options, prompting for a passphrase if they select one.
    pub(crate) fn init_options(&self, account: AccountId) -> anyhow::Result<InitOptions> {
        let regions = regions(&self.regions)?;
        let provider = match self.provider {
            ProviderChoice::Keyfile => InitProvider::Keyfile,
            ProviderChoice::Passphrase => {
                let cost = passphrase_cost(self.passphrase.passphrase_memory_mib).map_err(Usage)?;
                InitProvider::Passphrase(prompt::new_passphrase()?, cost)
            }
            ProviderChoice::Pkcs11 => {
                let token = self.token.token()?.ok_or_else(|| Usage(MISSING_TOKEN_OPTIONS.to_owned()))?;
                InitProvider::Pkcs11 { token, create_key: self.pkcs11_create_key }
            }
            ProviderChoice::Shamir => InitProvider::Shamir { shares: self.shares, threshold: self.threshold },
        };
        Ok(InitOptions { account, regions, credentials: Credentials::generate(), provider })
    }
}

pub(crate) fn run(command: OperatorCommand, output: Output, rebuild: Rebuild) -> anyhow::Result<()> {
    match command {
        OperatorCommand::Init(args) => {
            let options = args.cluster.init_options(account(&args.account_id)?)?;
            let operator = OperatorDir(args.dir);
            let staged = StagedDir::begin(&operator)?;
            let created = create_cluster_files(&staged, options)?;
            env::write(&operator, Some(&created.credentials))?;
            output.print(&created.for_output(), |out| {
                writeln!(out, "created cluster {} in {}", created.cluster, created.dir.display())?;
                writeln!(out, "root access key (also saved in {}):", operator.env().display())?;
                writeln!(out, "  AWS_ACCESS_KEY_ID={}", created.credentials.access_key_id.as_str())?;
                writeln!(out, "  AWS_SECRET_ACCESS_KEY={}", created.credentials.secret_access_key.as_str())?;
                write_shares(out, &created.shares.iter().map(|share| share.as_str()).collect::<Vec<_>>())?;
                writeln!(out, "keep {} offline; next: conclave operator issue-node --first ...", created.dir.display())
            })?;
            // The shares exist only in the output.
            staged.commit()
        }
        OperatorCommand::IssueNode(args) if args.reissue => {
            let operator = OperatorDir(args.dir);
            let tls = reissue_node(&operator, &args.out, types::NodeId(args.id), args.hosts)?;
            env::write(&operator, None)?;
            let json = serde_json::json!({
                "id": args.id, "dir": args.out, "config": null, "data_dir": null, "tls": tls,
            });
            output.print(&json, |out| {
                writeln!(out, "wrote new certificates for node {} to {}", args.id, tls.display())?;
                writeln!(
                    out,
                    "replace the node's `tls` directory with this one and make the server's user its owner; the \
                     node reloads it within 10 s"
                )
            })
        }
        OperatorCommand::IssueNode(args) => {
            let host = args.hosts.first().cloned().unwrap_or_default();
            let addresses = NodeAddresses {
                client_listen: args.client_listen(),
                client_advertise: format!("{}:{}", bracketed(&host), args.client_port),
                peer_listen: args.peer_listen(),
                peer_advertise: format!("{}:{}", bracketed(&host), args.peer_port),
            };
            let (install, data) = match (args.install_dir, args.data_dir) {
                (Some(install), data) => (install, data.unwrap_or_else(|| PathBuf::from(SYSTEM_DATA_DIR))),
                (None, data) => {
                    let created = std::path::absolute(&args.out)?;
                    let data = data.unwrap_or_else(|| created.join("data"));
                    (created, data)
                }
            };
            for (option, path) in [("--install-dir", &install), ("--data-dir", &data)] {
                if !path.is_absolute() {
                    let text = format!("{option} {}: must be an absolute path on the node's machine", path.display());
                    return Err(Usage(text).into());
                }
            }
            if args.client_port == args.peer_port {
                let text = format!("--client-port and --peer-port must differ, but both are {}", args.client_port);
                return Err(Usage(text).into());
            }
            let options = NodeOptions {
                id: types::NodeId(args.id),
                hosts: args.hosts,
                addresses,
                first: args.first,
                install_dir: install,
                data_dir: data,
                tuning: Tuning::Default,
                peer_unseal: args.peer_unseal,
                console_port: None,
            };
            let operator = OperatorDir(args.dir);
            let IssuedNode { config, pin_file } = issue_node(&operator, &args.out, &options)?;
            env::write(&operator, None)?;
            let (created, data) = (args.out.join("data"), &options.data_dir);
            let mut json = serde_json::json!({ "id": args.id, "dir": args.out, "config": config, "data_dir": data });
            if let Some(pin_file) = &pin_file {
                json["pin_file"] = pin_file.display().to_string().into();
            }
            output.print(&json, |out| {
                writeln!(out, "wrote node {} to {}", args.id, args.out.display())?;
                if data.is_absolute() && std::path::absolute(&created)? != *data {
                    writeln!(
                        out,
                        "copy the contents of {} to {} on the node's machine",
                        created.display(),
                        data.display()
                    )?;
                }
                if let Some(pin_file) = &pin_file {
                    writeln!(
                        out,
                        "save the token's PIN in {} on the node's machine, with mode 0600",
                        pin_file.display()
                    )?;
                }
                Ok(())
            })
        }
        OperatorCommand::IssueClient(args) => {
            issue_client::issue_client(&OperatorDir(args.dir), &args.out, &args.uri)?;
            output.print(&serde_json::json!({ "uri": args.uri, "dir": args.out }), |out| {
                writeln!(out, "wrote the certificate for {} to {}", args.uri, args.out.display())?;
                writeln!(out, "next: conclave iam bind-certificate --certificate-uri {} ...", shell::quoted(&args.uri))
            })
        }
        OperatorCommand::IssueRoot(args) => {
            issue_root(&OperatorDir(args.dir), account(&args.account_id)?, &args.out)?;
            let json = serde_json::json!({ "account_id": args.account_id, "dir": args.out });
            output.print(&json, |out| {
                writeln!(out, "wrote root.pem and root.key for account {} to {}", args.account_id, args.out.display())
            })
        }
        OperatorCommand::RenewRoot { dir } => renew_root::run(dir, output),
        OperatorCommand::Rebuild(args) => rebuild(&args, output),
        OperatorCommand::Live(command) => super::seal::run(command, output),
    }
}

/// Lists a directory without `lost+found`, which is present at the root of a new file system.
fn entries(dir: &Path) -> impl Iterator<Item = std::fs::DirEntry> {
    std::fs::read_dir(dir).into_iter().flatten().flatten().filter(|entry| entry.file_name() != "lost+found")
}

/// Fails if `dir` already contains files.
pub(crate) fn ensure_empty_dir(dir: &Path) -> anyhow::Result<()> {
    let is_empty = entries(dir).next().is_none();
    if is_empty { Ok(()) } else { Err(Usage(format!("{} is not empty; nothing was written", dir.display())).into()) }
}

/// Removes everything written to a directory that passed [`ensure_empty_dir`], and the directory itself unless it
/// existed before.
pub(crate) fn discard(dir: &Path, was_there: bool) {
    for entry in entries(dir) {
        let is_dir = entry.file_type().is_ok_and(|kind| kind.is_dir());
        // Best effort: the next attempt reports any leftover file.
        let _left = if is_dir { std::fs::remove_dir_all(entry.path()) } else { std::fs::remove_file(entry.path()) };
    }
    if !was_there {
        let _left = std::fs::remove_dir(dir);
    }
}

/// Parses the `--account-id` argument.
pub fn account(text: &str) -> anyhow::Result<AccountId> {
    text.parse().map_err(|error| Usage(format!("--account-id {text}: {error}")).into())
}

/// Parses the `--region` arguments. Custom names are accepted unless they look like a misspelled AWS region.
pub fn regions(names: &[String]) -> anyhow::Result<Vec<types::Region>> {
    let parse = |name: &String| {
        if let Some(intended) = suggest_region(name) {
            return Err(Usage(format!("--region {name}: did you mean {intended}?")).into());
        }
        types::Region::parse(name).map_err(|error| Usage(format!("--region {name}: {error}")).into())
    };
    names.iter().map(parse).collect()
}

/// Returns the intended AWS region if `name` looks like a typo. A name that ends in a valid direction and any number,
/// or that has a non-AWS prefix, is not considered a typo.
fn suggest_region(name: &str) -> Option<&'static str> {
    const REGIONS: [&str; 34] = [
        "af-south-1",
        "ap-east-1",
        "ap-east-2",
        "ap-northeast-1",
        "ap-northeast-2",
        "ap-northeast-3",
        "ap-south-1",
        "ap-south-2",
        "ap-southeast-1",
        "ap-southeast-2",
        "ap-southeast-3",
        "ap-southeast-4",
        "ap-southeast-5",
        "ap-southeast-6",
        "ap-southeast-7",
        "ca-central-1",
        "ca-west-1",
        "eu-central-1",
        "eu-central-2",
        "eu-north-1",
        "eu-south-1",
        "eu-south-2",
        "eu-west-1",
        "eu-west-2",
        "eu-west-3",
        "il-central-1",
        "me-central-1",
        "me-south-1",
        "mx-central-1",
        "sa-east-1",
        "us-east-1",
        "us-east-2",
        "us-west-1",
        "us-west-2",
    ];
    const DIRECTIONS: [&str; 7] = ["central", "east", "north", "northeast", "south", "southeast", "west"];
    const MAX_EDIT_DISTANCE: usize = 2;
    let (start, number) = name.rsplit_once('-').unwrap_or((name, ""));
    let direction = start.rsplit('-').next().unwrap_or_default();
    if DIRECTIONS.contains(&direction) && number.parse::<u8>().is_ok() {
        return None;
    }
    let area = name.split('-').next().unwrap_or_default();
    let of_area = REGIONS.into_iter().filter(|region| region.split('-').next() == Some(area));
    let (fewest, region) = of_area.map(|region| (edit_distance(name, region), region)).min()?;
    (fewest <= MAX_EDIT_DISTANCE).then_some(region)
}

/// Wraps an IPv6 address in brackets so that a port can follow it.
pub fn bracketed(host: &str) -> String {
    if host.parse::<std::net::Ipv6Addr>().is_ok() { format!("[{host}]") } else { host.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn region_typos_rejected_and_custom_names_accepted() {
        for (name, intended) in [
            ("eu-centrl1", "eu-central-1"),
            ("eu-centrl-1", "eu-central-1"),
            ("us-esat-1", "us-east-1"),
            ("eu-west1", "eu-west-1"),
        ] {
            assert_eq!(suggest_region(name), Some(intended), "{name}");
        }
        for name in
            ["eu-central-1", "us-gov-west-1", "eu-west-9", "cn-north-1", "uk-south-1", "dc1", "eu-lab", "berlin"]
        {
            assert_eq!(suggest_region(name), None, "{name}");
        }
    }
}
