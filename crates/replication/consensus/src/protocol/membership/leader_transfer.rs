//! Leadership transfer.
//!
//! The leader picks a responsive voter that is nearly caught up, stops appending, and tells it to start an election
//! immediately. The voter must be nearly caught up because an openraft leader appends nothing once a transfer has
//! begun. In the meantime, proposals and read barriers on all nodes are retried until the new leader accepts them.
//! Retries carry the same proposal ID, so a proposal that the old leader had already appended is not applied twice.
//!
//! Read index requests that are waiting on the old leader fail, so that the follower retries. Otherwise two nodes that
//! swap roles would wait for each other.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use openraft::Instant as _;
use openraft::async_runtime::watch::WatchReceiver;
use proto::raft::v1 as pb;
use tokio::time::Instant;
use tonic::{Code, Status};
use types::{NodeId, limits};

use crate::base::config::Timeouts;
use crate::base::raft::adaptive_clock;
use crate::base::raft::type_config::{Metrics, Raft};
use crate::base::raft::view::RaftView;
use crate::base::transport::calls::PeerCalls;
use crate::base::transport::client::Traffic;
use crate::base::transport::errors::{PeerError, was_sent};
use crate::base::transport::status::STATUS_TIMEOUT;
use crate::protocol::audit_replication::AuditTrail;
use crate::protocol::handles::Handles;

/// Maximum number of entries by which the transfer target may lag. This many entries fit in one append message.
const MAX_TARGET_LAG: u64 = 256;
/// Time allowed for the election, on top of the timeout after which the other voters start their own election.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// How often to check whether any voter can still take over.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Timeout for a transfer that is forwarded to the leader. Even with the election time added, this is shorter than the
/// request deadline.
const FORWARDED_TIMEOUT: Duration = Duration::from_secs(6);

/// Why leadership was not transferred as requested.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransferError {
    #[error(
        "no leader is known: an election is in progress, or the cluster has no quorum. Check `conclave cluster \
         status`, then retry"
    )]
    NoLeader,
    #[error("node {0} is not a voter, so it cannot become leader. `conclave cluster status` lists the voters")]
    NotAVoter(NodeId),
    /// No target was specified, and no other voter can take over.
    #[error("no other voter is reachable and up to date. See `conclave cluster status`")]
    NoEligibleVoter,
    /// The target cannot take over now. Nothing was changed.
    #[error("node {id} cannot become leader now: {why}")]
    NotReady { id: NodeId, why: String },
    #[error("leadership was offered to node {requested}, but node {leader} was elected")]
    OtherNodeElected { requested: NodeId, leader: NodeId },
    /// The transfer may have started, but no new leader is known yet.
    #[error("the outcome of the leadership transfer is unknown: {0}. Check `conclave cluster status`")]
    Unknown(String),
    /// The leader rejected the request or was unreachable. Nothing was changed.
    #[error("leadership was not transferred: {0}")]
    Refused(String),
}

/// Encodes the leader's response to a forwarded request. The inverse is `TransferError::from_status`.
impl From<TransferError> for Status {
    fn from(error: TransferError) -> Self {
        match error {
            TransferError::NotAVoter(_) => Self::not_found(error.to_string()),
            TransferError::NoEligibleVoter => Self::failed_precondition(error.to_string()),
            TransferError::NotReady { why, .. } => Self::failed_precondition(why),
            TransferError::Unknown(why) => Self::unknown(why),
            TransferError::Refused(why) => Self::aborted(why),
            TransferError::NoLeader | TransferError::OtherNodeElected { .. } => Self::aborted(error.to_string()),
        }
    }
}

impl TransferError {
    /// Decodes the leader's response. If the status did not come from the leader, the outcome is unknown.
    fn from_status(status: &Status, leader: NodeId, to: Option<NodeId>) -> Self {
        let why = status.message().to_owned();
        match (status.code(), to) {
            (Code::NotFound, Some(to)) => Self::NotAVoter(to),
            (Code::FailedPrecondition, Some(id)) => Self::NotReady { id, why },
            (Code::FailedPrecondition, None) => Self::NoEligibleVoter,
            (Code::Aborted | Code::PermissionDenied, _) => Self::Refused(why),
            _ if !was_sent(status) => Self::Refused(format!("the leader, node {leader}, is unreachable")),
            _ => Self::Unknown(format!("the response from node {leader}, the last known leader, was lost ({why})")),
        }
    }
}

/// A voter that has recently responded to this leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ResponsiveVoter {
    pub(crate) id: NodeId,
    /// The last log index that the voter is known to have synced.
    pub(crate) matched: u64,
}

/// Whether a voter can take over as leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Readiness {
    Ready,
    Stopping,
    Sealed,
    /// The node's audit trail is not accepting records.
    WithoutTrail,
    Unresponsive,
}

impl Readiness {
    /// Explains why a node has not qualified. If it reports no problem itself, the cause is its log.
    pub(super) const fn obstacle(self) -> &'static str {
        match self {
            Self::Unresponsive => "it is not responding",
            Self::Stopping => "it is shutting down or being refilled",
            Self::Sealed => "it is sealed",
            Self::WithoutTrail => "its audit trail is not accepting records",
            Self::Ready => "its log is behind, or its disk is not completing writes",
        }
    }
}

