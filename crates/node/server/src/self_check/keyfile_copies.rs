//! Finds unprotected copies of the keyfile on the data disk: those in the node's own directories, and those that the
//! installer has recorded.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use ::health::KeyfileCopy;
use anyhow::Context;
use files::Access;
use key_service::{Keyfile, Keyring, ProviderKind};
use serde::{Deserialize, Serialize};

use crate::disks::Placement;

/// The file in the configuration directory that lists the [`KeyfileSource`]s.
const RECORD: &str = "key-sources.json";
/// Limits the size of the node's report.
const MAX_COPIES: usize = 16;

/// A file on the data disk from which a node with a protected keyfile was installed.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyfileSource {
    pub path: PathBuf,
    pub is_in_operator_directory: bool,
}

impl KeyfileSource {
    /// Adds this file to those that the node in `config_dir` watches. Returns the path of the list.
    pub fn record(self, config_dir: &Path) -> anyhow::Result<PathBuf> {
        let record = config_dir.join(RECORD);
        let mut sources = recorded(&record)?;
        sources.retain(|source| source.path != self.path && source.path.exists());
        sources.push(self);
        files::replace(&record, Access::Private, &serde_json::to_vec(&sources)?)?;
        Ok(record)
    }
}

pub(super) fn find(config_dir: &Path, data_dir: &Path, keyring: &Keyring) -> anyhow::Result<Vec<KeyfileCopy>> {
    if keyring.providers().all(|name| name.kind != ProviderKind::Keyfile) {
        return Ok(Vec::new());
    }
    let record = config_dir.join(RECORD);
    let mut sources = recorded(&record)?;
    for path in [named_like_keyfiles(config_dir)?, named_like_keyfiles(data_dir)?].concat() {
        if sources.iter().all(|source| source.path != path) {
            sources.push(KeyfileSource { path, is_in_operator_directory: false });
        }
    }
    let mut copies = Vec::new();
    for KeyfileSource { path, is_in_operator_directory } in sources {
        let unverified_record = match fs::metadata(&path) {
            Ok(_) => match Placement::of(&path, data_dir) {
                Placement::Elsewhere => continue,
                _ if is_another_key(&path, keyring) => continue,
                Placement::DataDisk => None,
                Placement::Unknown => anyhow::bail!("cannot tell which disk holds {}", path.display()),
            },
            Err(error) if error.kind() == ErrorKind::NotFound && !is_in_private_tmp(&path) => continue,
            Err(_) => Some(record.display().to_string()),
        };
        copies.push(KeyfileCopy { path: path.display().to_string(), is_in_operator_directory, unverified_record });
    }
    copies.truncate(MAX_COPIES);
    Ok(copies)
}

fn recorded(record: &Path) -> anyhow::Result<Vec<KeyfileSource>> {
    if !record.try_exists()? {
        return Ok(Vec::new());
    }
    serde_json::from_slice(&files::read_bytes(record)?).with_context(|| format!("cannot read {}", record.display()))
}

/// Searches `dir`, and the directories to which `join` has moved former nodes.
fn named_like_keyfiles(dir: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(dir).with_context(|| format!("cannot list {}", dir.display()))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let file_type = entry.file_type()?;
        if file_type.is_dir() && name.starts_with("aside-") {
            paths.extend(named_like_keyfiles(&entry.path())?);
        } else if file_type.is_file() && name.contains("keyfile") {
            paths.push(entry.path());
        }
    }
    Ok(paths)
}

/// Returns `false` if the file cannot be read, which is usual for a copy that root has made.
fn is_another_key(path: &Path, keyring: &Keyring) -> bool {
    Keyfile::open(path).is_ok_and(|keyfile| !keyring.providers().any(|name| name.identifies(&keyfile)))
}

fn is_in_private_tmp(path: &Path) -> bool {
    let is_temporary = path.starts_with("/tmp") || path.starts_with("/var/tmp");
    is_temporary && platform::hardening::has_private_tmp()
}

#[cfg(test)]
mod tests {
    use types::{ClusterId, Timestamp};

    use super::*;

    fn keyring_of(keyfile: &Keyfile) -> Keyring {
        Keyring::create(ClusterId([1; 16]), &[keyfile], Timestamp::ZERO).unwrap().0
    }

    fn record(path: &Path, config_dir: &Path) {
        KeyfileSource { path: path.to_owned(), is_in_operator_directory: false }.record(config_dir).unwrap();
    }

    #[test]
    fn recorded_source_is_reported_until_it_is_deleted() {
        let [node, home] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let source = home.path().join("key");
        let keyring = keyring_of(&Keyfile::create(&source).unwrap());
        let copies = || find(node.path(), node.path(), &keyring).unwrap();

        record(&source, node.path());
        assert_eq!(copies(), [KeyfileCopy { path: source.display().to_string(), ..KeyfileCopy::default() }]);

        fs::remove_file(&source).unwrap();
        assert_eq!(copies(), []);
    }

    #[test]
    fn inaccessible_source_is_unverified() {
        let node = tempfile::tempdir().unwrap();
        let file = node.path().join("key");
        let keyring = keyring_of(&Keyfile::create(&file).unwrap());

        // Unlike a permission error, this one also affects root.
        record(&file.join("not-a-directory"), node.path());

        let copies = find(node.path(), node.path(), &keyring).unwrap();
        assert!(copies[0].unverified_record.as_ref().unwrap().ends_with(RECORD));
    }

    #[test]
    fn former_node_has_a_copy_only_if_its_key_is_current() {
        let [config_dir, data_dir] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [current, _replaced] = ["aside-2", "aside-1"].map(|name| {
            fs::create_dir(config_dir.path().join(name)).unwrap();
            Keyfile::create(config_dir.path().join(name).join("root.keyfile")).unwrap()
        });

        let copies = find(config_dir.path(), data_dir.path(), &keyring_of(&current)).unwrap();

        assert_eq!(copies, [KeyfileCopy { path: current.path().display().to_string(), ..KeyfileCopy::default() }]);
    }
}
