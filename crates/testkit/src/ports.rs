//! Allocates ports for servers that tests start themselves.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result};

/// The range to allocate from. It is above the ports that `conclave dev` picks, and above the ephemeral range, in which
/// an outgoing connection could take the port of a stopped server.
const PORTS: Range<u16> = 61_000..65_500;
/// Number of candidates to try before giving up.
const ATTEMPTS: usize = 1_000;

/// The ports already allocated to tests in this process.
static ALLOCATED: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());

/// Returns a free port on 127.0.0.1 that no other test in this process will get.
pub fn free_port() -> Result<u16> {
    free_ports(1)
}

/// Allocates `count` consecutive free ports and returns the first.
pub fn free_ports(count: u16) -> Result<u16> {
    let mut given = ALLOCATED.lock().unwrap_or_else(PoisonError::into_inner);
    let is_free = |port: &u16| !given.contains(port) && TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok();
    let rows = std::iter::repeat_with(|| fastrand::u16(PORTS)).map(|first| first..first.saturating_add(count));
    let row = rows.take(ATTEMPTS).find(|row| row.clone().all(|port| is_free(&port)));
    let row = row.with_context(|| format!("cannot find {count} consecutive free ports in {PORTS:?}"))?;
    given.extend(row.clone());
    Ok(row.start)
}

#[cfg(test)]
mod tests {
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
}
