//! The server side of the peer protocol.
//!
//! The sender of a message is the node named in its certificate, and a message carrying another node's vote is
//! rejected. The certificate proves only identity. The caller must also have proven during the connection handshake
//! that it holds a barrier key term.
//!
//! Raft messages are accepted from any such node of this cluster that has not been removed, because a lagging node may
//! not know yet that its leader is a member. All other requests are accepted only from members. This node rejects:
//!
//! * requests addressed to another data directory, which mean that this node has lost the votes and entries it
//!   acknowledged under its ID;
//! * requests from a node whose data directory is a stale copy;
//! * Raft messages while its own directory is suspected of being a stale copy.

mod auth_gate;
pub(crate) mod sealed;

use std::fmt;
use std::future;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::StreamExt;
use net::peer_handshake::{ExchangeFuture, PeerAuthentication, PeerLink, ServerExchange};
use net::{ConnectionInfo, PeerIdentity};
use proto::raft::v1 as pb;
use proto::raft::v1::raft_server::{Raft, RaftServer};
use state::Level;
use storage::{SnapshotError, SnapshotReceiver};
use tokio::time::Instant;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};
use types::{NodeId, limits};

use crate::base::data_dir::loss::refilling;
use crate::base::data_dir::node_file::DataId;
use crate::base::eligibility::boot_records::BOOTS_METADATA;
use crate::base::eligibility::eviction::{EvictionReason, SUSPECTED_ROLLBACK};
use crate::base::raft::checkpoint::meta_of;
use crate::base::raft::log_store::to_store;
use crate::base::raft::type_config::{AppendRequest, LogId, Member, Snapshot, Vote};
use crate::base::raft::wire::{self, Malformed};
use crate::base::transport::client::DATA_METADATA;
use crate::base::transport::handshake::{Serving, may_stay_open};
use crate::base::transport::stream::{self, Responses};
use crate::base::transport::{errors, status};
use crate::protocol::local_store::checkpoint::CheckpointError;
use crate::protocol::local_store::compaction;
use crate::protocol::maintenance::upgrade;
use crate::protocol::membership::change::MembershipError;
use crate::protocol::membership::leader_transfer::TransferError;
use crate::protocol::unseal;
use crate::replica::ReplicaCore;
use crate::replica::peer_server::auth_gate::Gate;

/// The peer port's gRPC service and connection handshake.
#[derive(Clone)]
pub struct PeerService {
    inner: Arc<ReplicaCore>,
}

impl fmt::Debug for PeerService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PeerService({})", self.inner.handles.id)
    }
}

impl PeerService {
    pub(crate) fn new(inner: Arc<ReplicaCore>) -> Self {
        Self { inner }
    }

    /// Returns the peer port's routes, with message size limits applied.
    pub fn into_routes(self) -> Routes {
        let server = RaftServer::new(self)
            .max_decoding_message_size(limits::PEER_MESSAGE_BYTES)
            .max_encoding_message_size(limits::PEER_MESSAGE_BYTES);
        Routes::new(Gate::new(server))
    }

