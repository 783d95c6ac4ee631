//! The file `clock`, which exists while deletions are delayed after a clock jump.
//!
//! Log time follows an accepted jump, so without this file a restart would make a wrong time trusted. The file is
//! overwritten in place and fits in one sector. It holds two little-endian integers and their checksum.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Buf;
use tasks::Ticker;

use super::timeline::Probation;
use super::{Clock, ClockGuard};
use crate::base::data_dir::node_file;

/// How outdated the file may be, in milliseconds. A restart extends the probation by at most this much.
const MAX_LAG: u64 = 60_000;
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);

/// Keeps the file up to date until the ticker ends.
pub(crate) async fn run<T>(ticker: Ticker<T>, clock: Arc<dyn Clock>, file: ProbationFile) {
    let mut was_failing = false;
    while ticker.after(UPDATE_INTERVAL).await.is_some() {
        let Some(probation) = clock.guard().map(ClockGuard::probation) else { return };
        let file = file.clone();
        let failure = tasks::blocking(move || file.update(probation)).await.ok().and_then(Result::err);
        if let Some(error) = failure.as_ref().filter(|_| !was_failing) {
            tracing::warn!(%error, "cannot record a clock jump in the data directory; will retry");
        }
        was_failing = failure.is_some();
    }
}

#[derive(Clone, Debug)]
pub(crate) struct ProbationFile {
    data_dir: PathBuf,
}

impl ProbationFile {
    pub(crate) fn new(data_dir: &Path) -> Self {
        Self { data_dir: data_dir.to_owned() }
    }

    /// Returns `None` if the file is missing or damaged.
    pub(crate) fn read(&self) -> Option<Probation> {
        let bytes = fs::read(self.path()).ok()?;
        let mut fields = bytes.as_slice();
        let trusted_time = fields.try_get_i64_le().ok()?;
        let remaining = fields.try_get_i64_le().ok()?;
        Some(Probation { trusted_time, remaining }).filter(|probation| bytes.starts_with(&encode(*probation)))
    }

    /// Rewrites the file if it is outdated or damaged, and removes it after the probation.
    fn update(&self, probation: Option<Probation>) -> io::Result<()> {
        let path = self.path();
        let Some(probation) = probation else { return if path.try_exists()? { fs::remove_file(path) } else { Ok(()) } };
        if self.read().is_some_and(|stored| stored.remaining.abs_diff(probation.remaining) < MAX_LAG) {
            return Ok(());
        }
        let mut file = OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(path)?;
        file.write_all(&encode(probation))?;
        file.sync_data()?;
        node_file::sync(&self.data_dir)
    }

    fn path(&self) -> PathBuf {
        self.data_dir.join("clock")
    }
}

fn encode(probation: Probation) -> Vec<u8> {
    let mut bytes = [probation.trusted_time, probation.remaining].map(i64::to_le_bytes).concat();
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_repaired_and_removed() {
        let dir = tempfile::tempdir().unwrap();
        let file = ProbationFile::new(dir.path());
        let probation = Some(Probation { trusted_time: 7, remaining: 9 });
        fs::write(file.path(), [1; 40]).unwrap();
        assert_eq!(file.read(), None);
        file.update(probation).unwrap();
        assert_eq!(file.read(), probation);
        file.update(None).unwrap();
        assert!(!file.path().exists());
    }
}
