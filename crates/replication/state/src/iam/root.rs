//! The cluster record, which bootstrap creates.

use std::sync::Arc;

use types::{AccountId, KeyId};

use crate::cluster::level::Level;
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// Cluster-wide values that `Bootstrap` initializes.
#[derive(Clone, PartialEq, Eq)]
pub struct Cluster {
    /// The first account.
    pub account: AccountId,
    /// The HMAC key for value fingerprints, encrypted under the encryption barrier.
    pub idempotency_key: Arc<[u8]>,
    /// The encryption key for secrets that do not specify one.
    pub default_key: KeyId,
    /// The log index at which a root credential of this account was last removed, activated or deactivated.
    pub root_changed_at: u64,
}

debug_as_name!(Cluster);

impl Stored for Cluster {
    type Key = ();

    fn key(&self) {}

    fn level(&self) -> Level {
        Level::FIRST
    }

    fn check(&self, state: &State) -> Check {
        let default = state.keys.by_id.get(&self.default_key);
        ensure(default.is_some_and(|key| key.account == self.account), "refers to a default key that does not exist")
    }
}
