//! The lifecycle of a dev cluster: create or resume, start, monitor and stop.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::process::Child;
use std::time::{Duration, SystemTime};

use anyhow::Context;
use chaos::cluster::launch::form_cluster;
use chaos::cluster::ports::PortReservations;
use chaos::links::Links;
use chaos::links::control::ControlServer;
use cli::operator_dir::OperatorDir;
use rustix::process::Signal;
use types::NodeId;
use types::shell::{path_text, quoted};

use super::layout::{Layout, NodeEntry};
use super::options::{DevOptions, Ports, SavedOptions};
use super::{certificates, env, node};
use crate::operator::{self, Credentials, InitOptions, InitProvider, NodeAddresses, NodeOptions, Tuning};

/// The node that bootstraps the cluster.
const FIRST_NODE: NodeId = NodeId(1);
/// How long a node may take to exit after SIGTERM. Longer than its request drain period.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);
/// How often to check for exited nodes.
const WATCH_INTERVAL: Duration = Duration::from_millis(200);

/// A dev cluster and the node processes that this process has started.
pub(crate) struct DevCluster {
    layout: Layout,
    saved: SavedOptions,
    credentials: Credentials,
    reserved: PortReservations,
    children: Vec<(NodeId, Child)>,
    /// The proxies between the nodes. `None` without `--faults`.
    proxies: Option<ControlServer>,
}

impl DevCluster {
    /// Creates the cluster's files, or loads them from an earlier run.
    pub(crate) async fn open(layout: Layout, options: DevOptions, faults: bool) -> anyhow::Result<Self> {
        let mut saved = SavedOptions::read(&layout)?;
        if saved.as_ref().is_some_and(|saved| saved.unfinished) {
            discard(&layout).await.context("cannot remove a cluster that never became ready")?;
            saved = None;
        }
        let mut reserved = PortReservations::default();
        let (saved, credentials) = match saved {
            Some(saved) => {
                let credentials = env::load_credentials(&layout)?;
                options.ensure_compatible(&saved, &credentials)?;
                let account = operator::account(&saved.account_id)?;
                certificates::renew(&layout, account, saved.nodes().map(|(id, _)| id), SystemTime::now())?;
                (saved, credentials)
            }
            None => create_cluster(&layout, options, &mut reserved).context("cannot create the cluster")?,
        };
        saved.ports.iter().flat_map(|ports| [ports.client, ports.peer]).for_each(|port| reserved.hold(port));
        let proxies = faults.then(|| start_proxies(&layout, &saved)).transpose()?;
        Ok(Self { layout, saved, credentials, reserved, children: Vec::new(), proxies })
    }

    pub(crate) fn has_proxies(&self) -> bool {
        self.proxies.is_some()
    }

    pub(crate) fn layout(&self) -> &Layout {
        &self.layout
    }

    pub(crate) fn size(&self) -> usize {
        self.saved.ports.len()
    }

    /// Starts every node that is not running, waits until all are ready, and writes `env`.
    pub(crate) async fn start(&mut self, export_path: bool) -> anyhow::Result<()> {
        self.start_processes().await?;
        if self.layout.read_nodes()?.iter().any(|entry| server::is_sealed_by_operator(&entry.data_dir)) {
            let env = quoted(&path_text(&self.layout.env_file()));
            report(&format!("the cluster is sealed. In another terminal, run: . {env} && conclave operator unseal"));
        }
        let entries = self.saved.nodes().map(|(id, ports)| entry(&self.layout, id, ports));
        let servers = entries.map(|entry| self.layout.server(&entry)).collect::<anyhow::Result<Vec<_>>>()?;
        form_cluster(&servers, &env::client_settings(&self.layout, &self.saved)).await?;
        env::write(&self.layout, &self.saved, &self.credentials, export_path)?;
        if std::mem::replace(&mut self.saved.unfinished, false) {
            self.saved.write(&self.layout)?;
        }
        Ok(())
    }

