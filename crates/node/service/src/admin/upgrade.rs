//! Operations that show and change the cluster version during upgrades.

use std::time::Duration;

use api::cluster::{FinalizeUpgradeInput, HoldUpgradeInput, RevertUpgradeInput, UpgradeStatusInput};
use api::{ToValue, Value, responses};
use consensus::{UpgradeError, UpgradeStatus};
use state::Level;
use types::{ApiError, ErrorCode, Namespace, NodeId, Principal};

use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::not_proposed;
use crate::service::Service;
use crate::service::administration::{Administration, ClusterWide};

/// The cluster version, and the versions that each member supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpgradeOutput {
    /// The current cluster version.
    pub level: u32,
    /// Whether automatic finalization is on hold.
    pub held: bool,
    /// Time until the cluster version is raised automatically, or `None` if no increase is pending.
    pub rises_in: Option<Duration>,
    /// All members, ordered by ID.
    pub nodes: Vec<NodeLevels>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeLevels {
    pub id: NodeId,
    /// The member's supported cluster versions, or the reason why they are unavailable.
    pub result: Result<KnownLevels, String>,
}

/// The cluster versions that a node reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownLevels {
    /// The release that the node runs.
    pub version: String,
    /// The oldest cluster version whose data the release opens, which is always the first.
    pub oldest: u32,
    /// The newest cluster version that the release supports.
    pub newest: u32,
    /// The cluster version that a binary must support to read the node's files.
    pub in_files: u32,
}

impl From<UpgradeStatus> for UpgradeOutput {
    fn from(status: UpgradeStatus) -> Self {
        let level = status.level.0;
        let held = status.held;
        let rises_in = status.rises_in();
        let node = |(id, node): (NodeId, Result<consensus::NodeLevels, String>)| NodeLevels {
            id,
            result: node.map(|consensus::NodeLevels { version, report }| KnownLevels {
                version,
                oldest: Level::FIRST.0,
                newest: report.known.newest.0,
                in_files: report.in_files.0,
            }),
        };
        Self { level, held, rises_in, nodes: status.nodes.into_iter().map(node).collect() }
    }
}

responses! {
    UpgradeOutput: |upgrade| {
        "Level": upgrade.level,
        "Held": upgrade.held,
        "RisesInMs": upgrade.rises_in.map(|left| u64::try_from(left.as_millis()).unwrap_or(u64::MAX)),
        "Nodes": upgrade.nodes,
    }
    NodeLevels: |node| {
        "Id": node.id,
        "Levels": node.result.as_ref().map_or(Value::Absent, ToValue::to_value),
        "Error": node.result.as_ref().err().map(String::as_str),
    }
    KnownLevels: |levels| {
        "Version": levels.version,
        "Oldest": levels.oldest,
        "Newest": levels.newest,
        "InFiles": levels.in_files,
    }
}

use_case! {
    /// Reports the cluster version and each member's release. Works without a quorum.
    DescribeUpgrade(UpgradeStatusInput => ClusterWide) -> UpgradeOutput = |_, _| Ok(ClusterWide), action = DescribeCluster;
}

impl Administration for DescribeUpgrade {
    const WITHOUT_QUORUM: bool = true;

    async fn perform(
        _: Authorized<'_, ClusterWide>,
        service: &Service,
        _: &Principal,
    ) -> Result<UpgradeOutput, ApiError> {
        Ok(service.replica().upgrade_status().await.into())
    }
}

use_case! {
    /// Holds the cluster version until it is raised manually. Idempotent.
    HoldUpgrade(HoldUpgradeInput => ClusterWide) -> UpgradeOutput = |_, _| Ok(ClusterWide);
}

impl Administration for HoldUpgrade {
    fn subject(_: &ClusterWide) -> Option<String> {
        Some("the level stays".to_owned())
    }

    async fn perform(
        _: Authorized<'_, ClusterWide>,
        service: &Service,
        _: &Principal,
    ) -> Result<UpgradeOutput, ApiError> {
        to_output(service.replica().hold_upgrade().await)
    }
}

use_case! {
    /// Raises the cluster version to the newest one that any member supports. Idempotent.
    ///
    /// Fails with InvalidRequest if a member does not support that version or does not respond.
    FinalizeUpgrade(FinalizeUpgradeInput => ClusterWide) -> UpgradeOutput = |_, _| Ok(ClusterWide);
}

impl Administration for FinalizeUpgrade {
    fn subject(_: &ClusterWide) -> Option<String> {
        Some("the newest level".to_owned())
    }

    async fn perform(
        _: Authorized<'_, ClusterWide>,
        service: &Service,
        _: &Principal,
    ) -> Result<UpgradeOutput, ApiError> {
        to_output(service.replica().finalize_upgrade().await)
    }
}

#[derive(Debug)]
pub(crate) struct RevertUpgradeRequest {
    level: Level,
}

no_resource!(RevertUpgradeRequest);

use_case! {
    /// Reverts the upgrade to a cluster version. Idempotent: a retry waits for members that have not finished the
    /// downgrade.
    ///
    /// Fails with InvalidRequest if the cluster is at a different version, if that is the lowest one, if state records
    /// require it, or if a member does not respond.
    RevertUpgrade(RevertUpgradeInput => RevertUpgradeRequest) -> UpgradeOutput = parse_revert_upgrade;
}

fn parse_revert_upgrade(input: RevertUpgradeInput, _: &Namespace) -> Result<RevertUpgradeRequest, ApiError> {
    let level = input.level.and_then(|level| u32::try_from(level).ok());
    let level = level.ok_or_else(|| ApiError::validation("Specify the cluster version to revert."))?;
    Ok(RevertUpgradeRequest { level: Level(level) })
}

impl Administration for RevertUpgrade {
    fn subject(request: &RevertUpgradeRequest) -> Option<String> {
        Some(format!("level {}", request.level))
    }

    async fn perform(
        request: Authorized<'_, RevertUpgradeRequest>,
        service: &Service,
        _: &Principal,
    ) -> Result<UpgradeOutput, ApiError> {
        to_output(service.replica().revert_upgrade(request.level).await)
    }
}

fn to_output(result: Result<UpgradeStatus, UpgradeError>) -> Result<UpgradeOutput, ApiError> {
    result.map(UpgradeOutput::from).map_err(|error| match error {
        // These are definitive rejections, so use a code that clients do not retry.
        UpgradeError::NotAllowed(_) | UpgradeError::WouldLose { .. } => {
            ApiError::new(ErrorCode::InvalidRequest, error.to_string())
        }
        UpgradeError::Unfinished(error) => not_proposed(error),
    })
}
