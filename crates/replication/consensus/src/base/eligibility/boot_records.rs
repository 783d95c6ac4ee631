//! The boot reports that peer messages carry, and the checks on them.
//!
//! [Rollback detection](crate::protocol::rollback_detection) explains the scheme.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use state::{Boot, Boots, Command, DataId, MarkReverted, NodeBoot, RegisterBoot};
use tokio::sync::{Notify, watch};
use tonic::Status;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use types::NodeId;

use crate::base::data_dir::boot_text::{boots_from_text, boots_to_text, nonce_from_text};
use crate::base::data_dir::node_file::{DataDir, DataDirError};
use crate::base::data_dir::tombstone::Tombstone;
use crate::base::raft::state_machine::Publisher;

/// Metadata key for the sender's data directory ID and boots.
pub(crate) const BOOTS_METADATA: &str = "conclave-boots";
/// Metadata key for what the sender knows about the receiver's data directory.
pub(crate) const KNOWN_METADATA: &str = "conclave-known";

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
pub(crate) struct KnownBoot {
    pub(crate) data: DataId,
    pub(crate) boot: Boot,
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
    pub(crate) dir: Arc<Mutex<DataDir>>,
    own: ArcSwap<OwnReport>,
    publisher: Publisher,
    peer_reports: Mutex<PeerReports>,
    pub(crate) news: Arc<Notify>,
    /// Set after the attempt to write this directory's tombstone, whether or not it succeeded.
    pub(crate) tombstone: watch::Sender<Option<Tombstone>>,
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
                 copy, or its disk lost synced writes. Its messages are rejected from now on; replace it with \
                 `conclave cluster replace-node`");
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

    pub(crate) fn is_contradicted_by(&self, known: KnownBoot) -> bool {
        known.proves_rollback(&self.own.load().report)
    }

    /// Returns what wakes the background task.
    pub(crate) fn waker(&self) -> Arc<Notify> {
        self.news.clone()
    }

    /// Updates the `node` file first, and only then the report sent to peers.
    pub(crate) fn write(
        &self,
        change: impl FnOnce(&mut DataDir) -> Result<(), DataDirError>,
    ) -> Result<(), DataDirError> {
        let mut dir = self.dir.lock();
        change(&mut dir)?;
        if let Some(own) = dir.boots().and_then(|boots| OwnReport::new(dir.id(), boots)) {
            self.own.store(own);
        }
        Ok(())
    }

    /// Returns the commands that the leader should propose to register new reports. Non-members are ignored.
    pub(crate) fn pending_commands(&self, members: &[NodeId]) -> Vec<Command> {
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