    async fn start_processes(&mut self) -> anyhow::Result<()> {
        let lock = self.layout.lock_nodes()?;
        let mut nodes = self.layout.read_nodes()?;
        nodes.iter().flat_map(NodeEntry::ports).for_each(|port| self.reserved.hold(port));
        self.prepare_survivors(&nodes).await?;
        // Reserve every port before the first node starts, so that each node inherits all reservations.
        let mut pending = Vec::new();
        for (id, ports) in self.saved.nodes() {
            let known = nodes.iter().position(|entry| entry.id == id.0);
            if known.is_some_and(|at| node::is_alive(&self.layout, &nodes[at])) {
                // The node outlived the `dev` that started it.
                continue;
            }
            if let Some(at) = known {
                node::wait_for_thread_exit(nodes[at].pid).await?;
            }
            let mut entry = entry(&self.layout, id, ports);
            entry.console_addr = Some(self.reserved.console_addr(known.and_then(|at| nodes[at].console_addr))?);
            pending.push((id, known, entry));
        }
        let links = self.proxies.as_ref().map(ControlServer::list);
        for (id, known, mut entry) in pending {
            let child = node::spawn(&self.layout, &mut entry, links.as_deref())?;
            match known {
                Some(at) => nodes[at] = entry,
                None => nodes.push(entry),
            }
            // Record the PID immediately, so that the process can be found and stopped if a later step fails.
            self.layout.write_nodes(&nodes)?;
            self.children.push((id, child));
        }
        drop(lock);
        for (id, child) in &mut self.children {
            if let Some(entry) = nodes.iter().find(|entry| entry.id == id.0) {
                node::wait_until_listening(&self.layout, entry, child).await?;
            }
        }
        Ok(())
    }

    /// Resumes the nodes that outlived an earlier `dev`. Kills those that dial that process's proxies or would bypass
    /// ours, so that they are started again.
    async fn prepare_survivors(&self, nodes: &[NodeEntry]) -> anyhow::Result<()> {
        for entry in nodes {
            if entry.proxied || self.has_proxies() {
                node::kill(&self.layout, entry).await?;
                self.layout.machine(entry).remove()?;
            } else {
                node::signal(&self.layout, entry, Signal::CONT);
            }
        }
        Ok(())
    }

    /// Reports nodes that exit, including those started by `restart-node` or an earlier `dev`. Never returns.
    pub(crate) async fn watch(&mut self) {
        // For each node, the last observed PID and whether it was running.
        let mut seen = BTreeMap::new();
        loop {
            self.children.retain_mut(|(id, child)| match child.try_wait() {
                Ok(Some(status)) => {
                    seen.insert(id.0, (child.id(), false));
                    report_exit(&self.layout, id.0, &format!(": {status}"));
                    false
                }
                Ok(None) | Err(_) => true,
            });
            // A failed read is retried on the next poll.
            for entry in self.layout.read_nodes().unwrap_or_default() {
                let is_child = |pid| self.children.iter().any(|(_, child)| child.id() == pid);
                let is_alive = is_child(entry.pid) || node::is_alive(&self.layout, &entry);
                let (pid, lived) = seen.insert(entry.id, (entry.pid, is_alive)).unwrap_or((entry.pid, is_alive));
                if lived && (pid != entry.pid || !is_alive) && !is_child(pid) {
                    report_exit(&self.layout, entry.id, "");
                }
                // The node started and exited between two polls.
                if pid != entry.pid && !is_alive && !is_child(entry.pid) {
                    report_exit(&self.layout, entry.id, "");
                }
            }
            tokio::time::sleep(WATCH_INTERVAL).await;
        }
    }

    /// Stops all nodes, including those started by `restart-node`.
    pub(crate) async fn stop(mut self) -> anyhow::Result<()> {
        let _lock = self.layout.lock_nodes()?;
        let nodes = self.layout.read_nodes()?;
        for entry in &nodes {
            // A node cannot shut down while its disk hangs. If healing fails, it is killed below.
            let _killed_later = self.layout.machine(entry).heal();
            node::terminate(&self.layout, entry);
        }
        for entry in &nodes {
            if !node::wait_for_exit(&self.layout, entry, STOP_TIMEOUT).await {
                report(&format!("node {} did not stop in time; killing it", entry.id));
                node::signal(&self.layout, entry, Signal::KILL);
            }
        }
        for (_, child) in &mut self.children {
            child.wait()?;
        }
        // Closed under the lock, so that a concurrent `fault heal` fails instead of restarting the nodes.
        self.proxies = None;
        nodes.iter().try_for_each(|entry| self.layout.machine(entry).remove())
    }
}

fn start_proxies(layout: &Layout, options: &SavedOptions) -> anyhow::Result<ControlServer> {
    let links = Links::between(&options.nodes().map(|(id, ports)| (id.0, ports.peer_addr())).collect())?;
    ControlServer::start(layout.dir(), links)
}

