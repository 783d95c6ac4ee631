//! Cluster-wide work outside the request path: backups, garbage collection, purges of deleted resources, comparison of
//! state digests, and upgrades.

pub(crate) mod backup;
pub(crate) mod floor;
pub(crate) mod gc;
pub(crate) mod purge;
pub(crate) mod state_digests;
pub(crate) mod upgrade;

use std::sync::{Arc, OnceLock};

use types::NodeId;

use crate::base::clock::Clock;
use crate::base::raft::state_machine::Publisher;
use crate::base::raft::view::RaftView;
use crate::protocol::handles::Handles;
use crate::protocol::maintenance::purge::PurgeObserver;
use crate::protocol::voter_poll::VoterPoll;
use crate::protocol::write::Writes;

/// Removes expired data from the replicated state while this node leads.
pub(crate) struct Cleanup {
    /// The purge callback, set once the service has started.
    pub(crate) purge_witness: OnceLock<PurgeObserver>,

    // Shared with other parts.
    id: NodeId,
    view: RaftView,
    publisher: Publisher,
    voter_poll: Arc<VoterPoll>,
    clock: Arc<dyn Clock>,
    writes: Arc<Writes>,
}

impl Cleanup {
    pub(crate) fn new(handles: &Handles, writes: &Arc<Writes>) -> Arc<Self> {
        Arc::new(Self {
            purge_witness: OnceLock::new(),
            id: handles.id,
            view: handles.view.clone(),
            publisher: handles.publisher.clone(),
            voter_poll: handles.voter_poll.clone(),
            clock: handles.clock.clone(),
            writes: writes.clone(),
        })
    }
}
