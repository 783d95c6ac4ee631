//! DescribeSettings: the stored settings, each member's report, and the differences between members.

use ::health::{ReductionFacts, SettingsFacts};
use api::responses;
use api::settings::DescribeSettingsInput;
use consensus::{PeerError, ReportedSetting, SettingsReport};
use state::{SettingKey, State};
use types::{ApiError, NodeId, Principal};

use super::compare::{Difference, differences};
use super::values::regions_as_toml;
use super::{SettingSource, SettingValues, display_setting, reductions};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::service::Service;
use crate::service::administration::{Administration, ClusterWide};

#[derive(Debug)]
pub(crate) struct SettingsOverview {
    revision: u64,
    settings: Vec<DescribedSetting>,
    nodes: Vec<NodeSettings>,
    differences: Vec<Difference>,
    reductions: Vec<Reduction>,
}

#[derive(Debug)]
struct Reduction(ReductionFacts);

#[derive(Debug)]
struct DescribedSetting {
    key: String,
    value: String,
    source: String,
}

#[derive(Debug)]
struct NodeSettings {
    id: NodeId,
    status: Status,
    settings: Vec<DescribedSetting>,
    /// The settings that the node cannot apply, or the reason why it is unavailable.
    problems: Vec<String>,
    file_sections: Vec<String>,
    notes: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Status {
    Current,
    /// The node has not finished applying the current revision.
    Pending,
    Unavailable,
}

impl Status {
    const fn name(self) -> &'static str {
        match self {
            Self::Current => "current",
            Self::Pending => "pending",
            Self::Unavailable => "unavailable",
        }
    }
}

responses! {
    SettingsOverview: |overview| {
        "Revision": overview.revision,
        "Settings": overview.settings,
        "Nodes": overview.nodes,
        "Differences": overview.differences,
        "Reductions": overview.reductions,
    }
    Reduction: |reduction| {
        "Key": reduction.0.key,
        "CurrentLimit": reduction.0.current,
        "NewLimit": reduction.0.new,
        "DueTime": reduction.0.due,
    }
    DescribedSetting: |setting| {
        "Key": setting.key,
        "Value": setting.value,
        "Source": setting.source,
    }
    NodeSettings: |node| {
        "Id": node.id,
        "Status": node.status.name(),
        "Settings": node.settings,
        "Problems": node.problems,
        "FileSections": node.file_sections,
        "Notes": node.notes,
    }
    Difference: |difference| {
        "Section": difference.section,
        "Description": difference.description,
    }
}

use_case! {
    /// Describes the settings of the cluster and of each member. Reveals no secret setting, and works without a quorum.
    DescribeSettings(DescribeSettingsInput => ClusterWide) -> SettingsOverview
        = |_, _| Ok(ClusterWide), action = DescribeCluster;
}

impl Administration for DescribeSettings {
    const WITHOUT_QUORUM: bool = true;

    async fn perform(
        _: Authorized<'_, ClusterWide>,
        service: &Service,
        _: &Principal,
    ) -> Result<SettingsOverview, ApiError> {
        Ok(service.settings_overview().await)
    }
}

impl Service {
    /// Returns the facts for the health check.
    pub(crate) async fn settings_facts(&self) -> SettingsFacts {
        let SettingsOverview { nodes, differences, reductions, .. } = self.settings_overview().await;
        let is_local_size = |setting: &DescribedSetting| {
            setting.key == SettingKey::AUDIT_MAX_BYTES.name && setting.source == SettingSource::File.name()
        };
        let local_audit_sizes =
            nodes.iter().filter(|it| it.settings.iter().any(is_local_size)).map(|it| it.id).collect();
        let compared = nodes.iter().filter(|node| node.status == Status::Current).map(|node| node.id).collect();
        let reachable = nodes.into_iter().filter(|node| node.status != Status::Unavailable);
        let unapplied =
            reachable.flat_map(|NodeSettings { id, problems, .. }| problems.into_iter().map(move |it| (id, it)));
        SettingsFacts {
            compared,
            differences: differences.into_iter().map(|difference| difference.description).collect(),
            unapplied: unapplied.collect(),
            reductions: reductions.into_iter().map(|reduction| reduction.0).collect(),
            local_audit_sizes,
        }
    }

    /// Collects and compares the members' reports.
    async fn settings_overview(&self) -> SettingsOverview {
        let reports = self.replica().settings_reports().await;
        let state = &self.replica().local_state().state;
        let revision = state.settings_revision();
        // A node at another revision differs only until it catches up.
        let current = reports.iter().filter_map(|(id, report)| match report {
            Ok(report) if is_current(report, revision) => Some((*id, report)),
            _ => None,
        });
        let differences = differences(&current.collect::<Vec<_>>());
        let nodes = reports.into_iter().map(|(id, report)| NodeSettings::new(id, report, revision)).collect();
        let values = SettingValues::open(state, self.pipeline.barrier());
        let reductions = reductions::describe(&values).into_iter().map(Reduction).collect();
        SettingsOverview { revision, settings: stored_settings(state, &values), nodes, differences, reductions }
    }
}

const fn is_current(report: &SettingsReport, revision: u64) -> bool {
    report.settled && report.revision == revision
}

impl NodeSettings {
    fn new(id: NodeId, report: Result<SettingsReport, PeerError>, revision: u64) -> Self {
        let (status, report) = match report {
            Ok(report) if is_current(&report, revision) => (Status::Current, report),
            Ok(report) => (Status::Pending, report),
            Err(error) => {
                (Status::Unavailable, SettingsReport { problems: vec![error.to_string()], ..SettingsReport::default() })
            }
        };
        let describe = |ReportedSetting { key, value, source, .. }| DescribedSetting { key, value, source };
        let settings = report.settings.into_iter().map(describe).collect();
        Self {
            id,
            status,
            settings,
            problems: report.problems,
            file_sections: report.file_sections,
            notes: report.notes,
        }
    }
}

fn stored_settings(state: &State, values: &SettingValues) -> Vec<DescribedSetting> {
    let describe = |key: SettingKey, value, source: SettingSource| DescribedSetting {
        key: key.name.to_owned(),
        value,
        source: source.name().to_owned(),
    };
    let recorded = state.stored_regions().filter(|_| !state.regions_are_set());
    let recorded =
        recorded.map(|regions| describe(SettingKey::REGIONS, regions_as_toml(regions), SettingSource::Recorded));
    let set = SettingKey::ALL.iter().filter_map(|key| {
        let value = values.get(*key).transpose()?;
        let value = value.map_or_else(|_| "(cannot be decrypted)".to_owned(), |value| display_setting(*key, value));
        Some(describe(*key, value, SettingSource::Cluster))
    });
    recorded.into_iter().chain(set).collect()
}
