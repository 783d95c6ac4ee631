//! What the read path may do with Raft: inspect its exact state, and give up the leadership.

use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::VoteRequest;
use openraft::{RaftState, ServerState};
use types::NodeId;

use crate::base::raft::type_config::{Config, LeaderId, LogId, Raft, Vote};

/// The fictitious candidate that a leader votes for in order to step down. No node has this ID, and all real IDs are
/// higher.
const PHANTOM_CANDIDATE: NodeId = NodeId(0);

#[derive(Clone)]
pub(crate) struct LeaderState {
    raft: Raft,
}

impl LeaderState {
    pub(crate) const fn new(raft: Raft) -> Self {
        Self { raft }
    }

    /// Runs `read` in Raft's task. Returns `None` if Raft has stopped.
    pub(crate) async fn inspect<T: Send + 'static>(
        &self,
        read: impl FnOnce(&RaftState<Config>) -> T + Send + 'static,
    ) -> Option<T> {
        self.raft.with_raft_state(read).await.ok()
    }

    /// Steps down if this node is the leader.
    ///
    /// openraft keeps a leader in place until it sees a higher vote, so this node votes for a nonexistent candidate in
    /// the next Raft term. It then has no leader, its followers stop receiving heartbeats and can hold an election, and
    /// any leader of that term or a later one has a higher vote still. openraft rejects the vote while a quorum is
    /// acknowledging this leader.
    pub(crate) async fn step_down(&self) {
        let Vote { leader_id, .. } = {
            let metrics = self.raft.server_metrics();
            let server = metrics.borrow_watched();
            if server.state != ServerState::Leader {
                return;
            }
            server.vote
        };
        let request = VoteRequest {
            vote: Vote {
                leader_id: LeaderId { term: leader_id.term + 1, node_id: PHANTOM_CANDIDATE },
                committed: false,
            },
            // Claim to have a longer log than any voter, regardless of any appends in progress. openraft panics if
            // it computes the index after `u64::MAX`.
            last_log_id: Some(LogId::new(leader_id, u64::MAX - 1)),
            leadership_transfer_from: None,
        };
        match self.raft.vote(request).await {
            Ok(response) if response.vote_granted => tracing::warn!("leader lost its quorum and stepped down"),
            Ok(_) => tracing::debug!("not stepping down: a quorum acknowledged this leader after all"),
            Err(error) => tracing::debug!(%error, "raft has stopped"),
        }
    }
}
