//! Boot tracking: detects a data directory that was rolled back to a stale copy.
//!
//! A node records a *boot* each time it starts, and every five minutes while it runs. A boot is a counter and a nonce
//! in the data directory's `node` file, and is durable before any peer learns of it. Every peer request and response
//! carries the sender's boots (`conclave-boots`), starting from a boot that is in the replicated state. The leader
//! registers new boots in the state, and every node compares incoming reports with the state and with earlier reports.
//! This costs one lookup in a small map and no sync. A counter alone is not enough: if a supervisor restarts a stale
//! copy repeatedly, its counter passes the registered value, and only the nonces show that its history has diverged.
//! See [`state::Boots`].
//!
//! Both sides perform the check. A request also carries what the caller knows about the receiver (`conclave-known`), so
//! votes are rejected even without a leader, and a reordered request cannot cause a false positive. When a peer claims
//! that this node was rolled back, the node only polls the voters, because only the node itself knows for certain which
//! boots it has reported. Evidence in its own replicated state is trusted directly.
//!
//! # Limitations
//! A copy taken after the last boot and restored before the next one has the same boots as the original. The leader
//! detects such a copy if its log is shorter than what the node acknowledged to that leader in the current Raft term. A
//! new leader cannot detect it.

use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use state::{Boot, Boots, Command, DataId, MarkReverted, NodeBoot, RegisterBoot};
use tasks::Ticker;
use tokio::sync::{Notify, watch};
use tonic::Status;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use types::{NodeId, Timestamp};

use crate::clock::Clock;
use crate::data_dir::node_file::{DataDir, DataDirError};
use crate::data_dir::tombstone::Tombstone;
use crate::handles::Handles;
use crate::membership::eviction::{EvictionReason, EvictionState};
use crate::raft::state_machine::Publisher;
use crate::raft::view::RaftView;
use crate::replica::Replica;
use crate::write::Writes;

/// Metadata key for the sender's data directory ID and boots.
pub(crate) const BOOTS_METADATA: &str = "conclave-boots";
/// Metadata key for what the sender knows about the receiver's data directory.
pub(crate) const KNOWN_METADATA: &str = "conclave-known";

/// Interval at which a running node records a boot, so that copies taken while the node is running are detected too.
const BOOT_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// Poll interval of the background task when nothing wakes it.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for registering one report. The next poll retries.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(5);

/// Formats boots as the first counter followed by all nonces.
pub(crate) fn boots_to_text(boots: &Boots) -> String {
    let mut text = boots.first().counter.to_string();
    for nonce in boots.nonces() {
        // Writing to a `String` cannot fail.
        let _ = write!(text, " {nonce:016x}");
    }
    text
}

pub(crate) fn boots_from_text(text: &str) -> Option<Boots> {
    let mut words = text.split(' ');
    let first = words.next()?.parse().ok()?;
    let nonces = words.take(Boots::MAX + 1).map(nonce_from_text).collect::<Option<Vec<_>>>()?;
    Boots::new(first, nonces)
}

fn nonce_from_text(text: &str) -> Option<u64> {
    let is_hex = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    u64::from_str_radix(text, 16).ok().filter(|_| is_hex)
}

/// A data directory ID and its boots, as reported by the owning node.
#[derive(Clone, Debug, PartialEq, Eq)]
struct BootReport {
    data: DataId,
    boots: Boots,
}

impl BootReport {
    fn from_text(text: &str) -> Option<Self> {
        let (data, boots) = text.split_once(' ')?;
        Some(Self { data: DataId::from_text(data)?, boots: boots_from_text(boots)? })
    }
}

impl fmt::Display for BootReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.data, boots_to_text(&self.boots))
    }
}

/// What one node knows about another node's data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct KnownBoot {
    data: DataId,
    boot: Boot,
    reverted: bool,
}

impl KnownBoot {
    fn from_text(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        let data = DataId::from_text(words.next()?)?;
        let boot = Boot { counter: words.next()?.parse().ok()?, nonce: nonce_from_text(words.next()?)? };
        let reverted = match words.next()? {
            "current" => false,
            "reverted" => true,
            _ => return None,
        };
        words.next().is_none().then_some(Self { data, boot, reverted })
    }

