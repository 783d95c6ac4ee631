//! State shared between callers and the writer thread: the current view of the log and the queue of unwritten changes.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::{Condvar, Mutex, MutexGuard};

use super::frame::{LogRecord, Preamble, entry_frame_bytes};
use super::index::{EntryLocation, Index, UncachedEntry};
use super::segment::Segment;
use super::{IoCallback, LogEnd, LogEntry, LogError, LogId, LogState, Vote};

/// A queued change.
pub(super) struct Change {
    pub(super) work: Work,
    pub(super) done: Option<IoCallback>,
}

/// What the writer does for a change.
#[derive(Debug)]
pub(super) enum Work {
    /// Writes the record. The ticket matches the entry's [`EntryLocation::Queued`].
    Write { record: LogRecord, ticket: u64 },
    /// Starts a new segment. It is never batched with earlier changes.
    Roll,
    /// Writes nothing, and completes once all earlier changes have completed.
    Wait,
    /// Writes nothing, and fails when the writer reaches it in the queue.
    Reject(LogError),
}

impl Change {
    pub(super) fn frame_bytes(&self) -> usize {
        match &self.work {
            Work::Write { record, .. } => record.frame_bytes(),
            Work::Roll | Work::Wait | Work::Reject(_) => 0,
        }
    }

    /// Calls the callback with the batch's result, or with the change's own error if it was rejected.
    pub(super) fn complete(self, batch: Result<(), &LogError>) {
        let Some(done) = self.done else { return };
        done(match self.work {
            Work::Reject(error) => Err(error.into()),
            _ => batch.map_err(|error| error.clone().into()),
        });
    }
}

/// Limits that apply to callers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    pub(super) queue_bytes: usize,
    pub(super) queue_changes: usize,
    /// Maximum frame size of one entry.
    pub(super) frame_bytes: usize,
}

/// The commit ID and failure status at the moment the writer dequeued a batch.
#[derive(Debug)]
pub(super) struct BatchStatus {
    pub(super) committed: Option<LogId>,
    pub(super) failed: Option<LogError>,
}

pub(super) struct Shared {
    current: Mutex<SharedInner>,
    /// Signals the writer that changes are queued.
    work: Condvar,
    /// Signals callers that the queue has capacity.
    has_capacity: Condvar,
    bounds: Bounds,
}

struct SharedInner {
    index: Index,
    vote: Option<Vote>,
    purged: Option<LogId>,
    committed: Option<LogId>,
    segments: BTreeMap<u32, Arc<Segment>>,
    /// The lowest entry index in each segment that has entries, including purged ones that have sectors on disk.
    lowest: BTreeMap<u32, u64>,
    queue: VecDeque<Change>,
    queue_bytes: usize,
    last_ticket: u64,
    /// The sequence number after the last durable frame.
    durable_sequence: u64,
    /// Whether new segments may use format 2.
    allows_reuse: bool,
    /// The free space that other files need, for which the pool is deleted.
    space_needed_elsewhere: u64,
    failed: Option<LogError>,
    /// Whether the writer is waiting and needs to be woken.
    is_idle: bool,
    /// Number of blocked callers that need to be woken.
    waiting: usize,
    /// No more changes will be submitted.
    is_closing: bool,
    /// The writer thread has died, so nothing will drain the queue.
    is_abandoned: bool,
}

impl Shared {
    pub(super) fn new(
        index: Index,
        state: Preamble,
        durable_sequence: u64,
        segments: BTreeMap<u32, Arc<Segment>>,
        lowest: BTreeMap<u32, u64>,
        bounds: Bounds,
    ) -> Self {
        let current = SharedInner {
            index,
            vote: state.vote,
            purged: state.purged,
            committed: state.committed,
            segments,
            lowest,
            queue: VecDeque::new(),
            queue_bytes: 0,
            last_ticket: 0,
            durable_sequence,
            allows_reuse: false,
            space_needed_elsewhere: 0,
            failed: None,
            is_idle: false,
            waiting: 0,
            is_closing: false,
            is_abandoned: false,
        };
        Self { current: Mutex::new(current), work: Condvar::new(), has_capacity: Condvar::new(), bounds }
    }

    /// Waits for queue capacity, then applies `change`.
    fn submit<T>(&self, change: impl FnOnce(&mut SharedInner) -> T) -> T {
        let mut current = self.current.lock();
        while current.is_queue_full(self.bounds) {
            current.waiting += 1;
            self.has_capacity.wait(&mut current);
            current.waiting -= 1;
        }
        let result = change(&mut current);
        if current.is_abandoned {
            fail_queued(current);
        } else {
            if current.is_idle && !current.queue.is_empty() {
                self.work.notify_one();
            }
            drop(current);
        }
        result
    }

    pub(super) fn append(&self, entries: Vec<LogEntry>, done: IoCallback) {
        self.submit(|current| match current.check(&entries, self.bounds.frame_bytes) {
            Ok(()) => current.append(entries, done),
            Err(error) => current.push(Work::Reject(error), Some(done)),
        });
    }

