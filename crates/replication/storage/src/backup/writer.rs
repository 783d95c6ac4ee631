//! Streaming writer for backup files.

use std::fmt;
use std::sync::Arc;

use key_service::{Barrier, Keyring};
use state::{Level, State};
use types::Timestamp;

use super::{BackupChecksum, BackupError, BackupHeader, ClusterEpoch, FullBackup, RunningChecksum};
use crate::head::Head;
use crate::snapshot::{Chunks, Entries, chunks_of, entries_of};

/// Produces a backup file lazily. Each item is the next piece of the file, and producing it takes at most one chunk's
/// worth of work.
pub struct BackupWriter {
    header: BackupHeader,
    /// `None` once it has been yielded.
    preamble: Option<Vec<u8>>,
    /// `None` once the trailer has been yielded.
    chunks: Option<Chunks>,
    tally: RunningChecksum,
}

impl BackupWriter {
    /// Starts a backup of `state`: a full one, or an incremental one if `since` is given.
    ///
    /// `keyring` must be the state's keyring. The barrier may already have a newer term, which the backup does not use.
    ///
    /// # Errors
    /// [`BackupError::KeyringMismatch`] if the keyring belongs to another cluster or the barrier lacks its newest term.
    ///
    /// # Panics
    /// If the operating system's random number generator fails.
    pub fn begin(
        barrier: &Barrier,
        keyring: Keyring,
        head: Head,
        state: &State,
        since: Option<&FullBackup>,
        at: Timestamp,
        keyfile_protection: Option<String>,
    ) -> Result<Self, BackupError> {
        let cluster = barrier.cluster();
        let sealing = barrier.up_to(keyring.newest_term()).ok().filter(|_| keyring.cluster() == cluster);
        let sealing = Arc::new(sealing.ok_or(BackupError::KeyringMismatch)?);
        let cluster_epoch = ClusterEpoch::of(state, cluster);
        let level = state.level();
        let index = head.last.index;
        let entries: Entries = match since {
            Some(full) => Box::new(full.changes_until(state).into_iter()),
            None => entries_of(state),
        };
        let since = since.map(|full| full.index);
        // An older release would drop the field, and then fail to verify the proof.
        let keyfile_protection = keyfile_protection.filter(|_| level >= Level(8));
        let header = BackupHeader { cluster, cluster_epoch, level, index, since, at, keyring, keyfile_protection };
        let snapshot = key_service::random();
        let mut tally = RunningChecksum::default();
        let preamble = tally.preamble(&header, &header.create_proof(&sealing, &snapshot));
        let chunks = chunks_of(sealing, snapshot, head, level, entries);
        Ok(Self { header, preamble: Some(preamble), chunks: Some(chunks), tally })
    }

    pub const fn header(&self) -> &BackupHeader {
        &self.header
    }

    /// Returns the length and hash of the file once all pieces have been yielded.
    pub fn written(&self) -> Option<BackupChecksum> {
        self.chunks.is_none().then(|| self.tally.sum())
    }
}

impl Iterator for BackupWriter {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        if let Some(preamble) = self.preamble.take() {
            return Some(preamble);
        }
        if let Some(chunk) = self.chunks.as_mut()?.next() {
            return Some(self.tally.framed(&chunk));
        }
        self.chunks = None;
        Some(self.tally.trailer())
    }
}

impl fmt::Debug for BackupWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BackupWriter").field("header", &self.header).finish_non_exhaustive()
    }
}
