//! The log writer thread. It drains the queue, writes and syncs once per batch, and then runs the callbacks in order.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::background_io::Housekeeper;
use super::frame::{COMMITTED_FRAME_BYTES, LogRecord, Preamble};
use super::pool::Purged;
use super::recover::RetainedSegment;
use super::sector::{Batch, Format, SectorAddress};
use super::segment::{Directory, SECOND_BATCH, Segment, sector_offset};
use super::shared::{Change, Shared, Work};
use super::spare::{Allocation, Spare};
use super::sync_metrics::{timed, watch_sync};
use super::{LogError, LogId};

/// The average batch size from which the metadata of each sync costs less than writing zeros.
const LARGE_BATCH_BYTES: u64 = 16 << 10;

#[derive(Debug)]
pub(super) struct Writer {
    pub(super) shared: Arc<Shared>,
    pub(super) directory: Arc<Directory>,
    pub(super) housekeeper: Housekeeper,
    pub(super) segment_bytes: u64,
    pub(super) batch_bytes: usize,
    /// The active segment, which is the last one in `retained`.
    pub(super) segment: Arc<Segment>,
    pub(super) retained: VecDeque<RetainedSegment>,
    /// Whether the active segment's file may be reused once it is purged.
    pub(super) is_reusable: bool,
    /// The number of batches that this writer has added to the active segment, and their sectors.
    pub(super) usage: Usage,
    pub(super) next_sector: usize,
    pub(super) next_sequence: u64,
    /// The log state after all frames written so far. Callers see this state plus the queued changes.
    pub(super) written: Preamble,
    pub(super) batch: Batch,
    /// The `(index, ticket, offset)` of each entry in the batch.
    pub(super) locations: Vec<(u64, u64, u32)>,
}

impl Writer {
    /// Writes until the log is closed.
    pub(super) fn run(mut self) {
        let _abandoned = AbandonOnDrop(Arc::clone(&self.shared));
        self.housekeeper.request_spare(Allocation::Zeros);
        self.drop_purged();
        let mut changes = Vec::new();
        while let Some(taken) = self.shared.take_batch(&mut changes, self.batch_bytes) {
            let result = match taken.failed {
                Some(error) => Err(error),
                None => self.write(&changes, taken.committed).inspect_err(|error| self.shared.fail(error)),
            };
            for change in changes.drain(..) {
                change.complete(result.as_ref().copied());
            }
            if result.is_ok() {
                self.drop_purged();
            }
            tasks::thread_heap::collect_if_due();
        }
        let committed = self.shared.committed();
        if self.shared.failed().is_none() && committed != self.written.committed {
            // No caller waits for this write, so its result is ignored. The next open reports what reached the disk.
            let _ = self.write_batch(&[], committed).inspect_err(|error| self.shared.fail(error));
        }
    }

    fn write(&mut self, changes: &[Change], committed: Option<LogId>) -> Result<(), LogError> {
        if changes.first().is_some_and(|change| matches!(change.work, Work::Roll)) {
            watch_sync(|| self.roll())?;
        }
        if changes.iter().any(|change| matches!(change.work, Work::Write { .. })) {
            // A file system can stall in any call, not only in the sync.
            watch_sync(|| self.write_batch(changes, committed))?;
        }
        Ok(())
    }

    /// Starts a segment in a blank file, and ensures that all earlier files are deleted instead of reused.
    fn roll(&mut self) -> Result<(), LogError> {
        self.forbid_reuse_of_old_files();
        match self.spare(false) {
            Ok(spare) => self.start_segment_on(spare, self.next_format()),
            Err(error) => {
                tracing::warn!(
                    error = &error as &dyn std::error::Error,
                    "cannot start a new log segment; continuing in the current one"
                );
                self.housekeeper.request_spare(Allocation::Zeros);
                Ok(())
            }
        }
    }

    /// Writes the changes with a single sync. Includes the commit ID if it has changed.
    fn write_batch(&mut self, changes: &[Change], committed: Option<LogId>) -> Result<(), LogError> {
        let bytes = COMMITTED_FRAME_BYTES + changes.iter().map(Change::frame_bytes).sum::<usize>();
        if !self.has_room_for(bytes) {
            self.start_segment()?;
        }
        if !self.has_room_for(bytes) {
            return Err(LogError::Writer("a batch is larger than a segment"));
        }
        let address =
            SectorAddress { segment: self.segment.number, sector: self.next_sector, batch: self.next_sequence };
        self.batch.clear();
        self.locations.clear();
        for change in changes {
            if let Work::Write { record, ticket } = &change.work {
                self.encode(record, *ticket);
            }
        }
        if let Some(committed) = committed.filter(|_| committed != self.written.committed) {
            self.encode(&LogRecord::Committed(committed), 0);
        }
        let sectors = self.segment.format.sectors_for(self.batch.len());
        self.segment.write(address.sector, self.batch.finalize(address))?;
        timed(|| self.segment.sync())?;
        self.next_sector += sectors;
        self.usage.batches += 1;
        self.usage.sectors += sectors;
        self.shared.set_written(self.segment.number, &self.locations, self.next_sequence);
        Ok(())
    }