    /// Authenticates the sender of a Raft message. Fails if this node's directory may be a stale copy.
    fn sender<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        let sender = self.caller(request)?;
        if self.inner.handles.eviction.is_fenced() {
            Err(Status::permission_denied(SUSPECTED_ROLLBACK))
        } else {
            Ok(sender)
        }
    }

    /// Returns the node named in the connection's certificate, which must belong to this cluster and epoch.
    fn caller<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        let node = self.node(request)?;
        // A later epoch retires all earlier IDs, but that does not remove a node from its own history.
        self.inner.fencing.ensure_same_epoch(request.metadata())?;
        if self.inner.handles.view.is_removed(node) {
            return Err(errors::removed());
        }
        self.ensure_addressed_to_self(request)?;
        self.inner.handles.boots.observe_report(node, request.metadata())?;
        Ok(node)
    }

    /// Like [`Self::caller`], but checks only the cluster ID, so nodes from any epoch are accepted.
    fn node<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        let identity = request.extensions().get::<ConnectionInfo>().and_then(|info| info.peer_identity.as_ref());
        let identity = identity.ok_or_else(|| Status::unauthenticated("no node certificate"))?;
        if identity.cluster == self.inner.handles.cluster {
            Ok(identity.node)
        } else {
            Err(Status::permission_denied("the caller belongs to another cluster"))
        }
    }

    fn ensure_addressed_to_self<T>(&self, request: &Request<T>) -> Result<(), Status> {
        if self.inner.handles.boots.peer_reports_rollback(request.metadata()) {
            self.inner.handles.eviction.suspect_rollback();
        }
        if self.inner.handles.eviction.current().is_some_and(EvictionReason::is_fenced) {
            return Err(Status::permission_denied(SUSPECTED_ROLLBACK));
        }
        let named = request.metadata().get(DATA_METADATA).map(|named| named.to_str().unwrap_or_default());
        if matches_data_dir(named, self.inner.handles.data) {
            return Ok(());
        }
        // If this node has a membership, it still has its data and the caller is mistaken.
        if self.inner.handles.view.members().is_empty() {
            self.inner.handles.eviction.record_data_mismatch();
        }
        Err(errors::other_data())
    }

    /// Wraps `message` in a response that carries this node's boot report.
    fn respond<T>(&self, message: T) -> Response<T> {
        let mut response = Response::new(message);
        response.metadata_mut().insert(BOOTS_METADATA, self.inner.handles.boots.own_text());
        response
    }

    /// Authenticates the caller, which must be a member unless this node has no membership yet.
    fn member<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        let sender = self.caller(request)?;
        if self.inner.handles.view.accepts_commands_from(sender) {
            Ok(sender)
        } else {
            Err(Status::permission_denied("not a member"))
        }
    }

    /// Serves a request stream, authenticating each request with `admit`.
    fn serve_stream<Q, R, F>(
        &self,
        request: Request<Streaming<Q>>,
        admit: fn(&Self, &Request<()>) -> Result<NodeId, Status>,
        handle: fn(Arc<ReplicaCore>, NodeId, Q) -> F,
    ) -> Result<Response<Responses<R>>, Status>
    where
        Q: Send + 'static,
        R: Send + 'static,
        F: Future<Output = Result<R, Status>> + Send + 'static,
    {
        let service = self.clone();
        let inner = self.inner.clone();
        let handle = move |caller, request| handle(inner.clone(), caller, request);
        Ok(self.respond(stream::serve(request, move |head| admit(&service, head), handle)?))
    }
}

impl ServerExchange for PeerService {
    fn run<'a>(&'a self, caller: &'a PeerIdentity, link: PeerLink<'a>) -> ExchangeFuture<'a, PeerAuthentication> {
        let caller_is_removed = self.inner.handles.view.is_removed(caller.node);
        let serving = Serving::Open {
            barrier: &self.inner.handles.barrier,
            caller_is_removed,
            epoch: self.inner.fencing.epoch(),
        };
        Box::pin(serving.run(self.inner.handles.id, caller, link))
    }

    fn may_stay_open(&self, authentication: PeerAuthentication, age: Duration) -> bool {
        may_stay_open(authentication, age, self.inner.handles.barrier.oldest_term())
    }
}

fn ensure_vote_from(sender: NodeId, vote: &Vote) -> Result<(), Status> {
    if vote.leader_id.node_id == sender {
        Ok(())
    } else {
        Err(Status::permission_denied("the vote does not belong to the node named in the certificate"))
    }
}

/// Returns the log IDs that a request refers to.
fn referenced_log_ids(request: &AppendRequest) -> impl Iterator<Item = LogId> {
    request.prev_log_id.into_iter().chain(request.entries.iter().map(|entry| entry.log_id))
}

fn fatal(error: impl fmt::Display) -> Status {
    Status::unavailable(format!("raft: {error}"))
}

