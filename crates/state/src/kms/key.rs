//! An encryption key.

use std::fmt;
use std::sync::Arc;

use types::{AccountId, KeyId, Namespace, Principal, Region, Tag, Timestamp, limits};

use crate::iam::Document;
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// The manager of a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyManager {
    /// The service itself (`KeyManager` AWS). No caller can change the key.
    #[default]
    Service,
    /// The account that it belongs to (`KeyManager` CUSTOMER).
    Customer,
}

/// The permitted use of a key, as of its last change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyState {
    /// All uses.
    #[default]
    Enabled,
    /// No use until the key is enabled again.
    Disabled,
    /// No use. The key's material is destroyed when the window ends.
    PendingDeletion {
        /// The end of the window.
        ends: Timestamp,
        /// Length of the window, as asked for.
        window_days: u32,
    },
}

/// The automatic rotation of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyRotation {
    /// Days from one rotation to the next.
    pub period_days: u32,
    /// Time of the last automatic rotation; before the first one, time when automatic rotation was switched on.
    pub counted_from: Timestamp,
}

impl KeyRotation {
    /// Time when the next rotation is due.
    pub const fn next(&self) -> Timestamp {
        self.counted_from.plus_days(self.period_days)
    }
}

/// The reason for a rotation of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RotationKind {
    /// The period was over.
    Automatic,
    /// RotateKeyOnDemand.
    OnDemand,
}

/// A rotation that took place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MaterialRotation {
    /// Time of the rotation.
    pub at: Timestamp,
    /// Reason for the rotation.
    pub kind: RotationKind,
}

/// An encryption key with all its material.
///
/// All keys are symmetric, made here, for encryption, and of one region each but for the one that the cluster was
/// started with.
#[derive(Clone, PartialEq, Eq)]
pub struct EncryptionKey {
    /// The record's number.
    pub uid: u64,
    /// The key's id.
    pub id: KeyId,
    /// The account that owns it.
    pub account: AccountId,
    /// The key's region; absent for the key of the bootstrap, which is found in every region.
    pub region: Option<Region>,
    /// The manager of the key.
    pub manager: KeyManager,
    /// The permitted use of the key.
    pub state: KeyState,
    /// Time when the key was made.
    pub created: Timestamp,
    /// The description; may be empty.
    pub description: Arc<str>,
    /// The key's policy, as given; absent for a key of the service, since no caller gives one.
    pub policy: Option<Document>,
    /// Each key once, in the order in which they came.
    pub tags: Vec<Tag>,
    /// The automatic rotation; absent while it is off.
    pub rotation: Option<KeyRotation>,
    /// Material 1, 2, ..., each sealed under a barrier term; the last one encrypts.
    pub material: Vec<Arc<[u8]>>,
    /// The newest rotations, the last of them for the last material. The first material has no rotation.
    pub rotations: Vec<MaterialRotation>,
    /// Log index of the last change, or of the end of one of its grants. Its aliases are not its own.
    pub changed_at: u64,
    /// Log index of the last change that may take access from any principal: a disabled key, other material, another
    /// policy, other tags or aliases under a policy that looks at them, or the end of a grant that `ended_grants` no
    /// longer holds.
    pub narrowed_at: u64,
    /// Log index of the last change of the tags or the aliases, which policies of users and roles may look at.
    pub tagged_at: u64,
    /// The last grants that ended, one for each grantee, the newest at the end.
    pub ended_grants: Vec<EndedGrant>,
}

/// A grant that has ended. Decisions from before its end are checked against it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndedGrant {
    /// Principal that had the grant.
    pub grantee: Arc<str>,
    /// Log index of the end.
    pub at: u64,
}

impl EndedGrant {
    /// Returns whether a principal may have had the grant, also through its role or its account.
    fn may_be_of(&self, principal: &Principal) -> bool {
        let of_account = !self.grantee.starts_with("arn:") || self.grantee.ends_with(":root");
        let of_role = || match principal {
            Principal::Session(session) => *session.role_arn() == *self.grantee,
            Principal::Root(_) | Principal::System | Principal::User(_) => false,
        };
        of_account || *principal.arn() == *self.grantee || of_role()
    }
}

