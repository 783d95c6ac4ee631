//! Backup errors.

use std::io;

use key_service::{KeyringFormatError, OpenError};
use state::UnknownLevel;

use crate::codec::DecodeError;
use crate::snapshot::SnapshotError;

/// An error reading or validating a backup.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("the backup cannot be read")]
    Read(#[source] io::Error),
    #[error("the backup is cut short: it ends after {0} bytes")]
    Cut(u64),
    #[error("this is no backup")]
    NoBackup,
    #[error("the backup has unknown format version {0}: a newer release can read it")]
    UnknownVersion(u16),
    /// The backup has a level that this release does not support.
    #[error("{0}")]
    Level(UnknownLevel),
    /// A length prefix exceeds the limit for its section.
    #[error("the backup is damaged: a part of {0} bytes")]
    TooLarge(u64),
    #[error("the header of the backup cannot be decoded")]
    Header(#[source] DecodeError),
    #[error("the keyring in the backup is damaged")]
    Keyring(#[source] KeyringFormatError),
    /// The keyring belongs to another cluster or lacks the barrier key term that encrypts the backup.
    #[error("the keyring does not belong to the backup")]
    OtherKeyring,
    /// A replacement keyring lacks a barrier key term from the backup's own keyring.
    #[error("the cluster has retired barrier term {0}, which the backup needs: it opens with its own keyring alone")]
    Retired(u32),
    /// The hash or length in the trailer does not match the file.
    #[error("the backup is damaged: its bytes are not those that its end tells of")]
    Damaged,
    #[error("the backup is damaged: there are bytes behind its end")]
    Trailing,
    /// The header was modified, or the backup was created with a different keyring.
    #[error("the header of the backup is not authentic")]
    Proof(#[source] OpenError),
    /// An incremental backup was read without its full backup, or with the wrong one.
    #[error("the backup is an increment, and needs the full backup of its cluster at log index {0}")]
    NeedsFull(u64),
    /// The encrypted contents are incomplete or failed authentication.
    #[error("the content of the backup is refused")]
    Content(#[from] SnapshotError),
}
