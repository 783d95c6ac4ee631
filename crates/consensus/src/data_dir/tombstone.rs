//! Tombstones, which prevent a data directory from ever being used again under its node ID.

use std::fmt;
use std::path::Path;

use types::{NodeId, Timestamp};

use crate::data_dir::node_file::DataDirError;

/// Why a data directory must never be used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tombstone {
    /// The cluster has seen a later state of the directory.
    OlderCopy,
    /// The cluster was restored from a backup without this node.
    Superseded(NextEpoch),
}

/// A cluster epoch that began with a restore and does not include this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextEpoch {
    pub epoch: u64,
    /// When the cluster was restored.
    pub at: Timestamp,
}

impl fmt::Display for NextEpoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = i64::try_from(self.at.as_millis()).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
        let day = at.unwrap_or(jiff::Timestamp::MAX).strftime("%Y-%m-%d");
        write!(f, "epoch {}, {day}", self.epoch)
    }
}

impl Tombstone {
    /// Encodes a tombstone, or its absence, for the `node` file.
    pub(crate) fn to_text(mark: Option<Self>) -> String {
        match mark {
            None => "none".to_owned(),
            Some(Self::OlderCopy) => "old".to_owned(),
            Some(Self::Superseded(NextEpoch { epoch, at })) => format!("superseded {epoch} {}", at.as_millis()),
        }
    }

    /// Parses the output of [`Self::to_text`]. The outer `None` means that the text is invalid.
    #[expect(clippy::option_option, reason = "valid text can encode the absence of a tombstone")]
    pub(crate) fn from_text(text: &str) -> Option<Option<Self>> {
        match text {
            "none" => return Some(None),
            "old" => return Some(Some(Self::OlderCopy)),
            _ => {}
        }
        let (epoch, at) = text.strip_prefix("superseded ")?.split_once(' ')?;
        let life = NextEpoch { epoch: epoch.parse().ok()?, at: Timestamp::from_millis(at.parse().ok()?) };
        Some(Some(Self::Superseded(life)))
    }

    /// Returns the error shown to an operator who tries to start a node from the directory.
    pub(crate) fn startup_error(self, dir: &Path, node: NodeId) -> DataDirError {
        let dir = dir.to_owned();
        match self {
            Self::OlderCopy => DataDirError::OlderCopy { dir, node },
            Self::Superseded(life) => DataDirError::Superseded { dir, life },
        }
    }
}
