//! A simulated network. Each node reaches each other node through its own link, which can be cut, held or slowed.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use net::simulation::{MemoryListener, connect};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, split};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};
use types::NodeId;

/// The number of writes that can be in transit in one direction of a connection.
const WINDOW: usize = 1_024;
const PACKET_BYTES: usize = 4 << 10;

/// The condition of the connections that one node opens to another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Link {
    /// Connections are closed, and new ones are refused.
    pub(super) is_cut: bool,
    /// Data waits in transit, as it does while a network drops packets.
    pub(super) holds_requests: bool,
    pub(super) holds_responses: bool,
    /// Data takes between half of this time and all of it, in addition to a millisecond.
    pub(super) delay_ms: u64,
    /// The throughput of each connection in each direction.
    pub(super) bytes_per_ms: Option<usize>,
    /// The node that responds instead of the intended one.
    pub(super) redirect: Option<u64>,
}

pub(super) struct Network(BTreeMap<(u64, u64), watch::Sender<Link>>);

impl Network {
    /// Connects the nodes 1 to `nodes`.
    pub(super) fn new(nodes: u64) -> Self {
        let pairs = (1..=nodes).flat_map(|from| (1..=nodes).map(move |to| (from, to)));
        let start = |(from, to)| {
            let link = watch::Sender::default();
            let mut listener = MemoryListener::bind(&link_address(from, to));
            let condition = link.subscribe();
            tokio::spawn(async move {
                while let Ok(near) = listener.accept().await {
                    tokio::spawn(relay(near, to, condition.clone()));
                }
            });
            ((from, to), link)
        };
        Self(pairs.filter(|(from, to)| from != to).map(start).collect())
    }

    /// Returns the addresses at which `from` reaches the other nodes.
    pub(super) fn addresses_for(&self, from: u64) -> BTreeMap<NodeId, String> {
        self.0.keys().filter(|link| link.0 == from).map(|&(_, to)| (NodeId(to), link_address(from, to))).collect()
    }

    pub(super) fn is_sound(&self, from: u64, to: u64) -> bool {
        *self.0[&(from, to)].borrow() == Link::default()
    }

    /// Changes each link for which `selects(from, to)` is true.
    pub(super) fn change(&self, selects: impl Fn(u64, u64) -> bool, change: impl Fn(&mut Link)) {
        self.0.iter().filter(|((from, to), _)| selects(*from, *to)).for_each(|(_, link)| link.send_modify(&change));
    }
}

/// Returns the address at which a node listens.
pub(super) fn node_address(id: u64) -> String {
    format!("port-{id}.invalid:1")
}

fn link_address(from: u64, to: u64) -> String {
    format!("link-{from}-{to}.invalid:1")
}

async fn relay(near: DuplexStream, to: u64, link: watch::Receiver<Link>) {
    let carry = async {
        // Connecting takes time even if it fails.
        transit(&mut link.clone(), arrival(&link), |link| link.holds_requests).await?;
        let far = connect(&node_address(link.borrow().redirect.unwrap_or(to)))?;
        let (from_near, to_near) = split(near);
        let (from_far, to_far) = split(far);
        tokio::try_join!(
            forward(from_near, to_far, &link, |link| link.holds_requests),
            forward(from_far, to_near, &link, |link| link.holds_responses),
        )
    };
    let mut watched = link.clone();
    let cut = async {
        sleep_until(Instant::now() + Duration::from_millis(1)).await;
        drop(watched.wait_for(|link| link.is_cut).await);
    };
    tokio::select! {
        biased;
        () = cut => {}
        _ = carry => {}
    }
}

async fn forward(
    mut from: ReadHalf<DuplexStream>,
    mut to: WriteHalf<DuplexStream>,
    link: &watch::Receiver<Link>,
    is_held: fn(&Link) -> bool,
) -> io::Result<()> {
    let (sent, mut in_transit) = mpsc::channel(WINDOW);
    let send = async move {
        let mut buffer = Vec::with_capacity(64 << 10);
        loop {
            buffer.clear();
            let length = from.read_buf(&mut buffer).await?;
            if sent.send((arrival(link), buffer.clone())).await.is_err() || length == 0 {
                return Ok(());
            }
        }
    };
    let deliver = async {
        let mut link = link.clone();
        while let Some((arrival, bytes)) = in_transit.recv().await {
            transit(&mut link, arrival, is_held).await?;
            let rate = link.borrow().bytes_per_ms;
            let Some(rate) = rate else {
                to.write_all(&bytes).await?;
                continue;
            };
            for packet in bytes.chunks(PACKET_BYTES) {
                sleep(Duration::from_millis((packet.len() / rate) as u64)).await;
                to.write_all(packet).await?;
            }
        }
        to.shutdown().await
    };
    tokio::try_join!(send, deliver).map(drop)
}

fn arrival(link: &watch::Receiver<Link>) -> Instant {
    let delay_ms = link.borrow().delay_ms;
    Instant::now() + Duration::from_millis(1 + fastrand::u64(delay_ms / 2..=delay_ms))
}

async fn transit(link: &mut watch::Receiver<Link>, arrival: Instant, is_held: fn(&Link) -> bool) -> io::Result<()> {
    sleep_until(arrival).await;
    link.wait_for(|link| !is_held(link)).await.map(drop).map_err(io::Error::other)
}
