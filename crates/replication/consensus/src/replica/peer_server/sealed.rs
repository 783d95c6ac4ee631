//! The peer port of a sealed node, which only reports that the node is sealed and accepts requests to stay sealed.
//!
//! For both RPCs, the caller must be a member and prove possession of a barrier key term. A node that did not record
//! the terms' public keys while it was unsealed rejects both RPCs. Its peers still learn from the connection handshake
//! that it is sealed.

use std::fmt;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::Stream;
use net::PeerIdentity;
use net::peer_handshake::{ExchangeFuture, PeerAuthentication, PeerLink, ServerExchange};
use proto::cluster::v1::Role;
use proto::raft::v1 as pb;
use proto::raft::v1::raft_server::{Raft, RaftServer};
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};
use types::{ClusterId, NodeId};

use crate::base::transport::handshake::{Serving, may_stay_open};
use crate::base::transport::known_peers::KnownPeers;
use crate::base::transport::stream::Responses;
use crate::replica::peer_server::auth_gate::Gate;

/// The peer port's gRPC service and connection handshake while the node is sealed.
#[derive(Clone)]
pub struct SealedPeer {
    version: &'static str,
    cluster: ClusterId,
    node: NodeId,
    known: Arc<KnownPeers>,
    mark: Arc<dyn Fn() -> io::Result<()> + Send + Sync>,
}

impl fmt::Debug for SealedPeer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SealedPeer").field("version", &self.version).finish_non_exhaustive()
    }
}

impl SealedPeer {
    /// `mark` is called when an operator seals the cluster, and must ensure that only an operator can unseal the node.
    /// It may block.
    pub fn new(
        version: &'static str,
        cluster: ClusterId,
        node: NodeId,
        known: KnownPeers,
        mark: impl Fn() -> io::Result<()> + Send + Sync + 'static,
    ) -> Self {
        Self { version, cluster, node, known: Arc::new(known), mark: Arc::new(mark) }
    }

    /// The routes of the peer port.
    pub fn into_routes(self) -> Routes {
        Routes::new(Gate::new(RaftServer::new(self)))
    }
}

impl ServerExchange for SealedPeer {
    fn run<'a>(&'a self, caller: &'a PeerIdentity, link: PeerLink<'a>) -> ExchangeFuture<'a, PeerAuthentication> {
        Box::pin(Serving::Sealed { known: &self.known, cluster: self.cluster }.run(self.node, caller, link))
    }

    fn may_stay_open(&self, authentication: PeerAuthentication, age: Duration) -> bool {
        may_stay_open(authentication, age, 0)
    }
}

fn sealed<T>() -> Result<Response<T>, Status> {
    Err(Status::unavailable("the node is sealed"))
}

#[tonic::async_trait]
impl Raft for SealedPeer {
    type AppendStream = Pin<Box<dyn Stream<Item = Result<pb::AppendResponse, Status>> + Send>>;
    type BackupStream = Pin<Box<dyn Stream<Item = Result<pb::BackupResponse, Status>> + Send>>;
    type ConfirmLeaderStream = Responses<pb::ConfirmLeaderResponse>;
    type ProposeBatchesStream = Responses<pb::ProposeResponse>;
    type ReadIndexesStream = Responses<pb::ReadIndexResponse>;

    async fn local_status(
        &self,
        _: Request<pb::LocalStatusRequest>,
    ) -> Result<Response<pb::LocalStatusResponse>, Status> {
        Ok(Response::new(pb::LocalStatusResponse {
            role: Role::Unspecified.into(),
            sealed: true,
            version: self.version.to_owned(),
            ..pb::LocalStatusResponse::default()
        }))
    }

    /// Records that an operator sealed this already sealed node.
    async fn local_seal(&self, _: Request<pb::LocalSealRequest>) -> Result<Response<pb::LocalSealResponse>, Status> {
        let mark = self.mark.clone();
        let marked = tasks::blocking(move || mark()).await.map_err(io::Error::other);
        marked.flatten().map_err(|error| Status::internal(format!("cannot persist the seal: {error}")))?;
        Ok(Response::new(pb::LocalSealResponse {}))
    }

    async fn append(&self, _: Request<Streaming<pb::AppendRequest>>) -> Result<Response<Self::AppendStream>, Status> {
        sealed()
    }

