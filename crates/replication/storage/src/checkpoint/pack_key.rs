//! The engine's key layout, and the digest of a set of packs.
//!
//! A pack's key is `'p' | checkpoint u64 | kind u8 | id u64 | part u64`, with big-endian integers. The last three
//! fields identify the pack's first record, so a checkpoint's packs are contiguous and ordered by first record. The
//! value is a barrier record bound to this key. Packs are never overwritten.

use std::ops::Bound;

use sha2::{Digest, Sha256};
use state::{RecordKey, RecordKind};

/// The key of the checkpoint head.
pub(super) const HEAD: &[u8] = b"head";

const PACK: u8 = b'p';
const CHECKPOINT_BYTES: usize = 1 + 8;
const KEY_BYTES: usize = CHECKPOINT_BYTES + 1 + 8 + 8;
const TAG_BYTES: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PackKey {
    pub(super) checkpoint: u64,
    /// The pack's first record. All other records in the pack have the same kind.
    pub(super) first: RecordKey,
}

impl PackKey {
    pub(super) fn encode(self) -> [u8; KEY_BYTES] {
        let mut key = [self.first.kind as u8; KEY_BYTES];
        key[..CHECKPOINT_BYTES].copy_from_slice(&checkpoint_prefix(self.checkpoint));
        key[10..18].copy_from_slice(&self.first.id.to_be_bytes());
        key[18..].copy_from_slice(&self.first.part.to_be_bytes());
        key
    }

    /// Decodes a pack key. Returns `None` for any other key.
    pub(super) fn decode(key: &[u8]) -> Option<Self> {
        let key: &[u8; KEY_BYTES] = key.try_into().ok()?;
        let (&PACK, rest) = key.split_first()? else { return None };
        let (checkpoint, rest) = rest.split_first_chunk()?;
        let (&kind, rest) = rest.split_first()?;
        let (id, rest) = rest.split_first_chunk()?;
        let (part, _) = rest.split_first_chunk()?;
        let first = RecordKey {
            kind: RecordKind::of_number(kind)?,
            id: u64::from_be_bytes(*id),
            part: u64::from_be_bytes(*part),
        };
        Some(Self { checkpoint: u64::from_be_bytes(*checkpoint), first })
    }
}

/// A range of engine keys.
pub(super) type KeyRange = (Bound<Vec<u8>>, Bound<Vec<u8>>);

/// Returns the key prefix shared by all packs of a checkpoint.
pub(super) fn checkpoint_prefix(checkpoint: u64) -> [u8; CHECKPOINT_BYTES] {
    let mut prefix = [PACK; CHECKPOINT_BYTES];
    prefix[1..].copy_from_slice(&checkpoint.to_be_bytes());
    prefix
}

/// Returns the key range of a checkpoint's packs.
pub(super) fn pack_range(checkpoint: u64) -> KeyRange {
    (Bound::Included(checkpoint_prefix(checkpoint).to_vec()), Bound::Excluded(end_of(checkpoint)))
}

/// Returns the first key after all packs of a checkpoint.
fn end_of(checkpoint: u64) -> Vec<u8> {
    checkpoint.checked_add(1).map_or_else(|| vec![PACK + 1], |next| checkpoint_prefix(next).to_vec())
}

/// Returns the ranges that must contain no keys.
pub(super) fn unused_ranges() -> [KeyRange; 3] {
    [
        (Bound::Unbounded, Bound::Excluded(HEAD.to_vec())),
        (Bound::Excluded(HEAD.to_vec()), Bound::Excluded(vec![PACK])),
        (Bound::Included(vec![PACK + 1]), Bound::Unbounded),
    ]
}

/// An incremental digest of a set of packs: the sum, modulo 2^256, of the SHA-256 of each pack's key and authentication
/// tag.
///
/// It detects missing and substituted packs. An attacker could find another set with the same sum, but could not forge
/// its packs, because the encryption barrier authenticates each one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct PackSetDigest([u64; 4]);

impl PackSetDigest {
    pub(super) fn add(&mut self, key: &[u8], sealed: &[u8]) {
        let tag = sealed.last_chunk::<TAG_BYTES>().map_or(sealed, |tag| tag.as_slice());
        self.add_all(Self::from_bytes(&Sha256::new().chain_update(key).chain_update(tag).finalize().into()));
    }

