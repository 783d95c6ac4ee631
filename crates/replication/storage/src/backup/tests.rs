use std::fs;
use std::ops::ControlFlow;
use std::sync::Arc;

use key_service::{Barrier, Keyfile, Keyring, ProviderName, Unsealed};
use state::RecordKind;
use tempfile::TempDir;
use types::{ClusterId, Timestamp};

use super::*;
use crate::checkpoint::conformance::History;

const AT: Timestamp = Timestamp::from_millis(1_700_000_000_000);

/// A cluster with one keyfile.
struct Cluster {
    directory: TempDir,
    keyfile: Keyfile,
    keyring: Keyring,
    unsealed: Unsealed,
    history: History,
}

impl Cluster {
    fn new(commands: usize) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let keyfile = Keyfile::create(directory.path().join("keyfile")).unwrap();
        let (keyring, unsealed) = Keyring::create(ClusterId([1; 16]), &[&keyfile], AT).unwrap();
        let mut history = History::new(1);
        history.run(commands);
        Self { directory, keyfile, keyring, unsealed, history }
    }

    fn writer(&self) -> BackupWriter {
        let keyring = self.keyring.clone();
        let history = &self.history;
        BackupWriter::begin(&self.unsealed.barrier, keyring, history.head(), &history.state, None, AT, None).unwrap()
    }

    /// Applies the given number of additional commands and takes an incremental backup.
    fn increment(&mut self, since: &FullBackup, commands: usize) -> Vec<u8> {
        self.history.run(commands);
        let keyring = self.keyring.clone();
        let head = self.history.head();
        let state = &self.history.state;
        BackupWriter::begin(&self.unsealed.barrier, keyring, head, state, Some(since), AT, None)
            .unwrap()
            .flatten()
            .collect()
    }

    fn as_full(&self) -> FullBackup {
        FullBackup { index: self.history.head().last.index, state: self.history.state.clone() }
    }

    fn backup(&self) -> Vec<u8> {
        self.writer().collect::<Vec<_>>().concat()
    }

    /// Returns a barrier that was unsealed using only the backup file and the keyfile.
    fn opened(&self, backup: &[u8]) -> Arc<Barrier> {
        let reader = BackupReader::begin(backup).unwrap();
        Arc::new(reader.header().keyring.unseal(&[&self.keyfile]).unwrap().barrier)
    }
}

fn check(backup: &[u8], barrier: &Arc<Barrier>) -> Result<CheckedBackup, BackupError> {
    BackupReader::begin(backup)?.check(barrier)
}

fn finish(backup: &[u8]) -> Result<BackupChecksum, BackupError> {
    BackupReader::begin(backup)?.finish()
}

#[test]
fn backup_and_keyfile_restore_state() {
    for commands in [1, 1_500] {
        let cluster = Cluster::new(commands);
        let mut writer = cluster.writer();
        let backup = writer.by_ref().collect::<Vec<_>>().concat();
        let barrier = cluster.opened(&backup);
        let checked = check(&backup, &barrier).unwrap();
        assert_eq!((Some(checked.sum), checked.sum.bytes), (writer.written(), backup.len() as u64));
        assert_eq!(checked.sum, finish(&backup).unwrap());
        assert_eq!(checked.content.digest, crate::digest(&cluster.history.state));
        let secrets = cluster.history.state.secret_count() as u64;
        assert_eq!(checked.content.count(RecordKind::Secret), secrets);
        let received = BackupReader::begin(&backup[..]).unwrap().load_state(&barrier).unwrap();
        assert!(received.state == cluster.history.state && received.head == cluster.history.head());
    }
}

fn both<'a>(increment: &'a [u8], full: &'a [u8]) -> Result<BackupReader<&'a [u8]>, BackupError> {
    BackupReader::begin(increment)?.with_full(BackupReader::begin(full)?)
}

#[test]
fn incremental_plus_full_backup_restores_state() {
    let mut cluster = Cluster::new(600);
    let full = cluster.backup();
    let since = cluster.as_full();
    let barrier = cluster.opened(&full);
    assert!(cluster.increment(&since, 1).len() < full.len() / 10);
    for commands in [0, 10, 300, 600] {
        let increment = cluster.increment(&since, commands);
        let received = both(&increment, &full).unwrap().load_state(&barrier).unwrap();
        assert!(received.state == cluster.history.state && received.head == cluster.history.head(), "{commands}");
        assert_eq!(check(&increment, &barrier).unwrap().sum, both(&increment, &full).unwrap().finish().unwrap());
    }
    let changes = since.changes_until(&cluster.history.state);
    assert!(changes.values().any(Option::is_none), "the history has removed no record");
}