    pub(super) fn save_vote(&self, vote: Vote, done: IoCallback) {
        self.submit(|current| match current.failed.clone() {
            None => {
                current.vote = Some(vote);
                current.push(Work::Write { record: LogRecord::Vote(vote), ticket: 0 }, Some(done));
            }
            Some(error) => current.push(Work::Reject(error), Some(done)),
        });
    }

    pub(super) fn truncate_after(&self, last: Option<u64>) -> Result<(), LogError> {
        self.submit(|current| {
            current.failed.clone().map_or(Ok(()), Err)?;
            if let (Some(purged), Some(last)) = (current.purged, last)
                && last < purged.index
            {
                return Err(LogError::Purged { purged: purged.index, index: last });
            }
            let next = last.map_or(current.index.first(), |last| last.saturating_add(1));
            if next < current.index.next() {
                current.index.truncate(next);
                current.push(Work::Write { record: LogRecord::Truncate(next), ticket: 0 }, None);
            }
            Ok(())
        })
    }

    pub(super) fn purge(&self, up_to: LogId) -> Result<(), LogError> {
        self.submit(|current| {
            current.failed.clone().map_or(Ok(()), Err)?;
            if current.purged.is_none_or(|purged| purged.index < up_to.index) {
                current.purged = Some(up_to);
                current.index.purge(up_to.index.saturating_add(1));
                current.push(Work::Write { record: LogRecord::Purge(up_to), ticket: 0 }, None);
            }
            Ok(())
        })
    }

    pub(super) fn roll(&self) -> Result<(), LogError> {
        self.submit(|current| {
            current.failed.clone().map_or(Ok(()), Err)?;
            current.push(Work::Roll, None);
            Ok(())
        })
    }

    pub(super) fn is_queue_full(&self) -> bool {
        self.current.lock().is_queue_full(self.bounds)
    }

    pub(super) fn on_disk_from(&self) -> u64 {
        let current = self.current.lock();
        current.lowest.values().copied().min().unwrap_or_else(|| current.index.next())
    }

    pub(super) fn state(&self) -> LogState {
        let current = self.current.lock();
        LogState {
            vote: current.vote,
            purged: current.purged,
            last: current.index.last().or(current.purged),
            bytes: current.index.bytes(),
        }
    }

    pub(super) fn end(&self) -> LogEnd {
        let current = self.current.lock();
        LogEnd { sequence: current.durable_sequence, vote: current.vote, last: current.index.last().or(current.purged) }
    }

    /// Returns the numbers of the segments in use, and the sequence number after their last durable frame.
    pub(super) fn durable_segments(&self) -> (Vec<u32>, u64) {
        let current = self.current.lock();
        (current.segments.keys().copied().collect(), current.durable_sequence)
    }

    /// Returns whether the writer has not begun to write the frame with this sequence number.
    pub(super) fn is_idle_at(&self, sequence: u64) -> bool {
        let current = self.current.lock();
        current.is_idle && current.failed.is_none() && current.durable_sequence == sequence
    }

    pub(super) fn set_reuse(&self, is_allowed: bool) {
        self.current.lock().allows_reuse = is_allowed;
    }

    pub(super) fn allows_reuse(&self) -> bool {
        self.current.lock().allows_reuse
    }

    pub(super) fn set_space_needed_elsewhere(&self, bytes: u64) {
        self.current.lock().space_needed_elsewhere = bytes;
    }

    pub(super) fn space_needed_elsewhere(&self) -> u64 {
        self.current.lock().space_needed_elsewhere
    }

    pub(super) fn set_committed(&self, committed: LogId) {
        self.current.lock().committed = Some(committed);
    }

    pub(super) fn committed(&self) -> Option<LogId> {
        self.current.lock().committed
    }

    pub(super) fn failed(&self) -> Option<LogError> {
        self.current.lock().failed.clone()
    }

    /// Returns the number of changes that the writer has not dequeued.
    #[cfg(test)]
    pub(super) fn queued(&self) -> usize {
        self.current.lock().queue.len()
    }

    /// Returns the number of callers blocked on a full queue.
    #[cfg(test)]
    pub(super) fn waiting(&self) -> usize {
        self.current.lock().waiting
    }

    /// Looks up a range for reading. Returns the entries on disk, their segments, and the cached entries that follow
    /// them.
    pub(super) fn collect(
        &self,
        range: Range<u64>,
        max_bytes: usize,
    ) -> (Vec<UncachedEntry>, BTreeMap<u32, Arc<Segment>>, Vec<LogEntry>) {
        let current = self.current.lock();
        let (wanted, cached) = current.index.collect(range, max_bytes);
        let segments = match (wanted.first(), wanted.last()) {
            (Some(first), Some(last)) => {
                let needed = current.segments.range(first.segment..=last.segment);
                needed.map(|(number, segment)| (*number, Arc::clone(segment))).collect()
            }
            _ => BTreeMap::new(),
        };
        (wanted, segments, cached)
    }

