//! Backups that are opened for reading. An increment comes with its full backup, which lies beside it.

use std::io::{BufReader, Read};
use std::path::Path;

use storage::backup::BackupReader;

use crate::directory;
use crate::error::PlaceError;
use crate::name::BackupName;
use crate::place::{Place, READ_BYTES, blocking};

/// A backup whose header was read. Its further calls block.
pub type OpenBackup = BackupReader<BufReader<Box<dyn Read + Send>>>;

impl Place {
    /// Opens a backup of this place.
    ///
    /// # Errors
    /// [`PlaceError`].
    pub async fn open(&self, name: &BackupName) -> Result<OpenBackup, PlaceError> {
        self.complete(self.open_alone(name).await?).await
    }

    /// Opens one file, whatever else it needs.
    pub(crate) async fn open_alone(&self, name: &BackupName) -> Result<OpenBackup, PlaceError> {
        begin(match self {
            Self::Directory(directory) => directory::open(&directory.join(name.to_string())).await?,
            Self::Bucket(bucket) => bucket.open(name).await?,
        })
        .await
    }

    /// Gives an increment its full backup from this place.
    async fn complete(&self, backup: OpenBackup) -> Result<OpenBackup, PlaceError> {
        let Some(name) = BackupName::of(backup.header()).full() else { return Ok(backup) };
        let full = self.open_alone(&name).await.map_err(|why| PlaceError::WithoutFull(name, Box::new(why)))?;
        Ok(backup.with_full(full)?)
    }

    /// The directory of a file.
    pub fn around(file: &Path) -> Self {
        let parent = file.parent().filter(|parent| !parent.as_os_str().is_empty());
        Self::Directory(parent.unwrap_or(Path::new(".")).to_owned())
    }
}

/// Opens a backup in a file of any name.
///
/// # Errors
/// [`PlaceError`].
pub async fn open_file(file: &Path) -> Result<OpenBackup, PlaceError> {
    Place::around(file).complete(begin(directory::open(file).await?).await?).await
}

async fn begin(file: Box<dyn Read + Send>) -> Result<OpenBackup, PlaceError> {
    blocking(move || Ok(BackupReader::begin(BufReader::with_capacity(READ_BYTES, file))?)).await
}
