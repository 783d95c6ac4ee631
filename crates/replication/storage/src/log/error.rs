//! Log store errors.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// An error opening, reading or writing the log.
#[derive(Clone, Debug, thiserror::Error)]
pub enum LogError {
    #[error("cannot {action} {}", path.display())]
    Io { action: &'static str, path: PathBuf, source: Arc<io::Error> },
    #[error("{} is in use by another process", .0.display())]
    Locked(PathBuf),
    /// A segment's contents differ from what was written.
    #[error("log segment {segment} is corrupt at byte {offset}, in or after frame {sequence}: {what}")]
    Corrupt {
        segment: u32,
        /// Byte offset in the file.
        offset: u64,
        /// Sequence number of the frame expected at that offset.
        sequence: u64,
        /// Description of the corruption.
        what: &'static str,
    },
    /// An entry in the log is unreadable or corrupt.
    #[error("cannot read log entry {index} in segment {segment} at byte {offset}")]
    Entry {
        index: u64,
        segment: u32,
        /// Byte offset of the sector in which the entry starts.
        offset: u64,
        source: Arc<io::Error>,
    },
    #[error(
        "log segment {segment} belongs to another cluster or node: files from another data directory were copied here. \
         Put this node's own files back, or replace it with `conclave cluster replace-node`"
    )]
    WrongOwner { segment: u32 },
    #[error(
        "log segment {segment} has unsupported format version {version}: if a newer release wrote it, run that one"
    )]
    Version {
        segment: u32,
        /// The version in the segment's header.
        version: u32,
    },
    /// The appended entries are not contiguous with the log.
    #[error("cannot append entry {found}: the next log index is {expected}")]
    Gap { expected: u64, found: u64 },
    /// An entry exceeds the maximum frame size.
    #[error("entry {index} is too large for the log: {bytes} bytes exceeds the limit of {limit}")]
    TooLarge {
        index: u64,
        /// Size of the entry's frame.
        bytes: usize,
        /// Maximum frame size.
        limit: usize,
    },
    /// A truncation extends into the purged part of the log.
    #[error("cannot truncate the log after index {index}: it is already purged up to index {purged}")]
    Purged {
        purged: u64,
        /// The last index that the truncation would have kept.
        index: u64,
    },
    /// A damaged log cannot be rebuilt, because its usable entries do not fit in one segment.
    #[error("the log is too large to repair: the entries after the last checkpoint take {0} bytes")]
    TooLargeToRepair(u64),
    #[error("invalid log options: {0}")]
    Options(&'static str),
    /// The writer violated an internal invariant. This is a bug.
    #[error("the log writer stopped: {0}")]
    Writer(&'static str),
}

impl LogError {
    pub(super) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::Io { action, path, source: Arc::new(source) }
    }
}

impl From<LogError> for io::Error {
    fn from(error: LogError) -> Self {
        let kind = match &error {
            LogError::Io { source, .. } | LogError::Entry { source, .. } => source.kind(),
            LogError::Corrupt { .. }
            | LogError::TooLargeToRepair(_)
            | LogError::WrongOwner { .. }
            | LogError::Version { .. } => io::ErrorKind::InvalidData,
            LogError::Gap { .. } | LogError::TooLarge { .. } | LogError::Purged { .. } | LogError::Options(_) => {
                io::ErrorKind::InvalidInput
            }
            LogError::Locked(_) => io::ErrorKind::ResourceBusy,
            LogError::Writer(_) => io::ErrorKind::Other,
        };
        Self::new(kind, error)
    }
}
