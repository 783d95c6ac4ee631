//! Allocation and reservation of a local cluster's ports.
//!
//! A node's TCP ports are free while the node is down, so another local cluster could take them and prevent the restart.
//! Each cluster therefore binds a UDP socket to each of its port numbers, and allocation skips ports that are reserved
//! in this way. The sockets are never read.
//!
//! Nodes inherit the sockets, so a reservation lasts until `dev` and all of its nodes have exited. With `SO_REUSEADDR`,
//! `restart-node` or a later `dev` can share a reservation held by surviving nodes. Allocation binds without that
//! option, so it fails as long as any process holds the reservation.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;

use socket2::{Domain, Socket, Type};

/// Lower ports are left to well-known services.
const FIRST_PORT: u16 = 10_000;
/// The number of random ports to try before giving up.
const PORT_ATTEMPTS: usize = 1_000;

/// The ports that this process reserves for its cluster. Child processes inherit them.
#[derive(Debug, Default)]
pub struct PortReservations(BTreeMap<u16, Socket>);

impl PortReservations {
    /// Reserves a random port that is free and that no local cluster has reserved.
    ///
    /// The port is chosen outside the ephemeral range. Otherwise, an outgoing connection could take it while its node
    /// is down.
    pub fn allocate(&mut self) -> anyhow::Result<u16> {
        let port = random_ports().find(|port| self.try_allocate(*port));
        port.ok_or_else(|| {
            anyhow::anyhow!("no free port found in {:?}: stop other local clusters, then retry", listening_ports())
        })
    }

    /// Returns a console address for a node: its previous one if that is still free, or a newly allocated one.
    pub fn console_addr(&mut self, previous: Option<SocketAddr>) -> anyhow::Result<SocketAddr> {
        let port = match previous.map(|address| address.port()).filter(|port| is_free(*port)) {
            Some(port) => port,
            None => self.allocate()?,
        };
        self.hold(port);
        Ok((Ipv4Addr::LOCALHOST, port).into())
    }

    /// Reserves a port that already belongs to the cluster, even if another process of the cluster already holds it.
    pub fn hold(&mut self, port: u16) {
        // If an unrelated program has bound the UDP port, its socket also prevents other clusters from allocating the
        // port.
        if !self.0.contains_key(&port)
            && let Ok(socket) = bind(port, Sharing::Shared)
        {
            self.0.insert(port, socket);
        }
    }

    fn try_allocate(&mut self, port: u16) -> bool {
        // Reserve first, so that the TCP probe never occupies the port of another cluster's restarting node.
        let Some(socket) = bind(port, Sharing::Exclusive).ok().filter(|_| is_free(port)) else { return false };
        self.0.insert(port, socket);
        true
    }
}

/// Whether a new reservation may coexist with earlier ones.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sharing {
    Exclusive,
    Shared,
}

fn bind(port: u16, sharing: Sharing) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, Type::DGRAM, None)?;
    socket.set_reuse_address(sharing == Sharing::Shared)?;
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into())?;
    // A later bind succeeds only if both sockets have `SO_REUSEADDR` set.
    socket.set_reuse_address(true)?;
    socket.set_cloexec(false)?;
    Ok(socket)
}

fn is_free(port: u16) -> bool {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok()
}

fn random_ports() -> impl Iterator<Item = u16> {
    let range = listening_ports();
    (0..PORT_ATTEMPTS).map(move |_| fastrand::u16(range.clone()))
}

/// Returns the larger of the port ranges below and above the ephemeral range.
pub fn listening_ports() -> Range<u16> {
    let (first, last) = platform::net::ephemeral_ports().into_inner();
    let below = FIRST_PORT..first.max(FIRST_PORT);
    let above = last.saturating_add(1).max(FIRST_PORT)..u16::MAX;
    match below.len().max(above.len()) {
        // The ephemeral range covers every candidate port.
        0 => FIRST_PORT..u16::MAX,
        _ if below.len() >= above.len() => below,
        _ => above,
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    fn is_available(port: u16) -> bool {
        PortReservations::default().try_allocate(port)
    }

    #[test]
    fn port_of_stopped_node_stays_reserved() {
        let mut cluster = PortReservations::default();
        let port = cluster.allocate().unwrap();
        assert!(is_free(port), "the node must be able to listen");
        assert!(!is_available(port));
    }

    #[test]
    fn reservation_can_be_shared() {
        let mut dev = PortReservations::default();
        let mut restart = PortReservations::default();
        let port = dev.allocate().unwrap();
        restart.hold(port);
        assert!(restart.0.contains_key(&port));
        drop(dev);
        assert!(!is_available(port));
    }

    #[test]
    fn surviving_node_keeps_reservation() {
        let mut dev = PortReservations::default();
        let port = dev.allocate().unwrap();
        // `cat` exits when `wait` closes its stdin.
        let mut node = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        drop(dev);
        let was_available = is_available(port);
        node.wait().unwrap();
        assert!(!was_available);
    }
}
