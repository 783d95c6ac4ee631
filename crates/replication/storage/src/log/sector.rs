//! Log sectors. A sector is the unit that a disk writes atomically, and each one has its own checksum.

use bytes::{Buf, BufMut};

/// Size of an atomic disk write.
pub(super) const SECTOR_BYTES: usize = 512;
/// Present in every written sector, so that a written sector is never all zeros or nearly all zeros.
const MARKER: u32 = 0xC5;
/// Maximum number of sectors that can follow the first one in a batch. The count is stored in 24 bits, in the same word
/// as the marker.
const MAX_FOLLOWING_SECTORS: usize = (1 << 24) - 1;

static BLANK: [u8; SECTOR_BYTES] = [0; SECTOR_BYTES];

/// The layout of a segment's sectors. The number is stored in the segment header.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Format {
    /// A sector starts with the CRC, and one word with the marker and the number of following sectors.
    #[default]
    V1 = 1,
    /// These are followed by the segment number and the batch's sequence number.
    V2 = 2,
}

impl Format {
    pub(super) const fn header_bytes(self) -> usize {
        match self {
            Self::V1 => 8,
            Self::V2 => 20,
        }
    }

    /// Returns the bytes of frame data in one sector.
    pub(super) const fn data_bytes(self) -> usize {
        SECTOR_BYTES - self.header_bytes()
    }

    /// Returns the number of sectors needed for `data_bytes` of frame data.
    pub(super) const fn sectors_for(self, data_bytes: usize) -> usize {
        data_bytes.div_ceil(self.data_bytes())
    }

    /// Extracts the frame data from consecutive sectors by stripping their headers.
    pub(super) fn frame_data(self, sectors: &[u8]) -> Vec<u8> {
        let mut data = Vec::with_capacity(sectors.len() / SECTOR_BYTES * self.data_bytes());
        for sector in sectors.as_chunks::<SECTOR_BYTES>().0 {
            data.extend_from_slice(&sector[self.header_bytes()..]);
        }
        data
    }
}

/// A sector's address. The CRC covers it, so a misplaced sector fails verification.
#[derive(Clone, Copy, Debug)]
pub(super) struct SectorAddress {
    pub(super) segment: u32,
    /// Sector number within the segment.
    pub(super) sector: usize,
    /// Sequence number of the first frame in the sector's batch.
    pub(super) batch: u64,
}

/// The classification of a sector that was read from disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sector {
    /// All zeros: never written.
    Blank,
    /// A valid sector of this batch, followed by `after` more sectors.
    Written {
        after: usize,
    },
    Damaged,
}

/// Classifies one sector.
pub(super) fn inspect(bytes: &[u8], address: SectorAddress) -> Sector {
    if bytes == BLANK {
        return Sector::Blank;
    }
    let (crc, rest) = bytes.split_at(4);
    let word = u32::from_le_bytes([rest[0], rest[1], rest[2], rest[3]]);
    if crc != checksum(rest, address).to_le_bytes() || word & 0xFF != MARKER {
        return Sector::Damaged;
    }
    Sector::Written { after: (word >> 8) as usize }
}

/// Returns the address that a sector in format 2 claims, given its position. Nothing is verified.
pub(super) fn claimed_address(bytes: &[u8; SECTOR_BYTES], sector: usize) -> SectorAddress {
    let mut fields = &bytes[Format::V1.header_bytes()..];
    SectorAddress { segment: fields.get_u32_le(), sector, batch: fields.get_u64_le() }
}

/// Returns whether this is an undamaged sector of `segment` in format 2, at the position where it was written.
pub(super) fn is_intact(bytes: &[u8; SECTOR_BYTES], segment: u32, sector: usize) -> bool {
    let address = claimed_address(bytes, sector);
    address.segment == segment && matches!(inspect(bytes, address), Sector::Written { .. })
}

/// Returns whether these sectors have never been written.
pub(super) fn is_blank(bytes: &[u8]) -> bool {
    bytes.chunks(SECTOR_BYTES).all(|sector| *sector == BLANK[..sector.len()])
}

/// Returns whether a sector has a plausible header. Its CRC cannot be checked if its batch is unknown.
pub(super) fn resembles_written(bytes: &[u8]) -> bool {
    bytes[..4] != [0; 4] && u32::from(bytes[4]) == MARKER && bytes[7] == 0
}

