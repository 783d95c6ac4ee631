//! The clusters under test. Each has three nodes on loopback, and uses TLS on every connection.

mod conclave;
mod etcd;
mod servers;
mod vault;

use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use tokio::task::JoinSet;

pub(crate) use conclave::Conclave;
pub(crate) use etcd::Etcd;
pub(crate) use vault::Vault;

use crate::load::clients::Target;

pub(crate) const NODES: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Api {
    Grpc,
    Https,
}

/// A running cluster. Dropping it stops the servers and removes their files.
#[derive(Debug)]
pub(crate) enum System {
    Conclave(Box<Conclave>),
    Etcd(Etcd),
    Vault(Vault),
}

impl System {
    pub(crate) fn serves(&self, api: Api) -> bool {
        matches!((self, api), (Self::Conclave(_), _) | (Self::Etcd(_), Api::Grpc) | (Self::Vault(_), Api::Https))
    }

    pub(crate) fn conclave(&self) -> Option<&Conclave> {
        match self {
            Self::Conclave(conclave) => Some(conclave),
            Self::Etcd(_) | Self::Vault(_) => None,
        }
    }

    /// Returns the target for `api`. A system with a single API always returns that one.
    pub(crate) async fn target(&self, api: Api) -> Result<Target> {
        match (self, api) {
            (Self::Conclave(conclave), Api::Grpc) => conclave.grpc(),
            (Self::Conclave(conclave), Api::Https) => conclave.https_in_role().await,
            (Self::Etcd(etcd), _) => Ok(etcd.target()),
            (Self::Vault(vault), _) => vault.target().await,
        }
    }

    /// Creates a P-256 signing key and returns its public key in DER, or `None` if the system cannot sign.
    pub(crate) async fn create_signing_key(&self) -> Result<Option<Vec<u8>>> {
        match self {
            Self::Conclave(conclave) => conclave.create_signing_key().await.map(Some),
            Self::Etcd(_) => Ok(None),
            Self::Vault(vault) => vault.create_signing_key().await.map(Some),
        }
    }

    pub(crate) fn pids(&self) -> Result<Vec<u32>> {
        match self {
            Self::Conclave(conclave) => conclave.pids(),
            Self::Etcd(Etcd { servers, .. }) | Self::Vault(Vault { servers, .. }) => Ok(servers.pids()),
        }
    }

    pub(crate) fn data_dirs(&self) -> Result<Vec<PathBuf>> {
        match self {
            Self::Conclave(conclave) => Ok(conclave.cluster.nodes()?.into_iter().map(|node| node.data_dir).collect()),
            Self::Etcd(Etcd { servers, .. }) | Self::Vault(Vault { servers, .. }) => {
                Ok((0..NODES).map(|number| servers.data_dir(number)).collect())
            }
        }
    }

    /// Returns the number of the node that leads.
    pub(crate) async fn leader(&self) -> Result<usize> {
        match self {
            Self::Conclave(conclave) => conclave.leader().await,
            Self::Etcd(etcd) => etcd.leader().await,
            Self::Vault(_) => bail!("failovers are measured over gRPC only"),
        }
    }

    /// Returns the Raft term, which increases with every election.
    pub(crate) async fn term(&self) -> Result<u64> {
        match self {
            Self::Conclave(conclave) => conclave.term().await,
            Self::Etcd(etcd) => etcd.target().node(0).etcd_term().await,
            Self::Vault(_) => bail!("elections are counted over gRPC only"),
        }
    }

    /// Sends SIGKILL to some nodes and waits for them to exit.
    pub(crate) fn kill(&mut self, nodes: Range<usize>) -> Result<()> {
        match self {
            Self::Conclave(conclave) => conclave.kill(nodes),
            Self::Etcd(Etcd { servers, .. }) | Self::Vault(Vault { servers, .. }) => servers.kill(nodes),
        }
    }

    /// Starts killed nodes again, without waiting. Returns the launchers that are still running.
    pub(crate) fn respawn(&mut self, nodes: Range<usize>) -> Result<JoinSet<Result<()>>> {
        match self {
            Self::Conclave(conclave) => conclave.respawn(nodes),
            Self::Etcd(Etcd { servers, .. }) | Self::Vault(Vault { servers, .. }) => {
                servers.respawn(nodes).map(|()| JoinSet::new())
            }
        }
    }
}

/// Returns the absolute path of a binary. A bare name is looked up on `PATH`, which the servers do not inherit.
pub(crate) fn locate(binary: &Path) -> Result<PathBuf> {
    let candidates = match binary.components().count() {
        1 => std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()).map(|dir| dir.join(binary)).collect(),
        _ => vec![binary.to_owned()],
    };
    let found = candidates.into_iter().find(|path| path.is_file());
    Ok(std::path::absolute(found.with_context(|| format!("cannot find {}", binary.display()))?)?)
}

/// Returns the version that `binary --version` prints.
pub(crate) fn version(binary: &Path) -> Result<String> {
    let printed = testkit::Program::new(binary, &std::env::temp_dir()).args(["--version"]).run()?.success()?;
    Ok(parse_version(&printed).with_context(|| format!("{} prints no version", binary.display()))?.to_owned())
}

fn parse_version(text: &str) -> Option<&str> {
    let mut words = text.split([' ', '\n', ',', '+']).map(|word| word.trim_start_matches('v'));
    words.find(|word| word.starts_with(|first: char| first.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_of_all_systems_parse() {
        assert_eq!(parse_version("conclave 0.3.0+0123456789ab\n"), Some("0.3.0"));
        assert_eq!(parse_version("etcd Version: 3.4.23\nGo Version: go1.19.8\n"), Some("3.4.23"));
        assert_eq!(parse_version("Vault v2.0.1, built 2025-12-27T12:57:10Z\n"), Some("2.0.1"));
        assert_eq!(parse_version("usage"), None);
    }

    #[test]
    fn binaries_are_found_by_name_or_path() {
        assert!(locate(Path::new("sh")).unwrap().is_absolute());
        assert_eq!(locate(Path::new("/bin/sh")).unwrap(), Path::new("/bin/sh"));
        assert!(locate(Path::new("./sh")).is_err());
    }
}
