//! Audit trail verification: recomputes each hash chain record by record and compares it with the anchors.
//!
//! If an anchor is within the retention period, the record that it refers to must be present. If the loss of such
//! records was declared, they are reported as a known gap and verification continues after the gap.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use types::{NodeId, Timestamp, TrailChain, TrailFault};

use crate::gaps::{GapCause, KNOWN_GAP, date};
use crate::store::catalog::Catalog;
use crate::store::eviction_log::Evicted;
use crate::store::files::{Reader, Store};
use crate::store::run::{Head, Run, frames};
use crate::verify::chain_status::{ChainStatus, Evidence, Tail};

/// Maximum delay between a record and its anchor. The record therefore expires up to this much earlier than the anchor.
const ANCHOR_DELAY: Duration = Duration::from_hours(1);
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// A chain head stored outside the node's own audit files, as evidence against tampering.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Anchor {
    pub node: NodeId,
    pub head: Head,
    /// When this was the head of the chain.
    pub time: Timestamp,
}

impl Anchor {
    pub(crate) fn may_have_expired(&self, cutoff: Timestamp) -> bool {
        cutoff > Timestamp::ZERO && self.time < cutoff.plus(ANCHOR_DELAY)
    }
}

/// The records that a trail must have.
#[derive(Clone, Debug)]
pub(crate) struct Expected {
    /// The node that owns the trail.
    pub(crate) this: NodeId,
    pub(crate) members: BTreeSet<NodeId>,
    pub(crate) anchors: Vec<Anchor>,
    /// Records before this time have expired.
    pub(crate) cutoff: Timestamp,
    /// The start of the period to verify.
    pub(crate) since: Timestamp,
    /// False for an offline copy, whose own account of what has expired is not trusted.
    pub(crate) is_live: bool,
    /// For each node whose newest records may not have been copied yet, the time from which its anchors are optional.
    pub(crate) may_lag: BTreeMap<NodeId, Timestamp>,
}

impl Expected {
    pub(super) fn evidence<'a>(&'a self, store: &'a Store, catalog: &'a Catalog) -> Evidence<'a> {
        Evidence { store, catalog, anchors: &self.anchors, members: self.members.clone(), cutoff: self.cutoff }
    }

    /// Returns how much of a chain to skip. The last run before the period is verified too. If it leads to an anchor,
    /// its times are genuine, so records cannot escape verification by being backdated.
    pub(super) fn skipped(&self, catalog: &Catalog, node: NodeId) -> u64 {
        let runs = std::iter::successors(catalog.after(node, 0), |(_, run)| catalog.after(node, run.last()));
        runs.take_while(|(_, run)| run.latest < self.since).last().map_or(0, |(_, run)| run.first - 1)
    }

    fn may_lag(&self, anchor: &Anchor) -> bool {
        self.may_lag.get(&anchor.node).is_some_and(|from| anchor.time >= *from)
    }
}

/// Returns the start of the retention period.
pub(crate) fn cutoff(now: Timestamp, days: u32) -> Timestamp {
    Timestamp::from_millis(now.as_millis().saturating_sub(u64::from(days) * DAY_MS))
}

/// The verification of one node's chain.
#[derive(Debug)]
pub(super) struct Chain {
    pub(super) node: NodeId,
    expected: Expected,
    /// Records up to this sequence number are older than the verified period, and are not read.
    skipped: u64,
    anchors: BTreeMap<u64, Anchor>,
    status: ChainStatus,
    evicted: Option<Evicted>,
    /// The parts before the current one.
    parts: Vec<TrailChain>,
    head: Option<Head>,
    first: u64,
    /// Number of matched anchors in the current part, and the sequence number of the last matched anchor.
    anchored: (u64, u64),
    /// Time of the last record.
    latest: Timestamp,
}

impl Chain {
    pub(super) fn new(node: NodeId, expected: &Expected, status: ChainStatus, skipped: u64) -> Self {
        let own = expected.anchors.iter().filter(|anchor| anchor.node == node && anchor.time >= expected.since);
        Self {
            node,
            expected: expected.clone(),
            skipped,
            anchors: own.map(|anchor| (anchor.head.sequence, *anchor)).collect(),
            status,
            evicted: None,
            parts: Vec::new(),
            head: None,
            first: 0,
            anchored: (0, 0),
            latest: Timestamp::ZERO,
        }
    }

    fn last(&self) -> u64 {
        self.head.map_or(0, |head| head.sequence)
    }

    fn fault(&self, sequence: u64, what: impl Into<String>) -> TrailFault {
        TrailFault { sequence, after: self.latest, what: what.into() }
    }

