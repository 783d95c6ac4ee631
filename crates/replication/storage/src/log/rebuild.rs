//! Rebuilds a damaged Raft log from its readable frames, and determines whether anything needed was lost.
//!
//! # Correctness
//! Frames are numbered consecutively, so unreadable ones show up as holes. A hole can hide entries, votes and
//! truncations.
//!
//! * Only an unbroken run of entries directly after the checkpoint is kept. The run continues across a hole if the
//!   entries on both sides come from the same leader, which implies the same prefix, or if the hole is a single frame,
//!   which cannot be both a truncation and a replacement.
//! * The [`LogEnd`] record summarizes every frame before its sequence number. If all holes lie before it and the end of
//!   the log is readable, the vote and the last entry are known exactly. Otherwise only lower bounds are known.
//! * The new log is a single segment, which is durable before it gets its name. It continues the sequence numbers, so
//!   an interrupted rebuild can be repeated.
//!
//! The old segments move to `damaged/`, in case no other node has their data either.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::{fmt, fs, io};

use types::{ClusterId, NodeId};

use super::frame::{Frame, LogRecord, Preamble};
use super::salvage::DamagedSegment;
use super::sector::{Batch, Format, SECTOR_BYTES, SectorAddress, resembles_written};
use super::segment::{Directory, SECOND_BATCH, SEGMENT_BYTES_LIMIT, SystemDisk, file_name, sector_offset};
use super::spare::Allocation;
use super::{LogEnd, LogEntry, LogError, LogId, LogOptions, Vote};

const DAMAGED: &str = "damaged";
/// Fewer nonzero bytes than this in unused space are bit flips, and not the remains of a frame.
const STRAY_BYTES: usize = 4;

/// The readable contents of a closed log. Holds the log's lock.
pub struct SalvagedLog {
    directory: Directory,
    segments: Vec<u32>,
    checkpoint: Option<LogId>,
    recorded: LogEnd,
    /// The unbroken run of entries after the checkpoint.
    entries: Vec<LogEntry>,
    /// Whether the log had entries after that run.
    is_broken: bool,
    vote: Option<Vote>,
    purged: Option<LogId>,
    committed: Option<LogId>,
    /// The last readable entry, whether or not it is kept.
    last_seen: Option<LogId>,
    /// The number of unreadable frames since that entry.
    skipped: u64,
    next_sequence: u64,
    /// The sequence number after the last hole.
    hole_end: u64,
    /// Whether the last readable frame is followed by unused space.
    has_clean_end: bool,
}

impl fmt::Debug for SalvagedLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SalvagedLog").field("last", &self.last()).finish_non_exhaustive()
    }
}

impl SalvagedLog {
    /// Reads the entries after `checkpoint`, without modifying the log.
    ///
    /// # Errors
    /// Fails if the log is in use or unreadable, belongs to another node, or has an unsupported format version.
    pub fn read(
        path: &Path,
        cluster: ClusterId,
        node: NodeId,
        checkpoint: Option<LogId>,
        recorded: LogEnd,
    ) -> Result<Self, LogError> {
        let directory = Directory::open(path, cluster, node, Arc::new(SystemDisk))?;
        let mut log = Self {
            segments: directory.segments()?,
            directory,
            checkpoint,
            recorded,
            entries: Vec::new(),
            is_broken: false,
            vote: recorded.vote,
            purged: None,
            committed: None,
            last_seen: None,
            skipped: 0,
            next_sequence: 0,
            hole_end: 0,
            has_clean_end: false,
        };
        for number in log.segments.clone() {
            log.read_segment(number)?;
        }
        // Purged entries may be encrypted under a retired barrier key term, so they cannot replace a checkpoint.
        if log.purged > checkpoint {
            log.entries.clear();
        }
        Ok(log)
    }

    /// Returns the highest vote that the log is known to have held.
    pub const fn vote(&self) -> Option<Vote> {
        self.vote
    }

    /// Returns the last entry that is still usable.
    pub fn last(&self) -> Option<LogId> {
        self.entries.last().map(|entry| entry.id).or(self.checkpoint)
    }

    /// Returns the last entry that the log is known to have held.
    pub fn former_last(&self) -> Option<LogId> {
        let saw_last = self.last_seen.is_some() && self.skipped == 0 && self.next_sequence >= self.recorded.sequence;
        let recorded = self.recorded.last.filter(|_| !saw_last);
        self.last_seen.max(recorded).max(self.purged).max(self.checkpoint)
    }

    /// Returns whether entries that the checkpoint does not cover are known to be lost.
    pub fn has_lost_entries(&self) -> bool {
        self.is_broken || self.last() < self.former_last()
    }

    /// Returns whether [`Self::vote`] and [`Self::former_last`] are exact, and not just lower bounds.
    pub fn is_exact(&self) -> bool {
        self.has_clean_end && (self.hole_end..=self.next_sequence).contains(&self.recorded.sequence)
    }

