//! Backups in a directory, which is often an NFS or SMB share.
//!
//! A file is written as `NAME.RANDOM.part`, synced, read back and renamed. Its writer keeps it locked, so that the next
//! writer can recognize files left behind by a killed process. The directory must already exist: creating it would hide
//! the fact that a share is not mounted.
//!
//! Shares differ from local disks. SMB locks are mandatory, so only the descriptor that holds the lock can read the
//! file. Locks, ownership changes and directory syncs may be unsupported, inode numbers may be unstable, and an NFS
//! handle goes stale when another machine deletes or replaces the file.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, BufReader, ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::join;
use key_service::Barrier;
use platform::fs::drop_page_cache;
use storage::backup::{BACKUP_TRAILER_BYTES, BackupChecksum, BackupError, BackupReader, has_backup_trailer};
use storage::space::Reserve;
use tokio::sync::mpsc;

use crate::Meter;
use crate::destination::{BackupChunks, WrittenDigest, blocking};
use crate::error::DestinationError;
use crate::file_name::BackupName;
use crate::listing::{BackupInfo, Listing};

const PART: &str = ".part";
/// Number of hexadecimal digits in the name of a partial file.
const PART_DIGITS: usize = 8;
/// Age at which an unmodified partial file counts as abandoned, on file systems without locks.
const ABANDONED_AFTER: Duration = Duration::from_hours(24);
/// Maximum number of attempts to create a partial file. Another writer may remove the file before it is locked.
const CREATE_ATTEMPTS: usize = 8;
/// Size of a test write: one block, because some file systems store less than that in the inode.
const TEST_WRITE_BYTES: usize = 4_096;

/// A partial file, which is removed on drop unless it was renamed.
struct Part(PathBuf);

impl Drop for Part {
    fn drop(&mut self) {
        if let Err(error) = remove(&self.0) {
            tracing::warn!(file = %self.0.display(), %error, "cannot remove a partial backup");
        }
    }
}

/// Atomically replaces `file` with a backup, after reading the backup back in full.
///
/// # Errors
/// On failure, the existing file is unchanged.
pub async fn replace(file: &Path, chunks: BackupChunks, reserve: &Reserve) -> Result<BackupChecksum, DestinationError> {
    // Replacing a link would leave the backup itself unchanged.
    let file = file.canonicalize().map_err(DestinationError::file("read", file))?;
    let name = file.file_name().and_then(|name| name.to_str());
    let name = name.ok_or_else(|| DestinationError::Address(file.display().to_string()))?;
    let directory = file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    put(directory, name, chunks, None, reserve).await
}

/// Writes on a separate thread, which also cleans up after a failure or a cancellation. If a share's server is down,
/// even closing or removing the partial file blocks, and the caller's thread may be running Raft.
pub(crate) async fn put(
    directory: &Path,
    name: &str,
    chunks: BackupChunks,
    barrier: Option<Arc<Barrier>>,
    reserve: &Reserve,
) -> Result<BackupChecksum, DestinationError> {
    let directory = directory.to_owned();
    let name = name.to_owned();
    let reserve = reserve.clone();
    let (sender, receiver) = mpsc::channel(1);
    let writing = blocking(move || write_backup(&directory, &name, receiver, barrier, &reserve));
    let sending = async move {
        let mut chunks = pin!(chunks.take_until(sender.closed()));
        while let Some(chunk) = chunks.next().await {
            let _writer_failed = sender.send(chunk).await;
        }
    };
    let (written, ()) = join(writing, sending).await;
    written
}

fn write_backup(
    directory: &Path,
    name: &str,
    mut chunks: mpsc::Receiver<Result<Bytes, String>>,
    barrier: Option<Arc<Barrier>>,
    reserve: &Reserve,
) -> Result<BackupChecksum, DestinationError> {
    remove_leftovers(directory);
    let (part, mut file) = create(directory, name).map_err(DestinationError::file("write to", directory))?;
    let mut written = WrittenDigest::default();
    while let Some(chunk) = chunks.blocking_recv() {
        let chunk = chunk.map_err(DestinationError::SourceFailed)?;
        reserve
            .require_unreserved(directory, chunk.len() as u64)
            .map_err(DestinationError::file("write to", directory))?;
        file.write_all(&chunk).map_err(DestinationError::file("write", &part.0))?;
        written.add(&chunk);
    }
    file.sync_all().map_err(DestinationError::file("sync", &part.0))?;
    let reader = reread(&file).map_err(DestinationError::file("read back", &part.0))?;
    let sum = written.compare(Box::new(reader), barrier)?;
    rename(file, &part.0, &directory.join(name)).map_err(DestinationError::file("rename", &part.0))?;
    sync_directory(directory).map_err(DestinationError::file("sync", directory))?;
    Ok(sum)
}