    /// Returns whether `report` comes from a stale copy of the directory.
    fn proves_rollback(&self, report: &BootReport) -> bool {
        self.data == report.data && (self.reverted || report.boots.contradicts(self.boot))
    }
}

impl fmt::Display for KnownBoot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = if self.reverted { "reverted" } else { "current" };
        write!(f, "{} {} {:016x} {status}", self.data, self.boot.counter, self.boot.nonce)
    }
}

impl From<&NodeBoot> for KnownBoot {
    fn from(known: &NodeBoot) -> Self {
        Self { data: known.data, boot: known.boot, reverted: known.reverted }
    }
}

/// This node's report and its cached encoding.
struct OwnReport {
    report: BootReport,
    text: AsciiMetadataValue,
    /// The `conclave-known` value sent by peers that are fully up to date.
    known: AsciiMetadataValue,
}

impl OwnReport {
    fn new(data: DataId, boots: &Boots) -> Option<Arc<Self>> {
        let report = BootReport { data, boots: boots.clone() };
        let text = report.to_string().parse().ok()?;
        let known = KnownBoot { data, boot: boots.last(), reverted: false }.to_string().parse().ok()?;
        Some(Arc::new(Self { report, text, known }))
    }
}

/// The reports received from peers since this node started, and the `conclave-known` values that this node sends back.
///
/// Both are sent with every request and rarely change, so their encodings are cached.
#[derive(Default)]
struct PeerReports {
    reports: BTreeMap<NodeId, BootReport>,
    /// The encoded `reports`.
    texts: BTreeMap<NodeId, AsciiMetadataValue>,
    reported: BTreeMap<NodeId, (KnownBoot, AsciiMetadataValue)>,
    /// Data directories that are missing entries they acknowledged to this node.
    reverted: BTreeMap<NodeId, DataId>,
}

/// Tracks the boots of this node and its peers.
pub(crate) struct BootRecords {
    this: NodeId,
    dir: Arc<Mutex<DataDir>>,
    own: ArcSwap<OwnReport>,
    publisher: Publisher,
    peer_reports: Mutex<PeerReports>,
    news: Arc<Notify>,
    /// Set after the attempt to write this directory's tombstone, whether or not it succeeded.
    tombstone: watch::Sender<Option<Tombstone>>,
}

impl BootRecords {
    /// Returns `None` if the directory has not recorded a boot.
    pub(crate) fn new(this: NodeId, dir: Arc<Mutex<DataDir>>, publisher: Publisher) -> Option<Self> {
        let own = {
            let dir = dir.lock();
            OwnReport::new(dir.id(), dir.boots()?)?
        };
        Some(Self {
            this,
            dir,
            own: ArcSwap::new(own),
            publisher,
            peer_reports: Mutex::default(),
            news: Arc::default(),
            tombstone: watch::Sender::new(None),
        })
    }

    /// Returns the encoded report that this node attaches to every request and response.
    pub(crate) fn own_text(&self) -> AsciiMetadataValue {
        self.own.load().text.clone()
    }

    #[cfg(test)]
    pub(crate) fn own_first(&self) -> Boot {
        self.own.load().report.boots.first()
    }

    #[cfg(test)]
    pub(crate) fn own_last(&self) -> Boot {
        self.own.load().report.boots.last()
    }

    /// Returns the encoded `conclave-known` value to send to `node`.
    pub(crate) fn known_text(&self, node: NodeId) -> Option<AsciiMetadataValue> {
        let mut peer_reports = self.peer_reports.lock();
        let known = self.known(node, &peer_reports)?;
        if let Some((_, text)) = peer_reports.reported.get(&node).filter(|(reported, _)| *reported == known) {
            return Some(text.clone());
        }
        let text: AsciiMetadataValue = known.to_string().parse().ok()?;
        peer_reports.reported.insert(node, (known, text.clone()));
        Some(text)
    }

