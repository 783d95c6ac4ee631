//! Users.

use std::sync::Arc;

use types::{AccountId, IamPath, IdentityKind, Principal, Tag, Timestamp, UniqueId, UserName, UserPrincipal};

use super::permissions::{Permissions, PolicyRef};
use super::tags;
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// A user.
#[derive(Clone, PartialEq, Eq)]
pub struct User {
    /// The record's number; another one with each name and path, so that what was granted to an ARN before it came to
    /// be this user's can be told apart.
    pub uid: u64,
    /// The account.
    pub account: AccountId,
    /// The user's id, which is never given to another.
    pub id: UniqueId,
    /// The user's path.
    pub path: IamPath,
    /// Unique in the account, also ignoring case.
    pub name: UserName,
    /// Time when the user was made.
    pub created: Timestamp,
    /// The permissions boundary: the most that the user's policies can allow.
    pub boundary: Option<PolicyRef>,
    /// Inline and attached policies, without those of groups.
    pub permissions: Permissions,
    /// The groups that it is in, in the order of their ids.
    pub groups: Vec<UniqueId>,
    /// Each key once, ignoring case.
    pub tags: Vec<Tag>,
    /// Log index of the last change of the user, or of what it can authenticate itself with.
    pub changed_at: u64,
    /// Log index at which its sessions were last revoked: those that were begun on an older state are over.
    pub sessions_revoked_at: u64,
}

debug_as_name!(User);

impl User {
    /// The user as the caller of a request.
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

    fn check(&self, state: &State) -> Check {
        state.check_identity(self.id, IdentityKind::User, self.created)?;
        state.check_permissions(&self.permissions, self.boundary)?;
        ensure(self.groups.is_sorted_by(|one, next| one < next), "is in groups that are not sorted or not unique")?;
        ensure(self.groups.iter().all(|group| state.group(group).is_some()), "is in a group that is not there")?;
        ensure(tags::are_unique(&self.tags), "has a tag twice")
    }
}
