//! A cache of decrypted keys, so that each request does not have to decrypt them again.
//!
//! Material can remain cached after its key is disabled, so this cache never decides whether a key may be used. The
//! vault checks that against the request's state snapshot, taken after the read barrier. Material is evicted when the
//! change that makes its key unusable is applied, and again after the request deadline, in case an in-flight request
//! cached it in between.

use std::borrow::Borrow;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use parking_lot::RwLock;

/// Decrypted values, keyed by name and by the log index of their last change.
///
/// An entry matches only the index at which it was decrypted, so a request whose state includes a change never gets the
/// old value. A replaced or evicted value is dropped when the last request releases it. The value's type is responsible
/// for zeroizing it.
pub(crate) struct KeyCache<K, V> {
    entries: RwLock<HashMap<K, Entry<V>>>,
    capacity: usize,
}

struct Entry<V> {
    changed_at: u64,
    value: Arc<V>,
}

impl<K: Clone + Eq + Hash, V> KeyCache<K, V> {
    pub(crate) fn new(capacity: usize) -> Self {
        Self { entries: RwLock::default(), capacity }
    }

    /// Returns the value for `name` as of `changed_at`, calling `open` on a miss. Errors are not cached.
    pub(crate) fn get_or_open<Q, E>(
        &self,
        name: &Q,
        changed_at: u64,
        open: impl FnOnce() -> Result<V, E>,
    ) -> Result<Arc<V>, E>
    where
        K: Borrow<Q>,
        Q: Eq + Hash + ToOwned<Owned = K> + ?Sized,
    {
        if let Some(entry) = self.entries.read().get(name)
            && entry.changed_at == changed_at
        {
            return Ok(entry.value.clone());
        }
        let value = Arc::new(open()?);
        self.insert_entry(name.to_owned(), Entry { changed_at, value: value.clone() });
        Ok(value)
    }

    pub(crate) fn retain(&self, keep: impl Fn(&K, &V) -> bool) {
        self.entries.write().retain(|name, entry| keep(name, &entry.value));
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.entries.read().len()
    }

    fn insert_entry(&self, name: K, entry: Entry<V>) {
        let mut entries = self.entries.write();
        // A request on an older state must not evict a newer entry.
        if entries.get(&name).is_some_and(|cached| cached.changed_at > entry.changed_at) {
            return;
        }
        if entries.len() >= self.capacity && !entries.contains_key(&name) {
            let any = entries.keys().next().cloned();
            any.and_then(|name| entries.remove(&name));
        }
        entries.insert(name, entry);
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;

    fn open(value: u32) -> impl FnOnce() -> Result<u32, Infallible> {
        move || Ok(value)
    }

    #[test]
    fn older_state_keeps_newer_entry_cached() {
        let opened = KeyCache::<String, u32>::new(8);
        assert_eq!(*opened.get_or_open("a", 1, open(10)).unwrap(), 10);
        assert_eq!(*opened.get_or_open("a", 1, open(99)).unwrap(), 10);
        assert_eq!(*opened.get_or_open("a", 2, open(20)).unwrap(), 20);
        assert_eq!(*opened.get_or_open("a", 1, open(10)).unwrap(), 10);
        assert_eq!(*opened.get_or_open("a", 2, open(99)).unwrap(), 20);
        assert_eq!(opened.get_or_open("b", 1, || Err("refused")), Err("refused"));
    }

    #[test]
    fn evicted_value_drops_with_last_reference() {
        let opened = KeyCache::<u32, u32>::new(8);
        let held = opened.get_or_open(&1, 1, open(10)).unwrap();
        let other = Arc::downgrade(&opened.get_or_open(&2, 1, open(20)).unwrap());
        opened.retain(|name, _| *name == 1);
        assert!(other.upgrade().is_none());
        assert!(Arc::ptr_eq(&held, &opened.get_or_open(&1, 1, open(99)).unwrap()));
        assert_eq!(*opened.get_or_open(&2, 1, open(99)).unwrap(), 99);
    }

    #[test]
    fn cache_never_exceeds_capacity() {
        let opened = KeyCache::<u32, u32>::new(3);
        for name in 0..10 {
            opened.get_or_open(&name, 1, open(name)).unwrap();
            assert!(opened.entries.read().len() <= 3);
        }
        assert_eq!(*opened.get_or_open(&9, 1, open(99)).unwrap(), 9);
    }
}
