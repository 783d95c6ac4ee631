//! The cluster's root facts.

use std::sync::Arc;

use types::{AccountId, KeyId};

use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// Facts that `Bootstrap` wrote once.
#[derive(Clone, PartialEq, Eq)]
pub struct Cluster {
    /// The first account.
    pub account: AccountId,
    /// The key of the value fingerprints, a barrier record.
    pub idempotency_key: Arc<[u8]>,
    /// The key that encrypts secrets which name none.
    pub default_key: KeyId,
    /// Log index at which a credential of the account's root was last taken away or switched.
    pub root_changed_at: u64,
}

debug_as_name!(Cluster);

impl Stored for Cluster {
    type Key = ();

    fn key(&self) {}

    fn check(&self, state: &State) -> Check {
        let default = state.keys.by_id.get(&self.default_key);
        ensure(default.is_some_and(|key| key.account == self.account), "names a default key that is missing")
    }
}
