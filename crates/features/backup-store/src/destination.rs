//! The common interface of directory and bucket destinations.

use std::io::{BufReader, Read};
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use key_service::Barrier;
use storage::backup::{BackupChecksum, BackupError, BackupHeader, BackupReader};
use storage::space::Reserve;

use crate::directory;
use crate::error::DestinationError;
use crate::file_name::BackupName;
use crate::s3::{Bucket, SCHEME};

/// Read buffer size.
pub(crate) const READ_BYTES: usize = 256 << 10;

/// A stream of backup chunks that may end with an error. The first chunk contains the complete header.
pub type BackupChunks = BoxStream<'static, Result<Bytes, String>>;

/// A location where backups are stored.
#[derive(Clone, Debug)]
pub enum BackupDestination {
    Directory(PathBuf),
    /// A prefix in an S3-compatible bucket.
    Bucket(Arc<Bucket>),
}

/// A backup that has been written and verified.
#[derive(Clone, Debug)]
pub struct StoredBackup {
    pub name: BackupName,
    /// The unencrypted header.
    pub header: BackupHeader,
    /// The length and hash of the data that was read back.
    pub sum: BackupChecksum,
}

impl BackupDestination {
    /// Returns whether an address refers to a bucket rather than a directory.
    pub fn is_bucket(text: &str) -> bool {
        text.starts_with(SCHEME)
    }

    /// Writes a backup under its generated name and verifies it by reading it back. With a `barrier`, verification also
    /// decrypts the content and checks the digest of its state records. In a directory, it leaves `reserve` free.
    ///
    /// # Errors
    /// On failure, the partial backup is removed. In a bucket that may not be possible; see
    /// [`DestinationError::Unverified`].
    pub async fn put(
        &self,
        chunks: BackupChunks,
        barrier: Option<Arc<Barrier>>,
        reserve: &Reserve,
    ) -> Result<StoredBackup, DestinationError> {
        self.put_as(None, chunks, barrier, reserve).await
    }

    /// Like [`Self::put`], but writes the backup under the name `file` if one is given.
    pub async fn put_as(
        &self,
        file: Option<String>,
        mut chunks: BackupChunks,
        barrier: Option<Arc<Barrier>>,
        reserve: &Reserve,
    ) -> Result<StoredBackup, DestinationError> {
        let head = chunks.next().await.ok_or(BackupError::Truncated(0))?.map_err(DestinationError::SourceFailed)?;
        let header = BackupReader::begin(&head[..])?.header().clone();
        let name = BackupName::of(&header);
        let file = file.unwrap_or_else(|| name.to_string());
        let chunks = stream::iter([Ok(head)]).chain(chunks).boxed();
        let sum = match self {
            Self::Directory(directory) => directory::put(directory, &file, chunks, barrier, reserve).await?,
            Self::Bucket(bucket) => bucket.put(&name, &file, chunks, barrier).await?,
        };
        Ok(StoredBackup { name, header, sum })
    }

    /// Checks that this process can write a directory, with a small partial file for `name` that is removed again. A
    /// bucket is not tested, because it may retain every object, and all nodes write it with the same credentials.
    ///
    /// # Errors
    /// The step that failed.
    pub async fn check_writable(&self, name: &BackupName, reserve: &Reserve) -> Result<(), DestinationError> {
        match self {
            Self::Directory(directory) => directory::check_writable(directory, name.to_string(), reserve).await,
            Self::Bucket(_) => Ok(()),
        }
    }

    /// Deletes a backup.
    ///
    /// # Errors
    /// Use [`DestinationError::is_locked`] to detect a backup that is protected from deletion.
    pub async fn delete(&self, name: &BackupName) -> Result<(), DestinationError> {
        match self {
            Self::Directory(directory) => directory::delete(&directory.join(name.to_string())).await,
            Self::Bucket(bucket) => bucket.delete(name).await,
        }
    }
}

/// The length and trailing hash of the data written to a destination.
#[derive(Debug, Default)]
pub(crate) struct WrittenDigest {
    bytes: u64,
    end: [u8; 32],
}

impl WrittenDigest {
    pub(crate) fn add(&mut self, chunk: &[u8]) {
        self.bytes += chunk.len() as u64;
        // The last chunk is the file's trailer, which always contains the complete hash.
        self.end = chunk.last_chunk().copied().unwrap_or_default();
    }

    /// Reads the whole file and compares it with what was written. Blocks.
    pub(crate) fn compare(
        self,
        file: Box<dyn Read + Send>,
        barrier: Option<Arc<Barrier>>,
    ) -> Result<BackupChecksum, DestinationError> {
        let sum = read_back(file, barrier)?;
        if sum.bytes == self.bytes && sum.sha256 == self.end {
            Ok(sum)
        } else {
            Err(DestinationError::ReadBackMismatch)
        }
    }
}

/// Reads an entire backup and returns its checksum.
fn read_back(file: Box<dyn Read + Send>, barrier: Option<Arc<Barrier>>) -> Result<BackupChecksum, DestinationError> {
    let backup = BackupReader::begin(BufReader::with_capacity(READ_BYTES, file))?;
    Ok(match barrier {
        Some(barrier) => backup.check(&barrier)?.sum,
        None => backup.finish()?,
    })
}

/// Runs blocking disk or store I/O outside the async runtime's worker threads.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, DestinationError> + Send + 'static,
) -> Result<T, DestinationError> {
    // The runtime is shutting down, or the closure panicked.
    let ended = |error: tasks::Unfinished| DestinationError::SourceFailed(error.to_string());
    tasks::blocking(work).await.map_err(ended)?
}
