//! Cluster settings: the configuration that all nodes share.
//!
//! Except for the regions, the host names and [`SettingKey::LEGACY_READ_ONLY`], the values are opaque here. They are
//! validated before they are proposed, and each node applies them on its own.

use std::sync::Arc;

use types::{Region, Timestamp};

use crate::cluster::level::Level;
use crate::cluster::setting_keys::SettingKey;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::Stored;

/// The settings record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// Incremented by each [`SetSettings`].
    pub revision: u64,
    pub values: Vec<Setting>,
    pub secrets: Vec<SealedSetting>,
    /// The regions, starting with the default one. Empty until they are set or recorded.
    pub regions: Arc<Vec<Region>>,
    /// True if an operator has set `regions`, and false if they were recorded from the nodes' configuration files.
    pub regions_are_set: bool,
    /// The log index of the last command that may have removed a region.
    pub regions_narrowed_at: u64,
    /// At most one for each key. `values` holds the limits that are in effect meanwhile.
    pub reductions: Vec<PendingReduction>,
    /// The names in every node's server certificate, in canonical form.
    pub hosts: Vec<Arc<str>>,
    /// The names that were removed from `hosts`, most recent first.
    pub removed_hosts: Vec<Arc<str>>,
}

/// A lower limit of the audit retention that is not in effect yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingReduction {
    pub key: Arc<str>,
    /// `None` if the key is to be unset.
    pub value: Option<u64>,
    pub due: Timestamp,
}

impl PendingReduction {
    pub const SINCE: Level = Level(5);
}

/// A setting that is not secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// The name of a [`SettingKey`].
    pub key: Arc<str>,
    pub value: Arc<str>,
}

/// A setting that is encrypted under a barrier key term.
#[derive(Clone, PartialEq, Eq)]
pub struct SealedSetting {
    pub key: Arc<str>,
    pub sealed: Arc<[u8]>,
}

debug_as_name!(SealedSetting);

/// Replaces all settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetSettings {
    /// Must be the current revision, or the command fails with `Conflict`.
    pub revision: u64,
    pub values: Vec<Setting>,
    pub secrets: Vec<SealedSetting>,
    /// If empty, the regions follow the nodes' configuration files.
    pub regions: Vec<Region>,
    pub reductions: Vec<PendingReduction>,
    pub hosts: Vec<Arc<str>>,
}

impl Settings {
    /// The level that introduced cluster settings.
    pub const SINCE: Level = Level(3);
}

impl SetSettings {
    pub(crate) fn level(&self) -> Level {
        let level = level_of(&self.values);
        let level = if self.reductions.is_empty() { level } else { level.max(PendingReduction::SINCE) };
        if self.hosts.is_empty() { level } else { level.max(Settings::HOSTS_SINCE) }
    }
}

fn level_of<'a>(values: impl IntoIterator<Item = &'a Setting>) -> Level {
    let keys = values.into_iter().filter_map(|setting| SettingKey::named(&setting.key));
    keys.map(|key| key.level).max().unwrap_or(Settings::SINCE)
}

impl State {
    pub const fn settings(&self) -> Option<&Arc<Settings>> {
        self.settings.as_ref()
    }

    /// Returns the revision of the settings, which is 0 until they are first changed.
    pub fn settings_revision(&self) -> u64 {
        self.settings.as_ref().map_or(0, |settings| settings.revision)
    }

    pub(crate) fn settings_mut(&mut self) -> &mut Settings {
        Arc::make_mut(self.settings.get_or_insert_default())
    }

    pub(crate) fn set_settings(&mut self, index: u64, command: SetSettings) -> Outcome {
        let SetSettings { revision, values, secrets, regions, reductions, hosts } = command;
        if self.cluster.is_none() || revision != self.settings_revision() {
            return Err(Refusal::Conflict);
        }
        self.set_regions(index, regions)?;
        let legacy_read_only = self.legacy_read_only();
        let settings = self.settings_mut();
        settings.revision = revision.saturating_add(1);
        settings.values = values;
        settings.secrets = secrets;
        settings.reductions = reductions;
        settings.set_hosts(hosts);
        if self.legacy_read_only() != legacy_read_only {
            self.mark_read_only_changed(index);
        }
        Ok(Applied::BootNoted)
    }

    pub(crate) fn reseal_setting(&mut self, key: &str, from: &Arc<[u8]>, to: Arc<[u8]>) {
        let Some(settings) = self.settings.as_mut().map(Arc::make_mut) else { return };
        if let Some(secret) = settings.secrets.iter_mut().find(|it| *it.key == *key && it.sealed == *from) {
            secret.sealed = to;
        }
    }

    pub(crate) fn cancel_reductions(&mut self) {
        if let Some(settings) = self.settings.as_mut().filter(|settings| !settings.reductions.is_empty()) {
            Arc::make_mut(settings).reductions.clear();
        }
    }

    /// Drops the record if `level` cannot store it. By then it holds only regions that were recorded automatically.
    pub(crate) fn downgrade_settings(&mut self, level: Level) {
        if level < PendingReduction::SINCE {
            self.cancel_reductions();
        }
        if level < Settings::HOSTS_SINCE {
            self.forget_shared_hosts();
        }
        if level < Settings::SINCE {
            self.settings = None;
        }
    }

    /// Drops the trusted proxies of a drill or a clone. On its network, their addresses may belong to anyone.
    pub(crate) fn forget_trusted_proxies(&mut self) {
        if let Some(settings) = self.settings.as_mut().map(Arc::make_mut) {
            settings.values.retain(|setting| *setting.key != *SettingKey::TRUSTED_PROXIES.name);
        }
    }

    /// Drops the audit sinks and notification settings, so that a cloned cluster sends nothing to the original's
    /// receivers. All secret settings belong to those sections.
    pub(crate) fn clear_outbound_settings(&mut self) {
        let Some(settings) = self.settings.as_mut().map(Arc::make_mut) else { return };
        let is_retention = |name: &str| SettingKey::named(name).is_some_and(SettingKey::is_audit_retention);
        let is_outbound = |name: &str| name.starts_with("audit.") && !is_retention(name) || name.starts_with("notify.");
        settings.values.retain(|setting| !is_outbound(&setting.key));
        settings.secrets.clear();
    }
}

impl Stored for Settings {
    type Key = ();

    fn key(&self) {}

    /// Only the settings that an operator has set block a downgrade, except for the host names and
    /// [`SettingKey::LEGACY_READ_ONLY`].
    fn level(&self) -> Level {
        let values = || self.values.iter().filter(|setting| *setting.key != *SettingKey::LEGACY_READ_ONLY.name);
        let is_disposable = values().next().is_none() && self.secrets.is_empty() && !self.regions_are_set;
        if is_disposable { Level::FIRST } else { level_of(values()) }
    }
}
