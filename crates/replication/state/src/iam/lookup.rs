//! Identity lookups and listings.

use std::ops::Bound;
use std::sync::Arc;

use types::{AccessKeyId, AccountId, GroupName, IdentityKind, PolicyName, Principal, RoleName, UniqueId, UserName};

use super::access_key::{AccessKey, LastUse, Owner};
use super::certificate_binding::{Binding, CertificateName, Holder};
use super::group::Group;
use super::managed_policy::ManagedPolicy;
use super::permissions::{Permissions, PolicyRef};
use super::role::Role;
use super::user::User;
use crate::state::State;
use crate::store::multimap::merged;

macro_rules! reads {
    ($($what:literal, $record:ident, $map:ident, $kind:ident, $name:ident => $one:ident, $named:ident, $all:ident;)+) => {
        impl State {
            $(
                #[doc = concat!("The ", $what, " with this ID, if any.")]
                pub fn $one(&self, id: &UniqueId) -> Option<&Arc<$record>> {
                    self.identities.$map.get(id)
                }

                #[doc = concat!("The ", $what, " with exactly this name, if any.")]
                pub fn $named(&self, account: AccountId, name: &$name) -> Option<&Arc<$record>> {
                    let id = self.named(account, IdentityKind::$kind, &name.folded())?;
                    self.$one(id).filter(|found| found.name == *name)
                }

                #[doc = concat!("Returns each ", $what, " of an account in case-insensitive name order, starting after the lower-case name `after`.")]
                pub fn $all<'a>(
                    &'a self,
                    account: AccountId,
                    after: Option<&str>,
                ) -> impl Iterator<Item = &'a Arc<$record>> + use<'a> {
                    self.ids(account, IdentityKind::$kind, after.map(Arc::from)).filter_map(|id| self.$one(id))
                }
            )+
        }
    };
}

reads! {
    "user", User, users, User, UserName => user, user_named, users;
    "group", Group, groups, Group, GroupName => group, group_named, groups;
    "role", Role, roles, Role, RoleName => role, role_named, roles;
    "managed policy", ManagedPolicy, policies, Policy, PolicyName => managed_policy, managed_policy_named, managed_policies;
}

impl State {
    /// Looks up an identity by its lower-case name.
    pub(super) fn named(&self, account: AccountId, kind: IdentityKind, folded: &Arc<str>) -> Option<&UniqueId> {
        self.identities.index.names.get(&(account, kind))?.get(folded)
    }

    /// Returns the stored name of the identity that has this name in any letter case.
    pub fn stored_spelling(&self, account: AccountId, kind: IdentityKind, name: &str) -> Option<&str> {
        let id = self.named(account, kind, &name.to_ascii_lowercase().into())?;
        match kind {
            IdentityKind::User => self.user(id).map(|user| user.name.as_str()),
            IdentityKind::Group => self.group(id).map(|group| group.name.as_str()),
            IdentityKind::Role => self.role(id).map(|role| role.name.as_str()),
            IdentityKind::Policy => self.managed_policy(id).map(|policy| policy.name.as_str()),
        }
    }

    pub fn identity_count(&self, account: AccountId, kind: IdentityKind) -> usize {
        self.identities.index.names.get(&(account, kind)).map_or(0, |names| names.len())
    }

