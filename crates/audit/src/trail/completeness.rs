//! Whether this node's copy of the trail is complete: every chain reaches its latest anchor, without a hole.
//!
//! Readers, health checks and the removal of members all rely on this. Replication adds what the anchors cannot show:
//! whether a peer is still supplying the missing records.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::OnceLock;
use std::time::Duration;
use std::{fmt, io};

use tokio::sync::watch;
use types::{NodeId, Timestamp, TrailCopy};

use crate::trail::Unavailable;
use crate::trail::node::NodeTrail;
use crate::trail::repair::Hole;
use crate::verify::chain::{ANCHOR_DELAY, Anchor};

pub(super) const ALL_TIME: RangeInclusive<Timestamp> = Timestamp::ZERO..=Timestamp::from_millis(u64::MAX);
/// How long a reader waits for anchored records. They normally arrive within one replication round.
const COPY_WAIT: Duration = Duration::from_secs(3);

/// Records at the end of another node's chain that this copy lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortfall {
    pub node: NodeId,
    /// An estimate, because a chain can skip sequence numbers.
    pub records: u64,
    pub period: RangeInclusive<Timestamp>,
}

/// A replication round in progress, with the latest anchors at its start.
#[derive(Debug)]
pub struct CopyRound(Vec<Anchor>);

#[derive(Default)]
pub(super) struct Completeness {
    anchors: OnceLock<Box<dyn Fn() -> Vec<Anchor> + Send + Sync>>,
    progress: watch::Sender<Progress>,
}

#[derive(Clone, Debug, Default)]
struct Progress {
    phase: Phase,
    /// Anchors whose records no reachable peer can supply, unless this copy has them.
    settled: Vec<Anchor>,
    drained: BTreeSet<NodeId>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    /// No replication round has ended yet.
    #[default]
    Starting,
    Backlog,
    CaughtUp,
}

impl NodeTrail {
    /// Sets the source of the cluster's anchors, which are sorted by node and sequence number.
    pub fn follow_anchors(&self, anchors: impl Fn() -> Vec<Anchor> + Send + Sync + 'static) {
        self.inner.completeness.anchors.get_or_init(|| Box::new(anchors));
    }

    /// Signals that a replication round starts with these members.
    pub fn begin_copy_round(&self, members: BTreeSet<NodeId>) -> CopyRound {
        self.inner.members.send_replace(Some(members));
        CopyRound(self.latest_anchors())
    }

    /// Signals that a peer has more records than a round normally copies.
    pub fn report_backlog(&self) {
        self.inner.completeness.progress.send_replace(Progress { phase: Phase::Backlog, ..Progress::default() });
    }

    /// Signals that a round has left no backlog, and that the `drained` peers cannot fill any hole either.
    pub fn finish_copy_round(&self, round: CopyRound, drained: BTreeSet<NodeId>) {
        self.inner.completeness.progress.send_replace(Progress { phase: Phase::CaughtUp, settled: round.0, drained });
    }

    /// Waits for a whole replication round. The one in progress does not count, since it may already have polled a peer.
    pub async fn next_copy_round(&self) {
        let mut starts = self.inner.members.subscribe();
        for _ in 0..2 {
            let _never_closed = starts.changed().await;
        }
    }

    /// Returns whether peers may still be supplying old records.
    pub fn is_copying(&self) -> bool {
        self.progress().phase != Phase::CaughtUp
    }

    /// Returns what this copy lacks, apart from the newest records, which the next round will fetch.
    pub fn shortfalls(&self) -> Vec<Shortfall> {
        let progress = self.progress();
        let anchors = if progress.phase == Phase::Backlog { self.latest_anchors() } else { progress.settled };
        anchors.iter().filter_map(|anchor| self.shortfall(anchor)).collect()
    }

    pub fn copy_status(&self) -> TrailCopy {
        let catalog = &self.inner.catalog;
        let anchors = self.latest_anchors();
        let reaches_anchors = !anchors.is_empty() && anchors.iter().all(|anchor| self.shortfall(anchor).is_none());
        TrailCopy {
            records: catalog.archived() + catalog.count_from_entry(0),
            is_complete: reaches_anchors && !self.has_hole_in(&ALL_TIME),
            drained: self.progress().drained,
            expired_before: self.inner.store().map(|store| store.evictions.expired_before()).unwrap_or_default(),
        }
    }

