//! Checkpoints, state digests, clock agreement and purges.

use std::collections::BTreeSet;
use std::time::Duration;

use proto::raft::v1 as pb;
use types::{NodeId, Timestamp};

use crate::base::transport::errors::PeerError;
use crate::protocol::local_store::checkpoint::CheckpointError;
use crate::protocol::maintenance::purge::Purged;
use crate::replica::Replica;

/// Timeout for a peer to write a checkpoint or compute a digest.
const LONG_COMMAND_TIMEOUT: Duration = Duration::from_secs(300);

impl Replica {
    /// Writes a checkpoint on this node and purges the log behind it. Returns the checkpoint's log index.
    pub async fn checkpoint(&self) -> Result<u64, CheckpointError> {
        self.inner.store.checkpoint_now().await
    }

    /// Writes a checkpoint on a peer and returns its log index.
    pub async fn peer_checkpoint(&self, id: NodeId) -> Result<u64, PeerError> {
        let response = self
            .inner
            .handles
            .calls
            .call_peer(id, LONG_COMMAND_TIMEOUT, async move |mut peer| {
                peer.local_checkpoint(pb::LocalCheckpointRequest::default()).await
            })
            .await?;
        Ok(response.checkpoint)
    }

    /// Returns the applied index and digest of the local state.
    pub async fn digest(&self) -> (u64, [u8; 32]) {
        self.inner.reporter.digest().await
    }

    /// Returns the applied index and digest of a peer's state.
    pub async fn peer_digest(&self, id: NodeId) -> Result<(u64, [u8; 32]), PeerError> {
        let response = self
            .inner
            .handles
            .calls
            .call_peer(id, LONG_COMMAND_TIMEOUT, async move |mut peer| {
                peer.local_digest(pb::LocalDigestRequest {}).await
            })
            .await?;
        let digest = response.digest[..].try_into();
        let digest = digest.map_err(|_| PeerError::Failed { id, why: "the digest has the wrong length".to_owned() })?;
        Ok((response.applied, digest))
    }

    /// Returns the members whose state differed from this node's at the last comparison.
    pub fn differing_members(&self) -> BTreeSet<NodeId> {
        self.inner.handles.publisher.digests.differing.lock().clone()
    }

    /// Returns the [settled](crate::Clock::settled) time if the clocks of a quorum agree with it.
    /// Use it for actions that must not be triggered by an incorrect clock.
    pub fn agreed_time(&self) -> Option<Timestamp> {
        self.inner.handles.voter_poll.agreed_time()
    }

    /// Registers a callback for every secret and key that this node purges as the leader, except those that belong to
    /// closed accounts.
    pub fn on_purge(&self, witness: impl Fn(Purged<'_>) + Send + Sync + 'static) {
        // A node has only one service, so this is set once.
        let _first = self.inner.cleanup.purge_witness.set(Box::new(witness));
    }
}
