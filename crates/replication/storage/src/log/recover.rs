//! Log recovery: replays the segments on open, discards a torn last batch, and reports corruption.

use std::ops::Range;
use std::sync::Arc;

use super::LogError;
use super::frame::{self, Frame, LogRecord, Preamble};
use super::index::{EntryLocation, Index};
use super::sector::{self, Format, SECTOR_BYTES, Sector, SectorAddress};
use super::sector_reader::{SectorReader, Sectors};
use super::segment::{Directory, FIRST_BATCH, Segment, sector_offset};

/// The state of a recovered log.
#[derive(Debug)]
pub(super) struct Recovered {
    pub(super) index: Index,
    /// The vote, purge point, commit ID and end of the log.
    pub(super) state: Preamble,
    /// Oldest first. The last one is the active segment.
    pub(super) segments: Vec<RetainedSegment>,
    /// The sector in the last segment where the next batch starts.
    pub(super) next_sector: usize,
    pub(super) next_sequence: u64,
}

/// A segment that may still contain live entries.
#[derive(Clone, Debug)]
pub(super) struct RetainedSegment {
    pub(super) segment: Arc<Segment>,
    /// The highest entry index ever written to the segment.
    pub(super) highest: Option<u64>,
    /// The lowest entry index found during recovery. [`super::shared::Shared`] tracks later writes.
    pub(super) lowest: Option<u64>,
    /// The number of sectors written, if the segment is complete and its file may be reused.
    pub(super) reusable: Option<usize>,
}

impl RetainedSegment {
    pub(super) const fn new(segment: Arc<Segment>) -> Self {
        Self { segment, highest: None, lowest: None, reusable: None }
    }
}

/// Recovers the log in `directory`, or returns `None` if it has no segments. Modifies nothing until the whole log has
/// been validated.
pub(super) fn recover(directory: &Directory, cache_bytes: usize) -> Result<Option<Recovered>, LogError> {
    let numbers = directory.segments()?;
    let (Some(first), Some(last)) = (numbers.first().copied(), numbers.last().copied()) else { return Ok(None) };
    let mut replay: Option<Replay> = None;
    let mut tail = Tail::default();
    for number in first..=last {
        let sequence = replay.as_ref().map_or(0, |replay| replay.sequence);
        if numbers.binary_search(&number).is_err() {
            return Err(corrupt(number, 0, sequence, "the file is missing"));
        }
        let loaded = directory.load(number, sequence)?;
        let replay = replay.get_or_insert_with(|| Replay::new(loaded.first_sequence, cache_bytes));
        if loaded.first_sequence != replay.sequence {
            return Err(corrupt(number, 0, replay.sequence, "its first frame does not follow the previous segment"));
        }
        let segment = Arc::new(loaded.segment);
        replay.retained.push(RetainedSegment::new(Arc::clone(&segment)));
        let mut sectors = SectorReader::new(&segment);
        tail = replay.replay_segment(&segment, &mut sectors, number == last)?;
        if number == last {
            replay.check_start(first)?;
            segment.activate();
            tail.repair(&segment, &mut sectors)?;
        } else if let Some(complete) = replay.retained.last_mut() {
            complete.reusable = (segment.format == Format::V2).then_some(tail.last_batch.end);
        }
    }
    Ok(replay.map(|replay| Recovered {
        index: replay.index,
        state: replay.state,
        segments: replay.retained,
        next_sector: tail.last_batch.end,
        next_sequence: replay.sequence,
    }))
}

/// The end of a segment's written data, as sector ranges.
#[derive(Debug, Default)]
struct Tail {
    last_batch: Range<usize>,
    torn: Range<usize>,
}

impl Tail {
    /// Zeroes a torn batch, if any, and makes the last complete batch durable.
    fn repair(&self, segment: &Segment, sectors: &mut impl Sectors) -> Result<(), LogError> {
        if !self.torn.is_empty() {
            tracing::warn!(
                segment = segment.number,
                sector = self.torn.start,
                sectors = self.torn.len(),
                "discarding a log batch that was torn before it was synced",
            );
            segment.write(self.torn.start, &vec![0; self.torn.len() * SECTOR_BYTES])?;
        }
        segment.write(self.last_batch.start, sectors.read(self.last_batch.clone())?)?;
        segment.sync()
    }
}

pub(super) fn corrupt(segment: u32, offset: u64, sequence: u64, what: &'static str) -> LogError {
    LogError::Corrupt { segment, offset, sequence, what }
}

/// The sectors occupied by the batch at a given position.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Extent {
    /// The rest of the segment is blank.
    Empty,
    Complete(Range<usize>),
    /// Some of the batch's sectors are blank, and so is everything after it.
    Torn(Range<usize>),
}

