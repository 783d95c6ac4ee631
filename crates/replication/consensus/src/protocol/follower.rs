//! What a follower adds to openraft's handling of a leader's messages.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use openraft::async_runtime::watch::WatchReceiver;
use tonic::Status;
use types::NodeId;

use crate::base::raft::type_config::{LogId, Raft};
use crate::protocol::handles::Handles;

/// Checks a leader's log against the entries that this node has applied.
pub(crate) struct Follower {
    /// Set after seeing a leader that is missing entries this node has applied.
    pub(crate) outlived: AtomicBool,
    /// Set once a leader has sent this node entries or a heartbeat, or this node has led.
    pub(crate) reached: AtomicBool,

    // Shared with other parts.
    raft: Raft,
}

impl Follower {
    pub(crate) fn new(handles: &Handles) -> Arc<Self> {
        Arc::new(Self { outlived: AtomicBool::new(false), reached: AtomicBool::new(false), raft: handles.raft.clone() })
    }

    pub(crate) fn mark_reached(&self) {
        self.reached.store(true, Ordering::Relaxed);
    }

    /// Rejects a leader whose log lacks an entry that this node has applied.
    ///
    /// Raft rules this out, and openraft would stop the node. However, two nodes that have both lost acknowledged
    /// entries can elect each other, and then this node is the one that still has the acknowledged data.
    pub(crate) fn ensure_applied_entries_retained(
        &self,
        sender: NodeId,
        reported: impl IntoIterator<Item = LogId>,
    ) -> Result<(), Status> {
        let Some(applied) = self.raft.metrics().borrow_watched().last_applied else { return Ok(()) };
        if reported.into_iter().all(|id| id.index > applied.index || id <= applied) {
            return Ok(());
        }
        if !self.outlived.swap(true, Ordering::Relaxed) {
            tracing::error!(%sender, applied = applied.index, "the leader has lost entries that this node has applied");
        }
        Err(Status::failed_precondition("the sender has lost entries that the cluster acknowledged"))
    }
}