    /// Verifies the next run and passes it to `visit`. Returns the results once the chain has ended or failed: one for each
    /// contiguous part, including the gap that follows it.
    pub(super) fn advance(
        &mut self,
        reader: &mut Reader<'_>,
        store: &Store,
        catalog: &Catalog,
        visit: impl FnOnce(&Run) -> io::Result<()>,
    ) -> io::Result<Option<Vec<TrailChain>>> {
        let last = self.last().max(self.skipped);
        let read = reader.after(catalog, self.node, last);
        // Retention continues meanwhile, and notes what it deletes beforehand.
        self.evicted = store.evictions.of(self.node);
        if self.expected.is_live {
            self.expected.cutoff = self.expected.cutoff.max(store.evictions.expired_before());
        }
        let fault = match read {
            Ok(Some(run)) => {
                visit(&run)?;
                let Err(fault) = self.verify_run(&run) else { return Ok(None) };
                Some(fault)
            }
            Ok(None) => self.check_end().err(),
            Err(error) => {
                tracing::error!(%error, node = %self.node, after = last, "cannot read audit records during verification");
                Some(self.fault(last + 1, "the records cannot be read"))
            }
        };
        Ok(Some(self.finish(fault)))
    }

    /// Verifies the next run.
    fn verify_run(&mut self, run: &Run) -> Result<(), TrailFault> {
        // Archiving can merge runs during verification, so this one may start with records that were already checked.
        let mut before = run.before();
        let mut frames = frames(run.frame_bytes());
        while before.sequence < self.last()
            && let Some(frame) = frames.next()
        {
            before = before.after(frame);
        }
        match self.head {
            None if self.skipped > 0 => self.first = run.facts.first,
            None => self.check_start(run),
            Some(head) if head == before => {}
            Some(head) if head.sequence == before.sequence => {
                return Err(self.fault(head.sequence + 1, "the record's hash does not chain to the previous record"));
            }
            // Continue after a gap, so that it cannot hide later tampering.
            Some(head) if self.is_evicted(head.sequence + 1, before.sequence) => {}
            // Records that a peer has supplied are deleted later than their neighbors. Once expired, they do not count.
            Some(_) if self.latest < self.expected.cutoff => {
                self.head = None;
                self.check_start(run);
            }
            Some(head) => {
                let fault = match self.status.excuse(head.sequence + 1, before.sequence) {
                    Some(gap) => self.known_gap_fault(
                        gap.cause,
                        run.facts.earliest,
                        &format!("records up to {} are lost", before.sequence),
                    ),
                    None => Some(self.fault(head.sequence + 1, "records are missing")),
                };
                self.end_part(fault);
                self.first = run.facts.first;
            }
        }
        let mut head = before;
        for frame in frames {
            head = head.after(frame);
            self.compare(head)?;
        }
        self.head = Some(head);
        self.latest = run.facts.latest;
        Ok(())
    }

    /// Reports missing records before the first stored record.
    fn check_start(&mut self, run: &Run) {
        let first = run.facts.first;
        let anchored = self.required().find(|anchor| anchor.head.sequence < first).map(|anchor| anchor.head.sequence);
        let fault = match (self.status.excuse(anchored.unwrap_or(1), first - 1), anchored) {
            // A later restore may have imported the records that an earlier one omitted.
            (Some(gap), _) if gap.is_bounded && !run.before().begins_chain() || anchored.is_some() => self
                .known_gap_fault(
                    gap.cause,
                    run.facts.earliest,
                    &format!("records before {first} are lost or only in a backup"),
                ),
            (_, Some(anchored)) => Some(self.fault(anchored, "anchored records are missing at the start")),
            (_, None) => self.lacks_start(run).then(|| self.fault(first - 1, "records are missing at the start")),
        };
        self.end_part(fault);
        self.first = first;
    }

    /// Returns whether this node's chain has lost its first records, although it is too young for any to have expired.
    /// Anchors miss such a loss, because only the last one of each day is kept.
    fn lacks_start(&self, oldest: &Run) -> bool {
        let is_young = oldest.facts.chain_start().is_some_and(|start| start > self.expected.cutoff);
        self.node == self.expected.this && is_young && self.evicted.is_none() && !oldest.before().begins_chain()
    }

    /// Reports missing records after the last stored record.
    fn check_end(&self) -> Result<(), TrailFault> {
        let last = self.last();
        let tail = self.status.tail();
        if let Tail::Lost(cause, period) = &tail {
            let lost =
                if last == 0 { "all records are lost or only in a backup" } else { "later records may be missing" };
            return self.known_gap_fault(*cause, *period.end(), lost).map_or(Ok(()), Err);
        }
        let is_missing = if self.node == self.expected.this {
            self.anchors.keys().next_back().is_some_and(|anchored| *anchored > last)
        } else {
            // A declaration marks where the chain had got to, as an anchor would.
            let is_cut_short = matches!(tail, Tail::CutShort(time) if time >= self.expected.since)
                && self.status.declared() > Some(last);
            is_cut_short || self.required().any(|anchor| anchor.head.sequence > last && !self.expected.may_lag(anchor))
        };
        match is_missing {
            true if last == 0 => Err(self.fault(1, "the node has an anchor, but all its records are missing")),
            true => Err(self.fault(last + 1, "records are missing at the end")),
            false => Ok(()),
        }
    }

