//! The directory layout of a dev cluster.

use std::fs::{File, OpenOptions};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::Context;
use chaos::cluster::launch::Server;
use chaos::machine::Machine;
use cli::operator_dir::OperatorDir;
use files::Access;
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};
use types::NodeId;
use types::report::Usage;

/// A node's entry in `nodes.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeEntry {
    pub(crate) id: u64,
    /// The PID of the most recent start. The process may have exited since.
    pub(crate) pid: u32,
    pub(crate) client_addr: String,
    pub(crate) peer_addr: String,
    /// `None` if the node was started by a release without a console.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) console_addr: Option<SocketAddr>,
    pub(crate) data_dir: PathBuf,
    pub(crate) log: PathBuf,
    /// Whether the most recent start was under `dev --faults`, with its proxies and its fault library.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) proxied: bool,
}

impl NodeEntry {
    /// Returns the ports that the node listens on.
    pub(crate) fn ports(&self) -> impl Iterator<Item = u16> + use<> {
        let addresses = [self.client_addr.parse().ok(), self.peer_addr.parse().ok(), self.console_addr];
        addresses.into_iter().flatten().map(|address| address.port())
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Layout {
    dir: PathBuf,
}

/// A file lock that is released on drop or when the process exits.
#[derive(Debug)]
pub(crate) struct Lock(#[expect(dead_code, reason = "closing the file releases the lock")] File);

impl Layout {
    /// Opens the directory, creating it if necessary.
    pub(crate) fn open(dir: &Path) -> anyhow::Result<Self> {
        files::private_dir(dir)?;
        let dir = std::fs::canonicalize(dir).with_context(|| format!("cannot use {}", dir.display()))?;
        Ok(Self { dir })
    }

    /// Fails if an unrelated file has a name that the dev cluster uses, such as `env` in a Python project.
    pub(crate) fn ensure_no_conflicts(&self) -> anyhow::Result<()> {
        if self.options_file().exists() {
            return Ok(());
        }
        let ours = [
            self.env_file(),
            self.roots_file(),
            self.nodes_file(),
            self.credentials_file(),
            self.operator().0,
            self.nodes(),
        ];
        match ours.iter().find(|path| path.exists()) {
            Some(taken) => {
                let taken = taken.display();
                Err(Usage(format!(
                    "{taken} already exists and does not belong to a dev cluster: choose an empty directory"
                ))
                .into())
            }
            None => Ok(()),
        }
    }

    /// Opens the directory of a cluster that has been started before.
    pub(crate) fn existing(dir: &Path) -> anyhow::Result<Self> {
        if !dir.join("nodes.json").exists() {
            return Err(Usage(format!(
                "{}: no dev cluster in this directory. Set --data-dir to the directory that \
                `conclave dev` printed at startup",
                dir.display()
            ))
            .into());
        }
        Self::open(dir)
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(crate) fn operator(&self) -> OperatorDir {
        OperatorDir(self.dir.join("operator"))
    }

    pub(crate) fn nodes(&self) -> PathBuf {
        self.dir.join("nodes")
    }

    pub(crate) fn node(&self, id: NodeId) -> PathBuf {
        self.nodes().join(id.to_string())
    }

    /// Returns the staging directory, in which files are created before they move into place.
    pub(crate) fn staging_dir(&self) -> PathBuf {
        self.dir.join(".unfinished")
    }

    pub(crate) fn node_config(&self, id: NodeId) -> PathBuf {
        self.node(id).join("conclave.toml")
    }

    pub(crate) fn server(&self, entry: &NodeEntry) -> anyhow::Result<Server> {
        let client_addr = entry.client_addr.parse()?;
        let peer_addr = entry.peer_addr.parse()?;
        Ok(Server { id: entry.id, dir: self.node(NodeId(entry.id)), client_addr, peer_addr })
    }

    pub(crate) fn machine(&self, entry: &NodeEntry) -> Machine {
        Machine::of(&self.node(NodeId(entry.id)))
    }

    pub(crate) fn options_file(&self) -> PathBuf {
        self.dir.join("dev.json")
    }

    pub(crate) fn env_file(&self) -> PathBuf {
        self.dir.join("env")
    }

    /// Returns the path of a bundle containing the system roots and the cluster's CA. It is for programs that ignore
    /// the system roots when given a custom CA file.
    pub(crate) fn roots_file(&self) -> PathBuf {
        self.dir.join("roots.pem")
    }

    /// Returns the path of the saved root access key, which is needed to rewrite `env` on each start.
    pub(crate) fn credentials_file(&self) -> PathBuf {
        self.dir.join("root-access-key")
    }

    pub(crate) fn nodes_file(&self) -> PathBuf {
        self.dir.join("nodes.json")
    }

    /// Acquires the lock that is held while `dev` runs.
    pub(crate) fn lock_dev(&self) -> anyhow::Result<Lock> {
        let path = self.dir.join("dev.lock");
        let file = lock_file(&path)?;
        flock(&file, FlockOperation::NonBlockingLockExclusive).map_err(|_| {
            anyhow::anyhow!(
                "another `conclave dev` is already running in {}: stop it, or choose another \
                --data-dir",
                self.dir.display()
            )
        })?;
        Ok(Lock(file))
    }

    /// Acquires the lock that is held while changing `nodes.json` or starting a node.
    pub(crate) fn lock_nodes(&self) -> anyhow::Result<Lock> {
        let path = self.dir.join("nodes.lock");
        let file = lock_file(&path)?;
        flock(&file, FlockOperation::LockExclusive).with_context(|| format!("cannot lock {}", path.display()))?;
        Ok(Lock(file))
    }

    /// Returns the nodes that have been started. Empty before the first start.
    pub(crate) fn read_nodes(&self) -> anyhow::Result<Vec<NodeEntry>> {
        let path = self.nodes_file();
        if !path.exists() {
            return Ok(Vec::new());
        }
        serde_json::from_str(&files::read_text(&path)?).with_context(|| format!("{} is corrupt", path.display()))
    }

    /// Replaces `nodes.json` atomically. The caller holds [`Self::lock_nodes`].
    pub(crate) fn write_nodes(&self, nodes: &[NodeEntry]) -> anyhow::Result<()> {
        files::replace(&self.nodes_file(), Access::Public, &serde_json::to_vec_pretty(nodes)?)
    }
}

fn lock_file(path: &Path) -> anyhow::Result<File> {
    let mut options = OpenOptions::new();
    options.create(true).truncate(false).write(true);
    options.open(path).with_context(|| format!("cannot open {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_with_conflicting_files_is_rejected() {
        for taken in ["env", "nodes.json", "operator"] {
            let dir = tempfile::tempdir().unwrap();
            let layout = Layout::open(dir.path()).unwrap();
            std::fs::write(dir.path().join("notes.txt"), "").unwrap();
            layout.ensure_no_conflicts().unwrap();
            std::fs::create_dir(dir.path().join(taken)).unwrap();
            let rejected = layout.ensure_no_conflicts().unwrap_err();
            assert!(rejected.is::<Usage>() && rejected.to_string().contains(taken), "{rejected}");
            std::fs::write(layout.options_file(), "").unwrap();
            layout.ensure_no_conflicts().unwrap();
        }
    }
}
