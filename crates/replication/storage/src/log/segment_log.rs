//! The on-disk log store.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use types::{ClusterId, NodeId, limits};

use super::background_io::Housekeeper;
use super::frame::{self, COMMITTED_FRAME_BYTES, Frame, LogRecord, Preamble, entry_frame_bytes};
use super::index::{Index, UncachedEntry};
use super::pool;
use super::recover::{Recovered, RetainedSegment, recover};
use super::sector::{Batch, Format, SECTOR_BYTES};
use super::segment::{Directory, Disk, SECOND_BATCH, SEGMENT_BYTES_LIMIT, Segment, SystemDisk, sector_offset};
use super::shared::{Bounds, Shared};
use super::spare::{Allocation, SPARE};
use super::verify::verify;
use super::writer::{Usage, Writer};
use super::{IoCallback, LogEnd, LogEntry, LogError, LogId, LogState, LogStore, Vote};

/// Maximum bytes of frame data per file read, unless a single entry is larger.
const READ_BYTES: u32 = 1 << 20;
/// The smallest segment has room for the header, the preamble and some data.
const MIN_SEGMENT_SECTORS: u64 = 4;
/// Maximum size of a log's first segment. It starts before the cluster version is known, so it has format 1 and its file
/// can never be reused. It only has to last until [`SegmentLog::set_reuse`] is called.
const FIRST_SEGMENT_BYTES: u64 = 256 << 10;

/// Timeout for the deletion of segments that have been purged, and how often it is checked.
const DELETION_TIMEOUT: Duration = Duration::from_secs(30);
const DELETION_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Size limits of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogOptions {
    /// Size of a new segment, except that a log's first one may be smaller. Must be a multiple of 512.
    pub segment_bytes: u64,
    /// Maximum total size, in bytes, of the frames that are written and synced at once. Also limited by the segment
    /// size.
    pub batch_bytes: usize,
    /// Callers block once the queued frames reach this size, in bytes.
    pub queue_bytes: usize,
    /// Callers block once this many changes are queued.
    pub queue_changes: usize,
    /// Size of the in-memory entry cache for reads, in bytes.
    pub cache_bytes: usize,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            segment_bytes: limits::LOG_SEGMENT_BYTES,
            batch_bytes: limits::LOG_BATCH_BYTES,
            queue_bytes: limits::LOG_QUEUE_BYTES,
            queue_changes: limits::LOG_QUEUE_CHANGES,
            cache_bytes: limits::LOG_CACHE_BYTES,
        }
    }
}

impl LogOptions {
    fn check(&self) -> Result<(), LogError> {
        let sector_bytes = SECTOR_BYTES as u64;
        if !self.segment_bytes.is_multiple_of(sector_bytes) {
            return Err(LogError::Options("the segment size must be a multiple of the sector size"));
        }
        if !(MIN_SEGMENT_SECTORS * sector_bytes..=SEGMENT_BYTES_LIMIT).contains(&self.segment_bytes) {
            return Err(LogError::Options("the segment size must be between 2 KiB and 1 GiB"));
        }
        if self.queue_bytes == 0 || self.queue_changes == 0 {
            return Err(LogError::Options("the queue limits must be greater than zero"));
        }
        Ok(())
    }

    /// Returns how many bytes of frame data fit in a new segment of any format, leaving space for one commit ID frame.
    fn capacity_bytes(&self) -> usize {
        let sectors = usize::try_from(self.segment_bytes).unwrap_or(usize::MAX) / SECTOR_BYTES;
        (sectors - SECOND_BATCH) * Format::V2.data_bytes() - COMMITTED_FRAME_BYTES
    }
}

/// A [`LogStore`] backed by a directory of segment files. Dropping it flushes the queued changes.
#[derive(Debug)]
pub struct SegmentLog {
    pub(super) shared: Arc<Shared>,
    stop: Arc<AtomicBool>,
    /// The writer thread, followed by the housekeeper thread that it depends on.
    threads: Vec<JoinHandle<()>>,
    /// Holds the directory lock until the threads have exited.
    directory: Arc<Directory>,
}

impl SegmentLog {
    /// Opens a node's log, or creates an empty one.
    ///
    /// # Errors
    /// Fails if the directory is in use, belongs to another node, is corrupt, or cannot be read or written.
    pub fn open(path: &Path, cluster: ClusterId, node: NodeId) -> Result<Self, LogError> {
        Self::open_with(path, cluster, node, LogOptions::default())
    }

    /// Opens a log with custom size limits.
    ///
    /// # Errors
    /// Same as [`SegmentLog::open`], and also fails if the options are invalid.
    pub fn open_with(path: &Path, cluster: ClusterId, node: NodeId, options: LogOptions) -> Result<Self, LogError> {
        Self::open_on(Arc::new(SystemDisk), path, cluster, node, options)
    }

    /// Returns a handle that completion callbacks can use to append.
    pub fn appender(&self) -> Appender {
        Appender(Arc::clone(&self.shared))
    }

    /// Returns how far the log has been written.
    pub fn end(&self) -> LogEnd {
        self.shared.end()
    }

