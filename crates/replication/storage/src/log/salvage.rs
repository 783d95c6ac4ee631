//! Salvages the readable entries of a damaged log.
//!
//! Normal recovery rejects a log with even one damaged sector, because Raft must not continue without an entry that it
//! has acknowledged. Logs that are not used for Raft can continue as long as the loss is reported. Each frame has its
//! own checksums, so only the damaged frames are lost.

use std::path::Path;
use std::sync::Arc;

use types::{ClusterId, NodeId};

use super::frame::{self, Frame, LogRecord};
use super::sector::{DATA_BYTES, SECTOR_BYTES, frame_data, is_blank};
use super::segment::{Directory, FIRST_BATCH, SystemDisk};
use super::{LogEntry, LogError};

/// Passes every readable entry of a closed log to `take`, in write order. This includes truncated and purged entries
/// whose segment still exists.
///
/// # Errors
/// Fails if the directory is in use or unreadable, or if a segment has an unsupported format version.
pub fn salvage(path: &Path, cluster: ClusterId, node: NodeId, take: &mut dyn FnMut(LogEntry)) -> Result<(), LogError> {
    let directory = Directory::open(path, cluster, node, Arc::new(SystemDisk))?;
    for number in directory.segments()? {
        if let Some(sectors) = directory.read_damaged(number)? {
            let batches = sectors.get(FIRST_BATCH * SECTOR_BYTES..).unwrap_or_default();
            take_frames(&frame_data(batches), &mut |frame| {
                if let LogRecord::Entry(entry) = frame.record {
                    take(entry);
                }
            });
        }
    }
    Ok(())
}

/// Passes every intact frame in `data` to `take`, and returns the offset after the last one.
pub(super) fn take_frames(data: &[u8], take: &mut dyn FnMut(Frame)) -> usize {
    let mut at = 0_usize;
    let mut end = 0;
    while at < data.len() {
        let rest = &data[at..];
        if frame::has_header(rest)
            && let Ok(Some(frame)) = frame::decode(rest)
        {
            at += frame.bytes;
            end = at;
            take(frame);
        } else if at.is_multiple_of(DATA_BYTES) && rest.get(..DATA_BYTES).is_some_and(is_blank) {
            at += DATA_BYTES;
        } else {
            // After a damaged frame, the next one can start at any byte.
            at += 1;
        }
    }
    end
}
