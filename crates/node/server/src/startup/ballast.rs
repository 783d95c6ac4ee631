//! A ballast file that lets a node start on a full disk. The node deletes it before writing anything, and recreates it
//! once it is running.
//!
//! Startup replaces small files atomically, which needs space for the new file before the old one is freed.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// The ballast size. It is comfortably larger than what startup writes, excluding the log and the checkpoint.
const BALLAST_BYTES: usize = 4 << 20;

fn path(data_dir: &Path) -> PathBuf {
    data_dir.join("room")
}

/// Deletes the ballast file to free its space.
pub(crate) fn release(data_dir: &Path) {
    match fs::remove_file(path(data_dir)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::warn!(%error, "cannot delete the disk ballast file");
        }
        _ => {}
    }
}

/// Recreates the ballast file. If it does not fit, the partial file is removed so that the remaining space is available
/// to the next start.
pub(crate) fn reserve(data_dir: &Path) {
    let path = path(data_dir);
    let write = || -> io::Result<()> {
        let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&path)?;
        file.write_all(&vec![0; BALLAST_BYTES])?;
        file.sync_all()
    };
    if let Err(error) = write() {
        tracing::warn!(%error, "cannot reserve disk space for starting on a full disk");
        release(data_dir);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ballast_is_reserved_and_released() {
        let dir = tempfile::tempdir().unwrap();
        reserve(dir.path());
        assert_eq!(fs::metadata(path(dir.path())).unwrap().len(), BALLAST_BYTES as u64);
        release(dir.path());
        release(dir.path());
        assert!(!path(dir.path()).exists());
    }
}