    async fn heartbeat(&self, _: Request<pb::AppendRequest>) -> Result<Response<pb::AppendResponse>, Status> {
        sealed()
    }

    async fn vote(&self, _: Request<pb::VoteRequest>) -> Result<Response<pb::VoteResponse>, Status> {
        sealed()
    }

    async fn pre_vote(&self, _: Request<pb::VoteRequest>) -> Result<Response<pb::VoteResponse>, Status> {
        sealed()
    }

    async fn snapshot(
        &self,
        _: Request<Streaming<pb::SnapshotRequest>>,
    ) -> Result<Response<pb::SnapshotResponse>, Status> {
        sealed()
    }

    async fn transfer_leader(
        &self,
        _: Request<pb::TransferLeaderRequest>,
    ) -> Result<Response<pb::TransferLeaderResponse>, Status> {
        sealed()
    }

    async fn confirm_leader(
        &self,
        _: Request<Streaming<pb::ConfirmLeaderRequest>>,
    ) -> Result<Response<Self::ConfirmLeaderStream>, Status> {
        sealed()
    }

    async fn propose_batches(
        &self,
        _: Request<Streaming<pb::ProposeRequest>>,
    ) -> Result<Response<Self::ProposeBatchesStream>, Status> {
        sealed()
    }

    async fn read_indexes(
        &self,
        _: Request<Streaming<pb::ReadIndexRequest>>,
    ) -> Result<Response<Self::ReadIndexesStream>, Status> {
        sealed()
    }

    async fn survey(&self, _: Request<pb::SurveyRequest>) -> Result<Response<pb::SurveyResponse>, Status> {
        sealed()
    }

    async fn supersede(&self, _: Request<pb::SupersedeRequest>) -> Result<Response<pb::SupersedeResponse>, Status> {
        sealed()
    }

    async fn local_checkpoint(
        &self,
        _: Request<pb::LocalCheckpointRequest>,
    ) -> Result<Response<pb::LocalCheckpointResponse>, Status> {
        sealed()
    }

    async fn local_holdings(
        &self,
        _: Request<pb::LocalHoldingsRequest>,
    ) -> Result<Response<pb::LocalHoldingsResponse>, Status> {
        sealed()
    }

    async fn local_digest(
        &self,
        _: Request<pb::LocalDigestRequest>,
    ) -> Result<Response<pb::LocalDigestResponse>, Status> {
        sealed()
    }

    async fn local_settings(
        &self,
        _: Request<pb::LocalSettingsRequest>,
    ) -> Result<Response<pb::LocalSettingsResponse>, Status> {
        sealed()
    }

    async fn local_watchers(
        &self,
        _: Request<pb::LocalWatchersRequest>,
    ) -> Result<Response<pb::LocalWatchersResponse>, Status> {
        sealed()
    }

    async fn relay_worker(
        &self,
        _: Request<pb::RelayWorkerRequest>,
    ) -> Result<Response<pb::RelayWorkerResponse>, Status> {
        sealed()
    }

    async fn local_clock(&self, _: Request<pb::LocalClockRequest>) -> Result<Response<pb::LocalClockResponse>, Status> {
        sealed()
    }

    async fn change_membership(
        &self,
        _: Request<pb::ChangeMembershipRequest>,
    ) -> Result<Response<pb::ChangeMembershipResponse>, Status> {
        sealed()
    }

    async fn hand_over(&self, _: Request<pb::HandOverRequest>) -> Result<Response<pb::HandOverResponse>, Status> {
        sealed()
    }

    async fn backup(&self, _: Request<pb::BackupRequest>) -> Result<Response<Self::BackupStream>, Status> {
        sealed()
    }

    async fn read_trail(&self, _: Request<pb::ReadTrailRequest>) -> Result<Response<pb::ReadTrailResponse>, Status> {
        sealed()
    }

    async fn verify_trail(
        &self,
        _: Request<pb::VerifyTrailRequest>,
    ) -> Result<Response<pb::VerifyTrailResponse>, Status> {
        sealed()
    }

    async fn give_terms(&self, _: Request<pb::GiveTermsRequest>) -> Result<Response<pb::GiveTermsResponse>, Status> {
        sealed()
    }
}
