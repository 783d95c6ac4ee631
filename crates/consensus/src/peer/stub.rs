//! A client for one peer.

use std::ops::{Deref, DerefMut};

use proto::raft::v1 as pb;
use proto::raft::v1::raft_client::RaftClient;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{Response, Status};

use crate::peer::client::Addressee;
use crate::peer::handshake::Refused;

/// Characters of a sealed peer's version that are taken.
const VERSION_CHARS: usize = 64;

pub(crate) type Calls = RaftClient<InterceptedService<Channel, Addressee>>;

/// The calls to a peer that proves a barrier term. Where a peer may be sealed instead, the calls that it answers then
/// go to it over another connection.
pub(crate) struct PeerClient {
    proven: Calls,
    sealed: Option<Calls>,
}

impl Deref for PeerClient {
    type Target = Calls;

    fn deref(&self) -> &Calls {
        &self.proven
    }
}

impl DerefMut for PeerClient {
    fn deref_mut(&mut self) -> &mut Calls {
        &mut self.proven
    }
}

impl PeerClient {
    pub(crate) const fn new(proven: Calls, sealed: Option<Calls>) -> Self {
        Self { proven, sealed }
    }

    /// The peer's status. Nothing but its version is taken from a peer that is sealed: it has proven nothing.
    pub(crate) async fn local_status(
        &mut self,
        request: pb::LocalStatusRequest,
    ) -> Result<Response<pb::LocalStatusResponse>, Status> {
        match (self.proven.local_status(request).await, &mut self.sealed) {
            (Err(refused), Some(sealed)) if Refused::of(&refused) == Some(Refused::Sealed) => {
                // A node that does not know its peers' terms says no more than that it is sealed.
                let told = sealed.local_status(request).await.map(Response::into_inner).unwrap_or_default();
                let version = told.version.chars().take(VERSION_CHARS).collect();
                Ok(Response::new(pb::LocalStatusResponse { sealed: true, version, ..Default::default() }))
            }
            (answer, _) => answer,
        }
    }

    /// Has the peer seal itself, or stay sealed.
    pub(crate) async fn local_seal(
        &mut self,
        request: pb::LocalSealRequest,
    ) -> Result<Response<pb::LocalSealResponse>, Status> {
        match (self.proven.local_seal(request).await, &mut self.sealed) {
            (Err(refused), Some(sealed)) if Refused::of(&refused) == Some(Refused::Sealed) => {
                sealed.local_seal(request).await
            }
            (answer, _) => answer,
        }
    }
}
