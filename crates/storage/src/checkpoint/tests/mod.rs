//! Tests the sled state store's guarantees across reopening, corruption, crashes and I/O failures.

mod crash;
mod damage;
mod full;
mod incremental;
mod memory;
mod mirror;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use key_service::Barrier;
use tempfile::TempDir;
use types::{ClusterId, limits};

use super::conformance::{self, History, StateStoreFixture};
use super::pack_key::{HEAD, PackKey};
use super::*;
use crate::codec::CheckpointHead;
use crate::scratch::directory;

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

    /// Returns a fixture that contains a checkpoint of `history`.
    fn with_checkpoint(history: &History) -> Self {
        let fixture = Self::new();
        let (store, _) = fixture.open().unwrap();
        store.checkpoint(None, &history.state, history.head()).unwrap();
        fixture
    }

    /// Copies the directory. No store may have it open.
    fn copy(&self) -> Self {
        let copy = Self { directory: directory(), barrier: self.barrier.clone() };
        copy_tree(&self.path(), &copy.path());
        copy
    }

    /// Returns the state that a restart would load now.
    fn state_after_restart(&self, _store: &SledStateStore) -> State {
        self.copy().open().unwrap().1.unwrap().state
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
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_tree(&entry.path(), &to);
        } else {
            fs::copy(entry.path(), to).unwrap();
        }
    }
}

fn history() -> History {
    let mut history = History::new(12);
    history.run(300);
    history
}

/// Writes checkpoints until a full one is due.
fn make_full_checkpoint_due(store: &SledStateStore, history: &mut History) {
    store.set_spare_bytes(u64::MAX);
    while store.current().checkpoint - store.current().base < limits::INCREMENTAL_CHECKPOINTS {
        let previous = history.state.clone();
        store.checkpoint(Some(&previous), &history.run(1), history.head()).unwrap();
    }
}

fn packs_of(store: &SledStateStore) -> Vec<PackKey> {
    let entries = store.raw();
    entries.iter().filter(|(key, _)| key != HEAD).map(|(key, _)| PackKey::decode(key).unwrap()).collect()
}

fn assert_no_stale_packs(store: &SledStateStore) {
    let CheckpointHead { base, checkpoint, .. } = store.current();
    let packs = packs_of(store);
    assert!(!packs.is_empty());
    for pack in packs {
        assert!((base..=checkpoint).contains(&pack.checkpoint), "{pack:?} is outside {base} to {checkpoint}");
    }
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
fn unknown_format_is_rejected() {
    let fixture = SledFixture::new();
    drop(fixture.open().unwrap());
    let marker = marker::path(&fixture.path());
    let text = fs::read_to_string(&marker).unwrap().replace("format 2", "format 1");
    fs::write(marker, text).unwrap();
    let rejected = fixture.open().unwrap_err();
    assert!(matches!(rejected, StateStoreError::UnknownFormat(_)));
    assert!(rejected.to_string().contains("has an unknown format"), "{rejected}");
}

#[test]
fn no_plaintext_names_on_disk() {
    let fixture = SledFixture::with_checkpoint(&history());
    let mut searched = 0;
    let mut directories = vec![fixture.path()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                directories.push(path);
                continue;
            }
            let bytes = fs::read(&path).unwrap();
            searched += bytes.len();
            for canary in ["canary", "CANARY", "us-east-1"] {
                let found = bytes.windows(canary.len()).any(|window| window == canary.as_bytes());
                assert!(!found, "{canary} in {}", path.display());
            }
        }
    }
    assert!(searched > 10_000, "{searched} bytes");
}
