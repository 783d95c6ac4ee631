//! Tombstones, which prevent a data directory from being used under its node ID.

use std::fmt;
use std::path::Path;

use state::State;
use types::{NodeId, Timestamp};

use crate::base::data_dir::node_file::DataDirError;

/// Why a data directory must not be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tombstone {
    /// The cluster has seen a later state of the directory.
    OlderCopy,
    /// The cluster was restored or recovered without this node. [`crate::unfence`] undoes this.
    Superseded(NextEpoch),
}

/// A cluster epoch that began with a restore or a recovery. If two epochs have the same number, the one that began later
/// supersedes the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NextEpoch {
    pub epoch: u64,
    /// When the epoch began.
    pub at: Timestamp,
}

impl NextEpoch {
    /// Returns the epoch of `state`, or `None` for a cluster's first epoch. A drill reports `None` too, so that it
    /// supersedes no node of any release.
    pub fn of(state: &State) -> Option<Self> {
        state.last_restore().filter(|_| !state.is_drill()).map(|restore| Self { epoch: restore.epoch, at: restore.at })
    }

    /// Parses the encoding used by the peer protocol and the peers file, in which the first epoch is 0.
    pub fn from_parts(epoch: u64, at_ms: u64) -> Option<Self> {
        (epoch > 1).then(|| Self { epoch, at: Timestamp::from_millis(at_ms) })
    }

    /// The inverse of [`Self::from_parts`].
    pub fn to_parts(epoch: Option<Self>) -> (u64, u64) {
        epoch.map_or((0, 0), |Self { epoch, at }| (epoch, at.as_millis()))
    }
}

/// Displays the date of the restore or recovery. Operators do not need the number.
impl fmt::Display for NextEpoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = i64::try_from(self.at.as_millis()).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
        let day = at.unwrap_or(jiff::Timestamp::MAX).strftime("%Y-%m-%d");
        write!(f, "{day}")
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
        let next_epoch = NextEpoch { epoch: epoch.parse().ok()?, at: Timestamp::from_millis(at.parse().ok()?) };
        Some(Some(Self::Superseded(next_epoch)))
    }

    /// Returns the error shown to an operator who tries to start a node from the directory.
    pub(crate) fn startup_error(self, dir: &Path, node: NodeId) -> DataDirError {
        let dir = dir.to_owned();
        match self {
            Self::OlderCopy => DataDirError::OlderCopy { dir, node },
            Self::Superseded(next_epoch) => DataDirError::Superseded { dir, next_epoch },
        }
    }
}
