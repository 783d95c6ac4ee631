//! Finds the oldest barrier key term in the log, and reads each entry only once to do so.

use std::collections::BTreeMap;
use std::io;

use storage::log::{LogId, LogStore, Payload};
use storage::payload_term;
use types::limits;

/// The barrier key terms of the entries that have been read so far.
#[derive(Debug, Default)]
pub(super) struct LogTerms {
    /// The last entry that was read. While the log holds it, Raft's log matching property guarantees that no earlier entry
    /// has been replaced.
    last_read: Option<LogId>,
    /// The index of the last entry under each barrier key term.
    last_uses: BTreeMap<u32, u64>,
}

impl LogTerms {
    /// Returns the oldest barrier key term among the log entries that may still be read.
    pub(super) fn oldest(&mut self, log: &dyn LogStore) -> io::Result<Option<u32>> {
        let state = log.state();
        let first = state.purged.map_or(0, |purged| purged.index + 1);
        let end = state.last.map_or(0, |last| last.index + 1);
        loop {
            let next = self.last_read.map_or(first, |last| last.index + 1);
            let entries = log.read(next..end.max(next), limits::LOG_READ_BYTES)?;
            // Checked after the read, so that a truncation between two reads is noticed too.
            if let Some(last) = self.last_read
                && !contains(log, last)?
            {
                *self = Self::default();
                continue;
            }
            let Some(last) = entries.last() else { break };
            self.last_read = Some(last.id);
            for entry in entries.iter().filter(|entry| entry.payload != Payload::Blank) {
                self.last_uses.insert(payload_term(&entry.payload).unwrap_or(0), entry.id.index);
            }
        }
        self.last_uses.retain(|_, index| *index >= first);
        Ok(self.last_uses.keys().next().copied())
    }
}

fn contains(log: &dyn LogStore, id: LogId) -> io::Result<bool> {
    Ok(log.read(id.index..id.index + 1, 0)?.first().is_some_and(|entry| entry.id == id))
}

#[cfg(test)]
mod tests {
    use storage::log::{LogEntry, MemoryLog};
    use storage::{Barrier, SealedKind};
    use types::{ClusterId, NodeId};

    use super::*;

    fn append(log: &MemoryLog, raft_term: u64, index: u64, barrier_term: u32) -> LogId {
        let mut sealed = Barrier::ephemeral(ClusterId([1; 16])).seal(SealedKind::StateRecord, b"", b"");
        // The term follows the format byte.
        sealed[1..5].copy_from_slice(&barrier_term.to_le_bytes());
        let id = LogId { term: raft_term, leader: NodeId(1), index };
        log.append(vec![LogEntry { id, payload: Payload::Membership(sealed.into()) }], Box::new(Result::unwrap));
        id
    }

    #[test]
    fn oldest_term_follows_appends_and_purges() {
        let log = MemoryLog::new();
        let mut terms = LogTerms::default();
        assert_eq!(terms.oldest(&log).unwrap(), None);
        append(&log, 1, 0, 3);
        assert_eq!(terms.oldest(&log).unwrap(), Some(3));

        // A node that has yet to learn the new term still encrypts under the old one.
        let late = append(&log, 1, 1, 2);
        let last = append(&log, 1, 2, 3);
        assert_eq!(terms.oldest(&log).unwrap(), Some(2));

        log.purge(late).unwrap();
        assert_eq!(terms.oldest(&log).unwrap(), Some(3));
        log.purge(last).unwrap();
        assert_eq!(terms.oldest(&log).unwrap(), None);
    }

    #[test]
    fn replaced_entries_are_read_again() {
        let log = MemoryLog::new();
        let mut terms = LogTerms::default();
        for index in 0..3 {
            append(&log, 1, index, 3);
        }
        assert_eq!(terms.oldest(&log).unwrap(), Some(3));

        log.truncate_after(Some(0)).unwrap();
        append(&log, 2, 1, 2);
        append(&log, 2, 2, 3);
        assert_eq!(terms.oldest(&log).unwrap(), Some(2));

        log.truncate_after(Some(0)).unwrap();
        assert_eq!(terms.oldest(&log).unwrap(), Some(3));
    }
}
