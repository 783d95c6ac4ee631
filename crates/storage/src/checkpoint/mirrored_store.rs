//! A checkpoint store that keeps two copies, so that an unfinished write never damages the only one.
//!
//! sled reuses space before the replacement data is durable, and writes even when it is merely opened. A power failure
//! can therefore destroy any sled directory that is open. The primary copy is an ordinary [`super::SledStateStore`].
//! The *mirror* is a second one in the subdirectory `sled-mirror`.
//!
//! # Correctness
//! * sled opens one copy only while the other is closed, synced and complete. The mirror has a marker only while it is
//!   in that state. The one exception is a start without a mirror and without the space to create it.
//! * A checkpoint is reported as written once both copies hold it, so the log always reaches back to both. Changes are
//!   written to each copy in turn. A full checkpoint goes into new files, which are then copied.
//! * A damaged primary is replaced with a copy of the mirror's files, which leaves the mirror untouched.
//! * After a failure, no existing file is trusted: the next checkpoint is a full one.
//! * [`StateStore::retained_data`] advances only when the old data has left both copies. Releases up to 0.3.0 delete
//!   the mirror like any other `sled-*` leftover, so it cannot retain data that they have erased.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, fs, io};

use key_service::Barrier;
use parking_lot::Mutex;
use state::State;
use types::ClusterId;

use super::engine::{DirectoryLock, MemoryLimits, catch_engine_panic};
use super::marker::{self, MIRROR_DIR_NAME, Marker, engine_directories};
use super::sled_store::Writer;
use super::{Damage, LoadedCheckpoint, RetainedData, StateStore, StateStoreError, fsync};
use crate::head::Head;
use crate::log::LogId;
use crate::media;
use crate::repairs::{self, Component};

const DAMAGED_DIR_NAME: &str = "damaged";
/// A marker has no checksum. Cluster IDs are random, so one that differs in at most this many bytes is a damaged copy.
const DAMAGED_ID_BYTES: usize = 2;

/// The checkpoint store of a running node. It accepts further checkpoints after an error.
pub struct MirroredStateStore {
    copies: Mutex<Copies>,
    _lock: DirectoryLock,
}

struct Copies {
    directory: PathBuf,
    primary: Writer,
    retained: RetainedData,
    /// The log position of the last checkpoint that was reported as written.
    last: Option<LogId>,
    /// Set while a copy is open, and after a failure.
    is_suspect: bool,
    /// The checksum of all files when they were last known to be intact.
    verified: Option<u32>,
}

impl MirroredStateStore {
    /// Opens or creates the store in `directory`, and loads its checkpoint from whichever copy is intact.
    ///
    /// # Errors
    /// Fails like [`super::SledStateStore::open`]. If [`StateStoreError::is_damage`] holds, both copies are unusable.
    pub fn open(directory: &Path, barrier: &Arc<Barrier>) -> Result<(Self, Option<LoadedCheckpoint>), StateStoreError> {
        fsync::create_directory(directory).map_err(StateStoreError::io("create", directory))?;
        let lock = DirectoryLock::acquire(directory)?;
        let mirror = directory.join(MIRROR_DIR_NAME);
        let mirrored = read_marker(&mirror, barrier.cluster())?;
        let (mut primary, loaded) = match open_primary(directory, barrier, mirrored) {
            Err(error) if error.is_damage() => {
                // sled also panics on intact files if it cannot write.
                ensure_writable(directory)?;
                let Some(marker) = mirrored else { return Err(error) };
                // Opening the copy verifies it, and an unreadable sector may hold nothing that is needed.
                copy(&mirror, directory, marker, media::Reader::open)?;
                let opened = Writer::open(directory, barrier.clone(), MemoryLimits::default())?;
                repairs::record(Component::Checkpoint, format!("restored the checkpoint from its mirror ({error})"));
                opened
            }
            opened => opened?,
        };
        primary.close()?;
        if read_marker(&mirror, barrier.cluster())? != Some(primary.marker()) {
            try_to_mirror(directory, primary.marker())?;
        }
        let (retained, last) = (primary.retained_data(), loaded.as_ref().map(|loaded| loaded.head.last));
        let copies =
            Copies { directory: directory.to_owned(), primary, retained, last, is_suspect: false, verified: None };
        Ok((Self { copies: Mutex::new(copies), _lock: lock }, loaded))
    }

