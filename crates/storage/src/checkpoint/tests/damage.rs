//! Corrupt files must be detected and reported, and never load as a different state.

use std::collections::BTreeMap;

use key_service::OpenError;
use state::{RecordKey, RecordKind};

use super::*;

impl SledFixture {
    /// Modifies the engine's entries, bypassing the store.
    fn tamper(&self, change: impl FnOnce(&BTreeMap<Vec<u8>, Vec<u8>>, &mut Tampering)) {
        let (store, _) = self.open().unwrap();
        let mut tampering = Tampering::default();
        change(&store.raw().into_iter().collect(), &mut tampering);
        store.apply_raw(tampering.0);
    }

    fn damage(&self) -> Damage {
        match self.open().unwrap_err() {
            StateStoreError::Damaged(damage) => damage,
            other => panic!("{other}"),
        }
    }
}

/// New values for engine keys. `None` deletes the key.
#[derive(Default)]
struct Tampering(Vec<(Vec<u8>, Option<Vec<u8>>)>);

impl Tampering {
    fn insert(&mut self, key: &[u8], value: Vec<u8>) {
        self.0.push((key.to_vec(), Some(value)));
    }

    fn remove(&mut self, key: &[u8]) {
        self.0.push((key.to_vec(), None));
    }
}

/// Returns a store whose newest checkpoint is a small incremental one, so that sled has an earlier one to fall back to.
fn store_with_two_checkpoints() -> (SledFixture, State) {
    let mut history = history();
    let fixture = SledFixture::with_checkpoint(&history);
    let (store, _) = fixture.open().unwrap();
    let previous = history.state.clone();
    store.checkpoint(Some(&previous), &history.run(5), history.head()).unwrap();
    (fixture, history.state)
}

#[test]
fn missing_head_is_detected() {
    let fixture = SledFixture::with_checkpoint(&history());
    fixture.tamper(|_, batch| batch.remove(HEAD));
    assert_eq!(fixture.damage(), Damage::NoHead);
}

#[test]
fn missing_engine_directory_is_detected() {
    let fixture = SledFixture::with_checkpoint(&history());
    fs::remove_dir_all(fixture.path().join("sled")).unwrap();
    assert_eq!(fixture.damage(), Damage::NoHead);
}

#[test]
fn missing_marker_is_detected() {
    let fixture = SledFixture::with_checkpoint(&history());
    fs::remove_file(marker::path(&fixture.path())).unwrap();
    assert_eq!(fixture.damage(), Damage::NoMarker);
}

#[test]
fn missing_pack_is_detected() {
    let fixture = SledFixture::with_checkpoint(&history());
    // The last pack holds proposal results, so the state would still load without it.
    fixture.tamper(|entries, tampering| tampering.remove(entries.keys().next_back().unwrap()));
    let damage = fixture.damage();
    assert!(matches!(damage, Damage::Count { what: "entries", expected, found } if expected > found), "{damage:?}");
}

#[test]
fn missing_incremental_checkpoint_is_detected() {
    let (fixture, _) = store_with_two_checkpoints();
    fixture.tamper(|entries, tampering| {
        for key in entries.keys().filter(|key| PackKey::decode(key).is_some_and(|pack| pack.checkpoint == 2)) {
            tampering.remove(key);
        }
    });
    assert!(matches!(fixture.damage(), Damage::Count { what: "entries", .. }));
}

#[test]
fn packs_cannot_be_swapped() {
    let fixture = SledFixture::with_checkpoint(&history());
    fixture.tamper(|entries, tampering| {
        let mut last = entries.iter().rev();
        let (one, other) = (last.next().unwrap(), last.next().unwrap());
        tampering.insert(one.0, other.1.clone());
        tampering.insert(other.0, one.1.clone());
    });
    assert!(matches!(fixture.damage(), Damage::OpenPack { source: OpenError::NotAuthentic, .. }));
}

#[test]
fn pack_under_another_key_is_rejected() {
    let (fixture, _) = store_with_two_checkpoints();
    for change in [
        |pack: PackKey| PackKey { checkpoint: 2, ..pack },
        |pack: PackKey| PackKey { first: RecordKey { id: 1, ..pack.first }, ..pack },
    ] {
        let copy = fixture.copy();
        copy.tamper(|entries, tampering| {
            let is_first = |pack: &PackKey| pack.checkpoint == 1 && pack.first.kind == RecordKind::Proposal;
            let (pack, value) =
                entries.iter().find_map(|(key, value)| Some((PackKey::decode(key).filter(is_first)?, value))).unwrap();
            tampering.remove(&pack.encode());
            tampering.insert(&change(pack).encode(), value.clone());
        });
        assert!(matches!(copy.damage(), Damage::OpenPack { source: OpenError::NotAuthentic, .. }));
    }
}

