//! Salvages the readable entries of a damaged log.
//!
//! Normal recovery rejects a log with even one damaged sector, because Raft must not continue without an entry that it
//! has acknowledged. Logs that are not used for Raft can continue as long as the loss is reported. Each frame has its
//! own checksums, so only the damaged frames are lost.

use std::path::Path;
use std::sync::Arc;

use types::{ClusterId, NodeId};

use super::frame::{self, Frame, LogRecord};
use super::sector::{SECTOR_BYTES, frame_data};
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
            take_entries(&frame_data(batches), take);
        }
    }
    Ok(())
}

fn take_entries(data: &[u8], take: &mut dyn FnMut(LogEntry)) {
    let mut at = 0;
    while let Some(next) = (at..data.len()).find(|at| frame::has_header(&data[*at..])) {
        let bytes = match frame::decode(&data[next..]) {
            Ok(Some(Frame { record, bytes, .. })) => {
                if let LogRecord::Entry(entry) = record {
                    take(entry);
                }
                bytes
            }
            // After a damaged frame, the next one can start at any byte.
            Ok(None) | Err(_) => 1,
        };
        at = next + bytes;
    }
}
