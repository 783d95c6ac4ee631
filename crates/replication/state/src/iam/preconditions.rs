//! The state used to authorize a principal, and checks that it has not changed.
//!
//! A command does not carry a copy of that state. Instead, `apply` compares the index at which the command was
//! authorized with the last change to the user or role, its groups, their managed policies and its permissions
//! boundary. Root depends only on its credentials. The last use of an access key is a separate record, because
//! authorization does not depend on it.

use types::{AccountId, IdentityKind, Principal, UniqueId};

use super::access_key::Owner;
use super::certificate_binding::Holder;
use super::command::IdentityChange;
use super::mfa::MfaChange;
use super::permissions::{LoadedPolicy, Permissions, PolicyRef};
use crate::command::Command;
use crate::state::State;

/// A principal's policies, with the names used in authorization decisions: the policy name for inline policies, and the
/// ARN for managed policies.
#[derive(Clone, Debug, Default)]
pub struct PrincipalPolicies<'a> {
    /// The principal's own policies and those of its groups.
    pub identity: Vec<LoadedPolicy<'a>>,
    /// The permissions boundary, which limits what the identity policies can allow.
    pub boundary: Option<LoadedPolicy<'a>>,
}

impl State {
    /// Returns a principal's policies, or `None` if the principal no longer exists. Root and the system principal have
    /// no policies.
    pub fn principal_policies(&self, principal: &Principal) -> Option<PrincipalPolicies<'_>> {
        let mut identity = Vec::new();
        let boundary = match principal {
            Principal::Root(_) | Principal::System => None,
            Principal::User(user) => {
                let user = self.user(&user.id)?;
                user.permissions.collect(self, &mut identity);
                for group in user.groups.iter().filter_map(|group| self.group(group)) {
                    group.permissions.collect(self, &mut identity);
                }
                user.boundary
            }
            Principal::Session(session) => {
                let role = self.role(&session.role)?;
                role.permissions.collect(self, &mut identity);
                role.boundary
            }
        };
        let boundary = match boundary {
            None => None,
            // Fail closed: treating a missing boundary as no boundary would lift its restrictions.
            Some(boundary) => Some(self.load_managed_policy(boundary)?),
        };
        Some(PrincipalPolicies { identity, boundary })
    }

    /// Returns `true` if the state used to authorize `principal` is unchanged since `index`. This covers the principal
    /// with its access keys and certificates, its groups, their managed policies, its permissions boundary, and its
    /// account.
    ///
    /// An account's root depends only on its credentials. A session also depends on its managed session policies.
    pub fn principal_unchanged_since(&self, principal: &Principal, index: u64) -> bool {
        if principal.account().is_some_and(|account| !self.account_unchanged_since(account, index)) {
            return false;
        }
        match principal {
            Principal::System => true,
            Principal::Root(account) => {
                let first = self.cluster.as_ref().filter(|cluster| cluster.account == *account);
                first.is_none_or(|cluster| cluster.root_changed_at <= index)
            }
            Principal::User(user) => self.user(&user.id).is_some_and(|found| {
                found.account == user.account
                    && found.changed_at <= index
                    && self.permissions_unchanged_since(&found.permissions, found.boundary, index)
                    && found.groups.iter().all(|group| self.group_unchanged_since(group, index))
            }),
            Principal::Session(session) => self.role(&session.role).is_some_and(|found| {
                let limits = || session.policies.iter().map(|policy| PolicyRef::Customer(*policy));
                found.account == session.account
                    && found.changed_at <= index
                    && self.permissions_unchanged_since(&found.permissions, found.boundary, index)
                    && limits().all(|policy| self.policy_ref_unchanged_since(policy, index))
            }),
        }
    }

    fn group_unchanged_since(&self, group: &UniqueId, index: u64) -> bool {
        self.group(group).is_some_and(|group| {
            group.changed_at <= index && self.permissions_unchanged_since(&group.permissions, None, index)
        })
    }

    fn permissions_unchanged_since(&self, permissions: &Permissions, boundary: Option<PolicyRef>, index: u64) -> bool {
        permissions.attached.iter().chain(&boundary).all(|policy| self.policy_ref_unchanged_since(*policy, index))
    }

    fn policy_ref_unchanged_since(&self, policy: PolicyRef, index: u64) -> bool {
        match policy {
            PolicyRef::BuiltIn(_) => true,
            PolicyRef::Customer(id) => self.managed_policy(&id).is_some_and(|policy| policy.changed_at <= index),
        }
    }

    /// Returns `true` if the identities that `command` refers to exist and are unchanged since `index`.
    pub(crate) fn identities_unchanged_since(&self, command: &Command, index: u64) -> bool {
        let Command::ChangeIdentity(command) = command else { return true };
        let is_same = |id: &UniqueId| self.identity_unchanged_since(id, command.account, index);
        let policy_is_same = |policy: &PolicyRef| match policy {
            PolicyRef::BuiltIn(_) => true,
            PolicyRef::Customer(id) => id.kind() == IdentityKind::Policy && is_same(id),
        };
        let owner_is_same = |owner: &Owner| match owner {
            Owner::Root(account) => *account == command.account,
            Owner::User(id) => is_same(id),
        };
        let holder_is_same = |holder: &Holder| match holder {
            Holder::Root(account) => *account == command.account,
            Holder::User(id) | Holder::Role { role: id, .. } => is_same(id),
        };
        self.is_open(command.account)
            && match &command.change {
                IdentityChange::CreateUser(new) => new.boundary.iter().all(policy_is_same),
                IdentityChange::CreateRole(new) => new.boundary.iter().all(policy_is_same),
                IdentityChange::CreateGroup(_) | IdentityChange::CreatePolicy(_) => true,
                IdentityChange::AddUserToGroup { user, group }
                | IdentityChange::RemoveUserFromGroup { user, group } => is_same(user) && is_same(group),
                IdentityChange::UpdateUser { user: id, .. }
                | IdentityChange::DeleteUser(id)
                | IdentityChange::UpdateGroup { group: id, .. }
                | IdentityChange::DeleteGroup(id)
                | IdentityChange::UpdateRole { role: id, .. }
                | IdentityChange::UpdateTrustPolicy { role: id, .. }
                | IdentityChange::DeleteRole(id)
                | IdentityChange::DeletePolicy(id)
                | IdentityChange::CreatePolicyVersion { policy: id, .. }
                | IdentityChange::DeletePolicyVersion { policy: id, .. }
                | IdentityChange::SetDefaultPolicyVersion { policy: id, .. }
                | IdentityChange::PutInlinePolicy { of: id, .. }
                | IdentityChange::DeleteInlinePolicy { of: id, .. }
                | IdentityChange::DeleteBoundary(id)
                | IdentityChange::Tag { of: id, .. }
                | IdentityChange::Untag { of: id, .. } => is_same(id),
                IdentityChange::AttachPolicy { to: id, policy }
                | IdentityChange::DetachPolicy { from: id, policy }
                | IdentityChange::SetBoundary { of: id, policy } => is_same(id) && policy_is_same(policy),
                IdentityChange::CreateAccessKey { owner, .. } => owner_is_same(owner),
                IdentityChange::UpdateAccessKey { id, .. } | IdentityChange::DeleteAccessKey(id) => {
                    self.access_key(id).is_some_and(|key| key.changed_at <= index && owner_is_same(&key.owner))
                }
                IdentityChange::RevokeSessions(id) => {
                    is_same(id) || self.deleted_identity(command.account, *id).is_some()
                }
                IdentityChange::RevokeRootSessions => true,
                IdentityChange::CreateMfaDevice(_) | IdentityChange::CreateOidcProvider(_) => true,
                IdentityChange::DeleteMfaDevice(serial) | IdentityChange::TagMfaDevice { serial, .. } => {
                    self.mfa_device_unchanged_since(serial, index)
                }
                IdentityChange::ChangeMfaDevice { serial, change } => {
                    let concerned = match change {
                        MfaChange::Enable { user, .. } => Some(user),
                        MfaChange::Use { role, .. } => role.as_ref(),
                        MfaChange::Deactivate | MfaChange::Resync { .. } | MfaChange::Fail => None,
                    };
                    // The role may belong to another account.
                    let is_there = |id: &UniqueId| match self.role(id) {
                        Some(role) => self.identity_unchanged_since(id, role.account, index),
                        None => is_same(id),
                    };
                    self.mfa_device_unchanged_since(serial, index) && concerned.is_none_or(is_there)
                }
                IdentityChange::ChangeOidcProvider(facts) => self.oidc_provider_unchanged_since(&facts.arn, index),
                IdentityChange::DeleteOidcProvider(arn)
                | IdentityChange::ReviewTokens { provider: arn, .. }
                | IdentityChange::ConfigureSso { provider: arn, .. } => self.oidc_provider_unchanged_since(arn, index),
                IdentityChange::RevokeSubject(revoke) => {
                    self.oidc_provider_unchanged_since(&revoke.provider, index)
                        || self.oidc_provider(&revoke.provider).is_none()
                            && self.was_provider_deleted(command.account, &revoke.provider)
                }
                IdentityChange::BindCertificate(new) => holder_is_same(&new.holder),
                IdentityChange::UnbindCertificate(name) => {
                    self.binding(name).is_some_and(|known| known.changed_at <= index && holder_is_same(&known.holder))
                }
            }
    }

    fn mfa_device_unchanged_since(&self, serial: &str, index: u64) -> bool {
        self.mfa_device(serial).is_some_and(|device| device.changed_at <= index)
    }

    fn oidc_provider_unchanged_since(&self, arn: &str, index: u64) -> bool {
        self.oidc_provider(arn).is_some_and(|provider| provider.changed_at <= index)
    }

    fn identity_unchanged_since(&self, id: &UniqueId, account: AccountId, index: u64) -> bool {
        let user = self.user(id);
        let group = self.group(id);
        let role = self.role(id);
        let policy = self.managed_policy(id);
        (user.map(|user| (user.account, user.changed_at)))
            .or_else(|| group.map(|group| (group.account, group.changed_at)))
            .or_else(|| role.map(|role| (role.account, role.changed_at)))
            .or_else(|| policy.map(|policy| (policy.account, policy.changed_at)))
            .is_some_and(|(of, changed_at)| of == account && changed_at <= index)
    }
}
