//! Work outside the request path: backups, compaction, garbage collection, purges of deleted resources, comparison of
//! state digests, scrubbing, and cluster upgrades.

pub(crate) mod backup;
pub(crate) mod clock_agreement;
pub(crate) mod compaction;
pub(crate) mod gc;
pub(crate) mod purge;
pub(crate) mod scrub;
pub(crate) mod state_digests;
pub(crate) mod upgrade;

use std::sync::{Arc, OnceLock};

use types::NodeId;

use crate::clock::Clock;
use crate::handles::Handles;
use crate::maintenance::purge::PurgeObserver;
use crate::peer::calls::PeerCalls;
use crate::raft::state_machine::Publisher;
use crate::raft::view::RaftView;
use crate::write::Writes;

/// Removes expired data from the replicated state while this node leads.
pub(crate) struct Cleanup {
    /// The purge callback, set once the service has started.
    purge_witness: OnceLock<PurgeObserver>,

    // Shared with other parts.
    id: NodeId,
    view: RaftView,
    publisher: Publisher,
    calls: PeerCalls,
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
            calls: handles.calls.clone(),
            clock: handles.clock.clone(),
            writes: writes.clone(),
        })
    }
}
