//! Keeps the signing keys that this node has fetched across restarts.
//!
//! Each provider has a file that is named after its UID and encrypted under the encryption barrier, so it can neither be
//! read nor forged. The files are only a cache: one that cannot be used is ignored, and so are all by older releases.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use key_service::{Barrier, SealedKind};
use serde::{Deserialize, Serialize};
use state::OidcProvider;
use tokio::sync::Mutex;
use types::{AccountId, Timestamp, limits};

use super::jwks_cache::{MAX_CACHED_PROVIDERS, Revision};

const DIRECTORY: &str = "provider-keys";
/// Escaping can double the size of a JWKS.
const MAX_FILE_BYTES: u64 = 3 * limits::IDENTITY_DOCUMENT_BYTES as u64;

/// The plaintext of a file, which is JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SavedKeys {
    #[serde(with = "account_digits")]
    pub(super) account: AccountId,
    pub(super) uid: u64,
    created_ms: u64,
    changed_at: u64,
    pub(super) fetched: SystemTime,
    pub(super) jwks: String,
}

impl SavedKeys {
    pub(super) fn new(provider: &OidcProvider, age: Duration, jwks: String) -> Self {
        Self {
            account: provider.account,
            uid: provider.uid,
            created_ms: provider.created.as_millis(),
            changed_at: provider.changed_at,
            fetched: SystemTime::now() - age,
            jwks,
        }
    }

    pub(super) const fn revision(&self) -> Revision {
        Revision { created: Timestamp::from_millis(self.created_ms), changed_at: self.changed_at }
    }
}

pub(crate) struct SavedKeyStore {
    /// Locked while the directory is changed.
    directory: Mutex<PathBuf>,
    barrier: Arc<Barrier>,
}

impl SavedKeyStore {
    pub(super) fn new(data_dir: &Path, barrier: Arc<Barrier>) -> Self {
        Self { directory: Mutex::new(data_dir.join(DIRECTORY)), barrier }
    }

    pub(super) async fn load(&self) -> Vec<SavedKeys> {
        let barrier = self.barrier.clone();
        let read_all = move |directory: &Path| {
            let mut saved = Vec::new();
            for (path, uid) in files(directory)? {
                match uid.map(|uid| read(&path, uid, &barrier)) {
                    Some(Ok(keys)) => saved.push(keys),
                    Some(Err(error)) => tracing::warn!(%error, "ignoring the saved keys of an identity provider"),
                    None => {}
                }
                if saved.len() == MAX_CACHED_PROVIDERS {
                    break;
                }
            }
            Ok(saved)
        };
        run("read", &self.directory.lock().await, read_all).await.unwrap_or_default()
    }

    pub(super) async fn save(&self, keys: SavedKeys) {
        let barrier = self.barrier.clone();
        let write = move |directory: &Path| {
            let sealed = barrier.seal(SealedKind::ProviderKeys, &keys.uid.to_be_bytes(), &serde_json::to_vec(&keys)?);
            let path = directory.join(keys.uid.to_string());
            create_directory(directory)?;
            // The previous file may hold a key that the provider has withdrawn since.
            atomic_file::replace(&path, &sealed).inspect_err(|_| _ = fs::remove_file(&path))
        };
        run("write", &self.directory.lock().await, write).await;
    }

    /// Deletes all files but those of the providers that `current` returns. It is called while nothing is being saved.
    pub(super) async fn prune(&self, current: impl FnOnce() -> BTreeSet<u64>) {
        let directory = self.directory.lock().await;
        let current = current();
        let delete = move |directory: &Path| {
            let mut obsolete =
                files(directory)?.into_iter().filter(|(_, uid)| uid.is_none_or(|it| !current.contains(&it)));
            obsolete.try_for_each(|(path, _)| fs::remove_file(path))
        };
        run("delete", &directory, delete).await;
    }
}

/// Runs file operations on the blocking pool, and logs their failure.
async fn run<T: Send + 'static>(
    operation: &str,
    directory: &Path,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Option<T> {
    let directory = directory.to_owned();
    let result = tasks::blocking(move || work(&directory)).await.ok()?;
    result.inspect_err(|error| tracing::warn!(%error, "cannot {operation} the saved keys of identity providers")).ok()
}

fn create_directory(directory: &Path) -> io::Result<()> {
    match DirBuilder::new().mode(0o700).create(directory) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        created => created.and_then(|()| atomic_file::sync_parent(directory)),
    }
}

/// Returns each file with its provider's UID. A temporary file has none.
fn files(directory: &Path) -> io::Result<Vec<(PathBuf, Option<u64>)>> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let describe = |entry: fs::DirEntry| (entry.path(), entry.file_name().to_str().and_then(|name| name.parse().ok()));
    entries.map(|entry| entry.map(describe)).collect()
}

fn read(path: &Path, uid: u64, barrier: &Barrier) -> io::Result<SavedKeys> {
    let mut sealed = Vec::new();
    File::open(path)?.take(MAX_FILE_BYTES).read_to_end(&mut sealed)?;
    let json = barrier.open(SealedKind::ProviderKeys, &uid.to_be_bytes(), &sealed).map_err(io::Error::other)?;
    Ok(serde_json::from_slice(&json)?)
}

mod account_digits {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};
    use types::AccountId;

    pub(super) fn serialize<S: Serializer>(account: &AccountId, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(account)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<AccountId, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(|_| D::Error::custom("invalid account ID"))
    }
}

#[cfg(test)]
mod tests {
    use types::ClusterId;

    use super::*;

    /// The format of release 0.7.
    const PLAINTEXT: &str = r#"{"account": "123456789012", "uid": 1, "created_ms": 2, "changed_at": 3,
        "fetched": {"secs_since_epoch": 4, "nanos_since_epoch": 0}, "jwks": "the key set"}"#;

    fn keys(uid: u64) -> SavedKeys {
        SavedKeys { uid, ..serde_json::from_str(PLAINTEXT).unwrap() }
    }

    fn new_store() -> (tempfile::TempDir, SavedKeyStore) {
        let dir = tempfile::tempdir().unwrap();
        let store = SavedKeyStore::new(dir.path(), Arc::new(Barrier::ephemeral(ClusterId([1; 16]))));
        (dir, store)
    }

    #[tokio::test]
    async fn keys_are_saved_encrypted() {
        let (dir, store) = new_store();
        store.save(keys(1)).await;

        assert_eq!(store.load().await, [keys(1)]);
        let file = fs::read(dir.path().join("provider-keys/1")).unwrap();
        assert!(!String::from_utf8_lossy(&file).contains("the key set"));
    }

    #[tokio::test]
    async fn damaged_and_renamed_files_are_ignored() {
        let (dir, store) = new_store();
        store.save(keys(1)).await;
        let file = |name| dir.path().join(DIRECTORY).join(name);
        fs::copy(file("1"), file("2")).unwrap();
        fs::write(file("3"), PLAINTEXT).unwrap();

        assert_eq!(store.load().await, [keys(1)]);
    }

    #[tokio::test]
    async fn pruning_keeps_only_current_providers() {
        let (dir, store) = new_store();
        store.save(keys(1)).await;
        store.save(keys(2)).await;
        fs::write(dir.path().join("provider-keys/2.tmp"), "").unwrap();

        store.prune(|| [2].into()).await;
        assert_eq!(store.load().await, [keys(2)]);
        assert_eq!(fs::read_dir(dir.path().join(DIRECTORY)).unwrap().count(), 1);
    }
}
