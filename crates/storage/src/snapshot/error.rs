//! Snapshot errors.

use std::io;
use std::path::{Path, PathBuf};

use key_service::OpenError;
use state::{UnexpectedRecord, UnknownLevel};

use crate::codec::DecodeError;

/// An error receiving or verifying a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error("cannot {action} the spool of a snapshot in {}", directory.display())]
    Io { action: &'static str, directory: PathBuf, source: io::Error },
    #[error("a snapshot chunk of {0} bytes")]
    TooLarge(usize),
    /// A chunk is shorter than its prefix.
    #[error("a snapshot chunk that is cut short")]
    TooShort,
    #[error("a snapshot chunk of unknown version {0}")]
    UnknownVersion(u8),
    /// A chunk's snapshot ID differs from that of the first chunk.
    #[error("a chunk of another snapshot")]
    OtherSnapshot,
    #[error("snapshot chunk {found} came where {expected} was due")]
    OutOfOrder { expected: u64, found: u64 },
    #[error("a snapshot of too many chunks")]
    TooManyChunks,
    /// A chunk failed authentication for its snapshot and number.
    #[error("snapshot chunk {chunk} cannot be opened")]
    Open { chunk: u64, source: OpenError },
    /// A chunk is authentic but has an unknown format.
    #[error("snapshot chunk {chunk} cannot be decoded")]
    Decode { chunk: u64, source: DecodeError },
    /// The header, records and trailer are in the wrong order.
    #[error("snapshot chunk {0} is not what is due at its place")]
    Misplaced(u64),
    /// The snapshot has a level that this release does not support.
    #[error("{0}")]
    Level(UnknownLevel),
    #[error("a snapshot of another cluster")]
    OtherCluster,
    #[error("the snapshot ends after {0} chunks, without its trailer")]
    Incomplete(u64),
    /// A record exceeds the size limit, or the stream ends in the middle of one.
    #[error("the snapshot's records are cut at the wrong places")]
    Cut,
    /// A record has an unknown format.
    #[error("record {number} of the snapshot cannot be decoded")]
    DecodeRecord {
        /// Zero-based position of the record in the snapshot.
        number: u64,
        source: DecodeError,
    },
    /// A count in the trailer does not match what was received.
    #[error("the snapshot's trailer counts {expected} {what}, and {found} came")]
    Count {
        /// Either "chunks" or "records".
        what: &'static str,
        expected: u64,
        found: u64,
    },
    #[error("the snapshot's records make no state")]
    Unexpected(#[from] UnexpectedRecord),
    /// The received records do not match the digest in the trailer.
    #[error("the snapshot's state is not the one that was sent")]
    OtherState,
}

impl SnapshotError {
    pub(super) fn io(action: &'static str, directory: &Path) -> impl FnOnce(io::Error) -> Self {
        let directory = directory.to_owned();
        move |source| Self::Io { action, directory, source }
    }
}
