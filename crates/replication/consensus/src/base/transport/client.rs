//! The client side of the peer protocol.
//!
//! Each peer gets one connection per kind of traffic, so that a large append or a snapshot never delays a heartbeat.
//! Connections are established on first use and reconnect automatically.
//!
//! Snapshot chunks are produced on a separate thread, a few chunks ahead of the peer. Producing them inline would block
//! heartbeats for seconds on a single-threaded runtime. The leader would be deposed, the next leader would restart the
//! same transfer, and a node that is far behind would never catch up.

use std::collections::{BTreeMap, HashMap};
use std::future::Future;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use arc_swap::ArcSwap;
use futures_util::{FutureExt, Stream, StreamExt, stream};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::v2::RaftNetworkV2;
use openraft::network::{Backoff, RPCOption, RPCTypes, RaftNetworkFactory, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use proto::raft::v1 as pb;
use proto::raft::v1::raft_client::RaftClient;
use storage::{Barrier, SnapshotSource};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tonic::metadata::AsciiMetadataValue;
use tonic::service::Interceptor;
use tonic::transport::Channel;
use types::{NodeId, limits};

use crate::base::clock::Clock;
use crate::base::data_dir::node_file::DataId;
use crate::base::eligibility::boot_records::{BOOTS_METADATA, BootRecords, KNOWN_METADATA};
use crate::base::eligibility::epoch_lease::EpochLease;
use crate::base::eligibility::eviction::{self, EvictionState};
use crate::base::raft::adaptive_clock;
use crate::base::raft::checkpoint::head_of;
use crate::base::raft::commit_delay::CommitDelay;
use crate::base::raft::state_machine::Publisher;
use crate::base::raft::type_config::{Config, Node, RpcError, Snapshot, SnapshotState, Vote};
use crate::base::raft::view::RaftView;
use crate::base::raft::wire::{self, Malformed};
use crate::base::transport::acked_index::{Acknowledged, AppendResponseFilter, Withheld};
use crate::base::transport::audit_trail::{TrailNote, TrailSource};
use crate::base::transport::errors;
use crate::base::transport::handshake::UnsealedHandshake;
use crate::base::transport::reply_timeout::Unanswered;
use crate::base::transport::stub::PeerRpcClient;

/// Delay before retrying an unreachable peer.
const PEER_RETRY_PAUSE: Duration = Duration::from_millis(200);
/// For a learner, the delay doubles up to this limit. A standby site can be unreachable for days, and each attempt reads a
/// batch of the log or encrypts the start of a snapshot.
const MAX_LEARNER_RETRY_PAUSE: Duration = Duration::from_secs(2);
/// Minimum timeout for a heartbeat to a learner. Raft's clock adapts only to the voters, so that a distant standby does
/// not slow down failover.
const LEARNER_HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(2);
/// Number of snapshot chunks buffered ahead of the peer.
const SNAPSHOT_CHUNKS_AHEAD: usize = 4;
/// Timeout for opening an append stream, including the time to connect.
const STREAM_OPEN_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for a vote. It is synced before the response, and still counts if it arrives after openraft's own timeout.
const VOTE_TIMEOUT: Duration = Duration::from_secs(10);
/// A snapshot transfer is aborted if no chunk is consumed for this long, or if the response takes this long after the
/// last chunk. The receiver writes a whole checkpoint before responding. Keepalive pings detect a dead connection much
/// sooner.
const SNAPSHOT_STALL_TIMEOUT: Duration = Duration::from_secs(300);
/// Metadata key for the data directory that a request is addressed to.
pub(crate) const DATA_METADATA: &str = "conclave-data";
/// Metadata key for the sender's lineage, which identifies its cluster epoch. Absent in the first epoch.
pub(crate) const LINEAGE_METADATA: &str = "conclave-lineage";

pub(crate) use crate::base::transport::stub::PeerClient;

/// The kind of traffic that a connection carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Traffic {
    Replication,
    /// Heartbeats, votes and leadership confirmations.
    Control,
    /// Proposals and read index requests from followers.
    Forward,
    /// Cluster commands.
    Command,
    /// The cluster commands that a sealed node accepts.
    Sealed,
    Snapshot,
    Backup,
    /// Copies of audit records.
    Audit,
}