/// Listings ignore the partial file, and the next backup removes it if this process is killed.
pub(crate) async fn check_writable(directory: &Path, name: String, reserve: &Reserve) -> Result<(), DestinationError> {
    let directory = directory.to_owned();
    let reserve = reserve.clone();
    blocking(move || {
        let (_part, mut file) = create(&directory, &name).map_err(DestinationError::file("write to", &directory))?;
        reserve.require_unreserved(&directory, 0).map_err(DestinationError::file("write to", &directory))?;
        // A share reports a lack of space only when the data is synced.
        let written = file.write_all(&[0; TEST_WRITE_BYTES]).and_then(|()| file.sync_data());
        written.map_err(DestinationError::file("write to", &directory))
    })
    .await
}

/// Creates and locks a partial file.
fn create(directory: &Path, name: &str) -> io::Result<(Part, File)> {
    for _ in 0..CREATE_ATTEMPTS {
        let random = getrandom::u32().map_err(io::Error::other)?;
        let path = directory.join(format!("{name}.{random:0PART_DIGITS$x}{PART}"));
        let file = OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
        let part = Part(path);
        if let Err(error) = file.lock() {
            tracing::debug!(%error, "the file system does not support locks");
        }
        // Another writer may have mistaken the file for a leftover and removed it before it was locked.
        if part.0.try_exists()? {
            if let Err(error) = inherit_owner(&file, directory, name) {
                tracing::debug!(%error, "cannot change the owner of the backup file");
            }
            return Ok((part, file));
        }
    }
    Err(io::Error::other("another process keeps removing the new file"))
}

/// When running as root, gives the file the same owner as the file it replaces or, if there is none, as the directory.
/// Otherwise the nodes could not read it, because its mode is 0600.
fn inherit_owner(file: &File, directory: &Path, name: &str) -> io::Result<()> {
    if !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    let owner = fs::symlink_metadata(directory.join(name)).or_else(|_| fs::metadata(directory))?;
    fchown(file, Some(owner.uid()), Some(owner.gid()))
}

/// Returns a reader for a file that was just written. It shares the writer's descriptor, and therefore its lock.
fn reread(file: &File) -> io::Result<File> {
    let mut reader = file.try_clone()?;
    reader.rewind()?;
    drop_page_cache(&reader);
    Ok(reader)
}

/// Renames a file while it is still locked, and then closes it.
fn rename(file: File, from: &Path, to: &Path) -> io::Result<()> {
    let renamed = fs::rename(from, to);
    drop(file);
    // Some SMB servers refuse to rename an open file.
    renamed.or_else(|_| fs::rename(from, to))
}

/// Syncs a directory, if its file system supports that.
pub(crate) fn sync_directory(directory: &Path) -> io::Result<()> {
    match File::open(directory)?.sync_all() {
        // On shares that do not support this, the server commits the rename itself.
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => Ok(()),
        synced => synced,
    }
}

/// Returns the final name of a partial file, or `None` for any other file.
fn final_name(file: &Path) -> Option<&str> {
    let (name, random) = file.to_str()?.strip_suffix(PART)?.rsplit_once('.')?;
    (random.len() == PART_DIGITS && random.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(name)
}

/// Removes partial files left by killed writers. A failure does not prevent the next backup.
fn remove_leftovers(directory: &Path) {
    let files = file_names(directory).unwrap_or_else(|error| {
        tracing::warn!(directory = %directory.display(), %error, "cannot look for partial backups");
        Vec::new()
    });
    for file in files.iter().filter(|file| final_name(file).is_some_and(BackupName::is_written_name)) {
        let path = directory.join(file);
        match remove_if_abandoned(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                tracing::warn!(file = %path.display(), %error, "cannot remove a partial backup");
            }
            _ => {}
        }
    }
}

