//! The record of a KMS key.

use std::fmt;
use std::sync::Arc;

use types::{AccountId, KeyId, Namespace, Principal, Region, Tag, Timestamp, limits};

use super::kind::KeyKind;
use crate::cluster::level::Level;
use crate::iam::Document;
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// Who manages a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyManager {
    /// The service (`KeyManager` is `AWS`). Callers cannot modify the key.
    #[default]
    Service,
    /// The owning account (`KeyManager` is `CUSTOMER`).
    Customer,
}

/// The key state, as of the key's last change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyState {
    #[default]
    Enabled,
    /// Unusable until it is enabled again.
    Disabled,
    /// Unusable. The key material is destroyed when the deletion window expires.
    PendingDeletion {
        /// The deletion date.
        ends: Timestamp,
        /// The requested length of the window.
        window_days: u32,
    },
}

/// A key's automatic rotation settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyRotation {
    pub period_days: u32,
    /// The time of the last automatic rotation. Before the first one, the time at which automatic rotation was enabled.
    pub counted_from: Timestamp,
}

impl KeyRotation {
    /// Returns when the next rotation is due.
    pub const fn next(&self) -> Timestamp {
        self.counted_from.plus_days(self.period_days)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RotationKind {
    /// The rotation period elapsed.
    Automatic,
    /// `RotateKeyOnDemand`.
    OnDemand,
}

/// A completed rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MaterialRotation {
    pub at: Timestamp,
    pub kind: RotationKind,
}

/// A KMS key of any kind, with all versions of its key material. To encrypt with it, call [`Self::as_symmetric`].
///
/// The cluster generates all keys. All are single-region, except for the default key created at bootstrap.
#[derive(Clone, PartialEq, Eq)]
pub struct EncryptionKey {
    pub uid: u64,
    pub id: KeyId,
    pub account: AccountId,
    /// `None` for the default key created at bootstrap, which is visible in all regions.
    pub region: Option<Region>,
    pub manager: KeyManager,
    pub kind: KeyKind,
    pub state: KeyState,
    pub created: Timestamp,
    /// May be empty.
    pub description: Arc<str>,
    /// The key policy as submitted. `None` for a service-managed key, because no caller provides one.
    pub policy: Option<Document>,
    /// In insertion order, with unique tag keys.
    pub tags: Vec<Tag>,
    /// `None` while automatic rotation is disabled.
    pub rotation: Option<KeyRotation>,
    /// The key material versions, starting with version 1, each encrypted under a barrier key term. The last one is
    /// used for encryption.
    pub material: Vec<Arc<[u8]>>,
    /// The most recent rotations. The last entry corresponds to the last key material version. The first version has no
    /// entry.
    pub rotations: Vec<MaterialRotation>,
    /// The log index of the last change, including the removal of a grant. Alias changes do not count.
    pub changed_at: u64,
    /// The log index of the last change that may have revoked access from any principal: disabling the key, rotating
    /// it, replacing its policy, changing tags or aliases that its policy references, or removing a grant that has
    /// since been evicted from `ended_grants`.
    pub narrowed_at: u64,
    /// The log index of the last tag or alias change. User and role policies may reference either.
    pub tagged_at: u64,
    /// The most recently revoked or retired grants, one per grantee, oldest first.
    pub ended_grants: Vec<EndedGrant>,
}

/// A revoked or retired grant. Commands that were authorized before its removal are checked against it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndedGrant {
    pub grantee: Arc<str>,
    /// The log index of the removal.
    pub at: u64,
}

impl EndedGrant {
    /// Returns `true` if the grant may have applied to `principal`, directly or through its role or account.
    fn may_apply_to(&self, principal: &Principal) -> bool {
        let of_account = !self.grantee.starts_with("arn:") || self.grantee.ends_with(":root");
        let of_role = || match principal {
            Principal::Session(session) => *session.role_arn() == *self.grantee,
            Principal::Root(_) | Principal::System | Principal::User(_) => false,
        };
        of_account || *principal.arn() == *self.grantee || of_role()
    }
}

impl EncryptionKey {
    /// Returns `true` if the key may be used.
    pub const fn is_enabled(&self) -> bool {
        matches!(self.state, KeyState::Enabled)
    }

    /// Returns the deletion date if the key is pending deletion.
    pub const fn deletion_date(&self) -> Option<Timestamp> {
        match self.state {
            KeyState::PendingDeletion { ends, .. } => Some(ends),
            KeyState::Enabled | KeyState::Disabled => None,
        }
    }