/// Adds metadata to every peer request. It includes the caller's own boots and lineage, and the target's expected data
/// directory ID and last known boot, so that a node with a lost or rolled-back directory does not respond.
#[derive(Clone, PartialEq)]
pub(crate) struct PeerInterceptor {
    expected_node: Option<AsciiMetadataValue>,
    known: Option<AsciiMetadataValue>,
    boots: AsciiMetadataValue,
    lineage: Option<AsciiMetadataValue>,
}

impl Interceptor for PeerInterceptor {
    fn call(&mut self, mut request: tonic::Request<()>) -> Result<tonic::Request<()>, tonic::Status> {
        let metadata = request.metadata_mut();
        if let Some(expected_node) = &self.expected_node {
            metadata.insert(DATA_METADATA, expected_node.clone());
        }
        if let Some(known) = &self.known {
            metadata.insert(KNOWN_METADATA, known.clone());
        }
        if let Some(lineage) = &self.lineage {
            metadata.insert(LINEAGE_METADATA, lineage.clone());
        }
        metadata.insert(BOOTS_METADATA, self.boots.clone());
        Ok(request)
    }
}

/// Everything that determines the connection and metadata of a call to a peer. A stream carries further requests only
/// while this is unchanged.
#[derive(PartialEq)]
pub(crate) struct CallContext {
    address: String,
    data: Option<DataId>,
    oldest_term: u32,
    metadata: PeerInterceptor,
}

#[derive(Clone)]
struct Dialled {
    address: String,
    /// The peer's data directory ID. `expected_node` is its encoding, which is sent with every request.
    data: Option<DataId>,
    expected_node: Option<AsciiMetadataValue>,
    /// The oldest barrier key term when the connection was dialled. The peer is redialled when a term is retired, since
    /// it may have authenticated with that term.
    oldest_term: u32,
    channel: Channel,
}

/// Connections to all peers.
pub(crate) struct Peers {
    this: NodeId,
    pub(crate) tls: net::tls::PeerDialer,
    pub(crate) dial: BTreeMap<NodeId, String>,
    barrier: Arc<Barrier>,
    publisher: Publisher,
    /// A peer is reported as unresponsive after this long without a response.
    silence: Duration,
    dialled: ArcSwap<HashMap<(NodeId, Traffic), Dialled>>,
    pub(crate) eviction: Arc<EvictionState>,
    pub(crate) lease: Arc<EpochLease>,
    pub(crate) boots: Arc<BootRecords>,
    pub(crate) acknowledged: Acknowledged,
    pub(crate) commit_delay: Arc<CommitDelay>,
    /// The audit trail, whose notes are piggybacked on heartbeats.
    pub(crate) trail: OnceLock<Weak<dyn TrailSource>>,
    /// Set once Raft has started.
    pub(crate) view: OnceLock<RaftView>,
}

impl Peers {
    #[expect(clippy::too_many_arguments, reason = "the arguments have distinct types, and there is one caller")]
    pub(crate) fn new(
        this: NodeId,
        tls: net::tls::PeerDialer,
        dial: BTreeMap<NodeId, String>,
        barrier: Arc<Barrier>,
        publisher: Publisher,
        silence: Duration,
        boots: BootRecords,
        clock: Arc<dyn Clock>,
    ) -> Self {
        let eviction = Arc::new(EvictionState::new(boots.waker()));
        let acknowledged = Acknowledged::default();
        let dialled = ArcSwap::default();
        let trail = OnceLock::new();
        let lease = Arc::new(EpochLease::new(silence, clock));
        Self {
            this,
            tls,
            dial,
            barrier,
            publisher,
            silence,
            dialled,
            eviction,
            lease,
            boots: Arc::new(boots),
            acknowledged,
            commit_delay: Arc::default(),
            trail,
            view: OnceLock::new(),
        }
    }

