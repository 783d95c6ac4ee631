//! Allocates ports for servers that tests start themselves.
//!
//! A TCP port is free before its server starts and while it restarts, and tests run in separate processes. A port is
//! therefore reserved by binding the UDP port with the same number, as `conclave dev` does.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;
use std::time::Duration;

use anyhow::{Result, bail};
use parking_lot::Mutex;

use crate::until;

/// The range to allocate from. It is above the ports that `conclave dev` picks, and above the ephemeral range, in which
/// an outgoing connection could take the port of a stopped server.
const PORTS: Range<u16> = 61_000..65_500;
/// Number of candidates to try before giving up.
const ATTEMPTS: usize = 1_000;
/// How long to wait for the tests that use a fixed port to end.
const CLAIM_TIMEOUT: Duration = Duration::from_mins(8);

/// The reservations of this process, which last until it exits.
static RESERVATIONS: Mutex<Vec<UdpSocket>> = Mutex::new(Vec::new());

/// Returns a free port on 127.0.0.1 that no other test will get while this process runs.
pub fn free_port() -> Result<u16> {
    free_ports(1)
}

/// Allocates `count` consecutive free ports and returns the first.
pub fn free_ports(count: u16) -> Result<u16> {
    for first in std::iter::repeat_with(|| fastrand::u16(PORTS)).take(ATTEMPTS) {
        if let Some(row) = reserve_all(first..first.saturating_add(count)) {
            RESERVATIONS.lock().extend(row);
            return Ok(first);
        }
    }
    bail!("cannot find {count} consecutive free ports in {PORTS:?}")
}

/// Fixed ports that no other test or cluster will get until this is dropped.
#[derive(Debug)]
#[must_use]
pub struct Claim {
    _reservations: Vec<UdpSocket>,
}

/// Waits until no other test or cluster uses any of `ports`, and reserves them.
pub fn claim(ports: &[u16]) -> Result<Claim> {
    let attempt = || Ok(reserve_all(ports.iter().copied()));
    Ok(Claim { _reservations: until(&format!("ports {ports:?} to be free"), CLAIM_TIMEOUT, attempt)? })
}

/// Reserves either all of `ports` or none, so that two tests cannot wait for each other.
fn reserve_all(ports: impl Iterator<Item = u16>) -> Option<Vec<UdpSocket>> {
    ports.map(reserve).collect()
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

    #[test]
    fn claim_follows_the_previous_reservation() {
        let mut candidates = std::iter::repeat_with(|| fastrand::u16(PORTS));
        let (port, previous) = candidates.find_map(|port| Some((port, reserve(port)?))).unwrap();
        let waiting = std::thread::spawn(move || claim(&[port]));
        drop(previous);
        let _claim = waiting.join().unwrap().unwrap();
        assert!(reserve(port).is_none());
    }
}