    /// Reads all segments and checks them for damage. Appends can continue meanwhile.
    ///
    /// # Errors
    /// Returns the first damage found. To remove it, roll the log and purge the older segments.
    pub fn verify(&self) -> Result<(), LogError> {
        verify(&self.directory, &self.shared)
    }

    /// Sets whether new segments use the format that lets their files be reused. Releases before 0.8.0 cannot read it.
    /// To remove it from the log, forbid it, roll the log and purge the older segments.
    pub fn set_reuse(&self, is_allowed: bool) {
        self.shared.set_reuse(is_allowed);
    }

    /// Waits until the last segment in the format that [`Self::set_reuse`] allows has been durably deleted.
    ///
    /// # Errors
    /// Fails if one remains, or if a segment's header cannot be read.
    pub fn wait_until_downgraded(&self) -> io::Result<()> {
        let deadline = Instant::now() + DELETION_TIMEOUT;
        while self.has_reusable_format()? {
            if Instant::now() >= deadline {
                return Err(io::Error::other("the log still has a segment in the newer format"));
            }
            thread::sleep(DELETION_POLL_INTERVAL);
        }
        Ok(self.directory.sync()?)
    }

    pub(super) fn has_reusable_format(&self) -> Result<bool, LogError> {
        for number in self.directory.segments()? {
            match self.directory.load(number, 0) {
                Ok(loaded) if loaded.segment.format == Format::V2 => return Ok(true),
                // The segment was purged in the meantime.
                Err(LogError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => {}
                loaded => _ = loaded?,
            }
        }
        pool::has_files(&self.directory)
    }

    /// Sets the free space that other files need. While the disk has less, purged segments are deleted and not reused.
    pub fn leave_free(&self, bytes: u64) {
        self.shared.set_space_needed_elsewhere(bytes);
    }

    pub(super) fn open_on(
        disk: Arc<dyn Disk>,
        path: &Path,
        cluster: ClusterId,
        node: NodeId,
        options: LogOptions,
    ) -> Result<Self, LogError> {
        options.check()?;
        let directory = Arc::new(Directory::open(path, cluster, node, disk)?);
        let found = recover(&directory, options.cache_bytes)?;
        directory.remove(SPARE)?;
        pool::remove_leftovers(&directory)?;
        let stop = Arc::new(AtomicBool::new(false));
        let recovered = match found {
            Some(recovered) => {
                directory.sync()?;
                recovered
            }
            None => {
                let bytes = options.segment_bytes.min(FIRST_SEGMENT_BYTES);
                let spare = directory.preallocate_spare(bytes, Allocation::Zeros, &stop)?;
                let segment = directory.start_segment(spare, Format::V1, 1, 0, Preamble::default())?;
                Recovered {
                    index: Index::new(0, options.cache_bytes),
                    state: Preamble::default(),
                    segments: vec![RetainedSegment::new(Arc::new(segment))],
                    next_sector: SECOND_BATCH,
                    next_sequence: 1,
                }
            }
        };
        Self::start(directory, recovered, stop, options)
    }

    fn start(
        directory: Arc<Directory>,
        recovered: Recovered,
        stop: Arc<AtomicBool>,
        options: LogOptions,
    ) -> Result<Self, LogError> {
        let Recovered { index, state, segments, next_sector, next_sequence } = recovered;
        let retained = VecDeque::from(segments);
        let Some(segment) = retained.back().map(|retained| Arc::clone(&retained.segment)) else {
            return Err(LogError::Writer("there is no segment"));
        };
        let capacity_bytes = options.capacity_bytes();
        let bounds = Bounds {
            queue_bytes: options.queue_bytes,
            queue_changes: options.queue_changes,
            frame_bytes: capacity_bytes.min(entry_frame_bytes(limits::LOG_PAYLOAD_BYTES)),
        };
        let files: BTreeMap<_, _> =
            retained.iter().map(|retained| (retained.segment.number, Arc::clone(&retained.segment))).collect();
        let mut lowest = BTreeMap::new();
        for retained in &retained {
            lowest.extend(retained.lowest.map(|index| (retained.segment.number, index)));
            let predecessor = retained.segment.predecessor;
            lowest.extend(predecessor.and_then(|predecessor| Some((predecessor.segment, predecessor.lowest?))));
        }
        tracing::info!(
            segments = files.len(),
            first = index.first(),
            next = index.next(),
            bytes = index.bytes(),
            "opened the log",
        );
        let shared = Arc::new(Shared::new(index, state, next_sequence, files, lowest, bounds));
        let (housekeeper, housekeeper_thread) =
            Housekeeper::start(Arc::clone(&directory), options.segment_bytes, Arc::clone(&stop), Arc::clone(&shared))?;
        let writer = Writer {
            shared: Arc::clone(&shared),
            directory: Arc::clone(&directory),
            housekeeper,
            segment_bytes: options.segment_bytes,
            batch_bytes: options.batch_bytes.min(capacity_bytes),
            batch: Batch::new(segment.format),
            is_reusable: segment.format == Format::V2,
            segment,
            retained,
            usage: Usage::default(),
            next_sector,
            next_sequence,
            written: state,
            locations: Vec::new(),
        };
        let failed = LogError::io("start a thread for", directory.path());
        let writer_thread =
            thread::Builder::new().name("log-writer".to_owned()).spawn(move || writer.run()).map_err(failed)?;
        Ok(Self { shared, stop, threads: vec![writer_thread, housekeeper_thread], directory })
    }
}

/// Appends to a [`SegmentLog`] from its completion callbacks, which must not call or drop the log itself.
#[derive(Clone, Debug)]
pub struct Appender(Arc<Shared>);

impl Appender {
    /// Appends entries, like [`LogStore::append`].
    ///
    /// # Correctness
    /// If the queue is full, a callback that appends will deadlock. Each callback must therefore append at most once,
    /// and nothing else may append to the same log.
    pub fn append(&self, entries: Vec<LogEntry>, done: IoCallback) {
        self.0.append(entries, done);
    }
}

impl Drop for SegmentLog {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        self.shared.close();
        for thread in self.threads.drain(..) {
            // If the thread panicked, the log has already been marked as failed.
            let _ = thread.join();
        }
    }
}

