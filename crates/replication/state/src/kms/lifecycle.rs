//! The key lifecycle: the changes to a key, and the key states in which each is allowed.
//!
//! The rules follow the table in the AWS KMS Developer Guide, "Key states of AWS KMS keys".

use types::{KeyId, Principal, Tag, limits};

use super::command::{ChangeKey, CreateKey, KeyChange, RotateKey};
use super::error::KeyRefusal;
use super::key::{EncryptionKey, KeyManager, KeyRotation, KeyState, MaterialRotation, RotationKind};
use super::kind::KeyKind;
use crate::cluster::quotas::Quota;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;

impl State {
    pub(crate) fn create_key(&mut self, index: u64, command: CreateKey) -> Outcome {
        let CreateKey { namespace, key, material, manager, kind, alias, .. } = command;
        if self.keys.by_id.contains_key(&key) || self.destroyed_key(&key).is_some() || self.cluster.is_none() {
            // The proposer retries with a new ID. No key may be created before bootstrap.
            return Err(Refusal::Conflict);
        }
        if kind != KeyKind::Symmetric && (manager == KeyManager::Service || command.rotation_period_days.is_some()) {
            return Err(KeyRefusal::WrongUsage.into());
        }
        let taken = alias.as_ref().is_some_and(|alias| self.alias(&namespace, alias).is_some());
        match (&alias, manager) {
            (Some(_), KeyManager::Service) if taken => return Err(Refusal::Conflict),
            (Some(alias), KeyManager::Customer) if alias.is_reserved() => {
                return Err(KeyRefusal::AliasReserved.into());
            }
            (Some(_), KeyManager::Customer) if taken => return Err(KeyRefusal::AliasExists.into()),
            _ => {}
        }
        // Service-managed keys are created automatically, so they do not count against the quota.
        if manager == KeyManager::Customer && self.customer_key_count(&namespace) >= self.quota(Quota::KeysPerRegion) {
            return Err(KeyRefusal::KeyQuota.into());
        }
        if command.tags.len() > self.quota(Quota::TagsPerKey) {
            return Err(KeyRefusal::TagQuota.into());
        }
        command.policy.as_deref().map_or(Ok(()), |policy| self.check_key_policy_size(policy, 0))?;
        let policy = command.policy.map(|policy| self.resource_document(namespace.account, policy)).transpose()?;
        let counted_from = self.time;
        let created = EncryptionKey {
            uid: self.allocate_uid(),
            id: key,
            account: namespace.account,
            region: Some(namespace.region.clone()),
            manager,
            kind,
            state: KeyState::Enabled,
            created: self.time,
            description: command.description,
            policy,
            tags: command.tags,
            rotation: command.rotation_period_days.map(|period_days| KeyRotation { period_days, counted_from }),
            material: vec![material],
            rotations: Vec::new(),
            changed_at: index,
            narrowed_at: index,
            tagged_at: index,
            ended_grants: Vec::new(),
        };
        self.put_key(created);
        if let Some(alias) = alias {
            self.add_alias(index, namespace, alias, key);
        }
        Ok(Applied::KeyChanged { key })
    }

