//! Calls to members by their ID.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use proto::raft::v1 as pb;
use types::NodeId;

use crate::base::raft::view::RaftView;
use crate::base::transport::client::{PeerClient, Peers, Traffic};
use crate::base::transport::errors::{self, PeerError};
use crate::base::transport::status::{self, PeerStatus, STATUS_TIMEOUT};

/// Sends requests to members. Responses pass the usual checks, so they can record a peer's boots or raise a suspicion
/// against this node.
#[derive(Clone)]
pub(crate) struct PeerCalls {
    pub(super) peers: Arc<Peers>,
    pub(super) view: RaftView,
}

impl PeerCalls {
    pub(crate) const fn new(peers: Arc<Peers>, view: RaftView) -> Self {
        Self { peers, view }
    }

    /// Returns a client for node `id`, or `None` if it is not a member or its address cannot be dialled.
    pub(crate) fn peer_client(&self, id: NodeId, traffic: Traffic) -> Option<PeerClient> {
        let server = self.view.server.borrow_watched();
        let node = server.membership_config.get_node(&id)?;
        match self.peers.client(id, node, traffic) {
            Ok(client) => Some(client),
            Err(error) => {
                tracing::warn!(%id, %error, "cannot dial member");
                None
            }
        }
    }

    pub(crate) async fn peer_status_of(&self, id: NodeId) -> Result<PeerStatus, PeerError> {
        let response = self
            .call_peer(id, STATUS_TIMEOUT, async move |mut peer| {
                peer.local_status(pb::LocalStatusRequest::default()).await
            })
            .await?;
        status::status_from(response).map_err(|error| PeerError::Failed { id, why: error.to_string() })
    }

    pub(crate) async fn call_peer<T>(
        &self,
        id: NodeId,
        timeout: Duration,
        call: impl AsyncFnOnce(PeerClient) -> Result<tonic::Response<T>, tonic::Status>,
    ) -> Result<T, PeerError> {
        let peer = self.peer_client(id, Traffic::Command).ok_or(PeerError::NotAMember(id))?;
        self.await_response(id, timeout, call(peer)).await
    }

    /// Completes a call to node `id`, which need not be a member.
    pub(crate) async fn await_response<T>(
        &self,
        id: NodeId,
        timeout: Duration,
        call: impl Future<Output = Result<tonic::Response<T>, tonic::Status>>,
    ) -> Result<T, PeerError> {
        match tokio::time::timeout(timeout, call).await {
            Ok(Ok(response)) => Ok(response.into_inner()),
            Ok(Err(status)) => {
                self.peers.inspect_response(&status);
                Err(match status.code() {
                    _ if errors::is_removed_status(&status) => PeerError::CallerRemoved(id),
                    tonic::Code::Unavailable => PeerError::NoResponse(id),
                    // The connection broke during the request. A status sent by the peer has no source error.
                    tonic::Code::Unknown | tonic::Code::Cancelled if std::error::Error::source(&status).is_some() => {
                        PeerError::NoResponse(id)
                    }
                    _ => PeerError::Failed { id, why: status.message().to_owned() },
                })
            }
            Err(_) => Err(PeerError::NoResponse(id)),
        }
    }

    /// See [`Peers::inspect_response`].
    pub(crate) fn inspect_response(&self, status: &tonic::Status) {
        self.peers.inspect_response(status);
    }
}
