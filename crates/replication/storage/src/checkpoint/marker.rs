//! The marker file, which records the format, the cluster, and the last checkpoint's number, directory and size.
//!
//! Releases up to 0.4.0 kept several checkpoints in a directory. If its data file is damaged, sled silently recovers an
//! earlier one, which the number reveals.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use types::ClusterId;

use super::{StateStoreError, fsync, second_copy};
use crate::media;

const FORMAT_LINE: &str = "conclave state store, format 2";
const MAX_MARKER_BYTES: u64 = 4096;
const ENGINE_DIR_NAME: &str = "sled";
/// A marker has no checksum. Cluster IDs are random, so one that differs in at most this many bytes is a damaged copy.
const DAMAGED_ID_BYTES: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Marker {
    pub(super) cluster: ClusterId,
    pub(super) checkpoint: u64,
    pub(super) files: EngineGeneration,
    /// The bytes that compression has saved. Commands read this, because they cannot decrypt the checkpoint.
    pub(super) saved_bytes: u64,
}

/// Identifies an engine directory. Each checkpoint creates a new one, and the marker records which is current.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct EngineGeneration {
    /// 0 for the first directory.
    pub(super) number: u64,
    /// Log index of the first state written to the directory.
    pub(super) from: u64,
}

impl EngineGeneration {
    /// Returns the directory's path inside the store.
    pub(super) fn directory(self, store: &Path) -> PathBuf {
        match self.number {
            0 => store.join(ENGINE_DIR_NAME),
            number => store.join(format!("{ENGINE_DIR_NAME}-{number}")),
        }
    }

    /// Identifies a directory by its name, which says nothing about the age of its data.
    pub(super) fn of(directory: &Path) -> Option<Self> {
        let suffix = directory.file_name()?.to_str()?.strip_prefix(ENGINE_DIR_NAME)?;
        let number = if suffix.is_empty() { 0 } else { suffix.strip_prefix('-')?.parse().ok()? };
        Some(Self { number, from: 0 })
    }

    /// Durably deletes all other engine directories.
    pub(super) fn remove_others(self, store: &Path) -> Result<(), StateStoreError> {
        for path in engine_directories(store).map_err(StateStoreError::io("list", store))? {
            if path != self.directory(store) {
                fsync::remove_tree(&path).map_err(StateStoreError::io("remove", &path))?;
            }
        }
        Ok(())
    }
}

/// Lists the engine directories in `store`.
pub(super) fn engine_directories(store: &Path) -> io::Result<Vec<PathBuf>> {
    let is_engine = |name: &str| name != second_copy::DIR_NAME && name.split('-').next() == Some(ENGINE_DIR_NAME);
    let mut paths = Vec::new();
    for entry in fs::read_dir(store)? {
        let entry = entry?;
        if entry.file_name().to_str().is_some_and(is_engine) {
            paths.push(entry.path());
        }
    }
    Ok(paths)
}

impl Marker {
    pub(super) const fn new(cluster: ClusterId, checkpoint: u64, files: EngineGeneration) -> Self {
        Self { cluster, checkpoint, files, saved_bytes: 0 }
    }

    /// Reads the marker in `directory`. Returns `None` if it is missing or damaged. The `node` file guards against
    /// the formats of later releases.
    pub(super) fn read(directory: &Path, cluster: ClusterId) -> Result<Option<Self>, StateStoreError> {
        let marker = Self::read_of_any_cluster(directory).map_err(StateStoreError::io("read", &path(directory)))?;
        let Some(marker) = marker else { return Ok(None) };
        match marker.cluster.0.iter().zip(&cluster.0).filter(|(found, expected)| found != expected).count() {
            0 => Ok(Some(marker)),
            1..=DAMAGED_ID_BYTES => Ok(None),
            _ => Err(StateStoreError::WrongCluster(directory.to_owned())),
        }
    }

    pub(super) fn read_of_any_cluster(directory: &Path) -> io::Result<Option<Self>> {
        let path = path(directory);
        let length = match fs::metadata(&path) {
            Ok(metadata) => metadata.len(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        if length > MAX_MARKER_BYTES {
            return Ok(None);
        }
        let text = media::read(&path)?;
        let marker = std::str::from_utf8(&text).ok().and_then(Self::parse);
        // Accept only the canonical encoding, so that a corrupt byte cannot be mistaken for an alternative way of
        // writing a number.
        Ok(marker.filter(|marker| marker.text().as_bytes() == text))
    }

    /// Atomically and durably replaces the marker.
    pub(super) fn write(self, directory: &Path) -> Result<(), StateStoreError> {
        let path = path(directory);
        atomic_file::replace(&path, self.text().as_bytes()).map_err(StateStoreError::io("replace", &path))
    }

    /// Durably deletes the marker in `directory`, if there is one.
    pub(super) fn remove(directory: &Path) -> Result<(), StateStoreError> {
        let path = path(directory);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(StateStoreError::io("delete", &path)(error)),
            _ => atomic_file::sync_parent(&path).map_err(StateStoreError::io("sync", directory)),
        }
    }

    fn text(self) -> String {
        let Self { cluster, checkpoint, files: EngineGeneration { number, from }, saved_bytes } = self;
        let files = if number == 0 { String::new() } else { format!("files {number} from {from}\n") };
        // The releases that cannot read compressed packs do not know this line either.
        let saved = if saved_bytes == 0 { String::new() } else { format!("saved {saved_bytes}\n") };
        format!("{FORMAT_LINE}\ncluster {cluster}\ncheckpoint {checkpoint}\n{files}{saved}")
    }

    fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let (FORMAT_LINE, cluster, checkpoint) = (lines.next()?, lines.next()?, lines.next()?) else { return None };
        let files = match lines.next() {
            None => EngineGeneration::default(),
            Some(line) => {
                let (number, from) = line.strip_prefix("files ")?.split_once(" from ")?;
                EngineGeneration { number: number.parse().ok()?, from: from.parse().ok()? }
            }
        };
        let saved_bytes = match lines.next() {
            None => 0,
            Some(line) => line.strip_prefix("saved ")?.parse().ok()?,
        };
        Some(Self {
            cluster: cluster.strip_prefix("cluster ")?.parse().ok()?,
            checkpoint: checkpoint.strip_prefix("checkpoint ")?.parse().ok()?,
            files,
            saved_bytes,
        })
    }
}

pub(super) fn path(directory: &Path) -> PathBuf {
    directory.join("marker")
}