impl EncryptionKey {
    /// Returns whether the key may encrypt and decrypt.
    pub const fn is_enabled(&self) -> bool {
        matches!(self.state, KeyState::Enabled)
    }

    /// End of the deletion window, while one is set.
    pub const fn deletion_date(&self) -> Option<Timestamp> {
        match self.state {
            KeyState::PendingDeletion { ends, .. } => Some(ends),
            KeyState::Enabled | KeyState::Disabled => None,
        }
    }

    /// The number of the material that encrypts.
    pub fn newest_material(&self) -> u32 {
        u32::try_from(self.material.len()).unwrap_or(u32::MAX)
    }

    /// The material of that number, from 1, as it is sealed.
    pub fn material_numbered(&self, number: u32) -> Option<&Arc<[u8]>> {
        self.material.get(usize::try_from(number.checked_sub(1)?).ok()?)
    }

    /// Rotations with the numbers of the materials that they brought, the oldest first.
    pub fn rotated(&self) -> impl DoubleEndedIterator<Item = (u32, MaterialRotation)> {
        let first = self.material.len().saturating_sub(self.rotations.len());
        self.rotations.iter().enumerate().map(move |(at, rotation)| {
            let number = u32::try_from(first + at + 1).unwrap_or(u32::MAX);
            (number, *rotation)
        })
    }

    /// Time of the next automatic rotation. A key that is disabled or pending deletion has none.
    pub fn next_rotation(&self) -> Option<Timestamp> {
        self.rotation.filter(|_| self.is_enabled()).map(|rotation| rotation.next())
    }

    /// Returns whether a principal has lost no use of the key since a log index.
    ///
    /// A change that adds access or only describes the key is no reason to decide again, and neither is the end of
    /// another principal's grant: a stream of such changes would keep writes under the key from ever being applied.
    pub(crate) fn is_usable_as_since(&self, principal: &Principal, decided_at: u64) -> bool {
        let tags_hold = match principal {
            // Of root the policy of the key decides, and whether that looks at tags is known.
            Principal::Root(_) | Principal::System => true,
            Principal::User(_) | Principal::Session(_) => self.tagged_at <= decided_at,
        };
        let mut ended_since = self.ended_grants.iter().filter(|grant| grant.at > decided_at);
        self.narrowed_at <= decided_at && tags_hold && ended_since.all(|grant| !grant.may_be_of(principal))
    }

    /// Notes the end of a grant.
    pub(super) fn note_ended_grant(&mut self, grantee: Arc<str>, at: u64) {
        self.ended_grants.retain(|ended| ended.grantee != grantee);
        self.ended_grants.push(EndedGrant { grantee, at });
        if self.ended_grants.len() > limits::ENDED_GRANTS_PER_KEY {
            let forgotten = self.ended_grants.remove(0);
            self.narrowed_at = self.narrowed_at.max(forgotten.at);
        }
    }

    /// Returns whether the key's policy may look at tags or aliases.
    pub(super) fn policy_looks_at_labels(&self) -> bool {
        let looks = |policy: &str| {
            let policy = policy.to_ascii_lowercase();
            // An escape may spell it in another way.
            policy.contains('\\') || policy.contains("resourcetag") || policy.contains("resourcealiases")
        };
        self.policy.as_ref().is_some_and(|policy| looks(policy.text()))
    }

    /// Place where the key is found.
    pub(crate) fn place(&self) -> (AccountId, Option<Region>) {
        (self.account, self.region.clone())
    }

    /// Returns whether requests of an account in a region may name the key.
    pub fn is_found_in(&self, namespace: &Namespace) -> bool {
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

    fn check(&self, state: &State) -> Check {
        ensure(self.rotations.len() < self.material.len(), "has more rotations than material")?;
        let is_sorted = self.rotations.is_sorted_by(|one, next| one.at <= next.at);
        let has_ended = self.rotations.last().is_none_or(|last| last.at <= state.time);
        let is_dated = is_sorted && has_ended && self.created <= state.time;
        ensure(is_dated, "has dates that contradict each other")?;
        let comes_before = |place: usize, tag: &Tag| self.tags.iter().take(place).any(|before| before.key == tag.key);
        let is_unique = !self.tags.iter().enumerate().any(|(place, tag)| comes_before(place, tag));
        ensure(is_unique, "has a tag twice")
    }
}
