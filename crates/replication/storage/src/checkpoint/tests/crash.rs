//! Crashes and failures in the middle of a checkpoint. The cluster tests cut the power at every kind of sync.

use super::*;

#[test]
fn crash_at_any_step_leaves_one_checkpoint() {
    for level in LEVELS {
        let old = history_at(level);
        let crashed = SledFixture::with_checkpoint(&old);
        crashed.open().unwrap().0.keep_second_copy(true).unwrap();
        let mut new = old.clone();
        let finished = crashed.copy();
        finished.open().unwrap().0.checkpoint(&new.run(20), new.head()).unwrap();

        let add = |name: &str| fs::copy(finished.path().join(name), crashed.path().join(name)).unwrap();
        let expect = |history: &History, remaining: &[&str]| {
            let restarted = crashed.copy();
            // The first restart was interrupted too.
            copy_tree(&finished.path().join("sled-2"), &restarted.path().join("sled-scratch"));
            restarted.assert_holds(history);
            assert_eq!(engines(&restarted.path()), remaining);
            let mut later = history.clone();
            restarted.open().unwrap().0.checkpoint(&later.run(5), later.head()).unwrap();
            restarted.assert_holds(&later);
        };
        fs::create_dir(crashed.path().join("sled-2")).unwrap();
        add("sled-2/conf");
        expect(&old, &["sled-1", "sled-mirror"]);
        copy_tree(&finished.path().join("sled-2"), &crashed.path().join("sled-2"));
        expect(&old, &["sled-1", "sled-mirror"]);
        add("marker");
        expect(&new, &["sled-2"]);
        for name in ["sled-1/db", "sled-mirror/marker"] {
            fs::remove_file(crashed.path().join(name)).unwrap();
            expect(&new, &["sled-2"]);
        }
    }
}

#[test]
fn failed_checkpoint_can_be_retried() {
    for level in LEVELS {
        for obstacle in ["probe", "marker.tmp", "sled-mirror/marker.tmp"] {
            let mut history = history_at(level);
            let fixture = SledFixture::with_checkpoint(&history);
            let (store, _) = fixture.open().unwrap();
            let retained = store.retained_data();
            let obstacle = fixture.path().join(obstacle);
            fs::create_dir_all(&obstacle).unwrap();
            for _ in 0..3 {
                store.checkpoint(&history.run(5), history.head()).unwrap_err();
                assert!(fixture.copy().open().unwrap().1.is_some());
            }
            assert!(engines(&fixture.path()).len() <= 2, "retries fill the disk");
            assert_eq!(store.retained_data(), retained);
            fs::remove_dir(&obstacle).unwrap();
            store.checkpoint(&history.run(5), history.head()).unwrap();
            drop(store);
            fixture.assert_holds(&history);
        }
    }
}

#[test]
fn crash_before_first_checkpoint_leaves_empty_store() {
    let fixture = SledFixture::new();
    drop(fixture.open().unwrap());
    fs::remove_file(marker::path(&fixture.path())).unwrap();
    assert_eq!(fixture.open().unwrap().1, None);
}
