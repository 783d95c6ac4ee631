//! The file `spare`, which becomes the next segment. Its contents are ignored when a log is opened.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;

use super::LogError;
use super::header::Predecessor;
use super::sector::SECTOR_BYTES;
use super::sector_file::SectorFile;
use super::segment::Directory;

pub(super) const SPARE: &str = "spare";

#[derive(Debug)]
pub(super) struct Spare {
    pub(super) file: SectorFile,
    pub(super) predecessor: Option<Predecessor>,
}

/// How a new file gets its space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Allocation {
    /// Writes the whole file once, so that a later sync has no metadata to write.
    Zeros,
    /// Only reserves the space. Each sync then also writes metadata, which is less than zeros if batches are large.
    Reserved,
}

impl Directory {
    /// Creates a spare file that reads as zeros. If the disk fills up, the partial file is removed, because other writers
    /// may need the remaining space.
    pub(super) fn preallocate_spare(
        &self,
        bytes: u64,
        allocation: Allocation,
        stop: &AtomicBool,
    ) -> Result<Spare, LogError> {
        self.remove(SPARE)?;
        let path = self.path().join(SPARE);
        let file = create(&path, bytes, allocation, stop).map_err(LogError::io("preallocate", &path));
        if file.is_err()
            && let Err(error) = self.remove(SPARE)
        {
            tracing::warn!(%error, "cannot remove a partially preallocated log segment");
        }
        Ok(Spare { file: file?, predecessor: None })
    }

    /// Durably overwrites a reused spare file with zeros.
    pub(super) fn erase_spare(&self, spare: &Spare, bytes: u64) -> Result<(), LogError> {
        let erased = fill_with_zeros(&spare.file, bytes, &AtomicBool::new(false));
        erased.map_err(LogError::io("erase", &self.path().join(SPARE)))
    }

    /// Returns whether the spare file still exists and has the given size.
    pub(super) fn has_spare(&self, bytes: u64) -> bool {
        fs::metadata(self.path().join(SPARE)).is_ok_and(|metadata| metadata.len() == bytes)
    }
}

/// Returns whether the log in `directory` has allocated the space for its next segment.
pub fn has_next_segment(directory: &Path) -> bool {
    directory.join(SPARE).exists()
}

fn create(path: &Path, bytes: u64, allocation: Allocation, stop: &AtomicBool) -> io::Result<SectorFile> {
    let file = SectorFile::new(OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(path)?);
    file.start_direct_writes(path);
    if allocation == Allocation::Reserved {
        match fallocate(file.cached(), FallocateFlags::empty(), 0, bytes) {
            Err(Errno::OPNOTSUPP) => {}
            reserved => {
                reserved?;
                // The power failures of `chaos` learn the size from this call.
                file.cached().set_len(bytes)?;
                file.cached().sync_all()?;
                return Ok(file);
            }
        }
    }
    fill_with_zeros(&file, bytes, stop)?;
    Ok(file)
}

/// Syncs incrementally, so that no batch has to wait for the whole file to be synced.
fn fill_with_zeros(file: &SectorFile, bytes: u64, stop: &AtomicBool) -> io::Result<()> {
    const SYNC_EVERY: u64 = 1 << 20;
    // If the device rejects a single sector, the zeros go through the page cache, and appends need not read pages.
    file.write(&[0; SECTOR_BYTES], 0)?;
    let mut offset = 0;
    while offset < bytes && !stop.load(Ordering::Relaxed) {
        let end = bytes.min(offset + SYNC_EVERY);
        file.write_zeros(offset..end)?;
        file.cached().sync_all()?;
        offset = end;
    }
    Ok(())
}
