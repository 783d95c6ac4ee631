//! Cluster upgrades and downgrades: raising and lowering the level (cluster version).
//!
//! While members run different releases, the cluster stays at the level of the older release, so that every member can
//! be rolled back. The leader raises the level once all members support the next level and all have been running for a
//! day. For an unreachable member, it uses that member's last report. `hold` pins the level, `finalize` raises it
//! immediately, and `revert` lowers it by one, but never below the [floor](super::floor). The level is not raised
//! while the members' state digests differ.
//!
//! Each member measures the one-day waiting period itself, from process start or the last downgrade, and a new leader
//! asks each member for the elapsed time.
//!
//! # Correctness of downgrades
//! An older binary must not find anything above its level in any log or file. After the level is lowered:
//!
//! 1. Every member applies the downgrade. From then on, no member proposes and no leader appends a command that needs
//!    the higher level.
//! 2. Every member applies a no-op entry. Everything that was in flight before step 1 precedes that entry in the log.
//! 3. Every member deletes its log up to that entry and rewrites its checkpoint and its audit log. Only then does its
//!    `node` file allow older binaries to start.
//!
//! Each step is idempotent, and a member that has completed the last step is skipped.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use state::{Command, Level, Levels, RecordKey, SetLevel, Touch};
use tasks::Ticker;
use tokio::time::Instant;
use types::NodeId;

use crate::base::clock::Clock;
use crate::base::data_dir::level::{DataLevel, LevelReport};
use crate::base::raft::state_machine::{Published, Publisher};
use crate::base::raft::view::RaftView;
use crate::base::transport::calls::PeerCalls;
use crate::protocol::handles::Handles;
use crate::protocol::local_store::LocalStore;
use crate::protocol::local_store::compaction::CompactionError;
use crate::protocol::maintenance::floor::OutdatedMember;
use crate::protocol::read::Reads;
use crate::protocol::status::Reporter;
use crate::protocol::write::Writes;
use crate::protocol::write::propose::ProposeError;

/// How long every member must have been running before the level is raised automatically.
const MIN_UPTIME: Duration = Duration::from_hours(24);
/// How often the leader checks whether to raise the level.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// Timeout for all members to apply a committed change.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// How often to check whether all members have applied a change.
const APPLY_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum number of records that [`UpgradeError::WouldLose`] names.
const MAX_LISTED_RECORDS: usize = 10;

/// Why a level change failed or did not complete.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UpgradeError {
    /// The change is not allowed now. The message says why and what to do.
    #[error("{0}")]
    NotAllowed(String),
    /// A revert would lose these records, because the lower level cannot store them.
    #[error("cluster version {level} cannot be reverted while these records need it: {}. Nothing was changed", list(.records))]
    WouldLose { level: Level, records: Vec<RecordKey> },
    /// The change is incomplete or its outcome is unknown. A retry resumes it.
    #[error(transparent)]
    Unfinished(#[from] ProposeError),
}

fn list(records: &[RecordKey]) -> String {
    let mut names: Vec<_> = records.iter().take(MAX_LISTED_RECORDS).map(ToString::to_string).collect();
    if records.len() > MAX_LISTED_RECORDS {
        names.push(format!("and {} more", records.len() - MAX_LISTED_RECORDS));
    }
    names.join(", ")
}

/// The levels of the cluster and its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpgradeStatus {
    /// The level of the replicated state.
    pub level: Level,
    /// Whether automatic upgrades are on hold.
    pub held: bool,
    /// Each member's levels, or the reason why they are unknown.
    pub nodes: BTreeMap<NodeId, Result<NodeLevels, String>>,
    /// See [`Replica::differing_members`](crate::Replica::differing_members).
    pub differing: BTreeSet<NodeId>,
}

/// One member's release and levels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeLevels {
    pub version: String,
    pub report: LevelReport,
}

impl UpgradeStatus {
    /// Returns the newest level that any member supports.
    pub fn newest(&self) -> Level {
        self.known().map(|node| node.report.known.newest).max().unwrap_or(self.level).max(self.level)
    }

    /// Returns the time until the level is raised automatically, or `None` if no upgrade is pending.
    pub fn rises_in(&self) -> Option<Duration> {
        let next = self.level.next();
        let all_can = self.nodes.values().all(|node| node.as_ref().is_ok_and(|node| node.report.known.contains(next)));
        let steady = self.known().map(|node| node.report.steady).min()?;
        (all_can && !self.held && self.ensure_states_match().is_ok()).then(|| MIN_UPTIME.saturating_sub(steady))
    }

