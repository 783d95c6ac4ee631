//! The progress of replication, which tells a reader whether to wait for missing records, to fail, or to report a gap.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fmt, io};

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};
use types::{AccountId, NodeId, Timestamp, TrailCopy};

use crate::gaps::{Gap, GapCause};
use crate::trail::node::NodeTrail;
use crate::trail::read::unreadable;
use crate::unavailable::Unavailable;
use crate::verify::chain::Anchor;
use crate::write::group_commit::LINGER;

pub(super) const ALL_TIME: RangeInclusive<Timestamp> = Timestamp::ZERO..=Timestamp::from_millis(u64::MAX);
/// How long a reader waits for anchored records. They normally arrive within one replication round.
const COPY_WAIT: Duration = Duration::from_secs(3);
/// How long a reader waits for a round that polls the peers for their newest records.
const POLL_WAIT: Duration = Duration::from_secs(2);
/// How long after a response its record is normally durable, so that a poll returns it.
const RECORD_DELAY: Duration = LINGER.saturating_add(Duration::from_millis(20));
/// How much older than a poll a record can be without being in its response, since it must be durable first.
const WRITE_DELAY_MS: u64 = 2_000;

/// A replication round in progress.
#[derive(Debug)]
pub struct CopyRound {
    began: Timestamp,
    started: Instant,
    anchors: Arc<[Anchor]>,
}

