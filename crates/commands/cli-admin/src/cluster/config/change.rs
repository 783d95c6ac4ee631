//! Builds a change from command-line arguments or a configuration file. Referenced files are read here, never by a node.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::path::Path;

use anyhow::Context;
use cli::input::read_certificates;
use cli::output::note;
use client::settings::{SettingContent, SettingValue, UpdateSettingsRequest};
use state::{KeyScope, SettingKey, SettingKind};
use toml::{Table, Value};
use types::report::Usage;
use zeroize::Zeroizing;

use super::update::Overrides;

/// The path that stands for stdin.
const STDIN: &str = "-";
/// The maximum size of a setting that is read from stdin.
const MAX_STDIN_BYTES: usize = 64 << 10;

/// Returns whether a key exists, but cannot be stored in the cluster.
fn is_file_only(name: &str) -> bool {
    KeyScope::of(name).is_some_and(|scope| scope != KeyScope::Cluster)
}

/// Returns the keys that nodes report, optionally limited to one key or section.
pub(super) fn reported_keys(name: Option<&str>) -> anyhow::Result<Vec<&'static str>> {
    let all = SettingKey::ALL.iter().map(|key| key.name).chain(KeyScope::UNIFORM.iter().copied());
    let Some(name) = name else { return Ok(all.collect()) };
    let section = format!("{name}.");
    let keys: Vec<_> = all.filter(|key| *key == name || key.starts_with(&section)).collect();
    if keys.is_empty() { Err(unknown_key(name)) } else { Ok(keys) }
}

/// Returns the key with this name, or the keys in the section with this name.
fn matching_keys(name: &str) -> anyhow::Result<Vec<SettingKey>> {
    let keys: Vec<_> = SettingKey::matching(name).collect();
    if keys.is_empty() { Err(unknown_key(name)) } else { Ok(keys) }
}

/// Returns the sections that a request changes.
pub(super) fn sections(request: &UpdateSettingsRequest) -> BTreeSet<&'static str> {
    let set = request.values.iter().map(|it| &it.key).chain(request.contents.iter().map(|it| &it.key));
    set.chain(&request.unset).flat_map(|name| SettingKey::matching(name)).map(SettingKey::section).collect()
}

pub(super) fn set(arguments: &[String]) -> anyhow::Result<UpdateSettingsRequest> {
    let pairs: Vec<(&str, &str)> = match arguments {
        [name, value] if !name.contains('=') => vec![(name.as_str(), value.as_str())],
        _ => {
            let pairs = arguments.iter().map(|argument| argument.split_once('=')).collect::<Option<_>>();
            pairs.ok_or_else(|| Usage("write each setting as KEY=VALUE".to_owned()))?
        }
    };
    if pairs.iter().filter(|(_, value)| *value == STDIN).count() > 1 {
        return Err(Usage("only one setting can be read from stdin".to_owned()).into());
    }
    let mut request = UpdateSettingsRequest::default();
    for (name, value) in pairs {
        let key = SettingKey::named(name.trim()).ok_or_else(|| unknown_key(name.trim()))?;
        // Quotes around a string are optional.
        match value.trim().parse() {
            Ok(Value::String(text)) if key.kind != SettingKind::Toml => add(&mut request, key, &text)?,
            _ => add(&mut request, key, value.trim())?,
        }
    }
    Ok(request)
}

pub(super) fn unset(names: Vec<String>) -> anyhow::Result<UpdateSettingsRequest> {
    names.iter().try_for_each(|name| matching_keys(name).map(drop))?;
    Ok(UpdateSettingsRequest { unset: names, ..UpdateSettingsRequest::default() })
}

pub(super) fn import(file: &Path) -> anyhow::Result<(UpdateSettingsRequest, Overrides)> {
    let table = files::read_text(file).and_then(|text| files::parse_toml::<Table>(&text));
    let table = table.map_err(|error| Usage(format!("{}: {error:#}", file.display())))?;
    let mut entries = Vec::new();
    for (section, value) in &table {
        let mut keys = Vec::new();
        flatten(section.clone(), value, &mut keys);
        if SettingKey::matching(section).next().is_some() {
            entries.extend(keys);
        } else if !keys.is_empty() && !keys.iter().any(|(name, _)| is_file_only(name)) {
            return Err(unknown_key(section));
        }
    }
    // The cluster records the regions of the nodes' files by itself.
    let is_node_file = table.contains_key("node");
    let is_skipped = |name: &str| is_file_only(name) || is_node_file && name == SettingKey::REGIONS.name;
    entries.retain(|(name, _)| !is_skipped(name));
    let mut request = UpdateSettingsRequest::default();
    for (name, value) in entries {
        let key = SettingKey::named(&name).ok_or_else(|| unknown_key(&name))?;
        match value {
            // One node's value must not shorten the retention on all the others as a side effect.
            _ if is_node_file && key.is_audit_retention() => {
                note(&format!("skipping {name}: store it with `conclave cluster config set {name}={value}`"));
            }
            _ if key.kind == SettingKind::Toml => add(&mut request, key, &value.to_string())?,
            Value::String(text) => add(&mut request, key, text)?,
            _ => return Err(Usage(format!("{name} must be a string")).into()),
        }
    }
    let sections = sections(&request);
    if sections.is_empty() {
        return Err(Usage(format!("{} has no settings to import", file.display())).into());
    }
    let replaced = SettingKey::ALL.iter().filter(|key| sections.contains(key.section()) && !key.changes_only_by_name());
    request.unset = replaced.map(|key| key.name.to_owned()).collect();
    note(&format!("importing {}", sections.iter().map(|it| format!("[{it}]")).collect::<Vec<_>>().join(", ")));
    Ok((request, if is_node_file { Overrides::Expect } else { Overrides::Refuse }))
}

