//! The Raft log. Entries and the vote are stored in append-only segment files, with one fdatasync per batch.
//!
//! # File format
//! A segment is a preallocated sequence of 512-byte sectors. Sector 0 identifies the format, cluster,
//! node, segment and first frame. It is followed by **batches**. A batch is what the writer writes and syncs at once,
//! and starts at a sector boundary.
//!
//! Each sector of a batch holds a CRC, the number of sectors that follow it in the batch, and frame data. The CRC also
//! covers the segment number, the sector's position and the sequence number of the batch's first frame. A
//! frame has a magic number, format version, kind, length, sequence number (consecutive across segments), header CRC
//! and body CRC. The sector CRCs distinguish written from unwritten data, and the frame CRCs are checked whenever an
//! entry is read individually.
//!
//! The first batch of a segment is its preamble: the vote, purge point, commit ID and end of the log at that point. It
//! allows older segments to be deleted, and reveals when a segment that is still needed is missing. The next segment is
//! prepared as the file `spare` and renamed only once its header and preamble are durable, so those are never torn.
//!
//! # Reusing files
//! In format 2, each sector also stores its segment and sequence numbers, so that it can be verified by itself. Once such
//! a segment is purged, its file can be overwritten by a new one, whose header names it as the *predecessor*. **An intact
//! sector of the predecessor is read as zeros,** and the rules below then apply unchanged. A damaged one is not, and is
//! corruption like any other data in unused space. Releases before 0.8.0 read only format 1, so a log starts segments in
//! format 2 only after [`SegmentLog::set_reuse`].
//!
//! # Recovering from torn writes
//! The writer starts a batch only after the previous one was synced, and acknowledges a batch only after its own sync.
//! Therefore at most the last batch is unacknowledged, and the rest of the file after it is zero. Disks write sectors
//! atomically, so after a crash each sector of that batch is either new or still zero, in any combination.
//!
//! Recovery classifies each sector as written (its CRC matches), blank (512 zeros) or damaged. A written sector
//! contains a marker byte with four bits set, so it is never all zero or one bit flip away from it. Then:
//!
//! * If all sectors of a batch are written, the batch is kept, whether or not it was acknowledged.
//! * If some are blank, the batch is in the last segment and is not its preamble, and every later sector is blank or
//!   belongs to the *same* batch, then the batch was torn before its sync and is discarded. Its sectors are zeroed and
//!   synced before anything else is written.
//! * Anything else is corruption: a damaged sector, a torn batch followed by another batch or segment, a frame that
//!   does not parse, a gap in the sequence numbers, or data where nothing was written.
//!
//! A bit flip is therefore never mistaken for a torn write, even in the last batch. In exchange, a disk that tears a
//! write *within* a 512-byte sector leaves a log that fails to open. [`SalvagedLog`] rebuilds such a log.
//!
//! Recovery cannot detect final batches whose sectors reverted to zero, or a deleted last segment. The caller detects
//! those by comparing [`SegmentLog::end`] with an [`EndRecord`].
//!
//! Recovery rewrites the last complete batch before syncing it, because after a failed sync the kernel may hold pages
//! that are marked clean but never reached the disk.

mod background_io;
#[cfg(any(test, feature = "testing"))]
pub mod conformance;
mod end_record;
mod error;
mod frame;
mod header;
mod index;
#[cfg(any(test, feature = "testing"))]
mod memory;
mod pool;
mod rebuild;
mod recover;
mod salvage;
mod sector;
mod sector_file;
mod sector_reader;
mod segment;
mod segment_log;
mod shared;
mod spare;
mod sync_metrics;
mod verify;
mod writer;

#[cfg(test)]
mod tests;

use std::fmt;
use std::io;
use std::ops::Range;

use bytes::Bytes;
use types::NodeId;

pub use end_record::{EndRecord, LogEnd};
pub use error::LogError;
#[cfg(any(test, feature = "testing"))]
pub use memory::MemoryLog;
pub use rebuild::{SalvagedLog, remove_damaged_segments};
pub use salvage::salvage;
pub use segment_log::{Appender, LogOptions, SegmentLog};
pub use spare::has_next_segment;
pub use sync_metrics::{SyncDelay, observe_syncs, sync_delay, watch_sync};

/// Identifies a log entry by its position and the leader that appended it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogId {
    /// The leader's Raft term.
    pub term: u64,
    pub leader: NodeId,
    /// Zero-based position in the log.
    pub index: u64,
}

/// This node's Raft vote: the latest candidate or leader that it has agreed to follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Vote {
    /// The Raft term of the vote.
    pub term: u64,
    pub node: NodeId,
    /// Whether a quorum has granted the vote, which makes `node` the leader rather than a candidate.
    pub committed: bool,
}

