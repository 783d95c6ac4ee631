//! Status of this node and its peers, for the cluster commands.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use proto::raft::v1 as pb;
use storage::log::LogStore;
use types::NodeId;

use crate::data_dir::level::{DataLevel, LevelReport};
use crate::data_dir::refill::Refill;
use crate::handles::Handles;
use crate::health::ReportSource;
use crate::maintenance::state_digests::HourlyDigest;
use crate::membership::eviction::EvictionState;
use crate::peer::settings_report::SettingsReport;
use crate::raft::state_machine::Publisher;
use crate::raft::type_config::{LogId, Raft, ServerMetrics};
use crate::raft::view::RaftView;
use crate::read::Reads;
use crate::replica::Replica;

/// Timeout for lightweight peer RPCs.
pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for a peer to persist that it is sealed.
const SEAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a peer to write a checkpoint or compute a digest.
const LONG_COMMAND_TIMEOUT: Duration = Duration::from_secs(300);

/// A node's Raft role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Leader,
    Follower,
    Candidate,
    /// Replicates the log but does not vote.
    Learner,
}

/// A node's view of its own status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalStatus {
    pub role: Role,
    /// The Raft term.
    pub term: u64,
    /// The index of the last log entry.
    pub last_log: u64,
    /// The last index known to be committed.
    pub committed: u64,
    /// The last applied index.
    pub applied: u64,
    /// The index of the last checkpoint.
    pub checkpoint: u64,
    /// The known leader, or `None` without a quorum.
    pub leader: Option<NodeId>,
    /// See [`Replica::has_quorum`].
    pub quorum: bool,
    pub levels: LevelReport,
    /// The latest state digest, for comparison with other members.
    pub digest: Option<HourlyDigest>,
}

/// A peer's self-reported status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    /// The peer's own [`Replica::status`].
    pub status: LocalStatus,
    pub version: String,
    /// Whether the peer is waiting to be unsealed. If so, `status` is meaningless.
    pub sealed: bool,
}

/// Why a request to a peer failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PeerError {
    #[error("node {0} is not a member")]
    NotAMember(NodeId),
    #[error("node {0} reports that this node was removed from the cluster")]
    CallerRemoved(NodeId),
    /// The peer was unreachable or timed out.
    #[error("node {0} is not responding")]
    NoResponse(NodeId),
    /// The peer returned an error.
    #[error("node {id}: {why}")]
    Failed { id: NodeId, why: String },
}

impl Replica {
    pub fn status(&self) -> LocalStatus {
        self.inner.reporter.status()
    }

    /// Fetches a peer's status, with a timeout of one second.
    pub async fn peer_status(&self, id: NodeId) -> Result<PeerStatus, PeerError> {
        self.inner.handles.calls.peer_status_of(id).await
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
}

impl Replica {
    /// Asks every peer for an upper bound on the index of its last change to identities, policies or keys. Omits the
    /// peers that do not respond. A sealed peer reports 0.
    pub async fn peer_access_indexes(&self) -> BTreeMap<NodeId, u64> {
        let peers = self.members().into_keys().filter(|id| *id != self.id()).map(|id| async move {
            let call = self.inner.handles.calls.call_peer(id, STATUS_TIMEOUT, async move |mut peer| {
                peer.local_status(pb::LocalStatusRequest {}).await
            });
            call.await.ok().map(|status| (id, status.access_index.unwrap_or(status.applied)))
        });
        join_all(peers).await.into_iter().flatten().collect()
    }