    /// Returns the latest known boot of `node`, from the replicated state or from its own reports.
    fn known(&self, node: NodeId, peer_reports: &PeerReports) -> Option<KnownBoot> {
        let applied = self.publisher.current().state.node_boot(node).map(|known| KnownBoot::from(&**known));
        let report = peer_reports
            .reports
            .get(&node)
            .filter(|report| !applied.is_some_and(|known| known.proves_rollback(report)));
        let reported = report.map(|r| KnownBoot { data: r.data, boot: r.boots.last(), reverted: false });
        let known = match (applied, reported) {
            (Some(applied), Some(reported)) if reported.boot.counter > applied.boot.counter => reported,
            (applied, reported) => applied.or(reported)?,
        };
        Some(KnownBoot { reverted: known.reverted || peer_reports.reverted.get(&node) == Some(&known.data), ..known })
    }

    /// Checks and records the boot report in a request or response from `node`.
    ///
    /// # Errors
    /// Returns the status to send to the peer if its report is malformed or its directory is a stale copy.
    pub(crate) fn observe_report(&self, node: NodeId, metadata: &MetadataMap) -> Result<(), Status> {
        let Some(text) = metadata.get(BOOTS_METADATA) else { return Ok(()) };
        let mut peer_reports = self.peer_reports.lock();
        if let Some(report) = peer_reports.reports.get(&node).filter(|_| peer_reports.texts.get(&node) == Some(text)) {
            return self.check_report(node, report, &peer_reports);
        }
        let report = text.to_str().ok().and_then(BootReport::from_text);
        let report = report.ok_or_else(|| Status::invalid_argument("the sender's boot report is malformed"))?;
        self.check_report(node, &report, &peer_reports)?;
        // A reordered report is still valid but carries no new information.
        let is_later =
            peer_reports.reports.get(&node).is_none_or(|r| r.boots.last().counter <= report.boots.last().counter);
        if is_later {
            peer_reports.texts.insert(node, text.clone());
            if peer_reports.reports.insert(node, report.clone()) != Some(report) {
                self.news.notify_one();
            }
        }
        Ok(())
    }

    /// Rejects a report from a stale copy, or from a directory that does not belong to `node`.
    fn check_report(&self, node: NodeId, report: &BootReport, peer_reports: &PeerReports) -> Result<(), Status> {
        let applied = self.publisher.current().state.node_boot(node).map(|known| KnownBoot::from(&**known));
        if applied.is_some_and(|applied| applied.data != report.data) {
            return Err(Status::permission_denied("the sender's node ID belongs to another data directory"));
        }
        let known = self.known(node, peer_reports);
        if let Some(known) = applied.into_iter().chain(known).find(|known| known.proves_rollback(report)) {
            tracing::debug!(%node, "rejecting a peer whose data directory is a stale copy");
            return Err(older_copy(known));
        }
        Ok(())
    }

    /// Returns the data directory ID that `node` last reported.
    pub(crate) fn reported_data(&self, node: NodeId) -> Option<DataId> {
        self.peer_reports.lock().reports.get(&node).map(|report| report.data)
    }

    /// Returns whether `node` is known to have been rolled back, in which case its open streams must be rejected too.
    pub(crate) fn is_reverted(&self, node: NodeId) -> bool {
        self.known(node, &self.peer_reports.lock()).is_some_and(|known| known.reverted)
    }

    /// Records that a peer's log is missing entries it acknowledged to this node.
    pub(crate) fn mark_reverted(&self, node: NodeId, data: DataId) {
        if self.peer_reports.lock().reverted.insert(node, data) != Some(data) {
            tracing::error!(%node, "peer's log is missing entries that it acknowledged: its data directory was restored from a stale \
                 copy, or its disk lost synced writes. Its messages are rejected from now on; start it with --rejoin");
            self.news.notify_one();
        }
    }

    /// Returns whether a peer's metadata shows that this node's directory is a stale copy.
    pub(crate) fn peer_reports_rollback(&self, metadata: &MetadataMap) -> bool {
        let Some(text) = metadata.get(KNOWN_METADATA).filter(|text| **text != self.own.load().known) else {
            return false;
        };
        let known = text.to_str().ok().and_then(KnownBoot::from_text);
        known.is_some_and(|known| self.is_contradicted_by(known))
    }

