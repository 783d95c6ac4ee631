//! A place, whatever it is.

use std::io::{BufReader, Read};
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use key_service::Barrier;
use storage::backup::{BackupError, BackupHeader, BackupReader, BackupSum};

use crate::directory;
use crate::error::PlaceError;
use crate::file_name::BackupName;
use crate::s3::{Bucket, SCHEME};

/// Bytes that are read from a file at once.
pub(crate) const READ_BYTES: usize = 256 << 10;

/// The pieces of a backup, or the reason why there are no more. The first one has the whole header.
pub type Pieces = BoxStream<'static, Result<Bytes, String>>;

/// A place for backups.
#[derive(Clone, Debug)]
pub enum Place {
    /// A directory.
    Directory(PathBuf),
    /// A part of a bucket.
    Bucket(Arc<Bucket>),
}

/// A backup that is in a place.
#[derive(Clone, Debug)]
pub struct Stored {
    /// The name.
    pub name: BackupName,
    /// The clear part.
    pub header: BackupHeader,
    /// Length and hash, as they were read back.
    pub sum: BackupSum,
}

impl Place {
    /// Returns whether a text names a bucket, and not a directory.
    pub fn is_bucket(text: &str) -> bool {
        text.starts_with(SCHEME)
    }

    /// Writes a backup under its own name, once all of it was read back. With a barrier, everything in it is opened
    /// too, and the digest of its records compared.
    ///
    /// # Errors
    /// [`PlaceError`]. The place is as before then.
    pub async fn put(&self, mut pieces: Pieces, barrier: Option<Arc<Barrier>>) -> Result<Stored, PlaceError> {
        let front = pieces.next().await.ok_or(BackupError::Cut(0))?.map_err(PlaceError::Pieces)?;
        let header = BackupReader::begin(&front[..])?.header().clone();
        let name = BackupName::of(&header);
        let pieces = stream::iter([Ok(front)]).chain(pieces).boxed();
        let sum = match self {
            Self::Directory(directory) => directory::put(directory, &name.to_string(), pieces, barrier).await?,
            Self::Bucket(bucket) => bucket.put(&name, pieces, barrier).await?,
        };
        Ok(Stored { name, header, sum })
    }

    /// Deletes a backup.
    ///
    /// # Errors
    /// [`PlaceError`]; see [`PlaceError::is_locked`].
    pub async fn delete(&self, name: &BackupName) -> Result<(), PlaceError> {
        match self {
            Self::Directory(directory) => directory::delete(&directory.join(name.to_string())).await,
            Self::Bucket(bucket) => bucket.delete(name).await,
        }
    }
}

/// Length and end of what was written to a place.
#[derive(Debug, Default)]
pub(crate) struct Written {
    bytes: u64,
    end: [u8; 32],
}

impl Written {
    pub(crate) fn add(&mut self, piece: &[u8]) {
        self.bytes += piece.len() as u64;
        // The last piece is the end of the file, and that is longer than its hash.
        self.end = piece.last_chunk().copied().unwrap_or_default();
    }

    /// Reads the file to its end, and compares it with what was written.
    pub(crate) async fn compare(
        self,
        file: Box<dyn Read + Send>,
        barrier: Option<Arc<Barrier>>,
    ) -> Result<BackupSum, PlaceError> {
        let sum = blocking(move || read_back(file, barrier)).await?;
        if sum.bytes == self.bytes && sum.sha256 == self.end { Ok(sum) } else { Err(PlaceError::Differs) }
    }
}

/// Reads a backup to its end.
fn read_back(file: Box<dyn Read + Send>, barrier: Option<Arc<Barrier>>) -> Result<BackupSum, PlaceError> {
    let backup = BackupReader::begin(BufReader::with_capacity(READ_BYTES, file))?;
    Ok(match barrier {
        Some(barrier) => backup.check(&barrier)?.sum,
        None => backup.finish()?,
    })
}

/// Runs what waits for a disk or a store, off the runtime's threads.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, PlaceError> + Send + 'static,
) -> Result<T, PlaceError> {
    // The runtime ends, or the work has panicked.
    let ended = |error: tasks::Unfinished| PlaceError::Pieces(error.to_string());
    tasks::blocking(work).await.map_err(ended)?
}