    /// Returns the anchors whose records cannot have expired or been evicted.
    fn required(&self) -> impl Iterator<Item = &Anchor> {
        let is_evicted = |anchor: &Anchor| self.is_evicted(anchor.head.sequence, anchor.head.sequence);
        self.anchors
            .values()
            .filter(move |anchor| !anchor.may_have_expired(self.expected.cutoff) && !is_evicted(anchor))
    }

    fn is_evicted(&self, first: u64, last: u64) -> bool {
        self.evicted.is_some_and(|span| span.first <= first && first <= last && last <= span.last)
    }

    /// Describes a known gap, unless it ends before the verified period.
    fn known_gap_fault(&self, cause: GapCause, end: Timestamp, lost: &str) -> Option<TrailFault> {
        let what = format!("{KNOWN_GAP}{lost}, because {}. The gap ends at {}", cause.explanation(), date(end));
        (end >= self.expected.cutoff.max(self.expected.since)).then(|| self.fault(self.last() + 1, what))
    }

    /// Compares a head with its anchor, if there is one.
    fn compare(&mut self, head: Head) -> Result<(), TrailFault> {
        let Some(anchor) = self.anchors.get(&head.sequence) else { return Ok(()) };
        if anchor.head != head {
            let first = self.anchored.1.max(self.first.saturating_sub(1)) + 1;
            return Err(self.fault(first, "a record at or after this one does not match its anchor"));
        }
        self.anchored = (self.anchored.0 + 1, head.sequence);
        Ok(())
    }

    /// Closes the current part. A part with no records and no fault is dropped.
    fn end_part(&mut self, fault: Option<TrailFault>) {
        if self.head.is_some() || fault.is_some() {
            self.push_part(fault);
        }
    }

    fn push_part(&mut self, fault: Option<TrailFault>) {
        let anchors = std::mem::take(&mut self.anchored.0);
        self.parts.push(TrailChain { node: self.node, first: self.first, last: self.last(), anchors, fault });
    }

    fn finish(&mut self, fault: Option<TrailFault>) -> Vec<TrailChain> {
        let evicted = self.evicted.filter(|span| span.latest_ms >= self.expected.since.as_millis());
        // Tampering takes precedence over an eviction in the report.
        self.end_part(fault.or_else(|| evicted.map(eviction)));
        if self.parts.is_empty() && self.node == self.expected.this {
            self.push_part(None);
        }
        std::mem::take(&mut self.parts)
    }
}

/// Reports the records that a chain has lost before the end of the retention period.
fn eviction(Evicted { first, last, records, earliest_ms, .. }: Evicted) -> TrailFault {
    // The number is unknown if a peer evicted them before this node joined.
    let records = if records == 0 { "some".to_owned() } else { records.to_string() };
    let what = format!(
        "{KNOWN_GAP}the trail was full, and {records} records up to record {last} were evicted before the end of the \
         retention period. Enlarge the disk, or raise audit.max_bytes"
    );
    TrailFault { sequence: first, after: Timestamp::from_millis(earliest_ms), what }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::run::push_record;
    use crate::{Kind, Record};

    fn run(actions: &[&str]) -> Run {
        let mut frames = Vec::new();
        for action in actions {
            push_record(&mut frames, &Record::new(Timestamp::ZERO, Kind::Call, (*action).to_owned()));
        }
        Run::parse(NodeId(1), 1, Run::bytes_of(Head::before_first(1), &frames)).unwrap()
    }

    #[test]
    fn concurrent_archiving_cannot_hide_changes() {
        let expected = Expected {
            this: NodeId(1),
            members: BTreeSet::new(),
            anchors: Vec::new(),
            cutoff: Timestamp::ZERO,
            since: Timestamp::ZERO,
            is_live: false,
            may_lag: BTreeMap::new(),
        };
        for (merged, is_intact) in [(["a", "b", "c"], true), (["a", "x", "c"], false)] {
            let mut chain = Chain::new(NodeId(1), &expected, ChainStatus::default(), 0);
            chain.verify_run(&run(&["a", "b"])).unwrap();
            assert_eq!(chain.verify_run(&run(&merged)).is_ok(), is_intact);
            assert_eq!(chain.last(), if is_intact { 3 } else { 2 });
        }
    }
}
