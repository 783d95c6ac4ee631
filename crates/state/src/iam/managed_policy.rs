//! Managed policies of customers.

use std::sync::Arc;

use types::{AccountId, IamPath, IdentityKind, PolicyName, Tag, Timestamp, UniqueId};

use super::policy_document::Document;
use super::tags;
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// A managed policy with its versions, one of which is in force.
#[derive(Clone, PartialEq, Eq)]
pub struct ManagedPolicy {
    /// The record's number.
    pub uid: u64,
    /// The account.
    pub account: AccountId,
    /// The policy's id, which is never given to another.
    pub id: UniqueId,
    /// The policy's path.
    pub path: IamPath,
    /// Unique in the account, also ignoring case.
    pub name: PolicyName,
    pub(super) arn: Arc<str>,
    /// The description; may be absent.
    pub description: Option<Arc<str>>,
    /// Time when the policy was made.
    pub created: Timestamp,
    /// Time when the versions were last changed.
    pub updated: Timestamp,
    /// In the order of their numbers.
    pub versions: Vec<PolicyVersion>,
    /// The version in force.
    pub default_version: u32,
    /// The number of the next version.
    pub next_version: u32,
    /// Each key once, ignoring case.
    pub tags: Vec<Tag>,
    /// Log index of the last change that is not only of versions without force.
    pub changed_at: u64,
}

/// A version of a managed policy.
#[derive(Clone, PartialEq, Eq)]
pub struct PolicyVersion {
    /// From 1: `v1`.
    pub number: u32,
    /// The policy's text in this version.
    pub document: Document,
    /// Time when the version was made.
    pub created: Timestamp,
}

debug_as_name!(ManagedPolicy, PolicyVersion);

/// Numbers and names that a managed policy is known by.
#[derive(Debug)]
pub(crate) struct PolicyIdentity {
    pub(crate) uid: u64,
    pub(crate) account: AccountId,
    pub(crate) id: UniqueId,
    pub(crate) path: IamPath,
    pub(crate) name: PolicyName,
}

impl ManagedPolicy {
    /// A policy with a first version.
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

    /// A policy that has no versions yet, and so is none.
    pub fn without_versions(uid: u64, account: AccountId, id: UniqueId, path: IamPath, name: PolicyName) -> Self {
        let arn = format!("arn:aws:iam::{account}:policy{path}{name}").into();
        let (created, updated) = (Timestamp::ZERO, Timestamp::ZERO);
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

    /// The version of that number.
    pub fn version(&self, number: u32) -> Option<&PolicyVersion> {
        self.versions.iter().find(|version| version.number == number)
    }

    /// The version in force. Each policy has one.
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

    fn check(&self, state: &State) -> Check {
        state.check_identity(self.id, IdentityKind::Policy, self.created)?;
        ensure(self.default_version().is_some(), "has no version in force")?;
        let is_sorted = self.versions.is_sorted_by(|one, next| one.number < next.number);
        let is_below = self.versions.last().is_some_and(|last| last.number < self.next_version);
        ensure(is_sorted && is_below, "has versions out of order")?;
        let is_dated = self.created <= self.updated && self.updated <= state.time;
        ensure(is_dated, "has dates that contradict each other")?;
        ensure(tags::are_unique(&self.tags), "has a tag twice")
    }
}
