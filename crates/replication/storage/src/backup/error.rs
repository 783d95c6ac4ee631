//! Backup errors.

use std::io;

use key_service::{KeyringFormatError, OpenError};
use state::UnknownLevel;

use crate::codec::DecodeError;
use crate::snapshot::SnapshotError;

const USE_ANOTHER: &str = "Use another copy or another backup";

/// An error reading or validating a backup.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("cannot read the backup")]
    Read(#[source] io::Error),
    #[error("the backup is truncated after {0} bytes. {USE_ANOTHER}")]
    Truncated(u64),
    #[error("the file is not a backup")]
    NotABackup,
    #[error("the backup has unknown format version {0}: use a newer release to read it")]
    UnknownVersion(u16),
    /// The backup has a cluster version that this release does not support.
    #[error("{0}")]
    Level(UnknownLevel),
    /// A length prefix exceeds the limit for its section.
    #[error("the backup is damaged: a section length of {0} bytes exceeds the limit. {USE_ANOTHER}")]
    TooLarge(u64),
    #[error("cannot decode the backup header")]
    Header(#[source] DecodeError),
    #[error("the keyring in the backup is damaged")]
    Keyring(#[source] KeyringFormatError),
    /// The keyring belongs to another cluster or lacks the barrier key term that encrypts the backup.
    #[error("the keyring does not belong to the backup")]
    KeyringMismatch,
    /// A replacement keyring lacks a barrier key term from the backup's own keyring.
    #[error(
        "the cluster has retired barrier term {0}, which the backup needs: only the backup's own keyring can \
         decrypt it"
    )]
    Retired(u32),
    /// The hash or length in the trailer does not match the file.
    #[error("the backup is damaged: its contents do not match the length and checksum in its trailer. {USE_ANOTHER}")]
    Damaged,
    #[error("the backup is damaged: unexpected data follows its trailer. {USE_ANOTHER}")]
    TrailingData,
    /// The header was modified, or the backup was created with a different keyring.
    #[error("cannot verify the backup header: {0}. {USE_ANOTHER}")]
    Proof(OpenError),
    /// An incremental backup was read without its full backup, or with the wrong one.
    #[error("the backup is incremental and requires the same cluster's full backup at log index {0}")]
    NeedsFull(u64),
    /// A full backup was used where an incremental one is required.
    #[error("the backup is not incremental, so it cannot be combined with a full backup")]
    NotIncremental,
    /// The encrypted contents are incomplete or failed authentication.
    #[error("the backup contents are invalid")]
    Content(#[from] SnapshotError),
}
