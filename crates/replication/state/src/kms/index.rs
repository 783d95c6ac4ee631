//! Secondary indexes of encryption keys.

use std::ops::Bound;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use types::{AccountId, KeyId, Namespace, Region, Timestamp};

use super::key::{EncryptionKey, KeyManager};
use crate::state::State;
use crate::store::multimap::merged;

/// Indexes that are derived from the keys and not persisted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyIndex {
    /// Keys by account and region. A region of `None` holds the keys that are visible in all regions.
    listed: OrdMap<(AccountId, Option<Region>), OrdSet<KeyId>>,
    /// The service-managed keys among `listed`.
    of_service: OrdMap<(AccountId, Option<Region>), OrdSet<KeyId>>,
    /// Keys pending deletion, by deletion date.
    going: OrdSet<(Timestamp, KeyId)>,
    /// Keys with automatic rotation, by next rotation time.
    rotating: OrdSet<(Timestamp, KeyId)>,
}

impl KeyIndex {
    pub(crate) fn of_keys<'a>(keys: impl Iterator<Item = &'a Arc<EncryptionKey>>) -> Self {
        let mut index = Self::default();
        keys.for_each(|key| index.insert(key));
        index
    }

    fn insert(&mut self, key: &EncryptionKey) {
        self.listed.entry(key.scope()).or_default().insert(key.id);
        if key.manager == KeyManager::Service {
            self.of_service.entry(key.scope()).or_default().insert(key.id);
        }
        if let Some(end) = key.deletion_date() {
            self.going.insert((end, key.id));
        }
        if let Some(next) = key.next_rotation() {
            self.rotating.insert((next, key.id));
        }
    }

    fn remove(&mut self, key: &EncryptionKey) {
        let scope = key.scope();
        for keys in [&mut self.listed, &mut self.of_service] {
            if let Some(there) = keys.get_mut(&scope) {
                there.remove(&key.id);
                if there.is_empty() {
                    keys.remove(&scope);
                }
            }
        }
        if let Some(end) = key.deletion_date() {
            self.going.remove(&(end, key.id));
        }
        if let Some(next) = key.next_rotation() {
            self.rotating.remove(&(next, key.id));
        }
    }
}

impl State {
    /// Returns the keys that are visible in `namespace` in ID order, starting after `after`.
    pub fn keys_in<'a>(
        &'a self,
        namespace: &Namespace,
        after: Option<&KeyId>,
    ) -> impl Iterator<Item = &'a Arc<EncryptionKey>> + use<'a> {
        let range = (after.map_or(Bound::Unbounded, |id| Bound::Excluded(*id)), Bound::Unbounded);
        let listed = |region| {
            let ids = self.keys.index.listed.get(&(namespace.account, region)).map(|ids| ids.range(range));
            ids.into_iter().flatten()
        };
        let ids = merged(listed(Some(namespace.region.clone())), listed(None));
        ids.filter_map(|id| self.keys.by_id.get(id))
    }

    /// Returns an account's keys in all regions.
    pub(super) fn keys_of(&self, account: AccountId) -> impl Iterator<Item = &Arc<EncryptionKey>> {
        let scopes = self.keys.index.listed.range((account, None)..).take_while(move |((of, _), _)| *of == account);
        scopes.flat_map(|(_, ids)| ids).filter_map(|id| self.keys.by_id.get(id))
    }

    /// Returns the keys whose deletion windows have expired by `at`, earliest first.
    pub fn keys_due(&self, at: Timestamp) -> impl Iterator<Item = KeyId> {
        self.keys.index.going.range(..=(at, KeyId([u8::MAX; 16]))).map(|(_, id)| *id)
    }

    /// Returns the keys whose automatic rotation is due by `at`, earliest first.
    pub fn rotations_due(&self, at: Timestamp) -> impl Iterator<Item = KeyId> {
        self.keys.index.rotating.range(..=(at, KeyId([u8::MAX; 16]))).map(|(_, id)| *id)
    }

    /// Counts the customer managed keys in `namespace`.
    pub(super) fn customer_key_count(&self, namespace: &Namespace) -> usize {
        let scope = (namespace.account, Some(namespace.region.clone()));
        let count = |keys: &OrdMap<_, OrdSet<KeyId>>| keys.get(&scope).map_or(0, OrdSet::len);
        count(&self.keys.index.listed).saturating_sub(count(&self.keys.index.of_service))
    }

    /// Inserts or replaces a key and updates the indexes.
    pub(crate) fn put_key(&mut self, key: EncryptionKey) {
        let key = Arc::new(key);
        if let Some(before) = self.keys.by_id.put(key.clone()) {
            self.keys.index.remove(&before);
        }
        self.keys.index.insert(&key);
    }

    pub(super) fn remove_key(&mut self, key: &EncryptionKey) {
        self.keys.by_id.remove(&key.id);
        self.keys.index.remove(key);
    }
}