#[test]
fn incremental_backup_requires_its_full_backup() {
    let mut cluster = Cluster::new(100);
    let full = cluster.backup();
    let since = cluster.as_full();
    let increment = cluster.increment(&since, 20);
    let barrier = cluster.opened(&full);
    let needs_full = |error| matches!(error, BackupError::NeedsFull(index) if index == since.index);
    assert!(needs_full(BackupReader::begin(&increment[..]).unwrap().load_state(&barrier).unwrap_err()));
    assert!(needs_full(both(&increment, &cluster.backup()).unwrap_err()));
    assert!(needs_full(both(&increment, &increment).unwrap_err()));
    assert!(matches!(both(&full, &full), Err(BackupError::NotIncremental)));
    let cut = &full[..full.len() - 1];
    assert!(matches!(both(&increment, cut).unwrap().load_state(&barrier), Err(BackupError::Truncated(_))));
    assert!(matches!(both(&increment, cut).unwrap().finish(), Err(BackupError::Truncated(_))));

    // An attacker cannot pass it off as a full backup.
    let reader = BackupReader::begin(&increment[..]).unwrap();
    let as_full = BackupHeader { since: None, ..reader.header().clone() };
    assert!(matches!(as_full.verify_proof(&barrier, &reader.proof), Err(BackupError::Proof(_))));
}

#[test]
fn visit_stops_when_callback_breaks() {
    let cluster = Cluster::new(1_500);
    let backup = cluster.backup();
    let barrier = cluster.opened(&backup);
    let first = cluster.history.state.records().find(|(key, _)| key.kind == RecordKind::Secret).unwrap();
    let mut found = None;
    let visited = BackupReader::begin(&backup[..]).unwrap().visit(&barrier, |key, record| {
        if key.kind < RecordKind::Secret {
            return ControlFlow::Continue(());
        }
        found = Some((key, record));
        ControlFlow::Break(())
    });
    assert_eq!(visited.unwrap(), None);
    assert!(found == Some(first));
}

#[test]
fn corruption_is_detected_without_key() {
    let backup = Cluster::new(1).backup();
    finish(&backup).unwrap();
    for length in 0..backup.len() {
        match finish(&backup[..length]).unwrap_err() {
            BackupError::Truncated(reported) => assert_eq!(reported, length as u64),
            error => assert!(matches!(error, BackupError::NotABackup) && length < MAGIC.len(), "{length}: {error}"),
        }
    }
    finish(&[&backup[..], b"\0"].concat()).unwrap_err();
    for bit in 0..backup.len() * 8 {
        let mut changed = backup.clone();
        changed[bit / 8] ^= 1 << (bit % 8);
        assert!(finish(&changed).is_err(), "bit {bit}");
    }
}

/// Appends a trailer with a recomputed length and hash, as an attacker would.
fn with_new_trailer(content: &[u8]) -> Vec<u8> {
    let mut tally = RunningChecksum::default();
    tally.add(content);
    [content, &tally.trailer()].concat()
}

#[test]
fn forged_header_is_rejected() {
    let cluster = Cluster::new(1);
    let backup = cluster.backup();
    let barrier = cluster.opened(&backup);
    let content = &backup[..backup.len() - BACKUP_TRAILER_BYTES];
    check(&with_new_trailer(content), &barrier).unwrap();

    let reader = BackupReader::begin(content).unwrap();
    let preamble = reader.preamble();
    let header = reader.header().clone();
    assert!(content.starts_with(&preamble));
    let later = BackupHeader { at: AT.next(), ..header.clone() };
    let other = BackupHeader { cluster_epoch: ClusterEpoch { epoch: 2, ..header.cluster_epoch }, ..header };
    for forged in [later, other] {
        let forged = RunningChecksum::default().preamble(&forged, &reader.proof);
        let forged = with_new_trailer(&[&forged, &content[preamble.len()..]].concat());
        finish(&forged).unwrap();
        assert!(matches!(check(&forged, &barrier), Err(BackupError::Proof(_))));
    }
}

