//! The destruction of keys: of their material, and so of all that it alone can open.
//!
//! A destroyed key leaves its id, its date and its log index behind, for a bounded number of keys. The log index tells
//! from when on no log and no backup has the material any more, and no id is given twice.

use std::fmt;
use std::sync::Arc;

use imbl::OrdMap;
use types::{AccountId, KeyId, Region, Timestamp, limits};

use super::key::EncryptionKey;
use crate::outcome::Applied;
use crate::state::State;
use crate::store::table::{Check, Stored, Table, ensure};

/// Keys whose deletion windows have ended, to be destroyed.
#[derive(Clone, PartialEq, Eq)]
pub struct PurgeKeys {
    /// The keys. A key whose deletion was cancelled stays as it is. A key that is already destroyed loses more of the
    /// grants that it has left behind.
    pub keys: Vec<KeyId>,
    /// The time that a quorum of the nodes agreed on when this was proposed. Only windows that end before it have
    /// ended.
    pub not_after: Timestamp,
}

/// Facts about a destroyed key. The state has its material no more; older logs, snapshots and backups still have it,
/// sealed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DestroyedKey {
    /// The record's number, in the order in which keys went.
    pub uid: u64,
    /// The key.
    pub id: KeyId,
    /// The account that owned it.
    pub account: AccountId,
    /// The key's region; absent if it was found in every region.
    pub region: Option<Region>,
    /// Time when the key was destroyed, in log time.
    pub at: Timestamp,
    /// The last log index whose entry may have the material: that of the command, or of a later one that was made
    /// before it and changed nothing. No state at or above that of the command has the material.
    pub index: u64,
}

impl fmt::Debug for PurgeKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PurgeKeys")
    }
}

/// The last keys that went.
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

    /// Lets keys be found by their ids that were loaded.
    pub(crate) fn index(&mut self) {
        self.by_id = self.by_uid.values().map(|key| (key.id, key.uid)).collect();
    }

    /// Notes that the entry of that index has the material of the key too, if it is one that went.
    pub(crate) fn is_in_log_through(&mut self, id: &KeyId, index: u64) {
        let Some(known) = self.by_id.get(id).and_then(|uid| self.by_uid.get(uid)) else { return };
        let later = DestroyedKey { index: known.index.max(index), ..known.as_ref().clone() };
        self.by_uid.put(later);
    }

    /// Forgets the oldest keys above the limit, and returns their ids.
    fn forget_oldest(&mut self) -> Vec<KeyId> {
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

    /// Returns whether the index by id holds exactly these keys.
    pub(crate) fn are_found(&self) -> bool {
        let is_found = |(uid, key): (&u64, &Arc<DestroyedKey>)| key.uid == *uid && self.by_id.get(&key.id) == Some(uid);
        self.by_uid.iter().all(is_found) && self.by_id.len() == self.by_uid.len()
    }
}

impl State {
    /// The facts about a key that was destroyed.
    pub fn destroyed_key(&self, id: &KeyId) -> Option<&Arc<DestroyedKey>> {
        self.keys.destroyed.by_uid.get(self.keys.destroyed.by_id.get(id)?)
    }

    /// Destroys the keys whose windows have ended, and passes over all others.
    ///
    /// As with secrets, the leader that appended the command and the quorum behind `not_after` must both hold that a
    /// window has ended. Secrets under the key stay, but can no longer be read. The material goes at once. A command
    /// removes only as many grants as keep it short, and later commands remove the others.
    pub(crate) fn purge_keys(&mut self, index: u64, command: &PurgeKeys) -> Applied {
        if self.is_held() {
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
        self.forget_destroyed_keys();
        Applied::Purged
    }

    /// Destroys keys of an account that was closed, and says how many. Their grants go later, as those of all keys that
    /// are gone.
    pub(crate) fn destroy_keys_of(&mut self, index: u64, account: AccountId, at_most: usize) -> usize {
        let keys: Vec<_> = self.keys_of(account).take(at_most).cloned().collect();
        for key in &keys {
            self.destroy(index, key);
            self.drop_grants_of(&key.id, 0);
        }
        self.forget_destroyed_keys();
        keys.len()
    }

    fn forget_destroyed_keys(&mut self) {
        for id in self.keys.destroyed.forget_oldest() {
            // Nothing would tell where they belong to.
            self.drop_grants_of(&id, usize::MAX);
        }
    }

    fn destroy(&mut self, index: u64, key: &EncryptionKey) {
        self.remove_key(key);
        self.drop_aliases_of(&key.id);
        self.drop_rewrap_of(key);
        let (account, region) = key.place();
        let destroyed = DestroyedKey { uid: self.draw_uid(), id: key.id, account, region, at: self.time, index };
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

    fn check(&self, state: &State) -> Check {
        ensure(!state.keys.by_id.contains_key(&self.id), "is of a key that is there")?;
        ensure(self.at <= state.time, "is of the future")
    }
}
