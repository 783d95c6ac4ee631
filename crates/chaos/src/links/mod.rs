//! Network fault injection between the nodes of a cluster: one-way and two-way partitions, delays and rejected
//! connections.
//!
//! Each node dials each peer through a dedicated TCP proxy on 127.0.0.1, configured under `[peer.dial]`. A link is one
//! direction: everything that `from` sends to `to`, whichever of them dialled the connection. Cutting the link from a
//! leader to a follower therefore blocks both the leader's append requests and its responses to the follower's
//! requests, while everything from the follower still arrives. Client ports are not proxied, so clients can reach both
//! sides of a partition.
//!
//! A cut behaves like a firewall that drops packets. Connections stay open but nothing arrives. Data sent during the
//! cut is delivered after healing, as TCP would retransmit it, even if the sender has since closed the connection. A
//! connection dialled while either direction is cut is never established.

mod proxy;

use std::collections::BTreeMap;
use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

use crate::cluster::{Cluster, Node};
use crate::process::argument_after;
use proxy::{Flow, LinkState, Proxy};

/// The table that is appended to a node's configuration.
const DIAL_TABLE: &str = "\n[peer.dial]\n";

/// The sender and the receiver.
type Direction = (u64, u64);

/// All links of a cluster, initially open. Dropping this permanently closes every connection between the nodes.
#[derive(Debug)]
pub struct Links {
    flows: BTreeMap<Direction, watch::Sender<Flow>>,
    /// For each direction, the proxy address at which the first node dials the second.
    addresses: BTreeMap<Direction, SocketAddr>,
    /// A dedicated runtime, so that a busy test does not slow down the network. `None` once dropped.
    runtime: Option<Runtime>,
}

impl Links {
    /// Inserts proxies between the nodes of a running cluster: rewrites the configurations, restarts all nodes and
    /// waits for them to catch up. The proxies stay in use across later restarts.
    pub async fn install(cluster: &Cluster) -> Result<Self> {
        let nodes = cluster.nodes()?;
        let mut servers = BTreeMap::new();
        for node in &nodes {
            servers.insert(node.id, node.peer_addr.parse().context("a peer address is not a socket address")?);
        }
        let links = Self::between(&servers)?;
        for node in &nodes {
            links.configure(node)?;
        }
        let ids: Vec<u64> = servers.into_keys().collect();
        cluster.kill_9(&ids)?;
        cluster.restart_all(&ids)?;
        cluster.settled().await?;
        Ok(links)
    }

    /// Creates links between servers that listen on the given addresses.
    pub fn between(servers: &BTreeMap<u64, SocketAddr>) -> Result<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(1).thread_name("links").enable_all().build()?;
        let (mut flows, mut proxies) = (BTreeMap::new(), Vec::new());
        for (from, to) in servers.keys().flat_map(|from| servers.keys().map(move |to| (*from, *to))) {
            if from != to {
                flows.insert((from, to), watch::Sender::new(Flow::default()));
                proxies.push((from, to, TcpListener::bind(("127.0.0.1", 0))?));
            }
        }
        let mut addresses = BTreeMap::new();
        for (from, to, listener) in proxies {
            addresses.insert((from, to), listener.local_addr()?);
            listener.set_nonblocking(true)?;
            let (there, back) = (flows[&(from, to)].subscribe(), flows[&(to, from)].subscribe());
            let entered = runtime.enter();
            let proxy =
                Proxy { listener: tokio::net::TcpListener::from_std(listener)?, server: servers[&to], there, back };
            drop(entered);
            runtime.spawn(proxy.run());
        }
        Ok(Self { flows, addresses, runtime: Some(runtime) })
    }

    /// Returns the address at which `from` dials `to`.
    ///
    /// # Panics
    /// Panics if there is no such link, as do all methods that take a link.
    pub fn address(&self, from: u64, to: u64) -> SocketAddr {
        let address = self.addresses.get(&(from, to));
        *address.unwrap_or_else(|| panic!("there is no link from {from} to {to}"))
    }

    /// Blocks all traffic from `from` to `to`.
    pub fn cut(&self, from: u64, to: u64) {
        self.change(from, to, |flow| flow.passage = LinkState::Held);
    }

    /// Blocks traffic between two nodes in both directions.
    pub fn cut_both(&self, a: u64, b: u64) {
        self.cut(a, b);
        self.cut(b, a);
    }

    /// Partitions a node from all others, in both directions.
    pub fn isolate(&self, node: u64) {
        for other in self.peers_of(node) {
            self.cut_both(node, other);
        }
    }

    /// Blocks traffic between nodes in different groups, in both directions. Other links are unchanged.
    pub fn partition(&self, groups: &[&[u64]]) {
        let group_of = |node: u64| groups.iter().position(|group| group.contains(&node));
        for (from, to) in self.flows.keys() {
            if let (Some(one), Some(other)) = (group_of(*from), group_of(*to))
                && one != other
            {
                self.cut(*from, *to);
            }
        }
    }

    /// Delays all traffic from `from` to `to`, preserving order and throughput.
    pub fn delay(&self, from: u64, to: u64, delay: Duration) {
        self.change(from, to, |flow| flow.delay = delay);
    }

    /// Closes all connections between two nodes and immediately closes any new ones, like a firewall that rejects
    /// packets.
    pub fn refuse(&self, a: u64, b: u64) {
        self.change(a, b, |flow| flow.passage = LinkState::Refused);
        self.change(b, a, |flow| flow.passage = LinkState::Refused);
    }

    /// Restores a link and removes its delay. Data sent during a cut is delivered now.
    pub fn heal(&self, from: u64, to: u64) {
        self.change(from, to, |flow| *flow = Flow::default());
    }

    /// Restores all links and removes their delays.
    pub fn heal_all(&self) {
        for (from, to) in self.flows.keys() {
            self.heal(*from, *to);
        }
    }

    fn peers_of(&self, node: u64) -> Vec<u64> {
        self.flows.keys().filter(|(from, _)| *from == node).map(|(_, to)| *to).collect()
    }

    fn change(&self, from: u64, to: u64, change: impl FnOnce(&mut Flow)) {
        let flow = self.flows.get(&(from, to));
        flow.unwrap_or_else(|| panic!("there is no link from {from} to {to}")).send_modify(change);
    }

    /// Writes the proxy addresses into a node's configuration. They take effect on its next restart.
    fn configure(&self, node: &Node) -> Result<()> {
        let file = argument_after(node.pid, "--config")
            .with_context(|| format!("node {} has no --config argument", node.id))?;
        let text = fs::read_to_string(&file).with_context(|| format!("cannot read {}", file.display()))?;
        // Remove the table left by an earlier run in the same directory.
        let own = text.split(DIAL_TABLE).next().unwrap_or_default();
        let dials = self.peers_of(node.id).into_iter().map(|to| format!("{to} = \"{}\"\n", self.address(node.id, to)));
        fs::write(&file, format!("{own}{DIAL_TABLE}{}", dials.collect::<String>()))?;
        Ok(())
    }
}

impl Drop for Links {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            // Tests drop this inside a runtime, where blocking on another runtime's shutdown would panic.
            runtime.shutdown_background();
        }
    }
}

#[cfg(test)]
mod tests;
