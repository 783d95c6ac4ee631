//! Temporary directories and keyrings for tests. Directories are created on tmpfs if it has enough free space, because
//! most tests sync after every entry.

use std::path::Path;

use key_service::{Keyfile, Keyring};
use tempfile::TempDir;
use types::{ClusterId, Timestamp};

use crate::space::Space;

/// Minimum free space required to use tmpfs. sled blocks forever on a full file system.
const MIN_TMPFS_FREE_BYTES: u64 = 512 << 20;

/// Creates a temporary directory that is deleted on drop.
///
/// # Panics
/// If the directory cannot be created.
pub fn directory() -> TempDir {
    let memory = Path::new("/dev/shm");
    let free = Space::of(memory).ok().filter(|_| memory.is_dir()).map_or(0, |space| space.free);
    let created = if free > MIN_TMPFS_FREE_BYTES { TempDir::new_in(memory) } else { TempDir::new() };
    created.expect("a temporary directory can be created")
}

/// Returns a keyring whose keyfile has been deleted, so that it cannot be unsealed.
///
/// # Panics
/// If the keyfile cannot be written.
pub fn keyring(cluster: ClusterId) -> Keyring {
    let backup_dir = directory();
    let keyfile = Keyfile::create(backup_dir.path().join("keyfile")).expect("a keyfile can be created");
    let created = Keyring::create(cluster, &[&keyfile], Timestamp::ZERO);
    created.expect("a keyfile can wrap a root key").0
}