    fn is_learner(&self, id: NodeId) -> bool {
        self.view.get().is_some_and(|view| !view.is_voter(id))
    }

    fn trail(&self) -> Option<Arc<dyn TrailSource>> {
        self.trail.get()?.upgrade()
    }

    /// Returns a client for one kind of traffic to `target`.
    ///
    /// # Errors
    /// Fails if the address is not `host:port` or the TLS configuration cannot be built.
    pub(crate) fn client(
        &self,
        target: NodeId,
        node: &Node,
        traffic: Traffic,
    ) -> Result<PeerClient, net::connect::ConnectError> {
        let sealed = (traffic == Traffic::Command).then(|| self.calls(target, node, Traffic::Sealed)).transpose()?;
        Ok(PeerClient::new(self.calls(target, node, traffic)?, sealed))
    }

    pub(crate) fn calls(
        &self,
        target: NodeId,
        node: &Node,
        traffic: Traffic,
    ) -> Result<PeerRpcClient, net::connect::ConnectError> {
        let (channel, expected_node) = self.dialled(target, node, traffic)?;
        Ok(RaftClient::with_interceptor(channel, self.interceptor(target, expected_node))
            .max_decoding_message_size(limits::PEER_MESSAGE_BYTES)
            .max_encoding_message_size(limits::PEER_MESSAGE_BYTES))
    }

    pub(crate) fn call_context(&self, target: NodeId, node: &Node) -> CallContext {
        CallContext {
            address: node.member.peer_address.clone(),
            data: node.data,
            oldest_term: self.barrier.oldest_term(),
            metadata: self.interceptor(target, None),
        }
    }

    fn interceptor(&self, target: NodeId, expected_node: Option<AsciiMetadataValue>) -> PeerInterceptor {
        let known = self.boots.known_text(target);
        let boots = self.boots.own_text();
        let lineage = self.publisher.current().state.lineage().and_then(|lineage| lineage.to_string().parse().ok());
        PeerInterceptor { expected_node, known, boots, lineage }
    }

    /// Returns the channel for one kind of traffic to `target`, and the encoded ID of its expected data directory.
    fn dialled(
        &self,
        target: NodeId,
        node: &Node,
        traffic: Traffic,
    ) -> Result<(Channel, Option<AsciiMetadataValue>), net::connect::ConnectError> {
        let address = self.dial.get(&target).unwrap_or(&node.member.peer_address);
        let oldest_term = self.barrier.oldest_term();
        let known = self.dialled.load();
        let known = known.get(&(target, traffic));
        let channel = match known.filter(|known| known.address == *address && known.oldest_term == oldest_term) {
            Some(known) if known.data == node.data => return Ok((known.channel.clone(), known.expected_node.clone())),
            Some(known) => known.channel.clone(),
            None => self.dial(target, address, traffic)?,
        };
        let expected_node: Option<AsciiMetadataValue> = node.data.and_then(|data| data.to_string().parse().ok());
        let dialled = Dialled {
            address: address.clone(),
            data: node.data,
            expected_node: expected_node.clone(),
            oldest_term,
            channel: channel.clone(),
        };
        self.dialled.rcu(|known| {
            let mut known = HashMap::clone(known);
            known.insert((target, traffic), dialled.clone());
            known
        });
        Ok((channel, expected_node))
    }

    /// Checks a peer's error response for a claim that this node was removed or rolled back. A single peer may be
    /// wrong, so a claim only triggers a poll of the voters.
    pub(crate) fn inspect_response(&self, status: &tonic::Status) {
        if errors::is_removed_status(status) {
            self.eviction.request_poll();
        }
        if self.boots.peer_reports_rollback(status.metadata()) {
            self.eviction.suspect_rollback();
        }
    }

