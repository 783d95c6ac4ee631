//! The tables of encryption keys, aliases, grants and rewrap jobs.

use imbl::OrdSet;
use types::KeyId;

use super::alias::Aliases;
use super::grant::Grants;
use super::index::KeyIndex;
use super::key::EncryptionKey;
use super::purge::DestroyedKeys;
use super::rewrap::RewrapJob;
use crate::store::table::Table;

/// Encryption keys with their aliases, grants and tombstones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Keys {
    pub(crate) by_id: Table<EncryptionKey>,
    pub(crate) index: KeyIndex,
    pub(crate) aliases: Aliases,
    pub(crate) grants: Grants,
    /// Destroyed keys that still have grants. Derived from the keys and grants, and not persisted.
    pub(crate) left_grants: OrdSet<KeyId>,
    pub(crate) destroyed: DestroyedKeys,
    /// Rewrap jobs by key UID.
    pub(crate) rewraps: Table<RewrapJob>,
}

impl Keys {
    /// Returns `true` if the key, alias and grant tables are pointer-equal to those in `earlier`. Authorization does
    /// not depend on the other fields.
    pub(crate) fn is_authorization_unchanged(&self, earlier: &Self) -> bool {
        let Self { by_id, aliases, grants, index: _, left_grants: _, destroyed: _, rewraps: _ } = self;
        by_id.ptr_eq(&earlier.by_id)
            && aliases.by_uid.ptr_eq(&earlier.aliases.by_uid)
            && grants.by_uid.ptr_eq(&earlier.grants.by_uid)
    }
}
