//! Offline operator commands that set up a cluster: certificate authorities, root key, keyring and certificates.
//!
//! These run on the operator's machine and need no network. The cluster trusts the directory that `init` creates, so
//! that directory must be kept offline. Only the files that `issue-node` writes to a node directory are copied to a
//! node.

pub mod args;
mod authorities;
pub(crate) mod env;
mod external_keys;
mod init;
mod issue_node;
pub(crate) mod members;
mod rebuild;
mod renew_root;
mod staging;

use std::path::PathBuf;

use cli::operator_dir::{OperatorDir, issue_client};
use cli::output::Output;
use key_service::passphrase_cost;
use types::edit_distance::edit_distance;
use types::report::Usage;
use types::{AccountId, shell};

use self::args::{ClusterArgs, OperatorCommand, ensure_distinct_ports};
use crate::local_node::SYSTEM_DATA_DIR;
use crate::seal::args::ProviderChoice;
use crate::seal::write_shares;
use crate::unseal_input;

pub(crate) use self::authorities::Authorities;
pub(crate) use self::external_keys::{ExternalKeyfile, ExternalKeys, KeyfileProtection};
pub(crate) use self::init::create_cluster_files;
pub(crate) use self::init::{Credentials, InitOptions, InitProvider, init};
pub(crate) use self::issue_node::{
    ConfiguredNode, IssuedNode, NODE_FILES, NodeAddresses, NodeOptions, RestoredFiles, Tuning, issue_node, issue_root,
    reissue_node, write_adjusted, write_restored,
};
pub(crate) use self::issue_node::{install_first_node, mark_node_removed};
pub(crate) use self::rebuild::contents::{RebuildArgs, RebuiltFiles};
pub(crate) use self::staging::StagedDir;

const MISSING_TOKEN_OPTIONS: &str = "--provider pkcs11 requires --pkcs11-module, --pkcs11-token and --pkcs11-pin-file";

impl ClusterArgs {
    /// Validates the options, prompting for a passphrase if they select one.
    pub(crate) fn init_options(&self, account: AccountId) -> anyhow::Result<InitOptions> {
        let regions = regions(&self.regions)?;
        let provider = match self.provider {
            ProviderChoice::Keyfile => InitProvider::Keyfile,
            ProviderChoice::Passphrase => {
                let cost = passphrase_cost(self.passphrase.passphrase_memory_mib).map_err(Usage)?;
                InitProvider::Passphrase(unseal_input::new_passphrase()?, cost)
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

pub fn run(command: OperatorCommand, output: Output) -> anyhow::Result<()> {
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
            ensure_distinct_ports(args.client_port, args.peer_port)?;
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
            let created = args.out.join("data");
            let data = &options.data_dir;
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
            issue_client(&OperatorDir(args.dir), &args.out, &args.uri)?;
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
        OperatorCommand::Rebuild(args) => rebuild::run(&args, output),
        OperatorCommand::ProtectKeyfile(args) => crate::install::credential::protect(&args, output),
        OperatorCommand::Live(command) => crate::seal::run(command, output),
    }
}

/// Parses the `--account-id` argument.
pub(crate) fn account(text: &str) -> anyhow::Result<AccountId> {
    text.parse().map_err(|error| Usage(format!("--account-id {text}: {error}")).into())
}

/// Parses the `--region` arguments. Custom names are accepted unless they look like a misspelled AWS region.
pub(crate) fn regions(names: &[String]) -> anyhow::Result<Vec<types::Region>> {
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
pub(crate) fn bracketed(host: &str) -> String {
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
