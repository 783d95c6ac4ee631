//! File system helpers that provide the durability guarantees that the storage engine lacks.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;

use atomic_file::sync_parent;

/// Maximum number of times a directory is listed while new files keep appearing during a sync.
const MAX_LISTINGS: usize = 16;
/// Unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;
/// Bytes that are copied or checksummed at once.
const CHUNK_BYTES: usize = 64 << 10;
/// Free space that a checkpoint leaves for the engine's own metadata and for the node's small files.
const RESERVED_BYTES: u64 = 2 << 20;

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

/// Fails like a write to a full disk, unless the file system has space for `bytes`.
pub(super) fn ensure_space(directory: &Path, bytes: u64) -> io::Result<()> {
    // Some file systems do not report their size.
    let is_full = rustix::fs::statvfs(directory).is_ok_and(|space| {
        space.f_blocks > 0 && space.f_bavail.saturating_mul(space.f_frsize) < bytes + RESERVED_BYTES
    });
    if is_full { Err(rustix::io::Errno::NOSPC.into()) } else { Ok(()) }
}

/// Checks that a file can be written to `directory`, which is created if it is missing.
pub(super) fn probe(directory: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    ensure_space(directory, 0)?;
    let path = directory.join("probe");
    let mut file = create_file(&path)?;
    let written = file.write_all(b"probe").and_then(|()| file.sync_all());
    written.and(fs::remove_file(&path)).and_then(|()| sync_parent(&path))
}

/// Durably copies a directory, whose files it reads through `open`. Sparse files stay sparse.
pub(super) fn copy_tree<R: Read>(from: &Path, to: &Path, open: fn(&Path) -> io::Result<R>) -> io::Result<()> {
    static ZEROS: [u8; CHUNK_BYTES] = [0; CHUNK_BYTES];
    create_directory(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if entry.file_type()?.is_dir() {
            copy_tree(&from, &to, open)?;
            continue;
        }
        let (copy, mut offset) = (create_file(&to)?, 0);
        read_chunks(open(&from)?, |chunk| {
            if *chunk != ZEROS[..chunk.len()] {
                copy.write_all_at(chunk, offset)?;
            }
            offset += chunk.len() as u64;
            Ok(())
        })?;
        copy.set_len(offset)?;
        copy.sync_all()?;
    }
    File::open(to)?.sync_all()
}

/// Durably deletes an engine directory.
pub(super) fn remove_tree(directory: &Path) -> io::Result<()> {
    let data = OpenOptions::new().write(true).open(directory.join("db"));
    fs::remove_dir_all(directory)?;
    sync_parent(directory)?;
    // An engine that failed to write never closes its data file, which would keep the space allocated.
    match data {
        Ok(file) if file.metadata()?.nlink() == 0 && file.try_lock().is_err() => {
            file.set_len(0).and_then(|()| file.sync_all())
        }
        _ => Ok(()),
    }
}

/// Returns a checksum of the paths and contents of all files under `directory`. Calls `before_read` for each file.
pub(super) fn checksum_tree(directory: &Path, before_read: fn(&Path)) -> io::Result<u32> {
    let mut paths = fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.sort();
    let mut checksum = 0;
    for path in paths {
        checksum = crc32c::crc32c_append(checksum, path.as_os_str().as_encoded_bytes());
        if path.is_dir() {
            checksum = crc32c::crc32c_append(checksum, &checksum_tree(&path, before_read)?.to_le_bytes());
            continue;
        }
        before_read(&path);
        read_chunks(File::open(&path)?, |chunk| {
            checksum = crc32c::crc32c_append(checksum, chunk);
            Ok(())
        })?;
    }
    Ok(checksum)
}

/// Asks the kernel to read the file from the disk next time, because the page cache would hide damage.
#[cfg(target_os = "linux")]
pub(crate) fn evict_from_cache(path: &Path) {
    if let Ok(file) = File::open(path) {
        let _advisory = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed);
    }
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn evict_from_cache(_path: &Path) {}

fn create_file(path: &Path) -> io::Result<File> {
    OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)
}

fn read_chunks(mut file: impl Read, mut take: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(()),
            length => take(&buffer[..length])?,
        }
    }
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
