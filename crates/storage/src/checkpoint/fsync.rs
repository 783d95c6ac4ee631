//! File system helpers that provide the durability guarantees that the storage engine lacks.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::Path;

/// Maximum number of times a directory is listed while new files keep appearing during a sync.
const MAX_LISTINGS: usize = 16;
/// Unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// Creates a directory and its parents with mode 0700, and syncs its directory entry.
pub(super) fn create_directory(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    sync_parent(path)
}

/// Atomically and durably creates or replaces a file. After a crash, it has either the complete old or the complete new
/// contents.
pub(super) fn replace_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("tmp");
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    sync_parent(path)
}

/// Syncs `directory` and everything in it, recursively.
///
/// The engine renames files from background threads, so each directory is listed repeatedly until no new name appears.
/// A file that has disappeared needs no sync.
pub(super) fn sync_tree(directory: &Path) -> io::Result<()> {
    let mut synced = BTreeSet::<OsString>::new();
    for _ in 0..MAX_LISTINGS {
        let mut settled = true;
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            if !synced.insert(entry.file_name()) {
                continue;
            }
            settled = false;
            match sync_entry(&entry) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        if settled {
            return File::open(directory)?.sync_all();
        }
    }
    Err(io::Error::other("new files kept appearing during the sync"))
}

/// Returns the disk space, in bytes, used by all files under `directory`. Ignores files that are deleted concurrently.
pub(super) fn disk_usage(directory: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let of_entry = match entry.file_type()?.is_dir() {
            true => disk_usage(&entry.path()),
            false => entry.metadata().map(|metadata| metadata.blocks() * BLOCK_BYTES),
        };
        match of_entry {
            Ok(more) => bytes += more,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(bytes)
}

fn sync_entry(entry: &fs::DirEntry) -> io::Result<()> {
    if entry.file_type()?.is_dir() { sync_tree(&entry.path()) } else { File::open(entry.path())?.sync_all() }
}

fn sync_parent(path: &Path) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(parent)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replace_file_leaves_no_temporary_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("marker");
        for bytes in [b"first".as_slice(), b"second one", b""] {
            replace_file(&path, bytes).unwrap();
            assert_eq!(fs::read(&path).unwrap(), bytes);
            assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
        }
    }

    #[test]
    fn sync_tree_recurses_and_reports_errors() {
        let directory = tempfile::tempdir().unwrap();
        create_directory(&directory.path().join("a/b")).unwrap();
        fs::write(directory.path().join("a/b/c"), b"c").unwrap();
        sync_tree(directory.path()).unwrap();
        sync_tree(&directory.path().join("missing")).unwrap_err();
        // A symlink loop cannot be opened.
        std::os::unix::fs::symlink("loop", directory.path().join("a/b/loop")).unwrap();
        sync_tree(directory.path()).unwrap_err();
    }
}
