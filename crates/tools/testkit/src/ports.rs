//! Allocates ports for servers that tests start themselves.
//!
//! A TCP port is free before its server starts and while it restarts, and tests run in separate processes. A port is
//! therefore reserved by binding the UDP port with the same number, as `conclave dev` does.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;

use anyhow::{Result, bail};
use parking_lot::Mutex;

/// The range to allocate from. It is above the ports that `conclave dev` picks, and above the ephemeral range, in which
/// an outgoing connection could take the port of a stopped server.
const PORTS: Range<u16> = 61_000..65_500;
/// Number of candidates to try before giving up.
const ATTEMPTS: usize = 1_000;

/// The reservations of this process, which last until it exits.
static RESERVATIONS: Mutex<Vec<UdpSocket>> = Mutex::new(Vec::new());

/// Returns a free port on 127.0.0.1 that no other test will get while this process runs.
pub fn free_port() -> Result<u16> {
    free_ports(1)
}

/// Allocates `count` consecutive free ports and returns the first.
pub fn free_ports(count: u16) -> Result<u16> {
    for first in std::iter::repeat_with(|| fastrand::u16(PORTS)).take(ATTEMPTS) {
        if let Some(row) = (first..first.saturating_add(count)).map(reserve).collect::<Option<Vec<_>>>() {
            RESERVATIONS.lock().extend(row);
            return Ok(first);
        }
    }
    bail!("cannot find {count} consecutive free ports in {PORTS:?}")
}

fn reserve(port: u16) -> Option<UdpSocket> {
    let address = (Ipv4Addr::LOCALHOST, port);
    // Reserve first, so that the TCP probe never occupies the port of another test's restarting server.
    UdpSocket::bind(address).ok().filter(|_| TcpListener::bind(address).is_ok())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn ports_are_unique_and_free() {
        let taken = free_port().unwrap();
        let _listener = TcpListener::bind((Ipv4Addr::LOCALHOST, taken)).unwrap();
        let mut given = BTreeSet::from([taken]);
        for _ in 0..100 {
            let first = free_ports(3).unwrap();
            assert!((first..first + 3).all(|port| given.insert(port)), "{first}");
        }
    }

    #[test]
    fn unused_port_stays_reserved() {
        assert!(reserve(free_port().unwrap()).is_none());
    }
}
