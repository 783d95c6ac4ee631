//! Checkpoints persist the state, so that the Raft log before them can be purged.

mod compression;
mod engine;
mod error;
pub(crate) mod fsync;
mod load;
mod marker;
mod merge;
mod pack_key;
mod recover;
mod second_copy;
mod sled_store;
mod write;

#[cfg(any(test, feature = "testing"))]
pub mod conformance;
#[cfg(any(test, feature = "testing"))]
mod memory;
#[cfg(test)]
mod tests;

use std::fmt;

use state::State;

pub use error::{Damage, StateStoreError};
pub use fsync::tree_bytes;
#[cfg(any(test, feature = "testing"))]
pub use memory::{MemoryDisk, MemoryStateStore};
pub use sled_store::SledStateStore;

use crate::head::Head;

/// Encodes a pack key, for golden files.
#[cfg(test)]
pub(crate) fn pack_key(checkpoint: u64, first: state::RecordKey) -> Vec<u8> {
    pack_key::PackKey { checkpoint, first }.encode().to_vec()
}

/// Durable storage for the latest checkpoint.
///
/// # Correctness
/// Opening a store yields either the last successfully written checkpoint or the one that was being written when a
/// crash occurred. In both cases, the checkpoint is complete. A store that can provide neither fails to open.
pub trait StateStore: Send + Sync {
    /// Writes `state` into new files and deletes the old ones. When this returns, the checkpoint is durable and the log
    /// up to `head` can be purged. `head` must not be before that of the last checkpoint.
    ///
    /// # Errors
    /// After an error, the files hold either checkpoint, and the store accepts further ones.
    fn checkpoint(&self, state: &State, head: Head) -> Result<(), StateStoreError>;

    /// Creates or deletes a second copy of the last checkpoint. The choice applies to later ones even if this fails.
    fn keep_second_copy(&self, _keep: bool) -> Result<(), StateStoreError> {
        Ok(())
    }

    /// Checks that the files can be read and are unchanged. Writing the checkpoint again repairs them.
    fn verify(&self) -> Result<(), StateStoreError> {
        Ok(())
    }

    /// Returns bounds on the age of the data in the store's files. Blocks while a checkpoint is being written.
    fn retained_data(&self) -> RetainedData;

    /// Returns the size that one copy of the last checkpoint has without compression, as it has after a downgrade.
    /// Blocks while a checkpoint is being written.
    fn checkpoint_bytes(&self) -> u64;
}

/// Bounds on the oldest data that a store's files may still contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetainedData {
    /// The oldest barrier key term that encrypts any part of the checkpoint.
    pub oldest_term: u32,
    /// Log index of the first state written to the files. The files contain nothing that was deleted from the state
    /// before this index.
    pub from: u64,
}

/// The checkpoint found when a store was opened.
///
/// A directory that was replaced with a stale copy is self-consistent and opens normally. The caller, which also opens
/// the log, must therefore check that `head.last` is not before the log's purge point.
#[derive(Clone, PartialEq, Eq)]
pub struct LoadedCheckpoint {
    /// The state's position in the Raft log.
    pub head: Head,
    pub state: State,
}

impl fmt::Debug for LoadedCheckpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LoadedCheckpoint").field("head", &self.head).finish_non_exhaustive()
    }
}
