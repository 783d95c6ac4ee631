//! IAM roles, which principals can assume temporarily.

use std::sync::Arc;

use types::{
    AccountId, IamPath, IdentityKind, Principal, RoleName, SessionName, SessionPrincipal, Tag, Timestamp, UniqueId,
};

use super::permissions::{Permissions, PolicyRef};
use super::policy_document::Document;
use super::tags;
use crate::cluster::level::Level;
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

#[derive(Clone, PartialEq, Eq)]
pub struct Role {
    pub uid: u64,
    pub account: AccountId,
    /// Never reused.
    pub id: UniqueId,
    pub path: IamPath,
    /// Unique within the account, ignoring case.
    pub name: RoleName,
    pub created: Timestamp,
    pub description: Option<Arc<str>>,
    /// The trust policy, which controls who may assume the role.
    pub trust: Document,
    /// The maximum session duration.
    pub max_session_secs: u32,
    /// The permissions boundary, which limits what the role's policies can allow.
    pub boundary: Option<PolicyRef>,
    pub permissions: Permissions,
    /// Tag keys are unique, ignoring case.
    pub tags: Vec<Tag>,
    /// The log index of the last change to the role, including the removal of a certificate binding.
    pub changed_at: u64,
    /// The log index of the last session revocation. Sessions issued before this index are invalid.
    pub sessions_revoked_at: u64,
}

debug_as_name!(Role);

impl Role {
    /// Returns the principal for a session of this role.
    pub fn session(&self, session: SessionName) -> Principal {
        self.limited_session(session, Vec::new())
    }

    /// Returns the principal for a session of this role that is restricted by managed session policies.
    pub fn limited_session(&self, session: SessionName, policies: Vec<UniqueId>) -> Principal {
        Principal::Session(Arc::new(SessionPrincipal {
            account: self.account,
            role: self.id,
            role_path: self.path.clone(),
            role_name: self.name.clone(),
            session,
            policies,
        }))
    }

    /// `arn:aws:iam::<account>:role<path><name>`.
    pub fn arn(&self) -> String {
        format!("arn:aws:iam::{}:role{}{}", self.account, self.path, self.name)
    }
}

impl Stored for Role {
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
        state.check_identity(self.id, IdentityKind::Role, self.created)?;
        state.check_permissions(&self.permissions, self.boundary)?;
        ensure(tags::are_unique(&self.tags), "has duplicate tag keys")
    }
}
