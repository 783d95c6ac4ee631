//! Durable creation, atomic replacement and removal of small files, and their permissions.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use anyhow::Context;
use atomic_file::{Replacement, sync_parent};
use parking_lot::Mutex;

/// File permissions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Mode 0600.
    Private,
    /// Mode 0644.
    Public,
}

impl Access {
    const fn mode(self) -> u32 {
        match self {
            Self::Private => 0o600,
            Self::Public => 0o644,
        }
    }
}

/// Creates a directory with mode 0700. An existing directory keeps its permissions.
pub fn private_dir(path: &Path) -> anyhow::Result<()> {
    platform::files::create_private_directory(path)
        .with_context(|| format!("cannot create directory {}", path.display()))
}

/// Durably writes a new file. Fails rather than overwrite an existing one.
pub fn create(path: &Path, access: Access, bytes: &[u8]) -> anyhow::Result<()> {
    atomic_file::create(path, access.mode(), bytes).with_context(|| format!("cannot write {}", path.display()))
}

/// Atomically replaces a file, so that readers see either the old or the new contents.
pub fn replace(path: &Path, access: Access, bytes: &[u8]) -> anyhow::Result<()> {
    // The threads of a process share the name of the temporary file.
    static REPLACING: Mutex<()> = Mutex::new(());
    let _replacing = REPLACING.lock();
    let temporary = path.with_added_extension(format!("{}.tmp", std::process::id()));
    Replacement::write(path, temporary, access.mode(), |file| file.write_all(bytes))
        .and_then(Replacement::commit)
        .with_context(|| format!("cannot replace {}", path.display()))
}

/// Returns whether an error was caused by a full disk or an exceeded quota.
pub fn is_out_of_space(error: &anyhow::Error) -> bool {
    let is_space =
        |error: &io::Error| matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
    error.chain().filter_map(|cause| cause.downcast_ref::<io::Error>()).any(is_space)
}

/// Removes temporary files that [`replace`] left in a directory when its process was killed.
#[cfg(unix)]
pub fn remove_leftovers(directory: &Path) {
    let Ok(entries) = fs::read_dir(directory) else { return };
    for entry in entries.flatten() {
        let name = entry.file_name();
        let process = name.to_str().and_then(|name| name.strip_suffix(".tmp")?.rsplit_once('.')?.1.parse().ok());
        let Some(process) = process.and_then(rustix::process::Pid::from_raw) else { continue };
        // This process has not written anything yet, so a file with its PID is from an earlier process.
        let is_own = process.as_raw_nonzero().get().cast_unsigned() == std::process::id();
        if is_own || rustix::process::test_kill_process(process) == Err(rustix::io::Errno::SRCH) {
            let _best_effort = fs::remove_file(entry.path());
        }
    }
}

/// Removes a file and syncs its directory.
pub fn remove(path: &Path) -> anyhow::Result<()> {
    fs::remove_file(path).and_then(|()| sync_parent(path)).with_context(|| format!("cannot remove {}", path.display()))
}

/// Checks that only the owner has access to a file.
///
/// # Errors
/// Fails if the file is missing or its mode is too permissive. In the latter case, the message includes the `chmod`
/// command.
pub fn ensure_private(path: &Path) -> anyhow::Result<()> {
    let metadata = fs::metadata(path).with_context(|| format!("cannot read {}", path.display()))?;
    let Some(mode) = platform::files::mode(&metadata) else { return Ok(()) };
    anyhow::ensure!(
        mode & 0o077 == 0,
        "{} has mode {mode:04o}, so other users could use the key in it; make it private with `chmod 600 {}`",
        path.display(),
        path.display()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn threads_can_replace_the_same_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("peers.json");
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| (0..50).for_each(|_| replace(&path, Access::Private, b"whole").unwrap()));
            }
        });
        assert_eq!(fs::read(&path).unwrap(), b"whole");
    }

    #[test]
    fn permissive_key_file_suggests_chmod() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.key");
        fs::write(&path, "key").unwrap();
        for mode in [0o644, 0o640, 0o604, 0o620, 0o602] {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            let rejected = ensure_private(&path).unwrap_err().to_string();
            assert!(rejected.contains(&format!("chmod 600 {}", path.display())), "{rejected}");
        }
        for mode in [0o600, 0o400] {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            ensure_private(&path).unwrap();
        }
        assert!(ensure_private(&dir.path().join("none")).is_err());
    }
}
