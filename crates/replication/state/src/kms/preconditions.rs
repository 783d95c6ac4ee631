//! The encryption keys that a command depends on, and checks that they have not changed since it was authorized.
//!
//! Revoking access to a key invalidates every write that was authorized earlier. `apply` returns `Conflict` if the key
//! was used to wrap the write's data key, or to unwrap a data key of a secret that is moving to another key. The
//! service then reauthorizes the request. As a result, once disabling a key has been acknowledged, nothing is written
//! under it and no data key is migrated from it. If the request referred to a key by alias, the alias is checked in the
//! same way.
//!
//! Changes that only grant access or only affect metadata do not invalidate a write, and neither does revoking another
//! principal's grant (a key retains its most recent revocations for this purpose). Otherwise a stream of such changes
//! could starve writes. Tag and alias changes do invalidate writes by users and roles, and writes by root if the key
//! policy references tags or aliases. A command that changes the key itself is invalidated by any other change to the
//! key.

use std::iter;

use types::{AliasName, KeyId, Namespace, Principal, SecretArn};

use super::alias::{CreateAlias, UpdateAlias};
use super::command::ChangeKey;
use super::error::KeyRefusal;
use super::replica_wraps::{VersionWraps, WrapForReplica};
use super::rewrap::RewrapDataKeys;
use crate::command::{Command, CreateSecret, PutSecretValue, UpdateSecret};
use crate::outcome::Refusal;
use crate::secrets::replication::{ReplicaRegion, ReplicateSecretToRegions};
use crate::secrets::secret::{KmsKeyId, SealedValue};
use crate::state::State;

impl State {
    /// Returns `true` if the keys and aliases that `command` depends on are unchanged since `decided_at`.
    pub(crate) fn keys_unchanged_since(&self, command: &Command, principal: &Principal, decided_at: u64) -> bool {
        let key_of_secret_holds = match command {
            Command::PutSecretValue(command) => self.key_of_secret_unchanged_since(&command.target, decided_at),
            Command::UpdateSecret(command) if command.value.is_some() || command.kms_key_id.is_some() => {
                self.key_of_secret_unchanged_since(&command.target, decided_at)
            }
            // This also checks that the set of replica regions is the one that the proposer saw.
            Command::ReplicateSecretToRegions(command) => {
                self.key_of_secret_unchanged_since(&command.target, decided_at)
            }
            _ => true,
        };
        let KeyDependencies { rewrap, replicas, .. } = command.uses();
        let mut wraps = rewrap.into_iter().chain(replicas.iter().filter_map(|to| to.wraps.as_ref()));
        key_of_secret_holds
            && self.aliases_unchanged_since(command, principal, decided_at)
            && wraps.all(|wraps| self.unusable_keys_unchanged_since(wraps, decided_at))
            && required_keys(command).all(|key| match is_key_management(command) {
                true => self.key_unchanged_since(key, principal, decided_at),
                false => self.keys.by_id.get(key).is_some_and(|key| key.is_still_usable_by(principal, decided_at)),
            })
    }

    /// Returns `true` if the relevant aliases are unchanged: those that `command` modifies, and those that its request
    /// used to refer to keys.
    fn aliases_unchanged_since(&self, command: &Command, principal: &Principal, decided_at: u64) -> bool {
        let holds = |namespace: &Namespace, name: Option<&AliasName>| {
            name.is_none_or(|name| self.alias_unchanged_since(namespace, name, decided_at))
        };
        // A missing secret is rejected by a separate check.
        let in_region_of = |secret: &SecretArn, name: Option<&AliasName>| {
            self.secret_by_arn(secret).is_none_or(|secret| holds(&secret.namespace, name))
        };
        // Removing an alias from a key counts as a change to that key.
        let with_its_key = |namespace: &Namespace, name: &AliasName| {
            let key_holds = |key| self.key_unchanged_since(key, principal, decided_at);
            holds(namespace, Some(name)) && self.alias(namespace, name).is_some_and(|alias| key_holds(&alias.key))
        };
        let own_holds = match command {
            Command::UpdateAlias(command) => with_its_key(&command.namespace, &command.name),
            Command::DeleteAlias(command) => with_its_key(&command.namespace, &command.name),
            Command::CreateSecret(command) => holds(&command.namespace, command.key_alias.as_ref()),
            Command::UpdateSecret(command) => in_region_of(&command.target, command.key_alias.as_ref()),
            _ => true,
        };
        let account = match command {
            Command::CreateSecret(command) => Some(command.namespace.account),
            Command::ReplicateSecretToRegions(command) => {
                self.secret_by_arn(&command.target).map(|secret| secret.namespace.account)
            }
            _ => None,
        };
        own_holds
            && account.is_none_or(|account| {
                let there = |to: &ReplicaRegion| Namespace { account, region: to.region.clone() };
                command.uses().replicas.iter().all(|to| holds(&there(to), to.key_alias.as_ref()))
            })
    }

    /// Returns `true` if the secret's key is unchanged since `decided_at`, so a value encrypted at that point is still
    /// valid.
    fn key_of_secret_unchanged_since(&self, secret: &SecretArn, decided_at: u64) -> bool {
        self.secret_by_arn(secret).is_none_or(|secret| secret.key_changed_at <= decided_at)
    }

