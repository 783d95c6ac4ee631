//! Finds the settings that differ between nodes.

use std::collections::{BTreeMap, BTreeSet};

use consensus::SettingsReport;
use state::{KeyScope, SettingKey};
use types::NodeId;
use types::format::node_list;

/// A section whose values are not the same on all nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Difference {
    pub(crate) section: &'static str,
    /// Identifies the keys and the nodes. Contains no values.
    pub(crate) description: String,
}

/// The fingerprints of one node's values in a section, by field.
type Fingerprints<'a> = BTreeMap<&'static str, &'a [u8]>;

/// Compares the values in effect, regardless of where they come from.
pub(super) fn differences(reports: &[(NodeId, &SettingsReport)]) -> Vec<Difference> {
    let (retention, others): (Vec<SettingKey>, Vec<_>) =
        SettingKey::ALL.iter().partition(|key| key.is_audit_retention());
    let sections: BTreeSet<_> = others.iter().map(|key| key.section()).collect();
    let compare = |section| {
        let mut groups: BTreeMap<Fingerprints<'_>, Vec<NodeId>> = BTreeMap::new();
        for (id, report) in reports {
            groups.entry(fingerprints(report, section)).or_default().push(*id);
        }
        (groups.len() > 1).then(|| Difference { section, description: describe(section, &groups) })
    };
    let single_keys = retention.iter().map(|key| key.name).chain(KeyScope::UNIFORM.iter().copied());
    sections.into_iter().filter_map(compare).chain(single_keys.filter_map(|name| compare_key(name, reports))).collect()
}

/// Compares a key among the nodes that report it. A node that has no use for it does not.
fn compare_key(name: &'static str, reports: &[(NodeId, &SettingsReport)]) -> Option<Difference> {
    let (section, field) = name.rsplit_once('.')?;
    let mut groups: BTreeMap<Fingerprints<'_>, Vec<NodeId>> = BTreeMap::new();
    for (id, report) in reports {
        if let Some(setting) = report.settings.iter().find(|setting| setting.key == name) {
            groups.entry([(field, &setting.fingerprint[..])].into()).or_default().push(*id);
        }
    }
    (groups.len() > 1).then(|| Difference { section, description: describe(section, &groups) })
}

fn fingerprints<'a>(report: &'a SettingsReport, section: &str) -> Fingerprints<'a> {
    let known = report.settings.iter().filter_map(|it| Some((SettingKey::named(&it.key)?, &it.fingerprint[..])));
    known.filter(|(key, _)| key.section() == section).map(|(key, fingerprint)| (key.field(), fingerprint)).collect()
}

fn describe(section: &str, groups: &BTreeMap<Fingerprints<'_>, Vec<NodeId>>) -> String {
    if let Some(without) = groups.get(&Fingerprints::new()) {
        let with: BTreeSet<_> = groups.values().flatten().filter(|id| !without.contains(id)).collect();
        return format!("[{section}] is set on {} but not on {}", node_list(with), node_list(without));
    }
    let differs = |field: &&str| groups.keys().map(|group| group.get(field)).collect::<BTreeSet<_>>().len() > 1;
    let fields: BTreeSet<&str> = groups.keys().flat_map(|group| group.keys().copied()).filter(differs).collect();
    let sides: BTreeSet<_> = groups.values().collect();
    let sides: Vec<_> = sides.into_iter().map(node_list).collect();
    format!("[{section}] differs in {}: {}", Vec::from_iter(fields).join(", "), sides.join(" versus "))
}

#[cfg(test)]
mod tests {
    use consensus::ReportedSetting;

    use super::*;

    fn report(source: &str, settings: &[(&str, &'static str)]) -> SettingsReport {
        let setting = |(key, value): &(&str, &'static str)| ReportedSetting {
            key: (*key).to_owned(),
            source: source.to_owned(),
            fingerprint: value.as_bytes().into(),
            ..ReportedSetting::default()
        };
        SettingsReport { settings: settings.iter().map(setting).collect(), ..SettingsReport::default() }
    }

    #[test]
    fn release_that_does_not_report_a_key_does_not_differ() {
        let old = report("file", &[]);
        let new = report("default", &[("audit.days", "90"), ("raft.heartbeat_ms", "50")]);
        assert_eq!(differences(&[(NodeId(1), &old), (NodeId(2), &new)]), []);
    }

    #[test]
    fn differences_name_sections_keys_and_nodes() {
        let first = report("file", &[("audit.file.path", "a"), ("usage.currency", "EUR"), ("usage.trial", "none")]);
        let second = report("cluster", &[("audit.file.path", "a"), ("usage.currency", "USD"), ("usage.trial", "none")]);
        let third = report("file", &[("usage.currency", "USD"), ("usage.trial", "none")]);
        let found = differences(&[(NodeId(1), &first), (NodeId(2), &second), (NodeId(3), &third)]);
        assert_eq!(
            found.iter().map(|difference| difference.description.as_str()).collect::<Vec<_>>(),
            [
                "[audit.file] is set on nodes 1, 2 but not on node 3",
                "[usage] differs in currency: node 1 versus nodes 2, 3"
            ]
        );
    }

    #[test]
    fn equal_values_from_different_sources_do_not_differ() {
        let [file, cluster] = ["file", "cluster"].map(|source| report(source, &[("audit.file.path", "a")]));
        assert_eq!(differences(&[(NodeId(1), &file), (NodeId(2), &cluster)]), []);
    }
}
