//! A wrapper around sled that uses it only as an ordered map with atomic single-key writes.
//!
//! It works around five problems:
//!
//! * sled's `flush()` ultimately calls `sync_file_range`, which is not durable, so [`Engine::make_durable`] syncs the
//!   files itself.
//! * sled panics on corrupt files. [`catch_engine_panic`] converts the panic into an error.
//! * After a write fails for lack of space, sled blocks forever, even on drop. It is therefore dropped on a separate
//!   thread, so that the process can still exit.
//! * sled keeps what it reads and writes in memory, far beyond its cache limit: each of its 256 cache shards evicts
//!   only after 64 accesses. Only closing it frees that memory, so [`Engine::trim`] closes it, and the next access
//!   reopens it.
//! * sled writes a snapshot of its page table when it opens. If a full disk or a power failure interrupts that write,
//!   sled later mistakes the partial file for its newest snapshot. [`remove_unfinished_snapshots`] deletes it first.
//!   Only the directories of releases up to 0.4.0 can contain one.

use std::fs::{self, File};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use sled::IVec;

use super::pack_key::KeyRange;
use super::{StateStoreError, fsync};

/// Nominal size of sled's page cache.
const CACHE_BYTES: u64 = 16 << 20;
/// Bytes of values that sled may hold while a checkpoint is read or written.
const ACTIVE_BYTES: usize = 12 << 20;
/// sled may also hold this fraction of the bytes transferred so far. Opening takes time proportional to the size of the
/// store, so a large store must be reopened less often.
const ACTIVE_FRACTION: usize = 16;
/// Size of a sled segment. Anything larger than a quarter of a segment gets its own file, which every sync has to
/// visit. A tree node that holds full packs should therefore stay below a quarter of this size.
const SEGMENT_BYTES: usize = 2 << 20;
/// How long to wait for sled to release its files after it was closed in this process.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(30);
const RELEASE_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long to wait for sled to close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// An exclusive lock on the store's directory, released on drop.
#[derive(Debug)]
pub(super) struct DirectoryLock {
    _file: File,
}

impl DirectoryLock {
    pub(super) fn acquire(directory: &Path) -> Result<Self, StateStoreError> {
        let path = directory.join("lock");
        let file = File::create(&path).map_err(StateStoreError::io("create", &path))?;
        match file.try_lock() {
            Ok(()) => Ok(Self { _file: file }),
            Err(fs::TryLockError::WouldBlock) => Err(StateStoreError::Locked(directory.to_owned())),
            Err(fs::TryLockError::Error(source)) => Err(StateStoreError::io("lock", &path)(source)),
        }
    }
}

/// A sled database in a dedicated directory.
#[derive(Debug)]
pub(super) struct Engine {
    /// `None` while closed.
    db: Option<sled::Db>,
    directory: PathBuf,
    /// Bytes of values read or written since sled was opened.
    held_bytes: usize,
    /// Bytes of values read or written in total.
    transferred_bytes: usize,
}

impl Engine {
    /// Returns an engine that opens on its first access. The caller must hold the directory lock.
    pub(super) const fn new(directory: PathBuf) -> Self {
        Self { db: None, directory, held_bytes: 0, transferred_bytes: 0 }
    }

    /// Closes sled. Its files are then durable, and no longer change.
    pub(super) fn finish(mut self) -> Result<(), StateStoreError> {
        // The kernel reports a failed write only once, and sled's own sync would consume the error while closing.
        self.make_durable()?;
        self.close();
        wait_until_released(&self.directory)
            .and_then(|()| fsync::sync_tree(&self.directory))
            .map_err(StateStoreError::io("sync", &self.directory))
    }

    /// Fails unless there is space for `bytes` of values, which sled may write twice.
    pub(super) fn ensure_space(&self, bytes: usize) -> Result<(), StateStoreError> {
        fsync::ensure_space(&self.directory, 2 * bytes as u64).map_err(StateStoreError::io("write to", &self.directory))
    }

    fn db(&mut self) -> Result<&sled::Db, StateStoreError> {
        let db = self.db.take().map_or_else(|| open_sled(&self.directory), Ok)?;
        Ok(self.db.insert(db))
    }

    fn error_mapper(&self, action: &'static str) -> impl FnOnce(sled::Error) -> StateStoreError {
        move |error| StateStoreError::engine(action, &self.directory)(error)
    }

    const fn count_transfer(&mut self, bytes: usize) {
        self.held_bytes += bytes;
        self.transferred_bytes += bytes;
    }

    pub(super) fn get(&mut self, key: &[u8]) -> Result<Option<IVec>, StateStoreError> {
        self.db()?.get(key).map_err(self.error_mapper("read a key"))
    }

    /// Returns the first entry in a range. There is no iterator, because it would keep sled open.
    pub(super) fn first(&mut self, keys: KeyRange) -> Result<Option<(IVec, IVec)>, StateStoreError> {
        let entry = self.db()?.range(keys).next().transpose().map_err(self.error_mapper("read a pack"))?;
        self.count_transfer(entry.as_ref().map_or(0, |(_, value)| value.len()));
        Ok(entry)
    }

    /// Sets a key atomically. The write is not durable yet.
    pub(super) fn insert(&mut self, key: &[u8], value: Vec<u8>) -> Result<(), StateStoreError> {
        self.count_transfer(value.len());
        self.db()?.insert(key, value).map(drop).map_err(self.error_mapper("write a pack"))
    }

