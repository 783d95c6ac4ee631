//! Opens backups for reading. An incremental backup is combined with its full backup from the same destination.

use std::io::{BufReader, Read};
use std::path::{Path, PathBuf};

use storage::backup::{BackupError, BackupHeader, BackupReader};

use crate::Meter;
use crate::destination::{BackupDestination, READ_BYTES, blocking};
use crate::directory;
use crate::error::DestinationError;
use crate::file_name::BackupName;
use crate::listing::BackupInfo;

/// A backup whose header has been read. Further reads block.
pub type OpenBackup = BackupReader<BufReader<Box<dyn Read + Send>>>;

impl BackupDestination {
    /// Splits a path into its directory and its file name.
    pub fn split_path(path: &Path) -> (Self, PathBuf) {
        let mut components = path.components();
        let file = components.next_back().map(|name| PathBuf::from(name.as_os_str())).unwrap_or_default();
        let directory = Some(components.as_path()).filter(|directory| !directory.as_os_str().is_empty());
        (Self::Directory(directory.unwrap_or(Path::new(".")).to_owned()), file)
    }

    /// Opens the backup in a file or object, regardless of its name. `meter` counts the bytes read.
    pub async fn open(&self, file: &Path, meter: &Meter) -> Result<OpenBackup, DestinationError> {
        let backup = self.open_single(file, meter).await?;
        let Some(name) = BackupName::of(backup.header()).full() else { return Ok(backup) };
        let increment = backup.header().clone();
        let mut full = self.open_full(&name, &increment, meter).await;
        if full.is_err()
            && let Some(directory) = self.directory_of_target(file).await
        {
            full = Self::Directory(directory).open_full(&name, &increment, meter).await;
        }
        let full = full.map_err(|error| DestinationError::MissingFullBackup(name, Box::new(error)))?;
        Ok(backup.with_full(full)?)
    }

    /// Returns the directory that really holds `file`, if that is a link to a file elsewhere.
    pub async fn directory_of_target(&self, file: &Path) -> Option<PathBuf> {
        let Self::Directory(directory) = self else { return None };
        let (directory, path) = (directory.clone(), directory.join(file));
        let resolve = move || {
            let own = directory.canonicalize().ok()?;
            let target = path.canonicalize().ok()?;
            target.parent().filter(|parent| *parent != own).map(Path::to_owned)
        };
        tasks::blocking(resolve).await.ok()?
    }

    async fn open_full(
        &self,
        name: &BackupName,
        increment: &BackupHeader,
        meter: &Meter,
    ) -> Result<OpenBackup, DestinationError> {
        self.open_single(&self.find_full(name, increment).await?, meter).await
    }

    async fn open_single(&self, file: &Path, meter: &Meter) -> Result<OpenBackup, DestinationError> {
        read_header(match self {
            Self::Directory(directory) => directory::open(&directory.join(file), meter).await?,
            Self::Bucket(bucket) => meter.reader(bucket.open_entry(&file.to_string_lossy()).await?, 0),
        })
        .await
    }

    /// Finds the file with the full backup that an incremental backup depends on.
    async fn find_full(&self, name: &BackupName, increment: &BackupHeader) -> Result<PathBuf, DestinationError> {
        let is_wanted = |found: &BackupInfo| {
            found.name == *name && (found.cluster, found.cluster_epoch) == (increment.cluster, increment.cluster_epoch)
        };
        // Try the generated name first. This shortcut works even without permission to list the destination.
        let generated = PathBuf::from(name.to_string());
        let shortcut = match self.open_single(&generated, &Meter::default()).await {
            Ok(full) if is_wanted(&BackupInfo::new(&generated, full.header(), 0, true)) => return Ok(generated),
            Ok(_) => BackupError::NeedsFull(name.index).into(),
            Err(error) => error,
        };
        let found = self.list().await?.backups.into_iter().rfind(is_wanted);
        found.map(|found| found.file).ok_or(shortcut)
    }
}

/// Reads the backup header on a blocking thread.
pub(crate) async fn read_header(file: Box<dyn Read + Send>) -> Result<OpenBackup, DestinationError> {
    blocking(move || Ok(BackupReader::begin(BufReader::with_capacity(READ_BYTES, file))?)).await
}
