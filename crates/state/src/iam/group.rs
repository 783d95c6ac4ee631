//! Groups: policies that several users have.

use types::{AccountId, GroupName, IamPath, IdentityKind, Timestamp, UniqueId};

use super::permissions::Permissions;
use crate::state::State;
use crate::store::table::{Check, Stored};

/// A group. Its members know that they are in it.
#[derive(Clone, PartialEq, Eq)]
pub struct Group {
    /// The record's number.
    pub uid: u64,
    /// The account.
    pub account: AccountId,
    /// The group's id, which is never given to another.
    pub id: UniqueId,
    /// The group's path.
    pub path: IamPath,
    /// Unique in the account, also ignoring case.
    pub name: GroupName,
    /// Time when the group was made.
    pub created: Timestamp,
    /// Policies that the group gives its members.
    pub permissions: Permissions,
    /// Log index of the last change.
    pub changed_at: u64,
}

debug_as_name!(Group);

impl Group {
    /// `arn:aws:iam::<account>:group<path><name>`.
    pub fn arn(&self) -> String {
        format!("arn:aws:iam::{}:group{}{}", self.account, self.path, self.name)
    }
}

impl Stored for Group {
    type Key = UniqueId;

    fn key(&self) -> UniqueId {
        self.id
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn check(&self, state: &State) -> Check {
        state.check_identity(self.id, IdentityKind::Group, self.created)?;
        state.check_permissions(&self.permissions, None)
    }
}