// The methods name their stream types instead of `Self::AppendStream` and the like. With those names, the
// compiler proves repeatedly that `ReplicaCore` is `Send` and `Sync`, which doubles the time to check this crate.
#[tonic::async_trait]
impl Raft for PeerService {
    type AppendStream = Responses<pb::AppendResponse>;
    type BackupStream = Responses<pb::BackupResponse>;
    type ConfirmLeaderStream = Responses<pb::ConfirmLeaderResponse>;
    type ProposeBatchesStream = Responses<pb::ProposeResponse>;
    type ReadIndexesStream = Responses<pb::ReadIndexResponse>;

    async fn append(
        &self,
        request: Request<Streaming<pb::AppendRequest>>,
    ) -> Result<Response<Responses<pb::AppendResponse>>, Status> {
        let sender = self.sender(&request)?;
        self.inner.epoch_check.ensure_epoch_is_current().await?;
        // End the stream at the first message that is malformed or carries another node's vote.
        let inner = self.inner.clone();
        let draining = stream::draining(&request);
        let requests = request.into_inner().take_until(draining).scan((), move |(), message| {
            if inner.handles.eviction.is_fenced()
                || inner.handles.boots.is_reverted(sender)
                || !inner.handles.lease.extend()
            {
                return future::ready(None);
            }
            let request = message.and_then(|message| {
                let request = wire::append_from(message)?;
                ensure_vote_from(sender, &request.vote)?;
                inner.follower.ensure_applied_entries_retained(sender, referenced_log_ids(&request))?;
                inner.follower.mark_reached();
                Ok(request)
            });
            if let Err(status) = &request {
                tracing::debug!(%sender, code = ?status.code(), "closing append stream");
            }
            future::ready(request.ok())
        });
        let results = self.inner.handles.raft.stream_append(requests).map(|result| match result {
            Ok(result) => Ok(wire::append_response_to(result)),
            Err(error) => Err(fatal(error)),
        });
        Ok(self.respond(Box::pin(results)))
    }

    async fn heartbeat(&self, request: Request<pb::AppendRequest>) -> Result<Response<pb::AppendResponse>, Status> {
        let sender = self.sender(&request)?;
        self.inner.epoch_check.ensure_epoch_is_current().await?;
        self.inner.handles.lease.extend();
        let mut request = request.into_inner();
        let note = std::mem::take(&mut request.trail_note);
        let request = wire::append_from(request)?;
        ensure_vote_from(sender, &request.vote)?;
        self.inner.follower.ensure_applied_entries_retained(sender, referenced_log_ids(&request))?;
        self.inner.follower.mark_reached();
        let response = wire::append_response_to(self.inner.handles.raft.append_entries(request).await.map_err(fatal)?);
        let is_witness = self.inner.handles.trail.witness(sender, &note);
        let trail_note = self.inner.handles.trail.get().map(|trail| trail.empty_note()).unwrap_or_default();
        Ok(self.respond(pb::AppendResponse { is_witness, trail_note, ..response }))
    }

    async fn confirm_leader(
        &self,
        request: Request<Streaming<pb::ConfirmLeaderRequest>>,
    ) -> Result<Response<Responses<pb::ConfirmLeaderResponse>>, Status> {
        self.serve_stream(request, Self::sender, |inner, caller, request| {
            inner.reads.clone().serve_confirmation(caller, request)
        })
    }

    async fn vote(&self, request: Request<pb::VoteRequest>) -> Result<Response<pb::VoteResponse>, Status> {
        let sender = self.sender(&request)?;
        self.inner.epoch_check.ensure_epoch_is_current().await?;
        let request = wire::vote_request_from(request.into_inner())?;
        ensure_vote_from(sender, &request.vote)?;
        self.inner.handles.refill.check_candidate(request.last_log_id.map(to_store))?;
        let response = self.inner.handles.raft.vote(request).await.map_err(fatal)?;
        Ok(self.respond(wire::vote_response_to(&response)))
    }

