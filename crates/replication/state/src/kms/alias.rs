//! Key aliases, which are unique within an account and region.

use std::ops::Bound;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use types::{AliasName, KeyId, Namespace, Timestamp};

use super::error::KeyRefusal;
use super::key::{EncryptionKey, KeyManager, KeyState};
use crate::cluster::level::Level;
use crate::cluster::quotas::Quota;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::{Check, Stored, Table, ensure};

/// The level from which pointing an alias at its current key advances [`Alias::updated`].
const REFRESH_SINCE: Level = Level(4);

#[derive(Clone, PartialEq, Eq)]
pub struct Alias {
    pub uid: u64,
    pub namespace: Namespace,
    /// Includes the `alias/` prefix.
    pub name: AliasName,
    /// The target key.
    pub key: KeyId,
    pub created: Timestamp,
    /// When the alias was created or last updated.
    pub updated: Timestamp,
    /// The log index of the last change.
    pub changed_at: u64,
}

#[derive(Clone, PartialEq, Eq)]
pub struct CreateAlias {
    pub namespace: Namespace,
    /// Must not be reserved for the service.
    pub name: AliasName,
    /// Resolved by the proposer. The command fails with `Conflict` if the key no longer exists.
    pub key: KeyId,
}

/// Points an alias at a key with the same usage as its current one.
#[derive(Clone, PartialEq, Eq)]
pub struct UpdateAlias {
    pub namespace: Namespace,
    /// The command fails with `Conflict` if the alias has since been deleted or changed.
    pub name: AliasName,
    /// Resolved by the proposer. The command fails with `Conflict` if the key no longer exists.
    pub key: KeyId,
}

#[derive(Clone, PartialEq, Eq)]
pub struct DeleteAlias {
    pub namespace: Namespace,
    /// The command fails with `Conflict` if the alias has since been deleted or changed.
    pub name: AliasName,
}

debug_as_name!(Alias, CreateAlias, UpdateAlias, DeleteAlias);

/// All aliases, indexed by name and by key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Aliases {
    pub(crate) by_uid: Table<Alias>,
    by_name: OrdMap<Namespace, OrdMap<AliasName, u64>>,
    by_key: OrdMap<KeyId, OrdSet<(Namespace, AliasName)>>,
}

impl Aliases {
    fn of_name(&self, namespace: &Namespace, name: &AliasName) -> Option<&Arc<Alias>> {
        self.by_uid.get(self.by_name.get(namespace)?.get(name)?)
    }

    /// Inserts or replaces an alias. No other alias may have its name.
    fn put(&mut self, alias: Alias) {
        if let Some(before) = self.by_uid.get(&alias.uid).cloned() {
            self.remove(&before);
        }
        self.add_to_indexes(&alias);
        self.by_uid.put(alias);
    }

    /// Rebuilds the indexes after loading.
    pub(crate) fn index(&mut self) {
        self.by_uid.clone().values().for_each(|alias| self.add_to_indexes(alias));
    }

    fn add_to_indexes(&mut self, alias: &Alias) {
        self.by_name.entry(alias.namespace.clone()).or_default().insert(alias.name.clone(), alias.uid);
        let name = (alias.namespace.clone(), alias.name.clone());
        self.by_key.entry(alias.key).or_default().insert(name);
    }

    fn remove(&mut self, alias: &Alias) {
        self.by_uid.remove(&alias.uid);
        if let Some(names) = self.by_name.get_mut(&alias.namespace) {
            names.remove(&alias.name);
            if names.is_empty() {
                self.by_name.remove(&alias.namespace);
            }
        }
        if let Some(names) = self.by_key.get_mut(&alias.key) {
            names.remove(&(alias.namespace.clone(), alias.name.clone()));
            if names.is_empty() {
                self.by_key.remove(&alias.key);
            }
        }
    }

    fn count_of(&self, key: &KeyId) -> usize {
        self.by_key.get(key).map_or(0, OrdSet::len)
    }