#[derive(Default)]
pub(super) struct Completeness {
    anchors: OnceLock<Box<dyn Fn() -> Vec<Anchor> + Send + Sync>>,
    progress: watch::Sender<Progress>,
    /// The cluster's members, published at the start of each replication round. `None` before the first round.
    members: watch::Sender<Option<BTreeSet<NodeId>>>,
    /// Changes when a reader is waiting for the next round.
    round_requests: watch::Sender<()>,
    scanning: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Progress {
    phase: Phase,
    /// Anchors whose records no reachable peer can supply, unless this copy has them.
    settled: Arc<[Anchor]>,
    drained: BTreeSet<NodeId>,
    /// When the last finished round started.
    polled: Option<Instant>,
    /// That round has copied the records up to this time, or found their node silent.
    polled_until: Option<Timestamp>,
    pub(super) contacts: BTreeMap<NodeId, Contact>,
    /// The nodes that have just left, and the number of reviews since.
    pub(super) departed: BTreeMap<NodeId, u32>,
}

/// What polling a peer has shown about its newest records.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Contact {
    pub(super) copied_until: Option<Timestamp>,
    pub(super) silent_since: Option<Timestamp>,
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
        // A joining node replays removals that it has not witnessed.
        let before = self.inner.completeness.members().filter(|before| before.contains(&self.node()));
        before.unwrap_or_default().difference(&members).for_each(|node| self.report_departure(*node));
        self.inner.completeness.members.send_replace(Some(members));
        CopyRound { began: (self.inner.options.now)(), started: Instant::now(), anchors: self.anchors().into() }
    }

    /// Returns a receiver that changes when a round should start early. While it exists, readers wait for such rounds.
    pub fn round_requests(&self) -> watch::Receiver<()> {
        self.inner.completeness.round_requests.subscribe()
    }

    /// Signals that a node has left the cluster, and may have taken records with it.
    pub fn report_departure(&self, node: NodeId) {
        self.inner.completeness.progress.send_modify(|progress| {
            progress.departed.insert(node, 0);
            progress.contacts.entry(node).or_default().silent_since = Some((self.inner.options.now)());
        });
    }

    /// Forgets the departures that have been reviewed more than `limit` times.
    pub(super) fn count_review(&self, limit: u32) {
        self.inner.completeness.progress.send_modify(|Progress { departed, contacts, .. }| {
            for reviews in departed.values_mut() {
                *reviews += 1;
            }
            for (node, _) in departed.extract_if(.., |_, reviews| *reviews > limit) {
                contacts.remove(&node);
            }
        });
    }

    /// Signals that a peer has more records than a round normally copies.
    pub fn report_backlog(&self) {
        self.inner.completeness.progress.send_modify(|progress| {
            progress.phase = Phase::Backlog;
            progress.settled = Arc::default();
            progress.drained.clear();
        });
    }

    /// Signals that a round has copied the records of the `responsive` peers, and that the `drained` ones cannot fill any
    /// hole either.
    pub fn finish_copy_round(&self, round: CopyRound, responsive: &BTreeSet<NodeId>, drained: BTreeSet<NodeId>) {
        let copied_until = Some(Timestamp::from_millis(round.began.as_millis().saturating_sub(WRITE_DELAY_MS)));
        let members = self.inner.known_members();
        self.inner.completeness.progress.send_modify(|progress| {
            progress.phase = Phase::CaughtUp;
            progress.settled = round.anchors;
            progress.drained = drained;
            progress.polled = Some(round.started);
            progress.polled_until = copied_until;
            for member in members {
                let contact = progress.contacts.entry(member).or_default();
                if responsive.contains(&member) {
                    *contact = Contact { copied_until, silent_since: None };
                } else {
                    contact.silent_since.get_or_insert_with(self.inner.options.now);
                }
            }
        });
    }

    /// Waits for a whole replication round. The one in progress does not count, since it may already have polled a peer.
    pub async fn next_copy_round(&self) {
        let mut starts = self.inner.completeness.members.subscribe();
        for _ in 0..2 {
            let _never_closed = starts.changed().await;
        }
    }

    /// Returns whether peers may still be supplying old records.
    pub fn is_copying(&self) -> bool {
        self.progress().phase != Phase::CaughtUp
    }

    /// Returns the gaps of all accounts without blocking, apart from the records that the next round will fetch.
    pub fn current_gaps(&self) -> Vec<Gap> {
        let progress = self.progress();
        match progress.phase {
            Phase::Starting => Vec::new(),
            Phase::Backlog => self.list_gaps(&self.anchors(), None),
            Phase::CaughtUp => self.list_gaps(&progress.settled, None),
        }
    }

    pub fn copy_status(&self) -> TrailCopy {
        let Some(store) = self.inner.store() else { return TrailCopy::default() };
        let catalog = &self.inner.catalog;
        let anchors = self.anchors();
        let may_be_supplied = |gap: &Gap| !matches!(gap.cause, GapCause::Eviction | GapCause::Unreachable);
        TrailCopy {
            records: catalog.archived() + catalog.count_from_entry(0),
            is_complete: !anchors.is_empty() && !self.list_gaps(&anchors, None).iter().any(may_be_supplied),
            drained: self.progress().drained,
            expired_before: store.evictions.expired_before(),
            evictions: store.evictions.encode_for_peers(),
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

    /// Implements [`Trail::gaps`](crate::Trail::gaps).
    pub(super) async fn wait_for_copies(
        &self,
        account: Option<AccountId>,
        period: RangeInclusive<Timestamp>,
    ) -> Result<Vec<Gap>, Unavailable> {
        let anchors = self.anchors();
        let deadline = Instant::now() + COPY_WAIT;
        let is_polled = self.poll_peers(*period.end()).await;
        let mut updates = self.inner.completeness.progress.subscribe();
        let mut gaps = loop {
            let progress = updates.borrow_and_update().clone();
            self.scan_declarations().await?;
            let mut gaps = self.list_gaps(&anchors, account);
            gaps.retain(|gap| gap.overlaps(&period));
            let may_change = |gap: &Gap| {
                let is_unsettled =
                    anchors.iter().rfind(|it| it.node == gap.node).is_some_and(|it| !progress.is_settled(it));
                gap.cause == GapCause::Uncopied && is_unsettled || progress.is_undecided(gap)
            };
            if !gaps.iter().any(may_change) || timeout_at(deadline, updates.changed()).await.is_err() {
                break gaps;
            }
        };
        if self.is_copying() && gaps.iter().any(|gap| gap.cause == GapCause::Uncopied) {
            return Err(Unavailable(format!("node {} is still copying the audit trail from its peers", self.node())));
        }
        if !is_polled {
            let mut unpolled = self.unpolled_gaps();
            unpolled.retain(|gap| gap.overlaps(&period));
            gaps.append(&mut unpolled);
        }
        Ok(gaps)
    }

    /// Waits until each peer has supplied its records up to `until` or the present, or has been found silent. An earlier
    /// round does not show that: a peer may have served a request since, and then crashed. Returns false on a timeout.
    async fn poll_peers(&self, until: Timestamp) -> bool {
        let Completeness { progress, round_requests, members, .. } = &self.inner.completeness;
        let is_alone = members.borrow().as_ref().is_some_and(|members| members.len() == 1);
        if is_alone || round_requests.is_closed() || progress.borrow().polled_until >= Some(until) {
            return true;
        }
        let earliest = Instant::now() + RECORD_DELAY;
        sleep_until(earliest).await;
        // The time that a departed node has for its last records is counted in rounds.
        if progress.borrow().departed.is_empty() {
            round_requests.send_replace(());
        }
        let mut updates = progress.subscribe();
        timeout_at(earliest + POLL_WAIT, updates.wait_for(|progress| progress.polled >= Some(earliest))).await.is_ok()
    }

    /// Returns the period since the last successful poll of each peer that is not yet known to be silent.
    fn unpolled_gaps(&self) -> Vec<Gap> {
        let now = (self.inner.options.now)();
        let contacts = self.progress().contacts;
        let mut gaps = Vec::new();
        for node in self.inner.known_members().into_iter().filter(|node| *node != self.node()) {
            let contact = contacts.get(&node).copied().unwrap_or_default();
            if contact.silent_since.is_none() {
                let stored = self.inner.catalog.last_run(node).map(|run| run.latest);
                let start = stored.max(contact.copied_until).unwrap_or_else(|| self.inner.expected_since());
                gaps.push(Gap { node, period: start.min(now)..=now, cause: GapCause::Unreachable });
            }
        }
        gaps
    }

    /// Reads the declarations that have been stored since the last call.
    pub(super) async fn scan_declarations(&self) -> Result<(), Unavailable> {
        // Readers wait here instead of each occupying a thread.
        let turn = Arc::clone(&self.inner.completeness.scanning).lock_owned().await;
        let inner = Arc::clone(&self.inner);
        let scanned = tasks::blocking(move || {
            let _turn = turn;
            inner.require_store()?.scan_declarations(&inner.catalog).map_err(|error| unreadable(&error))
        });
        scanned.await.unwrap_or_else(|_| Err(Unavailable("the search was aborted".to_owned())))
    }

    pub(super) fn progress(&self) -> Progress {
        self.inner.completeness.progress.borrow().clone()
    }

    pub(super) fn anchors(&self) -> Vec<Anchor> {
        self.inner.completeness.anchors.get().map(|anchors| anchors()).unwrap_or_default()
    }
}

impl Progress {
    /// Returns whether a gap belongs to a node that has just left, so that a declaration is about to follow.
    pub(super) fn is_undecided(&self, gap: &Gap) -> bool {
        matches!(gap.cause, GapCause::Uncopied | GapCause::Unreachable) && self.departed.contains_key(&gap.node)
    }

    pub(super) fn is_settled(&self, anchor: &Anchor) -> bool {
        self.settled.iter().any(|it| it.node == anchor.node && it.head.sequence >= anchor.head.sequence)
    }
}

impl Completeness {
    /// Returns the members as of the last replication round, or `None` before the first one.
    pub(super) fn members(&self) -> Option<BTreeSet<NodeId>> {
        self.members.borrow().clone()
    }
}

impl fmt::Debug for Completeness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.progress.borrow().fmt(f)
    }
}