    async fn pre_vote(&self, request: Request<pb::VoteRequest>) -> Result<Response<pb::VoteResponse>, Status> {
        let sender = self.sender(&request)?;
        self.inner.epoch_check.ensure_epoch_is_current().await?;
        let request = wire::vote_request_from(request.into_inner())?;
        ensure_vote_from(sender, &request.vote)?;
        self.inner.handles.refill.check_candidate(request.last_log_id.map(to_store))?;
        let response = self.inner.handles.raft.pre_vote(request).await.map_err(fatal)?;
        Ok(self.respond(wire::vote_response_to(&response)))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<pb::SnapshotRequest>>,
    ) -> Result<Response<pb::SnapshotResponse>, Status> {
        use pb::snapshot_request::Part;
        let sender = self.sender(&request)?;
        // A snapshot past the applied index would erase the only copy of the writes that the leader has lost.
        if self.inner.follower.outlived.load(Ordering::Relaxed) {
            return Err(Status::failed_precondition("this node holds entries that a leader has lost"));
        }
        let _only = self
            .inner
            .store
            .receiving
            .try_lock()
            .map_err(|_| Status::resource_exhausted("another snapshot is already being received"))?;
        let mut parts = request.into_inner();
        let Some(Part::Vote(vote)) = next_part(&mut parts).await? else {
            return Err(Malformed("the snapshot does not start with a vote").into());
        };
        let vote = wire::vote_from(Some(vote))?;
        ensure_vote_from(sender, &vote)?;
        let snapshot = self.receive(parts).await?;
        if snapshot.meta.last_log_id.is_some_and(|last| last.leader_id > vote.leader_id) {
            return Err(Malformed("the snapshot is newer than the sender's Raft term").into());
        }
        self.inner.follower.ensure_applied_entries_retained(sender, snapshot.meta.last_log_id)?;
        tracing::info!(%sender, index = snapshot.meta.last_log_id.map(|id| id.index), "snapshot received");
        let response = Box::pin(self.inner.handles.raft.install_full_snapshot(vote, snapshot)).await.map_err(fatal)?;
        Ok(self.respond(pb::SnapshotResponse { vote: Some(wire::vote_to(&response.vote)) }))
    }

    async fn transfer_leader(
        &self,
        request: Request<pb::TransferLeaderRequest>,
    ) -> Result<Response<pb::TransferLeaderResponse>, Status> {
        let sender = self.sender(&request)?;
        let request = wire::transfer_from(request.into_inner())?;
        ensure_vote_from(sender, request.from_leader())?;
        // A transfer starts an election even if elections are disabled.
        if *request.to_node_id() == self.inner.handles.id && self.inner.handles.refill.is_pending() {
            return Err(refilling());
        }
        let response = self.inner.handles.raft.handle_transfer_leader(request).await.map_err(fatal)?;
        Ok(self.respond(wire::transfer_response_to(response)))
    }

    async fn propose_batches(
        &self,
        request: Request<Streaming<pb::ProposeRequest>>,
    ) -> Result<Response<Responses<pb::ProposeResponse>>, Status> {
        self.serve_stream(request, Self::member, |inner, follower, request| async move {
            Ok(inner.writes.append_forwarded(follower, &request).await)
        })
    }

    async fn read_indexes(
        &self,
        request: Request<Streaming<pb::ReadIndexRequest>>,
    ) -> Result<Response<Responses<pb::ReadIndexResponse>>, Status> {
        self.serve_stream(request, Self::member, |inner, caller, request| {
            inner.reads.clone().serve_read_index(caller, request)
        })
    }

    async fn survey(&self, request: Request<pb::SurveyRequest>) -> Result<Response<pb::SurveyResponse>, Status> {
        self.node(&request)?;
        Ok(Response::new(Box::pin(self.inner.reporter.handle_survey(request.into_inner())).await))
    }

    async fn supersede(
        &self,
        request: Request<pb::SupersedeRequest>,
    ) -> Result<Response<pb::SupersedeResponse>, Status> {
        self.node(&request)?;
        let reported = request.into_inner();
        Ok(Response::new(Box::pin(self.inner.fencing.handle_supersede(&reported)).await))
    }

