//! Key destruction. Deleting the key material makes all data that depends solely on the key unreadable.
//!
//! A destroyed key leaves a tombstone with its ID, date and log index. The number of tombstones is bounded. The log
//! index marks the point after which logs and backups no longer contain the material, and the stored ID prevents reuse.

use std::fmt;
use std::sync::Arc;

use imbl::OrdMap;
use types::{AccountId, KeyId, Region, Timestamp, limits};

use super::key::EncryptionKey;
use crate::cluster::level::Level;
use crate::outcome::Applied;
use crate::state::State;
use crate::store::table::{Check, Stored, Table, ensure};

/// Destroys keys whose deletion windows have expired.
#[derive(Clone, PartialEq, Eq)]
pub struct PurgeKeys {
    /// A key whose deletion was cancelled is skipped. For a key that is already destroyed, the next batch of its
    /// remaining grants is removed.
    pub keys: Vec<KeyId>,
    /// The time that a quorum of nodes agreed on when the command was proposed. Only windows that end before this time
    /// count as expired.
    pub not_after: Timestamp,
}

/// The tombstone of a destroyed key. The state no longer has its material, but older logs, snapshots and backups still
/// contain it in encrypted form.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DestroyedKey {
    /// The record's UID, which reflects the order of destruction.
    pub uid: u64,
    pub id: KeyId,
    pub account: AccountId,
    /// `None` if the key was visible in all regions.
    pub region: Option<Region>,
    /// The log time at which the key was destroyed.
    pub at: Timestamp,
    /// The last log index whose entry may contain the material. This is the index of the command that destroyed the
    /// key, or of a later command that was prepared before the destruction and had no effect. The state itself no
    /// longer contains the material once the key is destroyed.
    pub index: u64,
}

impl fmt::Debug for PurgeKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PurgeKeys")
    }
}

/// The tombstones of the most recently destroyed keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DestroyedKeys {
    pub(crate) by_uid: Table<DestroyedKey>,
    by_id: OrdMap<KeyId, u64>,
}

impl DestroyedKeys {
    fn put(&mut self, key: DestroyedKey) {
        self.by_id.insert(key.id, key.uid);
        self.by_uid.put(key);
    }

    /// Rebuilds `by_id` after loading.
    pub(crate) fn index(&mut self) {
        self.by_id = self.by_uid.values().map(|key| (key.id, key.uid)).collect();
    }

    /// Records that the log entry at `index` also contains the material of a destroyed key. Does nothing if the key has
    /// no tombstone.
    pub(crate) fn extend_last_log_index(&mut self, id: &KeyId, index: u64) {
        let Some(known) = self.by_id.get(id).and_then(|uid| self.by_uid.get(uid)) else { return };
        let later = DestroyedKey { index: known.index.max(index), ..known.as_ref().clone() };
        self.by_uid.put(later);
    }

    /// Evicts the oldest tombstones that exceed the limit and returns their key IDs.
    fn evict_excess(&mut self) -> Vec<KeyId> {
        let mut forgotten = Vec::new();
        while self.by_uid.len() > limits::DESTROYED_KEYS
            && let Some((uid, oldest)) = self.by_uid.get_min().cloned()
        {
            self.by_uid.remove(&uid);
            self.by_id.remove(&oldest.id);
            forgotten.push(oldest.id);
        }
        forgotten
    }

    /// Returns `true` if `by_id` matches the records exactly.
    pub(crate) fn is_index_consistent(&self) -> bool {
        let is_found = |(uid, key): (&u64, &Arc<DestroyedKey>)| key.uid == *uid && self.by_id.get(&key.id) == Some(uid);
        self.by_uid.iter().all(is_found) && self.by_id.len() == self.by_uid.len()
    }
}

impl State {
    /// Returns the tombstone of a destroyed key.
    pub fn destroyed_key(&self, id: &KeyId) -> Option<&Arc<DestroyedKey>> {
        self.keys.destroyed.by_uid.get(self.keys.destroyed.by_id.get(id)?)
    }

    /// Returns whether any key is disabled, pending deletion or destroyed.
    pub fn has_unusable_keys(&self) -> bool {
        !self.keys.destroyed.by_id.is_empty() || self.keys.by_id.values().any(|key| !key.is_enabled())
    }

    /// Destroys the listed keys whose deletion windows have expired, and skips the others.
    ///
    /// As with secrets, a window must have expired according to both the leader that appended the command and the
    /// quorum that agreed on `not_after`. Secrets under the key remain, but become unreadable. The key material is
    /// deleted immediately. To bound its running time, the command removes a limited number of grants and leaves the
    /// rest to later commands.
    pub(crate) fn purge_keys(&mut self, index: u64, command: &PurgeKeys) -> Applied {
        if self.is_paused_after_restore() {
            return Applied::Purged;
        }
        let now = self.stamped.min(command.not_after);
        let mut grants = limits::GRANTS_PURGED_PER_COMMAND;
        for id in &command.keys {
            match self.keys.by_id.get(id).cloned() {
                Some(key) if key.deletion_date().is_some_and(|end| end <= now) => self.destroy(index, &key),
                Some(_) => continue,
                None => {}
            }
            grants -= self.drop_grants_of(id, grants);
        }
        self.evict_key_tombstones();
        Applied::Purged
    }

    /// Destroys up to `at_most` keys of a closed account and returns the number destroyed. Their grants are removed
    /// later, as for any destroyed key.
    pub(crate) fn destroy_keys_of(&mut self, index: u64, account: AccountId, at_most: usize) -> usize {
        let keys: Vec<_> = self.keys_of(account).take(at_most).cloned().collect();
        for key in &keys {
            self.destroy(index, key);
            self.drop_grants_of(&key.id, 0);
        }
        self.evict_key_tombstones();
        keys.len()
    }

    /// Destroys the matching keys with their aliases and grants, outside the log.
    pub(crate) fn remove_keys(&mut self, matches: impl Fn(&EncryptionKey) -> bool) {
        for key in self.keys.by_id.clone().values().filter(|key| matches(key)) {
            self.destroy(self.last_index(), key);
            self.drop_grants_of(&key.id, usize::MAX);
        }
        self.evict_key_tombstones();
    }

    fn evict_key_tombstones(&mut self) {
        for id in self.keys.destroyed.evict_excess() {
            // Without the tombstone, the account and region of these grants would be unknown.
            self.drop_grants_of(&id, usize::MAX);
        }
    }

    fn destroy(&mut self, index: u64, key: &EncryptionKey) {
        self.remove_key(key);
        self.drop_aliases_of(&key.id);
        self.drop_rewrap_of(key);
        let (account, region) = key.scope();
        let destroyed = DestroyedKey { uid: self.allocate_uid(), id: key.id, account, region, at: self.time, index };
        self.keys.destroyed.put(destroyed);
    }
}

impl Stored for DestroyedKey {
    type Key = u64;
    const IN_ORDER: bool = true;

    fn key(&self) -> u64 {
        self.uid
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        Level::FIRST
    }

    fn check(&self, state: &State) -> Check {
        ensure(!state.keys.by_id.contains_key(&self.id), "is the tombstone of a key that still exists")?;
        ensure(self.at <= state.time, "has a timestamp in the future")
    }
}