fn remove_if_abandoned(path: &Path) -> io::Result<()> {
    // The lock is held until the file is gone.
    let file = OpenOptions::new().write(true).open(path)?;
    let is_abandoned = match file.try_lock() {
        Ok(()) => true,
        Err(TryLockError::WouldBlock) => false,
        // The file system has no locks.
        Err(TryLockError::Error(_)) => file.metadata()?.modified()?.elapsed().is_ok_and(|age| age > ABANDONED_AFTER),
    };
    if is_abandoned {
        remove(path)?;
        tracing::info!(file = %path.display(), "removed an abandoned partial backup");
    }
    Ok(())
}

/// Opens a file so that it is read from the disk instead of the page cache.
pub(crate) async fn open(path: &Path, meter: &Meter) -> Result<Box<dyn Read + Send>, DestinationError> {
    let path = path.to_owned();
    let meter = meter.clone();
    blocking(move || {
        let file = File::open(&path).map_err(DestinationError::file("read", &path))?;
        let size = file.metadata().map_err(DestinationError::file("read", &path))?.len();
        drop_page_cache(&file);
        Ok(meter.reader(file, size))
    })
    .await
}

pub(crate) async fn list(directory: &Path) -> Result<Listing, DestinationError> {
    let directory = directory.to_owned();
    blocking(move || {
        let mut listing = Listing::default();
        for file in file_names(&directory).map_err(DestinationError::file("read", &directory))? {
            if final_name(&file).is_none() {
                let inspected = inspect_existing(&directory.join(&file), &file);
                listing.add(file, inspected.map_err(DestinationError::from));
            }
        }
        Ok(listing)
    })
    .await
}

fn file_names(directory: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name().into())).collect()
}

/// Like [`inspect`], but returns `None` for a file that was deleted since the listing.
fn inspect_existing(path: &Path, name: &Path) -> Result<Option<BackupInfo>, BackupError> {
    let inspected = match inspect(path, name) {
        Err(BackupError::Read(error)) if error.kind() == ErrorKind::StaleNetworkFileHandle => inspect(path, name),
        inspected => inspected,
    };
    // A dangling symbolic link still exists, and may point into a share that is not mounted.
    let is_deleted = || fs::symlink_metadata(path).is_err_and(|error| error.kind() == ErrorKind::NotFound);
    inspected.or_else(|error| if is_deleted() { Ok(None) } else { Err(error) })
}

/// Reads the header and the trailer of a regular file. Returns `None` for any other file type, because opening a FIFO
/// would block.
fn inspect(path: &Path, name: &Path) -> Result<Option<BackupInfo>, BackupError> {
    if !fs::metadata(path).map_err(BackupError::Read)?.is_file() {
        return Ok(None);
    }
    let file = File::open(path).map_err(BackupError::Read)?;
    let backup = BackupReader::begin(BufReader::new(&file))?;
    let (bytes, is_whole) = read_trailer(&file).map_err(BackupError::Read)?;
    Ok(Some(BackupInfo::new(name, backup.header(), bytes, is_whole)))
}

/// Returns the size of a file, and whether its trailer matches that size.
fn read_trailer(mut file: &File) -> io::Result<(u64, bool)> {
    let bytes = file.metadata()?.len();
    let mut trailer = [0; BACKUP_TRAILER_BYTES];
    let Some(offset) = bytes.checked_sub(BACKUP_TRAILER_BYTES as u64) else { return Ok((bytes, false)) };
    file.seek(SeekFrom::Start(offset))?;
    file.read_exact(&mut trailer)?;
    Ok((bytes, has_backup_trailer(bytes, &trailer)))
}

pub(crate) async fn delete(path: &Path) -> Result<(), DestinationError> {
    let path = path.to_owned();
    blocking(move || remove(&path).map_err(DestinationError::file("delete", &path))).await
}

/// Removes a file. Another node, or a retransmitted NFS request, may have removed it already.
fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_back_uses_the_descriptor_that_holds_the_lock() {
        let directory = tempfile::tempdir().unwrap();
        let (part, mut file) = create(directory.path(), "name").unwrap();
        file.write_all(b"content").unwrap();
        let reader = reread(&file).unwrap();
        // SMB denies reads to every descriptor that cannot take the lock.
        assert!(reader.try_lock().is_ok() && File::open(&part.0).unwrap().try_lock().is_err());
        assert_eq!(io::read_to_string(reader).unwrap(), "content");
    }

    #[test]
    fn directory_sync_is_optional() {
        // Like some shares, procfs rejects `fsync` on directories.
        assert!(File::open("/proc").unwrap().sync_all().is_err());
        sync_directory(Path::new("/proc")).unwrap();
    }
}