    /// Rejects a command that wraps a data key with a key that is not enabled, or that would use a signing or HMAC key
    /// for a secret.
    pub(crate) fn check_wrapping_keys(&self, command: &Command) -> Result<(), Refusal> {
        if is_key_management(command) {
            return Ok(());
        }
        required_keys(command).try_for_each(|key| self.check_key_enabled(key))?;
        let KeyDependencies { assigned, replicas, .. } = command.uses();
        let of_replicas = replicas.iter().filter_map(|to| to.kms_key_id.as_ref());
        let assigned = assigned.into_iter().chain(of_replicas).filter_map(KmsKeyId::id);
        let mut keys = required_keys(command).copied().chain(assigned).filter_map(|id| self.encryption_key(&id));
        if keys.all(|key| key.as_symmetric().is_some()) { Ok(()) } else { Err(KeyRefusal::WrongUsage.into()) }
    }
}

/// The encryption keys that a command uses.
#[derive(Default)]
pub(crate) struct KeyDependencies<'a> {
    /// The key that the command operates on.
    named: Option<&'a KeyId>,
    /// The key that the command sets on a secret, which need not have a value yet.
    assigned: Option<&'a KmsKeyId>,
    value: Option<&'a SealedValue>,
    rewrap: Option<&'a VersionWraps>,
    /// The replicas that the command creates.
    replicas: &'a [ReplicaRegion],
    for_replica: Option<&'a WrapForReplica>,
}

/// A command that changes an encryption key or wraps something with one.
pub(crate) trait UsesKeys {
    fn uses(&self) -> KeyDependencies<'_>;
}

impl UsesKeys for CreateSecret {
    fn uses(&self) -> KeyDependencies<'_> {
        KeyDependencies {
            assigned: self.kms_key_id.as_ref(),
            value: self.value.as_ref(),
            replicas: &self.add_replicas.regions,
            ..KeyDependencies::default()
        }
    }
}

impl UsesKeys for PutSecretValue {
    fn uses(&self) -> KeyDependencies<'_> {
        KeyDependencies { value: Some(&self.value), ..KeyDependencies::default() }
    }
}

impl UsesKeys for UpdateSecret {
    fn uses(&self) -> KeyDependencies<'_> {
        KeyDependencies {
            assigned: self.kms_key_id.as_ref(),
            value: self.value.as_ref(),
            rewrap: self.rewrap.as_ref(),
            ..KeyDependencies::default()
        }
    }
}

impl UsesKeys for ReplicateSecretToRegions {
    fn uses(&self) -> KeyDependencies<'_> {
        KeyDependencies { replicas: &self.add.regions, ..KeyDependencies::default() }
    }
}

impl UsesKeys for RewrapDataKeys {
    fn uses(&self) -> KeyDependencies<'_> {
        KeyDependencies { named: Some(&self.to.key), ..KeyDependencies::default() }
    }
}

impl UsesKeys for WrapForReplica {
    fn uses(&self) -> KeyDependencies<'_> {
        KeyDependencies { for_replica: Some(self), ..KeyDependencies::default() }
    }
}

impl UsesKeys for ChangeKey {
    fn uses(&self) -> KeyDependencies<'_> {
        KeyDependencies { named: Some(&self.key), ..KeyDependencies::default() }
    }
}

impl UsesKeys for CreateAlias {
    fn uses(&self) -> KeyDependencies<'_> {
        KeyDependencies { named: Some(&self.key), ..KeyDependencies::default() }
    }
}

impl UsesKeys for UpdateAlias {
    fn uses(&self) -> KeyDependencies<'_> {
        KeyDependencies { named: Some(&self.key), ..KeyDependencies::default() }
    }
}

/// Returns `true` if `command` changes a key or alias rather than wrapping anything.
const fn is_key_management(command: &Command) -> bool {
    matches!(command, Command::ChangeKey(_) | Command::CreateAlias(_) | Command::UpdateAlias(_))
}

/// Returns the keys that must exist and be unchanged for `command` to apply.
fn required_keys(command: &Command) -> impl Iterator<Item = &KeyId> {
    let KeyDependencies { named, value, rewrap, replicas, for_replica, assigned: _ } = command.uses();
    let wraps = rewrap.into_iter().chain(replicas.iter().filter_map(|to| to.wraps.as_ref()));
    let wrapped = wraps.flat_map(keys_of_wraps).chain(for_replica.into_iter().flat_map(keys_of_replica_wraps));
    named.into_iter().chain(value.into_iter().flat_map(keys_of_value)).chain(wrapped)
}

fn keys_of_value(value: &SealedValue) -> impl Iterator<Item = &KeyId> {
    iter::once(&value.key).chain(value.replica_wraps.iter().map(|wrap| &wrap.by.key))
}

/// Returns the keys that unwrapped or wrapped a data key.
fn keys_of_wraps(wraps: &VersionWraps) -> impl Iterator<Item = &KeyId> {
    let opened = wraps.versions.iter().filter(|wrap| wrap.wrapped_key.is_some());
    iter::once(&wraps.by.key).chain(opened.map(|wrap| &wrap.from.key))
}

fn keys_of_replica_wraps(command: &WrapForReplica) -> impl Iterator<Item = &KeyId> {
    iter::once(&command.by.key).chain(command.wraps.iter().map(|wrap| &wrap.from.key))
}
