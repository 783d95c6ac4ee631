//! Derives a node's reserve from its files, for commands that write to the same disk.

use std::fs;
use std::io;
use std::path::Path;

use consensus::{LOG_DIR, STATE_DIR};
use storage::SledStateStore;
use storage::space::{NodeNeeds, Reserve};

use super::{checkpoint_bytes, minimum};
use crate::config::{Audit, Storage};

/// Returns the reserve of the node in `data_dir`, or `None` if there is no node. The node may be running. Settings that its
/// files do not reveal are assumed to have their defaults.
pub fn estimate_reserve(data_dir: &Path) -> io::Result<Option<Reserve>> {
    let log = data_dir.join(LOG_DIR);
    if !log.try_exists()? {
        return Ok(None);
    }
    let storage = Storage::with_segment_bytes(largest_file_bytes(&log)?);
    let checkpoint = checkpoint_bytes(data_dir)?;
    let uncompressed = SledStateStore::uncompressed_bytes(&data_dir.join(STATE_DIR))?;
    let needs = NodeNeeds {
        minimum: minimum(&storage, &Audit::default(), checkpoint),
        growth: storage.tuning().retention.next_checkpoint_bytes(uncompressed),
    };
    Reserve::for_command(data_dir, needs).map(Some)
}

/// Log segments after the first are allocated at their full size, including the next one.
fn largest_file_bytes(dir: &Path) -> io::Result<u64> {
    let mut largest = 0;
    for entry in fs::read_dir(dir)? {
        match entry?.metadata() {
            // The node has just purged the segment.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            metadata => largest = largest.max(metadata?.len()),
        }
    }
    Ok(largest)
}
