//! The in-memory catalog of runs: their locations on disk, sequence numbers and time ranges.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included};
use std::ops::RangeInclusive;
use std::time::Duration;

use parking_lot::Mutex;
use types::{NodeId, Timestamp};

use crate::store::run::{Head, RunSummary};

/// Number of runs that a search fetches from the catalog at a time.
const SCAN_BATCH_RUNS: usize = 64;

/// Index of an entry in the log.
pub(crate) type Index = u64;

/// The location of a run on disk. Archive slots sort before log slots because they are older.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Slot {
    Block { file: u32, block: u32 },
    Entry(Index),
}

impl Slot {
    /// Returns the file and block numbers if the run is archived.
    pub(crate) const fn block(self) -> Option<(u32, u32)> {
        match self {
            Self::Block { file, block } => Some((file, block)),
            Self::Entry(_) => None,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Catalog {
    content: Mutex<Content>,
}

#[derive(Debug, Default)]
struct Content {
    runs: BTreeMap<Slot, RunSummary>,
    /// Index by the time of each run's latest record.
    by_time: BTreeSet<(Timestamp, Slot)>,
    /// An upper bound on the time between a run's earliest and latest record.
    longest_span: Duration,
    /// Index by node and first sequence number.
    by_position: BTreeMap<(NodeId, u64), Slot>,
    /// The head of each node's chain.
    heads: BTreeMap<NodeId, Head>,
    /// The cached result of [`Catalog::holes`].
    holes: Option<Vec<(NodeId, RangeInclusive<u64>)>>,
}

impl Content {
    fn insert(&mut self, slot: Slot, facts: RunSummary) {
        self.runs.insert(slot, facts);
        self.by_time.insert((facts.latest, slot));
        self.longest_span = self.longest_span.max(facts.latest.since(facts.earliest));
        self.by_position.insert((facts.node, facts.first), slot);
    }

    fn entries_from(&self, index: Index) -> Vec<(Index, RunSummary)> {
        let runs = self.runs.range(Slot::Entry(index)..).filter_map(|(slot, facts)| match slot {
            Slot::Entry(index) => Some((*index, *facts)),
            Slot::Block { .. } => None,
        });
        runs.collect()
    }

    /// Removes the runs in the slots `from..end`.
    fn remove(&mut self, from: Slot, end: Slot) {
        let gone: Vec<(Slot, RunSummary)> = self.runs.range(from..end).map(|(slot, facts)| (*slot, *facts)).collect();
        for (slot, facts) in gone {
            self.runs.remove(&slot);
            self.by_time.remove(&(facts.latest, slot));
            let key = (facts.node, facts.first);
            // The key may already point to the archived copy of these records.
            if self.by_position.get(&key) == Some(&slot) {
                self.by_position.remove(&key);
            }
        }
    }
}

impl Catalog {
    /// Adds a durable run. `after` is the chain head that follows it.
    pub(crate) fn add(&self, slot: Slot, facts: RunSummary, after: Head) {
        let mut content = self.content.lock();
        content.insert(slot, facts);
        let previous = content.heads.insert(facts.node, after);
        if previous.is_none_or(|head| head.sequence + 1 != facts.first) {
            content.holes = None;
        }
    }

    /// Replaces the log entries before `end` with the blocks of the archive file that now holds them. `ends` lists the
    /// chain heads in that file. If a newer head is already known, it is kept.
    pub(crate) fn archive(&self, file: u32, blocks: &[RunSummary], ends: &[(NodeId, Head)], end: Index) {
        let mut content = self.content.lock();
        content.remove(Slot::Entry(0), Slot::Entry(end));
        if end == 0 {
            // These records do not come from the log, so they may fill a hole.
            content.holes = None;
        }
        for (block, facts) in (0..).zip(blocks) {
            content.insert(Slot::Block { file, block }, *facts);
        }
        for (node, head) in ends {
            let known = content.heads.entry(*node).or_insert(*head);
            if known.sequence < head.sequence {
                *known = *head;
            }
        }
    }

    /// Removes a log entry and returns its record count.
    pub(crate) fn remove_entry(&self, index: Index) -> u64 {
        let mut content = self.content.lock();
        let records = content.runs.get(&Slot::Entry(index)).map_or(0, |facts| facts.count);
        content.remove(Slot::Entry(index), Slot::Entry(index + 1));
        content.holes = None;
        records
    }

    pub(crate) fn remove_file(&self, file: u32) {
        let mut content = self.content.lock();
        content.remove(Slot::Block { file, block: 0 }, Slot::Block { file: file + 1, block: 0 });
        content.holes = None;
    }

    /// Returns the ranges of sequence numbers up to each chain's head that no run contains.
    pub(crate) fn holes(&self) -> Vec<(NodeId, RangeInclusive<u64>)> {
        let content = &mut *self.content.lock();
        let find = || {
            let mut holes = Vec::new();
            for (&node, head) in &content.heads {
                let slots = content.by_position.range((node, 0)..=(node, u64::MAX));
                let mut next = 1;
                for run in slots.filter_map(|(_, slot)| content.runs.get(slot)) {
                    holes.extend((next < run.first).then(|| (node, next..=run.first - 1)));
                    next = next.max(run.last() + 1);
                }
                holes.extend((next <= head.sequence).then_some((node, next..=head.sequence)));
            }
            holes
        };
        content.holes.get_or_insert_with(find).clone()
    }

    /// Returns the number of archived records.
    pub(crate) fn archived(&self) -> u64 {
        self.content.lock().runs.range(..Slot::Entry(0)).map(|(_, facts)| facts.count).sum()
    }

    pub(crate) fn clear(&self) {
        *self.content.lock() = Content::default();
    }

    pub(crate) fn head(&self, node: NodeId) -> Option<Head> {
        self.content.lock().heads.get(&node).copied()
    }

    /// Returns the head of every node's chain.
    pub(crate) fn heads(&self) -> BTreeMap<NodeId, Head> {
        self.content.lock().heads.clone()
    }

    /// Returns the run in a log entry.
    pub(crate) fn entry(&self, index: Index) -> Option<RunSummary> {
        self.content.lock().runs.get(&Slot::Entry(index)).copied()
    }

    /// Counts the records in the log entries from `index` on.
    pub(crate) fn count_from_entry(&self, index: Index) -> u64 {
        self.content.lock().runs.range(Slot::Entry(index)..).map(|(_, facts)| facts.count).sum()
    }

    /// Returns the runs in the log, oldest first, and the chain heads that follow them.
    pub(crate) fn log_snapshot(&self) -> (Vec<(Index, RunSummary)>, BTreeMap<NodeId, Head>) {
        let content = self.content.lock();
        (content.entries_from(0), content.heads.clone())
    }

    /// Returns the runs in the log entries from `index` on.
    pub(crate) fn entries_from(&self, index: Index) -> Vec<(Index, RunSummary)> {
        self.content.lock().entries_from(index)
    }

    /// Returns a node's last run. It ends before the head if later records have been deleted.
    pub(crate) fn last_run(&self, node: NodeId) -> Option<RunSummary> {
        let content = self.content.lock();
        let (_, slot) = content.by_position.range((node, 0)..=(node, u64::MAX)).next_back()?;
        content.runs.get(slot).copied()
    }

    /// Returns the time of the newest record.
    pub(crate) fn latest(&self) -> Timestamp {
        self.content.lock().by_time.last().map_or(Timestamp::ZERO, |(latest, _)| *latest)
    }

    /// Returns the time of the first record in the oldest run.
    pub(crate) fn earliest(&self) -> Option<Timestamp> {
        let content = self.content.lock();
        let (_, slot) = content.by_time.first()?;
        Some(content.runs.get(slot)?.earliest)
    }

    /// Returns a key for [`Self::before`] that follows every run with a record at or before `time`.
    pub(crate) fn key_after(&self, time: Timestamp) -> (Timestamp, Slot) {
        (time.plus(self.content.lock().longest_span), Slot::Entry(Index::MAX))
    }

    /// Returns the next batch of runs that precede `key` in time order, newest first.
    pub(crate) fn before(&self, key: (Timestamp, Slot)) -> Vec<(Slot, RunSummary)> {
        let content = self.content.lock();
        let older = content.by_time.range(..key).rev().take(SCAN_BATCH_RUNS);
        older.filter_map(|(_, slot)| Some((*slot, *content.runs.get(slot)?))).collect()
    }

    /// Counts a node's records after `sequence`.
    pub(crate) fn count_after(&self, node: NodeId, sequence: u64) -> u64 {
        let content = self.content.lock();
        let facts = |(_, slot): (&(NodeId, u64), &Slot)| content.runs.get(slot).copied();
        let started = content.by_position.range((node, 0)..=(node, sequence)).next_back().and_then(facts);
        let later = content.by_position.range((Excluded((node, sequence)), Included((node, u64::MAX))));
        started.map_or(0, |facts| facts.last().saturating_sub(sequence))
            + later.filter_map(facts).map(|facts| facts.count).sum::<u64>()
    }

    /// Returns a node's first run that contains a record after `sequence`.
    pub(crate) fn after(&self, node: NodeId, sequence: u64) -> Option<(Slot, RunSummary)> {
        let content = self.content.lock();
        let with_facts = |slot: &Slot| Some((*slot, *content.runs.get(slot)?));
        let before = content.by_position.range((node, 0)..=(node, sequence)).next_back();
        let started = before.and_then(|(_, slot)| with_facts(slot)).filter(|(_, facts)| facts.last() > sequence);
        started.or_else(|| {
            let next = content.by_position.range((node, sequence.checked_add(1)?)..=(node, u64::MAX)).next()?;
            with_facts(next.1)
        })
    }
}
