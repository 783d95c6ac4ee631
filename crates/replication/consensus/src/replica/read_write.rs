//! Proposals, reads and the storage quota.
//!
//! Every proposal and read from outside this crate passes here, and waits while the cluster is below the
//! [floor](crate::protocol::maintenance::floor). The other crates therefore need no checks for earlier levels.

use std::sync::Arc;
use std::time::Duration;

use state::{Command, Proposal};
use tokio::time::Instant;

use crate::base::raft::state_machine::{AccessChanges, Published};
use crate::protocol::read::read_index::NoQuorum;
use crate::protocol::read::stale::StaleState;
use crate::protocol::write::propose::{ProposeError, Receipt};
use crate::protocol::write::storage_quota::StorageStatus;
use crate::replica::Replica;

impl Replica {
    /// Proposes a command and waits for its outcome.
    ///
    /// # Errors
    /// [`ProposeError::Unavailable`] means that nothing was appended. After [`ProposeError::Unknown`], the command may
    /// still be applied.
    pub async fn propose(&self, proposal: Proposal, deadline: impl Into<Instant>) -> Result<Receipt, ProposeError> {
        let deadline = deadline.into();
        self.wait_for_floor(self.local_state(), deadline).await.ok_or(ProposeError::Unavailable)?;
        self.inner.writes.propose(proposal, deadline).await
    }

    /// Like [`Self::propose`], but for a system command that is based on the current local state.
    pub async fn propose_as_system(&self, command: Command, timeout: Duration) -> Result<Receipt, ProposeError> {
        let published = self.local_state();
        let decided_at = published.applied_index;
        self.wait_for_floor(published, Instant::now() + timeout).await.ok_or(ProposeError::Unavailable)?;
        self.inner.writes.propose_as_system(command, decided_at, timeout).await
    }

    /// Returns the local state, which may be stale.
    pub fn local_state(&self) -> Arc<Published> {
        self.inner.handles.publisher.current()
    }

    /// Waits until this node has applied the entry at `index`.
    pub async fn wait_for_entry(&self, index: u64) {
        self.inner.handles.publisher.applied_at_least(index).await;
    }

    /// Subscribes to changes of identities, policies and keys on this node, starting with their current state.
    pub fn access_changes(&self) -> AccessChanges {
        self.inner.handles.publisher.access_changes()
    }

    /// Returns a state that contains every write acknowledged by any node before this call.
    ///
    /// # Errors
    /// Returns [`NoQuorum`] if no read index could be obtained before the deadline.
    pub async fn read_barrier(&self, deadline: impl Into<Instant>) -> Result<Arc<Published>, NoQuorum> {
        let deadline = deadline.into();
        let published = self.inner.reads.read_barrier(deadline).await?;
        self.wait_for_floor(published, deadline).await.ok_or(NoQuorum)
    }

    /// Returns a state that contains every change to identities, policies and keys acknowledged before this call, and
    /// every other write acknowledged at least `max_age` before it. Waits at most as long as [`Self::read_barrier`]
    /// would.
    ///
    /// # Errors
    /// Returns [`NoQuorum`] if the indexes could not be obtained and applied before the deadline.
    pub async fn read_stale(&self, max_age: Duration, deadline: impl Into<Instant>) -> Result<StaleState, NoQuorum> {
        let deadline = deadline.into();
        let StaleState { published, age } = self.inner.reads.read_stale(max_age, deadline).await?;
        let published = self.wait_for_floor(published, deadline).await.ok_or(NoQuorum)?;
        Ok(StaleState { published, age })
    }

    /// Returns the quotas and the latest count, which is normally less than a second old.
    pub fn storage_status(&self) -> StorageStatus {
        self.inner.writes.storage_status()
    }

    /// Returns the memory that this node may use, if it is known.
    pub fn memory_bytes(&self) -> Option<u64> {
        self.inner.writes.own_memory()
    }

    /// Returns `published`, or the first later state that has reached the floor.
    async fn wait_for_floor(&self, published: Arc<Published>, deadline: Instant) -> Option<Arc<Published>> {
        if !published.state.is_below_floor() {
            return Some(published);
        }
        // Boxed, so that the rare wait does not enlarge every request's future.
        Box::pin(self.inner.handles.publisher.at_floor(deadline)).await
    }
}
