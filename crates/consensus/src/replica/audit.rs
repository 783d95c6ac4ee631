//! Replication, verification and signing of the audit trail.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use proto::raft::v1 as pb;
use types::{NodeId, TrailChain};

use crate::base::transport::audit_trail::{TrailParcel, TrailSource};
use crate::base::transport::errors::PeerError;
use crate::base::transport::stub::PeerClient;
use crate::protocol::audit_replication::chain_from;
use crate::replica::Replica;

/// Timeout for a peer to return a few megabytes of audit records.
const TRAIL_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a peer to verify all of its hash chains.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(600);

impl Replica {
    /// Registers this node's audit trail, so that other members can replicate it.
    pub fn register_trail(&self, source: Arc<dyn TrailSource>) {
        // A node has only one trail, so this is set once.
        let _first = self.inner.handles.peers.trail.set(Arc::downgrade(&source));
        let _first = self.inner.handles.trail.source.set(source);
    }

    /// Fetches a member's audit records that follow `known`. The result is empty if there are none.
    pub async fn peer_trail(
        &self,
        id: NodeId,
        known: &BTreeMap<NodeId, u64>,
        packed: bool,
    ) -> Result<Vec<TrailParcel>, PeerError> {
        let known = known.iter().map(|(node, sequence)| pb::TrailEnd { node: node.0, sequence: *sequence }).collect();
        let request = pb::ReadTrailRequest { known, packed };
        let response = self
            .inner
            .handles
            .calls
            .call_peer(id, TRAIL_TIMEOUT, async move |mut peer| peer.read_trail(request).await)
            .await?;
        let parcel = |parcel: pb::TrailParcel| TrailParcel {
            node: NodeId(parcel.node),
            first: parcel.first,
            sealed: parcel.sealed,
        };
        Ok(response.parcels.into_iter().map(parcel).collect())
    }

    /// Verifies the audit hash chains stored on a member.
    pub async fn verify_trail(&self, id: NodeId) -> Result<Vec<TrailChain>, String> {
        if id == self.id() {
            return self.inner.handles.trail.verify_trail().await.map_err(|error| error.to_string());
        }
        let verify = async move |mut peer: PeerClient| peer.verify_trail(pb::VerifyTrailRequest {}).await;
        let response =
            self.inner.handles.calls.call_peer(id, VERIFY_TIMEOUT, verify).await.map_err(|error| error.to_string())?;
        Ok(response.chains.into_iter().map(chain_from).collect())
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
