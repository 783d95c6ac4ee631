//! The decrypted settings, and their conversion from and to the state.

use std::collections::BTreeMap;
use std::fmt;

use key_service::{Barrier, SealedKind};
use state::{PendingReduction, SealedSetting, SetSettings, Setting, SettingKey, SettingKind, State};
use types::{ApiError, Region};
use zeroize::Zeroizing;

/// Where a value comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingSource {
    Cluster,
    /// Regions that the cluster has recorded from the configuration files.
    Recorded,
    /// The node's configuration file or environment.
    File,
    Default,
}

impl SettingSource {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Cluster => "cluster",
            Self::Recorded => "recorded",
            Self::File => "file",
            Self::Default => "default",
        }
    }
}

/// The settings that an operator has stored in the cluster, including the secret ones.
#[derive(Clone, Default)]
pub struct SettingValues {
    /// `None` for a value that cannot be decrypted.
    values: BTreeMap<&'static str, Option<Zeroizing<String>>>,
    pub(super) reductions: Vec<PendingReduction>,
}

impl fmt::Debug for SettingValues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.values.keys()).finish()
    }
}

impl SettingValues {
    /// Decrypts the settings in `state`.
    pub fn open(state: &State, barrier: &Barrier) -> Self {
        let mut opened = Self::default();
        let Some(settings) = state.settings() else { return opened };
        opened.reductions.clone_from(&settings.reductions);
        for Setting { key, value } in &settings.values {
            if let Some(key) = SettingKey::named(key) {
                opened.insert(key, value);
            }
        }
        for SealedSetting { key, sealed } in &settings.secrets {
            let value = barrier.open(SealedKind::Setting, key.as_bytes(), sealed).ok();
            let value = value.map(|bytes| Zeroizing::new(String::from_utf8_lossy(&bytes).into_owned()));
            opened.values.extend(SettingKey::named(key).map(|key| (key.name, value)));
        }
        if settings.regions_are_set {
            opened.insert(SettingKey::REGIONS, &regions_as_toml(&settings.regions));
        }
        if !settings.hosts.is_empty() {
            opened.insert(SettingKey::HOSTS, &super::hosts::to_toml(&settings.hosts));
        }
        opened
    }

    /// Returns a value, or `None` if the key is not set.
    ///
    /// # Errors
    /// Fails if the value cannot be decrypted.
    pub fn get(&self, key: SettingKey) -> Result<Option<&str>, String> {
        match self.values.get(key.name) {
            Some(None) => Err(format!("{} cannot be decrypted: set it again", key.name)),
            value => Ok(value.and_then(Option::as_ref).map(|value| value.as_str())),
        }
    }

    pub fn insert(&mut self, key: SettingKey, value: &str) {
        self.values.insert(key.name, Some(Zeroizing::new(value.to_owned())));
    }

    pub(super) fn remove(&mut self, key: SettingKey) {
        self.values.remove(key.name);
    }

    pub(super) fn bytes(&self) -> usize {
        self.values.values().flatten().map(|value| value.len()).sum()
    }

    /// Returns the command that stores these values if the settings are still at `revision`.
    pub(super) fn to_command(&self, revision: u64, barrier: &Barrier) -> Result<SetSettings, ApiError> {
        let mut command = SetSettings {
            revision,
            values: Vec::new(),
            secrets: Vec::new(),
            regions: Vec::new(),
            reductions: self.reductions.clone(),
            hosts: Vec::new(),
        };
        for key in SettingKey::ALL.iter().copied() {
            let Some(value) = self.get(key).map_err(super::update::invalid)? else { continue };
            if key == SettingKey::REGIONS {
                command.regions = parse_regions(value).map_err(super::update::invalid)?;
            } else if key == SettingKey::HOSTS {
                command.hosts = super::hosts::parse(value).map_err(super::update::invalid)?;
            } else if key.kind.is_encrypted() {
                let sealed = barrier.seal(SealedKind::Setting, key.name.as_bytes(), value.as_bytes());
                command.secrets.push(SealedSetting { key: key.name.into(), sealed: sealed.into() });
            } else {
                command.values.push(Setting { key: key.name.into(), value: value.into() });
            }
        }
        Ok(command)
    }
}

/// Formats a stored value in TOML syntax, without any secret.
pub fn display_setting(key: SettingKey, value: &str) -> String {
    let shown = key.kind.redact(value);
    match key.kind {
        SettingKind::Text | SettingKind::Url => toml::Value::String(shown).to_string(),
        SettingKind::Toml | SettingKind::Certificates | SettingKind::Secret => shown,
    }
}

pub(super) fn regions_as_toml(regions: &[Region]) -> String {
    toml::Value::from(regions.iter().map(Region::as_str).collect::<Vec<_>>()).to_string()
}

fn parse_regions(list: &str) -> Result<Vec<Region>, String> {
    let names = list.trim().parse::<toml::Value>().ok().and_then(|list| list.try_into::<Vec<String>>().ok());
    let names = names.filter(|names| !names.is_empty());
    let names = names.ok_or("cluster.regions: expected a list of at least one region, such as [\"us-east-1\"]")?;
    if names.len() > super::update::MAX_REGIONS {
        return Err(format!("cluster.regions: at most {} regions are allowed", super::update::MAX_REGIONS));
    }
    let mut regions = Vec::new();
    for name in names {
        let region = Region::parse(&name).map_err(|error| format!("cluster.regions: {error}"))?;
        if regions.contains(&region) {
            return Err(format!("cluster.regions: {region} is listed twice"));
        }
        regions.push(region);
    }
    Ok(regions)
}