    /// Seals every member, this node last, and returns the result for each. Sealed nodes stop participating, so the
    /// cluster has no quorum afterwards.
    ///
    /// If `reachable` is given, the peers outside it are not contacted.
    pub async fn seal_all(&self, reachable: Option<&[NodeId]>) -> Vec<(NodeId, Result<(), String>)> {
        let others = self.members().into_keys().filter(|id| *id != self.id()).map(|id| async move {
            if reachable.is_some_and(|peers| !peers.contains(&id)) {
                return (id, Err(PeerError::NoResponse(id).to_string()));
            }
            let call = self
                .inner
                .handles
                .calls
                .call_peer(id, SEAL_TIMEOUT, async move |mut peer| peer.local_seal(pb::LocalSealRequest {}).await);
            (id, call.await.map(|_| ()).map_err(|error| error.to_string()))
        });
        let mut nodes = join_all(others).await;
        let custody = self.inner.handles.custody.clone();
        let own = tasks::blocking(move || custody.seal()).await.map_err(io::Error::other).flatten();
        nodes.push((self.id(), own.map_err(|error| error.to_string())));
        nodes.sort_by_key(|(id, _)| *id);
        nodes
    }
}

/// Logs changes of leader, Raft term and membership until Raft stops.
pub(crate) async fn log_changes(mut server: ServerMetrics) {
    let mut logged = None;
    loop {
        let seen = {
            let server = server.borrow_watched();
            let members = server.membership_config.nodes().count();
            // The smaller of the two sets, during a joint change.
            let voters = server.membership_config.membership().get_joint_config().iter().map(|set| set.len()).min();
            (role_of(server.state), server.vote.leader_id.term, server.current_leader, members, voters)
        };
        if logged.replace(seen) != Some(seen) {
            let (role, term, leader, members, voters) = seen;
            tracing::info!(?role, term, leader = leader.map(|id| id.0), members, voters, "raft");
        }
        if server.changed().await.is_err() {
            return;
        }
    }
}

fn role_of(state: ServerState) -> Role {
    match state {
        ServerState::Leader => Role::Leader,
        ServerState::Candidate => Role::Candidate,
        ServerState::Learner => Role::Learner,
        ServerState::Follower | ServerState::Shutdown => Role::Follower,
    }
}

/// Reports on this node, to its own callers and to peers.
pub(crate) struct Reporter {
    pub(crate) health_report: ReportSource,
    /// The settings in effect on this node, as reported to peers.
    pub(crate) settings_report: Mutex<SettingsReport>,

    // Shared with other parts.
    pub(crate) view: RaftView,
    raft: Raft,
    pub(crate) publisher: Publisher,
    pub(crate) log: Arc<dyn LogStore>,
    level: Arc<DataLevel>,
    pub(crate) refill: Arc<Refill>,
    pub(crate) eviction: Arc<EvictionState>,
    pub(crate) reads: Arc<Reads>,
}

impl Reporter {
    pub(crate) fn new(handles: &Handles, reads: &Arc<Reads>) -> Arc<Self> {
        Arc::new(Self {
            health_report: ReportSource::default(),
            settings_report: Mutex::default(),
            view: handles.view.clone(),
            raft: handles.raft.clone(),
            publisher: handles.publisher.clone(),
            log: handles.log.clone(),
            level: handles.level.clone(),
            refill: handles.refill.clone(),
            eviction: handles.eviction.clone(),
            reads: reads.clone(),
        })
    }

    pub(crate) fn level_report(&self) -> LevelReport {
        self.level.report(self.publisher.current().state.level())
    }

    pub(crate) fn status(&self) -> LocalStatus {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let index = |id: Option<LogId>| id.map_or(0, |id| id.index);
        let quorum = self.reads.has_quorum();
        LocalStatus {
            role: role_of(metrics.state),
            term: metrics.current_term,
            last_log: metrics.last_log_index.unwrap_or(0),
            committed: index(metrics.local_committed),
            applied: self.publisher.current().applied_index,
            checkpoint: index(metrics.snapshot),
            leader: metrics.current_leader.filter(|_| quorum),
            quorum,
            levels: self.level_report(),
            digest: self.publisher.digests.last(),
        }
    }

    pub(crate) async fn digest(&self) -> (u64, [u8; 32]) {
        let published = self.publisher.current();
        let index = published.applied_index;
        let digest = tasks::blocking(move || storage::digest(&published.state)).await;
        // The task does not panic. It is cancelled only at runtime shutdown, when the result is no longer needed.
        (index, digest.unwrap_or_default())
    }
}
