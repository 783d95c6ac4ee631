//! Persists the number of encryptions under the active barrier key term, and the term that is required to read the
//! data.
//!
//! The encryption barrier keeps its count in memory. A higher count is persisted before the barrier reaches it, and a
//! restart resumes from that count. A node therefore never undercounts, and a restart overcounts by at most
//! [`RESERVATION_SIZE`]. If a term has no persisted count, it became active no more than [`CHECK_INTERVAL`] before the
//! process last exited.
//!
//! The file also stores the newest term under which the last checkpoint is encrypted. Startup compares the keyring with
//! this term before decrypting or modifying anything, so that an outdated keyring is not mistaken for corruption. The
//! keyring only needs the terms up to that one, because the Raft log supplies the newer ones. The term is persisted
//! before a checkpoint is encrypted under it.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use consensus::Replica;
use files::Access;
use key_service::{Barrier, Keyring};
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// Number of encryptions that are reserved in advance.
const RESERVATION_SIZE: u64 = 1 << 22;
/// Interval between checks of the count. Far fewer than [`RESERVATION_SIZE`] records are encrypted in that time.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The size limit of the file. A larger file is ignored.
const MAX_BYTES: u64 = 4 << 10;

/// The contents of `term-count.json`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Reservation {
    term: u32,
    records: u64,
    /// The newest term under which the last checkpoint is encrypted. The keyring needs only the terms up to this one,
    /// because later terms come from the Raft log. Absent in files written by older releases, where it defaults to
    /// `term`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    needed: Option<u32>,
}

/// A [`Reservation`] as it is stored. A damaged digit could otherwise make a valid keyring seem outdated.
#[derive(Serialize, Deserialize)]
struct ReservationFile {
    #[serde(flatten)]
    reservation: Reservation,
    /// Absent in files written by older releases.
    checksum: Option<String>,
}

impl Reservation {
    fn checksum(self) -> String {
        let fields = [self.term.into(), self.records, self.needed.map_or(u64::MAX, u64::from)];
        hex::encode(&Sha256::digest(fields.map(u64::to_le_bytes).concat())[..8])
    }
}

/// Keeps the persisted encryption count ahead of the encryption barrier's in-memory count.
pub(crate) struct TermCount {
    path: PathBuf,
    barrier: Arc<Barrier>,
    /// Locked while the file is replaced.
    counted: Mutex<PersistedCounts>,
}

/// In-memory copy of the persisted counts.
struct PersistedCounts {
    reserved: Reservation,
    /// The persisted count of a term that is not yet in the keyring but will be supplied by the Raft log.
    newer: Option<Reservation>,
}

fn path(data_dir: &Path) -> PathBuf {
    data_dir.join("term-count.json")
}

/// Checks that the keyring has the terms under which the data is encrypted. Reads one file and modifies nothing.
///
/// # Errors
/// Fails if the keyring is outdated. The error names the file to copy.
pub(crate) fn ensure_required_terms(data_dir: &Path, keyring: &Path, newest_term: u32) -> anyhow::Result<()> {
    let needed = read(&path(data_dir)).map_or(0, |reserved| reserved.needed.unwrap_or(reserved.term));
    anyhow::ensure!(needed <= newest_term, older_keyring(keyring, needed));
    Ok(())
}