/// Checkpoint 2 is written twice on top of the same first checkpoint, and a pack from one attempt is mixed into the
/// other.
#[test]
fn pack_from_aborted_checkpoint_is_rejected() {
    let mut history = history();
    let fixture = SledFixture::with_checkpoint(&history);
    let other = fixture.copy();
    let previous = history.state.clone();
    history.run(1);
    for fixture in [&fixture, &other] {
        let (store, _) = fixture.open().unwrap();
        store.checkpoint(Some(&previous), &history.state, history.head()).unwrap();
    }
    let counters = PackKey { checkpoint: 2, first: RecordKey { kind: RecordKind::Counters, id: 0, part: 0 } }.encode();
    let raw: BTreeMap<_, _> = other.open().unwrap().0.raw().into_iter().collect();
    fixture.tamper(|entries, tampering| {
        assert_ne!(entries[counters.as_slice()], raw[counters.as_slice()]);
        tampering.insert(&counters, raw[counters.as_slice()].clone());
    });
    assert_eq!(fixture.damage(), Damage::PackDigestMismatch);
}

#[test]
fn older_head_is_rejected() {
    let mut history = history();
    let fixture = SledFixture::with_checkpoint(&history);
    let (store, _) = fixture.open().unwrap();
    let (_, old) = store.raw().into_iter().find(|(key, _)| key == HEAD).unwrap();
    let previous = history.state.clone();
    store.checkpoint(Some(&previous), &history.run(3), history.head()).unwrap();
    drop(store);
    fixture.tamper(|_, tampering| tampering.insert(HEAD, old));
    assert_eq!(fixture.damage(), Damage::RolledBack { taken: 2, found: 1 });
}

#[test]
fn count_mismatch_is_detected() {
    for (what, change) in
        [("records", (|head| head.records -= 1) as fn(&mut CheckpointHead)), ("entries", |head| head.packed += 1)]
    {
        let fixture = SledFixture::with_checkpoint(&history());
        let (store, _) = fixture.open().unwrap();
        store.rewrite_head(change);
        drop(store);
        assert!(matches!(fixture.damage(), Damage::Count { what: found, .. } if found == what), "{what}");
    }
}

#[test]
fn stray_key_is_detected() {
    for stray in [&b"stray"[..], b"a", b"i", b"p", b"p\0\0\0\0\0\0\0\x01", b"p\xff"] {
        let fixture = SledFixture::with_checkpoint(&history());
        fixture.tamper(|_, tampering| tampering.insert(stray, b"value".to_vec()));
        assert_eq!(fixture.damage(), Damage::StrayKey(stray.len()), "{stray:?}");
    }
}

#[test]
fn multi_chunk_load_reports_first_bad_pack() {
    let mut history = History::new(21);
    history.run(5_000);
    let fixture = SledFixture::with_checkpoint(&history);
    let (store, _) = fixture.open().unwrap();
    let bytes: usize = store.raw().iter().map(|(_, value)| value.len()).sum();
    assert!(bytes > 12 * load::CHUNK_BYTES, "{bytes}");
    drop(store);
    assert_eq!(fixture.open().unwrap().1.unwrap().state, history.state);

    let mut damaged = Vec::new();
    fixture.tamper(|entries, tampering| {
        for (key, value) in entries.iter().filter(|(key, _)| *key != HEAD).step_by(40).skip(1) {
            let mut value = value.clone();
            *value.last_mut().unwrap() ^= 1;
            tampering.insert(key, value);
            damaged.push(PackKey::decode(key).unwrap().first);
        }
    });
    assert!(damaged.len() > 1);
    let (checkpoint, first, source) = (1, damaged[0], OpenError::NotAuthentic);
    assert_eq!(fixture.damage(), Damage::OpenPack { checkpoint, first, source });
}

/// Opens a copy of `fixture` with one engine file modified, and asserts that it either fails or loads the same state.
///
/// The engine must not turn corruption into a different state or roll back silently.
fn expect_rejected_or_intact(
    fixture: &SledFixture,
    state: &State,
    file: &str,
    change: impl FnOnce(&mut Vec<u8>),
) -> bool {
    let copy = directory();
    copy_tree(&fixture.path(), copy.path());
    let path = copy.path().join("sled").join(file);
    let mut bytes = fs::read(&path).unwrap();
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
    match SledStateStore::open(copy.path(), fixture.barrier.clone()) {
        Ok((_, loaded)) => {
            assert!(loaded.expect("the checkpoint is gone").state == *state, "another state");
            false
        }
        Err(_) => true,
    }
}

fn engine_files(fixture: &SledFixture) -> Vec<(String, usize)> {
    let mut files = Vec::new();
    for entry in fs::read_dir(fixture.path().join("sled")).unwrap().map(Result::unwrap) {
        if entry.file_type().unwrap().is_file() {
            let bytes = fs::read(entry.path()).unwrap();
            let used = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
            files.push((entry.file_name().into_string().unwrap(), used));
        }
    }
    files
}

#[test]
fn bit_flips_never_load_wrong_state() {
    let (fixture, state) = store_with_two_checkpoints();
    for (file, used) in engine_files(&fixture) {
        let flips = 24;
        let flip = |step: usize| move |bytes: &mut Vec<u8>| bytes[used * step / flips] ^= 1 << (step % 8);
        let rejected =
            (0..flips).filter(|step| expect_rejected_or_intact(&fixture, &state, &file, flip(*step))).count();
        assert!(rejected > 0 || file != "db", "no bit flip had any effect");
    }
}

#[test]
fn truncated_files_never_load_wrong_state() {
    let (fixture, state) = store_with_two_checkpoints();
    for (file, used) in engine_files(&fixture) {
        for step in 0..12 {
            expect_rejected_or_intact(&fixture, &state, &file, |bytes| bytes.truncate(used * step / 12));
        }
    }
}
