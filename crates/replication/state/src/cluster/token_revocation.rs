//! Revocation of all sessions by a barrier key rotation.
//!
//! Whoever holds a barrier key can issue tokens with any principal, date and log index, so no ordinary revocation
//! reaches them. This one rejects the key itself.

use std::sync::Arc;

use types::{Principal, Timestamp, limits};

use crate::cluster::level::Level;
use crate::state::State;
use crate::store::record::{RecordKey, RecordKind};

/// The latest keyring change that revoked all sessions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TokenRevocation {
    /// The oldest barrier key term whose tokens are accepted.
    pub term: u32,
    /// The log index of the change. A request that was authenticated before it can finish under the new term, so the
    /// term alone would let a session renew itself.
    pub index: u64,
    /// The log time of the change.
    pub at: Timestamp,
}

impl TokenRevocation {
    pub const SINCE: Level = Level(5);

    /// Returns the time by which every revoked session that the cluster itself issued has expired.
    pub(crate) fn until(self) -> Timestamp {
        self.at.plus(limits::TOKEN_LIFETIME)
    }
}

impl State {
    pub fn token_revocation(&self) -> Option<TokenRevocation> {
        self.keyring.as_ref()?.token_revocation
    }

    /// Returns whether all sessions were revoked after the log index `index`.
    pub fn all_sessions_revoked_since(&self, index: u64) -> bool {
        self.token_revocation().is_some_and(|revocation| revocation.index > index)
    }

    /// Returns whether a command may come from a session that was revoked after `decided_at`.
    pub(crate) fn may_use_revoked_token(&self, principal: &Principal, decided_at: u64) -> bool {
        *principal != Principal::System && self.all_sessions_revoked_since(decided_at)
    }

    /// Returns the keyring's key if a downgrade to `to` would revive sessions.
    pub(crate) fn token_revocation_blocking(&self, to: Level, now: Timestamp) -> Option<RecordKey> {
        let is_blocking = to < TokenRevocation::SINCE && self.token_revocation()?.until() > now;
        is_blocking.then(|| RecordKey::singleton(RecordKind::Keyring))
    }

    pub(crate) fn downgrade_token_revocation(&mut self, to: Level) {
        if to < TokenRevocation::SINCE
            && let Some(keyring) = self.keyring.as_mut().filter(|keyring| keyring.token_revocation.is_some())
        {
            Arc::make_mut(keyring).token_revocation = None;
        }
    }
}