    fn dial(&self, target: NodeId, address: &str, traffic: Traffic) -> Result<Channel, net::connect::ConnectError> {
        let own = UnsealedHandshake::new(self.barrier.clone(), self.this, target);
        let own = if traffic == Traffic::Sealed { own.allow_sealed() } else { own };
        net::connect::peer_channel(address, self.tls.config_for(target)?, Arc::new(own))
    }
}

/// Creates connections for openraft.
pub(crate) struct Network(pub(crate) Arc<Peers>);

impl RaftNetworkFactory<Config> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: NodeId, node: &Node) -> Connection {
        self.connection(target, node, Traffic::Replication)
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, node: &Node) -> Connection {
        self.connection(target, node, Traffic::Control)
    }

    async fn new_snapshot_client(&mut self, target: NodeId, node: &Node) -> Connection {
        self.connection(target, node, Traffic::Snapshot)
    }
}

impl Network {
    fn connection(&self, target: NodeId, node: &Node, traffic: Traffic) -> Connection {
        let contact = PeerLiveness { last_contact: Instant::now(), silent: false };
        Connection { peers: self.0.clone(), target, node: node.clone(), traffic, contact }
    }
}

/// An openraft connection to one peer.
pub(crate) struct Connection {
    peers: Arc<Peers>,
    target: NodeId,
    node: Node,
    traffic: Traffic,
    contact: PeerLiveness,
}

/// Tracks a peer's liveness from its heartbeat responses. A late response under load is tolerated: a peer counts as
/// unresponsive only after a full election timeout without any response.
#[derive(Debug, PartialEq, Eq)]
struct PeerLiveness {
    last_contact: Instant,
    silent: bool,
}

/// A liveness transition that should be logged.
#[derive(Debug, PartialEq, Eq)]
enum LivenessChange {
    Lost,
    Regained,
}

impl PeerLiveness {
    /// Records the outcome of one heartbeat.
    fn record(&mut self, responded: bool, now: Instant, silence: Duration) -> Option<LivenessChange> {
        if responded {
            self.last_contact = now;
            return std::mem::replace(&mut self.silent, false).then_some(LivenessChange::Regained);
        }
        let is_lost = !self.silent && now.duration_since(self.last_contact) > silence;
        self.silent |= is_lost;
        is_lost.then_some(LivenessChange::Lost)
    }
}

impl Connection {
    fn client(&self, traffic: Traffic) -> Result<PeerClient, RpcError> {
        if self.peers.eviction.is_fenced() {
            return Err(RpcError::Unreachable(Unreachable::from_string(eviction::SUSPECTED_ROLLBACK)));
        }
        // openraft keeps a connection when its target's address changes.
        let current = self.peers.view.get().and_then(|view| view.node(self.target));
        self.peers
            .client(self.target, current.as_ref().unwrap_or(&self.node), traffic)
            .map_err(|error| RpcError::Unreachable(Unreachable::new(&error)))
    }

    /// Runs an RPC with a timeout.
    async fn call<T>(
        &self,
        action: RPCTypes,
        timeout: Duration,
        call: impl Future<Output = Result<tonic::Response<T>, tonic::Status>>,
    ) -> Result<T, RpcError> {
        match tokio::time::timeout(timeout, call).await {
            Ok(Ok(response)) => self.inspect_response(response),
            Ok(Err(status)) => {
                self.peers.inspect_response(&status);
                Err(unreachable_peer(&status))
            }
            Err(_) => Err(RpcError::Timeout(Timeout { action, id: self.peers.this, target: self.target, timeout })),
        }
    }
}

impl Connection {
    /// Unwraps a response, or rejects it if the peer's data directory is a stale copy.
    fn inspect_response<T>(&self, response: tonic::Response<T>) -> Result<T, RpcError> {
        match self.peers.boots.observe_report(self.target, response.metadata()) {
            Ok(()) => Ok(response.into_inner()),
            Err(status) => Err(unreachable_peer(&status)),
        }
    }

