//! In-memory index of log entry locations, with a cache of the newest payloads.

use std::collections::VecDeque;
use std::ops::Range;

use types::NodeId;

use super::frame::payload_bytes;
use super::{LogEntry, LogId, Payload};

/// Where an entry is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EntryLocation {
    /// Not on disk yet. The ticket distinguishes this entry from an earlier entry that had the same index and was
    /// truncated.
    Queued { ticket: u64 },
    /// On disk. `offset` counts frame bytes from the start of the segment, excluding sector headers.
    Written { segment: u32, offset: u32 },
}

/// An entry's metadata, without its payload.
#[derive(Clone, Copy, Debug)]
pub(super) struct Slot {
    term: u64,
    leader: NodeId,
    pub(super) frame_bytes: u32,
    pub(super) location: EntryLocation,
}

/// An entry that must be read from disk.
#[derive(Clone, Copy, Debug)]
pub(super) struct UncachedEntry {
    pub(super) id: LogId,
    pub(super) segment: u32,
    pub(super) offset: u32,
    pub(super) frame_bytes: u32,
}

/// Indexes the entries after the purge point.
///
/// The cache holds the payloads of a contiguous suffix of the log: all unwritten entries, plus as many written entries
/// as fit within the limit.
#[derive(Debug)]
pub(super) struct Index {
    first: u64,
    slots: VecDeque<Slot>,
    bytes: u64,
    cache: VecDeque<Payload>,
    cache_bytes: usize,
    cache_limit: usize,
}

impl Index {
    /// Creates an empty index whose next entry will be `next`.
    pub(super) fn new(next: u64, cache_limit: usize) -> Self {
        Self { first: next, slots: VecDeque::new(), bytes: 0, cache: VecDeque::new(), cache_bytes: 0, cache_limit }
    }

    /// Returns the index of the first entry, or of the next one if the log is empty.
    pub(super) fn first(&self) -> u64 {
        self.first
    }

    /// Returns the index after the last entry.
    pub(super) fn next(&self) -> u64 {
        self.first + self.slots.len() as u64
    }

    pub(super) fn last(&self) -> Option<LogId> {
        let slot = self.slots.back()?;
        Some(LogId { term: slot.term, leader: slot.leader, index: self.next() - 1 })
    }

    /// Returns the total size of all frames.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Adds an entry whose index is [`Index::next`].
    pub(super) fn push(&mut self, entry: &LogEntry, frame_bytes: u32, location: EntryLocation) {
        debug_assert_eq!(entry.id.index, self.next());
        self.slots.push_back(Slot { term: entry.id.term, leader: entry.id.leader, frame_bytes, location });
        self.bytes += u64::from(frame_bytes);
        self.cache.push_back(entry.payload.clone());
        self.cache_bytes += frame_bytes as usize;
        self.trim_cache();
    }

    /// Records where an entry was written, unless it has since been removed or replaced.
    pub(super) fn set_written(&mut self, index: u64, ticket: u64, segment: u32, offset: u32) {
        let slot = index.checked_sub(self.first).and_then(|at| self.slots.get_mut(usize::try_from(at).ok()?));
        if let Some(slot) = slot
            && slot.location == (EntryLocation::Queued { ticket })
        {
            slot.location = EntryLocation::Written { segment, offset };
        }
    }

    /// Evicts the oldest written payloads until the cache is within its limit.
    pub(super) fn trim_cache(&mut self) {
        while self.cache_bytes > self.cache_limit {
            let Some(slot) = self.slots.get(self.slots.len() - self.cache.len()) else { break };
            if matches!(slot.location, EntryLocation::Queued { .. }) {
                break;
            }
            self.cache_bytes -= slot.frame_bytes as usize;
            self.cache.pop_front();
        }
    }

    /// Removes all entries at or after `next`. If `next` is before the first entry, the log continues at `next`.
    pub(super) fn truncate(&mut self, next: u64) {
        while next < self.next() {
            let Some(slot) = self.slots.pop_back() else { break };
            self.bytes -= u64::from(slot.frame_bytes);
            if self.cache.pop_back().is_some() {
                self.cache_bytes -= slot.frame_bytes as usize;
            }
        }
        self.first = self.first.min(next);
    }

