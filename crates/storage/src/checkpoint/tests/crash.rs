//! Crashes and failures in the middle of a checkpoint.

use parking_lot::Mutex;

use super::*;
use crate::checkpoint::sled_store::Step;

/// How the second of two checkpoints is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SecondCheckpoint {
    Incremental,
    /// A full checkpoint of an unrelated state.
    Installed,
    /// A full checkpoint, forced by the number of incremental ones before it.
    Due,
}

/// Two checkpoints, of which the second is interrupted.
struct Crash {
    fixture: SledFixture,
    old: History,
    new: History,
    second: SecondCheckpoint,
}

impl Crash {
    fn new(second: SecondCheckpoint, commands: usize) -> Self {
        let mut old = History::new(7);
        old.run(commands);
        let fixture = SledFixture::with_checkpoint(&old);
        if second == SecondCheckpoint::Due {
            let (store, _) = fixture.open().unwrap();
            make_full_checkpoint_due(&store, &mut old);
        }
        let mut new = if second == SecondCheckpoint::Installed { History::new(8) } else { old.clone() };
        new.run(commands);
        Self { fixture, old, new, second }
    }

    fn checkpoint(&self, store: &SledStateStore) -> Result<(), StateStoreError> {
        let previous = (self.second != SecondCheckpoint::Installed).then_some(&self.old.state);
        store.checkpoint(previous, &self.new.state, self.new.head())
    }

    /// Asserts that the files left at `path` by a crash hold either the old or the new state, and that the store
    /// accepts further checkpoints.
    fn expect_recovered(&self, step: Step, path: &Path) {
        let barrier = self.fixture.barrier.clone();
        let (store, loaded) = SledStateStore::open(path, barrier.clone()).unwrap();
        let loaded = loaded.unwrap();
        let is_new = loaded.head == self.new.head();
        let expected = if is_new { &self.new } else { &self.old };
        assert_eq!(loaded.head, expected.head(), "{step:?}");
        assert!(loaded.state == expected.state, "{step:?}: a mix of two checkpoints");
        match (step, self.second) {
            (Step::Batch | Step::Packs, _) => assert!(!is_new, "{step:?}: visible before its head was written"),
            // New files take effect only once the marker refers to them.
            (Step::Head | Step::Committed, SecondCheckpoint::Installed | SecondCheckpoint::Due) => {
                assert!(!is_new, "{step:?}: not marked yet")
            }
            // The head is written but not synced, so the copy may already contain it.
            (Step::Head, SecondCheckpoint::Incremental) => {}
            (Step::Committed | Step::Marked | Step::Swept, _) => assert!(is_new, "{step:?}: written, then lost"),
        }
        assert_no_stale_packs(&store);

        // Apply changes that differ from the ones in the lost checkpoint.
        let mut later = expected.clone().reseeded();
        store.checkpoint(Some(&loaded.state), &later.run(20), later.head()).unwrap();
        drop(store);
        let (_, loaded) = SledStateStore::open(path, barrier).unwrap();
        assert!(loaded.unwrap().state == later.state, "{step:?}: a mix after the next checkpoint");
    }
}

/// Copies the store at each step of `write`, to simulate a crash at that step. For the batch steps, a copy is made only
/// after the first and last batch.
fn copied_at_each_step(
    fixture: &SledFixture,
    store: &SledStateStore,
    copies: &Path,
    write: impl FnOnce(),
) -> Vec<(Step, PathBuf)> {
    let taken = Arc::new(Mutex::new(Vec::new()));
    let probe = {
        let (taken, from, to) = (taken.clone(), fixture.path(), copies.to_owned());
        move |step| {
            let mut taken = taken.lock();
            let to = to.join(taken.len().to_string());
            copy_tree(&from, &to);
            taken.push((step, to));
            Ok(())
        }
    };
    store.set_batch_bytes(64 << 10);
    store.set_probe(Box::new(probe));
    write();
    let mut taken = std::mem::take(&mut *taken.lock());
    let batches = taken.iter().filter(|(step, _)| *step == Step::Batch).count();
    assert!(batches > 1, "{batches} batches are too few to crash between");
    taken.drain(1..batches - 1);
    taken
}

