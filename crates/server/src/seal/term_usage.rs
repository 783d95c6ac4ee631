//! Persists the number of encryptions under the active barrier key term, and the term that is required to read the
//! data.
//!
//! The encryption barrier counts in memory. A higher count is persisted before the barrier reaches it, and a restart
//! resumes from that count. A node therefore never undercounts, and a restart overcounts by at most [`AHEAD`]. A term
//! without a persisted count became active within [`LOOK_EVERY`] before the process last exited.
//!
//! The file also stores the newest term under which the last checkpoint is encrypted. Startup compares the keyring with
//! it before decrypting or modifying anything, so that an outdated keyring is reported as such and not mistaken for
//! corruption. A keyring that ends with that term is sufficient, because the Raft log supplies the newer ones. The term
//! is persisted before a checkpoint is encrypted under it.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use consensus::Replica;
use files::Access;
use key_service::{Barrier, Keyring};
use serde::{Deserialize, Serialize};

use crate::startup::diagnosis;

/// Number of encryptions that are reserved in advance.
const AHEAD: u64 = 1 << 22;
/// Interval between checks of the count. Far fewer than [`AHEAD`] records are encrypted in that time.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// A larger file is ignored.
const MAX_BYTES: u64 = 4 << 10;

/// The contents of `term-count.json`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Reserved {
    term: u32,
    records: u64,
    /// The newest term under which the last checkpoint is encrypted. A keyring that ends with this term obtains the
    /// later ones from the Raft log. Absent in files of older versions, where it defaults to `term`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    needed: Option<u32>,
}

/// Keeps the persisted encryption count ahead of the encryption barrier's in-memory count.
pub(crate) struct TermCount {
    path: PathBuf,
    barrier: Arc<Barrier>,
    /// Locked while the file is replaced.
    counted: Mutex<Counted>,
}

/// In-memory copy of the persisted counts.
struct Counted {
    reserved: Reserved,
    /// The persisted count of a term that the keyring lacks and that the Raft log is about to supply.
    newer: Option<Reserved>,
}

fn path(data_dir: &Path) -> PathBuf {
    data_dir.join("term-count.json")
}

/// Checks that the keyring has the terms under which the data is encrypted. Reads one file and modifies nothing.
///
/// # Errors
/// Fails if the keyring is outdated. The error names the file to copy.
pub(crate) fn must_have_terms(data_dir: &Path, keyring: &Path, newest_term: u32) -> anyhow::Result<()> {
    let needed = read(&path(data_dir)).map_or(0, |reserved| reserved.needed.unwrap_or(reserved.term));
    anyhow::ensure!(needed <= newest_term, diagnosis::older_keyring(keyring, needed));
    Ok(())
}

/// Removes the count file, which belonged to a different node.
pub(crate) fn forget(data_dir: &Path) -> anyhow::Result<()> {
    let path = path(data_dir);
    if path.exists() { files::remove(&path) } else { Ok(()) }
}

impl TermCount {
    /// Resumes the barrier's count from the highest value that it may have reached, and reserves the next range. Must
    /// run before anything is encrypted.
    ///
    /// # Errors
    /// Fails if the reservation cannot be persisted, unless the disk is full: a node must be able to start on a full
    /// disk.
    pub(crate) fn resume(data_dir: &Path, barrier: Arc<Barrier>) -> anyhow::Result<Self> {
        let path = path(data_dir);
        let (term, before) = (barrier.active_term(), read(&path));
        let counted = before.filter(|reserved| reserved.term == term);
        barrier.count_from(term, counted.map_or(AHEAD, |reserved| reserved.records));
        let needed = before.map(|reserved| reserved.needed.unwrap_or(reserved.term));
        let newer = before.filter(|reserved| reserved.term > term);
        let counted = Counted { reserved: Reserved { term, records: 0, needed }, newer };
        let count = Self { path, barrier, counted: Mutex::new(counted) };
        if newer.is_some() {
            return Ok(count);
        }
        match count.reserve(&mut count.lock(), needed) {
            Err(error) if files::is_out_of_space(&error) => {
                tracing::warn!(
                    error = format!("{error:#}"),
                    "cannot persist the encryption count of the barrier key term; will retry"
                );
            }
            reserved => reserved?,
        }
        Ok(count)
    }