/// Finds the batch that starts at `start`.
pub(super) fn find_batch(sectors: &mut impl Sectors, start: SectorAddress) -> Result<Extent, LogError> {
    let wrong = |sector, what| Err(corrupt(start.segment, sector_offset(sector), start.batch, what));
    let inspect = |bytes: &[u8], at| sector::inspect(bytes, SectorAddress { sector: at, ..start });
    let Some(seen) = first_written(sectors, start.sector)? else { return Ok(Extent::Empty) };
    let Sector::Written { after } = inspect(sectors.read(seen..seen + 1)?, seen) else {
        return wrong(seen, "a sector is damaged");
    };
    let end = seen + 1 + after;
    if end > sectors.count() {
        return wrong(seen, "a batch extends past the end of the segment");
    }
    let mut torn = seen > start.sector;
    // Reading from the first sector keeps the whole batch buffered for the caller.
    for (at, bytes) in (seen..).zip(sectors.read(seen..end)?.as_chunks::<SECTOR_BYTES>().0).skip(1) {
        match inspect(bytes, at) {
            Sector::Blank => torn = true,
            Sector::Written { after } if at + 1 + after == end => {}
            Sector::Written { .. } => return wrong(at, "a sector belongs to another batch"),
            Sector::Damaged => return wrong(at, "a sector is damaged"),
        }
    }
    if !torn {
        return Ok(Extent::Complete(start.sector..end));
    }
    if first_written(sectors, end)?.is_some() {
        return wrong(start.sector, "a torn batch is followed by more data");
    }
    Ok(Extent::Torn(start.sector..end))
}

/// Returns the first sector at or after `from` that is not blank.
pub(super) fn first_written(sectors: &mut impl Sectors, from: usize) -> Result<Option<usize>, LogError> {
    for at in from..sectors.count() {
        if !sector::is_blank(sectors.read(at..at + 1)?) {
            return Ok(Some(at));
        }
    }
    Ok(None)
}

/// The log state built from the frames replayed so far.
#[derive(Debug)]
struct Replay {
    index: Index,
    state: Preamble,
    /// The sequence number expected for the next frame.
    sequence: u64,
    retained: Vec<RetainedSegment>,
    cache_bytes: usize,
}

impl Replay {
    fn new(first_sequence: u64, cache_bytes: usize) -> Self {
        let index = Index::new(0, cache_bytes);
        Self { index, state: Preamble::default(), sequence: first_sequence, retained: Vec::new(), cache_bytes }
    }

    /// Replays a segment, which must be the last one in [`Replay::retained`].
    fn replay_segment(
        &mut self,
        segment: &Segment,
        sectors: &mut impl Sectors,
        is_last: bool,
    ) -> Result<Tail, LogError> {
        let number = segment.number;
        let mut tail = Tail { last_batch: 0..FIRST_BATCH, torn: 0..0 };
        loop {
            let start = tail.last_batch.end;
            let address = SectorAddress { segment: number, sector: start, batch: self.sequence };
            let extent = find_batch(sectors, address)?;
            let wrong = |what| Err(corrupt(number, sector_offset(start), self.sequence, what));
            match extent {
                Extent::Empty | Extent::Torn(_) if start == FIRST_BATCH => {
                    return wrong("the first batch is missing or torn");
                }
                Extent::Torn(_) if !is_last => return wrong("a torn batch is followed by another segment"),
                Extent::Empty => return Ok(tail),
                Extent::Torn(torn) => return Ok(Tail { torn, ..tail }),
                Extent::Complete(batch) => {
                    self.batch(segment, sectors.read(batch.clone())?, batch.clone())?;
                    tail.last_batch = batch;
                }
            }
        }
    }

    /// Replays the batch that occupies the sectors `batch`, whose contents are `sectors`.
    fn batch(&mut self, segment: &Segment, sectors: &[u8], batch: Range<usize>) -> Result<(), LogError> {
        let Segment { number, format, .. } = *segment;
        let data_bytes = format.data_bytes();
        let data = format.frame_data(sectors);
        let first = self.sequence;
        let mut at = 0;
        loop {
            let wrong = |sequence, what| {
                let offset =
                    sector_offset(batch.start + at / data_bytes) + (format.header_bytes() + at % data_bytes) as u64;
                corrupt(number, offset, sequence, what)
            };
            let Some(frame) = frame::decode(&data[at..]).map_err(|what| wrong(self.sequence, what))? else { break };
            // Cannot overflow: segments are smaller than 4 GiB.
            let position = u32::try_from(batch.start * data_bytes + at).unwrap_or(u32::MAX);
            let bytes = frame.bytes;
            let starts_segment = batch.start == FIRST_BATCH && at == 0;
            let taken =
                self.replay_frame(frame, starts_segment, EntryLocation::Written { segment: number, offset: position });
            taken.map_err(|what| wrong(self.sequence, what))?;
            self.sequence += 1;
            at += bytes;
        }
        if self.sequence == first {
            return Err(corrupt(number, sector_offset(batch.start), first, "a batch contains no frames"));
        }
        Ok(())
    }

