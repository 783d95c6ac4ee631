//! Crash-safe writes of small files.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// Creates `path` with mode 0600 and syncs both the file and its directory entry.
///
/// # Errors
/// `AlreadyExists` if the file exists. Other errors leave no file behind.
pub(crate) fn create_durable(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    write_and_sync(file, bytes).and_then(|()| sync_parent(path)).inspect_err(|_| {
        // Report the original error, not a failed cleanup.
        let _ = fs::remove_file(path);
    })
}

/// Atomically and durably replaces `path` with a file of mode 0600. A crash leaves either the old or the new file.
pub(crate) fn replace_durable(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = temporary_name(path);
    match fs::remove_file(&temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
    write_and_sync(file, bytes)?;
    fs::rename(&temporary, path)?;
    sync_parent(path)
}

fn write_and_sync(mut file: File, bytes: &[u8]) -> io::Result<()> {
    file.write_all(bytes)?;
    file.sync_all()
}

fn temporary_name(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".tmp");
    name.into()
}

fn sync_parent(path: &Path) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(parent)?.sync_all()
}
