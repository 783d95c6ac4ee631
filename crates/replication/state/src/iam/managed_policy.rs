//! Customer managed policies.

use std::sync::Arc;

use types::{AccountId, IamPath, IdentityKind, PolicyName, Tag, Timestamp, UniqueId};

use super::policy_document::Document;
use super::tags;
use crate::cluster::level::Level;
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// A managed policy and its versions. Only the default version is in effect.
#[derive(Clone, PartialEq, Eq)]
pub struct ManagedPolicy {
    pub uid: u64,
    pub account: AccountId,
    /// Never reused.
    pub id: UniqueId,
    pub path: IamPath,
    /// Unique within the account, ignoring case.
    pub name: PolicyName,
    pub(super) arn: Arc<str>,
    pub description: Option<Arc<str>>,
    pub created: Timestamp,
    /// When the versions last changed.
    pub updated: Timestamp,
    /// Sorted by version number.
    pub versions: Vec<PolicyVersion>,
    pub default_version: u32,
    pub next_version: u32,
    /// Tag keys are unique, ignoring case.
    pub tags: Vec<Tag>,
    /// The log index of the last change. Adding or deleting a non-default version does not count.
    pub changed_at: u64,
}

#[derive(Clone, PartialEq, Eq)]
pub struct PolicyVersion {
    /// Starts at 1, which the API shows as `v1`.
    pub number: u32,
    pub document: Document,
    pub created: Timestamp,
}

debug_as_name!(ManagedPolicy, PolicyVersion);

/// The identifiers of a managed policy.
#[derive(Debug)]
pub(crate) struct PolicyIdentity {
    pub(crate) uid: u64,
    pub(crate) account: AccountId,
    pub(crate) id: UniqueId,
    pub(crate) path: IamPath,
    pub(crate) name: PolicyName,
}

impl ManagedPolicy {
    /// Creates a policy with `document` as version 1.
    pub(super) fn new(identity: PolicyIdentity, document: Document, now: Timestamp, changed_at: u64) -> Self {
        let PolicyIdentity { uid, account, id, path, name } = identity;
        let bare = Self::without_versions(uid, account, id, path, name);
        Self {
            created: now,
            updated: now,
            versions: vec![PolicyVersion { number: 1, document, created: now }],
            default_version: 1,
            next_version: 2,
            changed_at,
            ..bare
        }
    }

    /// Creates an incomplete policy, which is not valid until it has a version.
    pub fn without_versions(uid: u64, account: AccountId, id: UniqueId, path: IamPath, name: PolicyName) -> Self {
        let arn = format!("arn:aws:iam::{account}:policy{path}{name}").into();
        let created = Timestamp::ZERO;
        let updated = Timestamp::ZERO;
        Self {
            uid,
            account,
            id,
            path,
            name,
            arn,
            description: None,
            created,
            updated,
            versions: Vec::new(),
            default_version: 0,
            next_version: 1,
            tags: Vec::new(),
            changed_at: 0,
        }
    }

    /// `arn:aws:iam::<account>:policy<path><name>`.
    pub fn arn(&self) -> &str {
        &self.arn
    }

    pub fn version(&self, number: u32) -> Option<&PolicyVersion> {
        self.versions.iter().find(|version| version.number == number)
    }

    /// Returns the default version, which every valid policy has.
    pub fn default_version(&self) -> Option<&PolicyVersion> {
        self.version(self.default_version)
    }
}

impl Stored for ManagedPolicy {
    type Key = UniqueId;

    fn key(&self) -> UniqueId {
        self.id
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        Level::FIRST
    }

    fn check(&self, state: &State) -> Check {
        state.check_identity(self.id, IdentityKind::Policy, self.created)?;
        ensure(self.default_version().is_some(), "has no default version")?;
        let is_sorted = self.versions.is_sorted_by(|one, next| one.number < next.number);
        let is_below = self.versions.last().is_some_and(|last| last.number < self.next_version);
        ensure(is_sorted && is_below, "has versions out of order")?;
        let is_dated = self.created <= self.updated && self.updated <= state.time;
        ensure(is_dated, "has inconsistent timestamps")?;
        ensure(tags::are_unique(&self.tags), "has duplicate tag keys")
    }
}
