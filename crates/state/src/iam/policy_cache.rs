//! Parsed policies, which are made of their texts when a decision needs them.
//!
//! A parsed policy takes ten to twenty times the memory of its text. So the state keeps the texts, and one cache keeps
//! the policies that were parsed last. Policies of equal texts are one. A document remembers where its policy is, so
//! most uses pass by the cache, until the cache lets the policy go.
//!
//! The oldest policy goes first, even if it is in use. It is parsed again with its next use, and comes back as the
//! newest. That is no more than one more parsing for each that a policy outside the cache has cost.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::{Arc, LazyLock, Mutex, PoisonError, RwLock, Weak};

use policy::{Kind, Policy};
use types::{UniqueId, limits};

static CACHE: LazyLock<Cache> = LazyLock::new(|| Cache::new(limits::PARSED_POLICY_BYTES));

/// Bytes that a policy counts beside its text.
const OVERHEAD_BYTES: usize = 256;

/// The place of a document's parsed policy, while there is one.
#[derive(Default)]
pub(super) struct Parsed(RwLock<Weak<Policy>>);

impl Parsed {
    /// The policy that `source` and `parse` make, which are asked only if it is not there.
    pub(super) fn get(&self, source: impl FnOnce() -> Source, parse: impl FnOnce() -> Arc<Policy>) -> Arc<Policy> {
        let known = self.0.read().unwrap_or_else(PoisonError::into_inner).upgrade();
        known.unwrap_or_else(|| {
            let policy = CACHE.get(source(), parse);
            *self.0.write().unwrap_or_else(PoisonError::into_inner) = Arc::downgrade(&policy);
            policy
        })
    }
}

impl Clone for Parsed {
    fn clone(&self) -> Self {
        Self(RwLock::new(self.0.read().unwrap_or_else(PoisonError::into_inner).clone()))
    }
}

/// All that a parsed policy is made of.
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

/// The policies that were parsed last, up to so many bytes of their sources.
struct Cache {
    most_bytes: usize,
    kept: Mutex<Kept>,
}

#[derive(Default)]
struct Kept {
    policies: BTreeMap<Source, Arc<Policy>>,
    /// The same, the oldest first.
    order: VecDeque<Source>,
    bytes: usize,
}

impl Cache {
    fn new(most_bytes: usize) -> Self {
        Self { most_bytes, kept: Mutex::default() }
    }

    fn get(&self, source: Source, parse: impl FnOnce() -> Arc<Policy>) -> Arc<Policy> {
        let known = || self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(policy) = known().policies.get(&source) {
            return policy.clone();
        }
        // Others can go on meanwhile.
        let policy = parse();
        let mut kept = known();
        if let Some(policy) = kept.policies.get(&source) {
            return policy.clone();
        }
        let gone = kept.add(source, policy.clone(), self.most_bytes);
        drop(kept);
        // To free a large policy takes as long as to parse it.
        drop(gone);
        policy
    }
}

impl Kept {
    /// Adds a policy, and returns those that have to go for it.
    fn add(&mut self, source: Source, policy: Arc<Policy>, most_bytes: usize) -> Vec<Arc<Policy>> {
        self.bytes += source.bytes();
        self.order.push_back(source.clone());
        self.policies.insert(source, policy);
        let mut gone = Vec::new();
        while self.bytes > most_bytes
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

    /// Takes a policy from the cache, and counts how often one is parsed.
    fn get(cache: &Cache, source: &Source, parsed: &Cell<usize>) -> Arc<Policy> {
        cache.get(source.clone(), || {
            parsed.set(parsed.get() + 1);
            Arc::new(Policy::parse(&source.text, Kind::Identity).unwrap())
        })
    }

    #[test]
    fn equal_texts_are_parsed_once_and_other_principals_make_another_policy() {
        let (cache, parsed) = (Cache::new(BYTES), Cell::new(0));
        let one = get(&cache, &source("Get"), &parsed);
        assert!(Arc::ptr_eq(&one, &get(&cache, &source("Get"), &parsed)));
        assert_eq!(parsed.get(), 1);
        let id = UniqueId::parse("AIDAAAAAAAAAAAAAAAAAA").unwrap();
        let with_principal = Source { principals: vec![("arn".into(), id)], ..source("Get") };
        assert!(!Arc::ptr_eq(&one, &get(&cache, &with_principal, &parsed)));
        assert_eq!(parsed.get(), 2);
    }

    #[test]
    fn the_cache_keeps_no_more_than_it_may_and_parses_again() {
        let (cache, parsed) = (Cache::new(BYTES), Cell::new(0));
        let names: Vec<_> = (0..20).map(|number| source(&format!("Get{number:02}"))).collect();
        let first = Arc::downgrade(&get(&cache, &names[0], &parsed));
        assert!(first.upgrade().is_some());
        for name in &names[1..] {
            get(&cache, name, &parsed);
            let kept = cache.kept.lock().unwrap();
            assert!(kept.bytes <= BYTES && kept.policies.len() == kept.order.len() && !kept.order.is_empty());
        }
        assert_eq!((parsed.get(), first.upgrade()), (20, None));
        get(&cache, &names[0], &parsed);
        get(&cache, &names[19], &parsed);
        assert_eq!(parsed.get(), 21, "the newest is still there, and the first is parsed again");
    }

    #[test]
    fn a_policy_that_is_larger_than_the_cache_is_of_use_all_the_same() {
        let (cache, parsed) = (Cache::new(1), Cell::new(0));
        assert_eq!(get(&cache, &source("Get"), &parsed).statements().len(), 1);
        assert!(cache.kept.lock().unwrap().policies.is_empty());
    }
}
