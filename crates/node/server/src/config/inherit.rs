//! Carries a former node's settings over to the node that takes its machine.

use std::path::PathBuf;

use anyhow::Context;
use state::{KeyScope, SettingKey};
use toml::{Table, Value};

use super::Config;
use super::shared::lookup;

/// Keys whose old values are of no use to the operator.
const SUPERSEDED: [&str; 3] = ["node.id", "cluster.bootstrap_file", SettingKey::REGIONS.name];

/// A new node's configuration file, with the settings of the former node.
#[derive(Default)]
pub struct InheritedConfig {
    pub text: String,
    /// The keys that were taken from the former file.
    pub kept: Vec<String>,
    /// The keys of the former file that now have another value or none.
    pub dropped: Vec<String>,
    /// The absolute paths among the kept values.
    pub paths: Vec<PathBuf>,
}

/// Omits the text, because a URL in it may contain a token.
impl std::fmt::Debug for InheritedConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("InheritedConfig")
    }
}

impl InheritedConfig {
    /// Merges two configuration files. Drops the sections of `former` that would prevent the node from starting.
    ///
    /// # Errors
    /// Fails if a file is not TOML.
    pub fn merge(generated: &str, former: &str) -> anyhow::Result<Self> {
        let original: Table = files::parse_toml(generated)?;
        let former: Table = files::parse_toml(former)?;
        let mut table = original.clone();
        let mut result = Self::default();
        if !former.contains_key("console") {
            table.remove("console");
        }
        for (section, value) in &former {
            let mut changed = flatten(section.clone(), value);
            changed.retain(|(name, value)| lookup(&original, name) != Some(value) && !SUPERSEDED.contains(&&**name));
            let (kept, mut dropped): (Vec<_>, Vec<_>) =
                changed.into_iter().partition(|(name, _)| is_inherited(name, &original, &former));
            match with_entries(table.clone(), &kept) {
                Ok(merged) => {
                    table = merged;
                    let texts = kept.iter().filter_map(|(_, value)| value.as_str());
                    result.paths.extend(texts.map(PathBuf::from).filter(|path| path.is_absolute()));
                    result.kept.extend(kept.into_iter().map(|(name, _)| name));
                }
                Err(_) => dropped.extend(kept),
            }
            result.dropped.extend(dropped.into_iter().map(|(name, _)| name));
        }
        result.text = if table == original { generated.to_owned() } else { toml::to_string(&table)? };
        Ok(result)
    }
}

fn is_inherited(name: &str, generated: &Table, former: &Table) -> bool {
    match name {
        // An operator's own certificate is valid only for the old address.
        "client.certificate" | "client.key" => {
            lookup(generated, "client.advertise") == lookup(former, "client.advertise")
        }
        _ if name.starts_with("keys.pkcs11.") && lookup(generated, "keys.pkcs11").is_none() => false,
        _ => KeyScope::of(name).is_some_and(|scope| scope != KeyScope::Node),
    }
}

fn flatten(name: String, value: &Value) -> Vec<(String, &Value)> {
    match value.as_table().filter(|_| KeyScope::of(&name).is_none()) {
        Some(section) => section.iter().flat_map(|(field, value)| flatten(format!("{name}.{field}"), value)).collect(),
        None => vec![(name, value)],
    }
}

/// Sets keys, and validates the result.
fn with_entries(mut table: Table, entries: &[(String, &Value)]) -> anyhow::Result<Table> {
    for (name, value) in entries {
        let (path, field) = name.rsplit_once('.').context("the key has no section")?;
        let section = path.split('.').try_fold(&mut table, |section, name| {
            section.entry(name).or_insert_with(|| Value::Table(Table::new())).as_table_mut()
        });
        section.context("the key is not in a section")?.insert(field.to_owned(), (*value).clone());
    }
    Config::parse(&toml::to_string(&table)?, std::iter::empty())?;
    Ok(table)
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE: &str = include_str!("../../../../../deploy/conclave.toml");

    #[test]
    fn replacement_keeps_settings_but_not_identity() {
        let generated = EXAMPLE.replacen("id = 1", "id = 4", 1) + "\n[console]\nlisten = '0.0.0.0:7402'";
        let added = "[audit]\ndays = 2555\n[peer.dial]\n2 = 'nat:1'\n[raft]\nheartbeat_ms = 999999\n[typo]\nkey = 1";
        let former = EXAMPLE.replace("0.0.0.0:7401", "0.0.0.0:9").replace("tls/server.", "corporate.") + added;
        let mut merged = InheritedConfig::merge(&generated, &former).unwrap();
        merged.kept.sort();
        merged.dropped.sort();
        assert_eq!(merged.kept, ["audit.days", "client.certificate", "client.key", "peer.dial"]);
        assert_eq!(merged.dropped, ["peer.listen", "raft.heartbeat_ms", "typo.key"]);
        let config = Config::parse(&merged.text, std::iter::empty()).unwrap();
        assert_eq!((config.node.id.0, config.audit.days, config.peer.listen.port()), (4, 2555, 7401));
        assert!(config.console.is_none(), "the former node had no console");
    }
}
