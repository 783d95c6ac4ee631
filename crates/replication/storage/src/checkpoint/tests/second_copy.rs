//! A store that keeps a second copy can lose either one.

use super::*;
use crate::media::BadSector;

const FILES: [&str; 4] = ["marker", "sled-1/db", "sled-mirror/marker", "sled-mirror/sled-1/db"];

fn two_copies(level: Level) -> (SledFixture, History) {
    let history = history_at(level);
    let fixture = SledFixture::with_checkpoint(&history);
    fixture.open().unwrap().0.keep_second_copy(true).unwrap();
    (fixture, history)
}

fn destroy(fixture: &SledFixture, file: &str) {
    fs::write(fixture.path().join(file), []).unwrap();
}

#[test]
fn one_damaged_copy_loses_nothing() {
    for level in LEVELS {
        let (fixture, history) = two_copies(level);
        for file in FILES {
            destroy(&fixture, file);
            fixture.assert_holds(&history);
            let (store, _) = fixture.open().unwrap();
            store.keep_second_copy(true).unwrap();
            store.verify().unwrap();
        }
        let _bad = BadSector::new(&fixture.path().join("sled-1/db"), 0).unwrap();
        fixture.assert_holds(&history);
    }
}

#[test]
fn damage_is_found_and_erased_while_open() {
    for level in LEVELS {
        for file in FILES {
            let (fixture, history) = two_copies(level);
            let (store, _) = fixture.open().unwrap();
            store.keep_second_copy(true).unwrap();
            destroy(&fixture, file);
            store.verify().unwrap_err();
            store.checkpoint(&history.state, history.head()).unwrap();
            store.verify().unwrap();
            assert_eq!(engines(&fixture.path()), ["sled-2", "sled-mirror"]);
            assert_eq!(engines(&fixture.path().join("sled-mirror")), ["sled-2"]);
        }
    }
}

#[test]
fn second_copy_is_deleted_only_if_the_first_is_intact() {
    for level in LEVELS {
        let (fixture, history) = two_copies(level);
        let (store, _) = fixture.open().unwrap();
        destroy(&fixture, "sled-1/db");
        store.keep_second_copy(false).unwrap_err();
        fixture.copy().assert_holds(&history);
        store.checkpoint(&history.state, history.head()).unwrap();
        assert_eq!(engines(&fixture.path()), ["sled-2"]);
    }
}

#[test]
fn wrong_key_or_cluster_is_not_damage() {
    for level in LEVELS {
        let (fixture, history) = two_copies(level);
        for cluster in [1, 2] {
            let other = Arc::new(Barrier::ephemeral(ClusterId([cluster; 16])));
            assert!(!SledStateStore::open(&fixture.path(), other).unwrap_err().is_damage());
        }
        fixture.assert_holds(&history);
        destroy(&fixture, "sled-1/db");
        destroy(&fixture, "sled-mirror/sled-1/db");
        assert!(fixture.open().unwrap_err().is_damage());
        SledStateStore::replace_damaged(&fixture.path(), fixture.barrier.clone()).unwrap();
        assert_eq!(fixture.open().unwrap().1, None);
    }
}
