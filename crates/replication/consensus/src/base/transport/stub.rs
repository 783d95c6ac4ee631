//! The RPC client for one peer.

use std::ops::{Deref, DerefMut};

use proto::raft::v1 as pb;
use proto::raft::v1::raft_client::RaftClient;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{Response, Status};

use crate::base::transport::client::PeerInterceptor;
use crate::base::transport::handshake::PeerHandshakeError;

/// Maximum length of the version string accepted from a sealed peer, in characters.
const VERSION_CHARS: usize = 64;

pub(crate) type PeerRpcClient = RaftClient<InterceptedService<Channel, PeerInterceptor>>;

/// A client for a peer that has proven possession of a barrier key term. If the peer is sealed instead, the RPCs that a
/// sealed node supports are sent over a second connection.
pub(crate) struct PeerClient {
    authenticated: PeerRpcClient,
    sealed: Option<PeerRpcClient>,
}

impl Deref for PeerClient {
    type Target = PeerRpcClient;

    fn deref(&self) -> &PeerRpcClient {
        &self.authenticated
    }
}

impl DerefMut for PeerClient {
    fn deref_mut(&mut self) -> &mut PeerRpcClient {
        &mut self.authenticated
    }
}

impl PeerClient {
    pub(crate) const fn new(authenticated: PeerRpcClient, sealed: Option<PeerRpcClient>) -> Self {
        Self { authenticated, sealed }
    }

    /// Returns the peer's status. Only the version is accepted from a sealed peer, since it has not proven possession
    /// of a key term.
    pub(crate) async fn local_status(
        &mut self,
        request: pb::LocalStatusRequest,
    ) -> Result<Response<pb::LocalStatusResponse>, Status> {
        match (self.authenticated.local_status(request).await, &mut self.sealed) {
            (Err(refused), Some(sealed))
                if PeerHandshakeError::find_in(&refused) == Some(PeerHandshakeError::Sealed) =>
            {
                // A sealed node that knows no key terms rejects the request, and reveals only that it is sealed.
                let response = sealed.local_status(request).await.map(Response::into_inner).unwrap_or_default();
                let version = response.version.chars().take(VERSION_CHARS).collect();
                Ok(Response::new(pb::LocalStatusResponse { sealed: true, version, ..Default::default() }))
            }
            (reply, _) => reply,
        }
    }

    /// Tells the peer to seal itself, or to stay sealed.
    pub(crate) async fn local_seal(
        &mut self,
        request: pb::LocalSealRequest,
    ) -> Result<Response<pb::LocalSealResponse>, Status> {
        match (self.authenticated.local_seal(request).await, &mut self.sealed) {
            (Err(refused), Some(sealed))
                if PeerHandshakeError::find_in(&refused) == Some(PeerHandshakeError::Sealed) =>
            {
                sealed.local_seal(request).await
            }
            (response, _) => response,
        }
    }
}
