//! The catalog: which runs there are, where they stand, and from when to when their records are.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included};
use std::sync::{Mutex, MutexGuard, PoisonError};

use types::{NodeId, Timestamp};

use crate::store::run::{Facts, Head};

/// Runs that a search takes from the catalog at once.
const TAKEN_AT_ONCE: usize = 64;

/// Index of an entry in the log.
pub(crate) type Index = u64;

/// Place of a run on the disk. The archive is older than the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Slot {
    /// A block of an archive file.
    Block {
        /// Number of the file.
        file: u32,
        /// Number of the block in the file.
        block: u32,
    },
    /// An entry of the log.
    Entry(Index),
}

impl Slot {
    /// File and block of a run in the archive.
    pub(crate) const fn block(self) -> Option<(u32, u32)> {
        match self {
            Self::Block { file, block } => Some((file, block)),
            Self::Entry(_) => None,
        }
    }
}

/// The runs of a trail.
#[derive(Debug, Default)]
pub(crate) struct Catalog {
    content: Mutex<Content>,
}

#[derive(Debug, Default)]
struct Content {
    runs: BTreeMap<Slot, Facts>,
    /// The same runs by the time of their latest record.
    by_time: BTreeSet<(Timestamp, Slot)>,
    /// The same runs by node and number of their first record.
    by_place: BTreeMap<(NodeId, u64), Slot>,
    /// End of each node's chain.
    heads: BTreeMap<NodeId, Head>,
}

impl Content {
    fn insert(&mut self, slot: Slot, facts: Facts) {
        self.runs.insert(slot, facts);
        self.by_time.insert((facts.latest, slot));
        self.by_place.insert((facts.node, facts.first), slot);
    }

    /// Removes the runs of a range of slots that ends before `end`.
    fn remove(&mut self, from: Slot, end: Slot) {
        let gone: Vec<(Slot, Facts)> = self.runs.range(from..end).map(|(slot, facts)| (*slot, *facts)).collect();
        for (slot, facts) in gone {
            self.runs.remove(&slot);
            self.by_time.remove(&(facts.latest, slot));
            let place = (facts.node, facts.first);
            // The same records may stand in the archive by now.
            if self.by_place.get(&place) == Some(&slot) {
                self.by_place.remove(&place);
            }
        }
    }
}

impl Catalog {
    fn lock(&self) -> MutexGuard<'_, Content> {
        self.content.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a run that is durable, with the head of its node's chain after it.
    pub(crate) fn add(&self, slot: Slot, facts: Facts, after: Head) {
        let mut content = self.lock();
        content.insert(slot, facts);
        content.heads.insert(facts.node, after);
    }

    /// Puts the blocks of an archive file into the place of the entries before `end`, which they hold. `ends` are the
    /// ends of the chains there; those that are known from later entries stay.
    pub(crate) fn archive(&self, file: u32, blocks: &[Facts], ends: &[(NodeId, Head)], end: Index) {
        let mut content = self.lock();
        content.remove(Slot::Entry(0), Slot::Entry(end));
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

    /// Forgets an entry of the log. Returns the number of its records.
    pub(crate) fn forget_entry(&self, index: Index) -> u64 {
        let mut content = self.lock();
        let records = content.runs.get(&Slot::Entry(index)).map_or(0, |facts| facts.count);
        content.remove(Slot::Entry(index), Slot::Entry(index + 1));
        records
    }

    /// Forgets the blocks of an archive file.
    pub(crate) fn forget_file(&self, file: u32) {
        self.lock().remove(Slot::Block { file, block: 0 }, Slot::Block { file: file + 1, block: 0 });
    }

    /// Records in the archive.
    pub(crate) fn archived(&self) -> u64 {
        self.lock().runs.range(..Slot::Entry(0)).map(|(_, facts)| facts.count).sum()
    }

    /// Forgets everything.
    pub(crate) fn clear(&self) {
        *self.lock() = Content::default();
    }

    /// End of a node's chain.
    pub(crate) fn head(&self, node: NodeId) -> Option<Head> {
        self.lock().heads.get(&node).copied()
    }

    /// Ends of all chains.
    pub(crate) fn heads(&self) -> BTreeMap<NodeId, Head> {
        self.lock().heads.clone()
    }

    /// Returns the time of the newest record.
    pub(crate) fn latest(&self) -> Timestamp {
        self.lock().by_time.last().map_or(Timestamp::ZERO, |(latest, _)| *latest)
    }

    /// The next runs before a place in the order of time, newest first.
    pub(crate) fn before(&self, place: (Timestamp, Slot)) -> Vec<(Slot, Facts)> {
        let content = self.lock();
        let older = content.by_time.range(..place).rev().take(TAKEN_AT_ONCE);
        older.filter_map(|(_, slot)| Some((*slot, *content.runs.get(slot)?))).collect()
    }

    /// Records of a node after that number.
    pub(crate) fn count_after(&self, node: NodeId, sequence: u64) -> u64 {
        let content = self.lock();
        let facts = |(_, slot): (&(NodeId, u64), &Slot)| content.runs.get(slot).copied();
        let begun = content.by_place.range((node, 0)..=(node, sequence)).next_back().and_then(facts);
        let later = content.by_place.range((Excluded((node, sequence)), Included((node, u64::MAX))));
        begun.map_or(0, |facts| facts.last().saturating_sub(sequence))
            + later.filter_map(facts).map(|facts| facts.count).sum::<u64>()
    }

    /// The first run of a node that has a record after that number.
    pub(crate) fn after(&self, node: NodeId, sequence: u64) -> Option<(Slot, Facts)> {
        let content = self.lock();
        let with_facts = |slot: &Slot| Some((*slot, *content.runs.get(slot)?));
        let before = content.by_place.range((node, 0)..=(node, sequence)).next_back();
        let begun = before.and_then(|(_, slot)| with_facts(slot)).filter(|(_, facts)| facts.last() > sequence);
        begun.or_else(|| {
            let next = content.by_place.range((node, sequence.checked_add(1)?)..=(node, u64::MAX)).next()?;
            with_facts(next.1)
        })
    }
}