    /// Removes the entries before `first`. If `first` is past the end, the log continues at `first`.
    pub(super) fn purge(&mut self, first: u64) {
        while self.first < first {
            let Some(slot) = self.slots.pop_front() else { break };
            self.first += 1;
            self.bytes -= u64::from(slot.frame_bytes);
            if self.cache.len() > self.slots.len() {
                self.cache.pop_front();
                self.cache_bytes -= slot.frame_bytes as usize;
            }
        }
        self.first = self.first.max(first);
        self.slots.shrink_to(2 * self.slots.len());
    }

    /// Looks up the entries in `range`, stopping at `max_bytes` of payload but always including at least one entry.
    /// Returns the entries that must be read from disk, and the cached entries that follow them.
    pub(super) fn collect(&self, range: Range<u64>, max_bytes: usize) -> (Vec<UncachedEntry>, Vec<LogEntry>) {
        let mut wanted = Vec::new();
        let mut cached = Vec::new();
        let at = |index: u64| usize::try_from(index.clamp(self.first, self.next()) - self.first).unwrap_or(usize::MAX);
        let from = at(range.start);
        let to = at(range.end);
        if from >= to {
            return (wanted, cached);
        }
        let uncached = self.slots.len() - self.cache.len();
        let mut bytes = 0_usize;
        for (position, slot) in self.slots.range(from..to).enumerate() {
            bytes = bytes.saturating_add(payload_bytes(slot.frame_bytes as usize));
            if position > 0 && bytes > max_bytes {
                break;
            }
            let position = from + position;
            let id = LogId { term: slot.term, leader: slot.leader, index: self.first + position as u64 };
            let payload = position.checked_sub(uncached).and_then(|position| self.cache.get(position));
            match (payload, slot.location) {
                (Some(payload), _) => cached.push(LogEntry { id, payload: payload.clone() }),
                (None, EntryLocation::Written { segment, offset }) => {
                    wanted.push(UncachedEntry { id, segment, offset, frame_bytes: slot.frame_bytes });
                }
                (None, EntryLocation::Queued { .. }) => {
                    debug_assert!(false, "entry {id:?} is neither cached nor written")
                }
            }
        }
        (wanted, cached)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::super::frame::entry_frame_bytes;
    use super::*;

    const PAYLOAD: usize = 10;
    const FRAME: usize = entry_frame_bytes(PAYLOAD);

    fn push(index: &mut Index, ticket: u64) {
        let id = LogId { term: 1, leader: NodeId(1), index: index.next() };
        let entry = LogEntry { id, payload: Payload::Command(Bytes::from(vec![0; PAYLOAD])) };
        index.push(&entry, FRAME.try_into().unwrap(), EntryLocation::Queued { ticket });
    }

    #[test]
    fn unwritten_entries_stay_cached() {
        let mut index = Index::new(0, 2 * FRAME);
        (0..5).for_each(|_| push(&mut index, 7));
        assert_eq!(index.collect(0..9, usize::MAX).1.len(), 5);
        (0..4).for_each(|at| index.set_written(at, 7, 1, 0));
        index.trim_cache();
        let (wanted, cached) = index.collect(0..9, usize::MAX);
        assert_eq!((wanted.len(), cached.len()), (3, 2));
        assert_eq!(cached[0].id.index, 3);
    }

    #[test]
    fn replacement_entry_ignores_stale_location() {
        let mut index = Index::new(0, 0);
        push(&mut index, 1);
        index.truncate(0);
        push(&mut index, 2);
        index.set_written(0, 1, 1, 0);
        assert_eq!(index.slots[0].location, EntryLocation::Queued { ticket: 2 });
    }

    #[test]
    fn truncate_and_purge_update_size_and_cache() {
        let mut index = Index::new(3, 100 * FRAME);
        (0..6).for_each(|_| push(&mut index, 1));
        index.truncate(7);
        index.purge(5);
        assert_eq!((index.first(), index.next(), index.bytes()), (5, 7, 2 * FRAME as u64));
        assert_eq!((index.cache.len(), index.cache_bytes), (2, 2 * FRAME));
        index.purge(20);
        assert_eq!((index.first(), index.next(), index.bytes(), index.cache_bytes), (20, 20, 0, 0));
    }

    #[test]
    fn bounded_read_returns_at_least_one_entry() {
        let mut index = Index::new(0, 100 * FRAME);
        (0..6).for_each(|_| push(&mut index, 1));
        for (max, count) in [(0, 1), (PAYLOAD, 1), (2 * PAYLOAD - 1, 1), (2 * PAYLOAD, 2), (usize::MAX, 6)] {
            assert_eq!(index.collect(0..99, max).1.len(), count);
        }
        assert_eq!(index.collect(6..99, 9).1.len(), 0);
    }
}
