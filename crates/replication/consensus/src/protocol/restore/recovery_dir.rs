//! Crash-atomic replacement of a surviving node's log, state and marker with those of a new epoch.
//!
//! 1. The new files are written to `recovery.new/`. The old node is intact, and deletes that directory if it starts.
//! 2. Renaming the directory to `recovery/` commits the recovery. From then on, the node refuses to start.
//! 3. The new files replace the old ones. The old log leaves first and the new log arrives last, so releases that do not
//!    know about `recovery/` also refuse a mixture. This step can be repeated after a crash.
//! 4. The caller updates the node's other files, and `recovery/` is removed with the old files in it.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use state::State;
use storage::Barrier;

use crate::base::data_dir::node_file::{self, DataDirError, LOG, MARKER, STATE, failed, level_of_data, sync};
use crate::base::data_dir::recovery_files::{COMMITTED, UNUSED, remove, remove_leftovers};
use crate::base::raft::type_config::Member;
use crate::protocol::restore::first_node::{FirstNodeError, create_node};
use crate::protocol::restore::stored_node::{StoredNode, StoredNodeError};

const NOTE: &str = "note";

/// A data directory that is locked against servers and other recoveries.
#[derive(Debug)]
pub struct RecoveryDir {
    dir: PathBuf,
    _lock: File,
    _log_lock: Option<File>,
}

impl RecoveryDir {
    /// Locks `dir` without modifying it.
    pub fn lock(dir: &Path) -> Result<Self, DataDirError> {
        let lock = File::open(dir).map_err(failed("open", dir))?;
        lock.try_lock().map_err(|error| failed("lock", dir)(error.into()))?;
        Ok(Self { dir: dir.to_owned(), _lock: lock, _log_lock: node_file::lock(dir)? })
    }

    /// Returns the note of a recovery that was committed but not finished.
    pub fn pending_note(&self) -> Result<Option<String>, DataDirError> {
        let path = self.dir.join(COMMITTED).join(NOTE);
        match fs::read_to_string(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            note => note.map(Some).map_err(failed("read", &path)),
        }
    }

    /// Reads the node like [`StoredNode::read`]. If a recovery is pending, call [`Self::install`] first.
    pub fn read(&self, barrier: &Arc<Barrier>, scratch: &Path) -> Result<StoredNode, StoredNodeError> {
        StoredNode::read_locked(&self.dir, barrier, scratch)
    }

    /// Writes the files of a cluster that has `state` and whose only member is `survivor`. The node's keyring file must
    /// be able to unseal `barrier`. Returns the directory that holds the files.
    pub fn stage(
        &self,
        survivor: &StoredNode,
        member: Member,
        barrier: &Arc<Barrier>,
        state: &State,
        note: &str,
    ) -> Result<PathBuf, FirstNodeError> {
        self.ensure_movable()?;
        let staged = self.dir.join(UNUSED);
        remove(&staged)?;
        DirBuilder::new().mode(0o700).create(&staged).map_err(failed("create", &staged))?;
        // The audit trail stays in place, and may have a higher level than the state.
        let level = level_of_data(&self.dir)?.unwrap_or_else(|| state.level());
        let created =
            create_node(&staged, barrier, state, (survivor.node, member), &survivor.prior_membership()?, level);
        let path = staged.join(NOTE);
        let write = || {
            let mut file = File::create_new(&path)?;
            file.write_all(note.as_bytes())?;
            file.sync_all()?;
            sync(&staged)
        };
        let written = created.and_then(|()| Ok(write().map_err(failed("write", &path))?));
        written.inspect_err(|_| remove_leftovers(&self.dir))?;
        Ok(staged)
    }

    /// Commits the staged recovery.
    pub fn commit(&self) -> Result<(), DataDirError> {
        rename(&self.dir.join(UNUSED), &self.dir.join(COMMITTED))
    }

    /// Moves the committed files into place. Idempotent.
    pub fn install(&self) -> Result<(), DataDirError> {
        self.remaining_moves()?.iter().try_for_each(|(from, to)| rename(from, to))
    }

    /// Returns the renames that [`Self::install`] has yet to do, in order.
    pub(crate) fn remaining_moves(&self) -> Result<Vec<(PathBuf, PathBuf)>, DataDirError> {
        let committed = self.dir.join(COMMITTED);
        let exists = |path: &Path| path.try_exists().map_err(failed("read", path));
        let mut moves = Vec::new();
        for part in [LOG, STATE] {
            if exists(&committed.join(part))? && exists(&self.dir.join(part))? {
                moves.push((self.dir.join(part), committed.join(format!("old-{part}"))));
            }
        }
        for part in [STATE, MARKER, LOG] {
            if exists(&committed.join(part))? {
                moves.push((committed.join(part), self.dir.join(part)));
            }
        }
        Ok(moves)
    }

    /// Lets the node start, and deletes the old files.
    pub fn finish(self) -> Result<(), DataDirError> {
        let unused = self.dir.join(UNUSED);
        rename(&self.dir.join(COMMITTED), &unused)?;
        remove(&unused)
    }

    /// Rejects a log or state on another file system, which could not be moved after the commit point.
    fn ensure_movable(&self) -> Result<(), DataDirError> {
        let device = fs::metadata(&self.dir).map_err(failed("read", &self.dir))?.dev();
        for path in [LOG, STATE].map(|part| self.dir.join(part)) {
            let metadata = match fs::symlink_metadata(&path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                metadata => metadata.map_err(failed("read", &path))?,
            };
            if metadata.is_symlink() || metadata.dev() != device {
                let reason = "it is a link or a mount point. Move its contents into the data directory first";
                return Err(failed("replace", &path)(io::Error::other(reason)));
            }
        }
        Ok(())
    }
}

fn rename(from: &Path, to: &Path) -> Result<(), DataDirError> {
    fs::rename(from, to).map_err(failed("move", from))?;
    [to, from].into_iter().filter_map(Path::parent).try_for_each(|dir| sync(dir).map_err(failed("sync", dir)))
}
