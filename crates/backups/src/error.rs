//! Errors of places.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};

use http::StatusCode;
use net::FetchError;
use storage::backup::BackupError;

use crate::name::BackupName;

/// A place that has not done what it was asked for.
#[derive(Debug, thiserror::Error)]
pub enum PlaceError {
    /// An address that names no place.
    #[error("{0:?} is no place for backups: a directory, or s3://bucket/prefix")]
    Address(String),
    /// A file or directory cannot be used.
    #[error("cannot {what} {}", .path.display())]
    File {
        /// The operation.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The reason.
        #[source]
        source: io::Error,
    },
    /// The store cannot be asked.
    #[error("the store cannot be reached")]
    Unreachable(#[from] FetchError),
    /// The store has taken too long.
    #[error("the store does not answer")]
    Silent,
    /// The store refuses.
    #[error("the store answers {status}{why}")]
    Refused {
        /// The status of the answer.
        status: StatusCode,
        /// The words of the store behind a colon, if it has any.
        why: String,
    },
    /// An answer that is not of S3's form.
    #[error("the store's answer cannot be read")]
    Answer,
    /// A listing exceeds a limit.
    #[error(
        "the store lists more than {limit} {unit}: delete old backups, or check that the store paginates correctly"
    )]
    ListingTooLong {
        /// The limit.
        limit: usize,
        /// The unit of the limit.
        unit: &'static str,
    },
    /// The pieces of the backup have ended too early.
    #[error("{0}")]
    Pieces(String),
    /// The backup is not whole.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// The full backup of an increment cannot be opened.
    #[error("the backup is an increment, and needs {0} beside it")]
    WithoutFull(BackupName, #[source] Box<Self>),
    /// The place has other bytes than it was given.
    #[error("the place gives another file back than it was given")]
    Differs,
}

impl PlaceError {
    pub(crate) fn file(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::File { what, path, source }
    }

    /// The error with all its causes.
    pub fn with_causes(&self) -> String {
        let mut text = self.to_string();
        let mut cause = self.source();
        while let Some(error) = cause {
            let more = error.to_string();
            // Some errors repeat their cause.
            if !text.ends_with(&more) {
                text = format!("{text}: {more}");
            }
            cause = error.source();
        }
        text
    }

    /// Returns whether the store keeps an object from being deleted.
    pub fn is_locked(&self) -> bool {
        matches!(self, Self::Refused { status, .. } if matches!(*status, StatusCode::FORBIDDEN | StatusCode::CONFLICT))
    }
}
