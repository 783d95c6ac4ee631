//! Describes the settings in effect on this node, for display and for comparison with other nodes.

use std::collections::BTreeSet;
use std::sync::Arc;

use consensus::{ReportedSetting, SettingsReport};
use service::{SettingSource, display_setting};
use sha2::{Digest, Sha256};
use state::{SettingKey, SettingKind, State};
use toml::{Table, Value};
use types::Region;
use zeroize::Zeroizing;

use super::component::{Component, Input};
use crate::config::shared::{RawValue, Shared, lookup};
use crate::config::{Config, Material};

/// Keys that identify a node, so that only their presence is compared.
const NODE_IDENTITY: [&str; 3] = ["audit.syslog.certificate", "audit.syslog.key", "notify.smtp.ehlo_name"];

/// Starts a report with the regions, the keys that exist only in the cluster and the facts about the configuration file.
pub(super) fn of_node(state: &State, config: &Config) -> SettingsReport {
    let names = |regions: &[Region]| regions.iter().map(ToString::to_string).collect::<Vec<_>>();
    let served = state.served_regions(&Arc::new(config.cluster.regions.clone()));
    let source = match state.stored_regions() {
        Some(_) if state.regions_are_set() => SettingSource::Cluster,
        Some(stored) if *stored == served => SettingSource::Recorded,
        _ => SettingSource::File,
    };
    let regions = Value::from(names(&served)).to_string();
    let overriding = config.shared.iter().filter(|(key, _)| *key != SettingKey::REGIONS);
    let file_sections: BTreeSet<_> = overriding.map(|(key, _)| key.section().to_owned()).collect();
    let mut settings = vec![reported(SettingKey::REGIONS.name, regions.clone(), source, &regions)];
    if !state.shared_hosts().is_empty() {
        let hosts = Value::from(state.shared_hosts().iter().map(|host| &**host).collect::<Vec<&str>>()).to_string();
        settings.push(reported(SettingKey::HOSTS.name, hosts.clone(), SettingSource::Cluster, &hosts));
    }
    if let Some(scope) = state.legacy_read_only() {
        let scope = Value::from(scope.name()).to_string();
        settings.push(reported(SettingKey::LEGACY_READ_ONLY.name, scope.clone(), SettingSource::Cluster, &scope));
    }
    settings.extend(config.uniform_values().into_iter().map(|(name, value)| {
        let source = if config.uniform.contains(&name) { SettingSource::File } else { SettingSource::Default };
        reported(name, value.clone(), source, &value)
    }));
    SettingsReport {
        revision: state.settings_revision(),
        settings,
        file_sections: file_sections.into_iter().collect(),
        configured_regions: names(&config.cluster.regions),
        ..SettingsReport::default()
    }
}

/// Returns a component's values, including the defaults. Returns none if they cannot be parsed, which the caller reports
/// as a problem.
pub(super) fn settings(component: Component, input: &Input) -> Vec<ReportedSetting> {
    let Ok(mut shared) = Shared::parse(input) else { return Vec::new() };
    let Ok(table) = Table::try_from(&shared) else { return Vec::new() };
    let describe = |key: SettingKey| {
        let value = lookup(&table, key.name)?;
        let source = match input.iter().find(|(other, _)| *other == key) {
            Some((_, RawValue::File(_))) => SettingSource::File,
            Some((_, RawValue::Cluster(_))) => SettingSource::Cluster,
            None => SettingSource::Default,
        };
        let shown = match value.as_str() {
            // For a local file, this is its path.
            Some(text) if !(key.kind.is_file() && source == SettingSource::File) => display_setting(key, text),
            _ => value.to_string(),
        };
        let canonical = match shared.material(key) {
            _ if NODE_IDENTITY.contains(&key.name) => Zeroizing::default(),
            Some(material) => canonical_contents(key, material),
            None => Zeroizing::new(canonical_value(key, value)),
        };
        Some(reported(key.name, shown, source, &canonical))
    };
    component.keys().filter_map(describe).collect()
}

fn reported(name: &str, value: String, source: SettingSource, canonical: &str) -> ReportedSetting {
    let fingerprint = Sha256::digest(canonical.as_bytes()).to_vec().into();
    ReportedSetting { key: name.to_owned(), value, source: source.name().to_owned(), fingerprint }
}

/// Ignores the order of allowlists.
fn canonical_value(key: SettingKey, value: &Value) -> String {
    match value.as_array().filter(|_| key.field().starts_with("allow_")) {
        Some(list) => {
            list.iter().map(|entry| entry.to_string().to_lowercase()).collect::<BTreeSet<_>>().into_iter().collect()
        }
        None => value.to_string(),
    }
}

/// Files are compared by their contents. An unreadable file differs from every readable one.
fn canonical_contents(key: SettingKey, material: &Material) -> Zeroizing<String> {
    let contents = match (key.kind, material) {
        (SettingKind::Certificates, Material::File(path)) => files::read_certificates(path, |_| {}),
        (SettingKind::Certificates, Material::Stored(_)) => material.read_certificates(),
        _ => material.read_text(),
    };
    let contents = Zeroizing::new(contents.unwrap_or_default());
    let mut canonical = Zeroizing::new(String::with_capacity(contents.len()));
    canonical.extend(contents.trim().lines());
    canonical
}
