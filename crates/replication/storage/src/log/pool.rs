//! Purged segments that wait to be reused, which saves writing a new file's zeros.
//!
//! # Correctness
//! * A file is overwritten only after it has durably lost its name as a segment.
//! * A file in the pool holds nothing but zeros and the sectors of its last segment, so a reused file has one
//!   [`Predecessor`].
//! * A file is not reused while a reader holds it, or if it has a second link, which keeps it as evidence of damage.
//! * A segment's entries count as being on disk until the last file with its sectors is durably deleted or cleared.
//! * The pool does not survive a restart, so its files were part of the log as it was recovered. They thus have lower segment
//!   and sequence numbers than any later segment.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use super::LogError;
use super::header::Predecessor;
use super::sector::SECTOR_BYTES;
use super::sector_file::SectorFile;
use super::segment::{Directory, Segment, file_name, sector_offset};
use super::shared::Shared;
use super::spare::{SPARE, Spare};
use crate::space::Space;

const POOL_BYTES: u64 = 64 << 20;
/// With less free space, the pool is deleted. This is below the usual reserve, which a full audit trail leaves free.
const MIN_FREE_BYTES: u64 = 128 << 20;
/// A log that takes longer to need a file writes few zeros, and should not keep purged entries for their sake.
const MAX_WAIT: Duration = Duration::from_hours(1);
const EXTENSION: &str = "free";

/// A segment that the log no longer needs.
#[derive(Debug)]
pub(super) struct Purged {
    pub(super) number: u32,
    pub(super) predecessor: Option<Predecessor>,
    /// The number of sectors that the segment has written, if it may be reused.
    pub(super) reusable: Option<usize>,
    /// Alive while a reader holds the segment.
    pub(super) readers: Weak<Segment>,
}

#[derive(Debug)]
pub(super) struct Pool {
    directory: Arc<Directory>,
    shared: Arc<Shared>,
    segment_bytes: u64,
    /// Oldest first.
    files: VecDeque<FreeFile>,
    /// The files that have left the pool, until their deletion succeeds.
    unwanted: Vec<u32>,
}

#[derive(Debug)]
struct FreeFile {
    number: u32,
    readers: Weak<Segment>,
    added: Instant,
}

impl Pool {
    pub(super) const fn new(directory: Arc<Directory>, shared: Arc<Shared>, segment_bytes: u64) -> Self {
        Self { directory, shared, segment_bytes, files: VecDeque::new(), unwanted: Vec::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.files.is_empty() && self.unwanted.is_empty()
    }

    /// Durably takes a segment out of the log, and keeps its file if possible. Can be repeated after an error.
    pub(super) fn add_or_delete(&mut self, segment: &Purged) -> Result<(), LogError> {
        let number = segment.number;
        let has_room = (self.files.len() as u64 + 1) * self.segment_bytes <= POOL_BYTES && !self.is_disk_full();
        let reusable = segment.reusable.filter(|_| has_room);
        if reusable.is_some_and(|written| self.free(number, written).inspect_err(log_failure).unwrap_or(false)) {
            self.files.push_back(FreeFile { number, readers: segment.readers.clone(), added: Instant::now() });
        } else {
            self.directory.remove(&file_name(number))?;
            self.delete(number)?;
        }
        if let Some(predecessor) = segment.predecessor {
            self.shared.set_removed(predecessor.segment);
        }
        Ok(())
    }

    /// Turns the oldest usable file into the spare.
    pub(super) fn take(&mut self) -> Option<Spare> {
        while let Some(FreeFile { number, readers, .. }) = self.files.pop_front() {
            if readers.strong_count() == 0
                && let Ok(Some(spare)) = self.reuse(number).inspect_err(log_failure)
            {
                return Some(spare);
            }
            self.unwanted.push(number);
        }
        None
    }

    /// Deletes the files that have waited too long, or all of them if the disk needs the space.
    pub(super) fn trim(&mut self) {
        let is_disk_full = !self.is_empty() && self.is_disk_full();
        self.delete_while(|file| is_disk_full || file.added.elapsed() > MAX_WAIT);
    }

    pub(super) fn clear(&mut self) {
        self.delete_while(|_| true);
    }

    fn delete_while(&mut self, is_unwanted: impl Fn(&FreeFile) -> bool) {
        while let Some(file) = self.files.pop_front_if(|file| is_unwanted(file)) {
            self.unwanted.push(file.number);
        }
        while self.unwanted.last().is_some_and(|number| self.delete(*number).inspect_err(log_failure).is_ok()) {
            self.unwanted.pop();
        }
    }

    fn is_disk_full(&self) -> bool {
        let needed = MIN_FREE_BYTES.max(self.shared.space_needed_elsewhere());
        Space::of(self.directory.path()).is_ok_and(|space| space.free < needed)
    }

    /// Renames a segment, and clears what its predecessor has left after the `written` sectors. Returns whether the file
    /// can be reused.
    fn free(&self, number: u32, written: usize) -> Result<bool, LogError> {
        let name = free_name(number);
        self.directory.rename(&file_name(number), &name)?;
        self.directory.sync()?;
        let Some(file) = self.open(&name)? else { return Ok(false) };
        let cleared =
            file.write_zeros(sector_offset(written)..self.segment_bytes).and_then(|()| file.cached().sync_data());
        cleared.map_err(LogError::io("write", &self.directory.path().join(name)))?;
        Ok(true)
    }

    fn reuse(&self, number: u32) -> Result<Option<Spare>, LogError> {
        let name = free_name(number);
        let Some(file) = self.open(&name)? else { return Ok(None) };
        if !file.is_direct() {
            // Otherwise each append to a page that is not cached would wait for a read.
            let read = io::copy(&mut file.cached(), &mut io::sink());
            read.map_err(LogError::io("read", &self.directory.path().join(&name)))?;
        }
        self.directory.rename(&name, SPARE)?;
        let predecessor = Predecessor { segment: number, lowest: self.shared.lowest_index_in(number) };
        Ok(Some(Spare { file, predecessor: Some(predecessor) }))
    }

    /// Opens a file for overwriting. Returns `None` if it has a second link or the wrong size.
    fn open(&self, name: &str) -> Result<Option<SectorFile>, LogError> {
        let path = self.directory.path().join(name);
        let failed = || LogError::io("open", &path);
        let file = File::options().read(true).write(true).open(&path).map_err(failed())?;
        let metadata = file.metadata().map_err(failed())?;
        if metadata.nlink() != 1 || metadata.len() != self.segment_bytes {
            return Ok(None);
        }
        let file = SectorFile::new(file);
        file.start_direct_writes(&path);
        // Clearing the header shows whether the device takes single sectors.
        file.write(&[0; SECTOR_BYTES], 0).map_err(failed())?;
        Ok(Some(file))
    }

    fn delete(&self, number: u32) -> Result<(), LogError> {
        self.directory.remove_durably(&free_name(number))?;
        self.shared.set_removed(number);
        Ok(())
    }
}

pub(super) fn has_files(directory: &Directory) -> Result<bool, LogError> {
    Ok(!directory.numbers(EXTENSION)?.is_empty())
}

/// Deletes the pool of an earlier process.
pub(super) fn remove_leftovers(directory: &Directory) -> Result<(), LogError> {
    directory.numbers(EXTENSION)?.into_iter().try_for_each(|number| directory.remove(&free_name(number)))
}

fn free_name(number: u32) -> String {
    format!("{number:010}.{EXTENSION}")
}

fn log_failure(error: &LogError) {
    tracing::warn!(error = error as &dyn std::error::Error, "cannot reuse or delete a purged log segment");
}
