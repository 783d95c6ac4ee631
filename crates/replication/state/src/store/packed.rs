//! Builds persistent maps and sets with full leaves.
//!
//! A leaf has a fixed size and splits in half when it overflows, so inserting keys in order leaves every leaf half
//! empty. Inserting every other key first, and the remaining keys afterwards, fills each leaf exactly.

use std::collections::VecDeque;
use std::iter;

/// Returns `sorted` in the insertion order that fills the leaves: even positions first, then odd positions.
pub(crate) fn packing_order<T>(sorted: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    let mut sorted = sorted.into_iter().fuse();
    let mut deferred = VecDeque::with_capacity(sorted.size_hint().0 / 2);
    iter::from_fn(move || match sorted.next() {
        Some(item) => {
            deferred.extend(sorted.next());
            Some(item)
        }
        None => deferred.pop_front(),
    })
}

#[cfg(test)]
mod tests {
    use imbl::OrdSet;

    use super::*;

    #[test]
    fn yields_every_item_once() {
        let order = |count| packing_order(0..count).collect::<Vec<u8>>();
        assert!(order(0).is_empty());
        assert_eq!((order(1), order(4), order(5)), (vec![0], vec![0, 2, 1, 3], vec![0, 2, 4, 1, 3]));
    }

    /// The keys of one leaf are adjacent in memory.
    fn leaves(set: &OrdSet<u64>) -> usize {
        let addresses: Vec<_> = set.iter().map(|key| std::ptr::from_ref(key).addr()).collect();
        1 + addresses.windows(2).filter(|pair| pair[0] + size_of::<u64>() != pair[1]).count()
    }

    #[test]
    fn halves_the_number_of_leaves() {
        let plain: OrdSet<u64> = (0..10_000_u64).collect();
        let packed: OrdSet<u64> = packing_order(0..10_000_u64).collect();
        assert_eq!(packed, plain);
        assert!(leaves(&packed) <= leaves(&plain) / 2 + 2, "{} of {}", leaves(&packed), leaves(&plain));
    }
}
