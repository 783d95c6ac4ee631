//! Either copy of a mirrored store can be lost.

use super::*;

const FILES: [&str; 4] = ["marker", "sled/db", "sled-mirror/marker", "sled-mirror/sled/db"];

struct Mirrored(SledFixture);

impl StateStoreFixture for Mirrored {
    type Store = MirroredStateStore;

    fn open(&self) -> Result<(MirroredStateStore, Option<LoadedCheckpoint>), StateStoreError> {
        MirroredStateStore::open(&self.0.path(), &self.0.barrier)
    }
}

impl Mirrored {
    /// Creates a store with a full and an incremental checkpoint.
    fn new() -> (Self, History) {
        let (fixture, mut history) = (Self(SledFixture::new()), history());
        let ((store, _), previous) = (fixture.open().unwrap(), history.state.clone());
        store.checkpoint(None, &previous, history.head()).unwrap();
        store.checkpoint(Some(&previous), &history.run(5), history.head()).unwrap();
        (fixture, history)
    }

    fn destroy(&self, file: &str) {
        let path = self.0.path().join(file);
        fs::remove_file(&path).unwrap();
        fs::write(path, []).unwrap();
    }

    fn assert_holds(&self, history: &History) {
        assert!(self.open().unwrap().1.unwrap().state == history.state);
    }
}

#[test]
fn mirrored_store_conforms() {
    conformance::check_all(|| Mirrored(SledFixture::new()));
}

#[test]
fn one_damaged_copy_loses_nothing() {
    for file in FILES {
        let (fixture, history) = Mirrored::new();
        fixture.destroy(file);
        fixture.assert_holds(&history);
    }
}

#[test]
fn damage_is_found_and_erased_while_open() {
    for file in FILES {
        let (fixture, history) = Mirrored::new();
        let (store, _) = fixture.open().unwrap();
        assert!(store.find_damage().unwrap().is_none());
        fixture.destroy(file);
        assert!(store.find_damage().unwrap().is_some(), "{file}");
        store.rewrite(&history.state, history.head()).unwrap();
        assert!(store.find_damage().unwrap().is_none());
        assert_eq!(engines(&fixture.0.path()), ["sled-1", "sled-mirror"]);
        assert_eq!(engines(&fixture.0.path().join("sled-mirror")), ["sled-1"]);
    }
}

#[test]
fn failed_checkpoint_can_be_retried() {
    for obstacle in ["probe", "marker.tmp", "sled-mirror/marker.tmp"] {
        let (fixture, mut history) = Mirrored::new();
        let ((store, _), previous) = (fixture.open().unwrap(), history.state.clone());
        let obstacle = fixture.0.path().join(obstacle);
        fs::create_dir(&obstacle).unwrap();
        store.checkpoint(Some(&previous), &history.run(5), history.head()).unwrap_err();
        fs::remove_dir(&obstacle).unwrap();
        store.checkpoint(Some(&previous), &history.run(5), history.head()).unwrap();
        drop(store);
        fixture.destroy("marker");
        fixture.assert_holds(&history);
    }
}

#[test]
fn wrong_key_or_cluster_is_not_damage() {
    let (fixture, history) = Mirrored::new();
    for cluster in [1, 2] {
        let other = Arc::new(Barrier::ephemeral(ClusterId([cluster; 16])));
        assert!(!MirroredStateStore::open(&fixture.0.path(), &other).unwrap_err().is_damage());
    }
    fixture.assert_holds(&history);
    fixture.destroy("sled/db");
    fixture.destroy("sled-mirror/sled/db");
    assert!(fixture.open().unwrap_err().is_damage());
    MirroredStateStore::replace_damaged(&fixture.0.path(), &fixture.0.barrier).unwrap();
    assert_eq!(fixture.open().unwrap().1, None);
}
