//! The service: what fronts call.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use audit::Trail;
use consensus::Replica;
use key_service::Barrier;
use types::{NodeId, Region};

use crate::door::Door;
use crate::intake::Intake;
use crate::reads::RelaxedReads;
use crate::record::Recorder;
use crate::rotations::{RotationCounts, RotationSettings};
use crate::sealing::{KeyCustody, Providers};
use crate::throttle::ServiceLimits;

/// The clock of this node, for what is not replicated: signature dates and stamps of forged answers.
pub use consensus::Clock;

/// Everything a front needs; clones share it.
#[derive(Clone)]
pub struct Service {
    pub(crate) door: Arc<Door<Replica>>,
    pub(crate) intake: Intake,
    pub(crate) providers: Providers,
}

impl std::fmt::Debug for Service {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Service({:?})", self.door.replicated)
    }
}

impl Service {
    /// Builds the service over a running replica, and has it work on keys whenever the replica leads. The first of the
    /// regions is the default one.
    #[expect(clippy::too_many_arguments, reason = "it is called once, by what puts a node together")]
    pub fn new(
        replica: Replica,
        barrier: Arc<Barrier>,
        custody: Arc<dyn KeyCustody>,
        regions: Vec<Region>,
        clock: Arc<dyn Clock>,
        recorder: Arc<dyn Recorder>,
        limits: ServiceLimits,
        relaxed_reads: RelaxedReads,
        trail: Arc<dyn Trail>,
    ) -> Self {
        let mut door = Door::new(replica, barrier, regions, clock, recorder, limits, relaxed_reads);
        door.custody = Some(custody.clone());
        door.recording.trail = trail;
        door.recording.unsealed();
        let door = Arc::new(door);
        let witness = Arc::downgrade(&door);
        door.replicated.witness_purges(move |purged| {
            if let Some(door) = witness.upgrade() {
                door.recording.purged(purged);
            }
        });
        tasks::spawn(crate::record::keep(Arc::downgrade(&door)));
        tasks::spawn(crate::keys::work::run(Arc::downgrade(&door)));
        Self { door, intake: Intake::default(), providers: Providers::new(custody) }
    }

    /// Records that the node seals itself.
    pub fn record_seal(&self) {
        self.door.recording.sealed();
    }

    /// Returns a function that records that this node gives its barrier terms to a sealed member. It does not keep the
    /// service alive.
    pub fn record_of_terms(&self) -> impl Fn(NodeId, SocketAddr) + Send + Sync + use<> {
        let door = Arc::downgrade(&self.door);
        move |member, address| {
            if let Some(door) = door.upgrade() {
                door.recording.gives_terms(member, address);
            }
        }
    }

    /// Has the node rotate secrets whenever it leads, for as long as the service is there.
    pub fn rotate(&self, settings: RotationSettings) {
        self.door.allow_loopback.store(settings.allow_loopback, Ordering::Relaxed);
        if let Some(helper) = &settings.helper {
            self.door.functions.run_in(helper);
        }
        let callees = self.reach(settings.destinations.clone(), settings.ports.clone());
        self.door.functions.call_only(Arc::new(callees));
        tasks::spawn(crate::rotations::run(Arc::downgrade(&self.door), settings));
    }

    /// The rotations that this node has seen through.
    pub fn rotation_counts(&self) -> RotationCounts {
        self.door.rotation_counters.counts()
    }

    /// Number of the requests that this node has under way, as it changes.
    pub fn requests_under_way(&self) -> Arc<AtomicUsize> {
        self.door.throttle.in_flight.clone()
    }

    /// The replica, for health and administration.
    pub fn replica(&self) -> &Replica {
        &self.door.replicated
    }

    /// Returns whether requests can be served: a leader is known, and the cluster has its root principal and keys.
    pub fn ready(&self) -> bool {
        self.replica().status().leader.is_some() && self.replica().local_state().state.cluster().is_some()
    }
}
