//! The checkpoint store. Each checkpoint is a sled database that is written once and never opened again.
//!
//! | Path | Contents |
//! |---|---|
//! | `sled-N/` | The checkpoint. An empty store has `sled/` instead |
//! | `marker` | Names that directory. Replacing it publishes a checkpoint |
//! | `sled-mirror/` | An optional copy of both |
//! | `sled-scratch/` | The copy that is being loaded |
//!
//! Earlier releases maintain or delete every `sled-*` directory, so none retains data that they erase after a rollback.
//!
//! # Correctness
//! * A power failure can destroy any sled directory that is open, even for reading. A directory is therefore closed and
//!   synced before a marker names it, and sled only opens copies of it from then on.
//! * A directory is deleted only once the marker durably names another one.
//! * A checkpoint is reported as written once every copy holds it, so the log reaches back to all of them.
//! * [`StateStore::retained_data`] advances only when the old data has left every copy.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, fs, io};

use key_service::Barrier;
use parking_lot::Mutex;
use state::State;

use super::engine::DirectoryLock;
use super::marker::{self, EngineGeneration, Marker, engine_directories};
use super::{Damage, LoadedCheckpoint, RetainedData, StateStore, StateStoreError, fsync, recover, second_copy, write};
use crate::head::Head;

const DAMAGED_DIR_NAME: &str = "damaged";

/// A state store backed by sled.
pub struct SledStateStore {
    directory: PathBuf,
    barrier: Arc<Barrier>,
    files: Mutex<Files>,
    _lock: DirectoryLock,
}

struct Files {
    /// Names the newest complete directory.
    marker: Marker,
    contents: fsync::TreeSummary,
    /// Whether the marker file is known to equal `marker`, and the older directories are gone.
    is_published: bool,
    /// `None` until the owner has decided. A checkpoint is then copied to be safe.
    keeps_second_copy: Option<bool>,
    retained: RetainedData,
    /// The log index of the last checkpoint that was reported as written.
    index: u64,
}

impl SledStateStore {
    /// Opens or creates the store in `directory`, and loads its checkpoint from whichever copy is intact.
    ///
    /// # Errors
    /// Fails if the directory is in use, unreadable or another cluster's, or has no space for a copy of the checkpoint.
    /// If [`StateStoreError::is_damage`] holds, no copy is usable.
    pub fn open(directory: &Path, barrier: Arc<Barrier>) -> Result<(Self, Option<LoadedCheckpoint>), StateStoreError> {
        fsync::create_directory(directory).map_err(StateStoreError::io("create", directory))?;
        let lock = DirectoryLock::acquire(directory)?;
        let (marker, found) = recover::open(directory, &barrier)?;
        let files = Files {
            marker,
            contents: found.contents,
            is_published: true,
            keeps_second_copy: None,
            retained: RetainedData { oldest_term: found.oldest_term, from: marker.files.from },
            index: found.index(),
        };
        Ok((Self { directory: directory.to_owned(), barrier, files: Mutex::new(files), _lock: lock }, found.loaded))
    }

    /// Moves the files of a closed store aside, and opens an empty store.
    pub fn replace_damaged(directory: &Path, barrier: Arc<Barrier>) -> Result<Self, StateStoreError> {
        let lock = DirectoryLock::acquire(directory)?;
        Self::remove_damaged(directory)?;
        let damaged = directory.join(DAMAGED_DIR_NAME);
        let move_aside = || -> io::Result<()> {
            fsync::create_directory(&damaged)?;
            let others = [second_copy::path(directory), marker::path(directory)];
            for path in others.into_iter().filter(|path| path.exists()).chain(engine_directories(directory)?) {
                fs::rename(&path, damaged.join(path.file_name().unwrap_or_default()))?;
            }
            atomic_file::sync_parent(&damaged)
        };
        move_aside().map_err(StateStoreError::io("move the checkpoint to", &damaged))?;
        drop(lock);
        Ok(Self::open(directory, barrier)?.0)
    }

    /// Durably deletes the files that [`Self::replace_damaged`] moved aside.
    pub fn remove_damaged(directory: &Path) -> Result<(), StateStoreError> {
        let damaged = directory.join(DAMAGED_DIR_NAME);
        fsync::remove_tree(&damaged).map_err(StateStoreError::io("remove", &damaged))
    }

