//! The log writer thread. It drains the queue, writes and syncs once per batch, and then runs the callbacks in order.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::background_io::Housekeeper;
use super::frame::{COMMITTED_FRAME_BYTES, LogRecord, Preamble};
use super::recover::RetainedSegment;
use super::sector::{Batch, DATA_BYTES, SectorAddress, sectors_for};
use super::sector_file::SectorFile;
use super::segment::{Directory, SECOND_BATCH, Segment};
use super::shared::{Change, Shared, Work};
use super::sync_metrics::{timed, watch_sync};
use super::{LogError, LogId};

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
        self.housekeeper.request_spare();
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

    /// Starts a new segment, unless the current one is intact and contains only its preamble.
    fn roll(&mut self) -> Result<(), LogError> {
        if self.next_sector == SECOND_BATCH && !self.shared.is_damaged() {
            return Ok(());
        }
        match self.spare() {
            Ok(spare) => self.start_segment_on(spare),
            Err(error) => {
                tracing::warn!(
                    error = &error as &dyn std::error::Error,
                    "cannot start a new log segment; continuing in the current one"
                );
                self.housekeeper.request_spare();
                Ok(())
            }
        }
    }

    /// Writes the changes with a single sync. Includes the commit ID if it has changed.
    fn write_batch(&mut self, changes: &[Change], committed: Option<LogId>) -> Result<(), LogError> {
        let bytes = COMMITTED_FRAME_BYTES + changes.iter().map(Change::frame_bytes).sum::<usize>();
        if self.next_sector + sectors_for(bytes) > self.segment.sectors {
            self.start_segment()?;
        }
        if self.next_sector + sectors_for(bytes) > self.segment.sectors {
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
        let sectors = sectors_for(self.batch.len());
        self.segment.write(address.sector, self.batch.finalize(address))?;
        timed(|| self.segment.sync())?;
        self.next_sector += sectors;
        self.shared.set_written(self.segment.number, &self.locations, self.next_sequence);
        Ok(())
    }

    fn encode(&mut self, record: &LogRecord, ticket: u64) {
        let written = &mut self.written;
        match record {
            LogRecord::Entry(entry) => {
                let index = entry.id.index;
                // Cannot overflow: segments are smaller than 4 GiB.
                let offset = u32::try_from(self.next_sector * DATA_BYTES + self.batch.len()).unwrap_or(u32::MAX);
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

    fn start_segment(&mut self) -> Result<(), LogError> {
        let spare = self.spare()?;
        self.start_segment_on(spare)
    }

    fn spare(&self) -> Result<SectorFile, LogError> {
        static NEVER: AtomicBool = AtomicBool::new(false);
        match self.housekeeper.take_spare().filter(|_| self.directory.has_spare(self.segment_bytes)) {
            Some(spare) => Ok(spare),
            // Retry here, because disk space may have been freed in the meantime.
            None => self.directory.preallocate_spare(self.segment_bytes, &NEVER),
        }
    }

    fn start_segment_on(&mut self, spare: SectorFile) -> Result<(), LogError> {
        let number = self.segment.number + 1;
        let segment = self.directory.start_segment(spare, number, self.next_sequence, self.written)?;
        self.segment.deactivate();
        self.segment = Arc::new(segment);
        self.next_sequence += 1;
        self.next_sector = SECOND_BATCH;
        self.retained.push_back(RetainedSegment { segment: Arc::clone(&self.segment), highest: None, lowest: None });
        self.shared.add_segment(Arc::clone(&self.segment), self.next_sequence);
        self.housekeeper.request_spare();
        Ok(())
    }

    /// Releases the oldest segments whose entries are all covered by the durable purge point.
    fn drop_purged(&mut self) {
        while self.retained.len() > 1
            && let Some(oldest) = self.retained.front()
            && oldest.highest.is_none_or(|highest| self.written.purged.is_some_and(|purged| highest <= purged.index))
        {
            let number = oldest.segment.number;
            self.retained.pop_front();
            self.shared.forget_segment(number);
            self.housekeeper.remove(number);
        }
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
