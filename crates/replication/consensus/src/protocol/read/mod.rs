//! The read path: linearizable reads through a shared read index, stale reads, and detection of a lost quorum.

pub(crate) mod leadership;
pub(crate) mod quorum;
pub(crate) mod read_index;
pub(crate) mod stale;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use types::NodeId;

use crate::base::config::Timing;
use crate::base::eligibility::eviction::EvictionState;
use crate::base::raft::commit_delay::CommitDelay;
use crate::base::raft::leader_state::LeaderState;
use crate::base::raft::log_store::VoteReader;
use crate::base::raft::state_machine::Publisher;
use crate::base::raft::view::RaftView;
use crate::base::transport::calls::PeerCalls;
use crate::base::transport::stream::{ConfirmLeaderStream, ReadIndexStream};
use crate::protocol::audit_replication::AuditTrail;
use crate::protocol::epoch_check::EpochCheck;
use crate::protocol::handles::Handles;
use crate::protocol::read::leadership::Confirmations;
use crate::protocol::read::quorum::Quorum;
use crate::protocol::read::read_index::ReadIndexRounds;

/// The read path.
pub(crate) struct Reads {
    pub(crate) rounds: ReadIndexRounds,
    confirmations: Confirmations,
    quorum: Quorum,
    /// Whether this node has caught up with the cluster since it started.
    caught_up: AtomicBool,
    pub(crate) confirm_leader_stream: ConfirmLeaderStream,
    read_index_stream: ReadIndexStream,

    // Shared with other parts.
    id: NodeId,
    view: RaftView,
    leader_state: LeaderState,
    publisher: Publisher,
    vote: VoteReader,
    calls: PeerCalls,
    eviction: Arc<EvictionState>,
    commit_delay: Arc<CommitDelay>,
    trail: Arc<AuditTrail>,
    epoch_check: Arc<EpochCheck>,
}

impl Reads {
    pub(crate) fn new(
        handles: &Handles,
        epoch_check: &Arc<EpochCheck>,
        rounds: ReadIndexRounds,
        timing: Timing,
    ) -> Arc<Self> {
        Arc::new(Self {
            rounds,
            confirmations: Confirmations::new(timing.heartbeat),
            quorum: Quorum::new(timing.election_max * handles.timeouts.elections),
            caught_up: AtomicBool::new(false),
            confirm_leader_stream: ConfirmLeaderStream::default(),
            read_index_stream: ReadIndexStream::default(),
            id: handles.id,
            view: handles.view.clone(),
            leader_state: handles.leader_state.clone(),
            publisher: handles.publisher.clone(),
            vote: handles.vote.clone(),
            calls: handles.calls.clone(),
            eviction: handles.eviction.clone(),
            commit_delay: handles.commit_delay.clone(),
            trail: handles.trail.clone(),
            epoch_check: epoch_check.clone(),
        })
    }
}