    async fn local_status(
        &self,
        request: Request<pb::LocalStatusRequest>,
    ) -> Result<Response<pb::LocalStatusResponse>, Status> {
        self.member(&request)?;
        // Peers use this RPC to check whether they have been evicted, and an evicted node's view of its peers is no
        // longer updated.
        if self.inner.handles.eviction.current().is_some() {
            return Err(Status::failed_precondition("this node no longer belongs to the cluster"));
        }
        let status =
            status::status_to(&self.inner.reporter.status(), self.inner.handles.version, self.inner.handles.data);
        let stopping = self.inner.transfers.is_stopping();
        let without_trail = !self.inner.handles.trail.is_trail_ready();
        // Leaders of every release avoid a successor that is stopping.
        let stopping = stopping || self.inner.handles.refill.is_pending();
        let health_report = self.inner.reporter.health_report.encode();
        let access_index = Some(self.inner.handles.publisher.current().access_index);
        let uptime = self.inner.handles.lease.uptime.periods().into_iter().map(Into::into).collect();
        let next_write = match request.get_ref().next_write_after {
            Some(index) => self.inner.reporter.next_write(index).await.map(Into::into),
            None => None,
        };
        let status = pb::LocalStatusResponse { uptime, next_write, ..status };
        Ok(self.respond(pb::LocalStatusResponse { stopping, without_trail, health_report, access_index, ..status }))
    }

    async fn local_clock(
        &self,
        request: Request<pb::LocalClockRequest>,
    ) -> Result<Response<pb::LocalClockResponse>, Status> {
        let caller = self.member(&request)?;
        Ok(self.respond(self.inner.latency.probe_response(caller)))
    }

    async fn local_checkpoint(
        &self,
        request: Request<pb::LocalCheckpointRequest>,
    ) -> Result<Response<pb::LocalCheckpointResponse>, Status> {
        self.member(&request)?;
        let compact = request.get_ref().compact;
        let level = request.get_ref().level;
        let compacted = match (compact, level) {
            (false, _) => Ok(()),
            (true, 0) => Box::pin(self.inner.store.compact()).await,
            (true, level) => upgrade::downgrade_files(self.inner.upgrades.clone(), Level(level)).await,
        };
        compacted.map_err(|error| Status::aborted(error.to_string()))?;
        let checkpoint = self.inner.store.checkpoint_now().await.map_err(|error| match error {
            CheckpointError::Failed(_) => Status::aborted(error.to_string()),
            CheckpointError::Stopping | CheckpointError::Timeout => fatal(error),
        })?;
        Ok(self.respond(pb::LocalCheckpointResponse { checkpoint }))
    }

    async fn local_holdings(
        &self,
        request: Request<pb::LocalHoldingsRequest>,
    ) -> Result<Response<pb::LocalHoldingsResponse>, Status> {
        self.member(&request)?;
        let holdings = self.inner.store.holdings().await.map_err(fatal)?;
        Ok(self.respond(compaction::holdings_to(&holdings)))
    }

    async fn local_digest(
        &self,
        request: Request<pb::LocalDigestRequest>,
    ) -> Result<Response<pb::LocalDigestResponse>, Status> {
        self.member(&request)?;
        let (applied, digest) = self.inner.reporter.digest().await;
        Ok(self.respond(pb::LocalDigestResponse { applied, digest: digest.to_vec().into() }))
    }