    /// Returns the free space that opening the store in `directory` needs.
    pub fn space_to_open(directory: &Path) -> io::Result<u64> {
        let mut largest = 0;
        for copy in [directory.to_owned(), second_copy::path(directory)].iter().filter(|copy| copy.exists()) {
            for engine in engine_directories(copy)? {
                largest = largest.max(fsync::tree_bytes(&engine)?);
            }
        }
        Ok(largest)
    }

    /// Returns the uncompressed size of the checkpoint in `directory`, without opening the store.
    pub fn uncompressed_bytes(directory: &Path) -> io::Result<u64> {
        let saved_bytes = Marker::read_of_any_cluster(directory)?.map_or(0, |marker| marker.saved_bytes);
        Ok(Self::space_to_open(directory)?.saturating_add(saved_bytes))
    }

    fn publish(&self, files: &mut Files) -> Result<(), StateStoreError> {
        if !files.is_published {
            files.marker.write(&self.directory)?;
            files.marker.files.remove_others(&self.directory)?;
            files.is_published = true;
        }
        Ok(())
    }
}

impl StateStore for SledStateStore {
    fn checkpoint(&self, state: &State, head: Head) -> Result<(), StateStoreError> {
        let files = &mut *self.files.lock();
        let index = head.last.index;
        // A rewrite that was queued behind a newer checkpoint would otherwise roll it back.
        if index < files.index {
            return Err(StateStoreError::Superseded);
        }
        fsync::create_directory(&self.directory).map_err(StateStoreError::io("create", &self.directory))?;
        // After a failure, the marker may name either of two directories. Retries must not accumulate more.
        self.publish(files)?;

        let generation = EngineGeneration { number: files.marker.files.number + 1, from: index };
        let mut marker = Marker::new(files.marker.cluster, files.marker.checkpoint + 1, generation);
        let oldest_term = self.barrier.active_term();
        let written = write::write(&self.directory, marker, &self.barrier, Some((state, head)))?;
        marker.saved_bytes = written.saved_bytes;
        files.contents = written.contents;
        files.marker = marker;
        files.is_published = false;
        self.publish(files)?;

        if files.keeps_second_copy == Some(false) {
            second_copy::remove(&self.directory)?;
        } else {
            second_copy::replace(&self.directory, marker, files.contents)?;
        }
        files.retained = RetainedData { oldest_term, from: index };
        files.index = index;
        Ok(())
    }

    fn keep_second_copy(&self, keep: bool) -> Result<(), StateStoreError> {
        let files = &mut *self.files.lock();
        files.keeps_second_copy = Some(keep);
        let keep = files.needs_second_copy();
        let copy = second_copy::path(&self.directory);
        let is_done = if keep { files.verify(&copy).is_ok() } else { !copy.exists() };
        if is_done {
            return Ok(());
        }
        // The existing copy could be the only intact one.
        files.verify(&self.directory)?;
        if keep {
            second_copy::replace(&self.directory, files.marker, files.contents)
        } else {
            second_copy::remove(&self.directory)
        }
    }

    fn verify(&self) -> Result<(), StateStoreError> {
        let files = self.files.lock();
        files.verify(&self.directory)?;
        if files.needs_second_copy() { files.verify(&second_copy::path(&self.directory)) } else { Ok(()) }
    }

    fn retained_data(&self) -> RetainedData {
        self.files.lock().retained
    }

    fn checkpoint_bytes(&self) -> u64 {
        let files = self.files.lock();
        files.contents.bytes + files.marker.saved_bytes
    }
}

impl fmt::Debug for SledStateStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SledStateStore")
    }
}

impl Files {
    /// An empty store needs none, because the log still holds everything.
    fn needs_second_copy(&self) -> bool {
        self.keeps_second_copy == Some(true) && self.marker.checkpoint > 0
    }

    /// Checks that `copy` holds the bytes that were written or loaded.
    fn verify(&self, copy: &Path) -> Result<(), StateStoreError> {
        if Marker::read(copy, self.marker.cluster)? != Some(self.marker) {
            return Err(Damage::Marker.into());
        }
        let engine = self.marker.files.directory(copy);
        let found =
            fsync::summarize_tree(&engine, fsync::evict_from_cache).map_err(StateStoreError::io("read", &engine))?;
        if found == self.contents { Ok(()) } else { Err(Damage::Checksum.into()) }
    }
}
