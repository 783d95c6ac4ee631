//! The names and values of the benchmark's secrets, and the order in which clients visit them.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The largest data set. It must be smaller than [`STRIDE`].
pub(crate) const MAX_SECRETS: usize = 5_000_000;
/// The smallest value that can hold any secret's number.
pub(crate) const MIN_VALUE_BYTES: u32 = 8;
/// Number of secrets that share a name prefix.
pub(crate) const FAMILY_SIZE: usize = 10;
/// A prime larger than the number of secrets, so that stepping by it visits every secret before repeating one.
const STRIDE: usize = 7_368_787;

/// The secrets in one cluster, numbered from zero.
#[derive(Clone, Debug)]
pub(crate) struct Dataset {
    pub(crate) secrets: usize,
    value_bytes: usize,
    /// Indexed by secret number. Empty unless secrets are looked up by ARN.
    pub(crate) arns: Arc<[String]>,
    /// The cluster's P-256 public key in DER. `None` until the cluster has a signing key.
    pub(crate) public_key: Option<Arc<[u8]>>,
}

impl Dataset {
    pub(crate) fn new(secrets: usize, value_bytes: usize) -> Self {
        Self { secrets, value_bytes, arns: Arc::default(), public_key: None }
    }

    /// Returns a secret's value. It starts with the secret's number, so a response for the wrong secret is detected.
    /// It needs no escaping in JSON.
    pub(crate) fn value(&self, secret: usize) -> String {
        let mut value = "v".repeat(self.value_bytes);
        let number = secret.to_string();
        value.replace_range(..number.len().min(self.value_bytes), &number);
        value
    }

    /// Returns the number of secrets whose names start with the [`family`] prefix of `secret`.
    pub(crate) fn family_size(&self, secret: usize) -> usize {
        FAMILY_SIZE.min(self.secrets - (secret - secret % FAMILY_SIZE))
    }
}

/// Returns a secret's name. Secrets are grouped into families, each with its own pseudorandom name prefix.
pub(crate) fn name(secret: usize) -> String {
    let mut name = family(secret);
    name.push_str(&(secret % FAMILY_SIZE).to_string());
    name
}

/// Returns the name prefix that is unique to a secret's family.
pub(crate) fn family(secret: usize) -> String {
    format!("bench/{:016x}/", scatter((secret / FAMILY_SIZE) as u64))
}

/// Spreads consecutive numbers over the whole `u64` range (the splitmix64 finalizer).
const fn scatter(number: u64) -> u64 {
    let mixed = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

/// A sequence of secrets that the clients of a run share. It visits its secrets equally often, because the number of
/// versions per secret is limited.
#[derive(Debug)]
pub(crate) struct Sequence {
    secrets: usize,
    stride: usize,
    positions: Range<usize>,
    taken: AtomicUsize,
}

impl Sequence {
    /// Visits all secrets in numerical order.
    pub(crate) fn in_order(secrets: usize) -> Arc<Self> {
        Arc::new(Self { secrets, stride: 1, positions: 0..secrets, taken: AtomicUsize::new(0) })
    }

    /// Visits all secrets, in an order unrelated to their numbers.
    pub(crate) fn shuffled(secrets: usize) -> Arc<Self> {
        Self::slice(secrets, 0..secrets)
    }

    /// Visits the secrets at `positions` of the shuffled order. Disjoint ranges visit disjoint secrets.
    pub(crate) fn slice(secrets: usize, positions: Range<usize>) -> Arc<Self> {
        Arc::new(Self { secrets, stride: STRIDE % secrets, positions, taken: AtomicUsize::new(0) })
    }

    /// Returns the next secret, or `None` if every secret has been visited.
    pub(crate) fn next_unvisited(&self) -> Option<usize> {
        let turn = self.taken.fetch_add(1, Ordering::Relaxed);
        (turn < self.positions.len()).then(|| self.at(turn))
    }

    /// Returns the next secret, starting over after the last one. Returns `None` only if the sequence is empty.
    pub(crate) fn next_cyclic(&self) -> Option<usize> {
        let turn = self.taken.fetch_add(1, Ordering::Relaxed);
        Some(self.at(turn.checked_rem(self.positions.len())?))
    }

    fn at(&self, turn: usize) -> usize {
        (self.positions.start + turn) * self.stride % self.secrets
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slices_cover_every_secret_once() {
        for secrets in [1, 7, 1_000, 10_000] {
            let slices = [0..secrets / 3, secrets / 3..secrets].map(|positions| Sequence::slice(secrets, positions));
            let mut seen: Vec<usize> =
                slices.iter().flat_map(|slice| std::iter::from_fn(|| slice.next_unvisited())).collect();
            seen.sort_unstable();
            assert_eq!(seen, (0..secrets).collect::<Vec<_>>());
        }
    }

    #[test]
    fn cyclic_sequence_repeats_its_slice() {
        let slice = Sequence::slice(1_000, 10..13);
        let seen: Vec<_> = (0..6).map(|_| slice.next_cyclic().unwrap()).collect();
        assert_eq!(seen[..3], seen[3..]);
        assert_eq!(Sequence::slice(1_000, 0..0).next_cyclic(), None);
    }

    #[test]
    fn values_have_the_requested_size_and_identify_their_secret() {
        let dataset = Dataset::new(MAX_SECRETS, MIN_VALUE_BYTES as usize);
        assert_eq!([dataset.value(1), dataset.value(MAX_SECRETS - 1)], ["1vvvvvvv", "4999999v"]);
    }

    #[test]
    fn last_family_may_be_incomplete() {
        let dataset = Dataset::new(25, 8);
        assert_eq!([0, 19, 20, 24].map(|secret| dataset.family_size(secret)), [10, 10, 5, 5]);
        assert!(name(24).starts_with(&family(20)) && !name(19).starts_with(&family(20)));
    }
}
