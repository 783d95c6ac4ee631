//! Lists the backups in a destination by their headers.
//!
//! People rename and copy backups, so file names cannot be trusted. A file whose header cannot be read is reported: it
//! may be the newest backup, and the only one that records a revocation.

mod cache;

use std::fmt;
use std::path::{Path, PathBuf};

use futures_util::{StreamExt, TryStreamExt, stream};
use http::StatusCode;
use storage::backup::{BackupError, BackupHeader, ClusterEpoch};
use types::{ClusterId, Timestamp};

use crate::destination::BackupDestination;
use crate::directory;
use crate::error::DestinationError;
use crate::file_name::{BackupName, has_backup_extension};
use crate::reader::read_header;
use crate::s3::Bucket;

/// Maximum number of headers fetched from a bucket concurrently.
const CONCURRENT_HEADERS: usize = 16;
/// Maximum number of problems named in a summary.
const SUMMARIZED_PROBLEMS: usize = 10;

/// The contents of a destination. Subdirectories and files that are not backups are omitted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// Sorted by cluster, then from oldest to newest. Among backups of the same state, the preferred one is last.
    pub backups: Vec<BackupInfo>,
    /// Possible backups that cannot be read. After pruning, also the files that could not be deleted.
    pub problems: Vec<Problem>,
}

/// A file with a valid backup header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupInfo {
    /// The actual name of the file or object, relative to the destination.
    pub file: PathBuf,
    /// The name generated from the header.
    pub name: BackupName,
    /// The cluster that wrote the backup.
    pub cluster: ClusterId,
    /// The epoch and lineage of the state.
    pub cluster_epoch: ClusterEpoch,
    pub bytes: u64,
    /// Start time of the backup, from its header.
    pub at: Timestamp,
    /// False for a truncated file. Always true in a bucket, where only reading the whole object detects truncation.
    pub is_whole: bool,
}

/// A file on which an operation failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The name of the file or object, relative to the destination.
    pub file: PathBuf,
    /// The error with its causes.
    pub error: String,
}

/// An object in a bucket listing.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Entry {
    /// The key without the destination's prefix.
    pub(crate) name: String,
    pub(crate) bytes: u64,
    /// Time of the last modification, by the store's clock.
    pub(crate) at: Timestamp,
}

impl BackupDestination {
    /// Reads the header of every file in the destination.
    ///
    /// # Errors
    /// Fails only if the destination itself cannot be listed.
    pub async fn list(&self) -> Result<Listing, DestinationError> {
        let mut listing = match self {
            Self::Directory(directory) => directory::list(directory).await?,
            Self::Bucket(bucket) => list_bucket(bucket).await?,
        };
        listing.sort();
        Ok(listing)
    }

    /// Like [`Self::list`], but omits the backups of other clusters.
    pub async fn list_of(&self, cluster: ClusterId) -> Result<Listing, DestinationError> {
        let mut listing = self.list().await?;
        listing.backups.retain(|found| found.cluster == cluster);
        Ok(listing)
    }
}

impl Listing {
    /// Adds the listing of another directory. Its files are named by their absolute paths.
    pub fn include(&mut self, directory: &Path, other: Self) {
        let backups = other.backups.into_iter().map(|found| BackupInfo { file: directory.join(&found.file), ..found });
        self.backups.extend(backups);
        self.problems
            .extend(other.problems.into_iter().map(|found| Problem { file: directory.join(&found.file), ..found }));
        self.sort();
    }

    fn sort(&mut self) {
        self.backups.sort_by_cached_key(|found| {
            let preference = (found.is_whole, found.name.since.is_none(), found.has_generated_name());
            (found.cluster.0, found.position(), preference, found.file.clone())
        });
        self.problems.sort_by(|one, other| one.file.cmp(&other.file));
    }

    /// Summarizes the problems on one line, or returns `None` if there are none.
    pub fn problem_summary(&self) -> Option<String> {
        let mut named: Vec<String> = self.problems.iter().take(SUMMARIZED_PROBLEMS).map(ToString::to_string).collect();
        if self.problems.len() > SUMMARIZED_PROBLEMS {
            named.push(format!("and {} more files", self.problems.len() - SUMMARIZED_PROBLEMS));
        }
        (!named.is_empty()).then(|| named.join("; "))
    }

    /// Records the result of inspecting a file.
    pub(crate) fn add(&mut self, file: PathBuf, inspected: Result<Option<BackupInfo>, DestinationError>) {
        match inspected {
            Ok(found) => self.backups.extend(found),
            // The destination may hold unrelated files, but an emptied or overwritten backup must still be reported.
            Err(DestinationError::Backup(BackupError::NotABackup)) if !has_backup_extension(&file) => {}
            Err(error) => self.problems.push(Problem { file, error: error.with_causes() }),
        }
    }
}

impl BackupInfo {
    pub(crate) fn new(file: &Path, header: &BackupHeader, bytes: u64, is_whole: bool) -> Self {
        let BackupHeader { cluster, cluster_epoch, at, .. } = *header;
        Self { file: file.to_owned(), name: BackupName::of(header), cluster, cluster_epoch, bytes, at, is_whole }
    }

    /// Returns the epoch and the log index, which order the backups of one [history](crate::History).
    pub const fn position(&self) -> (u64, u64) {
        (self.name.epoch, self.name.index)
    }

    /// Returns whether the backup was read from a stopped node's data directory.
    pub fn is_rescued(&self) -> bool {
        self.file.file_name().and_then(|name| name.to_str()).is_some_and(BackupName::is_rescued)
    }

    /// Returns whether the file still has the name under which it was written.
    pub fn has_generated_name(&self) -> bool {
        self.file.as_os_str() == self.name.to_string().as_str()
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.file.display(), self.error)
    }
}

async fn list_bucket(bucket: &Bucket) -> Result<Listing, DestinationError> {
    let entries = bucket.list().await?;
    let cache = cache::of(bucket, &entries);
    let inspections = stream::iter(entries).map(|entry| {
        let cache = cache.clone();
        async move {
            let inspected = match cache.get(&entry) {
                Some(found) => Ok(Some(found)),
                None => inspect_object(bucket, &entry).await,
            };
            match &inspected {
                Ok(Some(found)) => cache.insert(entry.clone(), found.clone()),
                Ok(None) | Err(DestinationError::ErrorResponse { .. } | DestinationError::Backup(_)) => {}
                // The store is unreachable, so every other request would time out too.
                Err(_) => return inspected.map(|found| (entry, Ok(found))),
            }
            Ok((entry, inspected))
        }
    });
    let inspected: Vec<_> = inspections.buffer_unordered(CONCURRENT_HEADERS).try_collect().await?;
    let mut listing = Listing::default();
    for (entry, inspected) in inspected {
        listing.add(entry.name.into(), inspected);
    }
    Ok(listing)
}

/// Reads an object's header and abandons the download. Returns `None` if the object was deleted since the listing.
async fn inspect_object(bucket: &Bucket, entry: &Entry) -> Result<Option<BackupInfo>, DestinationError> {
    let download = match bucket.open_entry(&entry.name).await {
        Err(DestinationError::ErrorResponse { status: StatusCode::NOT_FOUND, .. }) => return Ok(None),
        download => download?,
    };
    let backup = read_header(download).await?;
    Ok(Some(BackupInfo::new(Path::new(&entry.name), backup.header(), entry.bytes, true)))
}
