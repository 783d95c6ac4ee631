//! Collects the members' facts for the health checks.
//!
//! Each node attaches a report about itself to its status response. This crate only transports the reports.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use proto::raft::v1 as pb;
use types::NodeId;

use crate::base::transport::client::PeerClient;
use crate::base::transport::errors::{PeerError, root_cause};
use crate::base::transport::status::{self, PeerStatus, STATUS_TIMEOUT};
use crate::replica::Replica;

/// Timeout for a member's status. It is generous, because a member that misses it is reported as down.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// A member's response to a health probe.
#[derive(Clone, Debug)]
pub struct MemberProbe {
    pub status: PeerStatus,
    /// The member's encoded report. Empty if the member is sealed or still starting.
    pub report: Bytes,
    /// `None` if the member's clock could not be read in time.
    pub clock: Option<ClockReading>,
}

/// A member's clock, relative to this node's.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClockReading {
    pub ahead_ms: i64,
    /// The largest possible measurement error.
    pub error_ms: u64,
}

impl Replica {
    /// Registers the function that encodes this node's report. It runs on every status request and must not block.
    pub fn register_health_report(&self, encode: impl Fn() -> Vec<u8> + Send + Sync + 'static) {
        let _first = self.inner.reporter.health_report.0.set(Box::new(encode));
    }

    /// Fetches the status, report and clock of a member, which may be this node.
    pub async fn probe_member(&self, id: NodeId) -> Result<MemberProbe, PeerError> {
        if id == self.id() {
            let status = PeerStatus { status: self.status(), version: self.version().to_owned(), sealed: false };
            let report = self.inner.reporter.health_report.encode();
            let clock = Some(ClockReading::default());
            return Ok(MemberProbe { status, report, clock });
        }
        let cause = Arc::new(OnceLock::new());
        let observed = cause.clone();
        let request = async move |mut peer: PeerClient| {
            peer.local_status(pb::LocalStatusRequest::default())
                .await
                .inspect_err(|status| _ = observed.set(root_cause(status)))
        };
        let response = self.inner.handles.calls.call_peer(id, PROBE_TIMEOUT, request).await;
        let response = response.map_err(|error| match (error, cause.get()) {
            (PeerError::NoResponse(_), Some(why)) => PeerError::Failed { id, why: why.clone() },
            (error, _) => error,
        })?;
        let report = response.health_report.clone();
        let status = status::status_from(response).map_err(|error| PeerError::Failed { id, why: error.to_string() })?;
        let clock = if status.sealed { None } else { self.probe_clock(id).await };
        Ok(MemberProbe { status, report, clock })
    }

    async fn probe_clock(&self, id: NodeId) -> Option<ClockReading> {
        let request = async move |mut peer: PeerClient| peer.local_clock(pb::LocalClockRequest {}).await;
        let before = self.inner.handles.clock.system().as_millis();
        let theirs = self.inner.handles.calls.call_peer(id, STATUS_TIMEOUT, request).await.ok()?.now_ms;
        let after = self.inner.handles.clock.system().as_millis();
        let ahead_ms = theirs.checked_signed_diff(before.midpoint(after))?;
        Some(ClockReading { ahead_ms, error_ms: after.abs_diff(before).div_ceil(2) })
    }
}