    async fn change_membership(
        &self,
        request: Request<pb::ChangeMembershipRequest>,
    ) -> Result<Response<pb::ChangeMembershipResponse>, Status> {
        use pb::change_membership_request::Change;
        use pb::change_membership_response::Result as WireResult;
        let caller = self.member(&request)?;
        let changed = match request.into_inner().change.ok_or(Malformed("the request has no membership change"))? {
            Change::Add(add) => {
                let member = Member { peer_address: add.peer_address, client_address: add.client_address };
                Box::pin(self.inner.changes.add_node_here(NodeId(add.id), member)).await
            }
            Change::Addresses(pb::Member { peer_address, client_address, .. }) => {
                Box::pin(self.inner.changes.set_addresses_here(caller, Member { peer_address, client_address })).await
            }
            Change::Remove(id) => Box::pin(self.inner.changes.remove_node_here(NodeId(id))).await,
            Change::Voters(voters) => {
                let target = voters.ids.into_iter().map(NodeId).collect();
                Box::pin(self.inner.changes.set_voters_here(&target)).await
            }
        };
        let response = match changed {
            Ok(voters) => WireResult::Voters(pb::VoterSet { ids: voters.into_iter().map(|id| id.0).collect() }),
            Err(MembershipError::NoLeader) => {
                WireResult::NotLeader(wire::not_leader_to(self.inner.handles.view.leader()))
            }
            Err(error @ MembershipError::IdTaken(_)) => return Err(Status::already_exists(error.to_string())),
            Err(MembershipError::NotAllowed(why)) => return Err(Status::failed_precondition(why)),
            Err(MembershipError::Unconfirmed(why)) => return Err(Status::aborted(why)),
            Err(MembershipError::Unfinished(why)) => return Err(Status::deadline_exceeded(why)),
        };
        Ok(self.respond(pb::ChangeMembershipResponse { result: Some(response) }))
    }

    async fn hand_over(&self, request: Request<pb::HandOverRequest>) -> Result<Response<pb::HandOverResponse>, Status> {
        use pb::hand_over_response::Result as WireResult;
        self.member(&request)?;
        let response = match self.inner.transfers.hand_over(wire::nonzero_node_id(request.into_inner().to)).await {
            Ok(leader) | Err(TransferError::OtherNodeElected { leader, .. }) => WireResult::Leader(leader.0),
            Err(TransferError::NoLeader) => {
                WireResult::NotLeader(wire::not_leader_to(self.inner.handles.view.leader()))
            }
            Err(error) => return Err(error.into()),
        };
        Ok(self.respond(pb::HandOverResponse { result: Some(response) }))
    }

    async fn backup(
        &self,
        request: Request<pb::BackupRequest>,
    ) -> Result<Response<Responses<pb::BackupResponse>>, Status> {
        self.member(&request)?;
        let backup =
            self.inner.backups.start_local_backup(request.into_inner(), Instant::now() + limits::FORWARD_TIMEOUT).await;
        let backup = backup.map_err(|error| Status::aborted(error.to_string()))?;
        Ok(self.respond(Box::pin(backup.into_messages())))
    }

    async fn read_trail(
        &self,
        request: Request<pb::ReadTrailRequest>,
    ) -> Result<Response<pb::ReadTrailResponse>, Status> {
        self.member(&request)?;
        Ok(self.respond(self.inner.handles.trail.trail_after(request.into_inner()).await?))
    }

    async fn local_settings(
        &self,
        request: Request<pb::LocalSettingsRequest>,
    ) -> Result<Response<pb::LocalSettingsResponse>, Status> {
        self.member(&request)?;
        Ok(self.respond(self.inner.reporter.own_settings_report()))
    }

    async fn local_watchers(
        &self,
        request: Request<pb::LocalWatchersRequest>,
    ) -> Result<Response<pb::LocalWatchersResponse>, Status> {
        self.member(&request)?;
        let watchers = self.inner.service_calls.get().and_then(|service| service.watchers(request.get_ref()));
        Ok(self.respond(watchers.ok_or_else(|| Status::aborted("the node is not serving clients"))?))
    }

    async fn relay_worker(
        &self,
        request: Request<pb::RelayWorkerRequest>,
    ) -> Result<Response<pb::RelayWorkerResponse>, Status> {
        self.member(&request)?;
        let not_leading = || Status::aborted("the node is not serving as the leader");
        let service = self.inner.service_calls.get().ok_or_else(not_leading)?;
        Ok(self.respond(service.relay_worker(request.into_inner()).await.ok_or_else(not_leading)?))
    }

