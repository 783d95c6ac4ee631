//! The service handle that API frontends call.

pub(crate) mod administration;
pub(crate) mod offload;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use audit::Ticket;
use consensus::Replica;
use net::ClientIdentity;
use types::{NodeId, limits};

use crate::pipeline::Pipeline;
use crate::pipeline::egress::{Destinations, EgressPolicy};
use crate::pipeline::intake::Intake;
use crate::service::offload::Offload;

/// This node's clock, for times that are not replicated: signature dates and timestamps in synthesized responses.
pub use consensus::Clock;

/// Everything a frontend needs. Clones share the same state.
#[derive(Clone)]
pub struct Service {
    pub(crate) pipeline: Arc<Pipeline<Replica>>,
    pub(crate) intake: Intake,
    pub(crate) offload: Offload,
}

impl std::fmt::Debug for Service {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Service({:?})", self.pipeline.replicated)
    }
}

impl Service {
    /// Writes an audit record that the node was unsealed by `callers`, or automatically if there are none.
    pub fn record_unseal(&self, callers: &[(ClientIdentity, IpAddr)]) {
        self.pipeline.recording.unsealed(callers);
    }

    /// Writes an audit record that an operator unfenced the node while it was stopped.
    pub fn record_unfence(&self, details: BTreeMap<String, String>) -> Ticket {
        self.pipeline.recording.unfenced(details)
    }

    /// Writes an audit record that the node is sealing itself.
    pub fn record_seal(&self) {
        self.pipeline.recording.sealed();
    }

    /// Writes an audit record for each membership change from now on.
    pub fn record_membership_changes(&self) {
        let pipeline = Arc::downgrade(&self.pipeline);
        self.replica().observe_membership(move |event| {
            if let Some(pipeline) = pipeline.upgrade() {
                pipeline.recording.membership_changed(event);
            }
        });
    }

    /// Returns a callback that writes an audit record when this node sends its barrier key terms to a sealed member.
    /// The callback does not keep the service alive.
    pub fn term_transfer_recorder(&self) -> impl Fn(NodeId, SocketAddr) + Send + Sync + use<> {
        let pipeline = Arc::downgrade(&self.pipeline);
        move |member, address| {
            if let Some(pipeline) = pipeline.upgrade() {
                pipeline.recording.peer_unsealed(member, address);
            }
        }
    }

    /// Returns a callback that writes an audit record when a CA is added to this node's file (`true`) or deleted from it.
    /// The callback does not keep the service alive.
    pub fn client_ca_file_recorder(&self) -> impl Fn(&str, bool) + Send + Sync + use<> {
        let pipeline = Arc::downgrade(&self.pipeline);
        move |ca, is_added| {
            if let Some(pipeline) = pipeline.upgrade() {
                drop(pipeline.recording.client_ca_file_changed(ca, is_added));
            }
        }
    }

    /// Commits the queued last-accessed dates of secrets and last-used times of access keys, before the node stops.
    /// Gives up quickly if there is no quorum.
    pub async fn flush_usage_dates(&self) {
        let key_uses = tokio::time::timeout(limits::TOUCH_WAIT, self.pipeline.key_uses.propose());
        let _ = tokio::join!(self.pipeline.access_dates.flush(), key_uses);
    }

    /// Returns a live gauge of the requests in flight on this node.
    pub fn in_flight(&self) -> Arc<AtomicUsize> {
        self.pipeline.throttle.in_flight.clone()
    }

    /// Builds an egress policy that allows `destinations`, except for the cluster itself.
    pub(crate) fn reach(&self, destinations: Destinations, ports: Vec<u16>) -> EgressPolicy {
        let replica = self.replica().clone();
        let members = Box::new(move || replica.members().into_values().collect());
        EgressPolicy::outside_cluster(destinations, ports, members)
    }

    /// Returns the replica, for health checks and administration.
    pub fn replica(&self) -> &Replica {
        &self.pipeline.replicated
    }

    /// Returns whether requests can be served: a leader is known, and the cluster has its root principal and keys.
    pub fn ready(&self) -> bool {
        self.replica().status().leader.is_some() && self.replica().local_state().state.cluster().is_some()
    }
}
