//! Deleted users, roles and identity providers.
//!
//! Role sessions may renew themselves indefinitely. They outlive the provider that they came from, and a user or role that
//! was deleted below level 8. A record therefore remains after a deletion, so that those sessions can still be revoked by
//! name. A session whose ancestor has no record is rejected, which makes it safe to drop a record at any time.

use std::sync::Arc;

use types::{AccountId, IdentityKind, UniqueId, limits};

use super::credential::TRACKS_ANCESTORS;
use crate::cluster::level::Level;
use crate::state::State;
use crate::store::table::Stored;

/// What remains of a deleted user, role or identity provider.
#[derive(Clone, PartialEq, Eq)]
pub struct DeletedIdentity {
    pub uid: u64,
    pub account: AccountId,
    /// `None` for an identity provider.
    pub id: Option<UniqueId>,
    /// The name of a user or role, or the ARN of a provider.
    pub name: Arc<str>,
    /// Sessions that were derived from the user or role before this log index are invalid.
    pub sessions_revoked_at: u64,
}

debug_as_name!(DeletedIdentity);

impl State {
    /// Returns whether the sessions that were derived from a user or role by the log index `since` are still valid.
    pub fn is_ancestor_unrevoked(&self, account: AccountId, id: UniqueId, since: u64) -> bool {
        let revoked_at = (self.user(&id).map(|user| user.sessions_revoked_at))
            .or_else(|| self.role(&id).map(|role| role.sessions_revoked_at))
            .or_else(|| self.deleted_identity(account, id).map(|deleted| deleted.sessions_revoked_at));
        revoked_at.is_some_and(|at| at <= since) && self.is_open(account)
    }

    /// Returns the deleted users or roles that had this name.
    pub fn deleted_identities_named(
        &self,
        account: AccountId,
        kind: IdentityKind,
        name: &str,
    ) -> impl Iterator<Item = &Arc<DeletedIdentity>> {
        self.deleted_identities(account)
            .filter(move |it| *it.name == *name && it.id.is_some_and(|id| id.kind() == kind))
    }

    /// Returns whether the account has deleted a provider with this ARN, even if it has created another since.
    pub fn was_provider_deleted(&self, account: AccountId, arn: &str) -> bool {
        self.sign_ins.deleted.contains_key(&(account, None, Some(arn.into())))
    }

    pub(super) fn deleted_identity(&self, account: AccountId, id: UniqueId) -> Option<&Arc<DeletedIdentity>> {
        self.sign_ins.deleted.get(&(account, Some(id), None))
    }

    /// Returns the `sessions_revoked_at` of a user or role that is deleted at `index`. Unlike on AWS, its sessions end.
    pub(super) fn revocation_by_deletion(&self, index: u64, before: u64) -> u64 {
        if self.level() >= Level(8) { index } else { before }
    }

    /// Records a deletion. At the limit, drops the account's oldest record.
    pub(super) fn record_deletion(
        &mut self,
        account: AccountId,
        id: Option<UniqueId>,
        name: Arc<str>,
        sessions_revoked_at: u64,
    ) {
        if self.level() < TRACKS_ANCESTORS {
            return;
        }
        let mut deleted = DeletedIdentity { uid: 0, account, id, name, sessions_revoked_at };
        if self.sign_ins.deleted.contains_key(&deleted.key()) {
            return;
        }
        deleted.uid = self.allocate_uid();
        self.sign_ins.deleted.put(deleted);
        if self.deleted_identities(account).count() > limits::DELETED_IDENTITIES_PER_ACCOUNT {
            let oldest = self.deleted_identities(account).min_by_key(|it| it.uid).map(|it| it.key());
            if let Some(oldest) = oldest {
                self.sign_ins.deleted.remove(&oldest);
            }
        }
    }

    /// Revokes the sessions that were derived from any deleted user or role with this name.
    pub(super) fn revoke_deleted(&mut self, index: u64, account: AccountId, kind: IdentityKind, name: &str) {
        let namesakes: Vec<_> = self.deleted_identities_named(account, kind, name).cloned().collect();
        for deleted in namesakes {
            self.sign_ins.deleted.put(DeletedIdentity { sessions_revoked_at: index, ..deleted.as_ref().clone() });
        }
    }

    fn deleted_identities(&self, account: AccountId) -> impl Iterator<Item = &Arc<DeletedIdentity>> {
        let from_first = self.sign_ins.deleted.range((account, None, None)..).map(|(_, deleted)| deleted);
        from_first.take_while(move |deleted| deleted.account == account)
    }
}

impl Stored for DeletedIdentity {
    /// The account, and either the ID of a user or role or the ARN of a provider.
    type Key = (AccountId, Option<UniqueId>, Option<Arc<str>>);

    fn key(&self) -> Self::Key {
        (self.account, self.id, self.id.is_none().then(|| self.name.clone()))
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        Level::FIRST
    }
}
