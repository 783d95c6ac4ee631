//! `/healthz` and `/readyz`, for load balancers and process supervisors. Neither reveals anything secret.
//!
//! A node is ready unless it would reject every secret read. Load shedding does not make a node unready: it affects
//! only some callers, and taking a busy node out of service would overload the others.

pub(crate) mod disk;
pub(crate) mod grpc_service;
pub(crate) mod rate_limit;

use std::borrow::Cow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use audit::{NodeTrail, Trail};
use axum::extract::State;
use consensus::{Replica, Role};
use http::StatusCode;
use parking_lot::Mutex;
use service::Service;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use types::limits::REQUEST_DEADLINE;

/// The interval between probes of the read path, after a success and after a failure.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Reports that the process is alive. Released probes match the second line, which says `standby` for every node but
/// the leader. The third has the exact role.
pub(crate) async fn live(State(replica): State<Replica>) -> &'static str {
    match replica.status().role {
        Role::Leader => "ok\nleader\nrole: leader\n",
        Role::Follower | Role::Candidate => "ok\nstandby\nrole: follower\n",
        Role::Learner if is_standby(&replica) => "ok\nstandby\nrole: standby\n",
        Role::Learner => "ok\nstandby\nrole: learner\n",
    }
}

fn is_standby(replica: &Replica) -> bool {
    replica.members().contains_key(&replica.id()) && service::is_standby(&replica.local_state().state, replica.id())
}

/// Reports whether reads can succeed on this node.
pub(crate) async fn ready(State(readiness): State<Arc<Readiness>>) -> (StatusCode, String) {
    match readiness.failure() {
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
        None => (StatusCode::OK, "ready\n".to_owned()),
    }
}

/// The conditions under which an unsealed node serves reads.
pub(crate) struct Readiness {
    service: Service,
    trail: Arc<NodeTrail>,
    stopping: CancellationToken,
    /// Why the last probe failed, if it did.
    stalled: Mutex<Option<&'static str>>,
}

impl Readiness {
    /// Probes the read path in the background until `stopping` is cancelled.
    pub(crate) fn start(service: &Service, trail: &Arc<NodeTrail>, stopping: &CancellationToken) -> Arc<Self> {
        let service = service.clone();
        let trail = trail.clone();
        let readiness = Arc::new(Self { service, trail, stopping: stopping.clone(), stalled: Mutex::default() });
        let probe = stopping.clone().run_until_cancelled_owned(readiness.clone().watch());
        readiness.service.replica().supervisor().critical().spawn("readiness probe", async move { _ = probe.await });
        readiness
    }

    /// Returns why reads would fail, or `None` if the node is ready.
    pub(crate) fn failure(&self) -> Option<Cow<'static, str>> {
        self.known_failure().or_else(|| self.stall().map(Cow::from))
    }

    /// Returns whether clients should move to another node. An election is no reason, because requests wait for its
    /// result on every node. One that takes too long becomes a loss of quorum.
    pub(crate) fn has_outage(&self) -> bool {
        self.known_outage().is_some() || self.stall().is_some()
    }

    /// Returns why the last probe of the read path timed out, if it did.
    pub(crate) fn stall(&self) -> Option<&'static str> {
        *self.stalled.lock()
    }

    /// Checks the conditions that the node already tracks.
    fn known_failure(&self) -> Option<Cow<'static, str>> {
        self.known_outage().or_else(|| (!self.service.ready()).then_some("not ready".into()))
    }

    fn known_outage(&self) -> Option<Cow<'static, str>> {
        let replica = self.service.replica();
        let reason = if self.stopping.is_cancelled() {
            "stopping"
        } else if replica.eviction_reason().is_some() {
            "not a member"
        } else if replica.history_conflict().is_some_and(|conflict| conflict.must_wait) {
            "history conflict"
        } else if let Some(member) = replica.outdated_member() {
            return Some(member.to_string().into());
        } else if !replica.has_quorum() {
            "no quorum"
        } else if !replica.was_reached_by_leader() {
            // Otherwise a rolling restart would go on to stop the next voter.
            "not reached by the leader"
        } else if !replica.has_caught_up() {
            "catching up"
        } else if replica.local_state().state.is_below_floor() {
            "raising the cluster version"
        } else {
            return self.trail.ready().err().map(|reason| format!("cannot record requests: {reason}").into());
        };
        Some(reason.into())
    }

    /// Detects that the node has fallen behind since it started, which no status flag reflects.
    async fn watch(self: Arc<Self>) {
        loop {
            let stalled = if self.known_failure().is_some() { None } else { self.probe().await };
            // A probe that failed for a known reason must not keep the node unready after that reason is gone.
            let stalled = stalled.filter(|_| self.known_failure().is_none());
            *self.stalled.lock() = stalled;
            sleep(if stalled.is_some() { RETRY_INTERVAL } else { PROBE_INTERVAL }).await;
        }
    }

    /// Waits for the read barrier, as every read does, with the same deadline as a request.
    async fn probe(&self) -> Option<&'static str> {
        let passed = self.service.replica().read_barrier(Instant::now() + REQUEST_DEADLINE).await;
        passed.is_err().then_some("behind the leader")
    }
}