    /// Notes that records had expired before this node could copy them. A peer's claim counts only up to the oldest record
    /// in this copy, so it cannot excuse a later loss. Blocks on disk I/O.
    ///
    /// # Errors
    /// Fails if the trail is not open or cannot be written.
    pub fn adopt_expiry(&self, peer: &TrailCopy) -> io::Result<()> {
        let store = self.inner.require_store().map_err(io::Error::other)?;
        let catalog = &self.inner.catalog;
        let starts = catalog.heads().into_keys().filter_map(|node| catalog.after(node, 0));
        let oldest = starts.map(|(_, first)| first.earliest).min().unwrap_or_default();
        let _alone = store.retention.lock();
        store.evictions.set_expired_before(&store.terms.barrier, peer.expired_before.min(oldest))
    }

    /// Implements [`Trail::covers`](crate::Trail::covers).
    pub(super) async fn wait_for_copies(&self, period: RangeInclusive<Timestamp>) -> Result<bool, Unavailable> {
        let anchors = self.latest_anchors();
        let is_missing = |anchor: &Anchor| self.shortfall(anchor).is_some_and(|it| overlap(&it.period, &period));
        let mut progress = self.inner.completeness.progress.subscribe();
        let settled = progress.wait_for(|now| anchors.iter().all(|it| now.is_settled(it) || !is_missing(it)));
        drop(tokio::time::timeout(COPY_WAIT, settled).await);
        match anchors.iter().any(is_missing) {
            true if self.is_copying() => {
                Err(Unavailable(format!("node {} is still copying the audit trail from its peers", self.node())))
            }
            true => Ok(false),
            false => Ok(!self.has_hole_in(&period)),
        }
    }

    fn progress(&self) -> Progress {
        self.inner.completeness.progress.borrow().clone()
    }

    fn anchors(&self) -> Vec<Anchor> {
        self.inner.completeness.anchors.get().map(|anchors| anchors()).unwrap_or_default()
    }

    fn latest_anchors(&self) -> Vec<Anchor> {
        self.anchors().chunk_by(|one, next| one.node == next.node).filter_map(|chain| chain.last().copied()).collect()
    }

    fn shortfall(&self, &Anchor { node, head: anchored, time }: &Anchor) -> Option<Shortfall> {
        let inner = &self.inner;
        let stored = inner.catalog.head(node).map(|head| head.sequence);
        let evicted = inner.store().and_then(|store| store.evictions.of(node)).map(|span| span.last);
        let has_expired = time < inner.expected_since().plus(ANCHOR_DELAY);
        if node == inner.node || has_expired || stored.max(evicted) >= Some(anchored.sequence) {
            return None;
        }
        let last_run = stored.and_then(|last| inner.catalog.after(node, last - 1));
        let start = last_run.map_or(Timestamp::ZERO, |(_, run)| run.latest.min(time));
        let records = stored.map_or(anchored.min_records(), |last| anchored.sequence - last);
        Some(Shortfall { node, records, period: start..=time })
    }

    fn has_hole_in(&self, period: &RangeInclusive<Timestamp>) -> bool {
        let since = self.inner.expected_since();
        let anchors = self.anchors();
        // A hole before a chain is normal, unless it held records that cannot have expired.
        let missing_start = |hole: &Hole| {
            let (_, first) = self.inner.catalog.after(hole.node, *hole.sequences.end())?;
            let mut required = anchors.iter().filter(|it| it.node == hole.node && it.time >= since.plus(ANCHOR_DELAY));
            let is_young = first.chain_start().is_some_and(|start| start >= since);
            let is_missing = required.any(|it| it.head.sequence < first.first) || is_young && !first.may_begin_chain();
            is_missing.then_some(since..=first.earliest)
        };
        let holes = self.holes();
        let mut holes = holes.iter().filter_map(|hole| self.inner.period_of(hole).or_else(|| missing_start(hole)));
        holes.any(|hole| *hole.start() >= since && overlap(&hole, period))
    }
}

impl Progress {
    fn is_settled(&self, anchor: &Anchor) -> bool {
        self.settled.iter().any(|it| it.node == anchor.node && it.head.sequence >= anchor.head.sequence)
    }
}

impl fmt::Debug for Completeness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.progress.borrow().fmt(f)
    }
}

fn overlap(one: &RangeInclusive<Timestamp>, other: &RangeInclusive<Timestamp>) -> bool {
    one.start() <= other.end() && other.start() <= one.end()
}
