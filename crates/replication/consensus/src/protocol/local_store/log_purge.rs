//! Purges the log behind a checkpoint.
//!
//! A leader's Raft postpones a purge until no follower is being sent those entries. This module makes sure that the
//! purge still happens.

use openraft::async_runtime::watch::WatchReceiver;

use crate::protocol::local_store::LocalStore;
use crate::protocol::local_store::checkpoint::CheckpointError;

/// The log indexes up to which entries are to be purged.
#[derive(Default)]
pub(super) struct LogPurge {
    due: Option<u64>,
    /// The part that Raft has been asked for.
    requested: Option<u64>,
}

impl LogPurge {
    /// Returns the index to ask Raft for, given that the log has been purged up to `purged`.
    fn next_request(&mut self, purged: Option<u64>, is_leader: bool) -> Option<u64> {
        let due = self.due.filter(|due| purged < Some(*due))?;
        let is_postponed = purged < self.requested;
        if is_postponed && is_leader {
            // A higher index would replace this one, and a slow follower might never reach the latest.
            return self.requested;
        }
        // Raft does not resume a purge after it has stopped leading, and ignores an index that it has already been
        // given. It never purges beyond the checkpoint.
        Some(if self.requested.replace(due) == Some(due) { due + 1 } else { due })
    }
}

impl LocalStore {
    /// Starts purging the log up to an index that the checkpoint covers.
    pub(super) async fn purge(&self, up_to: u64) -> Result<(), CheckpointError> {
        {
            let mut purge = self.log_purge.lock();
            purge.due = purge.due.max(Some(up_to));
        }
        self.continue_purge().await
    }

    /// Continues an unfinished purge. Must be called periodically.
    pub(super) async fn continue_purge(&self) -> Result<(), CheckpointError> {
        let purged = self.log.state().purged.map(|id| id.index);
        let is_leader = self.raft.metrics().borrow_watched().state.is_leader();
        let Some(up_to) = self.log_purge.lock().next_request(purged, is_leader) else { return Ok(()) };
        self.raft.trigger().purge_log(up_to).await.map_err(|_| CheckpointError::Stopping)
    }
}
