//! Carries the peer calls whose subjects exist only in the memory of a node's service: its watches, and the rotation
//! steps that wait on the leader.

use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use proto::raft::v1 as pb;
use tonic::{Code, Response};
use types::NodeId;

use crate::base::transport::errors::PeerError;
use crate::base::transport::stub::PeerClient;
use crate::replica::Replica;

/// A list of watchers can have thousands of entries.
const WATCHERS_TIMEOUT: Duration = Duration::from_secs(2);

/// The server side of the calls. Each method yields `None` if the service cannot respond.
pub trait ServiceCalls: Send + Sync {
    fn watchers(&self, request: &pb::LocalWatchersRequest) -> Option<pb::LocalWatchersResponse>;

    fn relay_worker(&self, request: pb::RelayWorkerRequest) -> BoxFuture<'static, Option<pb::RelayWorkerResponse>>;
}

impl Replica {
    pub fn on_service_call(&self, handler: impl ServiceCalls + 'static) {
        // A node has only one service, so this is set once.
        let _first = self.inner.service_calls.set(Box::new(handler));
    }

    /// Fetches the watchers of all other members, ordered by node ID. A member whose release lacks the call yields `None`.
    pub async fn peer_watchers(
        &self,
        request: &pb::LocalWatchersRequest,
    ) -> Vec<(NodeId, Result<Option<pb::LocalWatchersResponse>, PeerError>)> {
        let peers = self.members().into_keys().filter(|id| *id != self.id());
        join_all(peers.map(|id| {
            let request = request.clone();
            let fetch = async move |mut peer: PeerClient| match peer.local_watchers(request).await {
                Err(status) if status.code() == Code::Unimplemented => Ok(Response::new(None)),
                result => result.map(|response| response.map(Some)),
            };
            async move { (id, self.inner.handles.calls.call_peer(id, WATCHERS_TIMEOUT, fetch).await) }
        }))
        .await
    }

    /// Passes a worker's request to the leader. Returns `None` if no other node responds as the leader.
    pub async fn relay_worker(
        &self,
        request: pb::RelayWorkerRequest,
        timeout: Duration,
    ) -> Option<pb::RelayWorkerResponse> {
        let leader = self.status().leader.filter(|leader| *leader != self.id())?;
        let relay = async move |mut peer: PeerClient| peer.relay_worker(request).await;
        self.inner.handles.calls.call_peer(leader, timeout, relay).await.ok()
    }
}
