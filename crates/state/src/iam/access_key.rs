//! Access keys, and their last uses.

use std::sync::Arc;

use types::{AccessKeyId, AccountId, Region, Timestamp, UniqueId, limits};

use crate::outcome::Applied;
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// The owner of an access key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Owner {
    /// The account itself.
    Root(AccountId),
    /// A user.
    User(UniqueId),
}

/// An access key.
#[derive(Clone, PartialEq, Eq)]
pub struct AccessKey {
    /// The record's number.
    pub uid: u64,
    /// The public half.
    pub id: AccessKeyId,
    /// The secret half, a barrier record: HMAC verification needs it in the clear.
    pub secret: Arc<[u8]>,
    /// The principal that the key authenticates.
    pub owner: Owner,
    /// True if the key authenticates its owner.
    pub active: bool,
    /// Time when the key was made.
    pub created: Timestamp,
    /// Log index of the last change.
    pub changed_at: u64,
}

/// The last use of an access key. It is no part of the key, since decisions do not rest on it.
#[derive(Clone, PartialEq, Eq)]
pub struct LastUse {
    /// The number of the key's record.
    pub uid: u64,
    /// The key.
    pub key: AccessKeyId,
    /// Time of the use, by the clock of the node that got the request.
    pub at: Timestamp,
    /// The region that the request was signed for.
    pub region: Region,
    /// The service that it was signed for, as in a credential scope.
    pub service: Arc<str>,
}

/// Uses of access keys.
#[derive(Clone, PartialEq, Eq)]
pub struct KeysUsed {
    /// Each key once.
    pub uses: Vec<KeyUse>,
}

/// A use of an access key.
#[derive(Clone, PartialEq, Eq)]
pub struct KeyUse {
    /// The key.
    pub key: AccessKeyId,
    /// By the clock of the node that was asked.
    pub at: Timestamp,
    /// The region that the request was signed for.
    pub region: Region,
    /// The service that it was signed for, as in a credential scope.
    pub service: Arc<str>,
}

debug_as_name!(AccessKey, LastUse, KeysUsed, KeyUse);

impl State {
    /// Dates uses of access keys, as many as one command may have. Keys that are gone are passed over, no date goes
    /// back, and none is after log time.
    pub(crate) fn keys_used(&mut self, command: KeysUsed) -> Applied {
        for KeyUse { key, at, region, service } in command.uses.into_iter().take(limits::KEY_USES_PER_COMMAND) {
            let Some(uid) = self.identities.access_keys.get(&key).map(|key| key.uid) else { continue };
            let at = at.min(self.time);
            if self.last_use(&key).is_none_or(|last| last.at < at) {
                self.identities.last_uses.put(LastUse { uid, key, at, region, service });
            }
        }
        Applied::Touched
    }
}

impl Stored for AccessKey {
    type Key = AccessKeyId;

    fn key(&self) -> AccessKeyId {
        self.id.clone()
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn check(&self, state: &State) -> Check {
        let is_owned = match &self.owner {
            Owner::Root(account) => state.has_account(*account),
            Owner::User(user) => state.user(user).is_some(),
        };
        ensure(is_owned, "is of nobody")?;
        ensure(self.created <= state.time, "is of the future")
    }
}

impl Stored for LastUse {
    type Key = AccessKeyId;

    fn key(&self) -> AccessKeyId {
        self.key.clone()
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn check(&self, state: &State) -> Check {
        let is_known = state.access_key(&self.key).is_some_and(|key| key.uid == self.uid);
        ensure(is_known && self.at <= state.time, "is of no access key, or of the future")
    }
}
