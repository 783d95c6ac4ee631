//! Keeps the log in the formats that the cluster version allows.
//!
//! Release 0.7.0 reads neither compressed entries nor reusable segments. A trail therefore writes them only while its
//! cluster is at version 8 or later, and archives its log when that version is reverted. Archives are the same in both.

use std::io;

use parking_lot::Mutex;

use crate::store::files::Store;
use crate::trail::node::NodeTrail;
use crate::trail::shared::TrailCore;

/// Returns whether the newer formats are allowed.
type VersionCheck = Box<dyn Fn() -> bool + Send>;

/// Held from a check until its result is applied, so that an outdated result cannot undo a downgrade.
#[derive(Default)]
pub(super) struct Formats(Mutex<Option<VersionCheck>>);

impl NodeTrail {
    /// Sets the function that returns whether the cluster version is at least 8. Until then, it is assumed not to be.
    pub fn follow_cluster_version(&self, is_at_least_8: impl Fn() -> bool + Send + 'static) {
        *self.inner.formats.0.lock() = Some(Box::new(is_at_least_8));
        if let Some(store) = self.inner.store() {
            self.inner.choose_formats(&store);
        }
    }

    /// Removes the formats of cluster version 8 from the files, after the version has been lowered. Blocks.
    ///
    /// # Errors
    /// Fails if they may remain. The call can be repeated.
    pub fn downgrade_files(&self) -> io::Result<()> {
        let store = self.inner.require_store().map_err(io::Error::other)?;
        self.inner.choose_formats(&store);
        // The batch in flight may have been compressed.
        self.inner.flush_blocking()?;
        if !self.inner.replace_segments(&store)? {
            return Err(io::Error::other(
                "the audit trail has not yet recorded the requests that a failure interrupted",
            ));
        }
        store.log.wait_until_downgraded()?;
        store.update_dictionaries()
    }
}

impl TrailCore {
    pub(super) fn choose_formats(&self, store: &Store) {
        let check = self.formats.0.lock();
        let is_allowed = check.as_ref().is_some_and(|check| check());
        store.log.set_reuse(is_allowed);
        store.compression.set_enabled(is_allowed);
    }
}

impl std::fmt::Debug for Formats {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Formats").finish_non_exhaustive()
    }
}