    fn lock(&self) -> MutexGuard<'_, Counted> {
        self.counted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs forever, keeping the file ahead of the count and up to date with checkpoints.
    pub(crate) async fn keep(self: Arc<Self>, replica: Replica) {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let (count, replica) = (self.clone(), replica.clone());
            let Ok(written) = tokio::task::spawn_blocking(move || count.look(&replica)).await else { return };
            if let Err(error) = written {
                tracing::warn!(
                    error = format!("{error:#}"),
                    "cannot persist the encryption count of the barrier key term"
                );
            }
        }
    }

    fn look(&self, replica: &Replica) -> anyhow::Result<()> {
        let mut counted = self.lock();
        if !self.has_taken_newer(&mut counted) {
            return Ok(());
        }
        let needed = self.needed(&counted, replica);
        if !self.is_short(&counted) && needed == counted.reserved.needed {
            return Ok(());
        }
        self.reserve(&mut counted, needed)
    }

    /// Persists that a checkpoint may require the active term, unless that is already recorded.
    pub(crate) fn seals_checkpoint(&self) -> anyhow::Result<()> {
        let mut counted = self.lock();
        let active = Some(self.barrier.active_term());
        if !self.has_taken_newer(&mut counted) || counted.reserved.needed >= active {
            return Ok(());
        }
        self.reserve(&mut counted, active)
    }

    /// Resumes the persisted count of a newer term once that term is active. Returns false while it is not yet active.
    fn has_taken_newer(&self, counted: &mut Counted) -> bool {
        let active = self.barrier.active_term();
        if counted.newer.is_some_and(|newer| newer.term > active) {
            return false;
        }
        if let Some(newer) = counted.newer.take() {
            self.barrier.count_from(newer.term, newer.records);
        }
        true
    }

    /// Returns the term that the last checkpoint requires: the newest term of the replicated keyring, once the
    /// checkpoint includes that keyring.
    fn needed(&self, counted: &Counted, replica: &Replica) -> Option<u32> {
        let noted = counted.reserved.needed;
        if noted == Some(self.barrier.active_term()) {
            return noted;
        }
        let published = replica.local_state();
        let Some(keyring) = published.state.keyring() else { return noted.or(Some(self.barrier.oldest_term())) };
        if replica.status().checkpoint < keyring.index {
            return noted;
        }
        Keyring::decode(&keyring.sealed).map_or(noted, |keyring| noted.max(Some(keyring.newest_term())))
    }

    /// Returns true if the active term has changed or half of the reservation is used up.
    fn is_short(&self, counted: &Counted) -> bool {
        let Reserved { term, records, .. } = counted.reserved;
        term != self.barrier.active_term() || self.barrier.sealed_by_active_term() + AHEAD / 2 > records
    }

    fn reserve(&self, counted: &mut Counted, needed: Option<u32>) -> anyhow::Result<()> {
        let term = self.barrier.active_term();
        let records = self.barrier.sealed_by_active_term().saturating_add(AHEAD);
        let reserved = Reserved { term, records, needed };
        let bytes = serde_json::to_vec(&reserved)?;
        match files::replace(&self.path, Access::Private, &bytes) {
            // Replacing the file needs free space, but the existing file already has a block allocated.
            Err(error) if files::is_out_of_space(&error) => overwrite(&self.path, &bytes).map_err(|_| error)?,
            replaced => replaced?,
        }
        counted.reserved = reserved;
        Ok(())
    }
}

/// Overwrites a file in place. The contents are smaller than a sector, so a crash leaves either the old or the new
/// version.
fn overwrite(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let file = OpenOptions::new().write(true).open(path)?;
    let length = usize::try_from(file.metadata()?.len()).unwrap_or(0).max(bytes.len());
    let mut padded = bytes.to_vec();
    padded.resize(length, b' ');
    file.write_all_at(&padded, 0)?;
    File::sync_all(&file)
}

fn read(path: &Path) -> Option<Reserved> {
    let is_small = std::fs::metadata(path).is_ok_and(|metadata| metadata.len() <= MAX_BYTES);
    is_small.then(|| serde_json::from_slice(&std::fs::read(path).ok()?).ok()).flatten()
}

#[cfg(test)]
mod tests {
    use key_service::Keyfile;
    use storage::SealedKind;
    use types::{ClusterId, Timestamp};

    use super::*;

    fn barrier() -> Arc<Barrier> {
        Arc::new(Barrier::ephemeral(ClusterId([7; 16])))
    }

