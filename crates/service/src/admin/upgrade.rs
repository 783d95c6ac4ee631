//! Upgrades of the cluster: its level, and the changes that operators make to it.

use std::time::Duration;

use api::cluster::{FinalizeUpgradeInput, HoldUpgradeInput, RevertUpgradeInput, UpgradeStatusInput};
use api::{Told, Value, answers};
use consensus::{UpgradeError, UpgradeStatus};
use state::Level;
use types::{ApiError, ErrorCode, Namespace, NodeId, Principal};

use super::cluster::OfCluster;
use super::use_case::Administration;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::not_proposed;
use crate::service::Service;

/// The level of the cluster, and those that its members know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpgradeOutput {
    /// The level of the cluster.
    pub level: u32,
    /// True if the level does not rise by itself.
    pub held: bool,
    /// Time until it does; `None` if that is not to be expected.
    pub rises_in: Option<Duration>,
    /// Every member, by id.
    pub nodes: Vec<NodeLevels>,
}

/// The levels of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeLevels {
    /// The member.
    pub id: NodeId,
    /// The levels, or the reason why they are not known.
    pub result: Result<KnownLevels, String>,
}

/// The levels that a node knows, as it reports them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownLevels {
    /// The version that it runs.
    pub version: String,
    /// The oldest level that the version knows.
    pub oldest: u32,
    /// The newest.
    pub newest: u32,
    /// The level that a program must know to read the node's files.
    pub in_files: u32,
}

impl From<UpgradeStatus> for UpgradeOutput {
    fn from(status: UpgradeStatus) -> Self {
        let (level, held, rises_in) = (status.level.0, status.held, status.rises_in());
        let node = |(id, node): (NodeId, Result<consensus::NodeLevels, String>)| NodeLevels {
            id,
            result: node.map(|consensus::NodeLevels { version, report }| KnownLevels {
                version,
                oldest: report.known.oldest.0,
                newest: report.known.newest.0,
                in_files: report.in_files.0,
            }),
        };
        Self { level, held, rises_in, nodes: status.nodes.into_iter().map(node).collect() }
    }
}

answers! {
    UpgradeOutput: |upgrade| {
        "Level": upgrade.level,
        "Held": upgrade.held,
        "RisesInMs": upgrade.rises_in.map(|left| u64::try_from(left.as_millis()).unwrap_or(u64::MAX)),
        "Nodes": upgrade.nodes,
    }
    NodeLevels: |node| {
        "Id": node.id,
        "Levels": node.result.as_ref().map_or(Value::Absent, Told::told),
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
    /// Shows the level of the cluster and the releases of its members. It is answered without a quorum too.
    DescribeUpgrade(UpgradeStatusInput => OfCluster) -> UpgradeOutput = |_, _| Ok(OfCluster), action = DescribeCluster;
}

impl Administration for DescribeUpgrade {
    const WITHOUT_QUORUM: bool = true;

    async fn perform(
        _: Authorized<'_, OfCluster>,
        service: &Service,
        _: &Principal,
    ) -> Result<UpgradeOutput, ApiError> {
        Ok(service.replica().upgrade_status().await.into())
    }
}

use_case! {
    /// Has the level stay until it is raised by hand. Doing it again is harmless.
    HoldUpgrade(HoldUpgradeInput => OfCluster) -> UpgradeOutput = |_, _| Ok(OfCluster);
}

impl Administration for HoldUpgrade {
    fn subject(_: &OfCluster) -> Option<String> {
        Some("the level stays".to_owned())
    }

    async fn perform(
        _: Authorized<'_, OfCluster>,
        service: &Service,
        _: &Principal,
    ) -> Result<UpgradeOutput, ApiError> {
        changed(service.replica().hold_upgrade().await)
    }
}

use_case! {
    /// Raises the level to the newest one that a member knows. Doing it again is harmless.
    ///
    /// It answers InvalidRequest when a member does not know that level, or does not answer.
    FinalizeUpgrade(FinalizeUpgradeInput => OfCluster) -> UpgradeOutput = |_, _| Ok(OfCluster);
}

impl Administration for FinalizeUpgrade {
    fn subject(_: &OfCluster) -> Option<String> {
        Some("the newest level".to_owned())
    }

    async fn perform(
        _: Authorized<'_, OfCluster>,
        service: &Service,
        _: &Principal,
    ) -> Result<UpgradeOutput, ApiError> {
        changed(service.replica().finalize_upgrade().await)
    }
}

/// RevertUpgrade, parsed.
#[derive(Debug)]
pub(crate) struct RevertUpgradeRequest {
    level: Level,
}

no_resource!(RevertUpgradeRequest);

use_case! {
    /// Takes a level back. Doing it again is harmless, and waits for members that were not done with it.
    ///
    /// It answers InvalidRequest when the cluster has another level, when records need it, and when a member does not
    /// answer.
    RevertUpgrade(RevertUpgradeInput => RevertUpgradeRequest) -> UpgradeOutput = parse_revert_upgrade;
}

fn parse_revert_upgrade(input: RevertUpgradeInput, _: &Namespace) -> Result<RevertUpgradeRequest, ApiError> {
    let level = input.level.and_then(|level| u32::try_from(level).ok());
    let level = level.ok_or_else(|| ApiError::validation("The level that is taken back must be named."))?;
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
        changed(service.replica().revert_upgrade(request.level).await)
    }
}

fn changed(result: Result<UpgradeStatus, UpgradeError>) -> Result<UpgradeOutput, ApiError> {
    result.map(UpgradeOutput::from).map_err(|error| match error {
        // An answer, not a failure: clients do not try it again by themselves.
        UpgradeError::NotAllowed(why) => ApiError::new(ErrorCode::InvalidRequest, why),
        UpgradeError::Refused(error) => error,
        UpgradeError::Unfinished(error) => not_proposed(error),
    })
}