/// The content of a log entry, already encoded and encrypted by the caller.
#[derive(Clone, PartialEq, Eq)]
pub enum Payload {
    /// The no-op entry that a new leader appends.
    Blank,
    /// A membership change.
    Membership(Bytes),
    /// A command for the state machine.
    Command(Bytes),
}

impl Payload {
    /// Returns the payload's bytes, which are empty for a blank entry.
    pub fn bytes(&self) -> &[u8] {
        match self {
            Self::Blank => &[],
            Self::Membership(bytes) | Self::Command(bytes) => bytes,
        }
    }
}

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Blank => f.write_str("Blank"),
            Self::Membership(bytes) => write!(f, "Membership({} bytes)", bytes.len()),
            Self::Command(bytes) => write!(f, "Command({} bytes)", bytes.len()),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    pub id: LogId,
    pub payload: Payload,
}

/// The current state of the log, including changes that are not durable yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogState {
    /// The last saved vote.
    pub vote: Option<Vote>,
    /// The last entry that was purged.
    pub purged: Option<LogId>,
    /// The last entry, or the purge point if no entry follows it.
    pub last: Option<LogId>,
    /// Total frame size of the entries after the purge point.
    pub bytes: u64,
}

/// Callback that receives the result of an I/O operation.
///
/// It runs on the writer thread, so it must not block and must not call or drop the store.
pub type IoCallback = Box<dyn FnOnce(io::Result<()>) + Send>;

/// A durable log of Raft entries. The vote shares the same I/O order as the entries.
///
/// # Correctness
/// All changes go through one queue. `done` callbacks run in submission order, and receive `Ok` only once the change
/// and all earlier ones are durable. After a failed write or sync, every later change fails: the store must not be used
/// again, and the process exits. A change is visible to readers as soon as the call returns. Calls that make a change
/// block while the queue is full.
pub trait LogStore: Send + Sync {
    /// Appends entries, which must be contiguous with the log. If there is a gap or an entry is too large, nothing is
    /// appended.
    fn append(&self, entries: Vec<LogEntry>, done: IoCallback);

    fn save_vote(&self, vote: Vote, done: IoCallback);

    /// Returns the entries in `range` that are present in the log, starting from the lowest index. Stops at `max_bytes`
    /// of payload, but always includes the first entry.
    ///
    /// # Errors
    /// Fails if a file cannot be read or a checksum does not match.
    fn read(&self, range: Range<u64>, max_bytes: usize) -> io::Result<Vec<LogEntry>>;

    /// Like [`Self::read`], but returns `None` instead of reading a file.
    fn read_cached(&self, range: Range<u64>, max_bytes: usize) -> Option<Vec<LogEntry>>;

    /// Returns whether the queue is full, so that the next change would block.
    fn is_queue_full(&self) -> bool;

    /// Removes the entries after `last`, or all unpurged entries if `last` is `None`. Does not wait for the disk, but
    /// no later change becomes durable before this one.
    ///
    /// # Errors
    /// Fails if the store has failed or `last` is before the purge point.
    fn truncate_after(&self, last: Option<u64>) -> io::Result<()>;

    /// Removes the entries up to and including `up_to`. If `up_to` is past the end of the log, the log becomes empty
    /// and continues after `up_to`. If it is before the purge point, nothing changes. Does not wait for the disk; files
    /// are deleted once the purge is durable.
    ///
    /// # Errors
    /// Fails if the store has failed.
    fn purge(&self, up_to: LogId) -> io::Result<()>;

    /// Starts a new segment in a blank file. The earlier ones are deleted, and not reused, as soon as all their entries are
    /// purged. Does not wait for the disk, and starts no segment if there is no space for it.
    ///
    /// # Errors
    /// Fails if the store has failed.
    fn roll(&self) -> io::Result<()>;

    /// Returns a lower bound on the indexes of the entries still on disk. Purged and replaced entries count as being on
    /// disk until their file is deleted or completely overwritten.
    fn on_disk_from(&self) -> u64;

    /// Returns the log's bounds and the vote.
    fn state(&self) -> LogState;

    /// Records the ID of the last committed entry. The ID is written with the next batch and does not trigger a
    /// separate sync.
    fn save_committed(&self, committed: LogId);

    /// Returns the last recorded commit ID. After opening, it is never past the end of the log.
    fn committed(&self) -> Option<LogId>;

    /// Returns the error that made the store fail permanently, if any.
    fn failed(&self) -> Option<LogError>;
}
