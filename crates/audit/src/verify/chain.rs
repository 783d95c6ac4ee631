//! Audit trail verification: recomputes each hash chain record by record and compares it with the anchors.
//!
//! If an anchor is within the retention period, the record that it refers to must be present. If a restore has recorded
//! the loss of such records, they are reported as a known gap and verification continues after the gap.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use types::{NodeId, Timestamp, TrailChain, TrailFault};

use crate::retention::eviction_log::Evicted;
use crate::store::catalog::Catalog;
use crate::store::files::{ARCHIVE, RETAINED, Reader, Store};
use crate::store::run::{Head, Run, frames};
use crate::verify::gaps::{KNOWN_GAP, KnownGap, KnownGaps};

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

/// The records that a trail must have.
pub(crate) struct Expected<'a> {
    /// The node that owns the trail.
    pub(crate) this: NodeId,
    pub(crate) anchors: &'a [Anchor],
    /// Records before this time have expired.
    pub(crate) cutoff: Timestamp,
    /// Returns whether it is acceptable that another node's anchored record has not been copied yet.
    pub(crate) may_lag: &'a dyn Fn(&Anchor) -> bool,
}

/// A callback that receives each run during verification.
pub(crate) type Extract<'a> = &'a mut dyn FnMut(&Run) -> io::Result<()>;

/// Returns the start of the retention period.
pub(crate) fn cutoff(now: Timestamp, days: u32) -> Timestamp {
    Timestamp::from_millis(now.as_millis().saturating_sub(u64::from(days) * DAY_MS))
}

/// Verifies all chains and returns the results, sorted by node. A chain with gaps is returned in parts, and each part
/// includes the gap that follows it.
///
/// # Errors
/// Propagates errors from `extract`.
pub(crate) fn verify(
    store: &Store,
    catalog: &Catalog,
    expected: &Expected<'_>,
    extract: Extract<'_>,
) -> io::Result<Vec<TrailChain>> {
    let anchored = expected.anchors.iter().map(|anchor| anchor.node);
    let mut nodes: BTreeSet<NodeId> =
        catalog.heads().into_keys().chain(store.evictions.nodes()).chain(anchored).collect();
    let (mut chains, mut gaps, mut verified) = (Vec::new(), KnownGaps::default(), BTreeMap::new());
    // Start with the highest node ID, because a restored node records the gaps in the chains of earlier nodes.
    while let Some(node) = nodes.pop_last() {
        verified.insert(node, gaps.of(node).len());
        let mut chain = Chain::new(node, expected, gaps.of(node), store.evictions.of(node));
        let result = chain.verify_chain(store, catalog, &mut |run| {
            gaps.read(run);
            extract(run)
        })?;
        chains.extend(chain.finish(result.err()));
        nodes.extend(gaps.nodes().filter(|earlier| *earlier < node));
    }
    // A recovered node can have a lower ID than the nodes whose gaps it records, so verify those chains again.
    for node in gaps.nodes().filter(|node| verified.get(node) != Some(&gaps.of(*node).len())) {
        let mut chain = Chain::new(node, expected, gaps.of(node), store.evictions.of(node));
        let result = chain.verify_chain(store, catalog, &mut |_| Ok(()))?;
        chains.retain(|earlier| earlier.node != node);
        chains.extend(chain.finish(result.err()));
    }
    let of_files = |what| {
        let fault = Some(TrailFault { sequence: 0, after: Timestamp::ZERO, what });
        TrailChain { node: expected.this, first: 0, last: 0, anchors: 0, fault }
    };
    chains.extend(unreadable_files(store).into_iter().map(of_files));
    chains.sort_by_key(|chain| chain.node);
    Ok(chains)
}

/// Describes the files that were skipped when the trail was opened.
fn unreadable_files(store: &Store) -> Vec<String> {
    let retained = store.retained();
    let archived = store.archive.unreadable().into_iter().map(|name| format!("{ARCHIVE}/{name}"));
    let files = archived.chain(retained.damaged.iter().map(|name| format!("{RETAINED}/{name}")));
    let evictions = store.evictions.is_damaged.then(|| "the list of evicted records is damaged".to_owned());
    files.map(|file| format!("the file {file} cannot be read")).chain(evictions).collect()
}

struct Chain<'a> {
    node: NodeId,
    expected: &'a Expected<'a>,
    anchors: BTreeMap<u64, Anchor>,
    gaps: Vec<KnownGap>,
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

impl<'a> Chain<'a> {
    fn new(node: NodeId, expected: &'a Expected<'a>, gaps: Vec<KnownGap>, evicted: Option<Evicted>) -> Self {
        let own = expected.anchors.iter().filter(|anchor| anchor.node == node);
        let anchors = own.map(|anchor| (anchor.head.sequence, *anchor)).collect();
        let (parts, latest) = (Vec::new(), Timestamp::ZERO);
        Self { node, expected, anchors, gaps, evicted, parts, head: None, first: 0, anchored: (0, 0), latest }
    }

    fn last(&self) -> u64 {
        self.head.map_or(0, |head| head.sequence)
    }

    fn fault(&self, sequence: u64, what: impl Into<String>) -> TrailFault {
        TrailFault { sequence, after: self.latest, what: what.into() }
    }

