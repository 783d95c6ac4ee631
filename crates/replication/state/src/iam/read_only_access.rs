//! Selects the version of a built-in policy, and migrates `ReadOnlyAccess`.
//!
//! Unlike AWS's policy, the first version of `ReadOnlyAccess` allows reading secret values. An upgrade must not take
//! that away from a running service, so it stores [`SettingKey::LEGACY_READ_ONLY`] wherever the policy may be in use. An
//! operator then switches by unsetting it. Old reverts were blocked while an identity used the second version.

use std::collections::BTreeSet;

use types::{AccountId, UniqueId};

use super::built_in_policies::{BuiltInPolicy, BuiltInVersion, REVISED_SINCE};
use super::permissions::{LoadedPolicy, PolicyRef};
use super::{Group, Role, User};
use crate::cluster::level::Level;
use crate::cluster::setting_keys::SettingKey;
use crate::cluster::settings::Setting;
use crate::state::State;
use crate::store::record::{RecordKey, RecordKind};

const POLICY: BuiltInPolicy = BuiltInPolicy::ReadOnlyAccess;
const KEY: &str = SettingKey::LEGACY_READ_ONLY.name;

/// Where the first version of `ReadOnlyAccess` is in effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LegacyReadOnly {
    /// Only as a session policy. Sessions are not stored, so the state cannot tell whether any uses it.
    SessionPolicies,
    Everywhere,
}

impl LegacyReadOnly {
    /// The first level at which there is a choice.
    pub const SINCE: Level = REVISED_SINCE;

    /// Returns the value of the setting.
    pub const fn name(self) -> &'static str {
        match self {
            Self::SessionPolicies => "session-policies",
            Self::Everywhere => "everywhere",
        }
    }

    pub fn named(name: &str) -> Option<Self> {
        [Self::SessionPolicies, Self::Everywhere].into_iter().find(|scope| scope.name() == name)
    }
}

impl State {
    /// Returns where `ReadOnlyAccess` allows reading secret values, or `None` if it has AWS's meaning everywhere.
    pub fn legacy_read_only(&self) -> Option<LegacyReadOnly> {
        if self.level() < REVISED_SINCE {
            return Some(LegacyReadOnly::Everywhere);
        }
        let setting = self.settings()?.values.iter().find(|setting| *setting.key == *KEY)?;
        LegacyReadOnly::named(&setting.value)
    }

    /// Returns the version that is in effect for attachments and permissions boundaries.
    pub fn built_in_version(&self, policy: BuiltInPolicy) -> &'static BuiltInVersion {
        let is_kept = policy == POLICY && self.legacy_read_only() == Some(LegacyReadOnly::Everywhere);
        if is_kept || self.level() < policy.revised_since() { policy.first_version() } else { policy.newest_version() }
    }

    /// Like [`Self::load_managed_policy`], for a policy that restricts a session.
    pub fn load_session_policy(&self, policy: PolicyRef) -> Option<LoadedPolicy<'_>> {
        if policy == PolicyRef::BuiltIn(POLICY) && self.legacy_read_only().is_some() {
            return Some(LoadedPolicy { name: POLICY.arn(), policy: POLICY.first_version().policy.clone() });
        }
        self.load_managed_policy(policy)
    }

    /// Returns the identities that have `ReadOnlyAccess` attached or as their permissions boundary. This includes closed
    /// accounts, which can be reopened.
    pub fn read_only_identities(&self) -> impl Iterator<Item = (AccountId, UniqueId)> {
        let first = self.cluster.as_ref().map(|cluster| cluster.account);
        let accounts: BTreeSet<_> = self.accounts.keys().copied().chain(first).collect();
        accounts.into_iter().flat_map(|account| {
            self.identities_using_policy(PolicyRef::BuiltIn(POLICY), account, None).map(move |id| (account, id))
        })
    }

    /// Stores or drops the setting. Call this before the level changes to `to`.
    pub(crate) fn migrate_read_only(&mut self, to: Level) {
        let has_choice = self.level() >= REVISED_SINCE;
        if has_choice && to < REVISED_SINCE && self.legacy_read_only().is_some() {
            self.store_legacy_read_only(None);
        } else if !has_choice && to >= REVISED_SINCE {
            if self.read_only_identities().next().is_some() {
                self.store_legacy_read_only(Some(LegacyReadOnly::Everywhere));
            } else if self.identities.roles.values().next().is_some() {
                self.store_legacy_read_only(Some(LegacyReadOnly::SessionPolicies));
            }
        }
    }

    fn store_legacy_read_only(&mut self, scope: Option<LegacyReadOnly>) {
        let settings = self.settings_mut();
        // A change that was planned earlier must conflict, because it replaces all values.
        settings.revision = settings.revision.saturating_add(1);
        settings.values.retain(|setting| *setting.key != *KEY);
        if let Some(scope) = scope {
            settings.values.push(Setting { key: KEY.into(), value: scope.name().into() });
        }
    }

    /// Marks everyone who may use the policy as changed, so that watches and writes in flight are authorized again.
    pub(crate) fn mark_read_only_changed(&mut self, changed_at: u64) {
        let holders = self.read_only_identities().map(|(_, id)| id);
        let affected: BTreeSet<_> = holders.chain(self.identities.roles.keys().copied()).collect();
        for id in affected {
            if let Some(user) = self.user(&id) {
                self.identities.put_user(User { changed_at, ..User::clone(user) });
            } else if let Some(group) = self.group(&id) {
                self.identities.put_group(Group { changed_at, ..Group::clone(group) });
            } else if let Some(role) = self.role(&id) {
                self.identities.put_role(Role { changed_at, ..Role::clone(role) });
            }
        }
    }

    /// Returns the key of the settings if a downgrade to `to` would let an identity read secret values.
    pub(crate) fn read_only_blocking(&self, to: Level) -> Option<RecordKey> {
        let widens = to < REVISED_SINCE && self.legacy_read_only() != Some(LegacyReadOnly::Everywhere);
        (widens && self.read_only_identities().next().is_some()).then(|| RecordKey::singleton(RecordKind::Settings))
    }
}
