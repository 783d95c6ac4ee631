//! Errors of backup destinations.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};

use http::StatusCode;
use net::FetchError;
use storage::backup::BackupError;

use crate::file_name::BackupName;

/// A failed operation on a backup destination.
#[derive(Debug, thiserror::Error)]
pub enum DestinationError {
    /// The address is neither a directory nor a valid bucket URL.
    #[error("{0:?} is not a valid backup destination: expected a directory or s3://bucket/prefix")]
    Address(String),
    /// A file system operation failed.
    #[error("cannot {what} {}", .path.display())]
    File {
        what: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The endpoint, region or credentials of a store are invalid.
    #[error("{0}")]
    Settings(String),
    /// The connection to the store failed.
    #[error("the store cannot be reached at {endpoint}")]
    Unreachable {
        /// The URL of the store.
        endpoint: String,
        source: FetchError,
    },
    /// The store at this URL neither accepted nor sent data in time.
    #[error("the store at {0} stopped responding: check the store and the network, then retry")]
    Stalled(String),
    /// The store at this URL accepts data more slowly than the minimum rate that a node requires.
    #[error("the store at {0} is too slow: a backup needs a link of about 250 kbit/s")]
    TooSlow(String),
    /// The store returned an error.
    #[error("the store returned {status}{why}")]
    ErrorResponse {
        status: StatusCode,
        /// The S3 error code; empty if the response has none.
        code: String,
        /// The store's error code and message, each prefixed with a colon.
        why: String,
    },
    /// A response that does not follow the S3 protocol.
    #[error("the store's response is not valid S3: check that the endpoint is the store's S3 API")]
    InvalidResponse,
    /// The object with this key was overwritten during its download.
    #[error("{0} was replaced while it was being read: try again")]
    Replaced(String),
    /// An upload failed and may have created an object, which was not removed.
    #[error("{key} may remain in the bucket without having been verified")]
    Unverified {
        /// The key of the object.
        key: String,
        /// The error that caused the upload to fail.
        source: Box<Self>,
    },
    /// A listing exceeds a limit.
    #[error(
        "the store lists more than {limit} {unit}: delete old backups, or check that the store paginates correctly"
    )]
    ListingTooLong { limit: usize, unit: &'static str },
    /// The backup stream ended prematurely.
    #[error("{0}")]
    SourceFailed(String),
    /// The backup is incomplete or invalid.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// The full backup that an incremental backup depends on cannot be opened.
    #[error("the backup is incremental and requires {0} in the same destination")]
    MissingFullBackup(BackupName, #[source] Box<Self>),
    /// The data read back differs from the data written.
    #[error(
        "the file read back from the destination differs from what was written: check the destination's storage, and \
         that nothing else writes to it"
    )]
    ReadBackMismatch,
}

impl DestinationError {
    pub(crate) fn file(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::File { what, path, source }
    }

    /// Formats the error with all its causes.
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

    /// Returns whether the store protects the object from deletion.
    pub fn is_locked(&self) -> bool {
        match self {
            Self::ErrorResponse { status: StatusCode::FORBIDDEN | StatusCode::CONFLICT, .. } => true,
            // MinIO reports Object Lock with status 400.
            Self::ErrorResponse { code, why, .. } => code == "ObjectLocked" || why.contains("WORM protected"),
            _ => false,
        }
    }

    /// Returns the status of a store's error response.
    pub(crate) const fn status(&self) -> Option<StatusCode> {
        if let Self::ErrorResponse { status, .. } = self { Some(*status) } else { None }
    }

    /// Returns whether the store responded with this S3 error code.
    pub(crate) fn has_code(&self, expected: &str) -> bool {
        matches!(self, Self::ErrorResponse { code, .. } if code == expected)
    }
}
