//! The readiness and status of this node, and the status of its peers.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use proto::raft::v1 as pb;
use types::NodeId;

use crate::base::raft::next_write::NextWrite;
use crate::base::transport::errors::PeerError;
use crate::base::transport::status::{LocalStatus, PeerStatus, STATUS_TIMEOUT};
use crate::protocol::latency::Link;
use crate::replica::Replica;

impl Replica {
    /// Waits until this node's state is at least as recent as before it was stopped: a leader is known, and all
    /// committed entries in the local log are applied. Returns `false` on timeout.
    ///
    /// This is for readiness checks. Linearizable reads do not depend on it.
    pub async fn recovered(&self, timeout: Duration) -> bool {
        self.inner.handles.raft.wait_for_recovery(Some(timeout)).await.is_ok()
    }

    /// Returns whether this node has caught up since it started, that is, whether at some point its state contained
    /// every write acknowledged up to that point.
    pub fn has_caught_up(&self) -> bool {
        self.inner.reads.has_caught_up()
    }

    /// Returns whether a leader has connected to this node since it started. Until then, the node may be able to read,
    /// but cannot help to commit writes.
    pub fn was_reached_by_leader(&self) -> bool {
        if self.inner.handles.view.leader() == Some(self.id()) {
            self.inner.follower.mark_reached();
        }
        self.inner.follower.reached.load(Ordering::Relaxed)
    }

    /// Returns `false` once this node has been unable to reach a leader with a quorum for several election timeouts.
    pub fn has_quorum(&self) -> bool {
        self.inner.reads.has_quorum()
    }

    /// Returns whether this node has lost synced data and has not been refilled yet.
    pub fn is_refilling(&self) -> bool {
        self.inner.handles.refill.is_pending()
    }

    /// Returns whether this node has applied entries that a leader has lost. It may hold their only copy.
    pub fn has_writes_leader_lost(&self) -> bool {
        self.inner.follower.outlived.load(Ordering::Relaxed)
    }

    /// Returns why the last attempt to write a checkpoint failed, if it did.
    pub fn checkpoint_failure(&self) -> Option<String> {
        self.inner.store.checkpoints.failure()
    }

    /// Estimates the free space that this node needs to reach and write its next checkpoint.
    pub fn next_checkpoint_bytes(&self) -> u64 {
        self.inner.store.next_checkpoint_bytes()
    }

    /// Sets the free space that the node needs now. The log gives up the files that it keeps for reuse to provide it.
    pub fn leave_free(&self, bytes: u64) {
        if let Some(log) = &self.inner.store.segments {
            log.leave_free(bytes);
        }
    }

    pub fn status(&self) -> LocalStatus {
        self.inner.reporter.status()
    }

    /// Fetches a peer's status, with a timeout of one second.
    pub async fn peer_status(&self, id: NodeId) -> Result<PeerStatus, PeerError> {
        self.inner.handles.calls.peer_status_of(id).await
    }

    /// Returns the cluster's first write after log index `index`, or `None` if that cannot be determined now.
    pub async fn next_write(&self, index: u64) -> Option<NextWrite> {
        let local = self.inner.reporter.next_write(index).await?;
        let leader = self.inner.handles.view.leader()?;
        if leader == self.id() || matches!(local, NextWrite::At(_)) {
            return Some(local);
        }
        // This node may be behind too, or have a shorter log.
        let request = pb::LocalStatusRequest { next_write_after: Some(index) };
        let call = self
            .inner
            .handles
            .calls
            .call_peer(leader, STATUS_TIMEOUT, async move |mut peer| peer.local_status(request).await);
        let status = call.await.ok().filter(|status| !status.sealed)?;
        status.next_write.map(Into::into)
    }

    /// Asks every peer for an upper bound on the index of its last change to identities, policies or keys. Omits the
    /// peers that do not respond. A sealed peer reports 0.
    pub async fn peer_access_indexes(&self) -> BTreeMap<NodeId, u64> {
        let peers = self.members().into_keys().filter(|id| *id != self.id()).map(|id| async move {
            let call = self.inner.handles.calls.call_peer(id, STATUS_TIMEOUT, async move |mut peer| {
                peer.local_status(pb::LocalStatusRequest::default()).await
            });
            call.await.ok().map(|status| (id, status.access_index.unwrap_or(status.applied)))
        });
        join_all(peers).await.into_iter().flatten().collect()
    }

    /// Returns the links to the other voters, with `None` for a voter that did not respond to the last probe.
    pub fn links(&self) -> BTreeMap<NodeId, Option<Link>> {
        self.inner.latency.links()
    }
}
