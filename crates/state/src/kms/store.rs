//! All keys, with their aliases, grants and rewraps.

use imbl::OrdSet;
use types::KeyId;

use super::alias::Aliases;
use super::grant::Grants;
use super::index::KeyIndex;
use super::key::EncryptionKey;
use super::purge::DestroyedKeys;
use super::rewrap::RewrapJob;
use crate::store::table::Table;

/// Keys, their aliases and grants, and the traces of destroyed keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Keys {
    pub(crate) by_id: Table<EncryptionKey>,
    pub(crate) index: KeyIndex,
    pub(crate) aliases: Aliases,
    pub(crate) grants: Grants,
    /// Destroyed keys that have left grants behind: made of keys and grants, and kept nowhere else.
    pub(crate) left_grants: OrdSet<KeyId>,
    pub(crate) destroyed: DestroyedKeys,
    /// Rewraps by the numbers of their keys.
    pub(crate) rewraps: Table<RewrapJob>,
}

impl Keys {
    /// Returns whether keys, aliases and grants are in the same maps as in an earlier state. No decision rests on the
    /// rest.
    pub(crate) fn grant_the_same_as(&self, earlier: &Self) -> bool {
        let Self { by_id, aliases, grants, index: _, left_grants: _, destroyed: _, rewraps: _ } = self;
        by_id.ptr_eq(&earlier.by_id)
            && aliases.by_uid.ptr_eq(&earlier.aliases.by_uid)
            && grants.by_uid.ptr_eq(&earlier.grants.by_uid)
    }
}