    pub(crate) fn change_key(&mut self, index: u64, principal: &Principal, command: ChangeKey) -> Outcome {
        let ChangeKey { key: id, change } = command;
        let key = self.keys.by_id.get(&id).ok_or(Refusal::Conflict)?.clone();
        check_change_allowed(&key, &change)?;
        let mut next = key.as_ref().clone();
        let mut applied = Applied::KeyChanged { key: id };
        let narrows = may_revoke_access(&change);
        let is_tagged = matches!(change, KeyChange::Tag(_) | KeyChange::Untag(_));
        match change {
            KeyChange::Description(description) => next.description = description,
            KeyChange::Enable => next.state = KeyState::Enabled,
            KeyChange::Disable => next.state = KeyState::Disabled,
            KeyChange::ScheduleDeletion { window_days } => {
                let ends = self.time.plus_days(window_days);
                next.state = KeyState::PendingDeletion { ends, window_days };
                applied = Applied::KeyDeletionScheduled { key: id, deletion_date: ends };
            }
            KeyChange::CancelDeletion => next.state = KeyState::Disabled,
            KeyChange::Rotation(period_days) => {
                let counted_from = key.rotation.map_or(self.time, |rotation| rotation.counted_from);
                next.rotation = period_days.map(|period_days| KeyRotation { period_days, counted_from });
            }
            KeyChange::Rotate(rotate) => {
                applied = Applied::KeyRotated { key: id, material: rotate.number };
                self.rotate(&mut next, rotate)?;
            }
            KeyChange::Policy(policy) => {
                let before = key.policy.as_ref().map_or(0, |policy| policy.text().len());
                self.check_key_policy_size(&policy, before)?;
                next.policy = Some(self.resource_document(key.account, policy)?);
            }
            KeyChange::Tag(tags) => next.tags = merge_tags(&key.tags, tags, self.quota(Quota::TagsPerKey))?,
            KeyChange::Untag(keys) => next.tags.retain(|tag| !keys.contains(&tag.key)),
            KeyChange::Grant(grant) => return self.create_grant(principal, id, grant),
            KeyChange::Revoke(grant) | KeyChange::Retire(grant) => {
                let grant = self.remove_grant(&id, &grant).ok_or(Refusal::Conflict)?;
                next.changed_at = index;
                next.record_removed_grant(grant.terms.grantee.clone(), index);
            }
            KeyChange::Rewrap => {
                self.begin_rewrap(&key);
                return Ok(applied);
            }
        }
        if next != *key {
            next.changed_at = index;
            if narrows || is_tagged && key.policy_uses_tags_or_aliases() {
                next.narrowed_at = index;
            }
            if is_tagged {
                next.tagged_at = index;
            }
            let has_rotated = next.material.len() > key.material.len();
            if has_rotated {
                self.begin_rewrap(&next);
            }
            self.put_key(next);
        }
        Ok(applied)
    }

    /// Rejects a policy that exceeds both the quota and the size of the previous policy.
    fn check_key_policy_size(&self, policy: &str, before: usize) -> Result<(), KeyRefusal> {
        let max = self.quota(Quota::KeyPolicyBytes).max(before);
        if policy.len() > max { Err(KeyRefusal::PolicyTooLong) } else { Ok(()) }
    }

    /// Adds a new key material version to `key`.
    fn rotate(&self, key: &mut EncryptionKey, rotate: RotateKey) -> Result<(), Refusal> {
        let RotateKey { number, material, kind } = rotate;
        let count = key.rotations.iter().filter(|rotation| rotation.kind == RotationKind::OnDemand).count();
        match kind {
            RotationKind::OnDemand if count >= self.quota(Quota::OnDemandRotationsPerKey) => {
                return Err(KeyRefusal::OnDemandRotationQuota.into());
            }
            RotationKind::Automatic if key.next_rotation().is_none_or(|next| next > self.time) => {
                return Err(Refusal::Conflict);
            }
            RotationKind::OnDemand | RotationKind::Automatic => {}
        }
        if key.material.len() >= limits::MATERIALS_PER_KEY {
            return Err(KeyRefusal::MaterialQuota.into());
        }
        if key.newest_material().checked_add(1) != Some(number) {
            return Err(Refusal::Conflict);
        }
        key.material.push(material);
        key.rotations.push(MaterialRotation { at: self.time, kind });
        if let (RotationKind::Automatic, Some(rotation)) = (kind, &mut key.rotation) {
            rotation.counted_from = self.time;
        }
        Ok(())
    }

    /// Returns `true` if the key exists and is unchanged since `decided_at`.
    pub(crate) fn key_unchanged_since(&self, id: &KeyId, principal: &Principal, decided_at: u64) -> bool {
        self.keys.by_id.get(id).is_some_and(|key| {
            // Aliases are often created concurrently, and most policies do not reference them.
            let labels_hold = key.tagged_at <= decided_at || !self.has_key_conditions(principal);
            key.changed_at <= decided_at && key.narrowed_at <= decided_at && labels_hold
        })
    }

    /// Rejects a write under a key that is not enabled.
    pub(crate) fn check_key_enabled(&self, id: &KeyId) -> Result<(), Refusal> {
        let key = self.keys.by_id.get(id).ok_or(Refusal::Conflict)?;
        match key.state {
            KeyState::Enabled => Ok(()),
            KeyState::Disabled => Err(KeyRefusal::Disabled.into()),
            KeyState::PendingDeletion { .. } => Err(KeyRefusal::PendingDeletion.into()),
        }
    }
}

