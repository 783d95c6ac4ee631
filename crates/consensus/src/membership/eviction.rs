//! Eviction: detects that this node no longer belongs to its cluster.
//!
//! A removed node no longer receives entries, so it has to find out from its peers, which reject every request from a
//! removed ID. Peers likewise notify a node whose data directory is a stale copy.
//!
//! No single peer is trusted. One peer's claim makes this node poll all the voters that it knows. The node evicts
//! itself if more than half of them agree, or if its own replicated state confirms the claim. Until the claim is
//! confirmed or refuted, a node whose directory may be a stale copy does not participate in Raft, since it may have
//! lost votes and acknowledged entries.
//!
//! A node without a membership may be told that its ID belongs to another data directory. It has no voters to poll and
//! nothing to lose, so it reports the mismatch to clients until it is added to the cluster.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use proto::raft::v1 as pb;
use proto::{status_reason, to_wire_error};
use tasks::Ticker;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tonic::{Code, Status};
use types::{ApiError, NodeId, Reason};

use crate::data_dir::rollback_detection::BootRecords;
use crate::data_dir::tombstone::NextEpoch;
use crate::handles::Handles;
use crate::peer::calls::PeerCalls;
use crate::peer::client::Traffic;
use crate::peer::handshake::PeerHandshakeError;
use crate::raft::view::RaftView;
use crate::replica::Replica;
use crate::status::STATUS_TIMEOUT;

/// How often a learner, or a node suspected of a rollback, polls the voters. After a suspicion is refuted, new claims
/// are ignored for the same interval.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Delay after polling the voters.
const POLL_PAUSE: Duration = Duration::from_millis(100);

/// Status message from a node that is not participating in Raft.
pub(crate) const SUSPECTED_ROLLBACK: &str = "this node's data directory may be a stale copy";
/// Metadata key for the data directory that a request is addressed to.
pub(crate) const DATA_METADATA: &str = "conclave-data";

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
        f.write_str(match self {
            Self::Superseded(next_epoch) => {
                return write!(
                    f,
                    "The cluster was restored or recovered without this node ({next_epoch}), so it cannot serve \
                     requests. Use another node."
                );
            }
            Self::Removed => {
                "This node was removed from the cluster and cannot serve requests. Use another node. The removed ID \
                 cannot be reused."
            }
            Self::OtherData => {
                "This node's ID belongs to another data directory, so it cannot serve requests. Use another node. A \
                 node that has lost its data cannot rejoin under the same ID: remove the ID with `conclave cluster \
                 remove-node`, and give the machine a new one with `conclave operator issue-node`. See \"Replace a \
                 node\" in the manual."
            }
            Self::OlderCopy => {
                "This node's data directory is a stale copy, so the node cannot serve requests. Use another node. \
                 Move the copy aside with `conclave server --rejoin` and join under a new ID."
            }
        })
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
    is_other: AtomicBool,
    check_requested: Notify,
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

    fn clear_suspicion(&self) {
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

/// A voter's verdict on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum VoterVerdict {
    Belongs,
    Removed,
    OlderCopy,
    /// The voter did not respond, or its response was not a verdict.
    None,
}

/// Returns whether a peer's response says that this node was removed.
pub(crate) fn is_removed_status(status: &Status) -> bool {
    let is_removed = status.code() == Code::PermissionDenied && status_reason(status) == Some(Reason::NodeRemoved);
    is_removed || PeerHandshakeError::find_in(status) == Some(PeerHandshakeError::Removed)
}

/// Returns whether a response says that the peer does not have the expected data directory.
pub(crate) fn is_other_data_status(status: &Status) -> bool {
    status.code() == Code::PermissionDenied && status_reason(status) == Some(Reason::OtherDataDirectory)
}

pub(crate) fn other_data() -> Status {
    to_wire_error(&ApiError::OTHER_DATA_DIRECTORY, "")
}

pub(crate) fn removed() -> Status {
    to_wire_error(&ApiError::NODE_REMOVED, "")
}

