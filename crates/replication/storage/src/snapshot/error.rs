//! Snapshot errors.

use std::io;
use std::path::{Path, PathBuf};

use key_service::OpenError;
use state::{UnexpectedRecord, UnknownLevel};

use crate::codec::DecodeError;

/// An error receiving or verifying a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error("cannot {action} the snapshot spool file in {}", directory.display())]
    Io { action: &'static str, directory: PathBuf, source: io::Error },
    #[error("a snapshot chunk of {0} bytes exceeds the size limit")]
    TooLarge(usize),
    /// A chunk is shorter than its prefix.
    #[error("a snapshot chunk is truncated")]
    TooShort,
    #[error("a snapshot chunk has unknown format version {0}; if a newer release wrote it, run that release")]
    UnknownVersion(u8),
    /// A chunk's snapshot ID differs from that of the first chunk.
    #[error("a chunk belongs to another snapshot")]
    WrongSnapshot,
    #[error("received snapshot chunk {found}, expected chunk {expected}")]
    OutOfOrder { expected: u64, found: u64 },
    #[error("the snapshot has too many chunks")]
    TooManyChunks,
    /// A chunk could not be authenticated against its snapshot ID and chunk number.
    #[error("cannot decrypt snapshot chunk {chunk}")]
    Open { chunk: u64, source: OpenError },
    /// A chunk is authentic but has an unknown format.
    #[error("cannot decode snapshot chunk {chunk}")]
    Decode { chunk: u64, source: DecodeError },
    /// The header, records and trailer are in the wrong order.
    #[error("snapshot chunk {0} has the wrong kind for its position")]
    Misplaced(u64),
    /// The snapshot has a level that this release does not support.
    #[error("{0}")]
    Level(UnknownLevel),
    #[error("the snapshot belongs to another cluster")]
    WrongCluster,
    #[error("the snapshot ends after {0} chunks, without a trailer")]
    Incomplete(u64),
    /// A record exceeds the size limit, or the last record in the stream is truncated.
    #[error("the snapshot's record stream is malformed or truncated")]
    BadFraming,
    /// A record has an unknown format.
    #[error("cannot decode record {number} of the snapshot")]
    DecodeRecord {
        /// Zero-based position of the record in the snapshot.
        number: u64,
        source: DecodeError,
    },
    /// A count in the trailer does not match what was received.
    #[error("the snapshot's trailer lists {expected} {what}, but {found} were received")]
    Count {
        /// Either "chunks" or "records".
        what: &'static str,
        expected: u64,
        found: u64,
    },
    #[error("the snapshot's records do not form a valid state")]
    Unexpected(#[from] UnexpectedRecord),
    /// The received records do not match the digest in the trailer.
    #[error("the received state does not match the snapshot's digest")]
    DigestMismatch,
}

impl SnapshotError {
    pub(super) fn io(action: &'static str, directory: &Path) -> impl FnOnce(io::Error) -> Self {
        let directory = directory.to_owned();
        move |source| Self::Io { action, directory, source }
    }
}
