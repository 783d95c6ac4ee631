//! A listener's connection slots, which are shared fairly by client address.

use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tasks::{FairPool, Permit, PoolLimits, Source};
use tokio::net::TcpStream;

use super::ListenerLimits;
use super::proxy_protocol::{self, HeaderError, TrustedProxies};
use crate::client_cert::rejected::LogThrottle;
use crate::client_clock::ClientClock;

#[derive(Debug)]
pub(super) struct Slots {
    pub(super) pool: FairPool<Source>,
    /// Connections that were refused for lack of a slot.
    pub(super) refused: AtomicU64,
    /// Connections that were refused because of a [`HeaderError`].
    pub(super) refused_headers: AtomicU64,
    proxies: TrustedProxies,
    header_timeout: Duration,
    log_throttle: LogThrottle,
}

/// The slot of an open connection, and the address that it is charged to.
pub(super) struct Slot {
    pub(super) peer_addr: SocketAddr,
    _permit: Permit<Source>,
}

impl Slots {
    pub(super) fn new(limits: &ListenerLimits, proxies: TrustedProxies) -> Self {
        let size = PoolLimits { capacity: limits.connections, share_percent: limits.source_share_percent, waiters: 0 };
        Self {
            pool: FairPool::new(size),
            refused: AtomicU64::new(0),
            refused_headers: AtomicU64::new(0),
            proxies,
            header_timeout: limits.proxy_header_timeout,
            log_throttle: LogThrottle::default(),
        }
    }

    /// Returns `None` if the connection must be closed.
    pub(super) fn acquire(&self, peer_addr: SocketAddr) -> Option<Slot> {
        let Ok(permit) = self.pool.try_acquire(peer_addr.ip().into(), 1) else {
            self.refused.fetch_add(1, Ordering::Relaxed);
            self.log_refusal("full", peer_addr, &"the port or the address has reached its connection limit");
            return None;
        };
        Some(Slot { peer_addr, _permit: permit })
    }

    /// If `slot` belongs to a trusted proxy, reads its header and exchanges the slot for one of its client. Returns
    /// `None` if the connection must be closed.
    pub(super) async fn charge_to_client(&self, slot: Slot, stream: Option<&mut TcpStream>) -> Option<Slot> {
        let Some(stream) = stream.filter(|_| self.proxies.contains(slot.peer_addr.ip())) else { return Some(slot) };
        let header = ClientClock::default().timeout(self.header_timeout, proxy_protocol::read_header(stream)).await;
        match header.unwrap_or(Err(HeaderError::Slow)) {
            Ok(Some(client)) => {
                drop(slot);
                self.acquire(client)
            }
            Ok(None) => Some(slot),
            // A TCP health check connects and closes.
            Err(HeaderError::Closed(_)) => None,
            Err(error) => {
                self.record_bad_header(slot.peer_addr, &error);
                None
            }
        }
    }

    pub(super) fn record_bad_header(&self, peer_addr: SocketAddr, error: &HeaderError) {
        self.refused_headers.fetch_add(1, Ordering::Relaxed);
        self.log_refusal(&peer_addr.ip().to_string(), peer_addr, error);
    }

    fn log_refusal(&self, throttle_key: &str, peer_addr: SocketAddr, reason: &dyn Display) {
        if self.log_throttle.should_log(throttle_key) {
            tracing::warn!(%peer_addr, %reason, "refusing connections");
        }
    }
}