/// The key states in which a change to a customer managed key is allowed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AllowedStates {
    Always,
    /// Unless the key is pending deletion.
    UnlessPendingDeletion,
    WhileEnabled,
    /// Only while the key is pending deletion.
    WhilePendingDeletion,
}

const fn allowed_states(change: &KeyChange) -> AllowedStates {
    match change {
        KeyChange::Policy(_) | KeyChange::Revoke(_) | KeyChange::Retire(_) => AllowedStates::Always,
        KeyChange::Description(_)
        | KeyChange::Enable
        | KeyChange::Disable
        | KeyChange::ScheduleDeletion { .. }
        | KeyChange::Tag(_)
        | KeyChange::Untag(_) => AllowedStates::UnlessPendingDeletion,
        KeyChange::Rotation(_) | KeyChange::Rotate(_) | KeyChange::Grant(_) | KeyChange::Rewrap => {
            AllowedStates::WhileEnabled
        }
        KeyChange::CancelDeletion => AllowedStates::WhilePendingDeletion,
    }
}

/// Returns `true` if the change may revoke access from any principal that uses the key.
const fn may_revoke_access(change: &KeyChange) -> bool {
    match change {
        // Rotation counts because its rewrap job would miss a data key that is later written under the old key
        // material.
        KeyChange::Disable | KeyChange::ScheduleDeletion { .. } | KeyChange::Rotate(_) | KeyChange::Policy(_) => true,
        KeyChange::Description(_)
        | KeyChange::Enable
        | KeyChange::CancelDeletion
        | KeyChange::Rotation(_)
        | KeyChange::Tag(_)
        | KeyChange::Untag(_)
        | KeyChange::Grant(_)
        | KeyChange::Revoke(_)
        | KeyChange::Retire(_)
        | KeyChange::Rewrap => false,
    }
}

/// Returns `true` if the change is allowed on a service-managed key. Only grants and the service's own maintenance are
/// allowed.
const fn is_allowed_on_service_key(change: &KeyChange) -> bool {
    matches!(
        change,
        KeyChange::Rotate(RotateKey { kind: RotationKind::Automatic, .. })
            | KeyChange::Rewrap
            | KeyChange::Grant(_)
            | KeyChange::Revoke(_)
            | KeyChange::Retire(_)
    )
}

fn check_change_allowed(key: &EncryptionKey, change: &KeyChange) -> Result<(), KeyRefusal> {
    if key.manager == KeyManager::Service && !is_allowed_on_service_key(change) {
        return Err(KeyRefusal::OfTheService);
    }
    match (allowed_states(change), key.state) {
        (AllowedStates::WhileEnabled, KeyState::Disabled) => Err(KeyRefusal::Disabled),
        (AllowedStates::UnlessPendingDeletion | AllowedStates::WhileEnabled, KeyState::PendingDeletion { .. }) => {
            Err(KeyRefusal::PendingDeletion)
        }
        (AllowedStates::WhilePendingDeletion, KeyState::Enabled | KeyState::Disabled) => {
            Err(KeyRefusal::NotPendingDeletion)
        }
        _ if !applies_to_kind(change, &key.kind) => Err(KeyRefusal::WrongUsage),
        _ => Ok(()),
    }
}

fn applies_to_kind(change: &KeyChange, kind: &KeyKind) -> bool {
    match change {
        KeyChange::Rotation(_) | KeyChange::Rotate(_) | KeyChange::Rewrap => *kind == KeyKind::Symmetric,
        KeyChange::Grant(grant) => kind.accepts_grant(&grant.terms),
        _ => true,
    }
}

/// Returns `tags` merged with `new`. Existing keys keep their position, and new ones are appended.
fn merge_tags(tags: &[Tag], new: Vec<Tag>, max: usize) -> Result<Vec<Tag>, KeyRefusal> {
    let mut next = tags.to_vec();
    for tag in new {
        match next.iter_mut().find(|known| known.key == tag.key) {
            Some(known) => known.value = tag.value,
            None => next.push(tag),
        }
    }
    if next.len() > tags.len().max(max) { Err(KeyRefusal::TagQuota) } else { Ok(next) }
}
