//! The identity tables and their index maintenance.

use std::sync::Arc;

use types::AccessKeyId;

use super::access_key::{AccessKey, LastUse};
use super::certificate_binding::Binding;
use super::group::Group;
use super::index::{IdentityIndex, IndexOp};
use super::managed_policy::ManagedPolicy;
use super::mfa::MfaDevice;
use super::oidc_provider::OidcProvider;
use super::role::Role;
use super::user::User;
use crate::state::State;
use crate::store::table::{Stored, Table};

/// All identity records by ID, with their secondary indexes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Identities {
    pub(crate) users: Table<User>,
    pub(crate) groups: Table<Group>,
    pub(crate) roles: Table<Role>,
    pub(crate) policies: Table<ManagedPolicy>,
    pub(crate) access_keys: Table<AccessKey>,
    pub(crate) last_uses: Table<LastUse>,
    pub(crate) bindings: Table<Binding>,
    /// Keyed by serial number.
    pub(crate) mfa_devices: Table<MfaDevice>,
    /// Keyed by ARN.
    pub(crate) oidc_providers: Table<OidcProvider>,
    pub(crate) index: IdentityIndex,
}

macro_rules! put_and_remove {
    ($($map:ident, $record:ident, $index:ident, $put:ident, $remove:ident;)+) => {
        impl Identities {
            $(
                /// Inserts or replaces a record and updates the index.
                pub(super) fn $put(&mut self, record: $record) {
                    let record = Arc::new(record);
                    if let Some(before) = self.$map.put(record.clone()) {
                        self.index.$index(&before, IndexOp::Remove);
                    }
                    self.index.$index(&record, IndexOp::Insert);
                }

                /// Removes a record, updates the index, and returns the record.
                pub(super) fn $remove(&mut self, key: &<$record as Stored>::Key) -> Option<Arc<$record>> {
                    let before = self.$map.remove(key)?;
                    self.index.$index(&before, IndexOp::Remove);
                    Some(before)
                }
            )+
        }
    };
}

put_and_remove! {
    users, User, user, put_user, remove_user;
    groups, Group, group, put_group, remove_group;
    roles, Role, role, put_role, remove_role;
    policies, ManagedPolicy, policy, put_policy, remove_policy;
    mfa_devices, MfaDevice, mfa_device, put_mfa_device, remove_mfa_device;
    oidc_providers, OidcProvider, oidc_provider, put_oidc_provider, remove_oidc_provider;
}

impl Identities {
    /// Returns `true` if the tables that authorization depends on are pointer-equal to those in `earlier`.
    ///
    /// Last-used records are ignored because authorization does not read them. MFA devices and identity providers are
    /// compared because removing one revokes the sessions that were started with it.
    pub(crate) fn is_authorization_unchanged(&self, earlier: &Self) -> bool {
        let Self {
            users,
            groups,
            roles,
            policies,
            access_keys,
            bindings,
            last_uses: _,
            mfa_devices,
            oidc_providers,
            index: _,
        } = self;
        access_keys.ptr_eq(&earlier.access_keys)
            && bindings.ptr_eq(&earlier.bindings)
            && users.ptr_eq(&earlier.users)
            && groups.ptr_eq(&earlier.groups)
            && roles.ptr_eq(&earlier.roles)
            && policies.ptr_eq(&earlier.policies)
            && mfa_devices.ptr_eq(&earlier.mfa_devices)
            && oidc_providers.ptr_eq(&earlier.oidc_providers)
    }
}

impl State {
    /// Inserts or replaces an access key.
    pub(crate) fn put_access_key(&mut self, key: AccessKey) {
        self.identities.index.access_key(&key, IndexOp::Insert);
        self.identities.access_keys.put(key);
    }

    pub(super) fn remove_access_key(&mut self, id: &AccessKeyId) {
        if let Some(key) = self.identities.access_keys.remove(id) {
            self.identities.index.access_key(&key, IndexOp::Remove);
            self.identities.last_uses.remove(id);
        }
    }

    /// Inserts a binding. The bound principal must exist.
    pub(crate) fn put_binding(&mut self, binding: Binding) {
        if let Some(account) = self.account_of_holder(&binding.holder) {
            self.identities.index.binding(account, &binding, IndexOp::Insert);
        }
        self.identities.bindings.put(binding);
    }

    /// Removes a binding. The bound principal must still exist.
    pub(super) fn remove_binding(&mut self, binding: &Binding) {
        self.identities.bindings.remove(&binding.name);
        if let Some(account) = self.account_of_holder(&binding.holder) {
            self.identities.index.binding(account, binding, IndexOp::Remove);
        }
    }
}
