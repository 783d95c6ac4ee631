//! Event IDs: UUIDs derived from a record's position, so that they need neither storage nor an index.
//!
//! The node ID and the sequence number, 61 bits each, are permuted by a Feistel network keyed with the cluster ID.
//! Every node therefore computes the same ID for an event, and an ID can be inverted to find its record.

use sha2::{Digest, Sha256};
use types::ClusterId;
use uuid::Uuid;

const LABEL: &[u8] = b"conclave/event-id/v1";
const HALF_BITS: u32 = 61;
const HALF: u64 = (1 << HALF_BITS) - 1;
const ROUNDS: u8 = 4;
/// The version and variant bits of a version 4 UUID, and masks for the payload bits around them.
const VERSION: u128 = 0x4 << 76;
const VARIANT: u128 = 0b10 << 62;
const HIGH_BITS: u128 = 0xFFFF_FFFF_FFFF << 74;
const MIDDLE_BITS: u128 = 0xFFF << 62;
const LOW_BITS: u128 = (1 << 62) - 1;

/// Returns the event ID of a record.
pub(crate) fn event_id(cluster: ClusterId, node: u64, sequence: u64) -> String {
    let mut left = node & HALF;
    let mut right = sequence & HALF;
    for number in 0..ROUNDS {
        (left, right) = (right, left ^ round(cluster, number, right));
    }
    let bits = u128::from(left) << HALF_BITS | u128::from(right);
    let spread = (bits & HIGH_BITS) << 6 | (bits & MIDDLE_BITS) << 2 | bits & LOW_BITS;
    Uuid::from_u128(spread | VERSION | VARIANT).to_string()
}

/// Returns the node and sequence number that an event ID encodes, or `None` if the ID is invalid.
pub(crate) fn decode_event_id(cluster: ClusterId, id: &str) -> Option<(u64, u64)> {
    let spread = Uuid::try_parse(id).ok()?.as_u128();
    let bits = spread >> 6 & HIGH_BITS | spread >> 2 & MIDDLE_BITS | spread & LOW_BITS;
    let half = |bits: u128| u64::try_from(bits & u128::from(HALF)).ok();
    let mut left = half(bits >> HALF_BITS)?;
    let mut right = half(bits)?;
    for number in (0..ROUNDS).rev() {
        (left, right) = (right ^ round(cluster, number, left), left);
    }
    (event_id(cluster, left, right) == id).then_some((left, right))
}

fn round(cluster: ClusterId, number: u8, half: u64) -> u64 {
    let digest = Sha256::new().chain_update(LABEL).chain_update(cluster.0).chain_update([number]);
    let digest: [u8; 32] = digest.chain_update(half.to_le_bytes()).finalize().into();
    digest.first_chunk().map_or(0, |first| u64::from_le_bytes(*first) & HALF)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const CLUSTER: ClusterId = ClusterId([7; 16]);

    #[test]
    fn event_ids_are_unique_and_invertible() {
        let positions = (0..200).flat_map(|node| [1, 2, 1 << 50, HALF].map(|sequence| (node, sequence)));
        let mut ids = BTreeSet::new();
        for (node, sequence) in positions {
            let id = event_id(CLUSTER, node, sequence);
            assert_eq!(Uuid::try_parse(&id).unwrap().get_version_num(), 4);
            assert_eq!(decode_event_id(CLUSTER, &id), Some((node, sequence)));
            assert!(ids.insert(id));
        }
    }

    #[test]
    fn invalid_event_ids_are_rejected() {
        let id = event_id(CLUSTER, 1, 1);
        let other_version = format!("{}1{}", &id[..14], &id[15..]);
        for text in ["", "1", &id.to_uppercase(), &other_version] {
            assert_eq!(decode_event_id(CLUSTER, text), None, "{text}");
        }
        assert_ne!(decode_event_id(ClusterId([8; 16]), &id), Some((1, 1)));
    }
}