    async fn verify_trail(
        &self,
        request: Request<pb::VerifyTrailRequest>,
    ) -> Result<Response<pb::VerifyTrailResponse>, Status> {
        self.member(&request)?;
        let verified = self.inner.handles.trail.serve_verify(request.into_inner()).await;
        Ok(self.respond(verified.map_err(|error| Status::aborted(error.to_string()))?))
    }

    async fn local_seal(
        &self,
        request: Request<pb::LocalSealRequest>,
    ) -> Result<Response<pb::LocalSealResponse>, Status> {
        let sender = self.member(&request)?;
        tracing::warn!(%sender, "sealing this node at a peer's request");
        let custody = self.inner.handles.custody.clone();
        tasks::blocking(move || custody.seal()).await.map_err(fatal)?.map_err(fatal)?;
        Ok(self.respond(pb::LocalSealResponse {}))
    }

    async fn give_terms(
        &self,
        request: Request<pb::GiveTermsRequest>,
    ) -> Result<Response<pb::GiveTermsResponse>, Status> {
        match Box::pin(self.handle_peer_unseal(request)).await {
            Ok(given) => Ok(self.respond(given)),
            Err(status) => {
                tracing::warn!(why = status.message(), "rejected a peer's request for the barrier key terms");
                Err(status)
            }
        }
    }
}

impl PeerService {
    /// Handles peer unseal: returns the barrier key terms to a sealed member.
    async fn handle_peer_unseal(
        &self,
        request: Request<pb::GiveTermsRequest>,
    ) -> Result<pb::GiveTermsResponse, Status> {
        let connection = request.extensions().get::<ConnectionInfo>().cloned();
        let (Some(connection), request) = (connection, request.into_inner()) else {
            return Err(Status::unauthenticated("no node certificate"));
        };
        let identity = connection.peer_identity.ok_or_else(|| Status::unauthenticated("no node certificate"))?;
        let leaf = connection.leaf.ok_or_else(|| Status::unauthenticated("no node certificate"))?;
        let requester = identity.node;
        if identity.cluster != self.inner.handles.cluster {
            return Err(Status::permission_denied("the caller belongs to another cluster"));
        }
        if !self.inner.handles.custody.allows_peer_unseal() {
            return Err(Status::failed_precondition("peer unseal is disabled on this node (`peer_unseal` in [keys])"));
        }
        if self.inner.handles.eviction.is_fenced() || self.inner.handles.eviction.current().is_some() {
            return Err(Status::permission_denied("this node does not belong to the cluster"));
        }
        let binding = unseal::binding(requester, self.inner.handles.id);
        let message = unseal::message_to_sign(self.inner.handles.cluster, &binding, &request.public_key);
        if !net::tls::verify_node_signature(&leaf, &message, &request.signature) {
            return Err(Status::permission_denied("the transfer key's signature does not match the node certificate"));
        }
        // Pass the read barrier to see any removals that this node has not applied yet.
        let deadline = Instant::now() + limits::FORWARD_TIMEOUT;
        self.inner.reads.read_barrier(deadline).await.map_err(|error| Status::unavailable(error.to_string()))?;
        if self.inner.handles.view.is_removed(requester) {
            return Err(errors::removed());
        }
        if !self.inner.handles.view.members().contains_key(&requester) {
            return Err(Status::permission_denied("not a member"));
        }
        let custody = self.inner.handles.custody.clone();
        let address = connection.peer_addr;
        let recorded = tasks::blocking(move || custody.record_transfer(requester, address));
        if !recorded.await.map_err(fatal)?.map_err(fatal)? {
            return Err(Status::resource_exhausted(
                "the barrier key terms have been sent to this node too many times recently",
            ));
        }
        let transfer = self.inner.handles.barrier.seal_for(&request.public_key, &binding);
        let transfer = transfer.map_err(|error| Status::invalid_argument(error.to_string()))?.into();
        tracing::warn!(asking = %requester, %address, "sending the barrier key terms to a sealed peer");
        // Read the keyring after the terms, because a new keyring may have been applied since the read barrier. The
        // caller may still receive a term that this keyring lacks, if the command that adds the term is still being
        // applied. In that case, the caller retries.
        let keyring = self.inner.handles.publisher.current().state.keyring().map(|keyring| wire::keyring_to(keyring));
        let keyring = if keyring.is_some() { keyring } else { self.first_keyring().await };
        Ok(pb::GiveTermsResponse { transfer, keyring })
    }