    fn replay_frame(
        &mut self,
        frame: Frame,
        starts_segment: bool,
        location: EntryLocation,
    ) -> Result<(), &'static str> {
        if frame.sequence != self.sequence {
            return Err("the frame sequence numbers are not consecutive");
        }
        if starts_segment != matches!(frame.record, LogRecord::Preamble(_)) {
            return Err("the preamble is missing or is not at the start of the segment");
        }
        let is_first_segment = self.retained.len() == 1;
        match frame.record {
            LogRecord::Preamble(preamble) if is_first_segment => {
                self.state = preamble;
                self.index = Index::new(preamble.next, self.cache_bytes);
            }
            LogRecord::Preamble(preamble) => {
                let committed = preamble.committed;
                if preamble != (Preamble { committed, next: self.index.next(), ..self.state }) {
                    return Err("the preamble does not match the previous segments");
                }
                self.state.committed = committed;
            }
            LogRecord::Vote(vote) => self.state.vote = Some(vote),
            LogRecord::Committed(id) => self.state.committed = Some(id),
            LogRecord::Entry(entry) => {
                if entry.id.index != self.index.next() {
                    return Err("the entry indexes are not consecutive");
                }
                let bytes = u32::try_from(frame.bytes).map_err(|_| "a frame is too long")?;
                self.index.push(&entry, bytes, location);
                if let Some(retained) = self.retained.last_mut() {
                    retained.highest = retained.highest.max(Some(entry.id.index));
                    retained.lowest = Some(retained.lowest.map_or(entry.id.index, |lowest| lowest.min(entry.id.index)));
                }
            }
            LogRecord::Truncate(next) => {
                if next >= self.index.next() || self.state.purged.is_some_and(|purged| next <= purged.index) {
                    return Err("a truncation refers to entries that do not exist");
                }
                self.index.truncate(next);
            }
            LogRecord::Purge(id) => {
                if self.state.purged.is_some_and(|purged| id.index <= purged.index) {
                    return Err("a purge refers to entries that were already purged");
                }
                self.state.purged = Some(id);
                self.index.purge(id.index.saturating_add(1));
            }
        }
        self.state.next = self.index.next();
        Ok(())
    }

    /// Checks that no entries are missing between the purge point and the first entry, and clamps the commit ID to the
    /// end of the log.
    fn check_start(&mut self, first_segment: u32) -> Result<(), LogError> {
        let expected = self.state.purged.map_or(0, |purged| purged.index.saturating_add(1));
        if self.index.first() != expected {
            return Err(corrupt(first_segment, 0, self.sequence, "earlier segments are missing"));
        }
        let last = self.index.last().or(self.state.purged);
        self.state.committed =
            self.state.committed.zip(last).map(|(id, last)| if id.index > last.index { last } else { id });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::sector::Batch;
    use super::*;

    const DATA_BYTES: usize = Format::V1.data_bytes();

    impl Sectors for Vec<u8> {
        fn count(&self) -> usize {
            self.len() / SECTOR_BYTES
        }

        fn read(&mut self, range: Range<usize>) -> Result<&[u8], LogError> {
            Ok(&self[range.start * SECTOR_BYTES..range.end * SECTOR_BYTES])
        }
    }

    fn batch(position: SectorAddress, frames: &[u8]) -> Vec<u8> {
        let mut batch = Batch::default();
        batch.push(frames);
        batch.finalize(position).to_vec()
    }

    #[test]
    fn every_torn_batch_is_detected() {
        let address = SectorAddress { segment: 1, sector: 0, batch: 9 };
        let whole = batch(address, &[5; 4 * DATA_BYTES]);
        for lost in 0..16_u32 {
            let mut sectors = whole.clone();
            sectors.resize(6 * SECTOR_BYTES, 0);
            for at in (0..4).filter(|at| lost & 1 << at != 0) {
                sectors[at * SECTOR_BYTES..(at + 1) * SECTOR_BYTES].fill(0);
            }
            let expected = match lost {
                0 => Extent::Complete(0..4),
                15 => Extent::Empty,
                _ => Extent::Torn(0..4),
            };
            assert_eq!(find_batch(&mut sectors, address).unwrap(), expected, "{lost:04b}");
        }
    }

    #[test]
    fn torn_batch_before_another_is_rejected() {
        let address = SectorAddress { segment: 1, sector: 0, batch: 9 };
        let mut sectors = batch(address, &[5; 3 * DATA_BYTES]);
        sectors.extend(batch(SectorAddress { sector: 3, batch: 10, ..address }, &[6; 10]));
        assert_eq!(find_batch(&mut sectors, address).unwrap(), Extent::Complete(0..3));
        for lost in 0..3 {
            let mut torn = sectors.clone();
            torn[lost * SECTOR_BYTES..(lost + 1) * SECTOR_BYTES].fill(0);
            assert!(find_batch(&mut torn, address).is_err(), "sector {lost}");
        }
    }
}
