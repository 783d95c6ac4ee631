//! Invariants of IAM identities.

use types::{AccountId, IdentityKind, Timestamp, UniqueId};

use super::index::IdentityIndex;
use super::permissions::{Permissions, PolicyRef};
use crate::invariants::{BrokenInvariant, require};
use crate::state::State;
use crate::store::record::{RecordKey, RecordKind};
use crate::store::table::{Check, ensure};

type Checked = Result<(), BrokenInvariant>;

impl State {
    /// Returns the accounts that own identities, possibly with duplicates.
    pub(crate) fn identity_accounts(&self) -> impl Iterator<Item = AccountId> {
        let devices = self.identities.mfa_devices.values().map(|device| device.account);
        let providers = self.identities.oidc_providers.values().map(|provider| provider.account);
        self.identities.index.names.keys().map(|(account, _)| *account).chain(devices).chain(providers)
    }

    /// Checks that the index matches the records, and that names are unique within each kind.
    pub(crate) fn check_identity_index(&self) -> Checked {
        let identities = &self.identities;
        let of_user = || RecordKey::singleton(RecordKind::User);
        require(identities.index == IdentityIndex::of(self), of_user, "does not match the identity index")?;
        let named: usize = identities.index.names.values().map(|names| names.len()).sum();
        let records =
            identities.users.len() + identities.groups.len() + identities.roles.len() + identities.policies.len();
        require(named == records, of_user, "or another identity has a duplicate name")
    }

    /// Checks the invariants that are common to all identities.
    pub(super) fn check_identity(&self, id: UniqueId, kind: IdentityKind, created: Timestamp) -> Check {
        ensure(id.kind() == kind, "has an ID of the wrong kind")?;
        ensure(created <= self.time, "has a timestamp in the future")
    }

    pub(super) fn check_permissions(&self, permissions: &Permissions, boundary: Option<PolicyRef>) -> Check {
        let is_sorted = permissions.inline.is_sorted_by(|one, next| one.name < next.name);
        ensure(is_sorted, "has unsorted or duplicate inline policies")?;
        let mut attached = permissions.attached.clone();
        attached.sort_unstable();
        ensure(attached.is_sorted_by(|one, next| one < next), "has a policy attached twice")?;
        let are_there = attached.into_iter().chain(boundary).all(|policy| self.has_managed_policy(policy));
        ensure(are_there, "refers to a policy that does not exist")
    }
}
