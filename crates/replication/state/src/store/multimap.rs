//! A sorted multimap for secondary indexes.
//!
//! All lists of an index share one set, so a short list needs no tree node of its own. Most users have one access key,
//! and most accounts have few certificates.

use std::cmp::Ordering;
use std::iter;
use std::ops::Bound;

use imbl::{OrdMap, OrdSet};

/// Maps each key to a non-empty sorted list of values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MultiMap<K: Ord + Clone, V: Ord + Clone> {
    /// Stored values are always `Some`. `None` sorts before them, so it serves as the lower bound when scanning a list.
    entries: OrdSet<(K, Option<V>)>,
    lengths: OrdMap<K, usize>,
}

impl<K: Ord + Clone, V: Ord + Clone> Default for MultiMap<K, V> {
    fn default() -> Self {
        Self { entries: OrdSet::new(), lengths: OrdMap::new() }
    }
}

impl<K: Ord + Clone, V: Ord + Clone> MultiMap<K, V> {
    /// Adds `value` to the list for `key`, unless it is already present.
    pub(crate) fn insert(&mut self, key: K, value: V) {
        if self.entries.insert((key.clone(), Some(value))).is_none() {
            *self.lengths.entry(key).or_default() += 1;
        }
    }

    /// Removes `value` from the list for `key`, if it is present.
    pub(crate) fn remove(&mut self, key: K, value: V) {
        let entry = (key, Some(value));
        if self.entries.remove(&entry).is_none() {
            return;
        }
        match self.lengths.get_mut(&entry.0) {
            Some(length) if *length > 1 => *length -= 1,
            _ => {
                self.lengths.remove(&entry.0);
            }
        }
    }

    /// Returns the number of keys.
    pub(crate) fn count(&self) -> usize {
        self.lengths.len()
    }

    /// Returns the number of values for `key`.
    pub(crate) fn len(&self, key: &K) -> usize {
        self.lengths.get(key).copied().unwrap_or_default()
    }

    /// Returns the values for `key` in order, starting after `after`, which need not be present.
    pub(crate) fn after(&self, key: K, after: Option<V>) -> impl Iterator<Item = &V> + use<'_, K, V> {
        let behind = self.entries.range((Bound::Excluded((key.clone(), after)), Bound::Unbounded));
        behind.take_while(move |(of, _)| *of == key).filter_map(|(_, value)| value.as_ref())
    }
}

/// Merges two sorted iterators. An item that is in both is yielded once.
pub(crate) fn merged<T: Ord>(one: impl Iterator<Item = T>, other: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
    let mut one = one.peekable();
    let mut other = other.peekable();
    iter::from_fn(move || {
        let order = match (one.peek(), other.peek()) {
            (Some(first), Some(second)) => first.cmp(second),
            (Some(_), None) => Ordering::Less,
            (None, _) => Ordering::Greater,
        };
        let second = if order.is_ge() { other.next() } else { None };
        if order.is_le() { one.next() } else { second }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merge_deduplicates_sorted_inputs() {
        let merged = |one: &str, other: &str| merged(one.chars(), other.chars()).collect::<String>();
        for (one, other, expected) in [("", "", ""), ("ac", "", "ac"), ("", "b", "b"), ("acd", "abde", "abcde")] {
            assert_eq!((merged(one, other), merged(other, one)), (expected.to_owned(), expected.to_owned()));
        }
    }

    #[test]
    fn lists_are_separate_sorted_and_counted() {
        let mut lists = MultiMap::default();
        for (key, value) in [(2, "b"), (1, "z"), (2, "a"), (2, "c"), (2, "a"), (3, "a")] {
            lists.insert(key, value);
        }
        let after =
            |lists: &MultiMap<i32, &'static str>, key, after| lists.after(key, after).copied().collect::<String>();
        assert_eq!((after(&lists, 2, None), lists.len(&2), lists.count()), ("abc".to_owned(), 3, 3));
        assert_eq!((after(&lists, 2, Some("a")), after(&lists, 2, Some("aa"))), ("bc".to_owned(), "bc".to_owned()));
        assert_eq!((after(&lists, 4, None), lists.len(&4)), (String::new(), 0));
        for value in ["b", "b", "nothing"] {
            lists.remove(2, value);
        }
        assert_eq!((after(&lists, 2, None), lists.len(&2)), ("ac".to_owned(), 2));
        lists.remove(3, "a");
        assert_eq!((after(&lists, 3, None), lists.len(&3)), (String::new(), 0));
        let mut same = MultiMap::default();
        for (key, value) in [(1, "z"), (2, "a"), (2, "c")] {
            same.insert(key, value);
        }
        assert_eq!(lists, same);
    }
}