    fn known(&self) -> impl Iterator<Item = &NodeLevels> {
        self.nodes.values().filter_map(|node| node.as_ref().ok())
    }

    /// Rejects an upgrade while members' states differ, since the new release may be the cause.
    pub(crate) fn ensure_states_match(&self) -> Result<(), UpgradeError> {
        let Some(other) = self.differing.first() else { return Ok(()) };
        Err(UpgradeError::NotAllowed(format!(
            "node {other} has a different state than the node handling this request. Run `conclave cluster digest` \
             to find the node that diverged, and replace it. Nothing was changed"
        )))
    }

    /// Rejects a level unless every member is known to support it.
    pub(crate) fn ensure_all_support(&self, level: Level) -> Result<(), UpgradeError> {
        for (id, node) in &self.nodes {
            let reason = match node {
                Ok(NodeLevels { report, .. }) if report.known.contains(level) => continue,
                Ok(NodeLevels { version, report }) => {
                    format!(
                        "node {id} runs conclave {version}, which does not support cluster version {level} (it \
                         supports {})",
                        report.known
                    )
                }
                Err(reason) => format!(
                    "{reason}, so its support for cluster version {level} cannot be confirmed. Start the node, or \
                     remove it with `conclave cluster remove-node {id}`"
                ),
            };
            return Err(UpgradeError::NotAllowed(format!("{reason}. Nothing was changed")));
        }
        Ok(())
    }
}

/// Compacts this node and then allows binaries that support only up to `level` to start on it. The work continues even
/// if the caller is cancelled.
pub(crate) async fn downgrade_files(upgrades: Arc<Upgrades>, level: Level) -> Result<(), CompactionError> {
    let work = tokio::spawn(async move {
        if upgrades.reporter.level_report().in_files > level {
            Box::pin(upgrades.store.compact()).await?;
            // The last of the old segments may have held no entries, so the compaction has not waited for it.
            let log = upgrades.store.segments.clone();
            let noted = tasks::blocking(move || {
                log.map_or(Ok(()), |log| log.wait_until_downgraded())?;
                upgrades.store.custody.downgrade_other_files()?;
                upgrades.level.mark_clean_above(level)
            });
            noted.await.map_err(io::Error::other)??;
        }
        Ok::<(), CompactionError>(())
    });
    work.await.map_err(io::Error::other)?
}

/// Raises the level automatically when possible, until the replica is dropped.
pub(crate) async fn run(ticker: Ticker<Upgrades>) {
    let mut reports = BTreeMap::new();
    while let Some(upgrades) = ticker.after(POLL_INTERVAL).await {
        upgrades.raise_after(MIN_UPTIME, &mut reports).await;
    }
}

/// A member's last level report to this leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastLevelReport {
    known: Levels,
    steady: Duration,
    at: Instant,
}

impl LastLevelReport {
    /// Returns whether the member supports `level` and has been running for at least `steady_time`.
    fn is_ready_for(&self, level: Level, steady_time: Duration) -> bool {
        self.known.contains(level) && self.steady.saturating_add(self.at.elapsed()) >= steady_time
    }
}

/// Changes the cluster version, and compares the members' states.
pub(crate) struct Upgrades {
    pub(super) id: NodeId,
    version: &'static str,
    pub(super) view: RaftView,
    pub(super) publisher: Publisher,
    level: Arc<DataLevel>,
    pub(super) calls: PeerCalls,
    clock: Arc<dyn Clock>,
    reads: Arc<Reads>,
    writes: Arc<Writes>,
    store: Arc<LocalStore>,
    reporter: Arc<Reporter>,
    /// The member that kept the cluster below the floor at the last attempt to raise it.
    pub(super) outdated: Mutex<Option<OutdatedMember>>,
}

impl Upgrades {
    pub(crate) fn new(
        handles: &Handles,
        reads: &Arc<Reads>,
        writes: &Arc<Writes>,
        store: &Arc<LocalStore>,
        reporter: &Arc<Reporter>,
    ) -> Arc<Self> {
        Arc::new(Self {
            id: handles.id,
            version: handles.version,
            view: handles.view.clone(),
            publisher: handles.publisher.clone(),
            level: handles.level.clone(),
            calls: handles.calls.clone(),
            clock: handles.clock.clone(),
            reads: reads.clone(),
            writes: writes.clone(),
            store: store.clone(),
            reporter: reporter.clone(),
            outdated: Mutex::default(),
        })
    }