    /// Returns `true` if the indexes match the records exactly.
    pub(crate) fn is_index_consistent(&self) -> bool {
        let is_found = |(uid, alias): (&u64, &Arc<Alias>)| {
            let name = (alias.namespace.clone(), alias.name.clone());
            alias.uid == *uid
                && self.by_name.get(&alias.namespace).and_then(|names| names.get(&alias.name)) == Some(uid)
                && self.by_key.get(&alias.key).is_some_and(|names| names.contains(&name))
        };
        let named: usize = self.by_name.values().map(OrdMap::len).sum();
        let of_keys: usize = self.by_key.values().map(OrdSet::len).sum();
        self.by_uid.iter().all(is_found)
            && [named, of_keys].iter().all(|count| *count == self.by_uid.len())
            && self.by_name.values().all(|names| !names.is_empty())
            && self.by_key.values().all(|names| !names.is_empty())
    }
}

impl State {
    pub fn alias(&self, namespace: &Namespace, name: &AliasName) -> Option<&Arc<Alias>> {
        self.keys.aliases.of_name(namespace, name)
    }

    /// Returns the key that an alias points to.
    pub fn key_of_alias(&self, namespace: &Namespace, name: &AliasName) -> Option<&Arc<EncryptionKey>> {
        self.keys.by_id.get(&self.alias(namespace, name)?.key)
    }

