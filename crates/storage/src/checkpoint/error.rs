//! State store errors.

use std::io;
use std::path::{Path, PathBuf};

use key_service::OpenError;
use state::{RecordKey, UnexpectedRecord};

use crate::codec::DecodeError;

/// An error opening or writing a state store.
#[derive(Debug, thiserror::Error)]
pub enum StateStoreError {
    #[error("cannot {action} {}", path.display())]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error("{} is in use by another process", .0.display())]
    Locked(PathBuf),
    #[error("{} is the state of another cluster", .0.display())]
    Foreign(PathBuf),
    #[error("{} is a state store of an unknown format", .0.display())]
    UnknownFormat(PathBuf),
    #[error("the storage engine cannot {action} in {}", path.display())]
    Engine { action: &'static str, path: PathBuf, source: Box<dyn std::error::Error + Send + Sync> },
    /// The storage engine panicked, as it does on corrupt files.
    #[error("the storage engine broke down when it was to {action}: {message}")]
    EnginePanicked { action: &'static str, message: String },
    /// The store's contents differ from what was written.
    #[error("the state store is damaged")]
    Damaged(#[source] Damage),
    /// An incremental checkpoint was computed against a state other than the last checkpoint.
    #[error("record {0:?} is not in the last checkpoint, although it was compared with it")]
    NotPrevious(RecordKey),
    #[error("record {0:?} comes after a later one")]
    OutOfOrder(RecordKey),
    #[error("an earlier checkpoint failed: the state store takes no more")]
    Failed,
}

/// The kind of corruption found in a state store.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    /// The key that identifies the current checkpoint is missing.
    #[error("without the head of a checkpoint")]
    NoHead,
    /// A checkpoint exists, but the marker file that is written before the first checkpoint does not.
    #[error("a checkpoint without the marker file")]
    NoMarker,
    /// The engine recovered to a checkpoint older than the last completed one.
    #[error("checkpoint {found} where {taken} was taken already")]
    WentBack {
        /// The checkpoint recorded in the marker file.
        taken: u64,
        /// The checkpoint found in the engine.
        found: u64,
    },
    #[error("the head of the checkpoint cannot be opened")]
    OpenHead(#[source] OpenError),
    /// The head is authentic but has an unknown format.
    #[error("the head of the checkpoint cannot be decoded")]
    DecodeHead(#[source] DecodeError),
    #[error("a key of {0} bytes that is no pack's")]
    StrayKey(usize),
    #[error("the pack of checkpoint {checkpoint} that begins with record {first:?} cannot be opened")]
    OpenPack {
        checkpoint: u64,
        /// Key of the pack's first record.
        first: RecordKey,
        source: OpenError,
    },
    /// A pack is authentic but has an unknown format.
    #[error("the pack of checkpoint {checkpoint} that begins with record {first:?} cannot be decoded")]
    DecodePack {
        checkpoint: u64,
        /// Key of the pack's first record.
        first: RecordKey,
        source: DecodeError,
    },
    /// Two packs of one checkpoint overlap, or a pack's first record does not match its key.
    #[error("the pack of checkpoint {checkpoint} that begins with record {first:?} is not in its place")]
    Misplaced {
        checkpoint: u64,
        /// Key of the pack's first record.
        first: RecordKey,
    },
    /// A record is authentic but has an unknown format.
    #[error("record {key:?} cannot be decoded")]
    DecodeRecord { key: RecordKey, source: DecodeError },
    /// The number of records or pack entries does not match the head.
    #[error("{found} {what} where the checkpoint has {expected}")]
    Count {
        what: &'static str,
        /// The count recorded in the head.
        expected: u64,
        /// The count found in the engine.
        found: u64,
    },
    /// The counts match, but the digest of the packs does not.
    #[error("the packs are not those of the checkpoint")]
    OtherPacks,
    #[error("the records make no state")]
    Unexpected(#[from] UnexpectedRecord),
}

impl StateStoreError {
    pub(super) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { action, path, source }
    }

    pub(super) fn engine(action: &'static str, path: &Path) -> impl FnOnce(sled::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Engine { action, path, source: Box::new(source) }
    }
}

impl From<Damage> for StateStoreError {
    fn from(damage: Damage) -> Self {
        Self::Damaged(damage)
    }
}