    #[test]
    fn count_never_decreases_across_restarts() {
        let dir = tempfile::tempdir().unwrap();
        let (mut highest, mut sealed) = (0, 0);
        for _ in 0..4 {
            let barrier = barrier();
            let count = TermCount::resume(dir.path(), barrier.clone()).unwrap();
            assert!(barrier.sealed_by_active_term() >= highest + sealed, "less than was sealed");
            assert!(!count.is_short(&count.lock()));
            for _ in 0..10 {
                barrier.seal(SealedKind::LogPayload, b"", b"");
            }
            sealed += 10;
            highest = barrier.sealed_by_active_term();
        }
        assert!(highest <= 5 * AHEAD, "{highest}");
    }

    #[test]
    fn count_of_pending_term_is_preserved() {
        let dir = tempfile::tempdir().unwrap();
        let newer = "{\"term\":2,\"records\":5}";
        std::fs::write(path(dir.path()), newer).unwrap();
        let count = TermCount::resume(dir.path(), barrier()).unwrap();
        assert!(!count.has_taken_newer(&mut count.lock()));
        count.seals_checkpoint().unwrap();
        assert_eq!(std::fs::read_to_string(&count.path).unwrap(), newer);
    }

    #[test]
    fn unknown_term_is_assumed_partly_used() {
        let dir = tempfile::tempdir().unwrap();
        for text in ["", "{}", "{\"term\":0,\"records\":5}"] {
            std::fs::write(dir.path().join("term-count.json"), text).unwrap();
            let barrier = barrier();
            TermCount::resume(dir.path(), barrier.clone()).unwrap();
            assert_eq!(barrier.sealed_by_active_term(), AHEAD, "{text}");
        }
    }

    #[test]
    fn reservation_is_extended_before_exhaustion() {
        let dir = tempfile::tempdir().unwrap();
        let barrier = barrier();
        let count = TermCount::resume(dir.path(), barrier.clone()).unwrap();
        barrier.count_from(1, AHEAD / 2 + 1);
        assert!(count.is_short(&count.lock()));
        count.reserve(&mut count.lock(), None).unwrap();
        assert!(!count.is_short(&count.lock()));
        let reserved = read(&count.path).unwrap();
        assert_eq!(reserved.records, barrier.sealed_by_active_term() + AHEAD);
    }

    #[test]
    fn keyring_without_required_term_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let look = |newest_term| must_have_terms(dir.path(), Path::new("/d/keyring"), newest_term);
        look(1).unwrap();
        let write = |text: &str| std::fs::write(path(dir.path()), text).unwrap();
        write("{\"term\":3,\"records\":5}");
        let refused = look(2).unwrap_err().to_string();
        assert!(
            refused.contains("older than the data: /d/keyring lacks barrier term 3") && refused.contains("scp "),
            "{refused}"
        );
        look(3).unwrap();
        write("{\"term\":3,\"records\":5,\"needed\":2}");
        look(2).unwrap();
        assert!(look(1).is_err());
    }

    #[test]
    fn required_term_is_persisted_before_checkpoint() {
        let dir = tempfile::tempdir().unwrap();
        let keyfile = Keyfile::create(dir.path().join("keyfile")).unwrap();
        let now = Timestamp::from_millis(1);
        let (mut keyring, first) = Keyring::create(ClusterId([7; 16]), &[&keyfile], now).unwrap();
        let barrier = Arc::new(first.barrier);
        let count = TermCount::resume(dir.path(), barrier.clone()).unwrap();
        let look = |newest_term| must_have_terms(dir.path(), Path::new("/d/keyring"), newest_term);
        count.seals_checkpoint().unwrap();
        look(1).unwrap();
        barrier.adopt(&keyring.add_term(&first.root, now).unwrap());
        // The Raft log supplies the new term until a checkpoint replaces the log.
        look(1).unwrap();
        count.seals_checkpoint().unwrap();
        assert!(look(1).is_err());
        look(2).unwrap();
    }

    #[test]
    fn shorter_overwrite_remains_readable() {
        let dir = tempfile::tempdir().unwrap();
        let path = path(dir.path());
        std::fs::write(&path, "{\"term\":3,\"records\":500000,\"needed\":2}").unwrap();
        for records in [5, u64::MAX] {
            let reserved = Reserved { term: 3, records, needed: None };
            overwrite(&path, &serde_json::to_vec(&reserved).unwrap()).unwrap();
            assert_eq!(read(&path), Some(reserved));
        }
    }
}
