//! The mark of a data directory that is never started again under its id.

use std::fmt;
use std::path::Path;

use types::{NodeId, Timestamp};

use crate::data_dir::node_file::DataDirError;

/// The reason for the mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condemned {
    /// The cluster knows a later state of the directory.
    OlderCopy,
    /// The cluster was founded anew without the node.
    Superseded(NextLife),
}

/// The life of a cluster that has begun without a node: see `state/src/founding.rs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextLife {
    /// The number of that life.
    pub epoch: u64,
    /// Time of the founding.
    pub at: Timestamp,
}

impl fmt::Display for NextLife {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = i64::try_from(self.at.as_millis()).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
        let day = at.unwrap_or(jiff::Timestamp::MAX).strftime("%Y-%m-%d");
        write!(f, "epoch {}, {day}", self.epoch)
    }
}

impl Condemned {
    /// The text of the mark, or of its absence.
    pub(crate) fn to_text(mark: Option<Self>) -> String {
        match mark {
            None => "none".to_owned(),
            Some(Self::OlderCopy) => "old".to_owned(),
            Some(Self::Superseded(NextLife { epoch, at })) => format!("superseded {epoch} {}", at.as_millis()),
        }
    }

    /// Reads that text; the outer `None` is for another one.
    #[expect(clippy::option_option, reason = "a text may say that there is no mark")]
    pub(crate) fn from_text(text: &str) -> Option<Option<Self>> {
        match text {
            "none" => return Some(None),
            "old" => return Some(Some(Self::OlderCopy)),
            _ => {}
        }
        let (epoch, at) = text.strip_prefix("superseded ")?.split_once(' ')?;
        let life = NextLife { epoch: epoch.parse().ok()?, at: Timestamp::from_millis(at.parse().ok()?) };
        Some(Some(Self::Superseded(life)))
    }

    /// The message for an operator who starts the directory.
    pub(crate) fn refusal(self, dir: &Path, node: NodeId) -> DataDirError {
        let dir = dir.to_owned();
        match self {
            Self::OlderCopy => DataDirError::OlderCopy { dir, node },
            Self::Superseded(life) => DataDirError::Superseded { dir, life },
        }
    }
}
