//! A cache of parsed policies, filled on demand during authorization.
//!
//! A parsed policy takes 10 to 20 times as much memory as its text, so the state stores only the text, and a global
//! cache holds the most recently parsed policies. Identical documents share one entry. Each document keeps a weak
//! reference to its parsed policy, so most lookups bypass the cache until the policy is evicted.
//!
//! Eviction is FIFO, even for a policy that is in use. Such a policy is parsed again on its next use and becomes the
//! newest entry. That costs at most one extra parse for each cache miss.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::{Arc, LazyLock, Weak};

use parking_lot::{Mutex, RwLock};
use policy::{Kind, Policy};
use types::{UniqueId, limits};

static CACHE: LazyLock<Cache> = LazyLock::new(|| Cache::new(limits::PARSED_POLICY_BYTES));

/// The fixed overhead counted for each policy in addition to its text.
const OVERHEAD_BYTES: usize = 256;

/// A weak reference to a document's parsed policy.
#[derive(Default)]
pub(super) struct Parsed(RwLock<Weak<Policy>>);

impl Parsed {
    /// Returns the parsed policy. Calls `source` and `parse` only if it is no longer in memory.
    pub(super) fn get(&self, source: impl FnOnce() -> Source, parse: impl FnOnce() -> Arc<Policy>) -> Arc<Policy> {
        let known = self.0.read().upgrade();
        known.unwrap_or_else(|| {
            let policy = CACHE.get(source(), parse);
            *self.0.write() = Arc::downgrade(&policy);
            policy
        })
    }
}

impl Clone for Parsed {
    fn clone(&self) -> Self {
        Self(RwLock::new(self.0.read().clone()))
    }
}

/// The cache key: every input that parsing depends on.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Source {
    kind: u8,
    text: Arc<str>,
    principals: Vec<(Arc<str>, UniqueId)>,
}

impl Source {
    pub(super) fn new(kind: Kind, text: &Arc<str>, principals: &[(Arc<str>, UniqueId)]) -> Self {
        Self { kind: kind as u8, text: text.clone(), principals: principals.to_vec() }
    }

    fn bytes(&self) -> usize {
        OVERHEAD_BYTES + self.text.len() + self.principals.iter().map(|(arn, _)| arn.len()).sum::<usize>()
    }
}

/// The most recently parsed policies, bounded by the total size of their sources.
struct Cache {
    max_bytes: usize,
    entries: Mutex<CacheEntries>,
}

#[derive(Default)]
struct CacheEntries {
    policies: BTreeMap<Source, Arc<Policy>>,
    /// The keys of `policies`, oldest first.
    order: VecDeque<Source>,
    bytes: usize,
}

impl Cache {
    fn new(max_bytes: usize) -> Self {
        Self { max_bytes, entries: Mutex::default() }
    }

    fn get(&self, source: Source, parse: impl FnOnce() -> Arc<Policy>) -> Arc<Policy> {
        let known = || self.entries.lock();
        if let Some(policy) = known().policies.get(&source) {
            return policy.clone();
        }
        // Parse without holding the lock.
        let policy = parse();
        let mut entries = known();
        if let Some(policy) = entries.policies.get(&source) {
            return policy.clone();
        }
        let gone = entries.add(source, policy.clone(), self.max_bytes);
        drop(entries);
        // Free evicted policies outside the lock: dropping a large one takes as long as parsing it.
        drop(gone);
        policy
    }
}

impl CacheEntries {
    /// Inserts a policy and returns those that were evicted to make space.
    fn add(&mut self, source: Source, policy: Arc<Policy>, max_bytes: usize) -> Vec<Arc<Policy>> {
        self.bytes += source.bytes();
        self.order.push_back(source.clone());
        self.policies.insert(source, policy);
        let mut gone = Vec::new();
        while self.bytes > max_bytes
            && let Some(oldest) = self.order.pop_front()
        {
            self.bytes -= oldest.bytes();
            gone.extend(self.policies.remove(&oldest));
        }
        gone
    }
}

impl fmt::Debug for Cache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cache")
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    const BYTES: usize = 1_000;

    fn source(name: &str) -> Source {
        let text = format!(r#"{{"Statement": {{"Effect": "Allow", "Action": "s:{name}", "Resource": "*"}}}}"#);
        Source::new(Kind::Identity, &text.into(), &[])
    }

    /// Looks up a policy in the cache, and counts parses in `parsed`.
    fn get(cache: &Cache, source: &Source, parsed: &Cell<usize>) -> Arc<Policy> {
        cache.get(source.clone(), || {
            parsed.set(parsed.get() + 1);
            Arc::new(Policy::parse(&source.text, Kind::Identity).unwrap())
        })
    }

    #[test]
    fn shares_entries_by_text_and_principals() {
        let cache = Cache::new(BYTES);
        let parsed = Cell::new(0);
        let one = get(&cache, &source("Get"), &parsed);
        assert!(Arc::ptr_eq(&one, &get(&cache, &source("Get"), &parsed)));
        assert_eq!(parsed.get(), 1);
        let id = UniqueId::parse("AIDAAAAAAAAAAAAAAAAAA").unwrap();
        let with_principal = Source { principals: vec![("arn".into(), id)], ..source("Get") };
        assert!(!Arc::ptr_eq(&one, &get(&cache, &with_principal, &parsed)));
        assert_eq!(parsed.get(), 2);
    }

    #[test]
    fn evicts_over_capacity_and_reparses() {
        let cache = Cache::new(BYTES);
        let parsed = Cell::new(0);
        let names: Vec<_> = (0..20).map(|number| source(&format!("Get{number:02}"))).collect();
        let first = Arc::downgrade(&get(&cache, &names[0], &parsed));
        assert!(first.upgrade().is_some());
        for name in &names[1..] {
            get(&cache, name, &parsed);
            let entries = cache.entries.lock();
            assert!(
                entries.bytes <= BYTES && entries.policies.len() == entries.order.len() && !entries.order.is_empty()
            );
        }
        assert_eq!((parsed.get(), first.upgrade()), (20, None));
        get(&cache, &names[0], &parsed);
        get(&cache, &names[19], &parsed);
        assert_eq!(parsed.get(), 21, "the newest is still cached, and the first is parsed again");
    }

    #[test]
    fn oversized_policy_is_returned_uncached() {
        let cache = Cache::new(1);
        let parsed = Cell::new(0);
        assert_eq!(get(&cache, &source("Get"), &parsed).statements().len(), 1);
        assert!(cache.entries.lock().policies.is_empty());
    }
}
