//! A wrapper around sled that uses it only as an ordered map with atomic single-key writes.
//!
//! It works around three problems:
//!
//! * sled's `flush()` ultimately calls `sync_file_range`, which is not durable, so [`Engine::make_durable`] syncs the
//!   files itself.
//! * sled panics on corrupt files. [`catch_engine_panic`] converts the panic into an error.
//! * After a write fails for lack of space, sled blocks forever, even on drop. It is therefore dropped on a separate
//!   thread, so that the process can still exit.

use std::fs::{self, File};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use sled::IVec;

use super::pack_key::KeyRange;
use super::{StateStoreError, fsync};

/// Size of sled's page cache. It only serves writes, because reads use the in-memory state.
const CACHE_BYTES: u64 = 16 << 20;
/// Size of a sled segment. Anything larger than a quarter of a segment gets its own file, which every sync has to
/// visit. A tree node that holds full packs should therefore stay below a quarter of this size.
const SEGMENT_BYTES: usize = 2 << 20;
/// How long to wait for sled to release its files after an earlier store in this process was dropped.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);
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

/// An open sled database in a dedicated directory.
#[derive(Debug)]
pub(super) struct Engine {
    /// `None` only during drop.
    db: Option<sled::Db>,
    directory: PathBuf,
}

impl Engine {
    /// Opens the engine. The caller must hold the directory lock.
    pub(super) fn open(directory: PathBuf) -> Result<Self, StateStoreError> {
        let config = sled::Config::new()
            .path(&directory)
            .cache_capacity(CACHE_BYTES)
            .flush_every_ms(None)
            .segment_size(SEGMENT_BYTES)
            .use_compression(false);
        let give_up = Instant::now() + RELEASE_TIMEOUT;
        loop {
            match catch_engine_panic("open its files", || Ok(config.open()))
                .and_then(|opened| opened.map_err(StateStoreError::engine("open its files", &directory)))
            {
                Ok(db) => return Ok(Self { db: Some(db), directory }),
                // A dropped engine shuts down in background threads. Our directory lock guarantees that no other
                // process holds sled's lock.
                Err(error) if is_lock_held(&error) && Instant::now() < give_up => thread::sleep(RELEASE_POLL_INTERVAL),
                Err(error) => return Err(error),
            }
        }
    }

    fn db(&self) -> &sled::Db {
        self.db.as_ref().expect("the database is present until drop")
    }

    fn error_mapper(&self, action: &'static str) -> impl FnOnce(sled::Error) -> StateStoreError {
        StateStoreError::engine(action, &self.directory)
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<IVec>, StateStoreError> {
        self.db().get(key).map_err(self.error_mapper("read a key"))
    }

    /// Iterates over the entries whose keys start with `prefix`, in key order.
    pub(super) fn scan(&self, prefix: &[u8]) -> impl Iterator<Item = Result<(IVec, IVec), StateStoreError>> + use<'_> {
        self.db().scan_prefix(prefix).map(|item| item.map_err(self.error_mapper("read a pack")))
    }

    /// Iterates over the existing keys in a range, in order.
    pub(super) fn keys(&self, keys: KeyRange) -> impl Iterator<Item = Result<IVec, StateStoreError>> + use<'_> {
        self.db().range(keys).keys().map(|key| key.map_err(self.error_mapper("read a key")))
    }

    /// Sets a key atomically. The write is not durable yet.
    pub(super) fn insert(&self, key: &[u8], value: Vec<u8>) -> Result<(), StateStoreError> {
        self.db().insert(key, value).map(drop).map_err(self.error_mapper("write a pack"))
    }

    /// Deletes a key. The deletion is not durable yet.
    pub(super) fn remove(&self, key: &[u8]) -> Result<(), StateStoreError> {
        self.db().remove(key).map(drop).map_err(self.error_mapper("delete a pack"))
    }

    /// Makes all previous writes durable by flushing sled and then syncing all its files and directories.
    pub(super) fn make_durable(&self) -> Result<(), StateStoreError> {
        self.db().flush().map_err(self.error_mapper("flush"))?;
        fsync::sync_tree(&self.directory).map_err(StateStoreError::io("sync", &self.directory))
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        let db = self.db.take();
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

fn is_lock_held(error: &StateStoreError) -> bool {
    let StateStoreError::Engine { source, .. } = error else { return false };
    matches!(source.downcast_ref(), Some(sled::Error::Io(io)) if io.to_string().starts_with("could not acquire lock"))
}

/// Runs `work` and converts a panic into an error.
pub(super) fn catch_engine_panic<T>(
    action: &'static str,
    work: impl FnOnce() -> Result<T, StateStoreError>,
) -> Result<T, StateStoreError> {
    // Unwind safety: after an error, the store and its engine are only dropped, never used again.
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
