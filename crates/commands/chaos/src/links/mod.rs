//! Network fault injection between the nodes of a cluster: one-way and two-way partitions, delays, bandwidth limits
//! and rejected connections.
//!
//! Each node dials each peer through a dedicated TCP proxy on 127.0.0.1, configured with [`dial_variable`]. A link is one
//! direction: everything that `from` sends to `to`, whichever of them dialled the connection. Cutting the link from a
//! leader to a follower therefore blocks both the leader's append requests and its responses to the follower's
//! requests, while everything from the follower still arrives. Client ports are not proxied, so clients can reach both
//! sides of a partition.
//!
//! A cut behaves like a firewall that drops packets. Connections stay open but nothing arrives. Data sent during the
//! cut is delivered after healing, as TCP would retransmit it, even if the sender has since closed the connection. A
//! connection dialled while either direction is cut is never established.

mod bandwidth;
mod change;
pub mod control;
mod proxy;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::num::NonZeroU64;
use std::time::Duration;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

use self::bandwidth::Bandwidth;
pub use self::change::Change;
use self::proxy::Proxy;

/// The sender and the receiver.
type Direction = (u64, u64);

/// All links of a cluster, initially open. Dropping this permanently closes every connection between the nodes.
#[derive(Debug)]
pub struct Links {
    flows: BTreeMap<Direction, watch::Sender<Flow>>,
    /// For each direction, the proxy address at which the first node dials the second.
    addresses: BTreeMap<Direction, SocketAddr>,
    /// A dedicated runtime, so that a busy caller does not slow down the network. `None` once dropped.
    runtime: Option<Runtime>,
}

/// The current condition of one link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    pub from: u64,
    pub to: u64,
    /// The address at which `from` dials `to`.
    pub proxy: SocketAddr,
    pub flow: Flow,
}

/// The faults applied to one direction. The default has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flow {
    pub state: LinkState,
    pub delay: Duration,
    /// The bandwidth that all connections on the link share.
    pub bits_per_second: Option<NonZeroU64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LinkState {
    #[default]
    Open,
    /// Data is buffered until the link reopens.
    Cut,
    /// Connections are closed.
    Refused,
}

/// A [`Change`] named a node that has no links.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("node {0} has no links to other nodes")]
pub struct UnknownNode(pub u64);

impl Links {
    /// Creates links between servers that listen, or will listen, on the given addresses.
    pub fn between(servers: &BTreeMap<u64, SocketAddr>) -> Result<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(1).thread_name("links").enable_all().build()?;
        let handle = runtime.handle().clone();
        let pairs = servers.keys().flat_map(|from| servers.keys().map(move |to| (*from, *to)));
        let directions: Vec<Direction> = pairs.filter(|(from, to)| from != to).collect();
        let flows = directions.iter().map(|direction| (*direction, watch::Sender::new(Flow::default()))).collect();
        let mut links = Self { flows, addresses: BTreeMap::new(), runtime: Some(runtime) };
        let _entered = handle.enter();
        let shared: BTreeMap<_, _> =
            links.flows.iter().map(|(link, flow)| (*link, Bandwidth::new(flow.subscribe()))).collect();
        for (from, to) in directions {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).context("cannot open a port for a proxy")?;
            listener.set_nonblocking(true)?;
            links.addresses.insert((from, to), listener.local_addr()?);
            let there = links.flows[&(from, to)].subscribe();
            let back = links.flows[&(to, from)].subscribe();
            let listener = tokio::net::TcpListener::from_std(listener)?;
            let bandwidths = [(from, to), (to, from)].map(|link| shared[&link].clone());
            handle.spawn(Proxy { listener, server: servers[&to], there, back, bandwidths }.run());
        }
        Ok(links)
    }

    /// Applies a change, or does nothing if it names an unknown node.
    pub fn apply(&self, change: &Change) -> Result<(), UnknownNode> {
        if let Some(node) = change.nodes().into_iter().find(|node| !self.flows.keys().any(|(from, _)| from == node)) {
            return Err(UnknownNode(node));
        }
        for ((from, to), flow) in &self.flows {
            flow.send_modify(|flow| change.apply(*from, *to, flow));
        }
        Ok(())
    }

    /// Returns all links, ordered by sender and receiver.
    pub fn list(&self) -> Vec<Link> {
        let links = self.addresses.iter().zip(self.flows.values());
        links.map(|((&(from, to), &proxy), flow)| Link { from, to, proxy, flow: *flow.borrow() }).collect()
    }

    /// Returns the address at which `node` dials each of its peers.
    pub fn proxies_of(&self, node: u64) -> BTreeMap<u64, SocketAddr> {
        self.addresses.iter().filter(|((from, _), _)| *from == node).map(|((_, to), proxy)| (*to, *proxy)).collect()
    }
}

impl Drop for Links {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            // Callers drop this inside a runtime, where blocking on another runtime's shutdown would panic.
            runtime.shutdown_background();
        }
    }
}

/// Returns the environment variable that makes a node dial its peers through `proxies`. It overrides `[peer.dial]`
/// without changing the configuration file, so the node can later be started without proxies.
pub fn dial_variable(proxies: impl IntoIterator<Item = (u64, SocketAddr)>) -> (&'static str, String) {
    let entries: Vec<String> = proxies.into_iter().map(|(peer, proxy)| format!("{peer} = \"{proxy}\"")).collect();
    ("CONCLAVE_PEER_DIAL", format!("{{ {} }}", entries.join(", ")))
}

#[cfg(test)]
mod tests;