    /// Durably replaces the log with one that holds the usable entries and `vote`.
    pub fn rebuild(self, vote: Option<Vote>, options: LogOptions) -> Result<(), LogError> {
        let number = self.segments.last().map_or(1, |last| last + 1);
        let first = self.next_sequence.max(self.recorded.sequence);
        let committed = self.committed.filter(|id| self.contains(*id));
        let preamble = Preamble { vote, purged: self.checkpoint, committed, next: self.first_index() };
        // The cluster version is not known here, and every release reads this format.
        let format = Format::V1;
        let mut batch = Batch::new(format);
        for (sequence, entry) in (first + 1..).zip(self.entries) {
            LogRecord::Entry(entry).encode(sequence, &mut batch);
        }
        let bytes = sector_offset(SECOND_BATCH + format.sectors_for(batch.len())).max(options.segment_bytes);
        if bytes > SEGMENT_BYTES_LIMIT {
            return Err(LogError::TooLargeToRepair(bytes));
        }
        let spare = self.directory.preallocate_spare(bytes, Allocation::Zeros, &AtomicBool::new(false))?;
        let sectors = batch.finalize(SectorAddress { segment: number, sector: SECOND_BATCH, batch: first + 1 });
        self.directory.prefill_spare(&spare, sectors)?;
        self.directory.start_segment(spare, format, number, first, preamble)?;

        let damaged = self.directory.path().join(DAMAGED);
        crate::checkpoint::fsync::create_directory(&damaged).map_err(LogError::io("create", &damaged))?;
        for name in self.segments.into_iter().map(file_name) {
            let path = self.directory.path().join(&name);
            fs::rename(&path, damaged.join(name)).map_err(LogError::io("move", &path))?;
            self.directory.sync()?;
        }
        Ok(())
    }

    fn read_segment(&mut self, number: u32) -> Result<(), LogError> {
        let segment = DamagedSegment::read(&self.directory, number)?.ok_or(LogError::WrongOwner { segment: number })?;
        let data = segment.frame_data();
        let end = segment.take_frames(&data, &mut |frame| self.replay(frame));
        // The next frame would be in the same sector, or at the start of the following one.
        let nearby = segment.format.sectors_for(end) + 1;
        let nearby_end = nearby * segment.format.data_bytes();
        let is_cut_off = data.len() < nearby_end && self.directory.load(number, 0).is_err();
        let stray = data[end..data.len().min(nearby_end)].iter().filter(|byte| **byte != 0).count();
        let has_later_data =
            segment.sectors.as_chunks::<SECTOR_BYTES>().0.iter().skip(nearby).any(|sector| resembles_written(sector));
        self.has_clean_end = end > 0 && !is_cut_off && stray < STRAY_BYTES && !has_later_data;
        Ok(())
    }

    fn replay(&mut self, Frame { sequence, record, .. }: Frame) {
        // An earlier frame can only appear here through a misdirected write.
        let Some(skipped) = sequence.checked_sub(self.next_sequence) else { return };
        let is_start = self.next_sequence == 0
            && matches!(&record, LogRecord::Preamble(preamble) if preamble.next <= self.first_index());
        if skipped > 0 && !is_start {
            self.skipped += skipped;
            self.hole_end = sequence;
        }
        self.next_sequence = sequence + 1;
        match record {
            LogRecord::Entry(entry) => self.push(entry),
            LogRecord::Vote(vote) => self.raise_vote(Some(vote)),
            LogRecord::Truncate(next) => self.continue_at(next),
            LogRecord::Purge(id) => self.purged = Some(id),
            LogRecord::Committed(id) if self.contains(id) => self.committed = Some(id),
            LogRecord::Committed(_) => {}
            LogRecord::Preamble(preamble) => {
                self.raise_vote(preamble.vote);
                self.purged = preamble.purged;
                self.continue_at(preamble.next);
            }
        }
    }

    fn raise_vote(&mut self, vote: Option<Vote>) {
        self.vote = self.vote.into_iter().chain(vote).max_by_key(|vote| (vote.term, vote.node, vote.committed));
    }

    /// Notes that the log's next entry has the index `next`.
    fn continue_at(&mut self, next: u64) {
        let length = usize::try_from(next.saturating_sub(self.first_index())).unwrap_or(usize::MAX);
        self.is_broken = length > self.entries.len() || (self.is_broken && length > 0);
        if length < self.entries.len() && !self.is_broken && self.skipped == 0 {
            self.last_seen = self.entries[..length].last().map(|entry| entry.id);
        }
        self.entries.truncate(length);
    }

    fn push(&mut self, entry: LogEntry) {
        let id = entry.id;
        self.continue_at(id.index);
        if id.index >= self.first_index() {
            let is_adjacent = !self.is_broken && self.skipped <= 1;
            let follows = self.entries.last().map_or(Some(id) > self.checkpoint, |previous| {
                is_adjacent || (previous.id.term, previous.id.leader) == (id.term, id.leader)
            });
            self.is_broken = !follows || id.index != self.first_index() + self.entries.len() as u64;
            if !self.is_broken {
                self.entries.push(entry);
            }
        }
        self.last_seen = Some(id);
        self.skipped = 0;
    }

    fn first_index(&self) -> u64 {
        self.checkpoint.map_or(0, |id| id.index + 1)
    }

    fn contains(&self, id: LogId) -> bool {
        self.entries.binary_search_by_key(&id, |entry| entry.id).is_ok()
    }
}

/// Durably deletes the segments that [`SalvagedLog::rebuild`] replaced in the log at `path`.
pub fn remove_damaged_segments(path: &Path) -> Result<(), LogError> {
    let damaged = path.join(DAMAGED);
    match fs::remove_dir_all(&damaged).and_then(|()| fs::File::open(path)?.sync_all()) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(LogError::io("remove", &damaged)(error)),
        _ => Ok(()),
    }
}