#[test]
fn chunks_from_another_backup_are_rejected() {
    let cluster = Cluster::new(50);
    let one = cluster.backup();
    let other = cluster.backup();
    let preamble = BackupReader::begin(&one[..]).unwrap().preamble().len();
    let mixed = with_new_trailer(&[&one[..preamble], &other[preamble..other.len() - BACKUP_TRAILER_BYTES]].concat());
    finish(&mixed).unwrap();
    let rejected = check(&mixed, &cluster.opened(&one)).unwrap_err();
    assert!(matches!(rejected, BackupError::Content(crate::SnapshotError::WrongSnapshot)), "{rejected}");
}

#[test]
fn backup_ignores_term_added_midway() {
    let mut cluster = Cluster::new(1_500);
    let mut writer = cluster.writer();
    let mut backup = writer.next().unwrap();
    let newer = cluster.keyring.add_term(&cluster.unsealed.root, AT).unwrap();
    cluster.unsealed.barrier.adopt(&newer);
    assert_eq!(cluster.unsealed.barrier.active_term(), 2);
    backup.extend(writer.flatten());
    check(&backup, &cluster.opened(&backup)).unwrap();
}

#[test]
fn rewrap_requires_keyring_with_all_terms() {
    let mut cluster = Cluster::new(50);
    let backup = cluster.backup();
    let rewrapped = |keyring: &Keyring| {
        let mut rewrapped = BackupReader::begin(&backup[..]).unwrap().rewrapped(keyring.clone())?;
        let created = rewrapped.by_ref().collect::<Result<Vec<_>, _>>()?.concat();
        assert_eq!(rewrapped.written(), Some(finish(&created)?));
        Ok::<_, BackupError>(created)
    };
    let keyfile = Keyfile::create(cluster.directory.path().join("new")).unwrap();
    let old = ProviderName::of(&cluster.keyfile);
    cluster.keyring.add_term(&cluster.unsealed.root, AT).unwrap();
    cluster.keyring.add_provider(&cluster.unsealed.root, &keyfile, AT).unwrap();
    cluster.keyring.remove_provider(&old).unwrap();
    let created = rewrapped(&cluster.keyring).unwrap();
    let reader = BackupReader::begin(&created[..]).unwrap();
    assert!(reader.header().keyring.unseal(&[&cluster.keyfile]).is_err());
    let barrier = Arc::new(reader.header().keyring.unseal(&[&keyfile]).unwrap().barrier);
    reader.ensure_sealed_by(&barrier).unwrap();
    check(&created, &barrier).unwrap();

    cluster.keyring.retire_terms_before(2);
    assert!(matches!(rewrapped(&cluster.keyring), Err(BackupError::Retired(1))));
    let (other, _) = Keyring::create(ClusterId([2; 16]), &[&keyfile], AT).unwrap();
    assert!(matches!(rewrapped(&other), Err(BackupError::KeyringMismatch)));
}

#[test]
fn trailer_reveals_incomplete_file() {
    let backup = Cluster::new(1).backup();
    let ends = |bytes: &[u8]| has_backup_trailer(bytes.len() as u64, bytes.last_chunk().unwrap());
    assert!(ends(&backup));
    assert!(!ends(&backup[..backup.len() - 1]));
    assert!(!ends(&backup[..backup.len() - BACKUP_TRAILER_BYTES]));
    assert!(!ends(&[&b"more"[..], &backup].concat()));
}

#[test]
fn wrong_magic_and_newer_version_are_reported() {
    let backup = Cluster::new(1).backup();
    assert!(matches!(finish(b""), Err(BackupError::NotABackup)));
    assert!(matches!(finish(b"CKEYRING..."), Err(BackupError::NotABackup)));
    let mut later = backup.clone();
    later[9] = 2;
    assert!(matches!(finish(&later), Err(BackupError::UnknownVersion(2))));

    let header = BackupReader::begin(&backup[..]).unwrap().header().clone();
    let above = BackupHeader { level: Level::NEWEST.next(), ..header };
    let rejected = finish(&RunningChecksum::default().preamble(&above, b"proof")).unwrap_err();
    assert!(rejected.to_string().starts_with("this data has cluster version "), "{rejected}");
}

#[test]
fn backup_leaks_no_names_or_keys() {
    let cluster = Cluster::new(200);
    let backup = cluster.backup();
    let keyfile = fs::read(cluster.keyfile.path()).unwrap();
    let key = hex::decode(keyfile.trim_ascii()).unwrap();
    for canary in [&b"canary"[..], b"CANARY", b"us-east-1", keyfile.trim_ascii(), &key[..]] {
        assert!(!backup.windows(canary.len()).any(|window| window == canary));
    }
}