    /// Adds the digest of a disjoint set.
    pub(super) fn add_all(&mut self, other: Self) {
        let mut carry = false;
        for (limb, term) in self.0.iter_mut().zip(other.0) {
            (*limb, carry) = limb.carrying_add(term, carry);
        }
    }

    pub(super) fn to_bytes(self) -> [u8; 32] {
        let mut bytes = [0; 32];
        for (target, limb) in bytes.as_chunks_mut::<8>().0.iter_mut().zip(self.0) {
            *target = limb.to_le_bytes();
        }
        bytes
    }

    /// Decodes a little-endian 256-bit integer.
    pub(super) fn from_bytes(bytes: &[u8; 32]) -> Self {
        let mut limbs = [0; 4];
        for (limb, digits) in limbs.iter_mut().zip(bytes.as_chunks::<8>().0) {
            *limb = u64::from_le_bytes(*digits);
        }
        Self(limbs)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::codec::arbitrary;

    fn pack_key() -> impl Strategy<Value = PackKey> {
        (prop_oneof![0..3_u64, any::<u64>()], arbitrary::record_key())
            .prop_map(|(checkpoint, first)| PackKey { checkpoint, first })
    }

    fn holds(keys: &KeyRange, key: &[u8]) -> bool {
        std::ops::RangeBounds::<Vec<u8>>::contains(keys, &key.to_vec())
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

        #[test]
        fn key_encoding_round_trips_and_preserves_order(one in pack_key(), other in pack_key()) {
            prop_assert_eq!(PackKey::decode(&one.encode()), Some(one));
            prop_assert_eq!(one.encode().cmp(&other.encode()), one.cmp(&other));
            prop_assert!(one.encode().starts_with(&checkpoint_prefix(one.checkpoint)));
        }

        #[test]
        fn key_ranges_partition_the_keyspace(key in pack_key(), checkpoint in 0..4_u64) {
            prop_assert_eq!(holds(&pack_range(checkpoint), &key.encode()), key.checkpoint == checkpoint);
            prop_assert!(!unused_ranges().iter().any(|keys| holds(keys, &key.encode()) || holds(keys, HEAD)));
        }

        #[test]
        fn digest_is_order_independent(packs: Vec<(Vec<u8>, [u8; 16])>, others: Vec<[u8; 16]>) {
            let mut set = PackSetDigest::default();
            let mut reversed = PackSetDigest::default();
            let mut part = PackSetDigest::default();
            for (key, tag) in packs.iter() {
                set.add(key, tag);
            }
            for tag in others.iter() {
                set.add(b"other", tag);
            }
            for tag in others.iter() {
                part.add(b"other", tag);
            }
            packs.iter().rev().for_each(|(key, tag)| reversed.add(key, tag));
            reversed.add_all(part);
            prop_assert_eq!(set, reversed);
            prop_assert_eq!(PackSetDigest::from_bytes(&set.to_bytes()), set);
            if let Some((key, tag)) = packs.first() {
                set.add(key, tag);
                prop_assert_ne!(set, reversed);
            }
        }
    }

    #[test]
    fn malformed_pack_key_is_rejected() {
        let first = RecordKey { kind: RecordKind::Version, id: 1, part: 2 };
        let key = PackKey { checkpoint: 3, first }.encode();
        assert!(PackKey::decode(&key).is_some());
        assert_eq!(PackKey::decode(&key[..key.len() - 1]), None);
        assert_eq!(PackKey::decode(&[&key[..], &[0]].concat()), None);
        for (index, byte) in [(0, b'q'), (9, 0), (9, 255)] {
            let mut other = key;
            other[index] = byte;
            assert_eq!(PackKey::decode(&other), None);
        }
        assert_eq!(PackKey::decode(HEAD), None);
        for stray in [&b""[..], b"hea", b"heae", b"r", b"q", b"stray"] {
            assert!(unused_ranges().iter().any(|keys| holds(keys, stray)), "{stray:?}");
        }
    }
}
