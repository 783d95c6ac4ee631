//! Packs are compressed only at a cluster version whose releases can all read them.

use state::{Command, SetLevel};

use super::*;
use crate::codec::decode_pack;

/// Counts the packs that release 0.7.0 cannot decode.
fn compressed_packs(fixture: &SledFixture, engine: &str) -> usize {
    let mut count = 0;
    for (key, sealed) in fixture.entries_in(engine) {
        let Some(PackKey { first, .. }) = PackKey::decode(&key) else { continue };
        let opened = fixture.barrier.open(SealedKind::StateRecord, &key, &sealed).unwrap();
        count += usize::from(decode_pack(first.kind, opened.to_vec().into()).is_err());
    }
    count
}

#[test]
fn downgrade_leaves_plain_packs_in_every_copy() {
    let mut history = history_at(Level(8));
    let fixture = SledFixture::with_checkpoint(&history);
    assert!(compressed_packs(&fixture, "sled-1") > 0);

    history.apply(Command::SetLevel(SetLevel { from: Level(8), to: Level(7), held: true }));
    assert_eq!(history.state.level(), Level(7));
    let (store, _) = fixture.open().unwrap();
    store.keep_second_copy(true).unwrap();
    store.checkpoint(&history.state, history.head()).unwrap();
    drop(store);

    for engine in ["sled-2", "sled-mirror/sled-2"] {
        assert_eq!(compressed_packs(&fixture, engine), 0, "{engine}");
    }
    fixture.assert_holds(&history);
}

#[test]
fn uncompressed_size_survives_a_restart() {
    let history = history_at(Level(8));
    let fixture = SledFixture::new();
    let (store, _) = fixture.open().unwrap();
    store.checkpoint(&history.state, history.head()).unwrap();
    let size = store.checkpoint_bytes();
    drop(store);

    assert!(size > SledStateStore::space_to_open(&fixture.path()).unwrap());
    assert_eq!(SledStateStore::uncompressed_bytes(&fixture.path()).unwrap(), size);
    assert_eq!(fixture.open().unwrap().0.checkpoint_bytes(), size);
}
