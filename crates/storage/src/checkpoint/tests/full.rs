//! Tests of when full checkpoints are written and what happens to the old files.

use super::*;
use crate::checkpoint::sled_store::Step;

fn holds(path: &Path, part: &[u8]) -> bool {
    fs::read_dir(path).unwrap().any(|entry| {
        let entry = entry.unwrap().path();
        if entry.is_dir() {
            holds(&entry, part)
        } else {
            fs::read(entry).unwrap().windows(part.len()).any(|it| it == part)
        }
    })
}

#[test]
fn superseded_entries_trigger_full_checkpoint() {
    let mut history = History::new(16);
    history.run(100);
    let fixture = SledFixture::with_checkpoint(&history);
    let (store, _) = fixture.open().unwrap();
    store.set_spare_entries(500);
    store.set_spare_bytes(u64::MAX);
    let mut wholes = 0;
    for _ in 0..40 {
        let previous = history.state.clone();
        let before = store.current();
        store.checkpoint(Some(&previous), &history.run(60), history.head()).unwrap();
        let after = store.current();
        let bound = (before.records * limits::CHECKPOINT_ENTRIES_PER_RECORD).max(500);
        let is_whole = after.base == after.checkpoint;
        assert_eq!(is_whole, before.packed > bound, "{before:?}");
        if is_whole {
            wholes += 1;
            assert_eq!(after.packed, after.records);
            assert!(after.packed < before.packed);
        }
        assert_no_stale_packs(&store);
    }
    assert!((2..20).contains(&wholes), "{wholes} whole ones");
    drop(store);
    assert!(fixture.open().unwrap().1.unwrap().state == history.state);
}

#[test]
fn checkpoint_count_triggers_full_checkpoint() {
    let mut history = History::new(17);
    history.run(10);
    let fixture = SledFixture::with_checkpoint(&history);
    let (store, _) = fixture.open().unwrap();
    make_full_checkpoint_due(&store, &mut history);
    let due = store.current();
    assert_eq!((due.base, due.checkpoint), (1, 1 + limits::INCREMENTAL_CHECKPOINTS));
    let previous = history.state.clone();
    store.checkpoint(Some(&previous), &history.run(1), history.head()).unwrap();
    assert_eq!(store.current().base, due.checkpoint + 1);
    assert_no_stale_packs(&store);
    drop(store);
    assert!(fixture.open().unwrap().1.unwrap().state == history.state);
}

#[test]
fn rewrite_erases_old_data() {
    let mut history = History::new(3);
    history.run(400);
    let fixture = SledFixture::with_checkpoint(&history);
    let (store, _) = fixture.open().unwrap();
    assert_eq!(store.retained_data(), RetainedData { oldest_term: 1, from: 0 });
    let (_, old) = store.raw().into_iter().find(|(key, _)| key != HEAD).unwrap();
    let old = &old[old.len() - 64..];
    drop(store);
    assert!(holds(&fixture.path(), old));

    for rewrites in 1..=2 {
        let (store, _) = fixture.open().unwrap();
        store.rewrite(&history.state, history.head()).unwrap();
        assert_eq!(engines(&fixture.path()), [format!("sled-{rewrites}")]);
        assert_eq!(store.retained_data().from, history.head().last.index);
        assert_no_stale_packs(&store);
        drop(store);
        assert!(!holds(&fixture.path(), old), "the old ciphertext is still present");
        let (store, loaded) = fixture.open().unwrap();
        assert!(loaded.unwrap().state == history.state);
        assert_eq!(store.retained_data().from, history.head().last.index);
        let previous = history.state.clone();
        store.checkpoint(Some(&previous), &history.run(50), history.head()).unwrap();
        drop(store);
        assert!(fixture.open().unwrap().1.unwrap().state == history.state);
    }
}