/// Removes the count file left by a previous node.
pub(crate) fn remove_count_file(data_dir: &Path) -> anyhow::Result<()> {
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
        let term = barrier.active_term();
        let before = read(&path);
        let counted = before.filter(|reserved| reserved.term == term);
        barrier.add_sealed_count(term, counted.map_or(RESERVATION_SIZE, |reserved| reserved.records));
        let needed = before.map(|reserved| reserved.needed.unwrap_or(reserved.term));
        let newer = before.filter(|reserved| reserved.term > term);
        let counted = PersistedCounts { reserved: Reservation { term, records: 0, needed }, newer };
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

    fn lock(&self) -> MutexGuard<'_, PersistedCounts> {
        self.counted.lock()
    }

    /// Runs forever, keeping the persisted count ahead of the in-memory count and the required term up to date with
    /// checkpoints.
    pub(crate) async fn run(self: Arc<Self>, replica: Replica) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let count = self.clone();
            let replica = replica.clone();
            let Ok(written) = tasks::blocking(move || count.persist_if_needed(&replica)).await else {
                return;
            };
            if let Err(error) = written {
                tracing::warn!(
                    error = format!("{error:#}"),
                    "cannot persist the encryption count of the barrier key term"
                );
            }
        }
    }

    fn persist_if_needed(&self, replica: &Replica) -> anyhow::Result<()> {
        let mut counted = self.lock();
        if !self.try_resume_newer_term(&mut counted) {
            return Ok(());
        }
        let needed = self.required_term(&counted, replica);
        if !self.needs_reservation(&counted) && needed == counted.reserved.needed {
            return Ok(());
        }
        self.reserve(&mut counted, needed)
    }

    /// Durably records that a checkpoint may require the active term, unless that is already recorded.
    pub(crate) fn before_checkpoint(&self) -> anyhow::Result<()> {
        let mut counted = self.lock();
        let active = Some(self.barrier.active_term());
        if !self.try_resume_newer_term(&mut counted) || counted.reserved.needed >= active {
            return Ok(());
        }
        self.reserve(&mut counted, active)
    }

    /// Resumes the persisted count of a newer term once that term is active. Returns false while it is not yet active.
    fn try_resume_newer_term(&self, counted: &mut PersistedCounts) -> bool {
        let active = self.barrier.active_term();
        if counted.newer.is_some_and(|newer| newer.term > active) {
            return false;
        }
        if let Some(newer) = counted.newer.take() {
            self.barrier.add_sealed_count(newer.term, newer.records);
        }
        true
    }

    /// Returns the term that the last checkpoint requires: the newest term of the replicated keyring, once the
    /// checkpoint includes that keyring.
    fn required_term(&self, counted: &PersistedCounts, replica: &Replica) -> Option<u32> {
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
    fn needs_reservation(&self, counted: &PersistedCounts) -> bool {
        let Reservation { term, records, .. } = counted.reserved;
        term != self.barrier.active_term() || self.barrier.sealed_by_active_term() + RESERVATION_SIZE / 2 > records
    }

    fn reserve(&self, counted: &mut PersistedCounts, needed: Option<u32>) -> anyhow::Result<()> {
        let term = self.barrier.active_term();
        let records = self.barrier.sealed_by_active_term().saturating_add(RESERVATION_SIZE);
        let reserved = Reservation { term, records, needed };
        let bytes =
            serde_json::to_vec(&ReservationFile { reservation: reserved, checksum: Some(reserved.checksum()) })?;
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

fn read(path: &Path) -> Option<Reservation> {
    let is_small = std::fs::metadata(path).is_ok_and(|metadata| metadata.len() <= MAX_BYTES);
    let bytes = is_small.then(|| std::fs::read(path).ok())??;
    let ReservationFile { reservation, checksum } = serde_json::from_slice(&bytes).ok()?;
    checksum.is_none_or(|checksum| checksum == reservation.checksum()).then_some(reservation)
}

/// Returns the message for a keyring that lacks a barrier key term needed to decrypt the data.
pub(crate) fn older_keyring(keyring: &Path, needed: u32) -> String {
    let keyring = keyring.display();
    format!(
        "this keyring is older than the data: {keyring} lacks barrier key term {needed}. The data is intact. Copy \
         `keyring` from another node with `scp NODE:{keyring} {keyring}`, then start this node again"
    )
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
        let mut highest = 0;
        let mut sealed = 0;
        for _ in 0..4 {
            let barrier = barrier();
            let count = TermCount::resume(dir.path(), barrier.clone()).unwrap();
            assert!(barrier.sealed_by_active_term() >= highest + sealed, "the count must not be too low");
            assert!(!count.needs_reservation(&count.lock()));
            for _ in 0..10 {
                barrier.seal(SealedKind::LogPayload, b"", b"");
            }
            sealed += 10;
            highest = barrier.sealed_by_active_term();
        }
        assert!(highest <= 5 * RESERVATION_SIZE, "{highest}");
    }

    #[test]
    fn count_of_pending_term_is_preserved() {
        let dir = tempfile::tempdir().unwrap();
        let newer = "{\"term\":2,\"records\":5}";
        std::fs::write(path(dir.path()), newer).unwrap();
        let count = TermCount::resume(dir.path(), barrier()).unwrap();
        assert!(!count.try_resume_newer_term(&mut count.lock()));
        count.before_checkpoint().unwrap();
        assert_eq!(std::fs::read_to_string(&count.path).unwrap(), newer);
    }

    #[test]
    fn unknown_term_is_assumed_partly_used() {
        let dir = tempfile::tempdir().unwrap();
        for text in ["", "{}", "{\"term\":0,\"records\":5}"] {
            std::fs::write(dir.path().join("term-count.json"), text).unwrap();
            let barrier = barrier();
            TermCount::resume(dir.path(), barrier.clone()).unwrap();
            assert_eq!(barrier.sealed_by_active_term(), RESERVATION_SIZE, "{text}");
        }
    }

    #[test]
    fn reservation_is_extended_before_exhaustion() {
        let dir = tempfile::tempdir().unwrap();
        let barrier = barrier();
        let count = TermCount::resume(dir.path(), barrier.clone()).unwrap();
        barrier.add_sealed_count(1, RESERVATION_SIZE / 2 + 1);
        assert!(count.needs_reservation(&count.lock()));
        count.reserve(&mut count.lock(), None).unwrap();
        assert!(!count.needs_reservation(&count.lock()));
        let reserved = read(&count.path).unwrap();
        assert_eq!(reserved.records, barrier.sealed_by_active_term() + RESERVATION_SIZE);
    }

    #[test]
    fn keyring_without_required_term_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let look = |newest_term| ensure_required_terms(dir.path(), Path::new("/d/keyring"), newest_term);
        look(1).unwrap();
        let write = |text: &str| std::fs::write(path(dir.path()), text).unwrap();
        write("{\"term\":3,\"records\":5}");
        let rejected = look(2).unwrap_err().to_string();
        assert!(
            rejected.contains("older than the data: /d/keyring lacks barrier key term 3") && rejected.contains("scp "),
            "{rejected}"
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
        let look = |newest_term| ensure_required_terms(dir.path(), Path::new("/d/keyring"), newest_term);
        count.before_checkpoint().unwrap();
        look(1).unwrap();
        barrier.adopt(&keyring.add_term(&first.root, now).unwrap());
        // The Raft log supplies the new term until a checkpoint replaces the log.
        look(1).unwrap();
        count.before_checkpoint().unwrap();
        assert!(look(1).is_err());
        look(2).unwrap();
    }

    #[test]
    fn shorter_overwrite_remains_readable() {
        let dir = tempfile::tempdir().unwrap();
        let path = path(dir.path());
        std::fs::write(&path, "{\"term\":3,\"records\":500000,\"needed\":2}").unwrap();
        for records in [5, u64::MAX] {
            let reserved = Reservation { term: 3, records, needed: None };
            overwrite(&path, &serde_json::to_vec(&reserved).unwrap()).unwrap();
            assert_eq!(read(&path), Some(reserved));
        }
    }
}
