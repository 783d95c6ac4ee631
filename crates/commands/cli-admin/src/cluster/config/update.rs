//! Stores a change, and checks that it takes effect. A change that a node cannot apply is undone.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use cli::error::Incomplete;
use cli::output::{Output, note, warn};
use client::Client;
use client::settings::{DescribeSettingsResponse, NodeSettings, SettingValue, UpdateSettingsRequest};
use serde_json::json;
use state::{SettingKey, SettingKind};
use types::ErrorCode;
use types::format::node_list;

use super::{change, describe, show};

/// How long a change waits for the nodes to apply it.
const APPLY_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What it means if a node's file overrides the change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Overrides {
    Refuse,
    /// The change copies a node's file, whose sections can be removed only afterward.
    Expect,
}

pub(super) async fn run(
    client: &Client,
    request: UpdateSettingsRequest,
    policy: Overrides,
    output: Output,
) -> anyhow::Result<()> {
    let sections = change::sections(&request);
    let set = set_keys(&request);
    let named = named_keys(&request);
    let before = match describe(client).await {
        // Changing the settings does not require permission to read them.
        Err(error) if error.code() == Some(ErrorCode::AccessDenied) => None,
        described => Some(described?),
    };
    if let Some(before) = before.as_ref().filter(|_| policy == Overrides::Refuse) {
        let overridden = overrides(before, &binding(before, &set), takes_from_file);
        ensure!(overridden.is_empty(), "{}. Nothing was changed", overridden.join(". "));
    }

    let revision = client.settings().update_settings(request).await?.revision;
    let print = |warnings: &[String], notes: &[String]| {
        output.print(&json!({ "revision": revision, "warnings": warnings, "notes": notes }), |out| {
            writeln!(out, "the cluster settings are at revision {revision}")
        })
    };
    let after = match wait_until_applied(client, revision).await {
        Ok(after) => after,
        Err(error) => {
            let reason = format!("the change was saved, but whether the nodes have applied it is unknown: {error}");
            print(std::slice::from_ref(&reason), &[])?;
            return Err(Incomplete(reason).into());
        }
    };
    let failures = failures(&after, &set).join("; ");
    if !failures.is_empty() {
        let before = before.with_context(|| format!("{failures}. The change was saved"))?;
        let outcome = undo(client, &before, &named, revision).await;
        anyhow::bail!("{failures}. {}", outcome.unwrap_or_else(|error| format!("Undoing the change failed: {error}")));
    }

    let overridden = overrides(&after, &set, takes_from_file);
    let warnings = [overridden, show::problems(&after), show::reductions(&after)].concat();
    let lagging = show::lagging(&after);
    let notes = show::notes(&after, &sections);
    print(&[warnings.as_slice(), &lagging].concat(), &notes)?;
    for text in &notes {
        note(text);
    }
    for warning in &warnings {
        warn(warning);
    }
    // Removing a setting can be a revocation, so it is never withheld.
    let remaining = if set.is_empty() { overrides(&after, &named, is_in_file) } else { Vec::new() };
    ensure!(remaining.is_empty(), "the cluster's settings were removed, but {}", remaining.join(". "));
    ensure!(lagging.is_empty(), Incomplete(format!("the change was saved, but {}", lagging.join(", and "))));
    Ok(())
}

fn set_keys(request: &UpdateSettingsRequest) -> Vec<SettingKey> {
    let names = request.values.iter().map(|it| &it.key).chain(request.contents.iter().map(|it| &it.key));
    names.filter_map(|name| SettingKey::named(name)).collect()
}

/// Returns the keys that a request sets or removes.
fn named_keys(request: &UpdateSettingsRequest) -> Vec<SettingKey> {
    let set = set_keys(request);
    let is_unset = |key: &SettingKey| {
        let removes = |name: &String| SettingKey::matching(name).any(|it| it == *key) && !key.changes_only_by_name();
        request.unset.iter().any(|name| name == key.name || removes(name))
    };
    SettingKey::ALL.iter().copied().filter(|key| set.contains(key) || is_unset(key)).collect()
}

/// Returns the keys that must take effect on every node. Disks differ, so some nodes may have a size limit of their own.
fn binding(described: &DescribeSettingsResponse, keys: &[SettingKey]) -> Vec<SettingKey> {
    let is_used_somewhere = |key: SettingKey| described.nodes.iter().any(|node| !takes_from_file(node, key));
    keys.iter().copied().filter(|key| *key != SettingKey::AUDIT_MAX_BYTES || !is_used_somewhere(*key)).collect()
}

/// Returns whether a node ignores the cluster's value. A file replaces whole sections, except for the audit limits.
fn takes_from_file(node: &NodeSettings, key: SettingKey) -> bool {
    if key.is_audit_retention() {
        is_in_file(node, key)
    } else {
        node.file_sections.iter().any(|it| it == key.section())
    }
}

fn is_in_file(node: &NodeSettings, key: SettingKey) -> bool {
    // Every file lists the regions.
    key != SettingKey::REGIONS && node.settings.iter().any(|it| it.key == key.name && it.source == "file")
}

/// Describes the sections in which some node's file `applies` to one of the keys.
fn overrides(
    described: &DescribeSettingsResponse,
    keys: &[SettingKey],
    applies: fn(&NodeSettings, SettingKey) -> bool,
) -> Vec<String> {
    let mut sections = BTreeMap::<_, BTreeSet<u64>>::new();
    for key in keys {
        for node in described.nodes.iter().filter(|node| applies(node, *key)) {
            sections.entry(key.section()).or_default().insert(node.id);
        }
    }
    let describe = |(section, nodes): (&str, BTreeSet<u64>)| {
        format!(
            "the configuration file overrides [{section}] on {}. To use the cluster's settings, remove the section \
             there and restart the node",
            node_list(nodes)
        )
    };
    sections.into_iter().map(describe).collect()
}

