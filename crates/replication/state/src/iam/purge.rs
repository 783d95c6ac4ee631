//! Purges the identities of a closed account.

use types::{AccountId, UniqueId};

use super::access_key::Owner;
use crate::state::State;

impl State {
    /// Removes up to `at_most` of an account's identities, with their access keys and certificate bindings, and returns
    /// the number removed. Each identity is removed before any identities that it refers to.
    pub(crate) fn purge_identities_of(&mut self, account: AccountId, at_most: usize) -> usize {
        let mut remaining = at_most;
        let devices: Vec<_> =
            self.mfa_devices(account, None).take(remaining).map(|device| device.serial.clone()).collect();
        for serial in &devices {
            self.identities.remove_mfa_device(serial);
        }
        remaining -= devices.len();
        let providers: Vec<_> =
            self.oidc_providers(account).take(remaining).map(|known| known.facts.arn.clone()).collect();
        for arn in &providers {
            self.identities.remove_oidc_provider(arn);
        }
        remaining -= providers.len();
        let users: Vec<UniqueId> = self.users(account, None).take(remaining).map(|user| user.id).collect();
        for id in &users {
            self.purge_credentials_of(id);
            self.identities.remove_user(id);
        }
        remaining -= users.len();
        let groups: Vec<UniqueId> = self.groups(account, None).take(remaining).map(|group| group.id).collect();
        for id in groups.iter() {
            self.identities.remove_group(id);
        }
        remaining -= groups.len();
        let roles: Vec<UniqueId> = self.roles(account, None).take(remaining).map(|role| role.id).collect();
        for id in &roles {
            self.purge_credentials_of(id);
            self.identities.remove_role(id);
        }
        remaining -= roles.len();
        let policies: Vec<UniqueId> =
            self.managed_policies(account, None).take(remaining).map(|policy| policy.id).collect();
        for id in policies.iter() {
            self.identities.remove_policy(id);
        }
        at_most - (remaining - policies.len())
    }

    /// Removes the credentials of an account's root user.
    pub(crate) fn purge_root_of(&mut self, account: AccountId) {
        self.purge_access_keys_of(&Owner::Root(account));
        let bindings: Vec<_> = self.root_bindings(account).cloned().collect();
        for binding in bindings.iter() {
            self.remove_binding(binding);
        }
    }

    fn purge_credentials_of(&mut self, id: &UniqueId) {
        self.purge_access_keys_of(&Owner::User(*id));
        let bindings: Vec<_> = self.bindings_of(id).cloned().collect();
        for binding in bindings.iter() {
            self.remove_binding(binding);
        }
    }

    fn purge_access_keys_of(&mut self, owner: &Owner) {
        let keys: Vec<_> = self.access_keys_of(owner).map(|key| key.id.clone()).collect();
        for id in keys.iter() {
            self.remove_access_key(id);
        }
    }
}
