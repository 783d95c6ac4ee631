//! Prints the settings, and words the warnings about them.

use std::collections::BTreeSet;

use cli::output::format::format_timestamp;
use cli::output::{Output, Table, warn};
use client::settings::{DescribeSettingsResponse, DescribedSetting, NodeSettings, RetentionReduction};
use proto::from_wire_time;
use serde_json::{Value, json};

/// Values of [`NodeSettings::status`].
pub(super) const PENDING: &str = "pending";
pub(super) const UNAVAILABLE: &str = "unavailable";

/// A value and the nodes on which it is in effect.
struct Row<'a> {
    setting: &'a DescribedSetting,
    nodes: Vec<u64>,
}

pub(super) fn print(described: &DescribeSettingsResponse, keys: &[&str], output: Output) -> anyhow::Result<()> {
    let rows: Vec<Row<'_>> = keys.iter().flat_map(|key| rows(described, key)).collect();
    let row_json = |Row { setting, nodes }: &Row<'_>| json!({ "key": setting.key, "value": value_json(&setting.value), "source": setting.source, "nodes": nodes });
    let node_json = |node: &NodeSettings| json!({ "id": node.id, "status": node.status, "problems": node.problems, "file_sections": node.file_sections });
    let differences = described.differences.iter();
    let json = json!({
        "revision": described.revision,
        "settings": rows.iter().map(row_json).collect::<Vec<_>>(),
        "nodes": described.nodes.iter().map(node_json).collect::<Vec<_>>(),
        "reductions": described.reductions.iter().map(reduction_json).collect::<Vec<_>>(),
        "differences": differences.map(|it| json!({ "section": it.section, "description": it.description })).collect::<Vec<_>>(),
    });
    output.print(&json, |out| {
        let cells = rows.iter().map(|Row { setting, nodes }| {
            let nodes = match nodes.len() {
                0 => "none".to_owned(),
                count if count == described.nodes.len() => "all".to_owned(),
                _ => nodes.iter().map(u64::to_string).collect::<Vec<_>>().join(","),
            };
            [setting.key.clone(), setting.source.clone(), nodes, setting.value.clone()]
        });
        Table::new(["KEY", "SOURCE", "NODES", "VALUE"]).with(cells).write(out)?;
        writeln!(out, "revision {}", described.revision)
    })?;
    problems(described)
        .iter()
        .chain(&lagging(described))
        .chain(&reductions(described))
        .for_each(|warning| warn(warning));
    Ok(())
}

/// Returns the distinct values of a key. A stored value is included even if no node uses it.
fn rows<'a>(described: &'a DescribeSettingsResponse, key: &str) -> Vec<Row<'a>> {
    let mut rows: Vec<Row<'_>> = Vec::new();
    for node in &described.nodes {
        let Some(setting) = node.settings.iter().find(|it| it.key == key) else { continue };
        match rows.iter_mut().find(|row| row.setting == setting) {
            Some(row) => row.nodes.push(node.id),
            None => rows.push(Row { setting, nodes: vec![node.id] }),
        }
    }
    let is_unused =
        |stored: &&DescribedSetting| stored.key == key && !rows.iter().any(|row| row.setting.source == stored.source);
    let unused = described.settings.iter().find(is_unused);
    rows.extend(unused.map(|setting| Row { setting, nodes: Vec::new() }));
    rows
}

/// Converts a value from TOML. The descriptions of certificates and secrets become strings.
fn value_json(value: &str) -> Value {
    value.parse::<toml::Value>().map_or_else(|_| json!(value), |parsed| json!(parsed))
}

/// Describes the differences between nodes, and the settings that nodes cannot apply.
pub(super) fn problems(described: &DescribeSettingsResponse) -> Vec<String> {
    let reachable = described.nodes.iter().filter(|node| node.status != UNAVAILABLE);
    let failures = reachable
        .flat_map(|node| node.problems.iter().map(move |problem| format!("node {} cannot apply {problem}", node.id)));
    described.differences.iter().map(|difference| difference.description.clone()).chain(failures).collect()
}

/// Returns the nodes' notes about `sections`.
pub(super) fn notes(described: &DescribeSettingsResponse, sections: &BTreeSet<&str>) -> Vec<String> {
    let mut notes = Vec::new();
    for node in &described.nodes {
        for section in sections {
            let texts = node.notes.iter().filter_map(|note| note.strip_prefix(&format!("[{section}] ")));
            notes.extend(texts.map(|text| format!("On node {}, {text}.", node.id)));
        }
    }
    notes
}

/// Describes the nodes that are not known to have applied the current revision.
pub(super) fn lagging(described: &DescribeSettingsResponse) -> Vec<String> {
    let describe = |node: &NodeSettings| match node.status.as_str() {
        PENDING => Some(format!("node {} has not applied revision {} yet", node.id, described.revision)),
        UNAVAILABLE => Some(format!("the settings of node {} are unknown: {}", node.id, node.problems.join("; "))),
        _ => None,
    };
    described.nodes.iter().filter_map(describe).collect()
}

/// Describes the lower audit limits that are not in effect yet.
pub(super) fn reductions(described: &DescribeSettingsResponse) -> Vec<String> {
    let describe = |reduction: &RetentionReduction| {
        let RetentionReduction { key, current_limit, new_limit, .. } = reduction;
        format!(
            "{key} stays at {current_limit} until {}. It then drops to {new_limit}, and audit records beyond that limit \
             are deleted permanently. To cancel, run `conclave cluster config set {key}={current_limit}`",
            due_time(reduction)
        )
    };
    described.reductions.iter().map(describe).collect()
}

fn reduction_json(reduction: &RetentionReduction) -> Value {
    let RetentionReduction { key, current_limit, new_limit, .. } = reduction;
    json!({ "key": key, "current_limit": current_limit, "new_limit": new_limit, "due_time": due_time(reduction) })
}

fn due_time(reduction: &RetentionReduction) -> String {
    reduction.due_time.as_ref().and_then(from_wire_time).map(format_timestamp).unwrap_or_default()
}