    fn verify_chain(
        &mut self,
        store: &Store,
        catalog: &Catalog,
        extract: Extract<'_>,
    ) -> io::Result<Result<(), TrailFault>> {
        let mut reader = Reader::new(store);
        loop {
            let last = self.last();
            let run = match reader.after(catalog, self.node, last) {
                Ok(Some(run)) => run,
                Ok(None) => return Ok(self.check_end()),
                Err(error) => {
                    tracing::error!(%error, node = %self.node, after = last, "cannot read audit records during verification");
                    return Ok(Err(self.fault(last + 1, "the records cannot be read")));
                }
            };
            extract(&run)?;
            if let Err(fault) = self.verify_run(&run) {
                return Ok(Err(fault));
            }
        }
    }

    /// Verifies the next run.
    fn verify_run(&mut self, run: &Run) -> Result<(), TrailFault> {
        // Archiving can merge runs during verification, so this one may start with records that were already checked.
        let (mut before, mut frames) = (run.before(), frames(run.frame_bytes()));
        while before.sequence < self.last()
            && let Some(frame) = frames.next()
        {
            before = before.after(frame);
        }
        match self.head {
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
                let fault = match self.gap_over(head.sequence + 1, Some(before.sequence)) {
                    Some(gap) => self.known_gap_fault(gap, &format!("records up to {} are lost", before.sequence)),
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
        (self.head, self.latest) = (Some(head), run.facts.latest);
        Ok(())
    }

    /// Reports missing records before the first stored record.
    fn check_start(&mut self, run: &Run) {
        let first = run.facts.first;
        let anchored = self.required().find(|anchor| anchor.head.sequence < first).map(|anchor| anchor.head.sequence);
        let fault = match (self.gap_over(anchored.unwrap_or(1), Some(first - 1)), anchored) {
            (Some(gap), _) if gap.range.last.is_some() || anchored.is_some() => {
                self.known_gap_fault(gap, &format!("records before {first} are lost"))
            }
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
        if let Some(gap) = self.gap_over(last + 1, None) {
            let lost = if last == 0 { "all records are lost" } else { "any later records are lost" };
            // An eviction takes precedence over a known gap in the report.
            return self.known_gap_fault(gap, lost).filter(|_| self.evicted.is_none()).map_or(Ok(()), Err);
        }
        let is_missing = if self.node == self.expected.this {
            self.anchors.keys().next_back().is_some_and(|anchored| *anchored > last)
        } else {
            // A gap at the end of a chain marks where the restored records end, as an anchor would.
            let is_cut_short = last > 0 && self.gaps.iter().any(|gap| gap.range.last.is_none());
            is_cut_short
                || self.required().any(|anchor| anchor.head.sequence > last && !(self.expected.may_lag)(anchor))
        };
        match is_missing {
            true if last == 0 => Err(self.fault(1, "the node has an anchor, but all its records are missing")),
            true => Err(self.fault(last + 1, "records are missing at the end")),
            false => Ok(()),
        }
    }

    /// Returns the anchors whose records cannot have expired or been evicted.
    fn required(&self) -> impl Iterator<Item = &Anchor> {
        let cutoff = self.expected.cutoff;
        let has_expired = move |anchor: &Anchor| cutoff > Timestamp::ZERO && anchor.time < cutoff.plus(ANCHOR_DELAY);
        let is_evicted = |anchor: &Anchor| self.is_evicted(anchor.head.sequence, anchor.head.sequence);
        self.anchors.values().filter(move |anchor| !has_expired(anchor) && !is_evicted(anchor))
    }

    fn is_evicted(&self, first: u64, last: u64) -> bool {
        self.evicted.is_some_and(|span| span.first <= first && first <= last && last <= span.last)
    }

    /// Returns the earliest known gap that covers the whole range. If `last` is `None`, the range includes all later
    /// records.
    fn gap_over(&self, first: u64, last: Option<u64>) -> Option<KnownGap> {
        let end = |last: Option<u64>| last.unwrap_or(u64::MAX);
        let covering = self.gaps.iter().filter(|gap| gap.range.first <= first && end(last) <= end(gap.range.last));
        covering.min_by_key(|gap| gap.recorded).copied()
    }

    /// Describes a known gap, unless its records would have expired by now.
    fn known_gap_fault(&self, gap: KnownGap, lost: &str) -> Option<TrailFault> {
        let restored =
            jiff::Timestamp::from_second((gap.recorded.as_millis() / 1_000).cast_signed()).unwrap_or_default();
        let what = format!("{KNOWN_GAP}{lost}, as recorded by the restore or recovery of {restored}");
        (gap.recorded >= self.expected.cutoff).then(|| self.fault(self.last() + 1, what))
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

    fn finish(mut self, fault: Option<TrailFault>) -> Vec<TrailChain> {
        // Tampering takes precedence over an eviction in the report.
        self.end_part(fault.or_else(|| self.evicted.map(eviction)));
        if self.parts.is_empty() && self.node == self.expected.this {
            self.push_part(None);
        }
        self.parts
    }
}

/// Reports the records that a chain has lost before the end of the retention period.
fn eviction(Evicted { first, last, records, earliest_ms, .. }: Evicted) -> TrailFault {
    let what = format!(
        "the trail was full, and {records} records up to record {last} were evicted before the end of the retention \
         period; the remaining chain is intact. Raise max_bytes in [audit]"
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
        let expected = Expected { this: NodeId(1), anchors: &[], cutoff: Timestamp::ZERO, may_lag: &|_| false };
        for (merged, is_intact) in [(["a", "b", "c"], true), (["a", "x", "c"], false)] {
            let mut chain = Chain::new(NodeId(1), &expected, Vec::new(), None);
            chain.verify_run(&run(&["a", "b"])).unwrap();
            assert_eq!(chain.verify_run(&run(&merged)).is_ok(), is_intact);
            assert_eq!(chain.last(), if is_intact { 3 } else { 2 });
        }
    }
}