fn flatten<'a>(name: String, value: &'a Value, entries: &mut Vec<(String, &'a Value)>) {
    match value.as_table().filter(|_| !is_file_only(&name)) {
        Some(table) => table.iter().for_each(|(field, value)| flatten(format!("{name}.{field}"), value, entries)),
        None => entries.push((name, value)),
    }
}

fn add(request: &mut UpdateSettingsRequest, key: SettingKey, value: &str) -> anyhow::Result<()> {
    let name = key.name.to_owned();
    let setting_content = match key.kind {
        SettingKind::Certificates | SettingKind::Secret | SettingKind::Url if value == STDIN => read_stdin()?,
        SettingKind::Certificates => read_certificates(Path::new(value)).context(key.name)?,
        // The error omits the path, in case the secret itself was passed by mistake.
        SettingKind::Secret => files::read_text(Path::new(value)).map_err(|error| {
            Usage(format!("{name} takes the path of a file, or `-` for stdin: {}", error.root_cause()))
        })?,
        // Keep a token out of the audit record.
        SettingKind::Url if key.kind.redact(value) != value => value.to_owned(),
        SettingKind::Text | SettingKind::Toml | SettingKind::Url => {
            request.values.push(SettingValue { key: name, value: value.to_owned() });
            return Ok(());
        }
    };
    request.contents.push(SettingContent { key: name, setting_content });
    Ok(())
}

fn read_stdin() -> anyhow::Result<String> {
    // Allocate once, so that no partial copy of a secret is left in freed memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(MAX_STDIN_BYTES + 1));
    io::stdin().take(MAX_STDIN_BYTES as u64 + 1).read_to_end(&mut bytes).context("cannot read stdin")?;
    if bytes.len() > MAX_STDIN_BYTES {
        return Err(Usage(format!("stdin is larger than {MAX_STDIN_BYTES} bytes")).into());
    }
    Ok(str::from_utf8(&bytes).context("stdin is not UTF-8 text")?.trim().to_owned())
}

/// Lists the valid keys of the closest section, or all sections.
fn unknown_key(name: &str) -> anyhow::Error {
    let section = name.rsplit_once('.').map_or(name, |(section, _)| section);
    let siblings: Vec<_> = SettingKey::matching(section).map(|key| key.name).collect();
    let sections: BTreeSet<_> = SettingKey::ALL.iter().map(|key| key.section()).collect();
    let advice = match siblings.as_slice() {
        _ if is_file_only(name) => "set it in each node's configuration file".to_owned(),
        [] => format!("the sections are {}", Vec::from_iter(sections).join(", ")),
        keys => format!("expected one of {}", keys.join(", ")),
    };
    Usage(format!("{name} is not a cluster setting: {advice}")).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(arguments: &[&str]) -> anyhow::Result<UpdateSettingsRequest> {
        set(&arguments.iter().map(|argument| (*argument).to_owned()).collect::<Vec<_>>())
    }

    #[test]
    fn quotes_and_equals_sign_are_optional() {
        for arguments in [&["usage.currency=EUR"][..], &["usage.currency = \"EUR\""], &["usage.currency", "EUR"]] {
            let expected = SettingValue { key: "usage.currency".to_owned(), value: "EUR".to_owned() };
            assert_eq!(parse(arguments).unwrap().values, [expected]);
        }
    }

    #[test]
    fn secrets_are_neither_audited_nor_quoted() {
        for mistake in ["notify.smtp.password=hunter2", "notify.smtp.password_file=hunter2"] {
            let error = format!("{:#}", parse(&[mistake]).unwrap_err());
            assert!(error.contains("password_file") && !error.contains("hunter2"), "{error}");
        }
        let request = parse(&["audit.https.url=https://siem.example.com/?token=hunter2"]).unwrap();
        assert_eq!((request.values.len(), request.contents.len()), (0, 1));
    }

    #[test]
    fn import_replaces_shared_sections_only() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("conclave.toml");
        let key = dir.path().join("key");
        std::fs::write(&key, "contents").unwrap();
        let node = "[node]\nid = 1\n[cluster]\nid = 'x'\nregions = ['a']\n[audit]\ndays = 5\n";
        let text = format!("{node}[notify]\nallow_hosts = ['a']\nsigning_key_file = '{}'\n", key.display());
        std::fs::write(&file, text).unwrap();
        let (request, _) = import(&file).unwrap();
        assert_eq!(Vec::from_iter(sections(&request)), ["notify"]);
        assert_eq!(request.contents[0].setting_content, "contents");
        assert!(request.unset.contains(&"notify.ca".to_owned()));

        std::fs::write(&file, "[oidc]\nallow_host = ['a']").unwrap();
        assert!(import(&file).unwrap_err().to_string().contains("oidc.allow_hosts"));

        let known = "[usage]\ncurrency = 'EUR'\n[metrics]\n[peer.dial]\n2 = 'a:1'\n";
        std::fs::write(&file, known).unwrap();
        assert_eq!(import(&file).unwrap().0.values.len(), 1);
        std::fs::write(&file, format!("{known}[audits.file]\npath = 'a'")).unwrap();
        assert!(import(&file).unwrap_err().to_string().starts_with("audits is not a cluster setting"));
    }
}