    /// Moves both copies of a closed store aside, and opens an empty store.
    pub fn replace_damaged(directory: &Path, barrier: &Arc<Barrier>) -> Result<Self, StateStoreError> {
        let lock = DirectoryLock::acquire(directory)?;
        Self::remove_damaged(directory)?;
        let damaged = directory.join(DAMAGED_DIR_NAME);
        let move_aside = || -> io::Result<()> {
            fsync::create_directory(&damaged)?;
            let others = [directory.join(MIRROR_DIR_NAME), marker::path(directory)];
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
        match fsync::remove_tree(&damaged) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(StateStoreError::io("remove", &damaged)(error))
            }
            _ => Ok(()),
        }
    }
}

impl StateStore for MirroredStateStore {
    fn checkpoint(&self, previous: Option<&State>, next: &State, head: Head) -> Result<(), StateStoreError> {
        catch_engine_panic("write a checkpoint", || self.copies.lock().checkpoint(previous, next, head))
    }

    fn rewrite(&self, state: &State, head: Head) -> Result<(), StateStoreError> {
        let mut copies = self.copies.lock();
        // A rewrite that was queued behind a newer checkpoint would otherwise roll it back.
        if copies.last != Some(head.last) {
            return Err(StateStoreError::Superseded);
        }
        catch_engine_panic("rewrite its files", || copies.checkpoint(None, state, head))
    }

    fn find_damage(&self) -> Result<Option<StateStoreError>, StateStoreError> {
        self.copies.lock().find_damage()
    }

    fn retained_data(&self) -> RetainedData {
        self.copies.lock().retained
    }

    fn record_count(&self) -> u64 {
        self.copies.lock().primary.current.records
    }
}

impl fmt::Debug for MirroredStateStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MirroredStateStore")
    }
}

impl Copies {
    fn mirror(&self) -> PathBuf {
        self.directory.join(MIRROR_DIR_NAME)
    }

    fn is_current(&self, copy: &Path) -> bool {
        Marker::read(copy).is_ok_and(|marker| marker == Some(self.primary.marker()))
    }

    fn checkpoint(&mut self, previous: Option<&State>, next: &State, head: Head) -> Result<(), StateStoreError> {
        ensure_writable(&self.directory)?;
        let (mirror, before, last) = (self.mirror(), self.primary.marker(), head.last);
        let mut second = self.primary.for_copy(&mirror);
        if std::mem::replace(&mut self.is_suspect, true) || !self.is_current(&mirror) {
            self.primary.write_new_generation(next, head.clone())?;
        } else {
            self.primary.checkpoint(previous, next, head.clone())?;
        }
        self.primary.close()?;

        let marker = self.primary.marker();
        self.verified = None;
        if let Some(previous) = previous.filter(|_| marker.files == before.files) {
            let updated = with_mirror(&mirror, marker, move || {
                second.adopt_head()?;
                second.write_packs(Some(previous), next, head)?;
                second.close()
            });
            match updated {
                Err(error) if error.is_damage() => {
                    copy(&self.directory, &mirror, marker, open_strictly)?;
                    repairs::record(Component::Checkpoint, format!("replaced the checkpoint's mirror ({error})"));
                }
                updated => updated?,
            }
        } else {
            copy(&self.directory, &mirror, marker, open_strictly)?;
            self.verified = fsync::checksum_tree(&self.directory, |_| {}).ok();
        }
        (self.retained, self.last, self.is_suspect) = (self.primary.retained_data(), Some(last), false);
        Ok(())
    }

    fn find_damage(&mut self) -> Result<Option<StateStoreError>, StateStoreError> {
        if self.is_suspect {
            return Ok(Some(StateStoreError::Failed));
        }
        // Unchanged files need not be opened, which would write to them.
        let checksum = fsync::checksum_tree(&self.directory, fsync::evict_from_cache);
        if checksum.is_ok_and(|checksum| Some(checksum) == self.verified) {
            return Ok(None);
        }
        ensure_writable(&self.directory)?;
        let damage = self.verify().err();
        (self.is_suspect, self.verified) = (damage.is_some(), fsync::checksum_tree(&self.directory, |_| {}).ok());
        Ok(damage)
    }

    fn verify(&self) -> Result<(), StateStoreError> {
        let mirror = self.mirror();
        if !self.is_current(&self.directory) || !self.is_current(&mirror) {
            return Err(Damage::Marker.into());
        }
        catch_engine_panic("read its files", || self.primary.for_copy(&self.directory).verify())?;
        with_mirror(&mirror, self.primary.marker(), || self.primary.for_copy(&mirror).verify())
    }
}

