//! Salvages the readable entries of a damaged log.
//!
//! Normal recovery rejects a log with even one damaged sector, because Raft must not continue without an entry that it
//! has acknowledged. Logs that are not used for Raft can continue as long as the loss is reported. Each frame has its
//! own checksums, so only the damaged frames are lost.

use std::path::Path;
use std::sync::Arc;

use types::{ClusterId, NodeId};

use super::frame::{self, Frame, LogRecord};
use super::header::Header;
use super::sector::{self, Format, SECTOR_BYTES};
use super::segment::{Directory, RawSegment, SystemDisk};
use super::{LogEntry, LogError};

/// Passes every readable entry of a closed log to `take`, in write order. This includes truncated and purged entries
/// whose segment still exists.
///
/// # Errors
/// Fails if the directory is in use or unreadable, or if a segment has an unsupported format version.
pub fn salvage(path: &Path, cluster: ClusterId, node: NodeId, take: &mut dyn FnMut(LogEntry)) -> Result<(), LogError> {
    let directory = Directory::open(path, cluster, node, Arc::new(SystemDisk))?;
    for number in directory.segments()? {
        if let Some(segment) = DamagedSegment::read(&directory, number)? {
            segment.take_frames(&segment.frame_data(), &mut |frame| {
                if let LogRecord::Entry(entry) = frame.record {
                    take(entry);
                }
            });
        }
    }
    Ok(())
}

/// The contents of a segment that may be damaged.
///
/// # Correctness
/// A reused file also holds its predecessor's frames, whose checksums are valid. They must not return, even if the header
/// or their sector is damaged. Their sequence numbers precede this segment's, which excludes them.
pub(super) struct DamagedSegment {
    pub(super) format: Format,
    /// The predecessor's sectors are zeros.
    pub(super) sectors: Vec<u8>,
    /// Frames with lower sequence numbers are not known to belong to this segment.
    first_sequence: u64,
}

impl DamagedSegment {
    /// Returns `None` if the segment belongs to another log.
    pub(super) fn read(directory: &Directory, number: u32) -> Result<Option<Self>, LogError> {
        let Some(RawSegment { header, mut sectors }) = directory.read_damaged(number)? else { return Ok(None) };
        let (format, first_sequence) = match header {
            Some(Header { format, first_sequence, .. }) => (format, first_sequence),
            None => infer_header(&sectors, number),
        };
        if format == Format::V2 {
            for (at, bytes) in sectors.as_chunks_mut().0.iter_mut().enumerate() {
                if is_from_earlier_segment(bytes, at, number, first_sequence) {
                    bytes.fill(0);
                }
            }
        }
        Ok(Some(Self { format, sectors, first_sequence }))
    }

    pub(super) fn frame_data(&self) -> Vec<u8> {
        self.format.frame_data(&self.sectors)
    }

    /// Passes every intact frame in `data`, which is the segment's frame data, to `take`. Returns the offset after the
    /// last one.
    pub(super) fn take_frames(&self, data: &[u8], take: &mut dyn FnMut(Frame)) -> usize {
        let data_bytes = self.format.data_bytes();
        let mut at = 0_usize;
        let mut end = 0;
        while at < data.len() {
            let rest = &data[at..];
            if frame::has_header(rest)
                && let Ok(Some(frame)) = frame::decode(rest)
            {
                at += frame.bytes;
                if frame.sequence >= self.first_sequence {
                    end = at;
                    take(frame);
                }
            } else if at.is_multiple_of(data_bytes) && rest.get(..data_bytes).is_some_and(sector::is_blank) {
                at += data_bytes;
            } else {
                // After a damaged frame, the next one can start at any byte.
                at += 1;
            }
        }
        end
    }
}

/// Recognizes a predecessor's sector even if it is damaged, so that a flipped bit in unused space does not look like lost
/// data.
fn is_from_earlier_segment(bytes: &[u8; SECTOR_BYTES], at: usize, number: u32, first_sequence: u64) -> bool {
    let claims_to_be = |bytes: &[u8; SECTOR_BYTES]| {
        let claimed = sector::claimed_address(bytes, at);
        (1..number).contains(&claimed.segment) && claimed.batch < first_sequence
    };
    let is_intact_after_flipping = |bit: usize| {
        let mut repaired = *bytes;
        repaired[bit / 8] ^= 1 << (bit % 8);
        claims_to_be(&repaired) && sector::is_intact(&repaired, sector::claimed_address(&repaired, at).segment, at)
    };
    if sector::is_blank(bytes) || sector::is_intact(bytes, number, at) {
        return false;
    }
    // One of the segment's own sectors would need damage in both of its numbers to make the claim.
    claims_to_be(bytes) || (0..8 * Format::V2.header_bytes()).any(is_intact_after_flipping)
}

/// Returns the format of a segment whose header is damaged, and the sequence number from which frames are its own.
fn infer_header(sectors: &[u8], number: u32) -> (Format, u64) {
    let mut format = Format::V1;
    for (at, bytes) in sectors.as_chunks::<SECTOR_BYTES>().0.iter().enumerate() {
        let claimed = sector::claimed_address(bytes, at);
        if sector::is_intact(bytes, claimed.segment, at) {
            format = Format::V2;
            if claimed.segment == number {
                return (format, claimed.batch);
            }
        }
    }
    match format {
        Format::V1 => (format, 0),
        Format::V2 => (format, u64::MAX),
    }
}