    /// Returns the number of the key material version that is used for encryption.
    pub fn newest_material(&self) -> u32 {
        u32::try_from(self.material.len()).unwrap_or(u32::MAX)
    }

    /// Returns the encrypted key material with this version number. Versions start at 1.
    pub fn material_version(&self, number: u32) -> Option<&Arc<[u8]>> {
        self.material.get(usize::try_from(number.checked_sub(1)?).ok()?)
    }

    /// Returns the rotations with the key material version that each one created, oldest first.
    pub fn rotation_history(&self) -> impl DoubleEndedIterator<Item = (u32, MaterialRotation)> {
        let first = self.material.len().saturating_sub(self.rotations.len());
        self.rotations.iter().enumerate().map(move |(at, rotation)| {
            let number = u32::try_from(first + at + 1).unwrap_or(u32::MAX);
            (number, *rotation)
        })
    }

    /// Returns the time of the next automatic rotation. A key that is disabled or pending deletion has none.
    pub fn next_rotation(&self) -> Option<Timestamp> {
        self.rotation.filter(|_| self.is_enabled()).map(|rotation| rotation.next())
    }

    /// Returns `true` if `principal` cannot have lost any access to the key since `decided_at`.
    ///
    /// Changes that only add access or only affect metadata do not require reauthorization, and neither does the
    /// removal of another principal's grant. Otherwise a stream of such changes could starve writes that use the key.
    pub(crate) fn is_still_usable_by(&self, principal: &Principal, decided_at: u64) -> bool {
        let tags_hold = match principal {
            // Only the key policy applies to root, and `narrowed_at` already covers the tags that it references.
            Principal::Root(_) | Principal::System => true,
            Principal::User(_) | Principal::Session(_) => self.tagged_at <= decided_at,
        };
        let mut ended_since = self.ended_grants.iter().filter(|grant| grant.at > decided_at);
        self.narrowed_at <= decided_at && tags_hold && ended_since.all(|grant| !grant.may_apply_to(principal))
    }

    /// Records that a grant to `grantee` was removed at the log index `at`.
    pub(super) fn record_removed_grant(&mut self, grantee: Arc<str>, at: u64) {
        self.ended_grants.retain(|ended| ended.grantee != grantee);
        self.ended_grants.push(EndedGrant { grantee, at });
        if self.ended_grants.len() > limits::REVOKED_GRANTS_PER_KEY {
            let forgotten = self.ended_grants.remove(0);
            self.narrowed_at = self.narrowed_at.max(forgotten.at);
        }
    }

    /// Returns `true` if the key policy may reference tags or aliases.
    pub(super) fn policy_uses_tags_or_aliases(&self) -> bool {
        let looks = |policy: &str| {
            let policy = policy.to_ascii_lowercase();
            // A JSON escape sequence could disguise the condition key.
            policy.contains('\\') || policy.contains("resourcetag") || policy.contains("resourcealiases")
        };
        self.policy.as_ref().is_some_and(|policy| looks(policy.text()))
    }

    /// Returns the account and region in which the key is visible.
    pub(crate) fn scope(&self) -> (AccountId, Option<Region>) {
        (self.account, self.region.clone())
    }

    /// Returns `true` if requests in `namespace` can refer to the key.
    pub fn is_visible_in(&self, namespace: &Namespace) -> bool {
        self.account == namespace.account && self.region.as_ref().is_none_or(|region| *region == namespace.region)
    }
}

impl fmt::Debug for EncryptionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("EncryptionKey")
    }
}

impl Stored for EncryptionKey {
    type Key = KeyId;

    fn key(&self) -> KeyId {
        self.id
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        KeyKind::level_of(self.kind.spec()).max(self.policy.as_ref().map_or(Level::FIRST, Document::level))
    }

    fn check(&self, state: &State) -> Check {
        ensure(self.rotations.len() < self.material.len(), "has too many rotations for its key material versions")?;
        let rotates = self.material.len() > 1 || self.rotation.is_some();
        ensure(self.kind == KeyKind::Symmetric || !rotates, "is a signing or HMAC key that rotates")?;
        let is_sorted = self.rotations.is_sorted_by(|one, next| one.at <= next.at);
        let has_ended = self.rotations.last().is_none_or(|last| last.at <= state.time);
        let is_dated = is_sorted && has_ended && self.created <= state.time;
        ensure(is_dated, "has inconsistent timestamps")?;
        let comes_before = |index: usize, tag: &Tag| self.tags.iter().take(index).any(|before| before.key == tag.key);
        let is_unique = !self.tags.iter().enumerate().any(|(index, tag)| comes_before(index, tag));
        ensure(is_unique, "has duplicate tag keys")
    }
}
