//! Request IDs: UUIDs that differ in only a few bytes, so that they compress well.
//!
//! Every audit record has one, and sixteen random bytes would take a third of a record's space in the archive.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

/// An odd multiplier, which permutes the counter's last two bytes so that an ID does not reveal how many requests
/// preceded it.
const SPREAD: u16 = 40_503;

/// Returns a new request ID: this process's UUID, with a request counter in the last six bytes.
pub fn new_request_id() -> [u8; 16] {
    static PROCESS: LazyLock<[u8; 16]> = LazyLock::new(new_uuid);
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let [_, _, high @ .., first, second] = COUNT.fetch_add(1, Ordering::Relaxed).to_be_bytes();
    let low = u16::from_be_bytes([first, second]).wrapping_mul(SPREAD);
    let mut id = *PROCESS;
    id[10..14].copy_from_slice(&high);
    id[14..].copy_from_slice(&low.to_be_bytes());
    id
}

/// Generates a random (version 4) UUID.
pub(crate) fn new_uuid() -> [u8; 16] {
    let mut id = key_service::random::<16>();
    id[6] = id[6] & 0x0f | 0x40;
    id[8] = id[8] & 0x3f | 0x80;
    id
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn request_ids_are_unique() {
        let ids: HashSet<_> = (0..200_000).map(|_| new_request_id()).collect();
        assert_eq!(ids.len(), 200_000);
        assert!(ids.iter().all(|id| id[6] >> 4 == 4 && id[8] >> 6 == 0b10), "every ID is a version 4 UUID");
    }
}