fn open_primary(
    directory: &Path,
    barrier: &Arc<Barrier>,
    mirrored: Option<Marker>,
) -> Result<(Writer, Option<LoadedCheckpoint>), StateStoreError> {
    match (read_marker(directory, barrier.cluster())?, mirrored) {
        (Some(marker), None) => try_to_mirror(directory, marker)?,
        (Some(marker), Some(mirrored)) if marker == mirrored || marker.checkpoint > mirrored.checkpoint => {}
        // Either marker could be the damaged one. The mirror's is used only if the primary does not open with its own.
        (Some(mut marker), Some(mirrored)) => {
            marker.files.from = marker.files.from.min(mirrored.files.from);
            if marker.files.number == mirrored.files.number {
                marker.write(directory)?;
            }
            repairs::record(Component::Checkpoint, "reconciled the markers of the checkpoint and its mirror");
        }
        (None, Some(_)) => return Err(Damage::Marker.into()),
        (None, None) if !matches!(Marker::read(directory), Ok(None)) => return Err(Damage::Marker.into()),
        (None, None) => {}
    }
    Writer::open(directory, barrier.clone(), MemoryLimits::default())
}

/// Returns `None` if the marker is missing or damaged. The `node` file guards against the formats of later releases.
fn read_marker(copy: &Path, cluster: ClusterId) -> Result<Option<Marker>, StateStoreError> {
    let marker = match Marker::read(copy) {
        Ok(Some(marker)) => marker,
        Ok(None) | Err(StateStoreError::UnknownFormat(_)) => return Ok(None),
        Err(error) => return Err(error),
    };
    match marker.cluster.0.iter().zip(&cluster.0).filter(|(found, expected)| found != expected).count() {
        0 => Ok(Some(marker)),
        1..=DAMAGED_ID_BYTES => Ok(None),
        _ => Err(StateStoreError::WrongCluster(copy.to_owned())),
    }
}

/// Invalidates the mirror while `work` has it open, and then gives it `marker`.
fn with_mirror(
    mirror: &Path,
    marker: Marker,
    work: impl FnOnce() -> Result<(), StateStoreError>,
) -> Result<(), StateStoreError> {
    Marker::remove(mirror)?;
    catch_engine_panic("use the mirror", work)?;
    marker.write(mirror)
}

/// Replaces the mirror, or else deletes it. A node must be able to start on a full disk.
fn try_to_mirror(directory: &Path, marker: Marker) -> Result<(), StateStoreError> {
    let mirror = directory.join(MIRROR_DIR_NAME);
    copy(directory, &mirror, marker, open_strictly).or_else(|error| {
        tracing::warn!(error = &error as &dyn std::error::Error, "cannot mirror the checkpoint; will retry later");
        if mirror.exists() { clear(&mirror) } else { Ok(()) }
    })
}

/// Replaces one copy with the files of the other, which must be closed.
fn copy<R: io::Read>(
    from: &Path,
    to: &Path,
    marker: Marker,
    open: fn(&Path) -> io::Result<R>,
) -> Result<(), StateStoreError> {
    let (source, target) = (marker.files.directory(from), marker.files.directory(to));
    if !source.try_exists().map_err(StateStoreError::io("read", &source))? {
        return Err(Damage::NoHead.into());
    }
    clear(to)?;
    fsync::disk_usage(&source)
        .and_then(|bytes| fsync::ensure_space(to, bytes))
        .and_then(|()| fsync::copy_tree(&source, &target, open))
        .map_err(StateStoreError::io("copy the checkpoint to", &target))?;
    marker.write(to)
}

/// A new mirror is not verified, so an unreadable sector in its source must fail the copy.
fn open_strictly(path: &Path) -> io::Result<fs::File> {
    fs::File::open(path)
}

/// Durably empties one copy.
fn clear(copy: &Path) -> Result<(), StateStoreError> {
    fsync::create_directory(copy).map_err(StateStoreError::io("create", copy))?;
    Marker::remove(copy)?;
    engine_directories(copy)
        .and_then(|engines| engines.iter().try_for_each(|engine| fsync::remove_tree(engine)))
        .map_err(StateStoreError::io("clear", copy))
}

/// Detects a full or failing disk before sled does, because sled never releases its resources after a failed write.
fn ensure_writable(directory: &Path) -> Result<(), StateStoreError> {
    fsync::probe(directory).map_err(StateStoreError::io("write to", directory))
}