/// Returns the new leader, or an error if a node other than the requested one was elected.
fn check_elected(to: Option<NodeId>, leader: NodeId) -> Result<NodeId, TransferError> {
    match to {
        Some(requested) if requested != leader => Err(TransferError::OtherNodeElected { requested, leader }),
        _ => Ok(leader),
    }
}

/// Transfers leadership.
pub(crate) struct Transfers {
    /// Set during shutdown, so that no leader transfers leadership to this node.
    stopping: AtomicBool,
    /// Held while this node transfers its leadership.
    pub(crate) handing_over: tokio::sync::Mutex<()>,

    // Shared with other parts.
    pub(crate) id: NodeId,
    silence: Duration,
    timeouts: Timeouts,
    pub(crate) view: RaftView,
    raft: Raft,
    calls: PeerCalls,
    pub(crate) trail: Arc<AuditTrail>,
}

impl Transfers {
    pub(crate) fn new(handles: &Handles) -> Arc<Self> {
        Arc::new(Self {
            stopping: AtomicBool::new(false),
            handing_over: tokio::sync::Mutex::default(),
            id: handles.id,
            silence: handles.silence,
            timeouts: handles.timeouts,
            view: handles.view.clone(),
            raft: handles.raft.clone(),
            calls: handles.calls.clone(),
            trail: handles.trail.clone(),
        })
    }

    /// Transfers leadership to `to`, or to a voter that the leader chooses. Returns the new leader.
    pub(crate) async fn transfer_leader(&self, to: Option<NodeId>) -> Result<NodeId, TransferError> {
        let leader = self.view.leader().ok_or(TransferError::NoLeader)?;
        if leader == self.id {
            return self.hand_over(to).await;
        }
        // Even if the response is lost, the change of leader can still be observed.
        let next = tokio::select! {
            response = self.forward_transfer(leader, to) => match response {
                Err(error @ TransferError::Unknown(_)) => self.elected_after(leader).await.ok_or(error)?,
                response => response?,
            },
            Some(next) = self.leader_after(leader) => next,
        };
        check_elected(to, next)
    }

    async fn forward_transfer(&self, leader: NodeId, to: Option<NodeId>) -> Result<NodeId, TransferError> {
        use pb::hand_over_response::Result as WireResult;
        let mut client = self.calls.peer_client(leader, Traffic::Command).ok_or(TransferError::NoLeader)?;
        let call = client.hand_over(pb::HandOverRequest { to: to.map_or(0, |id| id.0) });
        match tokio::time::timeout(FORWARDED_TIMEOUT, call).await {
            Ok(Ok(response)) => match response.into_inner().result {
                Some(WireResult::Leader(id)) => Ok(NodeId(id)),
                Some(WireResult::NotLeader(_)) | None => Err(TransferError::NoLeader),
            },
            Ok(Err(status)) => {
                self.calls.inspect_response(&status);
                Err(TransferError::from_status(&status, leader, to))
            }
            Err(_) => Err(TransferError::Unknown(format!("node {leader}, the last known leader, is not responding"))),
        }
    }

    /// Transfers this node's leadership and returns the new leader.
    pub(crate) async fn hand_over(&self, to: Option<NodeId>) -> Result<NodeId, TransferError> {
        let _only = self.handing_over.lock().await;
        if let Some(to) = to {
            if !self.view.voters().contains(&to) {
                return Err(TransferError::NotAVoter(to));
            }
            if to == self.id && self.view.leader() == Some(to) {
                return Ok(to);
            }
        }
        let successor_timeout = adaptive_clock::stretch(self.timeouts.successor);
        let mut unready = BTreeSet::new();
        let next = loop {
            let next = tokio::select! {
                next = tokio::time::timeout(successor_timeout, self.successor(to, &unready)) => next.ok().transpose()?,
                () = self.wait_until_no_successor(to) => None,
            };
            match next {
                // The leader stops appending once a transfer begins, so check that the target has not just died.
                Some(next) if self.readiness(next).await == Readiness::Ready => break next,
                // Another voter may be just as up to date.
                Some(next) if to.is_none() => _ = unready.insert(next),
                _ => return Err(self.not_ready(to).await),
            }
        };
        tracing::info!(to = %next, "transferring leadership");
        let result = self.raft.trigger().transfer_leader(next).await;
        result.map_err(|error| TransferError::Refused(error.to_string()))?;
        let elected = tokio::select! {
            elected = self.elected_after(self.id) => elected,
            // The whole cluster is shutting down, and the target has exited in the meantime.
            () = self.wait_until_no_successor(None) => None,
        };
        let unknown = || {
            TransferError::Unknown(format!(
                "node {next} was asked to take over but has not confirmed that it is the leader"
            ))
        };
        check_elected(to, elected.ok_or_else(unknown)?)
    }

