//! Log sectors. A sector is the unit that a disk writes atomically, and each one has its own checksum.

/// Size of an atomic disk write.
pub(super) const SECTOR_BYTES: usize = 512;
/// Size of a sector header: the CRC, and one word with the marker and the number of following sectors.
const SECTOR_HEADER_BYTES: usize = 8;
/// Bytes of frame data in one sector.
pub(super) const DATA_BYTES: usize = SECTOR_BYTES - SECTOR_HEADER_BYTES;
/// Present in every written sector, so that a written sector is never all zeros or nearly all zeros.
const MARKER: u32 = 0xC5;
/// Maximum number of sectors that can follow the first one in a batch. The count is stored in 24 bits, in the same word
/// as the marker.
const MAX_FOLLOWING_SECTORS: usize = (1 << 24) - 1;

static BLANK: [u8; SECTOR_BYTES] = [0; SECTOR_BYTES];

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

/// Extracts the frame data from consecutive sectors by stripping their headers.
pub(super) fn frame_data(sectors: &[u8]) -> Vec<u8> {
    let mut data = Vec::with_capacity(sectors.len() / SECTOR_BYTES * DATA_BYTES);
    for sector in sectors.as_chunks::<SECTOR_BYTES>().0 {
        data.extend_from_slice(&sector[SECTOR_HEADER_BYTES..]);
    }
    data
}

/// Returns the number of sectors needed for `data_bytes` of frame data.
pub(super) const fn sectors_for(data_bytes: usize) -> usize {
    data_bytes.div_ceil(DATA_BYTES)
}

/// A batch under construction. Frames are laid out in sectors, and the sector headers are filled in last.
#[derive(Debug, Default)]
pub(super) struct Batch {
    sectors: Vec<u8>,
    data_bytes: usize,
}

impl Batch {
    /// Returns the number of bytes of frame data added so far.
    pub(super) fn len(&self) -> usize {
        self.data_bytes
    }

    pub(super) fn push(&mut self, mut data: &[u8]) {
        while !data.is_empty() {
            let within = self.data_bytes % DATA_BYTES;
            if within == 0 {
                self.sectors.resize(self.sectors.len() + SECTOR_BYTES, 0);
            }
            let (now, later) = data.split_at(data.len().min(DATA_BYTES - within));
            let start = self.sectors.len() - DATA_BYTES + within;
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
            sector[4..SECTOR_HEADER_BYTES].copy_from_slice(&(after << 8 | MARKER).to_le_bytes());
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
        for length in [1, 503, 504, 505, 1008, 5000] {
            let data: Vec<u8> = (0..=250).cycle().take(length).collect();
            let mut batch = Batch::default();
            data.chunks(100).for_each(|chunk| batch.push(chunk));
            assert_eq!(batch.len(), length);
            let sectors = batch.finalize(ADDRESS);
            assert_eq!(sectors.len(), sectors_for(length) * SECTOR_BYTES);
            assert_eq!(frame_data(sectors)[..length], data);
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