    /// Returns the keyring file as revision 0. The first keyring is not in the state, and a caller may have lost its copy.
    async fn first_keyring(&self) -> Option<pb::Keyring> {
        let custody = self.inner.handles.custody.clone();
        let file = tasks::blocking(move || custody.read_keyring_file()).await.ok()?.ok()?;
        Some(pb::Keyring { sealed: file.encode().into(), ..pb::Keyring::default() })
    }

    /// Installs the key terms that the following chunks may be encrypted under.
    async fn install_keyring(&self, keyring: pb::Keyring) -> Result<(), Status> {
        if !self.inner.handles.barrier.lacks_chain_tip(&keyring.terms).map_err(receive_failed)? {
            return Ok(());
        }
        let custody = self.inner.handles.custody.clone();
        let keyring = wire::keyring_from(keyring);
        let kept = tasks::blocking(move || custody.persist_keyring(&keyring));
        kept.await.map_err(fatal)?.map_err(receive_failed)
    }

    /// Receives a snapshot, decrypting and writing each chunk on a blocking thread.
    async fn receive(&self, mut parts: Streaming<pb::SnapshotRequest>) -> Result<Snapshot, Status> {
        let directory = self.inner.store.incoming.clone();
        let barrier = self.inner.handles.barrier.clone();
        let receiver = tasks::blocking(move || SnapshotReceiver::new(&directory, barrier)).await.map_err(fatal)?;
        let mut receiver = receiver.map_err(receive_failed)?.with_supported_levels(self.inner.handles.level.known());
        while let Some(part) = next_part(&mut parts).await? {
            let chunk = match part {
                pb::snapshot_request::Part::Chunk(chunk) => chunk,
                pb::snapshot_request::Part::Keyring(keyring) => {
                    self.install_keyring(keyring).await?;
                    continue;
                }
                pb::snapshot_request::Part::Vote(_) => return Err(Malformed("the snapshot contains two votes").into()),
            };
            let pushed = tasks::blocking(move || receiver.push(&chunk).map(|()| receiver));
            receiver = pushed.await.map_err(fatal)?.map_err(|error| {
                if let SnapshotError::Level(unknown) = error {
                    self.inner.handles.level.fail_unsupported(unknown);
                }
                receive_failed(error)
            })?;
        }
        let received = tasks::blocking(move || receiver.finish());
        let received = received.await.map_err(fatal)?.map_err(receive_failed)?;
        let meta = meta_of(&received.head).map_err(receive_failed)?;
        Ok(Snapshot { meta, snapshot: Box::new(received.state) })
    }
}

async fn next_part(parts: &mut Streaming<pb::SnapshotRequest>) -> Result<Option<pb::snapshot_request::Part>, Status> {
    match parts.message().await? {
        Some(request) => Ok(Some(request.part.ok_or(Malformed("a snapshot part is empty"))?)),
        None => Ok(None),
    }
}

/// Logs and reports a rejected snapshot. The sender retries after a delay.
fn receive_failed(error: impl std::error::Error + 'static) -> Status {
    tracing::warn!(error = &error as &dyn std::error::Error, "snapshot rejected; the leader will send it again");
    Status::data_loss(format!("the node rejected the snapshot, which the leader will send again: {error}"))
}

/// Returns whether a request is addressed to this node's data directory. A request that does not specify a directory is
/// accepted.
fn matches_data_dir(named: Option<&str>, own: DataId) -> bool {
    named.is_none_or(|named| DataId::from_text(named) == Some(own))
}