    fn has_room_for(&self, data_bytes: usize) -> bool {
        self.next_sector + self.segment.format.sectors_for(data_bytes) <= self.segment.sectors
    }

    fn encode(&mut self, record: &LogRecord, ticket: u64) {
        let written = &mut self.written;
        match record {
            LogRecord::Entry(entry) => {
                let index = entry.id.index;
                let offset = self.next_sector * self.segment.format.data_bytes() + self.batch.len();
                // Cannot overflow: segments are smaller than 4 GiB.
                let offset = u32::try_from(offset).unwrap_or(u32::MAX);
                self.locations.push((index, ticket, offset));
                written.next = index.saturating_add(1);
                if let Some(retained) = self.retained.back_mut() {
                    retained.highest = retained.highest.max(Some(index));
                }
            }
            LogRecord::Vote(vote) => written.vote = Some(*vote),
            LogRecord::Truncate(next) => written.next = *next,
            LogRecord::Purge(id) => {
                written.purged = Some(*id);
                written.next = written.next.max(id.index.saturating_add(1));
            }
            LogRecord::Committed(id) => written.committed = Some(*id),
            LogRecord::Preamble(_) => {}
        }
        record.encode(self.next_sequence, &mut self.batch);
        self.next_sequence += 1;
    }

    fn next_format(&self) -> Format {
        if self.shared.allows_reuse() { Format::V2 } else { Format::V1 }
    }

    fn start_segment(&mut self) -> Result<(), LogError> {
        let format = self.next_format();
        if format == Format::V1 {
            self.forbid_reuse_of_old_files();
        }
        let spare = self.spare(format == Format::V2)?;
        self.start_segment_on(spare, format)
    }

    fn forbid_reuse_of_old_files(&mut self) {
        self.is_reusable = false;
        for retained in &mut self.retained {
            retained.reusable = None;
        }
        self.housekeeper.clear_pool();
    }

    fn spare(&self, may_be_reused: bool) -> Result<Spare, LogError> {
        static NEVER: AtomicBool = AtomicBool::new(false);
        if let Some(mut spare) = self.housekeeper.take_spare() {
            let exists = self.directory.has_spare(self.segment_bytes);
            if let Some(predecessor) = spare.predecessor.take_if(|_| !(may_be_reused && exists)) {
                // Unlike a new file, this needs no free space.
                self.directory.erase_spare(&spare, self.segment_bytes)?;
                self.shared.set_removed(predecessor.segment);
            }
            if exists {
                return Ok(spare);
            }
        }
        // Retry here, because disk space may have been freed in the meantime.
        self.directory.preallocate_spare(self.segment_bytes, Allocation::Zeros, &NEVER)
    }

    fn start_segment_on(&mut self, spare: Spare, format: Format) -> Result<(), LogError> {
        let number = self.segment.number + 1;
        let segment = self.directory.start_segment(spare, format, number, self.next_sequence, self.written)?;
        self.segment.deactivate();
        if let Some(finished) = self.retained.back_mut() {
            finished.reusable = self.is_reusable.then_some(self.next_sector);
        }
        self.segment = Arc::new(segment);
        self.batch = Batch::new(format);
        self.is_reusable = format == Format::V2;
        self.next_sequence += 1;
        self.next_sector = SECOND_BATCH;
        self.retained.push_back(RetainedSegment::new(Arc::clone(&self.segment)));
        self.shared.add_segment(Arc::clone(&self.segment), self.next_sequence);
        self.housekeeper.request_spare(std::mem::take(&mut self.usage).allocation());
        Ok(())
    }

    /// Releases the oldest segments whose entries are all covered by the durable purge point.
    fn drop_purged(&mut self) {
        while self.retained.len() > 1
            && let Some(oldest) = self.retained.front()
            && oldest.highest.is_none_or(|highest| self.written.purged.is_some_and(|purged| highest <= purged.index))
        {
            let Segment { number, predecessor, .. } = *oldest.segment;
            let purged =
                Purged { number, predecessor, reusable: oldest.reusable, readers: Arc::downgrade(&oldest.segment) };
            self.retained.pop_front();
            self.shared.forget_segment(number);
            self.housekeeper.release(purged);
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Usage {
    batches: u64,
    sectors: usize,
}

impl Usage {
    /// Returns the allocation that suits batches of this average size.
    const fn allocation(&self) -> Allocation {
        let has_large_batches = sector_offset(self.sectors) > self.batches * LARGE_BATCH_BYTES;
        if has_large_batches { Allocation::Reserved } else { Allocation::Zeros }
    }
}

/// Fails the queued changes if the writer thread panics.
struct AbandonOnDrop(Arc<Shared>);

impl Drop for AbandonOnDrop {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.abandon();
        }
    }
}