impl Replica {
    /// Returns why this node cannot serve requests, if it has found that it does not belong to its cluster.
    pub fn eviction_reason(&self) -> Option<EvictionReason> {
        let is_other = self.inner.handles.eviction.is_other.load(Ordering::Relaxed);
        let other = (is_other && self.inner.handles.view.members().is_empty()).then_some(EvictionReason::OtherData);
        self.inner.handles.eviction.current().or(other)
    }
}

/// Asks the voters whether this node still belongs to the cluster.
pub(crate) struct EvictionCheck {
    id: NodeId,
    view: RaftView,
    calls: PeerCalls,
    eviction: Arc<EvictionState>,
    boots: Arc<BootRecords>,
}

impl EvictionCheck {
    pub(crate) fn new(handles: &Handles) -> Arc<Self> {
        Arc::new(Self {
            id: handles.id,
            view: handles.view.clone(),
            calls: handles.calls.clone(),
            eviction: handles.eviction.clone(),
            boots: handles.boots.clone(),
        })
    }

    /// Polls all other voters and acts on the majority verdict.
    async fn poll_voters(&self) {
        let voters = self.view.voters();
        let others = voters.iter().filter(|id| **id != self.id);
        let words = join_all(others.map(|id| self.poll_voter(*id))).await;
        // With two voters, the other voter decides.
        let is_majority =
            |word: VoterVerdict| words.iter().filter(|verdict| **verdict == word).count() > words.len() / 2;
        if is_majority(VoterVerdict::Removed) {
            self.eviction.evict(EvictionReason::Removed);
        } else if is_majority(VoterVerdict::OlderCopy) {
            self.eviction.evict(EvictionReason::OlderCopy);
        } else if is_majority(VoterVerdict::Belongs) {
            self.eviction.clear_suspicion();
        }
    }

    async fn poll_voter(&self, voter: NodeId) -> VoterVerdict {
        let Some(mut client) = self.calls.peer_client(voter, Traffic::Command) else { return VoterVerdict::None };
        match tokio::time::timeout(STATUS_TIMEOUT, client.local_status(pb::LocalStatusRequest {})).await {
            Ok(Ok(status)) if !status.get_ref().sealed => VoterVerdict::Belongs,
            Ok(Err(status)) if is_removed_status(&status) => VoterVerdict::Removed,
            Ok(Err(status)) if self.boots.peer_reports_rollback(status.metadata()) => VoterVerdict::OlderCopy,
            _ => VoterVerdict::None,
        }
    }

    fn may_be_removed(&self) -> bool {
        self.view.server.borrow_watched().state == openraft::ServerState::Learner
            && self.view.members().contains_key(&self.id)
    }
}

/// Checks for eviction until the replica is dropped.
pub(crate) async fn run(ticker: Ticker<EvictionCheck>) {
    let Some(eviction) = ticker.owner().map(|evictions| evictions.eviction.clone()) else { return };
    loop {
        let was_notified = tokio::select! {
            () = eviction.check_requested.notified() => true,
            () = tokio::time::sleep(POLL_INTERVAL) => false,
        };
        let Some(evictions) = ticker.owner() else { return };
        if evictions.view.is_removed(evictions.id) {
            eviction.evict(EvictionReason::Removed);
        } else if was_notified || eviction.is_suspected() || evictions.may_be_removed() {
            evictions.poll_voters().await;
            drop(evictions);
            tokio::time::sleep(POLL_PAUSE).await;
        }
    }
}

/// Returns whether a request is addressed to this node's data directory. A request that does not specify a directory is
/// accepted.
pub(crate) fn matches_data_dir(named: Option<&str>, own: crate::data_dir::node_file::DataId) -> bool {
    named.is_none_or(|named| crate::data_dir::node_file::DataId::from_text(named) == Some(own))
}

/// Returns the error message for an attempt to reuse a removed ID.
pub(crate) fn id_reuse_message(id: NodeId) -> String {
    format!("node {id} was removed from the cluster, and its ID cannot be reused")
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
