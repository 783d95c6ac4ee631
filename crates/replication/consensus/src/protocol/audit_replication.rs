//! Replication of the audit trail between members. Audit records are encrypted and are never decrypted here.

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use proto::raft::v1 as pb;
use tonic::Status;
use types::{NodeId, Timestamp, TrailChain, TrailCopy, TrailFault, VerifyProgress, VerifyStep};

use crate::base::raft::state_machine::Publisher;
use crate::base::transport::audit_trail::{TrailParcel, TrailSource};
use crate::base::transport::calls::PeerCalls;
use crate::base::transport::errors::PeerError;

const NOT_OPEN: &str = "the audit trail is not open yet";
const COPY_STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for reading one response from the disk.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Asks a member for the status of its copy.
pub(crate) async fn copy_status_of(calls: &PeerCalls, id: NodeId) -> Result<TrailCopy, PeerError> {
    let request = pb::ReadTrailRequest { status_only: true, ..Default::default() };
    let response =
        calls.call_peer(id, COPY_STATUS_TIMEOUT, async move |mut peer| peer.read_trail(request).await).await?;
    let copy = response.status.ok_or_else(|| PeerError::Failed { id, why: "the response has no status".to_owned() })?;
    Ok(TrailCopy {
        records: copy.records,
        is_complete: copy.is_complete,
        drained: copy.drained.into_iter().map(NodeId).collect(),
        expired_before: Timestamp::from_millis(copy.expired_before_ms),
        evictions: copy.evictions.into(),
    })
}

fn copy_to(copy: TrailCopy) -> pb::TrailCopy {
    pb::TrailCopy {
        records: copy.records,
        is_complete: copy.is_complete,
        drained: copy.drained.into_iter().map(|id| id.0).collect(),
        expired_before_ms: copy.expired_before.as_millis(),
        evictions: copy.evictions.into(),
    }
}

fn chain_to(chain: &TrailChain) -> pb::TrailChain {
    let TrailChain { node, first, last, anchors, fault } = chain;
    let (fault_sequence, after, fault) =
        fault.clone().map(|TrailFault { sequence, after, what }| (sequence, after, what)).unwrap_or_default();
    let fault_after_ms = after.as_millis();
    pb::TrailChain {
        node: node.0,
        first: *first,
        last: *last,
        anchors: *anchors,
        fault_sequence,
        fault_after_ms,
        fault,
    }
}

pub(crate) fn chain_from(chain: pb::TrailChain) -> TrailChain {
    let fault = (!chain.fault.is_empty()).then(|| TrailFault {
        sequence: chain.fault_sequence,
        after: Timestamp::from_millis(chain.fault_after_ms),
        what: chain.fault,
    });
    let first = chain.first;
    let last = chain.last;
    let anchors = chain.anchors;
    TrailChain { node: NodeId(chain.node), first, last, anchors, fault }
}

/// The node's audit trail, which opens after the replica has started.
pub(crate) struct AuditTrail {
    pub(crate) source: OnceLock<Arc<dyn TrailSource>>,
    publisher: Publisher,
}

impl AuditTrail {
    pub(crate) const fn new(publisher: Publisher) -> Self {
        Self { source: OnceLock::new(), publisher }
    }

    pub(crate) fn get(&self) -> Option<&Arc<dyn TrailSource>> {
        self.source.get()
    }

    /// Returns whether this node can write audit records.
    pub(crate) fn is_trail_ready(&self) -> bool {
        self.get().is_none_or(|trail| trail.is_ready())
    }

    /// Passes a member's note to the audit trail. Returns whether the trail now holds the note.
    pub(crate) fn witness(&self, node: NodeId, note: &[u8]) -> bool {
        !note.is_empty() && self.get().is_some_and(|trail| trail.witness(node, note))
    }

    pub(crate) async fn verify(&self, step: VerifyStep) -> io::Result<VerifyProgress> {
        let source = self.get().ok_or_else(|| io::Error::other(NOT_OPEN))?;
        let verifying = source.verify(step, &self.publisher.current().state);
        verifying.await
    }

    /// Serves a member's request to verify the trail.
    pub(crate) async fn serve_verify(&self, request: pb::VerifyTrailRequest) -> io::Result<pb::VerifyTrailResponse> {
        let period = request.period_seconds.map(Duration::from_secs);
        let step = VerifyStep { id: request.id(), is_first: request.is_first, period };
        Ok(match self.verify(step).await? {
            VerifyProgress::Unfinished { verified, total } => pb::VerifyTrailResponse {
                chains: Vec::new(),
                is_unfinished: true,
                verified_records: verified,
                total_records: total,
            },
            VerifyProgress::Finished(chains) => {
                pb::VerifyTrailResponse { chains: chains.iter().map(chain_to).collect(), ..Default::default() }
            }
        })
    }

    /// Serves a member's request to replicate the trail.
    pub(crate) async fn trail_after(&self, request: pb::ReadTrailRequest) -> Result<pb::ReadTrailResponse, Status> {
        let Some(source) = self.get().cloned() else {
            return Err(Status::failed_precondition(NOT_OPEN));
        };
        if request.status_only {
            return Ok(pb::ReadTrailResponse { parcels: Vec::new(), status: Some(copy_to(source.copy_status())) });
        }
        let known = request.known.iter().map(|end| (NodeId(end.node), end.sequence)).collect();
        let read = tasks::blocking(move || source.parcels_after(&known));
        let read = tokio::time::timeout(READ_TIMEOUT, read).await;
        let read = read.map_err(|_| Status::deadline_exceeded("reading the audit trail timed out"))?;
        let read = read.map_err(io::Error::other).flatten().map_err(|error| Status::aborted(error.to_string()))?;
        let parcel = |TrailParcel { node, first, sealed }| pb::TrailParcel { node: node.0, first, sealed };
        Ok(pb::ReadTrailResponse { parcels: read.into_iter().map(parcel).collect(), status: None })
    }
}
