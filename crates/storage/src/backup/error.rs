//! Errors of a backup.

use std::io;

use key_service::{KeyringFormatError, OpenError};
use state::UnknownLevel;

use crate::codec::DecodeError;
use crate::snapshot::SnapshotError;

/// A backup that is refused.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file cannot be read.
    #[error("the backup cannot be read")]
    Read(#[source] io::Error),
    /// The file ends too early.
    #[error("the backup is cut short: it ends after {0} bytes")]
    Cut(u64),
    /// Another kind of file.
    #[error("this is no backup")]
    NoBackup,
    /// A format that this version does not know.
    #[error("the backup has unknown format version {0}: a newer release can read it")]
    UnknownVersion(u16),
    /// A level that this version does not know.
    #[error("{0}")]
    Level(UnknownLevel),
    /// A part that is longer than any can be.
    #[error("the backup is damaged: a part of {0} bytes")]
    TooLarge(u64),
    /// A header that is of no known form.
    #[error("the header of the backup cannot be decoded")]
    Header(#[source] DecodeError),
    /// A keyring that is of no known form.
    #[error("the keyring in the backup is damaged")]
    Keyring(#[source] KeyringFormatError),
    /// A keyring of another cluster, or without the term that seals.
    #[error("the keyring does not belong to the backup")]
    OtherKeyring,
    /// A keyring that is to take the place of the one in the backup, and lacks a term of it.
    #[error("the cluster has retired barrier term {0}, which the backup needs: it opens with its own keyring alone")]
    Retired(u32),
    /// Hash or length at the end are not those of the file.
    #[error("the backup is damaged: its bytes are not those that its end tells of")]
    Damaged,
    /// More bytes than one backup.
    #[error("the backup is damaged: there are bytes behind its end")]
    Trailing,
    /// The header was changed, or the keyring is not the one that the backup was made under.
    #[error("the header of the backup is not authentic")]
    Proof(#[source] OpenError),
    /// An increment that is read without its full backup, or with another one.
    #[error("the backup is an increment, and needs the full backup of its cluster at log index {0}")]
    NeedsFull(u64),
    /// The sealed part is not whole, or not authentic.
    #[error("the content of the backup is refused")]
    Content(#[from] SnapshotError),
}