    /// Returns a filter that checks responses against what the peer has acknowledged to the leader of `vote`.
    fn response_filter(&self, vote: &Vote) -> AppendResponseFilter {
        AppendResponseFilter::new(self.peers.clone(), self.target, vote.leader_id)
    }

    /// Returns the ID of the peer's data directory.
    fn data(&self) -> Option<DataId> {
        self.peers.boots.reported_data(self.target).or(self.node.data)
    }
}

impl Connection {
    /// Logs only when a follower stops or resumes responding. openraft would log every failed heartbeat.
    fn log_change(&mut self, error: Option<&RpcError>) {
        let change = self.contact.record(error.is_none(), Instant::now(), adaptive_clock::stretch(self.peers.silence));
        match (change, error) {
            (Some(LivenessChange::Lost), Some(error)) => {
                tracing::warn!(peer = %self.target, %error, "peer is not responding to heartbeats");
            }
            (Some(LivenessChange::Regained), _) => tracing::info!(peer = %self.target, "peer is responding again"),
            (_, Some(error)) => tracing::debug!(peer = %self.target, %error, "heartbeat failed"),
            (_, None) => {}
        }
    }
}

/// openraft backs off after `Unreachable`, but retries other errors immediately.
fn unreachable_peer(status: &tonic::Status) -> RpcError {
    RpcError::Unreachable(Unreachable::new(status))
}

fn withheld(error: Withheld) -> RpcError {
    RpcError::Unreachable(Unreachable::new(&error))
}

fn malformed(error: Malformed) -> RpcError {
    RpcError::Network(NetworkError::new(&error))
}

