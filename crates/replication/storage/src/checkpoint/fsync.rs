//! File system helpers that provide the durability guarantees that the storage engine lacks.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use atomic_file::sync_parent;
use rustix::io::Errno;

use crate::media;
use crate::space::require_space;

/// Maximum number of times a directory is listed while new files keep appearing during a sync.
const MAX_LISTINGS: usize = 16;
/// Bytes that are copied or checksummed at once.
const CHUNK_BYTES: usize = 64 << 10;

/// The total length of the files under a directory, and a checksum of their names and contents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct TreeSummary {
    pub(super) bytes: u64,
    checksum: u32,
}

impl TreeSummary {
    /// Adds a file, and passes each of its chunks to `take` with the chunk's offset.
    fn add(&mut self, name: &Path, mut file: impl Read, take: impl Fn(&[u8], u64) -> io::Result<()>) -> io::Result<()> {
        self.checksum = crc32c::crc32c_append(self.checksum, name.as_os_str().as_encoded_bytes());
        let start = self.bytes;
        let mut buffer = vec![0; CHUNK_BYTES];
        loop {
            let length = file.read(&mut buffer)?;
            if length == 0 {
                return Ok(());
            }
            take(&buffer[..length], self.bytes - start)?;
            self.checksum = crc32c::crc32c_append(self.checksum, &buffer[..length]);
            self.bytes += length as u64;
        }
    }
}

/// Creates a directory and its parents with mode 0700, and syncs its directory entry.
pub(crate) fn create_directory(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path)?;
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

/// Returns the total length of the files under `directory`.
pub fn tree_bytes(directory: &Path) -> io::Result<u64> {
    list_files(directory)?.iter().map(|name| Ok(directory.join(name).metadata()?.len())).sum()
}

/// Fails like a write to a full disk, unless the file system has space for `bytes`.
pub(super) fn ensure_space(directory: &Path, bytes: u64) -> io::Result<()> {
    require_space(directory, bytes).map_err(|_| Errno::NOSPC.into())
}

/// Checks that a file can be written to `directory`.
pub(super) fn probe(directory: &Path) -> io::Result<()> {
    ensure_space(directory, 0)?;
    let path = directory.join("probe");
    let mut file = create_file(&path)?;
    let written = file.write_all(b"probe").and_then(|()| file.sync_all());
    written.and(fs::remove_file(&path)).and_then(|()| sync_parent(&path))
}

/// Copies the files under a directory without syncing them. An unreadable sector becomes ordinary damage in the copy.
pub(super) fn copy_tree(from: &Path, to: &Path) -> io::Result<TreeSummary> {
    create_directory(to)?;
    let mut summary = TreeSummary::default();
    for name in list_files(from)? {
        let target = to.join(&name);
        fs::DirBuilder::new().recursive(true).mode(0o700).create(target.parent().unwrap_or(to))?;
        let copy = create_file(&target)?;
        summary
            .add(&name, media::Reader::open(&from.join(&name))?, |chunk, offset| copy.write_all_at(chunk, offset))?;
    }
    Ok(summary)
}

/// Durably deletes a directory, if it exists.
pub(super) fn remove_tree(directory: &Path) -> io::Result<()> {
    let data = OpenOptions::new().write(true).open(directory.join("db"));
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        removed => removed?,
    }
    sync_parent(directory)?;
    // An engine that failed to write never closes its data file, which would keep the space allocated.
    match data {
        Ok(file) if file.metadata()?.nlink() == 0 && file.try_lock().is_err() => {
            file.set_len(0).and_then(|()| file.sync_all())
        }
        _ => Ok(()),
    }
}

/// Reads all files under `directory`. Calls `before_read` for each.
pub(super) fn summarize_tree(directory: &Path, before_read: fn(&Path)) -> io::Result<TreeSummary> {
    let mut summary = TreeSummary::default();
    for name in list_files(directory)? {
        let path = directory.join(&name);
        before_read(&path);
        summary.add(&name, File::open(&path)?, |_, _| Ok(()))?;
    }
    Ok(summary)
}

/// Asks the kernel to read the file from the disk next time, because the page cache would hide damage.
pub(crate) fn evict_from_cache(path: &Path) {
    if let Ok(file) = File::open(path) {
        platform::fs::drop_page_cache(&file);
    }
}

fn create_file(path: &Path) -> io::Result<File> {
    OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// Returns the relative paths of all files under `directory`, sorted.
pub(super) fn list_files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = PathBuf::from(entry.file_name());
        if entry.file_type()?.is_dir() {
            names.extend(list_files(&entry.path())?.iter().map(|inner| name.join(inner)));
        } else {
            names.push(name);
        }
    }
    names.sort();
    Ok(names)
}

fn sync_entry(entry: &fs::DirEntry) -> io::Result<()> {
    if entry.file_type()?.is_dir() { sync_tree(&entry.path()) } else { File::open(entry.path())?.sync_all() }
}

#[cfg(test)]
mod tests {
    use super::*;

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
