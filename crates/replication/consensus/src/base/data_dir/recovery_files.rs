//! The subdirectories in which a [recovery](crate::protocol::restore::recovery_dir) stages its files.

use std::fs;
use std::io;
use std::path::Path;

use crate::base::data_dir::node_file::{DataDirError, failed};

/// Exists from the commit point of a recovery until its end.
pub(crate) const COMMITTED: &str = "recovery";
/// Holds files that are not in use: the new ones before the commit point, and the old ones after the end.
pub(crate) const UNUSED: &str = "recovery.new";

/// Deletes the unused files of an interrupted recovery. The caller must hold the log lock.
pub(crate) fn remove_leftovers(dir: &Path) {
    if let Err(error) = remove(&dir.join(UNUSED)) {
        let error = &error as &dyn std::error::Error;
        tracing::warn!(error, "an interrupted recovery left an unused copy of the state; delete it");
    }
}

pub(crate) fn remove(dir: &Path) -> Result<(), DataDirError> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(failed("remove", dir)),
    }
}
