//! Replication, verification and signing of the audit trail.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use proto::raft::v1 as pb;
use types::{NodeId, TrailCopy, VerifyProgress, VerifyStep};

use crate::base::raft::type_config::Node;
use crate::base::transport::audit_trail::{TrailParcel, TrailSource};
use crate::base::transport::client::Traffic;
use crate::base::transport::errors::PeerError;
use crate::base::transport::stub::PeerClient;
use crate::protocol::audit_replication::{chain_from, copy_status_of};
use crate::replica::Replica;

/// Timeout for a few megabytes of audit records to cross a narrow link. A dead connection fails much sooner, and the peer
/// limits the wait for its own disk.
const TRAIL_TIMEOUT: Duration = Duration::from_mins(5);
/// Timeout for one step of a peer's verification. It must be shorter than the client's timeout.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(50);

/// A source of audit records. It remains usable after the node's removal, so that its last records can be fetched.
#[derive(Clone, Debug)]
pub struct TrailPeer {
    pub id: NodeId,
    node: Node,
}

impl Replica {
    /// Registers this node's audit trail, so that other members can replicate it.
    pub fn register_trail(&self, source: Arc<dyn TrailSource>) {
        // A node has only one trail, so this is set once.
        let _first = self.inner.handles.peers.trail.set(Arc::downgrade(&source));
        let _first = self.inner.handles.trail.source.set(source);
    }

    /// Returns the other members, as sources of audit records.
    pub fn trail_peers(&self) -> Vec<TrailPeer> {
        let others = self.members().into_keys().filter(|id| *id != self.id());
        others.filter_map(|id| Some(TrailPeer { id, node: self.inner.handles.view.node(id)? })).collect()
    }

    /// Fetches a peer's audit records that follow `known`. The result is empty if there are none.
    pub async fn peer_trail(
        &self,
        peer: &TrailPeer,
        known: &BTreeMap<NodeId, u64>,
    ) -> Result<Vec<TrailParcel>, PeerError> {
        let handles = &self.inner.handles;
        let known = known.iter().map(|(node, sequence)| pb::TrailEnd { node: node.0, sequence: *sequence }).collect();
        let request = pb::ReadTrailRequest { known, packed: true, status_only: false };
        let client = handles.peers.client(peer.id, &peer.node, Traffic::Audit);
        let mut client = client.map_err(|error| PeerError::Failed { id: peer.id, why: error.to_string() })?;
        let response = handles.calls.await_response(peer.id, TRAIL_TIMEOUT, client.read_trail(request)).await?;
        let parcel = |parcel: pb::TrailParcel| TrailParcel {
            node: NodeId(parcel.node),
            first: parcel.first,
            sealed: parcel.sealed,
        };
        Ok(response.parcels.into_iter().map(parcel).collect())
    }

    /// Returns the newest barrier key term under which this node can decrypt a peer's audit records.
    pub fn newest_key_term(&self) -> u32 {
        self.inner.handles.barrier.active_term()
    }

    /// Returns the status of a member's copy of the trail.
    pub async fn peer_trail_status(&self, id: NodeId) -> Result<TrailCopy, PeerError> {
        copy_status_of(&self.inner.handles.calls, id).await
    }

    /// Performs one step of verifying the audit hash chains stored on a member.
    pub async fn verify_trail(&self, id: NodeId, step: VerifyStep) -> Result<VerifyProgress, String> {
        if id == self.id() {
            return self.inner.handles.trail.verify(step).await.map_err(|error| error.to_string());
        }
        let period_seconds = step.period.map(|period| period.as_secs());
        let request = pb::VerifyTrailRequest { id: Some(step.id), is_first: step.is_first, period_seconds };
        let verify = async move |mut peer: PeerClient| peer.verify_trail(request).await;
        let response =
            self.inner.handles.calls.call_peer(id, VERIFY_TIMEOUT, verify).await.map_err(|error| error.to_string())?;
        Ok(if response.is_unfinished {
            VerifyProgress::Unfinished { verified: response.verified_records, total: response.total_records }
        } else {
            VerifyProgress::Finished(response.chains.into_iter().map(chain_from).collect())
        })
    }

    /// Signs `line` with the newest barrier key term. Appends the term number, the Ed25519 public key derived from the
    /// term, and the signature of `line`.
    pub fn sign_line(&self, line: &str) -> String {
        let barrier = &self.inner.handles.barrier;
        let term = barrier.active_term();
        let key = barrier.public_key(term).map(|key| key.to_string()).unwrap_or_default();
        let signature = barrier.sign(term, line.as_bytes()).unwrap_or_default();
        let signature: String = signature.iter().map(|byte| format!("{byte:02x}")).collect();
        format!("{line} {term} {key} {signature}")
    }
}
