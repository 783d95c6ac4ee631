//! A wrapper around the real log that lets tests intercept writes.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use storage::log::{IoCallback, LogEntry, LogError, LogId, LogState, LogStore, Vote};

/// A log whose appended entries and completion callbacks can be replaced.
pub(super) struct AlteredLog<D> {
    pub(super) log: Arc<dyn LogStore>,
    /// Transforms the entries before they are appended.
    pub(super) entries: fn(&dyn LogStore, Vec<LogEntry>) -> Vec<LogEntry>,
    /// Wraps the completion callback of each write.
    pub(super) done: D,
}

impl<D> AlteredLog<D> {
    /// Leaves the entries unchanged.
    pub(super) fn new(log: Arc<dyn LogStore>, done: D) -> Self {
        Self { log, entries: |_, entries| entries, done }
    }
}

impl<D: Fn(IoCallback) -> IoCallback + Send + Sync> LogStore for AlteredLog<D> {
    fn append(&self, entries: Vec<LogEntry>, done: IoCallback) {
        self.log.append((self.entries)(self.log.as_ref(), entries), (self.done)(done));
    }

    fn save_vote(&self, vote: Vote, done: IoCallback) {
        self.log.save_vote(vote, (self.done)(done));
    }

    fn read(&self, range: Range<u64>, max_bytes: usize) -> io::Result<Vec<LogEntry>> {
        self.log.read(range, max_bytes)
    }

    fn read_cached(&self, range: Range<u64>, max_bytes: usize) -> Option<Vec<LogEntry>> {
        self.log.read_cached(range, max_bytes)
    }

    fn is_queue_full(&self) -> bool {
        self.log.is_queue_full()
    }

    fn truncate_after(&self, last: Option<u64>) -> io::Result<()> {
        self.log.truncate_after(last)
    }

    fn purge(&self, up_to: LogId) -> io::Result<()> {
        self.log.purge(up_to)
    }

    fn roll(&self) -> io::Result<()> {
        self.log.roll()
    }

    fn on_disk_from(&self) -> u64 {
        self.log.on_disk_from()
    }

    fn state(&self) -> LogState {
        self.log.state()
    }

    fn save_committed(&self, committed: LogId) {
        self.log.save_committed(committed);
    }

    fn committed(&self) -> Option<LogId> {
        self.log.committed()
    }

    fn failed(&self) -> Option<LogError> {
        self.log.failed()
    }
}