    /// Runs one automatic upgrade check. `reports` holds the level reports received so far, and is cleared if this node
    /// is not the leader.
    pub(crate) async fn raise_after(&self, steady_time: Duration, reports: &mut BTreeMap<NodeId, LastLevelReport>) {
        let published = self.publisher.current();
        let state = &published.state;
        let level = published.state.level();
        let can_rise = (Level::FLOOR..self.level.known().newest).contains(&level);
        if self.view.leader() != Some(self.id) || !can_rise {
            reports.clear();
            return;
        }
        let status = self.upgrade_status().await;
        let nodes = &status.nodes;
        reports.retain(|id, _| nodes.contains_key(id));
        for (id, node) in nodes {
            if let Ok(NodeLevels { report, .. }) = node {
                reports.insert(*id, LastLevelReport { known: report.known, steady: report.steady, at: Instant::now() });
            }
        }
        let all_can =
            nodes.keys().all(|id| reports.get(id).is_some_and(|report| report.is_ready_for(level.next(), steady_time)));
        if !all_can || state.level_is_held() || status.ensure_states_match().is_err() {
            return;
        }
        let rise = SetLevel { from: level, to: level.next(), held: false };
        match self.set_level(rise, Instant::now() + APPLY_TIMEOUT).await {
            Ok(()) => {}
            Err(error) => tracing::warn!(%error, "cannot raise the cluster version yet"),
        }
    }

    /// Proposes a level change. Losing a race with another change is not an error: the caller checks the status again.
    pub(crate) async fn set_level(&self, change: SetLevel, deadline: Instant) -> Result<(), UpgradeError> {
        let decided_at = self.publisher.current().applied_index;
        let timeout = deadline.saturating_duration_since(Instant::now());
        let receipt = self.writes.propose_as_system(Command::SetLevel(change), decided_at, timeout).await?;
        if receipt.outcome.is_ok() {
            let SetLevel { from, to, held } = change;
            tracing::info!(from = from.0, to = to.0, held, "cluster version changed");
        }
        Ok(())
    }

    /// Returns the state after passing the read barrier, even if it is below the floor.
    pub(crate) async fn current_state(&self, deadline: Instant) -> Result<Arc<Published>, ProposeError> {
        self.reads.read_barrier(deadline).await.map_err(|_| ProposeError::Unavailable)
    }

    /// Returns the upgrade status after passing the read barrier.
    pub(crate) async fn current_levels(&self, deadline: Instant) -> Result<UpgradeStatus, UpgradeError> {
        self.current_state(deadline).await?;
        Ok(self.upgrade_status().await)
    }

    pub(crate) async fn upgrade_status(&self) -> UpgradeStatus {
        let (nodes, differing) = tokio::join!(self.member_levels(), self.compare_digests());
        let published = self.publisher.current();
        UpgradeStatus { level: published.state.level(), held: published.state.level_is_held(), nodes, differing }
    }

    /// Returns each member's levels, or the reason why they are unknown.
    pub(super) async fn member_levels(&self) -> BTreeMap<NodeId, Result<NodeLevels, String>> {
        let members = self.view.members().into_keys().map(|id| async move { (id, self.levels_of(id).await) });
        join_all(members).await.into_iter().collect()
    }

    async fn levels_of(&self, id: NodeId) -> Result<NodeLevels, String> {
        if id == self.id {
            return Ok(NodeLevels { version: self.version.to_owned(), report: self.reporter.level_report() });
        }
        let peer = self.calls.peer_status_of(id).await.map_err(|error| error.to_string())?;
        if peer.sealed {
            return Err(format!("node {id} is sealed"));
        }
        Ok(NodeLevels { version: peer.version, report: peer.status.levels })
    }

    /// Waits, up to a timeout, until every reachable member has recorded `level` on disk.
    pub(crate) async fn wait_for_level_on_disk(&self, level: Level) -> UpgradeStatus {
        let deadline = Instant::now() + APPLY_TIMEOUT;
        loop {
            let status = self.upgrade_status().await;
            if status.known().all(|node| node.report.in_files >= level) || Instant::now() >= deadline {
                return status;
            }
            tokio::time::sleep(APPLY_POLL_INTERVAL).await;
        }
    }

