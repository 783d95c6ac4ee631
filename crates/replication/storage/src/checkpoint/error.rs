//! State store errors.

use std::io;
use std::path::{Path, PathBuf};

use key_service::OpenError;
use state::{RecordKey, UnexpectedRecord};

use super::engine::is_lock_held;
use crate::codec::DecodeError;
use crate::media::is_media_error;

/// An error opening or writing a state store.
#[derive(Debug, thiserror::Error)]
pub enum StateStoreError {
    #[error("cannot {action} {}", path.display())]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error("{} is in use by another process", .0.display())]
    Locked(PathBuf),
    #[error(
        "{} contains the state of another cluster: put this node's own files back, or replace it with `conclave cluster \
         replace-node`",
        .0.display()
    )]
    WrongCluster(PathBuf),
    #[error("the storage engine cannot {action} in {}", path.display())]
    Engine { action: &'static str, path: PathBuf, source: Box<dyn std::error::Error + Send + Sync> },
    /// The storage engine panicked, which happens when its files are corrupt.
    #[error("the storage engine panicked while trying to {action}: {message}")]
    EnginePanicked { action: &'static str, message: String },
    /// The store's contents differ from what was written.
    #[error("the state store is damaged")]
    Damaged(#[source] Damage),
    #[error("record {0:?} is out of key order")]
    OutOfOrder(RecordKey),
    #[error("the checkpoint to rewrite is no longer the last one")]
    Superseded,
}

/// The kind of corruption found in a state store.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    /// The key that identifies the current checkpoint is missing.
    #[error("the checkpoint head is missing")]
    NoHead,
    #[error("the files have changed since they were written")]
    Checksum,
    #[error("a marker file is damaged or missing")]
    Marker,
    /// The engine recovered to a checkpoint older than the last completed one.
    #[error("found checkpoint {found}, but checkpoint {taken} had already been written")]
    RolledBack {
        /// The checkpoint recorded in the marker file.
        taken: u64,
        /// The checkpoint found in the engine.
        found: u64,
    },
    #[error("cannot decrypt the checkpoint head")]
    OpenHead(#[source] OpenError),
    /// The head is authentic but has an unknown format.
    #[error("cannot decode the checkpoint head")]
    DecodeHead(#[source] DecodeError),
    #[error("found a {0}-byte key that is not a pack key")]
    StrayKey(usize),
    #[error("cannot decrypt the pack of checkpoint {checkpoint} that starts at record {first:?}")]
    OpenPack {
        checkpoint: u64,
        /// Key of the pack's first record.
        first: RecordKey,
        source: OpenError,
    },
    /// A pack is authentic but has an unknown format.
    #[error("cannot decode the pack of checkpoint {checkpoint} that starts at record {first:?}")]
    DecodePack {
        checkpoint: u64,
        /// Key of the pack's first record.
        first: RecordKey,
        source: DecodeError,
    },
    /// Two packs of one checkpoint overlap, or a pack's first record does not match its key.
    #[error(
        "the pack of checkpoint {checkpoint} that starts at record {first:?} overlaps another pack or does not \
         match its key"
    )]
    Misplaced {
        checkpoint: u64,
        /// Key of the pack's first record.
        first: RecordKey,
    },
    /// A record is authentic but has an unknown format.
    #[error("cannot decode record {key:?}")]
    DecodeRecord { key: RecordKey, source: DecodeError },
    /// The number of records or pack entries does not match the head.
    #[error("found {found} {what}, but the checkpoint should have {expected}")]
    Count {
        what: &'static str,
        /// The count recorded in the head.
        expected: u64,
        /// The count found in the engine.
        found: u64,
    },
    /// The counts match, but the digest of the packs does not.
    #[error("the packs do not match the checkpoint's digest")]
    PackDigestMismatch,
    #[error("the records do not form a valid state")]
    Unexpected(#[from] UnexpectedRecord),
}

impl StateStoreError {
    /// Returns whether the files differ from what was written, so that replacing them loses nothing.
    ///
    /// This excludes a wrong key, another cluster's data, an unknown format and operating system errors other than an
    /// unreadable sector. sled checksums its values, so a head that it returns but that cannot be decrypted indicates a
    /// wrong key.
    pub fn is_damage(&self) -> bool {
        use io::ErrorKind::{InvalidData, InvalidInput, NotFound, Other, UnexpectedEof};
        match self {
            Self::Damaged(Damage::OpenPack { source, .. }) => matches!(source, OpenError::TooShort),
            Self::Damaged(damage) => !matches!(
                damage,
                Damage::OpenHead(_)
                    | Damage::DecodeHead(_)
                    | Damage::DecodePack { .. }
                    | Damage::DecodeRecord { .. }
                    | Damage::Unexpected(_)
            ),
            Self::Engine { source, .. } => match source.downcast_ref::<sled::Error>() {
                Some(sled::Error::Io(error)) => {
                    let is_malformed =
                        matches!(error.kind(), InvalidData | InvalidInput | NotFound | Other | UnexpectedEof);
                    is_media_error(error) || is_malformed && !is_lock_held(self)
                }
                _ => true,
            },
            // sled unwraps some I/O errors, and only their text is left.
            Self::EnginePanicked { message, .. } => !message.contains("StorageFull"),
            _ => false,
        }
    }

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
