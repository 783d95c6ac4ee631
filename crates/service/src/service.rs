//! The service: what fronts call.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use consensus::Replica;
use types::NodeId;

use crate::pipeline::Pipeline;
use crate::pipeline::egress::{Destinations, Reach};
use crate::pipeline::intake::Intake;

/// The clock of this node, for what is not replicated: signature dates and stamps of forged answers.
pub use consensus::Clock;

/// Everything a front needs; clones share it.
#[derive(Clone)]
pub struct Service {
    pub(crate) pipeline: Arc<Pipeline<Replica>>,
    pub(crate) intake: Intake,
}

impl std::fmt::Debug for Service {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Service({:?})", self.pipeline.replicated)
    }
}

impl Service {
    /// Records that the node seals itself.
    pub fn record_seal(&self) {
        self.pipeline.recording.sealed();
    }

    /// Returns a function that records that this node gives its barrier terms to a sealed member. It does not keep the
    /// service alive.
    pub fn record_of_terms(&self) -> impl Fn(NodeId, SocketAddr) + Send + Sync + use<> {
        let pipeline = Arc::downgrade(&self.pipeline);
        move |member, address| {
            if let Some(pipeline) = pipeline.upgrade() {
                pipeline.recording.gives_terms(member, address);
            }
        }
    }

    /// Number of the requests that this node has under way, as it changes.
    pub fn requests_under_way(&self) -> Arc<AtomicUsize> {
        self.pipeline.throttle.in_flight.clone()
    }

    /// The addresses that this node may call: `destinations`, and none of the cluster itself.
    pub(crate) fn reach(&self, destinations: Destinations, ports: Vec<u16>) -> Reach {
        let replica = self.replica().clone();
        let members = Box::new(move || replica.members().into_values().collect());
        Reach::outside_cluster(destinations, ports, members)
    }

    /// The replica, for health and administration.
    pub fn replica(&self) -> &Replica {
        &self.pipeline.replicated
    }

    /// Returns whether requests can be served: a leader is known, and the cluster has its root principal and keys.
    pub fn ready(&self) -> bool {
        self.replica().status().leader.is_some() && self.replica().local_state().state.cluster().is_some()
    }
}
