//! Roles: what several can become for a while.

use std::sync::Arc;

use types::{
    AccountId, IamPath, IdentityKind, Principal, RoleName, SessionName, SessionPrincipal, Tag, Timestamp, UniqueId,
};

use super::permissions::{Permissions, PolicyRef};
use super::policy_document::Document;
use super::tags;
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// A role.
#[derive(Clone, PartialEq, Eq)]
pub struct Role {
    /// The record's number.
    pub uid: u64,
    /// The account.
    pub account: AccountId,
    /// The role's id, which is never given to another.
    pub id: UniqueId,
    /// The role's path.
    pub path: IamPath,
    /// Unique in the account, also ignoring case.
    pub name: RoleName,
    /// Time when the role was made.
    pub created: Timestamp,
    /// The description; may be absent.
    pub description: Option<Arc<str>>,
    /// The trust policy, which says who may assume the role.
    pub trust: Document,
    /// Longest session, in seconds.
    pub max_session_secs: u32,
    /// The permissions boundary: the most that the role's policies can allow.
    pub boundary: Option<PolicyRef>,
    /// Inline and attached policies.
    pub permissions: Permissions,
    /// Each key once, ignoring case.
    pub tags: Vec<Tag>,
    /// Log index of the last change of the role, or of a certificate that was bound to it.
    pub changed_at: u64,
    /// Log index at which its sessions were last revoked: those that were begun on an older state are over.
    pub sessions_revoked_at: u64,
}

debug_as_name!(Role);

impl Role {
    /// The role in use.
    pub fn session(&self, session: SessionName) -> Principal {
        self.limited_session(session, Vec::new())
    }

    /// The role in use, limited by managed policies.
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

    fn check(&self, state: &State) -> Check {
        state.check_identity(self.id, IdentityKind::Role, self.created)?;
        state.check_permissions(&self.permissions, self.boundary)?;
        ensure(tags::are_unique(&self.tags), "has a tag twice")
    }
}
