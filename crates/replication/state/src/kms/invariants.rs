//! Invariants of the indexes of keys, aliases, grants and destroyed keys.

use super::index::KeyIndex;
use crate::invariants::{BrokenInvariant, require};
use crate::state::State;
use crate::store::record::{RecordKey, RecordKind};

impl State {
    /// Checks that the indexes of keys, aliases, grants and destroyed keys match their records exactly.
    pub(crate) fn check_key_indexes(&self) -> Result<(), BrokenInvariant> {
        let holds = |holds, kind, why| require(holds, || RecordKey::singleton(kind), why);
        let is_indexed = self.keys.index == KeyIndex::of_keys(self.keys.by_id.values());
        holds(is_indexed, RecordKind::EncryptionKey, "does not match the key index")?;
        holds(self.keys.aliases.is_index_consistent(), RecordKind::Alias, "does not match the alias index")?;
        let are_left = self.keys.left_grants.iter().all(|key| self.keys.grants.count_of(key) > 0);
        holds(are_left && self.keys.grants.is_index_consistent(), RecordKind::Grant, "does not match the grant index")?;
        holds(
            self.keys.destroyed.is_index_consistent(),
            RecordKind::DestroyedKey,
            "does not match the index of destroyed keys",
        )
    }
}