fn checksum(covered: &[u8], address: SectorAddress) -> u32 {
    let mut seed = [0; 20];
    seed[..4].copy_from_slice(&address.segment.to_le_bytes());
    seed[4..12].copy_from_slice(&(address.sector as u64).to_le_bytes());
    seed[12..].copy_from_slice(&address.batch.to_le_bytes());
    crc32c::crc32c_append(crc32c::crc32c(&seed), covered)
}

/// A batch under construction. Frames are laid out in sectors, and the sector headers are filled in last.
#[derive(Debug, Default)]
pub(super) struct Batch {
    format: Format,
    sectors: Vec<u8>,
    data_bytes: usize,
}

impl Batch {
    pub(super) fn new(format: Format) -> Self {
        Self { format, ..Self::default() }
    }

    /// Returns the number of bytes of frame data added so far.
    pub(super) fn len(&self) -> usize {
        self.data_bytes
    }

    pub(super) fn push(&mut self, mut data: &[u8]) {
        let capacity = self.format.data_bytes();
        while !data.is_empty() {
            let within = self.data_bytes % capacity;
            if within == 0 {
                self.sectors.resize(self.sectors.len() + SECTOR_BYTES, 0);
            }
            let (now, later) = data.split_at(data.len().min(capacity - within));
            let start = self.sectors.len() - capacity + within;
            self.sectors[start..start + now.len()].copy_from_slice(now);
            self.data_bytes += now.len();
            data = later;
        }
    }

    /// Fills in the sector headers for a batch that starts at `first`, and returns the bytes to write.
    pub(super) fn finalize(&mut self, first: SectorAddress) -> &[u8] {
        let count = self.sectors.len() / SECTOR_BYTES;
        debug_assert!(count <= MAX_FOLLOWING_SECTORS);
        for (at, sector) in self.sectors.as_chunks_mut::<SECTOR_BYTES>().0.iter_mut().enumerate() {
            let after = u32::try_from(count - 1 - at).unwrap_or(u32::MAX);
            let mut header = &mut sector[4..];
            header.put_u32_le(after << 8 | MARKER);
            if self.format == Format::V2 {
                header.put_u32_le(first.segment);
                header.put_u64_le(first.batch);
            }
            let crc = checksum(&sector[4..], SectorAddress { sector: first.sector + at, ..first });
            sector[..4].copy_from_slice(&crc.to_le_bytes());
        }
        &self.sectors
    }

    /// Empties the batch, and shrinks the buffer if a large batch grew it.
    pub(super) fn clear(&mut self) {
        const KEEP_BYTES: usize = 1 << 20;
        self.sectors.clear();
        self.sectors.shrink_to(KEEP_BYTES);
        self.data_bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADDRESS: SectorAddress = SectorAddress { segment: 3, sector: 7, batch: 42 };

    #[test]
    fn data_round_trips_through_sectors() {
        for format in [Format::V1, Format::V2] {
            let capacity = format.data_bytes();
            for length in [1, capacity - 1, capacity, capacity + 1, 2 * capacity, 5000] {
                let data: Vec<u8> = (0..=250).cycle().take(length).collect();
                let mut batch = Batch::new(format);
                data.chunks(100).for_each(|chunk| batch.push(chunk));
                assert_eq!(batch.len(), length);
                let sectors = batch.finalize(ADDRESS);
                assert_eq!(sectors.len(), format.sectors_for(length) * SECTOR_BYTES);
                assert_eq!(format.frame_data(sectors)[..length], data);
            }
        }
    }

    #[test]
    fn misplaced_sector_counts_as_damaged() {
        let mut batch = Batch::default();
        batch.push(&[0; 600]);
        let sectors = batch.finalize(ADDRESS).to_vec();
        assert_eq!(inspect(&sectors[..512], ADDRESS), Sector::Written { after: 1 });
        assert_eq!(inspect(&sectors[512..], SectorAddress { sector: 8, ..ADDRESS }), Sector::Written { after: 0 });
        assert_eq!(inspect(&sectors[512..], ADDRESS), Sector::Damaged);
        assert_eq!(inspect(&sectors[..512], SectorAddress { segment: 4, ..ADDRESS }), Sector::Damaged);
        assert_eq!(inspect(&sectors[..512], SectorAddress { batch: 43, ..ADDRESS }), Sector::Damaged);
        assert_eq!(inspect(&BLANK, ADDRESS), Sector::Blank);
    }
}