    /// Resolves when `to` is unable to take over. If `to` is `None`, resolves when no other voter can take over.
    async fn wait_until_no_successor(&self, to: Option<NodeId>) {
        loop {
            let others = self.view.voters().into_iter().filter(|id| *id != self.id && to.is_none_or(|to| to == *id));
            if !join_all(others.map(|id| self.readiness(id))).await.contains(&Readiness::Ready) {
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Determines why no voter took over.
    async fn not_ready(&self, to: Option<NodeId>) -> TransferError {
        let Some(id) = to else { return TransferError::NoEligibleVoter };
        let why = self.readiness(id).await.obstacle();
        TransferError::NotReady { id, why: why.to_owned() }
    }

    /// Asks a peer whether it can take over as leader.
    pub(super) async fn readiness(&self, id: NodeId) -> Readiness {
        // A leader behind a slow link must be able to hand over.
        let timeout = adaptive_clock::stretch(STATUS_TIMEOUT);
        let status = self
            .calls
            .call_peer(id, timeout, async move |mut peer| peer.local_status(pb::LocalStatusRequest::default()).await);
        match status.await {
            Ok(status) if status.stopping => Readiness::Stopping,
            Ok(status) if status.sealed => Readiness::Sealed,
            Ok(status) if status.without_trail => Readiness::WithoutTrail,
            // Any response, even an error, proves that the voter is reachable.
            Ok(_) | Err(PeerError::Failed { .. } | PeerError::CallerRemoved(_)) => Readiness::Ready,
            Err(PeerError::NoResponse(_) | PeerError::NotAMember(_)) => Readiness::Unresponsive,
        }
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    /// Waits for a voter that is not in `unready` and can take over, meaning that it is nearly caught up and has synced
    /// all earlier writes.
    async fn successor(&self, to: Option<NodeId>, unready: &BTreeSet<NodeId>) -> Result<NodeId, TransferError> {
        let mut metrics = self.raft.metrics();
        let written = metrics.borrow_watched().last_log_index.unwrap_or(0);
        loop {
            {
                let metrics = metrics.borrow_watched();
                let candidates = responsive_voters_in(&metrics, self.silence).ok_or(TransferError::NoLeader)?;
                let others = candidates.into_iter().filter(|next| next.id != self.id && !unready.contains(&next.id));
                let next = others.filter(|next| to.is_none_or(|to| next.id == to)).max_by_key(|next| next.matched);
                let min = written.max(metrics.last_log_index.unwrap_or(0).saturating_sub(MAX_TARGET_LAG));
                if let Some(next) = next.filter(|next| next.matched >= min) {
                    return Ok(next.id);
                }
                if metrics.membership_config.voter_ids().all(|voter| voter == self.id) {
                    return Err(TransferError::NoEligibleVoter);
                }
            }
            metrics.changed().await.map_err(|_| TransferError::NoLeader)?;
        }
    }

    /// Waits for a leader other than `before`. Returns `None` if Raft has stopped.
    async fn leader_after(&self, before: NodeId) -> Option<NodeId> {
        let mut server = self.view.server.clone();
        loop {
            if let Some(leader) = server.borrow_watched().current_leader.filter(|leader| *leader != before) {
                return Some(leader);
            }
            server.changed().await.ok()?;
        }
    }

    /// Like [`Self::leader_after`], but waits only as long as an election takes.
    async fn elected_after(&self, before: NodeId) -> Option<NodeId> {
        let time = adaptive_clock::stretch(self.silence + ELECTION_TIMEOUT);
        tokio::time::timeout(time, self.leader_after(before)).await.ok().flatten()
    }

    /// Returns this leader and the voters that have recently responded to it, or `None` if this node is not the leader.
    pub(crate) fn responsive_voters(&self) -> Option<Vec<ResponsiveVoter>> {
        responsive_voters_in(&self.raft.metrics().borrow_watched(), self.silence)
    }

    /// Transfers leadership before shutdown, if this node is the leader and another voter can take over.
    pub(crate) async fn resign(&self) {
        self.stopping.store(true, Ordering::Relaxed);
        if self.view.leader() != Some(self.id) || !self.view.has_voter_besides(self.id) {
            return;
        }
        let began = Instant::now();
        match self.hand_over(None).await {
            Ok(leader) => {
                tracing::info!(%leader, took = ?began.elapsed(), "leadership transferred");
                // Stay up briefly to redirect nodes that have not learned of the new leader yet.
                tokio::time::sleep(limits::LEADER_RETRY_DELAY).await;
            }
            Err(error) => {
                tracing::warn!(%error, "stopping without transferring leadership; the other nodes will hold an election")
            }
        }
    }
}

fn responsive_voters_in(metrics: &Metrics, silence: Duration) -> Option<Vec<ResponsiveVoter>> {
    let heartbeats = metrics.heartbeat.as_ref()?;
    let replication = metrics.replication.as_ref()?;
    let responsive = |id: NodeId| {
        if id != metrics.id && heartbeats.get(&id).copied().flatten()?.into_inner().elapsed() > silence {
            return None;
        }
        let matched = replication.get(&id).copied().flatten()?.index;
        Some(ResponsiveVoter { id, matched })
    };
    Some(metrics.membership_config.voter_ids().filter_map(responsive).collect())
}