    fn ids<'a>(
        &'a self,
        account: AccountId,
        kind: IdentityKind,
        after: Option<Arc<str>>,
    ) -> impl Iterator<Item = &'a UniqueId> + use<'a> {
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let names = self.identities.index.names.get(&(account, kind)).map(|names| names.range(range));
        names.into_iter().flatten().map(|(_, id)| id)
    }

    /// Returns a group's users in case-insensitive name order, starting after the lower-case name `after`.
    pub fn members<'a>(
        &'a self,
        group: &'a Group,
        after: Option<&str>,
    ) -> impl Iterator<Item = &'a Arc<User>> + use<'a> {
        let names = self.identities.index.members.after(group.id, after.map(Arc::from));
        names.filter_map(|name| self.user(self.named(group.account, IdentityKind::User, name)?))
    }

    /// Returns the identities in `account` that `policy` is attached to, in ID order, starting after `after`.
    pub fn attached_to(
        &self,
        policy: PolicyRef,
        account: AccountId,
        after: Option<UniqueId>,
    ) -> impl Iterator<Item = UniqueId> {
        self.identities.index.attached.after((policy, account), after).copied()
    }

    /// Returns the identities in `account` that use `policy` as their permissions boundary, in ID order, starting after
    /// `after`.
    pub fn bounded_by(
        &self,
        policy: PolicyRef,
        account: AccountId,
        after: Option<UniqueId>,
    ) -> impl Iterator<Item = UniqueId> {
        self.identities.index.bounded.after((policy, account), after).copied()
    }

    /// Returns the identities in `account` that use `policy`, either attached or as a permissions boundary.
    pub fn identities_using_policy(
        &self,
        policy: PolicyRef,
        account: AccountId,
        after: Option<UniqueId>,
    ) -> impl Iterator<Item = UniqueId> {
        merged(self.attached_to(policy, account, after), self.bounded_by(policy, account, after))
    }

    /// Counts the identities in `account` that `policy` is attached to.
    pub fn attachment_count(&self, policy: PolicyRef, account: AccountId) -> usize {
        self.identities.index.attached.len(&(policy, account))
    }

    /// Counts the identities in `account` that use `policy` as their permissions boundary.
    pub fn boundary_count(&self, policy: PolicyRef, account: AccountId) -> usize {
        self.identities.index.bounded.len(&(policy, account))
    }

    /// Counts the versions of all customer managed policies in `account`.
    pub fn policy_version_count(&self, account: AccountId) -> usize {
        self.identities.index.policy_versions.get(&account).copied().unwrap_or_default()
    }

    /// Returns the attached and inline policies of a user, group or role.
    pub fn permissions(&self, id: &UniqueId) -> Option<&Permissions> {
        match id.kind() {
            IdentityKind::User => self.user(id).map(|user| &user.permissions),
            IdentityKind::Group => self.group(id).map(|group| &group.permissions),
            IdentityKind::Role => self.role(id).map(|role| &role.permissions),
            IdentityKind::Policy => None,
        }
    }

    pub fn access_key(&self, id: &AccessKeyId) -> Option<&Arc<AccessKey>> {
        self.identities.access_keys.get(id)
    }

    /// Returns the access keys of a user or of an account's root, in ID order.
    pub fn access_keys_of(&self, owner: &Owner) -> impl Iterator<Item = &Arc<AccessKey>> {
        self.identities.index.keys.after(*owner, None).filter_map(|id| self.access_key(id))
    }

    pub fn last_use(&self, id: &AccessKeyId) -> Option<&Arc<LastUse>> {
        self.identities.last_uses.get(id)
    }

    /// Returns the principal that an access key authenticates, or `None` if the owner was deleted or the account is
    /// closed. The caller must check that the key is active.
    pub fn principal_of_key(&self, key: &AccessKey) -> Option<Principal> {
        let principal = match key.owner {
            Owner::Root(account) => Some(Principal::Root(account)),
            Owner::User(id) => self.user(&id).map(|user| user.principal()),
        };
        principal.filter(|principal| self.is_principal_active(principal))
    }

    pub fn binding(&self, name: &CertificateName) -> Option<&Arc<Binding>> {
        self.identities.bindings.get(name)
    }

    /// Returns the bindings of all accounts, starting after `after`: URIs first, then DNS names, then subjects.
    pub fn bindings(&self, after: Option<&CertificateName>) -> impl Iterator<Item = &Arc<Binding>> {
        let range = (after.map_or(Bound::Unbounded, |name| Bound::Excluded(name.clone())), Bound::Unbounded);
        self.identities.bindings.range(range).map(|(_, binding)| binding)
    }

    /// Returns an account's bindings in name order, starting after `after`.
    pub fn bindings_in(
        &self,
        account: AccountId,
        after: Option<CertificateName>,
    ) -> impl Iterator<Item = &Arc<Binding>> {
        self.identities.index.bindings.after(account, after).filter_map(|name| self.binding(name))
    }

    pub fn root_bindings(&self, account: AccountId) -> impl Iterator<Item = &Arc<Binding>> {
        self.identities.index.bindings_of.after((account, None), None).filter_map(|name| self.binding(name))
    }

    pub fn bindings_of(&self, id: &UniqueId) -> impl Iterator<Item = &Arc<Binding>> {
        let held = self.account_of(id).map(|account| (account, Some(*id)));
        let names = held.into_iter().flat_map(|held| self.identities.index.bindings_of.after(held, None));
        names.filter_map(|name| self.binding(name))
    }

    /// Returns the account of a bound principal, or `None` if the principal does not exist.
    pub(super) fn account_of_holder(&self, holder: &Holder) -> Option<AccountId> {
        match holder {
            Holder::Root(account) => Some(*account),
            Holder::User(id) | Holder::Role { role: id, .. } => self.account_of(id),
        }
    }

    fn account_of(&self, id: &UniqueId) -> Option<AccountId> {
        match id.kind() {
            IdentityKind::User => self.user(id).map(|user| user.account),
            IdentityKind::Group => self.group(id).map(|group| group.account),
            IdentityKind::Role => self.role(id).map(|role| role.account),
            IdentityKind::Policy => self.managed_policy(id).map(|policy| policy.account),
        }
    }

    /// Returns the principal that a certificate authenticates, or `None` if it was deleted or its account is closed.
    pub fn principal_of_binding(&self, binding: &Binding) -> Option<Principal> {
        let principal = match &binding.holder {
            Holder::Root(account) => Some(Principal::Root(*account)),
            Holder::User(id) => self.user(id).map(|user| user.principal()),
            Holder::Role { role, session } => self.role(role).map(|role| role.session(session.clone())),
        };
        principal.filter(|principal| self.is_principal_active(principal))
    }

    /// Returns `true` if the principal's account is open, or if it has no account.
    pub fn is_principal_active(&self, principal: &Principal) -> bool {
        principal.account().is_none_or(|account| self.is_open(account))
    }

    pub fn role_of_arn(&self, arn: &str) -> Option<&Arc<Role>> {
        let (account, tail) = split_iam_arn(arn)?;
        let (path, name) = path_and_name(tail, "role")?;
        let role = self.role_named(account, &RoleName::parse(name).ok()?);
        role.filter(|role| role.path.as_str() == path && self.is_open(account))
    }

    /// Returns the ID of the user or role identified by `arn`. A session ARN resolves to its role.
    pub fn id_of_arn(&self, arn: &str) -> Option<UniqueId> {
        if let Some((account, tail)) = split_global_arn(arn, "sts") {
            let (role, session) = tail.strip_prefix("assumed-role/")?.split_once('/')?;
            let is_session = !session.is_empty() && !session.contains('/');
            return is_session.then_some(self.role_named(account, &RoleName::parse(role).ok()?)?.id);
        }
        let (account, tail) = split_iam_arn(arn)?;
        if let Some((path, name)) = path_and_name(tail, "user") {
            let user = self.user_named(account, &UserName::parse(name).ok()?)?;
            return (user.path.as_str() == path).then_some(user.id);
        }
        self.role_of_arn(arn).map(|role| role.id)
    }
}

/// Splits an IAM ARN into its account and resource.
pub(super) fn split_iam_arn(arn: &str) -> Option<(AccountId, &str)> {
    split_global_arn(arn, "iam")
}

fn split_global_arn<'a>(arn: &'a str, service: &str) -> Option<(AccountId, &'a str)> {
    let (account, tail) = arn.strip_prefix("arn:aws:")?.strip_prefix(service)?.strip_prefix("::")?.split_once(':')?;
    Some((account.parse().ok()?, tail))
}

/// Splits a resource of the form `<kind><path><name>` into its path and name.
pub(super) fn path_and_name<'a>(tail: &'a str, kind: &str) -> Option<(&'a str, &'a str)> {
    let rest = tail.strip_prefix(kind).filter(|rest| rest.starts_with('/'))?;
    let name = rest.rsplit_once('/')?.1;
    Some((rest.strip_suffix(name)?, name))
}