    fn is_contradicted_by(&self, known: KnownBoot) -> bool {
        known.proves_rollback(&self.own.load().report)
    }

    /// Returns what wakes the background task.
    pub(crate) fn waker(&self) -> Arc<Notify> {
        self.news.clone()
    }

    /// Updates the `node` file first, and only then the report sent to peers.
    fn write(&self, change: impl FnOnce(&mut DataDir) -> Result<(), DataDirError>) -> Result<(), DataDirError> {
        let mut dir = self.dir.lock();
        change(&mut dir)?;
        if let Some(own) = dir.boots().and_then(|boots| OwnReport::new(dir.id(), boots)) {
            self.own.store(own);
        }
        Ok(())
    }

    /// Returns the commands that the leader should propose to register new reports. Non-members are ignored.
    fn pending_commands(&self, members: &[NodeId]) -> Vec<Command> {
        let mut peer_reports = self.peer_reports.lock();
        peer_reports.reports.retain(|node, _| members.contains(node));
        peer_reports.texts.retain(|node, _| members.contains(node));
        peer_reports.reported.retain(|node, _| members.contains(node));
        peer_reports.reverted.retain(|node, _| members.contains(node));
        let published = self.publisher.current();
        let own = self.own.load().report.clone();
        let reports = peer_reports.reports.iter().chain(members.contains(&self.this).then_some((&self.this, &own)));
        let new = reports.filter(|(node, report)| {
            let known = published.state.node_boot(**node);
            known.is_none_or(|known| !known.reverted && known.boot.counter < report.boots.last().counter)
        });
        let register = |(node, report): (&NodeId, &BootReport)| {
            let BootReport { data, boots } = report.clone();
            Command::RegisterBoot(RegisterBoot { node: *node, data, boots })
        };
        let lost = peer_reports.reverted.iter().filter(|(node, data)| {
            let known = published.state.node_boot(**node);
            known.is_none_or(|known| known.data == **data && !known.reverted)
        });
        let mark = |(node, data): (&NodeId, &DataId)| Command::MarkReverted(MarkReverted { node: *node, data: *data });
        lost.map(mark).chain(new.map(register)).collect()
    }
}

fn older_copy(known: KnownBoot) -> Status {
    let mut status = Status::permission_denied("the sender's data directory is a stale copy");
    if let Ok(known) = known.to_string().parse() {
        status.metadata_mut().insert(KNOWN_METADATA, known);
    }
    status
}

impl Replica {
    /// Resolves when this node's data directory must never be used again, because it is a stale copy or because the
    /// cluster was restored from a backup without this node. Returns the error that the process should exit with.
    pub async fn tombstoned(&self) -> DataDirError {
        let mut tombstone = self.inner.handles.boots.tombstone.subscribe();
        let reason = tombstone.wait_for(Option::is_some).await.ok().and_then(|reason| *reason);
        match reason {
            Some(reason) => self.inner.handles.boots.dir.lock().startup_error(reason),
            None => std::future::pending().await,
        }
    }
}

