//! Whether this node still belongs to its cluster. The [eviction check](crate::protocol::membership::eviction)
//! confirms or refutes its peers' claims.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::base::data_dir::node_file::REPLACE_NODE_STEPS;
use crate::base::data_dir::tombstone::NextEpoch;
use crate::base::raft::view::RaftView;

/// How often a learner, or a node suspected of a rollback, polls the voters. After a suspicion is refuted, new claims
/// are ignored for the same interval.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Status message from a node that is not participating in Raft.
pub(crate) const SUSPECTED_ROLLBACK: &str = "this node's data directory may be a stale copy";

/// Why this node must never again serve under its ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EvictionReason {
    /// The node was removed from the membership.
    Removed,
    /// The cluster associates this ID with another data directory, which has been lost.
    OtherData,
    /// The cluster has seen a later state of this node's data directory.
    OlderCopy,
    /// The cluster was restored from a backup, or recovered from a survivor, without this node.
    Superseded(NextEpoch),
}

impl EvictionReason {
    /// Returns whether the node must also stop participating in Raft.
    pub(crate) const fn is_fenced(self) -> bool {
        matches!(self, Self::OlderCopy | Self::Superseded(_))
    }
}

impl fmt::Display for EvictionReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Superseded(next_epoch) => write!(
                f,
                "The cluster was restored or recovered without this node on {next_epoch}, so it cannot serve \
                 requests. Use another node."
            ),
            Self::Removed => f.write_str(
                "This node was removed from the cluster and cannot serve requests. Use another node. The removed ID \
                 cannot be reused.",
            ),
            Self::OtherData => write!(
                f,
                "This node's ID belongs to another data directory, so it cannot serve requests. Use another node. A \
                 node that has lost its data cannot rejoin under the same ID. {REPLACE_NODE_STEPS}."
            ),
            Self::OlderCopy => write!(
                f,
                "This node's data directory is a stale copy, so the node cannot serve requests. Use another node. \
                 {REPLACE_NODE_STEPS}."
            ),
        }
    }
}

/// Whether this node has been evicted or is suspected of running on a stale copy of its data directory.
pub(crate) struct EvictionState {
    /// Never cleared once set.
    expelled: watch::Sender<Option<EvictionReason>>,
    /// A peer claims that this node's data directory is a stale copy, and the voters have not refuted the claim.
    doubt: AtomicBool,
    refuted: Mutex<Option<Instant>>,
    /// Set if this node, while it had no membership, received a request with its node ID but a different data directory
    /// ID.
    pub(crate) is_other: AtomicBool,
    pub(crate) check_requested: Notify,
    /// Wakes the task that writes the tombstone.
    on_eviction: Arc<Notify>,
}

impl EvictionState {
    pub(crate) fn new(on_eviction: Arc<Notify>) -> Self {
        Self {
            expelled: watch::Sender::new(None),
            doubt: AtomicBool::new(false),
            refuted: Mutex::default(),
            is_other: AtomicBool::new(false),
            check_requested: Notify::new(),
            on_eviction,
        }
    }

    pub(crate) fn current(&self) -> Option<EvictionReason> {
        *self.expelled.borrow()
    }

    /// Returns whether this node must not participate in Raft because it may have lost votes or acknowledged entries.
    pub(crate) fn is_fenced(&self) -> bool {
        self.is_suspected() || self.current().is_some_and(EvictionReason::is_fenced)
    }

    pub(crate) fn is_superseded(&self) -> bool {
        matches!(self.current(), Some(EvictionReason::Superseded(_)))
    }

    /// Returns whether this node has been added to a cluster and has not been evicted. If not, there is no point in
    /// waiting for a leader.
    pub(crate) fn is_in_cluster(&self, view: &RaftView) -> bool {
        self.current().is_none() && view.server.borrow_watched().membership_config.nodes().next().is_some()
    }

    /// Records the eviction. The first reason is kept, unless `why` fences the node and the first reason does not.
    pub(crate) fn evict(&self, why: EvictionReason) {
        let is_new = self.expelled.send_if_modified(|current| {
            let takes_effect = current.is_none_or(|first| why.is_fenced() && !first.is_fenced());
            if takes_effect {
                *current = Some(why);
            }
            takes_effect
        });
        if is_new {
            tracing::error!(reason = %why, "this node no longer belongs to the cluster");
        }
        self.on_eviction.notify_one();
    }

    /// Triggers a poll of the voters.
    pub(crate) fn request_poll(&self) {
        self.check_requested.notify_one();
    }

    /// Records a peer's claim that this node's data directory is a stale copy.
    pub(crate) fn suspect_rollback(&self) {
        let refuted = *self.refuted.lock();
        if refuted.is_some_and(|at| at.elapsed() < POLL_INTERVAL) {
            return;
        }
        if !self.doubt.swap(true, Ordering::Relaxed) {
            tracing::warn!("a peer reports that this node's data directory is a stale copy; checking with the voters");
        }
        self.request_poll();
    }

    pub(crate) fn is_suspected(&self) -> bool {
        self.doubt.load(Ordering::Relaxed)
    }

    pub(crate) fn clear_suspicion(&self) {
        if self.doubt.load(Ordering::Relaxed) {
            *self.refuted.lock() = Some(Instant::now());
            self.doubt.store(false, Ordering::Relaxed);
            tracing::warn!("a majority of voters accept this node's data directory; resuming");
        }
    }

    /// Records that this node, which has no membership, received a request addressed to another data directory.
    pub(crate) fn record_data_mismatch(&self) {
        if !self.is_other.swap(true, Ordering::Relaxed) {
            tracing::error!(reason = %EvictionReason::OtherData, "peers expect a different data directory for this node ID");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_reason_can_only_add_fencing() {
        let superseded = EvictionReason::Superseded(NextEpoch { epoch: 2, at: types::Timestamp::from_millis(1) });
        for (first, second, expected) in [
            (EvictionReason::OlderCopy, EvictionReason::Removed, EvictionReason::OlderCopy),
            (superseded, EvictionReason::OlderCopy, superseded),
            (EvictionReason::Removed, superseded, superseded),
        ] {
            let state = EvictionState::new(Arc::default());
            state.evict(first);
            state.evict(second);
            assert_eq!(state.current(), Some(expected), "{first:?}, then {second:?}");
        }
    }
}