fn assert_crash_atomic(second: SecondCheckpoint, commands: usize) {
    let crash = Crash::new(second, commands);
    let copies = directory();
    let (store, _) = crash.fixture.open().unwrap();
    let taken = copied_at_each_step(&crash.fixture, &store, copies.path(), || crash.checkpoint(&store).unwrap());
    assert_eq!(
        store.current().base == store.current().checkpoint,
        second != SecondCheckpoint::Incremental,
        "{second:?}"
    );
    drop(store);
    for (step, path) in &taken {
        crash.expect_recovered(*step, path);
    }
    crash.expect_recovered(Step::Swept, &crash.fixture.path());
}

#[test]
fn incremental_checkpoint_is_crash_atomic() {
    assert_crash_atomic(SecondCheckpoint::Incremental, 600);
}

#[test]
fn installed_full_checkpoint_is_crash_atomic() {
    assert_crash_atomic(SecondCheckpoint::Installed, 800);
}

#[test]
fn periodic_full_checkpoint_is_crash_atomic() {
    assert_crash_atomic(SecondCheckpoint::Due, 600);
}

#[test]
fn rewrite_is_crash_atomic() {
    let mut history = History::new(5);
    history.run(800);
    let fixture = SledFixture::with_checkpoint(&history);
    let copies = directory();
    let (store, _) = fixture.open().unwrap();
    let rewrite = || store.rewrite(&history.state, history.head()).unwrap();
    let taken = copied_at_each_step(&fixture, &store, copies.path(), rewrite);
    drop(store);
    for (step, path) in taken {
        let is_marked = matches!(step, Step::Marked | Step::Swept);
        let (store, loaded) = SledStateStore::open(&path, fixture.barrier.clone()).unwrap();
        assert!(loaded.unwrap().state == history.state, "{step:?}");
        assert_eq!(engines(&path), [if is_marked { "sled-1" } else { "sled" }], "{step:?}");
        // The rewrite can be retried.
        store.rewrite(&history.state, history.head()).unwrap();
        let mut later = history.clone();
        store.checkpoint(Some(&history.state), &later.run(20), later.head()).unwrap();
        drop(store);
        let (_, loaded) = SledStateStore::open(&path, fixture.barrier.clone()).unwrap();
        assert!(loaded.unwrap().state == later.state, "{step:?}");
    }
}

#[test]
fn failed_store_rejects_checkpoints_until_reopened() {
    for second in [SecondCheckpoint::Incremental, SecondCheckpoint::Installed] {
        // An incremental checkpoint has no old files to delete.
        let last = (second != SecondCheckpoint::Incremental).then_some(Step::Swept);
        for failing in [Step::Batch, Step::Packs, Step::Head, Step::Committed, Step::Marked].into_iter().chain(last) {
            let crash = Crash::new(second, 100);
            let (store, _) = crash.fixture.open().unwrap();
            store.set_probe(Box::new(move |step| if step == failing { Err(StateStoreError::Failed) } else { Ok(()) }));
            crash.checkpoint(&store).unwrap_err();
            assert!(matches!(crash.checkpoint(&store), Err(StateStoreError::Failed)));
            drop(store);
            crash.expect_recovered(failing, &crash.fixture.path());
        }
    }
}

#[test]
fn failed_rewrite_leaves_store_usable() {
    let mut history = History::new(6);
    history.run(200);
    let fixture = SledFixture::with_checkpoint(&history);
    for failing in [Step::Batch, Step::Packs, Step::Head] {
        let (store, _) = fixture.open().unwrap();
        store.set_probe(Box::new(move |step| if step == failing { Err(StateStoreError::Failed) } else { Ok(()) }));
        store.rewrite(&history.state, history.head()).unwrap_err();
        assert_eq!(engines(&fixture.path()), ["sled"], "{failing:?}");
        store.set_probe(Box::new(|_| Ok(())));
        let previous = history.state.clone();
        store.checkpoint(Some(&previous), &history.run(20), history.head()).unwrap();
        drop(store);
        assert!(fixture.open().unwrap().1.unwrap().state == history.state, "{failing:?}");
    }
}

#[test]
fn crash_before_first_checkpoint_leaves_empty_store() {
    let fixture = SledFixture::new();
    drop(fixture.open().unwrap());
    fs::remove_file(marker::path(&fixture.path())).unwrap();
    assert_eq!(fixture.open().unwrap().1, None);
}
