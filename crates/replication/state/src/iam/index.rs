//! Secondary indexes of identities. They are derived from the records and not persisted.
//!
//! Every index key starts with an account, or with an object that belongs to one account, so no request or command
//! scans the data of other accounts.

use std::sync::Arc;

use imbl::OrdMap;
use types::{AccessKeyId, AccountId, IdentityKind, UniqueId};

use super::access_key::{AccessKey, Owner};
use super::certificate_binding::{Binding, CertificateName};
use super::group::Group;
use super::managed_policy::ManagedPolicy;
use super::mfa::MfaDevice;
use super::oidc_provider::OidcProvider;
use super::permissions::{Permissions, PolicyRef};
use super::role::Role;
use super::user::User;
use crate::state::State;
use crate::store::multimap::MultiMap;

/// Maps lower-case names to IDs.
pub(crate) type Names = OrdMap<Arc<str>, UniqueId>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct IdentityIndex {
    /// Names by account and identity kind.
    pub(super) names: OrdMap<(AccountId, IdentityKind), Names>,
    /// The lower-case names of each group's users.
    pub(super) members: MultiMap<UniqueId, Arc<str>>,
    /// The identities that each managed policy is attached to. Keyed by account as well, because a built-in policy can
    /// be attached in any account.
    pub(super) attached: MultiMap<(PolicyRef, AccountId), UniqueId>,
    /// The identities that use each managed policy as their permissions boundary, by account.
    pub(super) bounded: MultiMap<(PolicyRef, AccountId), UniqueId>,
    /// The total number of managed policy versions in each account.
    pub(super) policy_versions: OrdMap<AccountId, usize>,
    pub(super) keys: MultiMap<Owner, AccessKeyId>,
    /// The bound certificate names of each account.
    pub(super) bindings: MultiMap<AccountId, CertificateName>,
    /// The bound certificate names of each user or role. The ID is `None` for root.
    pub(super) bindings_of: MultiMap<(AccountId, Option<UniqueId>), CertificateName>,
    /// The serial numbers of each account's MFA devices.
    pub(super) mfa_devices: MultiMap<AccountId, Arc<str>>,
    /// The serial numbers of each user's MFA devices.
    pub(super) mfa_devices_of: MultiMap<UniqueId, Arc<str>>,
    /// The ARNs of each account's identity providers.
    pub(super) oidc_providers: MultiMap<AccountId, Arc<str>>,
}

/// Whether a record is added to an index or removed from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum IndexOp {
    Insert,
    Remove,
}

impl IdentityIndex {
    /// Builds the index from the records in `state`.
    pub(crate) fn of(state: &State) -> Self {
        let mut index = Self::default();
        let identities = &state.identities;
        for user in identities.users.values() {
            index.user(user, IndexOp::Insert);
        }
        for group in identities.groups.values() {
            index.group(group, IndexOp::Insert);
        }
        for role in identities.roles.values() {
            index.role(role, IndexOp::Insert);
        }
        for policy in identities.policies.values() {
            index.policy(policy, IndexOp::Insert);
        }
        for key in identities.access_keys.values() {
            index.access_key(key, IndexOp::Insert);
        }
        for device in identities.mfa_devices.values() {
            index.mfa_device(device, IndexOp::Insert);
        }
        for provider in identities.oidc_providers.values() {
            index.oidc_provider(provider, IndexOp::Insert);
        }
        for binding in identities.bindings.values() {
            if let Some(account) = state.account_of_holder(&binding.holder) {
                index.binding(account, binding, IndexOp::Insert);
            }
        }
        index
    }

    pub(super) fn user(&mut self, user: &User, entry: IndexOp) {
        let name = user.name.folded();
        for group in &user.groups {
            change(&mut self.members, *group, name.clone(), entry);
        }
        self.name(user.account, user.id, name, entry);
        self.permissions(user.account, user.id, &user.permissions, user.boundary, entry);
    }

    pub(super) fn group(&mut self, group: &Group, entry: IndexOp) {
        self.name(group.account, group.id, group.name.folded(), entry);
        self.permissions(group.account, group.id, &group.permissions, None, entry);
    }

    pub(super) fn role(&mut self, role: &Role, entry: IndexOp) {
        self.name(role.account, role.id, role.name.folded(), entry);
        self.permissions(role.account, role.id, &role.permissions, role.boundary, entry);
    }

    pub(super) fn policy(&mut self, policy: &ManagedPolicy, entry: IndexOp) {
        self.name(policy.account, policy.id, policy.name.folded(), entry);
        let before = self.policy_versions.get(&policy.account).copied().unwrap_or_default();
        let versions = match entry {
            IndexOp::Insert => before + policy.versions.len(),
            IndexOp::Remove => before.saturating_sub(policy.versions.len()),
        };
        if versions > 0 {
            self.policy_versions.insert(policy.account, versions);
        } else {
            self.policy_versions.remove(&policy.account);
        }
    }

    pub(super) fn access_key(&mut self, key: &AccessKey, entry: IndexOp) {
        change(&mut self.keys, key.owner, key.id.clone(), entry);
    }

    /// `account` must be the account of the bound principal.
    pub(super) fn binding(&mut self, account: AccountId, binding: &Binding, entry: IndexOp) {
        change(&mut self.bindings, account, binding.name.clone(), entry);
        change(&mut self.bindings_of, (account, binding.holder.id()), binding.name.clone(), entry);
    }

    pub(super) fn mfa_device(&mut self, device: &MfaDevice, entry: IndexOp) {
        change(&mut self.mfa_devices, device.account, device.serial.clone(), entry);
        if let Some(enabled) = device.enabled {
            change(&mut self.mfa_devices_of, enabled.user, device.serial.clone(), entry);
        }
    }

    pub(super) fn oidc_provider(&mut self, provider: &OidcProvider, entry: IndexOp) {
        change(&mut self.oidc_providers, provider.account, provider.facts.arn.clone(), entry);
    }

    fn permissions(
        &mut self,
        account: AccountId,
        id: UniqueId,
        permissions: &Permissions,
        boundary: Option<PolicyRef>,
        entry: IndexOp,
    ) {
        for policy in &permissions.attached {
            change(&mut self.attached, (*policy, account), id, entry);
        }
        if let Some(policy) = boundary {
            change(&mut self.bounded, (policy, account), id, entry);
        }
    }

    fn name(&mut self, account: AccountId, id: UniqueId, folded: Arc<str>, entry: IndexOp) {
        let of = (account, id.kind());
        match entry {
            IndexOp::Insert => {
                self.names.entry(of).or_default().insert(folded, id);
            }
            IndexOp::Remove => {
                let Some(names) = self.names.get_mut(&of) else { return };
                names.remove(&folded);
                if names.is_empty() {
                    self.names.remove(&of);
                }
            }
        }
    }
}

fn change<K: Ord + Clone, V: Ord + Clone>(lists: &mut MultiMap<K, V>, key: K, value: V, entry: IndexOp) {
    match entry {
        IndexOp::Insert => lists.insert(key, value),
        IndexOp::Remove => lists.remove(key, value),
    }
}
