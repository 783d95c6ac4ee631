//! The segment header, which is sector 0.

use bytes::{Buf, BufMut};
use types::{ClusterId, NodeId};

use super::sector::{Format, SECTOR_BYTES};

const MAGIC: [u8; 8] = *b"conclog\n";
/// Offset of the version-specific header fields. The magic number, version and checksum that precede them have the same
/// layout in every version, so any release can report an unsupported version.
const FIELDS_AT: usize = 16;
const NO_ENTRIES: u64 = u64::MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) format: Format,
    pub(super) cluster: ClusterId,
    pub(super) node: NodeId,
    pub(super) segment: u32,
    pub(super) sectors: u32,
    pub(super) first_sequence: u64,
    pub(super) predecessor: Option<Predecessor>,
}

/// The purged segment that a reused file held before. Its sectors remain until they are overwritten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Predecessor {
    pub(super) segment: u32,
    /// The lowest index of its entries, if it had any.
    pub(super) lowest: Option<u64>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum HeaderError {
    Corrupt(&'static str),
    Version(u32),
}

impl Header {
    pub(super) fn encode(&self) -> [u8; SECTOR_BYTES] {
        let mut sector = [0; SECTOR_BYTES];
        let mut put = &mut sector[..];
        put.put_slice(&MAGIC);
        put.put_u32_le(self.format as u32);
        put.put_u32_le(0);
        put.put_slice(&self.cluster.0);
        put.put_u64_le(self.node.0);
        put.put_u32_le(self.segment);
        put.put_u32_le(self.sectors);
        put.put_u64_le(self.first_sequence);
        if let Some(predecessor) = self.predecessor {
            put.put_u32_le(predecessor.segment);
            put.put_u64_le(predecessor.lowest.unwrap_or(NO_ENTRIES));
        }
        let crc = Self::checksum(&sector);
        sector[FIELDS_AT - 4..FIELDS_AT].copy_from_slice(&crc.to_le_bytes());
        sector
    }

    pub(super) fn decode(sector: &[u8; SECTOR_BYTES], number: u32) -> Result<Self, HeaderError> {
        let mut take = &sector[..];
        let mut magic = MAGIC;
        take.copy_to_slice(&mut magic);
        let version = take.get_u32_le();
        if magic != MAGIC || take.get_u32_le() != Self::checksum(sector) {
            return Err(HeaderError::Corrupt("the segment header is damaged"));
        }
        let format = match version {
            1 => Format::V1,
            2 => Format::V2,
            _ => return Err(HeaderError::Version(version)),
        };
        let mut cluster = ClusterId::default();
        take.copy_to_slice(&mut cluster.0);
        let header = Self {
            format,
            cluster,
            node: NodeId(take.get_u64_le()),
            segment: take.get_u32_le(),
            sectors: take.get_u32_le(),
            first_sequence: take.get_u64_le(),
            predecessor: match take.get_u32_le() {
                // Segments are numbered from 1.
                0 => None,
                segment => {
                    Some(Predecessor { segment, lowest: Some(take.get_u64_le()).filter(|index| *index != NO_ENTRIES) })
                }
            },
        };
        if header.segment != number {
            return Err(HeaderError::Corrupt("the file name does not match the segment number in its header"));
        }
        Ok(header)
    }

    /// Computes the CRC of the sector, excluding the checksum field.
    fn checksum(sector: &[u8; SECTOR_BYTES]) -> u32 {
        crc32c::crc32c_append(crc32c::crc32c(&sector[..FIELDS_AT - 4]), &sector[FIELDS_AT..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: Header = Header {
        format: Format::V1,
        cluster: ClusterId([7; 16]),
        node: NodeId(3),
        segment: 5,
        sectors: 16,
        first_sequence: 99,
        predecessor: None,
    };

    #[test]
    fn header_round_trips() {
        let reused =
            Header { format: Format::V2, predecessor: Some(Predecessor { segment: 2, lowest: Some(40) }), ..HEADER };
        for header in [HEADER, reused] {
            assert_eq!(Header::decode(&header.encode(), 5), Ok(header));
            assert!(matches!(Header::decode(&header.encode(), 6), Err(HeaderError::Corrupt(_))));
        }
    }

    #[test]
    fn unknown_format_version_is_reported() {
        let mut sector = HEADER.encode();
        sector[8] = 7;
        assert!(matches!(Header::decode(&sector, 5), Err(HeaderError::Corrupt(_))), "a flipped bit is not a version");
        let crc = Header::checksum(&sector);
        sector[FIELDS_AT - 4..FIELDS_AT].copy_from_slice(&crc.to_le_bytes());
        assert_eq!(Header::decode(&sector, 5), Err(HeaderError::Version(7)));
    }
}