/// Describes the problems that nodes have with the cluster's values in the sections of `keys`.
fn failures(described: &DescribeSettingsResponse, keys: &[SettingKey]) -> Vec<String> {
    let mut failures = Vec::new();
    // A node that is still pending reports the problems of the previous settings.
    for node in described.nodes.iter().filter(|node| ![show::PENDING, show::UNAVAILABLE].contains(&&*node.status)) {
        let used = keys.iter().filter(|key| !takes_from_file(node, **key));
        let headings: Vec<_> = used.map(|key| format!("[{}]", key.section())).collect();
        let problems = node.problems.iter().filter(|problem| headings.iter().any(|it| problem.starts_with(it)));
        failures.extend(problems.map(|problem| format!("node {} cannot apply {problem}", node.id)));
    }
    failures
}

/// Restores the settings from `before`, and says how far that was possible.
async fn undo(
    client: &Client,
    before: &DescribeSettingsResponse,
    keys: &[SettingKey],
    revision: u64,
) -> anyhow::Result<String> {
    if revision == before.revision {
        return Ok("Nothing was changed".to_owned());
    }
    ensure!(revision == before.revision + 1, "someone else has changed the settings too");
    let (request, kept) = reversal(before, keys);
    if !request.unset.is_empty() || !request.values.is_empty() {
        let request = UpdateSettingsRequest { revision: Some(revision), ..request };
        let undone = client.settings().update_settings(request).await?.revision;
        wait_until_applied(client, undone).await?;
    }
    if kept.is_empty() {
        return Ok("The change was undone".to_owned());
    }
    let kept = Vec::from_iter(kept).join("], [");
    Ok(format!("The change was undone, except in [{kept}], whose previous secrets or certificates cannot be read back"))
}

/// Returns the request that restores `keys`, and the sections that it leaves out because their values are never shown.
fn reversal(before: &DescribeSettingsResponse, keys: &[SettingKey]) -> (UpdateSettingsRequest, BTreeSet<&'static str>) {
    let stored = |key: &SettingKey| before.settings.iter().find(|it| it.key == key.name && it.source == "cluster");
    let is_hidden = |key: &&SettingKey| (key.kind.is_file() || key.kind.is_encrypted()) && stored(key).is_some();
    let kept: BTreeSet<_> = keys.iter().filter(is_hidden).map(|key| key.section()).collect();
    let mut request = UpdateSettingsRequest::default();
    for key in keys.iter().filter(|key| !kept.contains(key.section())) {
        let Some(setting) = stored(key) else {
            request.unset.push(key.name.to_owned());
            continue;
        };
        let value = match setting.value.parse() {
            Ok(toml::Value::String(text)) if key.kind == SettingKind::Text => text,
            _ => setting.value.clone(),
        };
        request.values.push(SettingValue { key: key.name.to_owned(), value });
    }
    (request, kept)
}

/// Returns the description once every reachable node has applied `revision`, or after a timeout.
async fn wait_until_applied(client: &Client, revision: u64) -> Result<DescribeSettingsResponse, client::Error> {
    let deadline = Instant::now() + APPLY_TIMEOUT;
    loop {
        let described = describe(client).await?;
        let is_applied =
            described.revision >= revision && described.nodes.iter().all(|node| node.status != show::PENDING);
        if is_applied || Instant::now() >= deadline {
            return Ok(described);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use client::settings::DescribedSetting;

    use super::*;

    fn setting(key: &str, value: &str, source: &str) -> DescribedSetting {
        DescribedSetting { key: key.to_owned(), value: value.to_owned(), source: source.to_owned() }
    }

    fn keys(names: &[&str]) -> Vec<SettingKey> {
        names.iter().map(|name| SettingKey::named(name).unwrap()).collect()
    }

    #[test]
    fn file_overrides_whole_sections_but_single_audit_limits() {
        let overriding = NodeSettings {
            id: 1,
            file_sections: vec!["audit".to_owned(), "usage".to_owned()],
            settings: vec![setting("audit.max_bytes", "1", "file"), setting("usage.currency", "\"USD\"", "file")],
            ..NodeSettings::default()
        };
        let is_refused = |nodes: &[NodeSettings], key| {
            let described = DescribeSettingsResponse { nodes: nodes.to_vec(), ..Default::default() };
            !overrides(&described, &binding(&described, &keys(&[key])), takes_from_file).is_empty()
        };
        let nodes = [overriding, NodeSettings { id: 2, ..NodeSettings::default() }];

        assert!(is_refused(&nodes, "usage.trial"));
        assert!(!is_refused(&nodes, "audit.days"));
        assert!(!is_refused(&nodes, "audit.max_bytes"));
        assert!(is_refused(&nodes[..1], "audit.max_bytes"));
    }

    #[test]
    fn reversal_restores_what_can_be_read_back() {
        let settings = vec![
            setting("audit.file.path", "\"/var/log/a.json\"", "cluster"),
            setting("notify.signing_key_file", "(secret)", "cluster"),
        ];
        let before = DescribeSettingsResponse { settings, ..Default::default() };
        let changed = keys(&["audit.file.path", "usage.currency", "notify.signing_key_file", "notify.allow_hosts"]);

        let (request, kept) = reversal(&before, &changed);

        let path = SettingValue { key: "audit.file.path".to_owned(), value: "/var/log/a.json".to_owned() };
        assert_eq!(request.values, [path]);
        assert_eq!(request.unset, ["usage.currency"]);
        assert_eq!(Vec::from_iter(kept), ["notify"]);
    }
}
