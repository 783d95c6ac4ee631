//! Closing the engine to free its memory, and reopening it.

use super::*;
use crate::checkpoint::engine::MemoryLimits;

/// A store that closes its engine as often as possible.
struct EagerlyClosed(SledFixture);

impl StateStoreFixture for EagerlyClosed {
    type Store = SledStateStore;

    fn open(&self) -> Result<(SledStateStore, Option<LoadedCheckpoint>), StateStoreError> {
        let limits = MemoryLimits { idle_bytes: 0, active_bytes: 32 << 10 };
        let opened = SledStateStore::open_with(&self.0.path(), self.0.barrier.clone(), limits)?;
        opened.0.set_batch_bytes(32 << 10);
        Ok(opened)
    }
}

#[test]
fn eagerly_closed_store_conforms() {
    conformance::check_all(|| EagerlyClosed(SledFixture::new()));
}

#[test]
fn engine_does_not_retain_a_large_checkpoint() {
    let mut history = History::new(21);
    history.run(5_000);
    let fixture = SledFixture::new();
    let (store, _) = fixture.open().unwrap();
    store.checkpoint(None, &history.state, history.head()).unwrap();
    assert!(!store.is_engine_open(), "after a checkpoint");
    store.rewrite(&history.state, history.head()).unwrap();
    assert!(!store.is_engine_open(), "after a rewrite");
    drop(store);

    let (store, loaded) = fixture.open().unwrap();
    assert!(!store.is_engine_open(), "after loading");
    store.checkpoint(Some(&loaded.unwrap().state), &history.run(5), history.head()).unwrap();
    assert!(store.current().base < store.current().checkpoint, "the checkpoint is incremental");
    assert_eq!(store.record_count(), history.state.records().count() as u64);
    drop(store);
    assert!(fixture.open().unwrap().1.unwrap().state == history.state);
}

/// The file that sled leaves behind if it is interrupted while opening. It sorts after every finished snapshot.
const UNFINISHED_SNAPSHOT: &str = "sled/snap.7FFFFFFFFFFFFFFF.generating";
/// An empty file, and a partial one that fails sled's checksum.
const UNFINISHED_CONTENTS: [&[u8]; 2] = [&[], &[1; 40]];

#[test]
fn unfinished_snapshot_is_discarded_at_open() {
    let history = history();
    for contents in UNFINISHED_CONTENTS {
        let fixture = SledFixture::with_checkpoint(&history);
        let unfinished = fixture.path().join(UNFINISHED_SNAPSHOT);
        fs::write(&unfinished, contents).unwrap();
        assert!(fixture.open().unwrap().1.unwrap().state == history.state);
        assert!(!unfinished.exists());
    }
}

#[test]
fn unfinished_snapshot_is_discarded_at_reopen() {
    for contents in UNFINISHED_CONTENTS {
        let (fixture, mut history) = (EagerlyClosed(SledFixture::new()), history());
        let (store, _) = fixture.open().unwrap();
        store.set_spare_bytes(u64::MAX);
        store.checkpoint(None, &history.state, history.head()).unwrap();
        assert!(!store.is_engine_open());
        fs::write(fixture.0.path().join(UNFINISHED_SNAPSHOT), contents).unwrap();
        let previous = history.state.clone();
        store.checkpoint(Some(&previous), &history.run(5), history.head()).unwrap();
        assert_eq!(engines(&fixture.0.path()), ["sled"], "the files were replaced as if they were damaged");
        drop(store);
        assert!(fixture.open().unwrap().1.unwrap().state == history.state);
    }
}

#[test]
fn files_damaged_while_closed_are_replaced() {
    let damages: [fn(&Path); 3] = [
        |engine| fs::write(engine.join("db"), []).unwrap(),
        |engine| fs::write(engine.join("conf"), "this is not a configuration").unwrap(),
        |engine| fs::remove_dir_all(engine).unwrap(),
    ];
    for damage in damages {
        let (fixture, mut history) = (EagerlyClosed(SledFixture::new()), history());
        let (store, _) = fixture.open().unwrap();
        store.checkpoint(None, &history.state, history.head()).unwrap();
        damage(&fixture.0.path().join("sled"));
        let previous = history.state.clone();
        store.checkpoint(Some(&previous), &history.run(20), history.head()).unwrap();
        assert_eq!(engines(&fixture.0.path()), ["sled-1"]);
        drop(store);
        assert!(fixture.open().unwrap().1.unwrap().state == history.state);
    }
}
