//! A place, whatever it is.

use std::io::{BufReader, Read};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use key_service::Barrier;
use storage::backup::{BackupError, BackupHeader, BackupReader, BackupSum};
use types::{ClusterId, Timestamp};

use crate::bucket::{Bucket, SCHEME};
use crate::directory;
use crate::error::PlaceError;
use crate::name::BackupName;
use crate::retention::outdated;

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

/// A backup that was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The name.
    pub name: BackupName,
    /// Bytes of the file.
    pub bytes: u64,
    /// Time of the last change, by the clock of the place.
    pub at: Timestamp,
    /// False for a file that was cut since it was written.
    pub is_whole: bool,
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

    /// The backups in the place, in the order of their names.
    ///
    /// # Errors
    /// [`PlaceError`].
    pub async fn list(&self) -> Result<Vec<Found>, PlaceError> {
        let mut found = match self {
            Self::Directory(directory) => directory::list(directory).await?,
            Self::Bucket(bucket) => bucket.list().await?,
        };
        found.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(found)
    }

    /// The clear part of a backup.
    ///
    /// # Errors
    /// [`PlaceError`].
    pub async fn header(&self, name: &BackupName) -> Result<BackupHeader, PlaceError> {
        Ok(self.open_alone(name).await?.header().clone())
    }

    /// The last of these backups that was begun until a time, if any was. They are in the order of one cluster's
    /// history, so a few headers are enough.
    ///
    /// # Errors
    /// [`PlaceError`].
    pub async fn last_until<'a>(
        &self,
        names: &'a [BackupName],
        at: Timestamp,
    ) -> Result<Option<&'a BackupName>, PlaceError> {
        let (mut low, mut high) = (0, names.len());
        while low < high {
            let middle = low + (high - low) / 2;
            if self.header(&names[middle]).await?.at <= at {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Ok(low.checked_sub(1).and_then(|last| names.get(last)))
    }

    /// The backups of a cluster, as names have its id, in the order of its history.
    ///
    /// # Errors
    /// [`PlaceError`].
    pub async fn list_of(&self, cluster: ClusterId) -> Result<Vec<Found>, PlaceError> {
        let (own, mut found) = (BackupName::short(cluster), self.list().await?);
        found.retain(|found| found.name.cluster == own);
        Ok(found)
    }

    /// Deletes the backups of a cluster that are no longer wanted, and answers those that are still there.
    ///
    /// # Errors
    /// [`PlaceError`] if the place cannot be listed.
    pub async fn forget(
        &self,
        cluster: ClusterId,
        keep: Duration,
        verified: &[u64],
        now: Timestamp,
    ) -> Result<Vec<Found>, PlaceError> {
        let (own, mut found) = (BackupName::short(cluster), self.list_of(cluster).await?);
        let (by_files, mut known) = (outdated(&found, &own, keep, verified, now), Vec::new());
        for found in found.iter_mut().filter(|found| by_files.contains(&found.name)) {
            // Names have a part of the cluster's id only.
            let header = self.header(&found.name).await.ok().filter(|header| header.cluster == cluster);
            if let Some(header) = header {
                // A file that was copied or rewrapped is younger than the backup in it.
                found.at = header.at;
                known.push(found.name.clone());
            }
        }
        let outdated = outdated(&found, &own, keep, verified, now);
        for name in outdated.into_iter().filter(|name| known.contains(name)) {
            // The newest go first. An increment that could not be deleted still needs its full backup.
            if found.iter().any(|found| found.name.full().as_ref() == Some(&name)) {
                continue;
            }
            match self.delete(&name).await {
                Ok(()) => found.retain(|found| found.name != name),
                Err(error) if error.is_locked() => {
                    tracing::warn!(%name, "an old backup stays: the store keeps it from being deleted");
                }
                Err(error) => {
                    let error = error.with_causes();
                    tracing::warn!(%name, error, "old backups stay");
                    break;
                }
            }
        }
        Ok(found)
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

/// Reads a backup to its end. The function is not `async`, so that this crate optimizes the reading.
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
