//! Reads a segment through a small buffer, so that recovery never holds a whole segment in memory.

use std::ops::Range;

use super::LogError;
use super::sector::{self, SECTOR_BYTES};
use super::segment::Segment;

/// Number of sectors read at once, unless the caller needs more: 256 KiB.
const READ_AHEAD_SECTORS: usize = 512;

/// A source of sectors.
pub(super) trait Sectors {
    fn count(&self) -> usize;

    /// Returns the bytes of the sectors in `range`, which must not extend past [`Self::count`].
    fn read(&mut self, range: Range<usize>) -> Result<&[u8], LogError>;
}

/// A buffered reader for mostly sequential access. Returns the intact sectors of a predecessor as zeros.
pub(super) struct SectorReader<'a> {
    segment: &'a Segment,
    /// The sectors in `buffer`.
    buffered: Range<usize>,
    buffer: Vec<u8>,
}

impl<'a> SectorReader<'a> {
    pub(super) const fn new(segment: &'a Segment) -> Self {
        Self { segment, buffered: 0..0, buffer: Vec::new() }
    }
}

impl Sectors for SectorReader<'_> {
    fn count(&self) -> usize {
        self.segment.sectors
    }

    fn read(&mut self, range: Range<usize>) -> Result<&[u8], LogError> {
        if range.start < self.buffered.start || range.end > self.buffered.end {
            let end = range.end.max((range.start + READ_AHEAD_SECTORS).min(self.count()));
            self.buffered = 0..0;
            self.buffer.resize((end - range.start) * SECTOR_BYTES, 0);
            self.segment.read_into(range.start, &mut self.buffer)?;
            if let Some(predecessor) = self.segment.predecessor {
                for (at, bytes) in (range.start..).zip(self.buffer.as_chunks_mut().0) {
                    if sector::is_intact(bytes, predecessor.segment, at) {
                        bytes.fill(0);
                    }
                }
            }
            self.buffered = range.start..end;
        }
        let start = (range.start - self.buffered.start) * SECTOR_BYTES;
        Ok(&self.buffer[start..start + range.len() * SECTOR_BYTES])
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::AtomicBool;

    use types::{ClusterId, NodeId};

    use super::super::frame::Preamble;
    use super::super::sector::Format;
    use super::super::segment::{Directory, SystemDisk, sector_offset};
    use super::super::spare::Allocation;
    use super::*;

    #[test]
    fn reads_any_range_with_a_bounded_buffer() {
        const COUNT: usize = 3 * READ_AHEAD_SECTORS + 7;
        let path = crate::scratch::directory();
        let directory = Directory::open(path.path(), ClusterId([1; 16]), NodeId(1), Arc::new(SystemDisk)).unwrap();
        let spare =
            directory.preallocate_spare(sector_offset(COUNT), Allocation::Zeros, &AtomicBool::new(false)).unwrap();
        let segment = directory.start_segment(spare, Format::V1, 1, 0, Preamble::default()).unwrap();
        let bytes: Vec<u8> = (0..=250).cycle().take(COUNT * SECTOR_BYTES).collect();
        segment.write(0, &bytes).unwrap();
        let expected = |range: Range<usize>| &bytes[range.start * SECTOR_BYTES..range.end * SECTOR_BYTES];

        let mut reader = SectorReader::new(&segment);
        for at in 0..COUNT {
            assert!(reader.read(at..at + 1).unwrap() == expected(at..at + 1), "sector {at}");
        }
        assert_eq!(reader.buffer.capacity(), READ_AHEAD_SECTORS * SECTOR_BYTES);
        for range in [3..9, READ_AHEAD_SECTORS..READ_AHEAD_SECTORS + 4, 1..COUNT, COUNT..COUNT, 0..1] {
            assert!(reader.read(range.clone()).unwrap() == expected(range.clone()), "{range:?}");
        }
    }
}
