//! Environment overrides for the configuration file: `CONCLAVE_<SECTION>_<KEY>` sets `key` in `[section]`. Lists use
//! TOML syntax.

use std::ffi::OsString;

use toml::{Table, Value};
use types::report::Usage;

const ENV_PREFIX: &str = "CONCLAVE_";
const SECTIONS: [&str; 18] = [
    "node", "cluster", "client", "peer", "keys", "tls", "raft", "storage", "audit", "limits", "reads", "rotation",
    "oidc", "metrics", "console", "notify", "usage", "log",
];

/// Returns the variables that are valid UTF-8. An invalid value is an error if its variable is an override.
pub(super) fn utf8_variables(
    variables: impl Iterator<Item = (OsString, OsString)>,
) -> anyhow::Result<Vec<(String, String)>> {
    let mut texts = Vec::new();
    for (name, value) in variables {
        let Ok(name) = name.into_string() else { continue };
        match value.into_string() {
            Ok(value) => texts.push((name, value)),
            Err(_) if is_override(&name) => return Err(Usage(format!("{name} is not UTF-8")).into()),
            Err(_) => {}
        }
    }
    Ok(texts)
}

pub(super) fn is_override(name: &str) -> bool {
    override_target(name).is_some()
}

/// Returns the section and key that a variable overrides, or `None` for other variables such as `CONCLAVE_ENDPOINTS`.
fn override_target(name: &str) -> Option<(String, String)> {
    let key_path = name.strip_prefix(ENV_PREFIX)?.to_ascii_lowercase();
    let (section, key) = key_path.split_once('_').filter(|(section, _)| SECTIONS.contains(section))?;
    Some((section.to_owned(), key.to_owned()))
}

/// Returns whether the variable is a Kubernetes service link. Kubernetes sets these in every pod for each service, so a
/// service named `conclave-metrics` would look like an override.
fn is_kubernetes_service_link(key: &str, value: &str) -> bool {
    let is_numbered = |rest: &str| rest.starts_with(|first: char| first.is_ascii_digit());
    key == "service_host"
        || key.starts_with("service_port")
        || key.strip_prefix("port_").is_some_and(is_numbered)
        || key == "port" && value.contains("://")
}

/// Applies one environment variable to the table, if the variable refers to a configuration section.
pub(super) fn apply_override(table: &mut Table, name: &str, value: String) -> anyhow::Result<()> {
    let Some((section, key)) = override_target(name).filter(|(_, key)| !is_kubernetes_service_link(key, &value)) else {
        return Ok(());
    };
    let section = table.entry(section).or_insert_with(|| Value::Table(Table::new()));
    let Value::Table(section) = section else { anyhow::bail!("{name}: the section is not a table") };
    let value = match section.get(&key) {
        // A string setting stays a string, even if the value looks like a number.
        Some(Value::String(_)) => Value::String(value),
        _ => format!("value = {value}")
            .parse::<Table>()
            .ok()
            // Do not silently drop additional lines.
            .filter(|parsed| parsed.len() == 1)
            .and_then(|mut parsed| parsed.remove("value"))
            .unwrap_or(Value::String(value)),
    };
    section.insert(key, value);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    #[test]
    fn overrides_cover_every_section() {
        // The error for an unknown section lists all valid ones.
        let rejected = toml::from_str::<Config>("unknown = 1").unwrap_err();
        let named: Vec<&str> = rejected.message().split('`').skip(3).step_by(2).collect();
        assert_eq!(named, SECTIONS);
    }
}
