//! IAM users.

use std::sync::Arc;

use types::{AccountId, IamPath, IdentityKind, Principal, Tag, Timestamp, UniqueId, UserName, UserPrincipal};

use super::permissions::{Permissions, PolicyRef};
use super::tags;
use crate::cluster::level::Level;
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

#[derive(Clone, PartialEq, Eq)]
pub struct User {
    /// The record's UID. It changes on every rename or path change, so that grants made to a previous owner of the ARN
    /// can be detected.
    pub uid: u64,
    pub account: AccountId,
    /// Never reused.
    pub id: UniqueId,
    pub path: IamPath,
    /// Unique within the account, ignoring case.
    pub name: UserName,
    pub created: Timestamp,
    /// The permissions boundary, which limits what the user's policies can allow.
    pub boundary: Option<PolicyRef>,
    /// The user's own inline and attached policies, excluding those of its groups.
    pub permissions: Permissions,
    /// The user's groups, sorted by ID.
    pub groups: Vec<UniqueId>,
    /// Tag keys are unique, ignoring case.
    pub tags: Vec<Tag>,
    /// The log index of the last change to the user or its credentials.
    pub changed_at: u64,
    /// The log index of the last session revocation. Sessions issued before this index are invalid.
    pub sessions_revoked_at: u64,
}

debug_as_name!(User);

impl User {
    /// Returns the principal for this user's requests.
    pub fn principal(&self) -> Principal {
        let Self { account, id, path, name, .. } = self;
        let user = UserPrincipal { account: *account, id: *id, path: path.clone(), name: name.clone() };
        Principal::User(Arc::new(user))
    }

    /// `arn:aws:iam::<account>:user<path><name>`.
    pub fn arn(&self) -> String {
        format!("arn:aws:iam::{}:user{}{}", self.account, self.path, self.name)
    }
}

impl Stored for User {
    type Key = UniqueId;

    fn key(&self) -> UniqueId {
        self.id
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        self.permissions.level(self.boundary)
    }

    fn check(&self, state: &State) -> Check {
        state.check_identity(self.id, IdentityKind::User, self.created)?;
        state.check_permissions(&self.permissions, self.boundary)?;
        ensure(self.groups.is_sorted_by(|one, next| one < next), "has unsorted or duplicate groups")?;
        ensure(self.groups.iter().all(|group| state.group(group).is_some()), "is in a group that does not exist")?;
        ensure(tags::are_unique(&self.tags), "has duplicate tag keys")
    }
}
