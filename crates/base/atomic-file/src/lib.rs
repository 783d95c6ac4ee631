//! Crash-safe creation and replacement of files.
//!
//! Every file that the workspace replaces goes through [`Replacement`], so that the order of writes, syncs and renames
//! is decided in one place. After a crash, a file has either its complete old or its complete new contents. The crate
//! uses only `std::fs`, and does not coordinate writers: those that may run at once need different temporary files.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// The mode of a file that only its owner can access.
pub const PRIVATE: u32 = 0o600;

/// Durably writes a new file. The umask applies to `mode`.
///
/// # Errors
/// `AlreadyExists` if the file exists. Other errors leave no file behind.
pub fn create(path: &Path, mode: u32, bytes: &[u8]) -> io::Result<()> {
    let (mut file, partial) = Partial::create(path.to_owned(), mode)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    sync_parent(path)?;
    partial.keep();
    Ok(())
}

/// Durably creates or replaces a private file that has a single writer. The temporary file is `PATH.tmp`.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    Replacement::write(path, path.with_added_extension("tmp"), PRIVATE, |file| file.write_all(bytes))?.commit()
}

/// Syncs the directory that contains `path`, which makes its creation, removal or new name durable.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    platform::files::sync_directory(parent.unwrap_or(Path::new(".")))
}

/// The new contents of a file, complete and synced but not yet visible. Dropping it leaves the old file untouched.
#[derive(Debug)]
#[must_use = "the file is replaced only by `commit`"]
pub struct Replacement {
    path: PathBuf,
    temporary: Partial,
}

impl Replacement {
    /// Creates `temporary`, lets `write` fill it, and syncs it. The umask applies to `mode`.
    ///
    /// `temporary` must be on the same file system as `path`. A file that a crash left there is removed first.
    pub fn write(
        path: &Path,
        temporary: PathBuf,
        mode: u32,
        write: impl FnOnce(&mut File) -> io::Result<()>,
    ) -> io::Result<Self> {
        match fs::remove_file(&temporary) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        // The file is closed before it is renamed, which SMB requires.
        let (mut file, temporary) = Partial::create(temporary, mode)?;
        write(&mut file)?;
        file.sync_all()?;
        Ok(Self { path: path.to_owned(), temporary })
    }

    /// Replaces the file durably.
    pub fn commit(self) -> io::Result<()> {
        sync_parent(&self.rename()?)
    }

    /// Replaces the file and returns its path. A crash can undo this until the caller has synced the directory.
    pub fn rename(self) -> io::Result<PathBuf> {
        platform::files::rename(&self.temporary.path, &self.path)?;
        self.temporary.keep();
        Ok(self.path)
    }
}

/// Removes an unfinished file when it is dropped, which also frees its space on a full disk.
#[derive(Debug)]
struct Partial {
    path: PathBuf,
    is_finished: bool,
}

impl Partial {
    fn create(path: PathBuf, mode: u32) -> io::Result<(File, Self)> {
        let file = platform::files::create_new(&path, mode)?;
        Ok((file, Self { path, is_finished: false }))
    }

    fn keep(mut self) {
        self.is_finished = true;
    }
}

impl Drop for Partial {
    fn drop(&mut self) {
        if !self.is_finished {
            // The caller reports the original error, not a failure to clean up.
            let _ = fs::remove_file(&self.path);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt, symlink};

    use super::*;

    fn count_files(dir: &Path) -> usize {
        fs::read_dir(dir).unwrap().count()
    }

    #[test]
    fn replacement_is_private_and_leaves_no_temporary_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("marker");
        for bytes in [b"first".as_slice(), b"second one", b""] {
            replace(&path, bytes).unwrap();
            assert_eq!(fs::read(&path).unwrap(), bytes);
            assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
            assert_eq!(count_files(dir.path()), 1);
        }
    }

    #[test]
    fn leftover_temporary_file_is_not_written_through() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("marker");
        let other = dir.path().join("other");
        fs::write(&other, "other").unwrap();
        symlink(&other, dir.path().join("marker.tmp")).unwrap();
        replace(&path, b"new").unwrap();
        assert_eq!((fs::read(&path).unwrap(), fs::read(&other).unwrap()), (b"new".to_vec(), b"other".to_vec()));
    }

    #[test]
    fn failed_or_abandoned_replacement_changes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let temporary = dir.path().join("temporary");
        replace(&path, b"old").unwrap();
        Replacement::write(&path, temporary.clone(), PRIVATE, |_| Err(io::ErrorKind::StorageFull.into())).unwrap_err();
        drop(Replacement::write(&path, temporary, PRIVATE, |file| file.write_all(b"new")).unwrap());
        assert_eq!((fs::read(&path).unwrap(), count_files(dir.path())), (b"old".to_vec(), 1));

        fs::create_dir(dir.path().join("directory")).unwrap();
        replace(&dir.path().join("directory"), b"new").unwrap_err();
        assert_eq!(count_files(dir.path()), 2);
    }

    #[test]
    fn create_keeps_an_existing_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        create(&path, PRIVATE, b"first").unwrap();
        assert_eq!(create(&path, PRIVATE, b"second").unwrap_err().kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(fs::read(&path).unwrap(), b"first");
    }
}