#[test]
fn full_checkpoint_deletes_old_files() {
    let (mut large, mut small) = (History::new(21), History::new(22));
    large.run(400);
    small.run(5);
    let fixture = SledFixture::with_checkpoint(&large);
    let (store, _) = fixture.open().unwrap();
    let before = fsync::disk_usage(&fixture.path()).unwrap();
    store.checkpoint(None, &small.state, small.head()).unwrap();
    assert_eq!(engines(&fixture.path()), ["sled-1"]);
    let after = fsync::disk_usage(&fixture.path()).unwrap();
    assert!(after < before, "{after} bytes after {before}");
    let previous = small.state.clone();
    store.checkpoint(Some(&previous), &small.run(20), small.head()).unwrap();
    drop(store);
    assert!(fixture.open().unwrap().1.unwrap().state == small.state);
}

/// An idle cluster may never take another checkpoint after the one that deleted its records.
#[test]
fn mostly_dead_files_are_compacted_immediately() {
    let (mut large, mut small) = (History::new(21), History::new(22));
    large.run(400);
    small.run(5);
    let fixture = SledFixture::with_checkpoint(&large);
    let (store, _) = fixture.open().unwrap();
    store.set_spare_bytes(u64::MAX);
    store.checkpoint(Some(&large.state), &small.state, small.head()).unwrap();
    assert_eq!(engines(&fixture.path()), ["sled"], "small files are not compacted");

    store.set_spare_bytes(0);
    let mut packs = 0;
    store.set_probe(Box::new(move |step| {
        packs += usize::from(step == Step::Packs);
        if packs == 2 { Err(StateStoreError::Failed) } else { Ok(()) }
    }));
    let previous = small.state.clone();
    store.checkpoint(Some(&previous), &small.run(1), small.head()).unwrap();
    assert_eq!(engines(&fixture.path()), ["sled"], "new files that fail leave the old ones in use");
    store.set_probe(Box::new(|_| Ok(())));
    let previous = small.state.clone();
    store.checkpoint(Some(&previous), &small.run(1), small.head()).unwrap();
    assert_eq!(engines(&fixture.path()), ["sled-1"]);
    assert_eq!(store.current().packed, store.current().records);
    drop(store);
    assert!(fixture.open().unwrap().1.unwrap().state == small.state);
}

#[test]
fn oldest_term_is_tracked_across_all_writes() {
    let directory = directory();
    let keyfile = key_service::Keyfile::create(directory.path().join("keyfile")).unwrap();
    let now = types::Timestamp::from_millis(1);
    let (mut keyring, unsealed) = key_service::Keyring::create(ClusterId([1; 16]), &[&keyfile], now).unwrap();
    let fixture = SledFixture { directory, barrier: Arc::new(unsealed.barrier) };
    let mut history = History::new(4);
    let (store, _) = fixture.open().unwrap();
    assert_eq!(store.retained_data().oldest_term, 1, "its head is sealed");
    store.checkpoint(None, &history.run(100), history.head()).unwrap();

    fixture.barrier.adopt(&keyring.add_term(&unsealed.root, now).unwrap());
    let previous = history.state.clone();
    store.checkpoint(Some(&previous), &history.run(10), history.head()).unwrap();
    assert_eq!(store.retained_data().oldest_term, 1, "the base is under the first term");
    drop(store);
    let (store, _) = fixture.open().unwrap();
    assert_eq!(store.retained_data().oldest_term, 1);
    store.rewrite(&history.state, history.head()).unwrap();
    assert_eq!(store.retained_data().oldest_term, 2);

    fixture.barrier.adopt(&keyring.add_term(&unsealed.root, now).unwrap());
    store.checkpoint(None, &history.run(10), history.head()).unwrap();
    assert_eq!(store.retained_data().oldest_term, 3, "a full checkpoint does not depend on earlier ones");
    drop(store);
    // The store must open without the terms that it reported as unused.
    fixture.barrier.retire_before(3);
    let (store, loaded) = fixture.open().unwrap();
    assert!(loaded.unwrap().state == history.state);
    assert_eq!(store.retained_data().oldest_term, 3);
}