fn entry(layout: &Layout, id: NodeId, ports: Ports) -> NodeEntry {
    let dir = layout.node(id);
    NodeEntry {
        id: id.0,
        pid: 0,
        client_addr: ports.client_addr().to_string(),
        peer_addr: ports.peer_addr().to_string(),
        console_addr: None,
        data_dir: dir.join("data"),
        log: dir.join("server.log"),
        proxied: false,
    }
}

fn report_exit(layout: &Layout, id: u64, how: &str) {
    let dir = quoted(&path_text(layout.dir()));
    report(&format!("node {id} has exited{how}; restart it with `conclave dev --data-dir {dir} restart-node {id}`"));
}

/// Removes a cluster that never became ready, so that the next attempt can choose new ports. Also kills its processes,
/// which may have outlived the `dev` process that started them.
async fn discard(layout: &Layout) -> anyhow::Result<()> {
    let _lock = layout.lock_nodes()?;
    for entry in layout.read_nodes()? {
        node::kill(layout, &entry).await?;
    }
    for created in [layout.staging_dir(), layout.nodes(), layout.operator().0] {
        if created.exists() {
            std::fs::remove_dir_all(&created).with_context(|| format!("cannot remove {}", created.display()))?;
        }
    }
    // Remove the options file last, because it marks the other files as safe to delete.
    for created in
        [layout.env_file(), layout.roots_file(), layout.nodes_file(), layout.credentials_file(), layout.options_file()]
    {
        if created.exists() {
            files::remove(&created)?;
        }
    }
    Ok(())
}

/// Runs the equivalent of `operator init` and `issue-node` for all nodes. The files are created in a staging directory
/// and then moved into place. An interrupted run starts over.
fn create_cluster(
    layout: &Layout,
    options: DevOptions,
    reserved: &mut PortReservations,
) -> anyhow::Result<(SavedOptions, Credentials)> {
    let operator = layout.operator();
    let nodes = layout.nodes();
    let unfinished = layout.staging_dir();
    if unfinished.exists() {
        std::fs::remove_dir_all(&unfinished)?;
    }
    files::private_dir(&unfinished)?;

    let (new, saved) = options.into_new(reserved)?;
    let made_operator = OperatorDir(unfinished.join("operator"));
    let init = InitOptions {
        account: new.account,
        regions: new.regions,
        credentials: new.credentials,
        provider: InitProvider::Keyfile,
    };
    let created = operator::init(&made_operator, init)?;
    let made_nodes = unfinished.join("nodes");
    files::private_dir(&made_nodes)?;
    for (id, ports) in saved.nodes() {
        let options = node_options(layout, &saved, id, ports);
        operator::issue_node(&made_operator, &made_nodes.join(id.to_string()), &options)?;
    }
    // Written before the files move into place, to mark them as belonging to an unfinished dev cluster.
    saved.write(layout)?;
    env::save_credentials(layout, &created.credentials)?;
    std::fs::rename(&made_nodes, &nodes)?;
    std::fs::rename(&made_operator.0, &operator.0)?;
    std::fs::remove_dir(&unfinished)?;
    Ok((saved, created.credentials))
}

fn node_options(layout: &Layout, saved: &SavedOptions, id: NodeId, ports: Ports) -> NodeOptions {
    let loopback = ["127.0.0.1", "localhost", "::1"].map(str::to_owned);
    let client_ip = if saved.expose { Ipv4Addr::UNSPECIFIED } else { Ipv4Addr::LOCALHOST };
    NodeOptions {
        id,
        hosts: loopback.into_iter().chain(saved.hosts.iter().cloned()).collect(),
        addresses: NodeAddresses {
            client_listen: (client_ip, ports.client).into(),
            client_advertise: ports.client_addr().to_string(),
            peer_listen: ports.peer_addr(),
            peer_advertise: ports.peer_addr().to_string(),
        },
        first: id == FIRST_NODE,
        install_dir: layout.node(id),
        data_dir: layout.node(id).join("data"),
        tuning: Tuning::Shared,
        peer_unseal: true,
        console_port: None,
    }
}

fn report(line: &str) {
    use std::io::Write;
    // A closed stderr must not affect the nodes.
    let _closed = cli::output::stdio::stderr().write_all(format!("{line}\n").as_bytes());
}
