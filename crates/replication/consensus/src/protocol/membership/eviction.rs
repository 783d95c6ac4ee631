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

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::watch::WatchReceiver;
use proto::raft::v1 as pb;
use tasks::Ticker;
use types::NodeId;

use crate::base::eligibility::boot_records::BootRecords;
use crate::base::eligibility::eviction::{EvictionReason, EvictionState, POLL_INTERVAL};
use crate::base::raft::view::RaftView;
use crate::base::transport::calls::PeerCalls;
use crate::base::transport::client::Traffic;
use crate::base::transport::errors::is_removed_status;
use crate::base::transport::status::STATUS_TIMEOUT;
use crate::protocol::handles::Handles;

/// Delay after polling the voters.
const POLL_PAUSE: Duration = Duration::from_millis(100);

/// A voter's verdict on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum VoterVerdict {
    Belongs,
    Removed,
    OlderCopy,
    /// The voter did not respond, or its response was not a verdict.
    None,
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
        match tokio::time::timeout(STATUS_TIMEOUT, client.local_status(pb::LocalStatusRequest::default())).await {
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
