//! A throwaway cluster of real `conclave server` processes on 127.0.0.1, with proxies between the nodes.
//!
//! The cluster is set up with the same commands that an operator would run. It has a fixed number of *slots*, each with
//! its own addresses and data directory. Slot N starts out with node N. A replacement node takes over the slot, so
//! endpoints stay valid for the cluster's lifetime while node IDs change.

mod admin;
mod corrupt;
mod diagnosis;
pub mod environment;
pub mod launch;
mod node;
pub mod ports;
mod power;
mod probe;
mod reaper;
mod replace;
mod setup;
mod voters;
mod wait;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result};
use parking_lot::{Mutex, MutexGuard};
use tempfile::TempDir;
use tonic::transport::Channel;

pub use self::admin::{NodeDigest, find_leader, leader_in};
pub use self::environment::{AccessKey, ClientSettings};
pub use self::node::Crash;

use self::launch::Server;
use self::node::Slot;
use self::ports::PortReservations;
use self::reaper::Reaper;
use crate::fault_kind::FaultKind;
use crate::guarantees::availability::Probe;
use crate::guarantees::health::Diagnosis;
use crate::links::{Change, Links};
use crate::machine::Machine;

/// The account that the root credentials belong to.
pub const ACCOUNT_ID: &str = "123456789012";
/// The only region that the cluster serves.
pub const REGION: &str = "us-east-1";

/// A current member of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Node {
    pub id: u64,
    /// The ID of the first node that had these addresses.
    pub slot: u64,
    pub client_addr: SocketAddr,
    pub peer_addr: SocketAddr,
}

/// A running cluster in a temporary directory.
///
/// Its processes and files are removed when it is dropped, and also if this process is killed. The nodes are in their own
/// process group, so Ctrl-C does not reach them.
pub struct LocalCluster {
    binary: PathBuf,
    /// The faults that the nodes are prepared for.
    faults: Vec<FaultKind>,
    /// Fields are dropped in order: the nodes must exit before their directory is removed.
    members: Mutex<Members>,
    reaper: Option<Reaper>,
    dir: TempDir,
    links: Links,
    settings: ClientSettings,
    access_key: AccessKey,
    /// Admin channels, by slot.
    channels: BTreeMap<u64, Channel>,
    _ports: PortReservations,
}

#[derive(Debug, Default)]
struct Members {
    slots: Vec<Slot>,
    /// The IDs of nodes that have been replaced.
    former: Vec<u64>,
    /// Whether the cluster's voters may differ from those of `slots`.
    is_switching: bool,
    exits: Vec<Crash>,
    incidents: Incidents,
}

/// What happened to the nodes during the faults.
#[derive(Debug, Default)]
pub(crate) struct Incidents {
    /// Nodes that should have returned, but did not.
    pub(crate) failures: Vec<String>,
    /// Nodes that were replaced because of damage that they need not repair.
    pub(crate) refusals: Vec<String>,
    /// Why a power failure could not be simulated.
    pub(crate) obstacles: Vec<String>,
    pub(crate) diagnoses: Vec<Diagnosis>,
    pub(crate) probes: Vec<Probe>,
    /// The nodes whose audit files were damaged, and when.
    pub(crate) damaged_trails: Vec<(u64, Instant)>,
}

impl LocalCluster {
    /// Returns the current members, in slot order.
    pub fn nodes(&self) -> Vec<Node> {
        self.members().slots.iter().map(|slot| slot.node).collect()
    }

    /// Returns the endpoints, in slot order, and the paths of the CA and the root user's certificate.
    pub fn client_settings(&self) -> &ClientSettings {
        &self.settings
    }

    /// Returns the root user's access key.
    pub fn access_key(&self) -> &AccessKey {
        &self.access_key
    }

    /// Returns the variables that point `conclave`, the AWS CLI and the SDKs at the cluster, as in the `env` file of
    /// `conclave dev`. They include the secret access key.
    pub fn environment(&self) -> Vec<(&'static str, OsString)> {
        let mut variables = self.settings.variables();
        variables.extend(self.access_key.variables());
        variables
    }

    /// Returns the temporary directory that holds all of the cluster's files.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Returns the ID and log file of every node that was ever a member, ordered by ID.
    pub fn logs(&self) -> Vec<(u64, PathBuf)> {
        let members = self.members();
        let mut ids: Vec<u64> = members.slots.iter().map(|slot| slot.node.id).collect();
        ids.extend(&members.former);
        ids.sort_unstable();
        ids.into_iter().map(|id| (id, self.log_file(id))).filter(|(_, log)| log.exists()).collect()
    }

    /// Copies every log to `dir/node-ID.log`, creating the directory if necessary.
    pub fn save_logs(&self, dir: &Path) -> Result<()> {
        fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        for (id, log) in self.logs() {
            let copy = dir.join(format!("node-{id}.log"));
            fs::copy(log, &copy).with_context(|| format!("cannot write {}", copy.display()))?;
        }
        Ok(())
    }

    /// Heals all links, disks and clocks, resumes paused and suspended nodes, restarts dead ones, and completes a repair
    /// or an interrupted replacement or switch. Does not wait for a leader. Idempotent.
    pub async fn heal(&self) -> Result<()> {
        self.links.apply(&Change::HealAll)?;
        self.nodes().into_iter().try_for_each(|node| self.machine(node).heal())?;
        let started = self.start_nodes().await;
        // These can still complete if some other node fails to start.
        let repaired = Box::pin(self.finish_repair()).await;
        let replaced = self.finish_replacement().await;
        let switched = self.finish_switch().await;
        started.and(repaired).and(replaced).and(switched)
    }

    /// Returns the machine of a node's slot.
    pub(crate) fn machine(&self, node: Node) -> Machine {
        Machine::of(&self.node_dir(node.slot))
    }

    pub(crate) fn take_incidents(&self) -> Incidents {
        std::mem::take(&mut self.members().incidents)
    }

    /// Returns the links, whose endpoints are slots.
    pub(crate) fn links(&self) -> &Links {
        &self.links
    }

    fn members(&self) -> MutexGuard<'_, Members> {
        self.members.lock()
    }

    fn server(&self, Node { id, client_addr, peer_addr, .. }: Node) -> Server {
        Server { id, dir: self.node_dir(id), client_addr, peer_addr }
    }

    fn needs_library(&self) -> bool {
        self.faults.iter().any(|kind| kind.needs_library())
    }

    fn node_dir(&self, id: u64) -> PathBuf {
        self.dir().join("nodes").join(id.to_string())
    }

    fn log_file(&self, id: u64) -> PathBuf {
        self.node_dir(id).join("server.log")
    }
}

impl fmt::Debug for LocalCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LocalCluster").field("dir", &self.dir()).field("nodes", &self.nodes()).finish_non_exhaustive()
    }
}