/// Records and registers boots until the replica is dropped.
pub(crate) async fn run(ticker: Ticker<BootTracker>) {
    let Some(records) = ticker.owner().map(|boot_tracker| boot_tracker.boots.clone()) else { return };
    let mut turns = BootTaskState::default();
    loop {
        tokio::select! {
            () = records.news.notified() => {}
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
        let Some(boot_tracker) = ticker.owner() else { return };
        boot_tracker.maintain_boots(&mut turns).await;
        if boot_tracker.eviction.current().is_some() {
            boot_tracker.write_tombstone().await;
            return;
        }
    }
}

/// State carried between polls.
#[derive(Default)]
struct BootTaskState {
    raised: Option<Timestamp>,
    /// Whether the last write of the `node` file failed.
    failing: bool,
}

impl BootTaskState {
    fn is_due(&mut self, now: Timestamp) -> bool {
        let raised = *self.raised.get_or_insert(now);
        // Keep counting even if the clock was set back.
        now.since(raised).max(raised.since(now)) >= BOOT_INTERVAL
    }
}

/// Records this node's boots and, on the leader, registers those of all members.
pub(crate) struct BootTracker {
    id: NodeId,
    data: DataId,
    view: RaftView,
    publisher: Publisher,
    eviction: Arc<EvictionState>,
    boots: Arc<BootRecords>,
    clock: Arc<dyn Clock>,
    writes: Arc<Writes>,
}

impl BootTracker {
    pub(crate) fn new(handles: &Handles, writes: &Arc<Writes>) -> Arc<Self> {
        Arc::new(Self {
            id: handles.id,
            data: handles.data,
            view: handles.view.clone(),
            publisher: handles.publisher.clone(),
            eviction: handles.eviction.clone(),
            boots: handles.boots.clone(),
            clock: handles.clock.clone(),
            writes: writes.clone(),
        })
    }

    async fn maintain_boots(&self, turns: &mut BootTaskState) {
        let now = self.clock.now();
        let mine = self.publisher.current().state.node_boot(self.id).map(|known| KnownBoot::from(&**known));
        if mine.is_some_and(|mine| self.boots.is_contradicted_by(mine)) {
            self.eviction.evict(EvictionReason::OlderCopy);
        }
        if self.eviction.current().is_some() {
            return;
        }
        let raise = turns.is_due(now);
        let registered = mine.filter(|mine| mine.data == self.data).map(|mine| mine.boot);
        let is_behind = registered.is_some_and(|boot| self.boots.own.load().report.boots.first() != boot);
        if raise || is_behind {
            let boots = self.boots.clone();
            let written = tasks::blocking(move || {
                boots.write(|dir| {
                    registered.map_or(Ok(()), |boot| dir.mark_registered(boot))?;
                    if raise { dir.record_boot() } else { Ok(()) }
                })
            });
            match written.await {
                Ok(Ok(())) => {
                    turns.failing = false;
                    if raise {
                        turns.raised = Some(now);
                    }
                }
                Ok(Err(error)) if !std::mem::replace(&mut turns.failing, true) => {
                    tracing::warn!(error = &error as &dyn std::error::Error, "cannot write the boot counter");
                }
                Ok(Err(_)) | Err(_) => {}
            }
        }
        if self.view.leader() == Some(self.id) {
            self.register_boots().await;
        }
    }

    /// Registers new boots in the replicated state. Failures are retried by the next poll or the next leader.
    async fn register_boots(&self) {
        let members: Vec<NodeId> = self.view.members().into_keys().collect();
        for command in self.boots.pending_commands(&members) {
            let kind = command.kind();
            let decided_at = self.publisher.current().applied_index;
            match self.writes.propose_as_system(command, decided_at, REGISTER_TIMEOUT).await {
                Ok(receipt) if receipt.outcome.is_ok() => tracing::debug!(kind, "boot registered"),
                Ok(_) => tracing::warn!(kind, "a node's boot report contradicts the replicated state"),
                Err(error) => tracing::debug!(kind, %error, "boot not registered yet"),
            }
        }
    }

    /// Writes a tombstone if the eviction reason means that this directory must never be used again.
    async fn write_tombstone(&self) {
        let reason = match self.eviction.current() {
            Some(EvictionReason::OlderCopy) => Tombstone::OlderCopy,
            Some(EvictionReason::Superseded(next_epoch)) => Tombstone::Superseded(next_epoch),
            Some(EvictionReason::Removed | EvictionReason::OtherData) | None => return,
        };
        let boots = self.boots.clone();
        let tombstone = tasks::blocking(move || boots.write(|dir| dir.write_tombstone(reason))).await;
        if !matches!(tombstone, Ok(Ok(()))) {
            tracing::warn!("cannot mark the data directory as permanently unusable");
        }
        self.boots.tombstone.send_replace(Some(reason));
    }
}

#[cfg(test)]
mod tests {
    use super::nonce_from_text;

    #[test]
    fn nonce_text_rejects_sign() {
        assert_eq!(nonce_from_text("000000000000000a"), Some(10));
        assert_eq!(nonce_from_text("+00000000000000a"), None);
    }
}
