//! Finds an intact checkpoint at startup, and removes what interrupted operations have left behind.

use std::cmp::Reverse;
use std::path::Path;

use key_service::Barrier;

use super::engine::{Engine, catch_engine_panic};
use super::fsync::{self, TreeSummary};
use super::marker::{self, EngineGeneration, Marker, engine_directories};
use super::{Damage, LoadedCheckpoint, StateStoreError, load, second_copy, write};
use crate::repairs::{self, Component};
use crate::space::require_space;

const SCRATCH_DIR_NAME: &str = "sled-scratch";

/// What an intact engine directory holds.
pub(super) struct Found {
    checkpoint: u64,
    pub(super) loaded: Option<LoadedCheckpoint>,
    pub(super) oldest_term: u32,
    pub(super) contents: TreeSummary,
    /// The bytes that compression has saved.
    saved_bytes: u64,
}

impl Found {
    pub(super) fn index(&self) -> u64 {
        self.loaded.as_ref().map_or(0, |loaded| loaded.head.last.index)
    }
}

/// Loads or creates the checkpoint of a locked store. Afterwards it is durable, and the store holds no other.
pub(super) fn open(store: &Path, barrier: &Barrier) -> Result<(Marker, Found), StateStoreError> {
    let cluster = barrier.cluster();
    let first = Marker::read(store, cluster)?;
    let second = Marker::read(&second_copy::path(store), cluster)?;
    remove_scratch(store)?;
    // A process that was killed may have left a marker or files that are not durable yet.
    fsync::sync_tree(store).map_err(StateStoreError::io("sync", store))?;
    let engines = engine_directories(store).map_err(StateStoreError::io("list", store))?;

    let opened = match first.filter(|marker| engines.contains(&marker.files.directory(store))) {
        Some(marker) => {
            // An unfinished checkpoint may occupy the space that loading needs.
            marker.files.remove_others(store)?;
            read(store, store, marker, barrier).map(|found| (marker, found))
        }
        None if second.is_some() => Err(Damage::Marker.into()),
        None if engines.is_empty() && !marker::path(store).exists() => create(store, barrier),
        None => read_unmarked(store, engines.iter().filter_map(|path| EngineGeneration::of(path)).collect(), barrier),
    };
    let (mut marker, found) = match (opened, second) {
        (Err(error), Some(marker)) if error.is_damage() => {
            let found = read(store, &second_copy::path(store), marker, barrier)?;
            second_copy::restore(store, marker, found.contents)?;
            repairs::record(Component::Checkpoint, format!("restored the checkpoint from its second copy ({error})"));
            (marker, found)
        }
        (opened, _) => opened?,
    };

    // Earlier releases added a checkpoint to the directory before they updated the marker.
    marker.checkpoint = found.checkpoint;
    marker.saved_bytes = found.saved_bytes;
    // A damaged digit must not claim that data has been erased.
    marker.files.from = marker.files.from.min(found.index());
    if let Some(second) = second.filter(|second| second.files.number == marker.files.number) {
        marker.files.from = marker.files.from.min(second.files.from);
    }
    if Marker::read(store, cluster)? != Some(marker) {
        marker.write(store)?;
        marker.files.remove_others(store)?;
    }
    if second != Some(marker) {
        second_copy::remove(store)?;
    }
    Ok((marker, found))
}

/// Writes an empty database, so that a wrong key or missing files are noticed before the first checkpoint too.
fn create(store: &Path, barrier: &Barrier) -> Result<(Marker, Found), StateStoreError> {
    let marker = Marker::new(barrier.cluster(), 0, EngineGeneration::default());
    let oldest_term = barrier.active_term();
    let write::Written { contents, saved_bytes } = write::write(store, marker, barrier, None)?;
    Ok((marker, Found { checkpoint: 0, loaded: None, oldest_term, contents, saved_bytes }))
}

/// Returns the newest complete checkpoint of a store that has lost its marker. It may not be the last one that was
/// written, which the owner detects as described for [`LoadedCheckpoint`].
fn read_unmarked(
    store: &Path,
    mut generations: Vec<EngineGeneration>,
    barrier: &Barrier,
) -> Result<(Marker, Found), StateStoreError> {
    generations.sort_by_key(|files| Reverse(files.number));
    for files in generations {
        let marker = Marker::new(barrier.cluster(), 0, files);
        let found = match read(store, store, marker, barrier) {
            Err(error) if error.is_damage() => continue,
            found => found?,
        };
        if found.loaded.is_some() {
            repairs::record(Component::Checkpoint, "rewrote the damaged marker of the checkpoint");
        }
        return Ok((marker, found));
    }
    Err(Damage::Marker.into())
}

/// Loads the directory that `marker` names in `copy`, without modifying it.
fn read(store: &Path, copy: &Path, marker: Marker, barrier: &Barrier) -> Result<Found, StateStoreError> {
    match read_once(store, copy, marker, barrier) {
        // A passing fault in the scratch copy must not condemn the original.
        Err(error) if error.is_damage() => read_once(store, copy, marker, barrier),
        found => found,
    }
}

fn read_once(store: &Path, copy: &Path, marker: Marker, barrier: &Barrier) -> Result<Found, StateStoreError> {
    let source = marker.files.directory(copy);
    if !source.try_exists().map_err(StateStoreError::io("read", &source))? {
        return Err(Damage::NoHead.into());
    }
    let scratch = store.join(SCRATCH_DIR_NAME);
    let mut found = catch_engine_panic("read its files", || {
        let contents = fsync::tree_bytes(&source)
            .and_then(|bytes| require_space(store, bytes))
            .and_then(|()| fsync::copy_tree(&source, &scratch))
            .map_err(StateStoreError::io("create a temporary copy of", &source))?;
        let mut engine = Engine::new(scratch.clone());
        let (head, head_term) = load::read_head(&mut engine, barrier)?;
        if head.checkpoint < marker.checkpoint {
            return Err(Damage::RolledBack { taken: marker.checkpoint, found: head.checkpoint }.into());
        }
        let load::LoadedPacks { state, oldest_term, saved_bytes } = load::load(&mut engine, barrier, &head)?;
        let loaded = head.head.map(|head| LoadedCheckpoint { head, state });
        Ok(Found {
            checkpoint: head.checkpoint,
            loaded,
            oldest_term: head_term.min(oldest_term),
            contents,
            saved_bytes,
        })
    });
    // sled also panics on intact files if it cannot write. Check that before the scratch copy's space is freed.
    if found.as_ref().is_err_and(StateStoreError::is_damage) {
        found = fsync::probe(store).map_err(StateStoreError::io("write to", store)).and(found);
    }
    remove_scratch(store)?;
    found
}

fn remove_scratch(store: &Path) -> Result<(), StateStoreError> {
    let scratch = store.join(SCRATCH_DIR_NAME);
    fsync::remove_tree(&scratch).map_err(StateStoreError::io("remove", &scratch))
}
