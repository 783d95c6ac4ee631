//! The marker: a file beside the engine with the format, the cluster, the number of the last checkpoint, and the
//! directory of the engine if it is not the first one.
//!
//! An engine whose file is damaged or cut comes up, without a word, as it was some time ago. The marker shows that: it
//! is replaced after each checkpoint, before the checkpoint is reported.
//!
//! sled keeps replaced data in its files. So a compaction writes the whole state into a new directory of the engine,
//! and the marker then names the new directory.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use types::ClusterId;

use super::{StateStoreError, fsync};

const FORMAT_LINE: &str = "conclave state store, format 2";
const LONGEST: u64 = 4096;
const FIRST_FILES: &str = "sled";

/// The content of the marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Marker {
    pub(super) cluster: ClusterId,
    pub(super) checkpoint: u64,
    pub(super) files: Files,
}

/// A directory of the engine. A rewrite begins another one, and the marker tells which one counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Files {
    /// 0 for the first one.
    pub(super) number: u64,
    /// The log index of the first state that was written to it.
    pub(super) from: u64,
}

impl Files {
    /// The directory, beside the marker.
    pub(super) fn directory(self, store: &Path) -> PathBuf {
        match self.number {
            0 => store.join(FIRST_FILES),
            number => store.join(format!("{FIRST_FILES}-{number}")),
        }
    }

    /// Deletes all directories of the engine but this one: of a rewrite that was cut off.
    pub(super) fn remove_others(self, store: &Path) -> io::Result<()> {
        for entry in fs::read_dir(store)? {
            let entry = entry?;
            let is_of_engine = entry.file_name().to_str().is_some_and(|name| {
                name == FIRST_FILES || name.strip_prefix(FIRST_FILES).is_some_and(|number| number.starts_with('-'))
            });
            if is_of_engine && entry.path() != self.directory(store) {
                fs::remove_dir_all(entry.path())?;
            }
        }
        File::open(store)?.sync_all()
    }
}

impl Marker {
    /// Reads the marker in `directory`; `None` if there is none yet.
    pub(super) fn read(directory: &Path) -> Result<Option<Self>, StateStoreError> {
        let path = path(directory);
        let length = match fs::metadata(&path) {
            Ok(metadata) => metadata.len(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(StateStoreError::io("read", &path)(error)),
        };
        let unknown = || StateStoreError::UnknownFormat(directory.to_owned());
        if length > LONGEST {
            return Err(unknown());
        }
        let text = fs::read(&path).map_err(StateStoreError::io("read", &path))?;
        let marker = std::str::from_utf8(&text).ok().and_then(Self::parse);
        // Only what would be written is read: a changed byte is not taken for another number's spelling.
        marker.filter(|marker| marker.text().as_bytes() == text).map(Some).ok_or_else(unknown)
    }

    /// Replaces the marker; durable when this returns.
    pub(super) fn write(self, directory: &Path) -> Result<(), StateStoreError> {
        let path = path(directory);
        fsync::replace_file(&path, self.text().as_bytes()).map_err(StateStoreError::io("replace", &path))
    }

    fn text(self) -> String {
        let Self { cluster, checkpoint, files: Files { number, from } } = self;
        let files = if number == 0 { String::new() } else { format!("files {number} from {from}\n") };
        format!("{FORMAT_LINE}\ncluster {cluster}\ncheckpoint {checkpoint}\n{files}")
    }

    fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let (FORMAT_LINE, cluster, checkpoint) = (lines.next()?, lines.next()?, lines.next()?) else { return None };
        let files = match lines.next() {
            None => Files::default(),
            Some(line) => {
                let (number, from) = line.strip_prefix("files ")?.split_once(" from ")?;
                Files { number: number.parse().ok()?, from: from.parse().ok()? }
            }
        };
        Some(Self {
            cluster: cluster.strip_prefix("cluster ")?.parse().ok()?,
            checkpoint: checkpoint.strip_prefix("checkpoint ")?.parse().ok()?,
            files,
        })
    }
}

pub(super) fn path(directory: &Path) -> PathBuf {
    directory.join("marker")
}
