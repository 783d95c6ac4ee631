//! Access keys and their last-used records.

use std::sync::Arc;

use types::{AccessKeyId, AccountId, Region, Timestamp, UniqueId, limits};

use crate::cluster::level::Level;
use crate::outcome::Applied;
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Owner {
    /// The account's root user.
    Root(AccountId),
    User(UniqueId),
}

#[derive(Clone, PartialEq, Eq)]
pub struct AccessKey {
    pub uid: u64,
    /// The access key ID.
    pub id: AccessKeyId,
    /// The secret access key. It is encrypted under the encryption barrier rather than hashed, because HMAC
    /// verification needs the plaintext.
    pub secret: Arc<[u8]>,
    /// The principal that the key authenticates.
    pub owner: Owner,
    /// An inactive key does not authenticate.
    pub active: bool,
    pub created: Timestamp,
    /// The log index of the last change.
    pub changed_at: u64,
}

/// The last use of an access key. It is a separate record because authorization does not depend on it.
#[derive(Clone, PartialEq, Eq)]
pub struct LastUse {
    /// The UID of the access key's record.
    pub uid: u64,
    pub key: AccessKeyId,
    /// The time of use, according to the clock of the node that received the request.
    pub at: Timestamp,
    /// The region that the request was signed for.
    pub region: Region,
    /// The service that the request was signed for, as named in the credential scope.
    pub service: Arc<str>,
}

/// Records uses of access keys.
#[derive(Clone, PartialEq, Eq)]
pub struct KeysUsed {
    /// At most one entry per key.
    pub uses: Vec<KeyUse>,
}

#[derive(Clone, PartialEq, Eq)]
pub struct KeyUse {
    pub key: AccessKeyId,
    /// The time of use, according to the clock of the node that received the request.
    pub at: Timestamp,
    /// The region that the request was signed for.
    pub region: Region,
    /// The service that the request was signed for, as named in the credential scope.
    pub service: Arc<str>,
}

debug_as_name!(AccessKey, LastUse, KeysUsed, KeyUse);

impl State {
    /// Updates last-used records, up to the per-command limit. Deleted keys are skipped. A timestamp never decreases
    /// and never exceeds log time.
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

    fn level(&self) -> Level {
        Level::FIRST
    }

    fn check(&self, state: &State) -> Check {
        let is_owned = match &self.owner {
            Owner::Root(account) => state.has_account(*account),
            Owner::User(user) => state.user(user).is_some(),
        };
        ensure(is_owned, "has an owner that does not exist")?;
        ensure(self.created <= state.time, "has a timestamp in the future")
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

    fn level(&self) -> Level {
        Level::FIRST
    }

    fn check(&self, state: &State) -> Check {
        let is_known = state.access_key(&self.key).is_some_and(|key| key.uid == self.uid);
        ensure(is_known && self.at <= state.time, "refers to a missing access key or has a timestamp in the future")
    }
}
