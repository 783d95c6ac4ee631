//! Tests the sled state store's guarantees across reopening, corruption, crashes and I/O failures.

mod compression;
mod crash;
mod damage;
mod earlier_releases;
mod erasure;
mod second_copy;

use std::collections::BTreeMap;
use std::fs;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use key_service::{Barrier, SealedKind};
use state::Level;
use tempfile::TempDir;
use types::{ClusterId, limits};

use super::conformance::{self, History, LEVELS, StateStoreFixture};
use super::pack_key::{HEAD, PackKey};
use super::*;
use crate::codec::{CheckpointHead, decode_head, encode_head};
use crate::scratch::directory;

type Entries = BTreeMap<Vec<u8>, Vec<u8>>;

struct SledFixture {
    directory: TempDir,
    barrier: Arc<Barrier>,
}

impl SledFixture {
    fn new() -> Self {
        Self { directory: directory(), barrier: barrier() }
    }

    fn path(&self) -> PathBuf {
        self.directory.path().join("state")
    }

    /// Returns a fixture that contains one copy of a checkpoint of `history`.
    fn with_checkpoint(history: &History) -> Self {
        let fixture = Self::new();
        let (store, _) = fixture.open().unwrap();
        store.keep_second_copy(false).unwrap();
        store.checkpoint(&history.state, history.head()).unwrap();
        fixture
    }

    /// Copies the directory. No store may have it open.
    fn copy(&self) -> Self {
        let copy = Self { directory: directory(), barrier: self.barrier.clone() };
        copy_tree(&self.path(), &copy.path());
        copy
    }

    fn assert_holds(&self, history: &History) {
        assert_eq!(
            self.open().unwrap().1,
            Some(LoadedCheckpoint { head: history.head(), state: history.state.clone() })
        );
    }

    /// Returns the keys and values of the first checkpoint.
    fn entries(&self) -> Entries {
        self.entries_in("sled-1")
    }

    fn entries_in(&self, engine: &str) -> Entries {
        let copy = self.copy();
        let mut engine = engine::Engine::new(copy.path().join(engine));
        let mut entries = Entries::new();
        let mut start = Bound::Unbounded;
        while let Some((key, value)) = engine.first((start, Bound::Unbounded)).unwrap() {
            start = Bound::Excluded(key.to_vec());
            entries.insert(key.to_vec(), value.to_vec());
        }
        entries
    }

    /// Modifies the entries of the first checkpoint, bypassing the store.
    fn tamper(&self, change: impl FnOnce(&mut Entries)) {
        let mut entries = self.entries();
        change(&mut entries);
        fs::remove_dir_all(self.path().join("sled-1")).unwrap();
        let mut engine = engine::Engine::new(self.path().join("sled-1"));
        for (key, value) in entries {
            engine.insert(&key, value).unwrap();
        }
        engine.finish().unwrap();
    }

    fn change_head(&self, entries: &mut Entries, change: impl FnOnce(&mut CheckpointHead)) {
        let opened = self.barrier.open(SealedKind::CheckpointHead, HEAD, &entries[HEAD]).unwrap();
        let mut head = decode_head(opened.to_vec().into()).unwrap();
        change(&mut head);
        entries.insert(HEAD.to_vec(), self.barrier.seal(SealedKind::CheckpointHead, HEAD, &encode_head(&head)));
    }

    fn damage(&self) -> Damage {
        match self.open().unwrap_err() {
            StateStoreError::Damaged(damage) => damage,
            other => panic!("{other}"),
        }
    }
}

impl StateStoreFixture for SledFixture {
    type Store = SledStateStore;

    fn open(&self) -> Result<(SledStateStore, Option<LoadedCheckpoint>), StateStoreError> {
        SledStateStore::open(&self.path(), self.barrier.clone())
    }
}

impl StateStoreFixture for MemoryDisk {
    type Store = MemoryStateStore;

    fn open(&self) -> Result<(MemoryStateStore, Option<LoadedCheckpoint>), StateStoreError> {
        MemoryStateStore::open(self)
    }
}

fn barrier() -> Arc<Barrier> {
    Arc::new(Barrier::ephemeral(ClusterId([1; 16])))
}

fn copy_tree(from: &Path, to: &Path) {
    fsync::copy_tree(from, to).unwrap();
}

fn history() -> History {
    history_at(Level::FIRST)
}

fn history_at(level: Level) -> History {
    let mut history = History::at_level(12, level);
    history.run(300);
    history
}

fn holds(directory: &Path, part: &[u8]) -> bool {
    let mut files =
        fsync::list_files(directory).unwrap().into_iter().map(|name| fs::read(directory.join(name)).unwrap());
    files.any(|bytes| bytes.windows(part.len()).any(|window| window == part))
}

/// Returns the names of the engine directories in `path`.
fn engines(path: &Path) -> Vec<String> {
    let names = fs::read_dir(path).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<_> = names.filter(|name| name.starts_with("sled")).collect();
    names.sort();
    names
}

#[test]
fn sled_store_conforms() {
    conformance::check_all(SledFixture::new);
}

#[test]
fn memory_store_conforms() {
    conformance::check_all(MemoryDisk::default);
}

#[test]
fn open_directory_is_locked() {
    let fixture = SledFixture::new();
    let (store, _) = fixture.open().unwrap();
    assert!(matches!(fixture.open(), Err(StateStoreError::Locked(_))));
    drop(store);
    fixture.open().unwrap();
}

#[test]
fn directory_of_another_cluster_is_rejected() {
    let mut fixture = SledFixture::new();
    drop(fixture.open().unwrap());
    fixture.barrier = Arc::new(Barrier::ephemeral(ClusterId([2; 16])));
    assert!(matches!(fixture.open(), Err(StateStoreError::WrongCluster(_))));
}

#[test]
fn loading_does_not_modify_the_files() {
    let history = history();
    let fixture = SledFixture::with_checkpoint(&history);
    let summary = || fsync::summarize_tree(&fixture.path(), |_| {}).unwrap();
    let before = summary();
    fixture.assert_holds(&history);
    assert_eq!(summary(), before);
}

#[test]
fn older_state_does_not_replace_a_checkpoint() {
    let mut history = history();
    let older = history.clone();
    history.run(1);
    let fixture = SledFixture::with_checkpoint(&history);
    let (store, _) = fixture.open().unwrap();
    assert!(matches!(store.checkpoint(&older.state, older.head()), Err(StateStoreError::Superseded)));
}

/// The state is large enough that sled is reopened while it is written and while it is read.
#[test]
fn large_state_is_written_in_bounded_packs() {
    let mut history = History::new(15);
    history.add_large_secrets(280);
    history.run(500);
    let fixture = SledFixture::with_checkpoint(&history);
    fixture.assert_holds(&history);
    let sizes: Vec<_> = fixture.entries().values().map(Vec::len).collect();
    assert!(sizes.iter().sum::<usize>() > 2 * limits::CHECKPOINT_BATCH_BYTES);
    assert!(sizes.len() < 400 && sizes.iter().all(|size| *size <= limits::SECRET_VALUE_BYTES + 1_024), "{sizes:?}");
}

#[test]
fn no_plaintext_names_on_disk() {
    for level in LEVELS {
        let fixture = SledFixture::with_checkpoint(&history_at(level));
        assert!(holds(&fixture.path(), HEAD));
        for canary in ["canary", "CANARY", "us-east-1"] {
            assert!(!holds(&fixture.path(), canary.as_bytes()), "{canary}");
        }
    }
}
