//! All-or-nothing creation of an operator directory.
//!
//! The directory contains a marker until it is complete. No node depends on it before then, so a repeated command can
//! clear it and start over.

use std::fs::{self, File};
use std::path::Path;

use anyhow::Context;
use cli::operator_dir::{FILE_NAMES, MARKER, OperatorDir, discard, ensure_empty_dir, entries};
use files::Access;
use types::bootstrap::AUTHORITIES_FILE;

/// An operator directory that is being written. Dropping it removes what was written.
#[derive(Debug)]
pub(crate) struct StagedDir {
    pub(crate) dir: OperatorDir,
    /// Whether an earlier command was interrupted while writing the directory.
    pub(super) is_retry: bool,
    existed: bool,
    is_committed: bool,
    lock: File,
}

impl StagedDir {
    /// Fails unless the directory is missing, empty, or contains only what an interrupted command has left.
    pub(crate) fn check(dir: &OperatorDir) -> anyhow::Result<()> {
        // Temporary files have a suffix.
        let is_generated = |name: &str| {
            let stem = |known: &&str| name == *known || name.starts_with(known) && name.ends_with(".tmp");
            FILE_NAMES.iter().chain(&[MARKER, AUTHORITIES_FILE]).any(stem)
        };
        if dir.is_incomplete() && entries(&dir.0).all(|entry| is_generated(&entry.file_name().to_string_lossy())) {
            return Ok(());
        }
        ensure_empty_dir(&dir.0)
    }

    /// Marks a directory that passes [`Self::check`] as incomplete, and clears it.
    pub(crate) fn begin(dir: &OperatorDir) -> anyhow::Result<Self> {
        let existed = dir.0.exists();
        files::private_dir(&dir.0)?;
        let lock = File::open(&dir.0).with_context(|| format!("cannot open {}", dir.0.display()))?;
        // Some network file systems cannot lock a directory.
        let is_locked = matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock));
        anyhow::ensure!(!is_locked, "another command is writing to {}: wait for it to finish", dir.0.display());
        Self::check(dir)?;
        let is_retry = dir.is_incomplete();
        if is_retry {
            clear(&dir.0).with_context(|| format!("cannot clear {}", dir.0.display()))?;
        } else {
            files::create(&dir.0.join(MARKER), Access::Public, b"")?;
        }
        Ok(Self { dir: dir.clone(), is_retry, existed, is_committed: false, lock })
    }

    /// Durably marks the directory as complete.
    pub(crate) fn commit(mut self) -> anyhow::Result<()> {
        // Persist the directory's own entry. A parent that this user may not read was not changed by this command.
        if let Ok(parent) = File::open(self.dir.0.join(".."))
            && !self.existed
        {
            parent.sync_all().with_context(|| format!("cannot sync the parent of {}", self.dir.0.display()))?;
        }
        files::remove(&self.dir.0.join(MARKER))?;
        self.is_committed = true;
        Ok(())
    }
}

impl Drop for StagedDir {
    fn drop(&mut self) {
        // The marker stays as long as anything else does.
        if !self.is_committed && clear(&self.dir.0).is_ok() {
            discard(&self.dir.0, self.existed);
        }
        // Closing the file is not enough: a child process that another thread is starting shares the lock until `exec`.
        _ = self.lock.unlock();
    }
}

/// Removes everything but the marker.
fn clear(dir: &Path) -> std::io::Result<()> {
    entries(dir).filter(|entry| entry.file_name() != MARKER).try_for_each(|entry| match entry.file_type()?.is_dir() {
        true => fs::remove_dir_all(entry.path()),
        false => fs::remove_file(entry.path()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inherited_descriptor_does_not_keep_the_directory_locked() {
        let temp = tempfile::tempdir().unwrap();
        let dir = OperatorDir(temp.path().to_owned());
        let staged = StagedDir::begin(&dir).unwrap();
        let _inherited = staged.lock.try_clone().unwrap();
        assert!(StagedDir::begin(&dir).unwrap_err().to_string().contains("another command"));
        drop(staged);
        StagedDir::begin(&dir).unwrap();
    }

    #[test]
    fn only_leftovers_are_cleared() {
        for (names, is_cleared) in [
            (&[MARKER, "root.keyfile", "env.12.tmp"][..], true),
            (&[MARKER, "root.keyfile", "notes.txt"], false),
            (&["root.keyfile"], false),
        ] {
            let temp = tempfile::tempdir().unwrap();
            let dir = OperatorDir(temp.path().to_owned());
            for name in names.iter() {
                fs::write(dir.0.join(name), "").unwrap();
            }
            let staged = StagedDir::begin(&dir);
            assert_eq!((staged.is_ok(), dir.keyfile().exists()), (is_cleared, !is_cleared), "{names:?}");
        }
    }
}
