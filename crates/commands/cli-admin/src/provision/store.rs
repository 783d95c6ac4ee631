//! Write-once sets of small files that outlive the nodes' volumes: a directory or a Kubernetes Secret.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use anyhow::Context;
use files::Access;
use zeroize::Zeroizing;

use super::kubernetes::Secret;
use crate::provision::args::{ProvisionArgs, StoreLocation};

/// Identifies the cluster that a store belongs to.
pub(super) const CLUSTER_FILE: &str = "cluster.json";

/// File contents by name.
pub(super) type Files = BTreeMap<String, Zeroizing<Vec<u8>>>;

pub(super) enum Store {
    Directory(PathBuf),
    Secret(Secret),
}

impl Store {
    pub(super) fn open(location: &StoreLocation, args: &ProvisionArgs) -> anyhow::Result<Self> {
        Ok(match location {
            StoreLocation::Directory(dir) => Self::Directory(dir.clone()),
            StoreLocation::Secret(name) => Self::Secret(Secret::new(name, &args.service_account_dir)?),
        })
    }

    pub(super) async fn read(&self) -> anyhow::Result<Files> {
        match self {
            Self::Directory(dir) => read_dir(dir),
            Self::Secret(secret) => Ok(secret.fetch().await?.files),
        }
    }

    /// Writes `files`, unless the store belongs to another cluster. Idempotent.
    pub(super) async fn publish(&self, files: &Files) -> anyhow::Result<()> {
        match self {
            Self::Directory(dir) => {
                ensure_same_cluster(&read_dir(dir)?, files)?;
                write_dir(dir, files)
            }
            Self::Secret(secret) => {
                let current = secret.fetch().await?;
                ensure_same_cluster(&current.files, files)?;
                secret.update(current, files).await
            }
        }
    }
}

impl fmt::Display for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(dir) => write!(f, "{}", dir.display()),
            Self::Secret(secret) => write!(f, "the Secret {}", secret.name),
        }
    }
}

fn ensure_same_cluster(current: &Files, new: &Files) -> anyhow::Result<()> {
    let is_same = current.get(CLUSTER_FILE).is_none_or(|cluster| new.get(CLUSTER_FILE) == Some(cluster));
    anyhow::ensure!(is_same, "it belongs to another cluster");
    Ok(())
}

/// Reads the regular files in `dir`. A missing directory counts as empty.
pub(super) fn read_dir(dir: &Path) -> anyhow::Result<Files> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Files::new()),
        entries => entries.with_context(|| format!("cannot list {}", dir.display()))?,
    };
    let mut contents = Files::new();
    for entry in entries {
        let entry = entry?;
        if entry.path().is_file() {
            let content = Zeroizing::new(files::read_bytes(&entry.path())?);
            contents.insert(entry.file_name().to_string_lossy().into_owned(), content);
        }
    }
    Ok(contents)
}

/// A reader that finds only some of the files reports the missing ones and tries again.
pub(super) fn write_dir(dir: &Path, contents: &Files) -> anyhow::Result<()> {
    if !dir.try_exists()? {
        files::private_dir(dir)?;
        let synced = fs::File::open(dir.join("..")).and_then(|parent| parent.sync_all());
        synced.with_context(|| format!("cannot sync the parent of {}", dir.display()))?;
    }
    contents.iter().try_for_each(|(name, content)| files::replace(&dir.join(name), Access::Private, content))
}
