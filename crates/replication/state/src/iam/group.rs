//! IAM groups, which share policies between users.

use types::{AccountId, GroupName, IamPath, IdentityKind, Timestamp, UniqueId};

use super::permissions::Permissions;
use crate::cluster::level::Level;
use crate::state::State;
use crate::store::table::{Check, Stored};

/// An IAM group. Membership is stored in each user's record.
#[derive(Clone, PartialEq, Eq)]
pub struct Group {
    pub uid: u64,
    pub account: AccountId,
    /// Never reused.
    pub id: UniqueId,
    pub path: IamPath,
    /// Unique within the account, ignoring case.
    pub name: GroupName,
    pub created: Timestamp,
    /// The policies that apply to the group's members.
    pub permissions: Permissions,
    /// The log index of the last change.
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

    fn level(&self) -> Level {
        self.permissions.level(None)
    }

    fn check(&self, state: &State) -> Check {
        state.check_identity(self.id, IdentityKind::Group, self.created)?;
        state.check_permissions(&self.permissions, None)
    }
}