    /// Returns the aliases of an account and region in name order, starting after `after`.
    pub fn aliases<'a>(
        &'a self,
        namespace: &Namespace,
        after: Option<&AliasName>,
    ) -> impl Iterator<Item = &'a Arc<Alias>> + use<'a> {
        let range = (after.map_or(Bound::Unbounded, |name| Bound::Excluded(name.clone())), Bound::Unbounded);
        let names = self.keys.aliases.by_name.get(namespace).map(|names| names.range(range));
        names.into_iter().flatten().filter_map(|(_, uid)| self.keys.aliases.by_uid.get(uid))
    }

    /// Returns a key's aliases, ordered by region and name, starting after `after`.
    pub fn aliases_of<'a>(
        &'a self,
        key: &KeyId,
        after: Option<(&Namespace, &AliasName)>,
    ) -> impl Iterator<Item = &'a Arc<Alias>> + use<'a> {
        let behind = |(namespace, name): (&Namespace, &AliasName)| Bound::Excluded((namespace.clone(), name.clone()));
        let range = (after.map_or(Bound::Unbounded, behind), Bound::Unbounded);
        let names = self.keys.aliases.by_key.get(key).map(|names| names.range(range));
        names.into_iter().flatten().filter_map(|(namespace, name)| self.alias(namespace, name))
    }

    pub(crate) fn alias_unchanged_since(&self, namespace: &Namespace, name: &AliasName, decided_at: u64) -> bool {
        self.alias(namespace, name).is_some_and(|alias| alias.changed_at <= decided_at)
    }

    pub(crate) fn create_alias(&mut self, index: u64, command: CreateAlias) -> Outcome {
        let CreateAlias { namespace, name, key } = command;
        self.check_new_alias(&namespace, &name, key)?;
        if self.alias(&namespace, &name).is_some() {
            return Err(KeyRefusal::AliasExists.into());
        }
        self.add_alias(index, namespace, name, key);
        self.mark_aliases_changed(index, key);
        Ok(Applied::KeyChanged { key })
    }

    pub(crate) fn update_alias(&mut self, index: u64, command: UpdateAlias) -> Outcome {
        let UpdateAlias { namespace, name, key } = command;
        if name.is_reserved() {
            return Err(KeyRefusal::AliasReserved.into());
        }
        let alias = self.alias(&namespace, &name).ok_or(Refusal::Conflict)?.clone();
        self.check_alias_target(&namespace, key)?;
        let usage = |key: &KeyId| self.encryption_key(key).map(|key| key.kind.spec().usage());
        if usage(&alias.key) != usage(&key) {
            return Err(KeyRefusal::WrongUsage.into());
        }
        if alias.key != key {
            self.check_new_alias(&namespace, &name, key)?;
            let updated = Alias { key, updated: self.time, changed_at: index, ..alias.as_ref().clone() };
            self.keys.aliases.put(updated);
            self.mark_aliases_changed(index, alias.key);
            self.mark_aliases_changed(index, key);
        } else if self.level() >= REFRESH_SINCE {
            // SPIRE uses the date as a heartbeat, and deletes keys whose alias looks abandoned. No access changes, so
            // writes that are in flight stay valid.
            self.keys.aliases.put(Alias { updated: self.time, ..alias.as_ref().clone() });
        }
        Ok(Applied::KeyChanged { key })
    }

    pub(crate) fn delete_alias(&mut self, index: u64, command: &DeleteAlias) -> Outcome {
        if command.name.is_reserved() {
            return Err(KeyRefusal::AliasReserved.into());
        }
        let alias = self.alias(&command.namespace, &command.name).ok_or(Refusal::Conflict)?.clone();
        self.keys.aliases.remove(&alias);
        self.mark_aliases_changed(index, alias.key);
        Ok(Applied::KeyChanged { key: alias.key })
    }

    /// Invalidates earlier authorization decisions on a key whose aliases have changed, because policy conditions may
    /// reference them.
    fn mark_aliases_changed(&mut self, index: u64, key: KeyId) {
        let Some(key) = self.keys.by_id.get(&key) else { return };
        let narrowed_at = if key.policy_uses_tags_or_aliases() { index } else { key.narrowed_at };
        let next = EncryptionKey { tagged_at: index, narrowed_at, ..key.as_ref().clone() };
        self.put_key(next);
    }

    /// Adds an alias. The name must be available.
    pub(super) fn add_alias(&mut self, index: u64, namespace: Namespace, name: AliasName, key: KeyId) {
        let uid = self.allocate_uid();
        let alias = Alias { uid, namespace, name, key, created: self.time, updated: self.time, changed_at: index };
        self.keys.aliases.put(alias);
    }

    /// Removes the aliases of a destroyed key.
    pub(super) fn drop_aliases_of(&mut self, key: &KeyId) {
        let names: Vec<_> = self.aliases_of(key, None).cloned().collect();
        for alias in names.iter() {
            self.keys.aliases.remove(alias);
        }
    }

    /// Checks that a customer alias may point to `key`. This applies even if the alias already points to it.
    fn check_alias_target(&self, namespace: &Namespace, key: KeyId) -> Result<(), Refusal> {
        let found = self.keys.by_id.get(&key).filter(|key| key.is_visible_in(namespace)).ok_or(Refusal::Conflict)?;
        if found.manager == KeyManager::Service {
            return Err(KeyRefusal::OfTheService.into());
        }
        if let KeyState::PendingDeletion { .. } = found.state {
            return Err(KeyRefusal::PendingDeletion.into());
        }
        Ok(())
    }

    /// Checks that `name` is not reserved and that `key` is below its alias quota.
    fn check_new_alias(&self, namespace: &Namespace, name: &AliasName, key: KeyId) -> Result<(), Refusal> {
        if name.is_reserved() {
            return Err(KeyRefusal::AliasReserved.into());
        }
        self.check_alias_target(namespace, key)?;
        if self.keys.aliases.count_of(&key) >= self.quota(Quota::AliasesPerKey) {
            return Err(KeyRefusal::AliasQuota.into());
        }
        Ok(())
    }
}

impl Stored for Alias {
    type Key = u64;
    const IN_ORDER: bool = true;

    fn key(&self) -> u64 {
        self.uid
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        Level::FIRST
    }

    fn check(&self, state: &State) -> Check {
        let is_named = state.keys.by_id.get(&self.key).is_some_and(|key| key.is_visible_in(&self.namespace));
        ensure(is_named, "refers to a key that does not exist")?;
        let is_in_order = self.created <= self.updated && self.updated <= state.time;
        ensure(is_in_order, "has inconsistent timestamps")
    }
}