    /// Waits for changes and moves one batch of them into `changes`. Returns `None` once the log is closed and the
    /// queue is empty.
    pub(super) fn take_batch(&self, changes: &mut Vec<Change>, batch_bytes: usize) -> Option<BatchStatus> {
        let mut current = self.current.lock();
        while current.queue.is_empty() {
            if current.is_closing {
                return None;
            }
            current.is_idle = true;
            self.work.wait(&mut current);
            current.is_idle = false;
        }
        let mut bytes = 0;
        while let Some(change) = current.queue.front() {
            let more = change.frame_bytes();
            let begins_segment = matches!(change.work, Work::Roll);
            if !changes.is_empty() && (begins_segment || bytes + more > batch_bytes) {
                break;
            }
            bytes += more;
            changes.extend(current.queue.pop_front());
        }
        current.queue_bytes -= bytes;
        if current.waiting > 0 {
            self.has_capacity.notify_all();
        }
        Some(BatchStatus { committed: current.committed, failed: current.failed.clone() })
    }

    /// Records where entries were written. Each tuple is `(index, ticket, offset)`.
    pub(super) fn set_written(&self, segment: u32, entries: &[(u64, u64, u32)], next_sequence: u64) {
        let mut current = self.current.lock();
        current.durable_sequence = next_sequence;
        if let Some(written) = entries.iter().map(|(index, ..)| *index).min() {
            let lowest = current.lowest.entry(segment).or_insert(written);
            *lowest = written.min(*lowest);
        }
        for (index, ticket, offset) in entries {
            current.index.set_written(*index, *ticket, segment, *offset);
        }
        current.index.trim_cache();
    }

    pub(super) fn add_segment(&self, segment: Arc<Segment>, next_sequence: u64) {
        let mut current = self.current.lock();
        current.durable_sequence = next_sequence;
        current.segments.insert(segment.number, segment);
    }

    pub(super) fn forget_segment(&self, number: u32) {
        self.current.lock().segments.remove(&number);
    }

    /// Returns the lowest entry index in a segment, if it has entries.
    pub(super) fn lowest_index_in(&self, number: u32) -> Option<u64> {
        self.current.lock().lowest.get(&number).copied()
    }

    /// Records that none of a segment's sectors remain on disk.
    pub(super) fn set_removed(&self, number: u32) {
        self.current.lock().lowest.remove(&number);
    }

    /// Marks the log as failed, so that every later change fails.
    pub(super) fn fail(&self, error: &LogError) {
        let mut current = self.current.lock();
        if current.failed.is_none() {
            tracing::error!(error = error as &dyn std::error::Error, "the log has failed permanently");
            current.failed = Some(error.clone());
        }
    }

    /// Signals the writer to exit once it has drained the queue.
    pub(super) fn close(&self) {
        self.current.lock().is_closing = true;
        self.work.notify_one();
    }

    /// Records that the writer has died, and fails all queued changes.
    pub(super) fn abandon(&self) {
        self.fail(&LogError::Writer("its thread has exited"));
        let mut current = self.current.lock();
        current.is_abandoned = true;
        fail_queued(current);
        self.has_capacity.notify_all();
    }
}

/// Fails all queued changes when there is no writer left to do so.
fn fail_queued(mut current: MutexGuard<'_, SharedInner>) {
    let error = current.failed.clone().unwrap_or(LogError::Writer("its thread has exited"));
    let changes = std::mem::take(&mut current.queue);
    current.queue_bytes = 0;
    drop(current);
    for change in changes {
        change.complete(Err(&error));
    }
}

impl SharedInner {
    fn is_queue_full(&self, bounds: Bounds) -> bool {
        !self.is_abandoned && (self.queue_bytes >= bounds.queue_bytes || self.queue.len() >= bounds.queue_changes)
    }

    fn push(&mut self, work: Work, done: Option<IoCallback>) {
        let change = Change { work, done };
        self.queue_bytes += change.frame_bytes();
        self.queue.push_back(change);
    }

    fn check(&self, entries: &[LogEntry], limit: usize) -> Result<(), LogError> {
        self.failed.clone().map_or(Ok(()), Err)?;
        for (expected, entry) in (self.index.next()..).zip(entries) {
            let bytes = entry_frame_bytes(entry.payload.bytes().len());
            if entry.id.index != expected {
                return Err(LogError::Gap { expected, found: entry.id.index });
            }
            if bytes > limit {
                return Err(LogError::TooLarge { index: expected, bytes, limit });
            }
        }
        Ok(())
    }

    fn append(&mut self, entries: Vec<LogEntry>, done: IoCallback) {
        self.last_ticket += 1;
        let ticket = self.last_ticket;
        for entry in entries {
            // Cannot overflow: `check` has limited the size.
            let bytes = u32::try_from(entry_frame_bytes(entry.payload.bytes().len())).unwrap_or(u32::MAX);
            self.index.push(&entry, bytes, EntryLocation::Queued { ticket });
            self.push(Work::Write { record: LogRecord::Entry(entry), ticket }, None);
        }
        match self.queue.back_mut() {
            Some(Change { work: Work::Write { ticket: last, .. }, done: free }) if *last == ticket => {
                *free = Some(done)
            }
            _ => self.push(Work::Wait, Some(done)),
        }
    }
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared").field("state", &self.state()).finish_non_exhaustive()
    }
}