    /// Waits until no proposal made before this call can be appended any more. This implements steps 1 and 2 of a
    /// downgrade.
    pub(crate) async fn drain_in_flight_proposals(&self, deadline: Instant) -> Result<(), UpgradeError> {
        let now = self.publisher.current().applied_index;
        self.wait_applied_everywhere(now, deadline).await?;
        let nothing = Command::Touch(Touch { day: self.clock.settled(), entries: Vec::new() });
        let timeout = deadline.saturating_duration_since(Instant::now());
        let after = self.writes.propose_as_system(nothing, now, timeout).await?;
        self.wait_applied_everywhere(after.index, deadline).await
    }

    /// Returns the last index that a member is known to have applied.
    async fn applied_on(&self, id: NodeId) -> u64 {
        if id == self.id {
            return self.publisher.current().applied_index;
        }
        self.calls.peer_status_of(id).await.map_or(0, |peer| peer.status.applied)
    }

    /// Waits until every member has applied `index`.
    async fn wait_applied_everywhere(&self, index: u64, deadline: Instant) -> Result<(), UpgradeError> {
        let applied = self.view.members().into_keys().map(|id| async move {
            while self.applied_on(id).await < index {
                if Instant::now() >= deadline {
                    return Err(UpgradeError::NotAllowed(format!(
                        "node {id} is not responding or is lagging. The cluster version was lowered, but an older \
                         binary cannot be used yet: run `conclave cluster upgrade revert` again once the node is \
                         available"
                    )));
                }
                tokio::time::sleep(APPLY_POLL_INTERVAL).await;
            }
            Ok(())
        });
        join_all(applied).await.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(newest: u32, hours: u64) -> Result<NodeLevels, String> {
        let report = LevelReport {
            known: Levels { newest: Level(newest) },
            state: Level(2),
            in_files: Level(2),
            steady: Duration::from_hours(hours),
        };
        Ok(NodeLevels { version: "0.9.1".to_owned(), report })
    }

    fn status<const N: usize>(nodes: [Result<NodeLevels, String>; N]) -> UpgradeStatus {
        let nodes = (1..).map(NodeId).zip(nodes).collect();
        UpgradeStatus { level: Level(2), held: false, nodes, differing: BTreeSet::new() }
    }

    #[test]
    fn error_names_outdated_or_unreachable_member() {
        let refused = |status: &UpgradeStatus| status.ensure_all_support(Level(3)).unwrap_err().to_string();
        let mixed = status([node(3, 30), node(2, 30)]);
        assert_eq!((mixed.newest(), mixed.rises_in()), (Level(3), None));
        let message = refused(&mixed);
        assert!(
            message.starts_with(
                "node 2 runs conclave 0.9.1, which does not support cluster version 3 (it supports versions 1-2)"
            ),
            "{message}"
        );
        let silent = status([node(3, 30), Err("node 2 is not responding".to_owned())]);
        let message = refused(&silent);
        assert!(message.starts_with("node 2 is not responding") && message.contains("remove-node 2"), "{message}");
        assert_eq!(silent.rises_in(), None);
        assert_eq!(status([node(3, 1), node(3, 1)]).ensure_all_support(Level(3)), Ok(()));
    }

    #[test]
    fn refused_revert_names_and_counts_the_records() {
        let grant = |id| RecordKey { kind: state::RecordKind::Grant, id, part: 0 };
        let refusal = |count| UpgradeError::WouldLose { level: Level(8), records: (1..=count).map(grant).collect() };
        assert_eq!(
            refusal(2).to_string(),
            "cluster version 8 cannot be reverted while these records need it: grant 1, grant 2. Nothing was changed"
        );
        assert!(refusal(12).to_string().contains("grant 10, and 2 more."), "{}", refusal(12));
    }

    #[test]
    fn level_rises_one_day_after_last_start() {
        let upgraded = status([node(3, 30), node(3, 20)]);
        assert_eq!(upgraded.rises_in(), Some(Duration::from_hours(4)));
        assert_eq!(UpgradeStatus { held: true, ..upgraded }.rises_in(), None);
        assert_eq!(status([node(3, 30)]).rises_in(), Some(Duration::ZERO));
    }

    #[test]
    fn unreachable_member_counts_by_last_report() {
        let report = |known, hours| LastLevelReport { known, steady: Duration::from_hours(hours), at: Instant::now() };
        let new = Levels { newest: Level(3) };
        assert!(report(new, 24).is_ready_for(Level(3), MIN_UPTIME));
        assert!(!report(new, 23).is_ready_for(Level(3), MIN_UPTIME));
        assert!(!report(Levels { newest: Level::FIRST }, 99).is_ready_for(Level(2), MIN_UPTIME));
    }
}