impl LogStore for SegmentLog {
    fn append(&self, entries: Vec<LogEntry>, done: IoCallback) {
        self.shared.append(entries, done);
    }

    fn save_vote(&self, vote: Vote, done: IoCallback) {
        self.shared.save_vote(vote, done);
    }

    fn read(&self, range: Range<u64>, max_bytes: usize) -> io::Result<Vec<LogEntry>> {
        let (wanted, segments, cached) = self.shared.collect(range, max_bytes);
        if wanted.is_empty() {
            return Ok(cached);
        }
        let mut entries = Vec::with_capacity(wanted.len() + cached.len());
        let mut rest = wanted.as_slice();
        while let Some(first) = rest.first() {
            let near = |wanted: &&UncachedEntry| {
                wanted.segment == first.segment && wanted.offset - first.offset + wanted.frame_bytes <= READ_BYTES
            };
            let (run, later) = rest.split_at(rest.iter().take_while(near).count().max(1));
            let Some(segment) = segments.get(&first.segment) else {
                return Err(io::Error::new(
                    io::ErrorKind::NotFound,
                    format!("log segment {} is not open", first.segment),
                ));
            };
            read_run(segment, run, &mut entries)?;
            rest = later;
        }
        entries.extend(cached);
        Ok(entries)
    }

    fn read_cached(&self, range: Range<u64>, max_bytes: usize) -> Option<Vec<LogEntry>> {
        let (uncached, _, cached) = self.shared.collect(range, max_bytes);
        uncached.is_empty().then_some(cached)
    }

    fn is_queue_full(&self) -> bool {
        self.shared.is_queue_full()
    }

    fn truncate_after(&self, last: Option<u64>) -> io::Result<()> {
        Ok(self.shared.truncate_after(last)?)
    }

    fn purge(&self, up_to: LogId) -> io::Result<()> {
        Ok(self.shared.purge(up_to)?)
    }

    fn roll(&self) -> io::Result<()> {
        Ok(self.shared.roll()?)
    }

    fn on_disk_from(&self) -> u64 {
        self.shared.on_disk_from()
    }

    fn state(&self) -> LogState {
        self.shared.state()
    }

    fn save_committed(&self, committed: LogId) {
        self.shared.set_committed(committed);
    }

    fn committed(&self) -> Option<LogId> {
        self.shared.committed()
    }

    fn failed(&self) -> Option<LogError> {
        self.shared.failed()
    }
}

/// Reads nearby entries of one segment with a single file read.
fn read_run(segment: &Segment, run: &[UncachedEntry], entries: &mut Vec<LogEntry>) -> Result<(), LogError> {
    let (Some(first), Some(last)) = (run.first(), run.last()) else { return Ok(()) };
    let data_bytes = segment.format.data_bytes();
    let first_sector = first.offset as usize / data_bytes;
    let end = last.offset as usize + last.frame_bytes as usize;
    let sectors = segment
        .read(first_sector, end.div_ceil(data_bytes) - first_sector)
        .map_err(|error| unreadable(segment, first, error))?;
    let data = segment.format.frame_data(&sectors);
    for wanted in run {
        let start = wanted.offset as usize - first_sector * data_bytes;
        let what = match frame::decode(&data[start..start + wanted.frame_bytes as usize]) {
            Ok(Some(Frame { record: LogRecord::Entry(entry), .. })) if entry.id == wanted.id => {
                entries.push(entry);
                continue;
            }
            Ok(_) => "found a different frame at the entry's offset",
            Err(what) => what,
        };
        return Err(unreadable(segment, wanted, io::Error::new(io::ErrorKind::InvalidData, what)));
    }
    Ok(())
}

fn unreadable(segment: &Segment, wanted: &UncachedEntry, source: io::Error) -> LogError {
    LogError::Entry {
        index: wanted.id.index,
        segment: wanted.segment,
        offset: sector_offset(wanted.offset as usize / segment.format.data_bytes()),
        source: Arc::new(source),
    }
}