    /// Makes all previous writes durable by flushing sled and then syncing all its files and directories.
    pub(super) fn make_durable(&mut self) -> Result<(), StateStoreError> {
        self.db()?.flush().map_err(self.error_mapper("flush"))?;
        fsync::sync_tree(&self.directory).map_err(StateStoreError::io("sync", &self.directory))
    }

    /// Limits sled's memory in the middle of a long read or write. All writes must be durable.
    pub(super) fn trim(&mut self) {
        if self.held_bytes > ACTIVE_BYTES.max(self.transferred_bytes / ACTIVE_FRACTION) {
            self.close();
        }
    }

    /// Frees sled's memory. All writes must be durable.
    pub(super) fn close(&mut self) {
        self.held_bytes = 0;
        let Some(db) = self.db.take() else { return };
        let (ended, end) = mpsc::sync_channel(1);
        // Acknowledged data is already durable. sled may panic again on damaged files, and blocks forever after a
        // failed write, so the thread is never joined.
        let close = move || {
            let closed = catch_engine_panic("close its files", move || {
                drop(db);
                Ok(())
            });
            // The receiver is gone if the close timed out.
            let _late = ended.send(closed);
        };
        let closing = thread::Builder::new().name("state-close".to_owned()).spawn(close);
        match closing.map(|_| end.recv_timeout(CLOSE_TIMEOUT)) {
            Ok(Ok(Ok(()))) => {}
            Ok(Ok(Err(error))) => tracing::warn!(%error, "failed to close the state store"),
            Ok(Err(_)) => {
                tracing::warn!(path = %self.directory.display(), "timed out waiting for the storage engine to close")
            }
            Err(error) => tracing::warn!(%error, "cannot spawn a thread to close the state store"),
        }
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        self.close();
    }
}

/// Waits until sled's background threads have closed its data file.
fn wait_until_released(directory: &Path) -> io::Result<()> {
    let data = File::open(directory.join("db"))?;
    let give_up = Instant::now() + RELEASE_TIMEOUT;
    loop {
        match data.try_lock_shared() {
            Err(fs::TryLockError::WouldBlock) if Instant::now() < give_up => thread::sleep(RELEASE_POLL_INTERVAL),
            locked => return Ok(locked?),
        }
    }
}

fn open_sled(directory: &Path) -> Result<sled::Db, StateStoreError> {
    remove_unfinished_snapshots(directory)?;
    let config = sled::Config::new()
        .path(directory)
        .cache_capacity(CACHE_BYTES)
        .flush_every_ms(None)
        .segment_size(SEGMENT_BYTES)
        .use_compression(false);
    let give_up = Instant::now() + RELEASE_TIMEOUT;
    loop {
        match catch_engine_panic("open its files", || Ok(config.open()))
            .and_then(|opened| opened.map_err(StateStoreError::engine("open its files", directory)))
        {
            // A closed engine shuts down in background threads. Our directory lock guarantees that no other process
            // holds sled's lock.
            Err(error) if is_lock_held(&error) && Instant::now() < give_up => thread::sleep(RELEASE_POLL_INTERVAL),
            opened => return opened,
        }
    }
}

/// Deletes sled's `snap.*.generating` files.
///
/// This loses nothing, because sled keeps the previous snapshot and its log until it has renamed the new file. It only
/// writes snapshots while opening, so an instance that is still closing cannot be using one of these files.
fn remove_unfinished_snapshots(directory: &Path) -> Result<(), StateStoreError> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries.map_err(StateStoreError::io("list", directory))?,
    };
    for entry in entries {
        let entry = entry.map_err(StateStoreError::io("list", directory))?;
        if entry.file_name().to_str().is_some_and(|name| name.starts_with("snap.") && name.ends_with(".generating")) {
            let path = entry.path();
            fs::remove_file(&path).map_err(StateStoreError::io("delete", &path))?;
            tracing::info!(path = %path.display(), "deleted an unfinished snapshot of the storage engine");
        }
    }
    Ok(())
}

pub(super) fn is_lock_held(error: &StateStoreError) -> bool {
    let StateStoreError::Engine { source, .. } = error else { return false };
    matches!(source.downcast_ref(), Some(sled::Error::Io(io)) if io.to_string().starts_with("could not acquire lock"))
}

/// Runs `work` and converts a panic into an error.
pub(super) fn catch_engine_panic<T>(
    action: &'static str,
    work: impl FnOnce() -> Result<T, StateStoreError>,
) -> Result<T, StateStoreError> {
    // Unwind safety: after an error, the engine is only dropped, never used again.
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        let message = panic
            .downcast_ref::<String>()
            .cloned()
            .or_else(|| panic.downcast_ref::<&str>().map(|&text| text.to_owned()))
            .unwrap_or_default();
        Err(StateStoreError::EnginePanicked { action, message })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn engine_panic_becomes_error_with_message() {
        for parts in [1, 2] {
            let contained = catch_engine_panic::<()>("read a record", || match parts {
                1 => panic!("a constant text"),
                _ => panic!("a text of {parts} parts"),
            });
            let contained = contained.unwrap_err();
            assert!(contained.to_string().contains("while trying to read a record: a "), "{contained}");
        }
    }
}