impl RaftNetworkV2<Config> for Connection {
    type SnapshotData = SnapshotState;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Config>,
        option: RPCOption,
    ) -> Result<AppendResult<Config>, RpcError> {
        let mut client = self.client(Traffic::Control)?;
        let responses = self.response_filter(&rpc.vote);
        let (trail_note, on_response) = TrailNote::of(self.peers.trail().as_deref());
        let wakeups = self.peers.lease.uptime.wakeups();
        let call = client.heartbeat(pb::AppendRequest { trail_note, ..wire::append_to(rpc) });
        let mut timeout = adaptive_clock::stretch(option.soft_ttl());
        if self.peers.is_learner(self.target) {
            timeout = timeout.max(LEARNER_HEARTBEAT_TIMEOUT);
        }
        let response = self.call(RPCTypes::AppendEntries, timeout, call).await;
        self.log_change(response.as_ref().err());
        let response = response?;
        self.peers.lease.renew(wakeups);
        on_response(response.is_witness);
        if !response.trail_note.is_empty()
            && let Some(trail) = self.peers.trail()
        {
            trail.witness(self.target, &response.trail_note);
        }
        let response = wire::append_response_from(response).map_err(malformed)?;
        if let Err(AppendError::Conflict { log_id, .. }) = &response {
            // A heartbeat refers to an acknowledged entry, so openraft would treat any conflict as a log reversion.
            responses.with_data_dir(self.data()).check_conflict(log_id.index).map_err(withheld)?;
            return Err(withheld(Withheld::Reordered));
        }
        Ok(response)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<Config>, RpcError>>, RpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<Config>> + Send + Unpin + 'static,
    {
        if self.traffic != Traffic::Replication {
            // Opening a stream costs more than a heartbeat, so send each heartbeat as a unary RPC.
            return stream_append_sequential(self, input, option);
        }
        Box::pin(async move {
            // openraft applies its backoff inside the input stream. Without waiting for the first item, an unreachable
            // peer would be redialled thousands of times per second.
            let Some(first) = input.next().await else { return Ok(Box::pin(stream::empty()) as BoxStream<'s, _>) };
            let replies = self.response_filter(&first.vote);
            // A failed attempt must leave little in the connection's buffers, or the next one would time out behind it.
            let (opened, is_open) = oneshot::channel();
            let rest = is_open.map(|opened| stream::iter(opened.ok().map(|()| input)).flatten()).flatten_stream();
            let requests = stream::iter([first]).chain(rest).map(wire::append_to);
            let unanswered = Unanswered::default();
            let requests = unanswered.clone().count(self.peers.commit_delay.apply(self.target, requests));
            let mut client = self.client(Traffic::Replication)?;
            let open = tokio::time::timeout(adaptive_clock::stretch(STREAM_OPEN_TIMEOUT), client.append(requests));
            let response = match open.await {
                Ok(Ok(response)) => response,
                Ok(Err(status)) => {
                    self.peers.inspect_response(&status);
                    return Err(unreachable_peer(&status));
                }
                Err(elapsed) => return Err(RpcError::Unreachable(Unreachable::new(&elapsed))),
            };
            let responses = unanswered.watch(self.inspect_response(response)?);
            let _closed = opened.send(());
            let mut replies = replies.with_data_dir(self.data());
            let peers = self.peers.clone();
            let target = self.target;
            let oldest_term = peers.barrier.oldest_term();
            let results = responses.map(move |item| match item {
                Ok(_) if peers.boots.is_reverted(target) => Err(withheld(Withheld::Reverted)),
                Ok(_) if peers.barrier.oldest_term() != oldest_term => {
                    Err(RpcError::Unreachable(Unreachable::from_string("a barrier key term was retired")))
                }
                Ok(response) => {
                    replies.check_response(wire::append_response_from(response).map_err(malformed)?).map_err(withheld)
                }
                Err(status) => Err(unreachable_peer(&status)),
            });
            Ok(Box::pin(results) as BoxStream<'s, _>)
        })
    }

    async fn vote(&mut self, rpc: VoteRequest<Config>, _: RPCOption) -> Result<VoteResponse<Config>, RpcError> {
        let mut client = self.client(Traffic::Control)?;
        let call = client.vote(wire::vote_request_to(&rpc));
        let response = self.call(RPCTypes::Vote, VOTE_TIMEOUT, call).await?;
        wire::vote_response_from(response).map_err(malformed)
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Config>,
        option: RPCOption,
    ) -> Result<VoteResponse<Config>, RpcError> {
        let mut client = self.client(Traffic::Control)?;
        let call = client.pre_vote(wire::vote_request_to(&rpc));
        let response = self.call(RPCTypes::Vote, adaptive_clock::stretch(option.soft_ttl()), call).await?;
        wire::vote_response_from(response).map_err(malformed)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Config>, StreamingError<Config>> {
        let mut client = self.client(Traffic::Snapshot)?;
        let last = snapshot.meta.last_log_id;
        let head = head_of(&snapshot.meta).map_err(|error| StreamingError::Network(NetworkError::new(&error)))?;
        // Send the newest keyring: chunks are encrypted under the newest key term, which the snapshot's own keyring may
        // lack. If a new key term is added during the transfer, the transfer is aborted, and the retry includes that
        // term.
        let keyring = self.peers.publisher.current().state.keyring().map(|keyring| wire::keyring_to(keyring));
        let chunks = self.peers.barrier.clone().chunks(head, *snapshot.snapshot);
        let (taken, progress) = watch::channel(());
        let parts = SnapshotMessages { vote: Some(wire::vote_to(&vote)), keyring, chunks, taken };
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            () = stalled(progress) => Err(StreamingError::Unreachable(Unreachable::from_string("the snapshot transfer stalled"))),
            sent = client.snapshot(parts.into_buffered_stream()) => {
                let response = sent.map_err(|status| {
                    self.peers.inspect_response(&status);
                    unreachable_peer(&status)
                })?;
                let reply = wire::vote_from(self.inspect_response(response)?.vote).map_err(malformed)?;
                if let Some(last) = last.filter(|_| reply.leader_id == vote.leader_id) {
                    // The snapshot is durable on the peer.
                    self.peers.acknowledged.record(self.target, vote.leader_id, last);
                }
                Ok(SnapshotResponse::new(reply))
            }
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Config>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Config>, RpcError> {
        let mut client = self.client(Traffic::Control)?;
        let call = client.transfer_leader(wire::transfer_to(&request));
        let response = self.call(RPCTypes::TransferLeader, adaptive_clock::stretch(option.soft_ttl()), call).await?;
        wire::transfer_response_from(response).map_err(malformed)
    }

    fn backoff(&self) -> Option<Backoff> {
        let peers = self.peers.clone();
        let target = self.target;
        let pauses = std::iter::successors(Some(PEER_RETRY_PAUSE), move |pause| {
            let limit = if peers.is_learner(target) { MAX_LEARNER_RETRY_PAUSE } else { PEER_RETRY_PAUSE };
            Some(limit.min(*pause * 2))
        });
        Some(Backoff::new(pauses))
    }
}

/// Lazily produces the messages of a snapshot transfer.
struct SnapshotMessages {
    /// `None` once sent.
    vote: Option<pb::Ballot>,
    /// `None` once sent, or if there is no keyring.
    keyring: Option<pb::Keyring>,
    chunks: storage::Chunks,
    /// Notified for each message, to detect stalls.
    taken: watch::Sender<()>,
}

impl SnapshotMessages {
    /// Streams the messages, producing them on a blocking thread a few messages ahead of the peer. Each message takes
    /// milliseconds to encode and encrypt, which would otherwise block other tasks, including heartbeats.
    fn into_buffered_stream(self) -> impl Stream<Item = pb::SnapshotRequest> + Send + 'static {
        let (created, parts) = mpsc::channel(SNAPSHOT_CHUNKS_AHEAD);
        tasks::spawn(async move {
            let mut messages = self;
            while let Ok(Some((part, rest))) = tasks::blocking(move || Some((messages.next()?, messages))).await {
                if created.send(part).await.is_err() {
                    // The transfer was aborted. Freeing the state can take seconds.
                    return drop(tasks::blocking(move || drop(rest)));
                }
                messages = rest;
            }
        });
        stream::unfold(parts, async |mut parts| parts.recv().await.map(|part| (part, parts)))
    }
}

impl Iterator for SnapshotMessages {
    type Item = pb::SnapshotRequest;

    fn next(&mut self) -> Option<pb::SnapshotRequest> {
        use pb::snapshot_request::Part;
        let part = match (self.vote.take(), self.keyring.as_ref()) {
            (Some(vote), _) => Part::Vote(vote),
            (None, Some(_)) => Part::Keyring(self.keyring.take()?),
            (None, None) => Part::Chunk(self.chunks.next()?.into()),
        };
        self.taken.send_replace(());
        Some(pb::SnapshotRequest { part: Some(part) })
    }
}

/// Resolves when the transfer has made no progress for too long.
async fn stalled(mut progress: watch::Receiver<()>) {
    while let Ok(taken) = tokio::time::timeout(SNAPSHOT_STALL_TIMEOUT, progress.changed()).await {
        if taken.is_err() {
            // Everything has been sent. Give the receiver time to install it.
            return tokio::time::sleep(SNAPSHOT_STALL_TIMEOUT).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_heartbeat_is_tolerated_and_loss_reported_once() {
        let start = Instant::now();
        let silence = Duration::from_millis(800);
        let at = |ms| start + Duration::from_millis(ms);
        let mut contact = PeerLiveness { last_contact: start, silent: false };
        assert_eq!(contact.record(false, at(112), silence), None);
        assert_eq!(contact.record(true, at(262), silence), None);
        assert_eq!(contact.record(false, at(1_000), silence), None);
        assert_eq!(contact.record(false, at(1_063), silence), Some(LivenessChange::Lost));
        assert_eq!(contact.record(false, at(9_000), silence), None);
        assert_eq!(contact.record(true, at(9_100), silence), Some(LivenessChange::Regained));
        assert_eq!(contact.record(true, at(9_200), silence), None);
        assert_eq!(contact.record(false, at(9_300), silence), None);
    }
}
