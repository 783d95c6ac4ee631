//! Deleted users, roles, identity providers and certificate bindings.
//!
//! Role sessions may renew themselves indefinitely, and below level 8 they outlive a deleted user or role. A record
//! therefore remains after a deletion, so that those sessions can still be revoked by name. A session whose ancestor has no
//! record is rejected, which makes it safe to drop that record at any time.
//!
//! From level 8, an unbound certificate name leaves a record too, so that it is never bound again. The record has the form
//! of a provider's, which lets release 0.7.0 keep it after a revert.

use std::sync::Arc;

use types::{AccountId, IdentityKind, UniqueId, limits};

use super::certificate_binding::CertificateName;
use super::credential::TRACKS_ANCESTORS;
use crate::cluster::level::Level;
use crate::state::State;
use crate::store::table::Stored;

/// Precedes a certificate name in [`DeletedIdentity::name`]. Neither an IAM name nor an ARN can start with it.
const CERTIFICATE_PREFIX: &str = "certificate ";

/// What remains of a deleted user, role, identity provider or certificate binding.
#[derive(Clone, PartialEq, Eq)]
pub struct DeletedIdentity {
    pub uid: u64,
    pub account: AccountId,
    /// `None` unless it was a user or role.
    pub id: Option<UniqueId>,
    /// The name of a user or role, the ARN of a provider, or a certificate name with a prefix.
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

    /// Returns whether any account has unbound this certificate name.
    pub fn is_certificate_revoked(&self, name: &CertificateName) -> bool {
        // A tenant can bind only the URIs that have its ID as a path segment.
        let tenants = name.text().split('/').filter_map(|segment| segment.parse().ok());
        let mut accounts = self.cluster().map(|cluster| cluster.account).into_iter().chain(tenants);
        let recorded = recorded_name(name);
        accounts.any(|account| self.sign_ins.deleted.contains_key(&(account, None, Some(recorded.clone()))))
    }

    pub(super) fn record_unbinding(&mut self, account: AccountId, name: &CertificateName) {
        if self.level() >= Level(8) {
            self.record_deletion(account, None, recorded_name(name), 0);
        }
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
        // From level 8, certificates have a limit of their own, so that short-lived roles cannot displace them.
        let is_certificate = deleted.is_certificate();
        let has_one_limit = self.level() < Level(8);
        self.sign_ins.deleted.put(deleted);
        let competing =
            || self.deleted_identities(account).filter(|it| has_one_limit || it.is_certificate() == is_certificate);
        let limit = if is_certificate {
            limits::REVOKED_CERTIFICATES_PER_ACCOUNT
        } else {
            limits::DELETED_IDENTITIES_PER_ACCOUNT
        };
        if competing().count() > limit {
            let oldest = competing().min_by_key(|it| it.uid).map(|it| it.key());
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

impl DeletedIdentity {
    fn is_certificate(&self) -> bool {
        self.name.starts_with(CERTIFICATE_PREFIX)
    }
}

fn recorded_name(name: &CertificateName) -> Arc<str> {
    [CERTIFICATE_PREFIX, name.text()].concat().into()
}

impl Stored for DeletedIdentity {
    /// The account, and either the ID of a user or role or the name of anything else.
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
