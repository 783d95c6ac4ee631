//! Storage of audit trail files under the `audit/` subdirectory or prefix of a backup destination. Their content is
//! opaque here.
//!
//! Each file fits in memory, has a unique name and is immutable.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use atomic_file::Replacement;
use bytes::Bytes;
use storage::space::Reserve;

use crate::Meter;
use crate::destination::{BackupDestination, blocking};
use crate::directory::{self, sync_directory};
use crate::error::DestinationError;

const DIRECTORY: &str = "audit";
const PART: &str = ".part";
/// Age at which a partial file is considered abandoned.
const ABANDONED_AFTER: Duration = Duration::from_hours(24);

impl BackupDestination {
    /// Returns the size of each audit file, keyed by file name.
    ///
    /// # Errors
    /// Fails if the destination cannot be listed. A destination without audit files is not an error.
    pub async fn audit_files(&self) -> Result<BTreeMap<String, u64>, DestinationError> {
        match self {
            Self::Directory(root) => {
                let root = root.clone();
                blocking(move || list(&root).map_err(DestinationError::file("read", &root.join(DIRECTORY)))).await
            }
            Self::Bucket(bucket) => bucket.list_files(&format!("{DIRECTORY}/")).await,
        }
    }

    /// Reads an audit file. Fails if it is larger than `limit` bytes.
    pub async fn read_audit_file(&self, name: &str, limit: u64) -> Result<Vec<u8>, DestinationError> {
        let path = Path::new(DIRECTORY).join(name);
        let file = match self {
            Self::Directory(root) => directory::open(&root.join(&path), &Meter::default()).await?,
            Self::Bucket(bucket) => bucket.open_file(&format!("{DIRECTORY}/{name}")).await?,
        };
        blocking(move || {
            let mut bytes = Vec::new();
            let read = file.take(limit.saturating_add(1)).read_to_end(&mut bytes);
            let too_large = || io::Error::other(format!("it has more than {limit} bytes"));
            let read = read.and_then(|length| if length as u64 > limit { Err(too_large()) } else { Ok(bytes) });
            read.map_err(DestinationError::file("read", &path))
        })
        .await
    }

    /// Stores an audit file durably and verifies it by reading it back.
    pub async fn put_audit_file(&self, name: &str, bytes: Bytes, reserve: &Reserve) -> Result<(), DestinationError> {
        match self {
            Self::Directory(root) => {
                let root = root.clone();
                let name = name.to_owned();
                let bytes = bytes.clone();
                let reserve = reserve.clone();
                let failed = DestinationError::file("write to", &root.join(DIRECTORY));
                blocking(move || write(&root, &name, &bytes, &reserve).map_err(failed)).await?;
            }
            Self::Bucket(bucket) => bucket.put_file(&format!("{DIRECTORY}/{name}"), bytes.clone()).await?,
        }
        if self.read_audit_file(name, bytes.len() as u64).await? == bytes {
            return Ok(());
        }
        self.delete_audit_file(name).await?;
        Err(DestinationError::ReadBackMismatch)
    }

    /// Deletes an audit file.
    ///
    /// # Errors
    /// Use [`DestinationError::is_locked`] to detect a file that is protected from deletion.
    pub async fn delete_audit_file(&self, name: &str) -> Result<(), DestinationError> {
        match self {
            Self::Directory(root) => directory::delete(&root.join(DIRECTORY).join(name)).await,
            Self::Bucket(bucket) => bucket.delete_file(&format!("{DIRECTORY}/{name}")).await,
        }
    }
}

fn list(root: &Path) -> io::Result<BTreeMap<String, u64>> {
    let entries = match fs::read_dir(root.join(DIRECTORY)) {
        // A missing root directory is an error: the share may not be mounted.
        Err(error) if error.kind() == ErrorKind::NotFound => return fs::metadata(root).map(|_| BTreeMap::new()),
        entries => entries?,
    };
    let mut files = BTreeMap::new();
    for entry in entries {
        let entry = entry?;
        match fs::metadata(entry.path()) {
            // Retention has just deleted the file.
            Err(error) if error.kind() == ErrorKind::NotFound && !entry.path().is_symlink() => {}
            metadata => _ = files.insert(entry.file_name().to_string_lossy().into_owned(), metadata?.len()),
        }
    }
    Ok(files)
}

fn write(root: &Path, name: &str, bytes: &[u8], reserve: &Reserve) -> io::Result<()> {
    let dir = root.join(DIRECTORY);
    let permissions = fs::metadata(root)?.permissions();
    reserve.require_unreserved(root, bytes.len() as u64)?;
    // The files are encrypted, so anyone with access to the destination may read them. Nodes can run under different
    // user IDs.
    let mode = permissions.mode() & 0o644 | 0o600;
    match fs::create_dir(&dir) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => remove_abandoned(&dir)?,
        created => {
            created?;
            // Network file systems may have fixed permissions.
            let _unsupported = fs::set_permissions(&dir, permissions);
            sync_directory(root)?;
        }
    }
    let replacement = Replacement::write(&dir.join(name), dir.join(format!("{name}{PART}")), mode, |file| {
        let _unsupported = file.set_permissions(fs::Permissions::from_mode(mode));
        file.write_all(bytes)
    });
    replacement?.rename()?;
    sync_directory(&dir)
}

/// Removes partial files left by killed writers.
fn remove_abandoned(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().ends_with(PART) {
            let is_abandoned = entry.metadata()?.modified()?.elapsed().is_ok_and(|age| age > ABANDONED_AFTER);
            if is_abandoned && let Err(error) = fs::remove_file(entry.path()) {
                tracing::warn!(file = %entry.path().display(), %error, "cannot remove a partial audit file");
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn missing_destination_fails_and_is_not_created() {
        let root = tempfile::tempdir().unwrap();
        assert!(BackupDestination::Directory(root.path().to_owned()).audit_files().await.unwrap().is_empty());
        let unmounted = BackupDestination::Directory(root.path().join("share"));
        assert!(unmounted.audit_files().await.is_err());
        assert!(unmounted.put_audit_file("a", Bytes::from_static(b"abc"), &Reserve::default()).await.is_err());
        assert!(!root.path().join("share").exists());
    }

    #[tokio::test]
    async fn oversized_file_is_rejected() {
        let root = tempfile::tempdir().unwrap();
        let destination = BackupDestination::Directory(root.path().to_owned());
        destination.put_audit_file("a", Bytes::from_static(b"abc"), &Reserve::default()).await.unwrap();
        assert_eq!(destination.audit_files().await.unwrap(), BTreeMap::from([("a".to_owned(), 3)]));
        assert!(destination.read_audit_file("a", 2).await.unwrap_err().with_causes().contains("more than 2 bytes"));
    }
}
