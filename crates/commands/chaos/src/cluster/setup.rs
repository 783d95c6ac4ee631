//! Creates a cluster with `operator init`, `operator issue-node` and the `AddNode` call.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;
use zeroize::Zeroizing;

use super::launch::{START_TIMEOUT, Server, form_cluster};
use super::node::Slot;
use super::ports::PortReservations;
use super::reaper::{Reaper, isolated_command};
use super::{ACCOUNT_ID, AccessKey, ClientSettings, LocalCluster, Members, Node, REGION};
use crate::fault_kind::FaultKind;
use crate::links::Links;

/// The supported cluster sizes. Faults need a majority that can outlive a node.
const SIZES: std::ops::RangeInclusive<usize> = 3..=10;
/// The node that bootstraps the cluster.
const FIRST_NODE: u64 = 1;

impl LocalCluster {
    /// Starts `size` nodes from the `conclave` executable `binary`, and waits until all are voters and have caught up.
    /// They load the fault library if one of `faults` needs it. Dropping the future removes whatever has been started.
    pub async fn start(binary: &Path, size: usize, faults: &[FaultKind]) -> Result<Self> {
        ensure!(SIZES.contains(&size), "a cluster must have {} to {} nodes", SIZES.start(), SIZES.end());
        let cluster = Box::pin(Self::create(binary, size, faults)).await?;
        for node in cluster.nodes() {
            cluster.issue_node(node).await?;
        }
        cluster.start_nodes().await?;
        if cluster.needs_library() {
            cluster.nodes().into_iter().try_for_each(|node| cluster.machine(node).ensure_loaded())?;
        }
        let servers: Vec<Server> = cluster.nodes().into_iter().map(|node| cluster.server(node)).collect();
        form_cluster(&servers, &cluster.settings).await?;
        cluster.settle(START_TIMEOUT).await?;
        Ok(cluster)
    }

    /// Creates the directory, the credentials and the links.
    async fn create(binary: &Path, size: usize, faults: &[FaultKind]) -> Result<Self> {
        let binary = std::path::absolute(binary)?;
        let parent = std::path::absolute(std::env::temp_dir())?;
        let dir = tempfile::Builder::new().prefix("conclave-chaos-").permissions(private()).tempdir_in(&parent);
        let dir = dir.with_context(|| format!("cannot create a directory in {}", parent.display()))?;
        let reaper = Reaper::start(dir.path())?;

        let operator = dir.path().join("operator");
        let mut init = isolated_command(&binary, dir.path(), reaper.as_ref());
        init.args(["operator", "init", "--account-id", ACCOUNT_ID, "--region", REGION, "--dir"]).arg(&operator);
        run(init).await.context("cannot create the cluster")?;
        let access_key = AccessKey::parse(&Zeroizing::new(files::read_text(&operator.join("env"))?))?;

        let mut ports = PortReservations::default();
        let nodes = (1..).take(size).map(|id| allocate_node(id, &mut ports)).collect::<Result<Vec<_>>>()?;
        let links = Links::between(&nodes.iter().map(|node| (node.slot, node.peer_addr)).collect())?;
        let settings = ClientSettings {
            endpoints: nodes.iter().map(|node| node.client_addr).collect(),
            region: REGION.to_owned(),
            ca: operator.join("client-ca.pem"),
            certificate: operator.join("root.pem"),
            key: operator.join("root.key"),
            roots: dir.path().join("roots.pem"),
        };
        settings.write_roots()?;
        let channels = nodes.iter().map(|node| Ok((node.slot, settings.channel(node.client_addr)?)));
        let channels = channels.collect::<Result<BTreeMap<_, _>>>()?;
        let members = Mutex::new(Members { slots: nodes.into_iter().map(Slot::new).collect(), ..Members::default() });
        let faults = faults.to_vec();
        Ok(Self { binary, faults, members, reaper, dir, links, settings, access_key, channels, _ports: ports })
    }

    /// Creates a node's configuration and certificates. All nodes of a slot use the same data directory.
    pub(super) async fn issue_node(&self, node: Node) -> Result<()> {
        let mut issue = self.command();
        issue.args(["operator", "issue-node", "--host", "127.0.0.1", "--host", "localhost", "--bind", "127.0.0.1"]);
        issue.args(["--id", &node.id.to_string()]).args((node.id == FIRST_NODE).then_some("--first"));
        issue.args(["--client-port", &node.client_addr.port().to_string()]);
        issue.args(["--peer-port", &node.peer_addr.port().to_string()]);
        issue.arg("--dir").arg(self.dir().join("operator")).arg("--out").arg(self.node_dir(node.id));
        issue.arg("--data-dir").arg(self.node_dir(node.slot).join("data"));
        run(issue).await.with_context(|| format!("cannot issue node {}", node.id))
    }

    /// Prepares a `conclave` command.
    pub(super) fn command(&self) -> Command {
        isolated_command(&self.binary, self.dir(), self.reaper.as_ref())
    }
}

fn private() -> std::fs::Permissions {
    std::os::unix::fs::PermissionsExt::from_mode(0o700)
}

fn allocate_node(id: u64, ports: &mut PortReservations) -> Result<Node> {
    let mut allocate = || anyhow::Ok(SocketAddr::from((Ipv4Addr::LOCALHOST, ports.allocate()?)));
    Ok(Node { id, slot: id, client_addr: allocate()?, peer_addr: allocate()? })
}

/// Runs a command to completion. Its standard output may contain credentials and is discarded.
async fn run(command: Command) -> Result<()> {
    let program = Path::new(command.get_program()).display().to_string();
    let mut command = tokio::process::Command::from(command);
    let child = command.stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true).spawn();
    let output = child.with_context(|| format!("cannot run {program}"))?.wait_with_output().await?;
    ensure!(output.status.success(), "{}: {}", output.status, String::from_utf8_lossy(&output.stderr).trim());
    Ok(())
}
