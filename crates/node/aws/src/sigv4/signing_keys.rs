//! A cache of signing keys, which are derived from secret access keys and valid for one day.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use parking_lot::RwLock;
use types::sigv4::signing_key;
use types::{AccessKeyId, Region, SecretBytes, limits};

/// The cache key of a signing key. `changed_at` changes whenever the secret does.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct SigningKeyId {
    pub(super) access_key: AccessKeyId,
    pub(super) changed_at: u64,
    /// `YYYYMMDD`.
    pub(super) day: [u8; 8],
    pub(super) region: Region,
    pub(super) service: &'static str,
}

/// A bounded cache of signing keys. Evicted keys are zeroized.
pub(crate) struct SigningKeys {
    cached: RwLock<Cached>,
    decoy: Arc<SecretBytes>,
}

#[derive(Default)]
struct Cached {
    newest_day: [u8; 8],
    keys: HashMap<SigningKeyId, Arc<SecretBytes>>,
}

impl SigningKeys {
    pub(crate) fn new() -> Self {
        Self { cached: RwLock::default(), decoy: Arc::new(SecretBytes::copy_from(&[0; 32])) }
    }

    /// Returns the signing key for `name`, deriving it on a cache miss. The service calls this only for access keys
    /// that exist, so the cache size is bounded by the number of access keys as well as by [`limits::SIGNING_KEYS`].
    pub(super) fn key(&self, name: SigningKeyId, secret: &[u8]) -> Arc<SecretBytes> {
        if let Some(key) = self.cached.read().keys.get(&name) {
            return key.clone();
        }
        let key = Arc::new(SecretBytes::copy_from(&signing_key(secret, &name.day, name.region.as_str(), name.service)));
        self.cached.write().insert(name, key.clone());
        key
    }

    /// Returns a dummy key, so that verification does the same amount of work whether or not the access key exists.
    pub(super) fn decoy(&self) -> Arc<SecretBytes> {
        self.decoy.clone()
    }
}

impl fmt::Debug for SigningKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SigningKeys")
    }
}

impl Cached {
    /// Inserts a key, first clearing the cache if it is full or a new day has begun. Re-deriving a key takes only
    /// microseconds.
    fn insert(&mut self, name: SigningKeyId, key: Arc<SecretBytes>) {
        if name.day > self.newest_day || self.keys.len() >= limits::SIGNING_KEYS {
            self.keys.clear();
            self.newest_day = self.newest_day.max(name.day);
        }
        self.keys.insert(name, key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(access_key: &str, changed_at: u64, day: &[u8; 8]) -> SigningKeyId {
        SigningKeyId {
            access_key: AccessKeyId::parse(access_key).unwrap(),
            changed_at,
            day: *day,
            region: Region::parse("us-east-1").unwrap(),
            service: "secretsmanager",
        }
    }

    fn cached_count(keys: &SigningKeys) -> usize {
        keys.cached.read().keys.len()
    }

    #[test]
    fn changed_secret_bypasses_cache() {
        let keys = SigningKeys::new();
        let before = keys.key(name("AKID", 7, b"20150830"), b"old");
        let cached = keys.key(name("AKID", 7, b"20150830"), b"ignored: the same change");
        let after = keys.key(name("AKID", 8, b"20150830"), b"new");
        assert!(before.ct_eq(&cached));
        assert!(!before.ct_eq(&after));
    }

    #[test]
    fn new_day_clears_cache() {
        let keys = SigningKeys::new();
        keys.key(name("AKIDA", 1, b"20150830"), b"a");
        keys.key(name("AKIDB", 1, b"20150830"), b"b");
        keys.key(name("AKIDA", 1, b"20150831"), b"a");
        assert_eq!(cached_count(&keys), 1);
        keys.key(name("AKIDB", 1, b"20150830"), b"b");
        assert_eq!(cached_count(&keys), 2);
    }

    #[test]
    fn cache_is_bounded() {
        let keys = SigningKeys::new();
        let count = u64::try_from(limits::SIGNING_KEYS).unwrap() + 10;
        for changed_at in 0..count {
            keys.cached.write().insert(name("AKID", changed_at, b"20150830"), keys.decoy());
        }
        assert!(cached_count(&keys) <= limits::SIGNING_KEYS);
    }
}
