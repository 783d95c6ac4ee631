//! A plain copy of the checkpoint's files, for a node that its peers cannot refill. It has a marker only while it is
//! complete.

use std::path::{Path, PathBuf};

use super::fsync::{self, TreeSummary};
use super::marker::{Marker, engine_directories};
use super::{Damage, StateStoreError};
use crate::space::require_space;

/// Release 0.4.0 keeps its second copy under this name, and accepts ours.
pub(super) const DIR_NAME: &str = "sled-mirror";

pub(super) fn path(store: &Path) -> PathBuf {
    store.join(DIR_NAME)
}

/// Replaces the second copy with the store's checkpoint.
pub(super) fn replace(store: &Path, marker: Marker, contents: TreeSummary) -> Result<(), StateStoreError> {
    copy(store, &path(store), marker, contents)
}

/// Replaces the store's checkpoint with the second copy.
pub(super) fn restore(store: &Path, marker: Marker, contents: TreeSummary) -> Result<(), StateStoreError> {
    copy(&path(store), store, marker, contents)
}

/// Durably deletes the second copy, if there is one.
pub(super) fn remove(store: &Path) -> Result<(), StateStoreError> {
    let copy = path(store);
    if copy.try_exists().map_err(StateStoreError::io("read", &copy))? {
        Marker::remove(&copy)?;
        fsync::remove_tree(&copy).map_err(StateStoreError::io("remove", &copy))?;
    }
    Ok(())
}

fn copy(from: &Path, to: &Path, marker: Marker, contents: TreeSummary) -> Result<(), StateStoreError> {
    fsync::create_directory(to).map_err(StateStoreError::io("create", to))?;
    Marker::remove(to)?;
    let target = marker.files.directory(to);
    let copy_files = || {
        engine_directories(to)?.iter().try_for_each(|engine| fsync::remove_tree(engine))?;
        require_space(to, contents.bytes)?;
        let copied = fsync::copy_tree(&marker.files.directory(from), &target)?;
        fsync::sync_tree(&target).map(|()| copied)
    };
    if copy_files().map_err(StateStoreError::io("copy the checkpoint to", &target))? != contents {
        return Err(Damage::Checksum.into());
    }
    marker.write(to)
}
