//! The write path: admitting and proposing a command, and forwarding proposals from a follower to the leader.

mod append;
pub(crate) mod batch;
pub(crate) mod forward;
pub(crate) mod memory_limit;
pub(crate) mod propose;
pub(crate) mod queue;
pub(crate) mod storage_quota;

use std::sync::Arc;

use storage::{Barrier, LogCodec};
use types::NodeId;

use crate::base::clock::Clock;
use crate::base::eligibility::eviction::EvictionState;
use crate::base::raft::state_machine::Publisher;
use crate::base::raft::type_config::Raft;
use crate::base::raft::view::RaftView;
use crate::base::transport::calls::PeerCalls;
use crate::base::transport::stream::ProposeStream;
use crate::protocol::audit_replication::AuditTrail;
use crate::protocol::handles::Handles;
use crate::protocol::read::Reads;
use crate::protocol::voter_poll::VoterPoll;
use crate::protocol::write::queue::ProposalQueue;
use crate::protocol::write::storage_quota::StorageMeter;

/// The write path.
pub(crate) struct Writes {
    codec: LogCodec,
    queue: ProposalQueue,
    storage: StorageMeter,
    propose_stream: ProposeStream,
    /// Lets tests make the queue's task panic.
    #[cfg(test)]
    pub(crate) breaks_queue: std::sync::OnceLock<()>,

    // Shared with other parts.
    id: NodeId,
    view: RaftView,
    raft: Raft,
    publisher: Publisher,
    calls: PeerCalls,
    eviction: Arc<EvictionState>,
    barrier: Arc<Barrier>,
    clock: Arc<dyn Clock>,
    voter_poll: Arc<VoterPoll>,
    trail: Arc<AuditTrail>,
    reads: Arc<Reads>,
}

impl Writes {
    pub(crate) fn new(handles: &Handles, reads: &Arc<Reads>, codec: LogCodec, queue: ProposalQueue) -> Arc<Self> {
        Arc::new(Self {
            codec,
            queue,
            storage: StorageMeter::new(handles.id),
            propose_stream: ProposeStream::default(),
            #[cfg(test)]
            breaks_queue: std::sync::OnceLock::new(),
            id: handles.id,
            view: handles.view.clone(),
            raft: handles.raft.clone(),
            publisher: handles.publisher.clone(),
            calls: handles.calls.clone(),
            eviction: handles.eviction.clone(),
            barrier: handles.barrier.clone(),
            clock: handles.clock.clone(),
            voter_poll: handles.voter_poll.clone(),
            trail: handles.trail.clone(),
            reads: reads.clone(),
        })
    }
}
