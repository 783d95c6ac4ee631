//! The transfer of leadership.
//!
//! The leader chooses a voter that answers and is hardly behind, stops appending, and tells it to stand for election at
//! once. The voter has to be near, because openraft's leader appends nothing more once a transfer has begun. Meanwhile
//! proposals and read barriers, wherever they were made, are tried again until the new leader takes them: a proposal
//! carries the same id each time, so one that the old leader had appended is not applied twice.
//!
//! A request that waits for a read index of a leader that has left office is sent away to ask anew. Otherwise two nodes
//! that change places would wait for each other.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use openraft::Instant as _;
use openraft::async_runtime::watch::WatchReceiver;
use proto::raft::v1 as pb;
use tonic::{Code, Status};
use types::{NodeId, limits};

use crate::peer::client::Traffic;
use crate::raft::adaptive_clock;
use crate::raft::type_config::Metrics;
use crate::replica::Inner;
use crate::status::{PeerError, STATUS_TIMEOUT};
use crate::write::forward::was_sent;

/// Entries that the next leader may be behind: no more than one message of them.
const MOST_LAG: u64 = 256;
/// Time for the election, beyond the silence after which the others hold one of their own.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause between two looks for a voter that could lead.
const LOOK_PAUSE: Duration = Duration::from_millis(50);
/// Time for the whole transfer, when another node does it. With the election it is less than a request has.
const FORWARDED_TIMEOUT: Duration = Duration::from_secs(6);

/// Leadership that was not handed over as it was asked for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransferError {
    /// No leader is known.
    #[error("no leader is known")]
    NoLeader,
    /// The node that was named cannot lead.
    #[error("node {0} is not a voter")]
    NotAVoter(NodeId),
    /// No voter was named, and no other one could lead instead.
    #[error("no other voter answers and has the log")]
    NobodyReady,
    /// The voter that was named cannot lead now. Nothing was changed.
    #[error("node {id} cannot lead now: {why}")]
    NotReady {
        /// The voter.
        id: NodeId,
        /// The reason.
        why: String,
    },
    /// The voter that was named was told to lead, and another one was elected.
    #[error("node {asked} was told to lead, and node {leader} was elected")]
    AnotherLeads {
        /// The voter that was named.
        asked: NodeId,
        /// The leader now.
        leader: NodeId,
    },
    /// A voter was told to lead, or may have been, and no new leader is known yet.
    #[error("it is not known whether leadership was handed over: {0}. Look at `conclave cluster status`")]
    Unknown(String),
    /// The leader refused, or could not be asked. Nothing was changed.
    #[error("leadership was not handed over: {0}")]
    Refused(String),
}

/// As the leader answers another node, which has `TransferError::from_status`.
impl From<TransferError> for Status {
    fn from(error: TransferError) -> Self {
        match error {
            TransferError::NotAVoter(_) => Self::not_found(error.to_string()),
            TransferError::NobodyReady => Self::failed_precondition(error.to_string()),
            TransferError::NotReady { why, .. } => Self::failed_precondition(why),
            TransferError::Unknown(why) => Self::unknown(why),
            TransferError::Refused(why) => Self::aborted(why),
            TransferError::NoLeader | TransferError::AnotherLeads { .. } => Self::aborted(error.to_string()),
        }
    }
}

impl TransferError {
    /// Reads the leader's answer. One that did not come from the leader leaves open what the leader has done.
    fn from_status(status: &Status, leader: NodeId, to: Option<NodeId>) -> Self {
        let why = status.message().to_owned();
        match (status.code(), to) {
            (Code::NotFound, Some(to)) => Self::NotAVoter(to),
            (Code::FailedPrecondition, Some(id)) => Self::NotReady { id, why },
            (Code::FailedPrecondition, None) => Self::NobodyReady,
            (Code::Aborted | Code::PermissionDenied, _) => Self::Refused(why),
            _ if !was_sent(status) => Self::Refused(format!("node {leader} leads and cannot be reached")),
            _ => Self::Unknown(format!("the answer of node {leader}, which led, was lost ({why})")),
        }
    }
}

/// A voter that this leader has heard lately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Answering {
    pub(crate) id: NodeId,
    /// The last entry that it is known to have synced.
    pub(crate) matched: u64,
}

/// The readiness of a voter to lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Readiness {
    Ready,
    Stopping,
    Sealed,
    /// The node's audit trail takes no records.
    WithoutTrail,
    Silent,
}

/// The new leader, if it is the one that was asked for.
fn as_asked(to: Option<NodeId>, leader: NodeId) -> Result<NodeId, TransferError> {
    match to {
        Some(asked) if asked != leader => Err(TransferError::AnotherLeads { asked, leader }),
        _ => Ok(leader),
    }
}

impl Inner {
    /// Has the leader hand its leadership over, to `to` or to a voter of its choice. Returns the new leader.
    pub(crate) async fn transfer_leader(&self, to: Option<NodeId>) -> Result<NodeId, TransferError> {
        let leader = self.leader().ok_or(TransferError::NoLeader)?;
        if leader == self.id {
            return self.hand_over(to).await;
        }
        // The answer may be lost on the way, but who leads can still be seen.
        let next = tokio::select! {
            answered = self.ask_to_hand_over(leader, to) => match answered {
                Err(error @ TransferError::Unknown(_)) => self.elected_after(leader).await.ok_or(error)?,
                answered => answered?,
            },
            Some(next) = self.leader_after(leader) => next,
        };
        as_asked(to, next)
    }

    async fn ask_to_hand_over(&self, leader: NodeId, to: Option<NodeId>) -> Result<NodeId, TransferError> {
        use pb::hand_over_response::Result as Answer;
        let mut client = self.peer_client(leader, Traffic::Command).ok_or(TransferError::NoLeader)?;
        let call = client.hand_over(pb::HandOverRequest { to: to.map_or(0, |id| id.0) });
        match tokio::time::timeout(FORWARDED_TIMEOUT, call).await {
            Ok(Ok(response)) => match response.into_inner().result {
                Some(Answer::Leader(id)) => Ok(NodeId(id)),
                Some(Answer::NotLeader(_)) | None => Err(TransferError::NoLeader),
            },
            Ok(Err(status)) => {
                self.peers.heard(&status);
                Err(TransferError::from_status(&status, leader, to))
            }
            Err(_) => Err(TransferError::Unknown(format!("node {leader}, which led, does not answer"))),
        }
    }

    /// Hands the leadership of this node over; the leader afterwards.
    pub(crate) async fn hand_over(&self, to: Option<NodeId>) -> Result<NodeId, TransferError> {
        let _only = self.handing_over.lock().await;
        if let Some(to) = to {
            if !self.voters().contains(&to) {
                return Err(TransferError::NotAVoter(to));
            }
            if to == self.id && self.leader() == Some(to) {
                return Ok(to);
            }
        }
        let patience = adaptive_clock::stretch(self.patience.successor);
        let mut unready = BTreeSet::new();
        let next = loop {
            let next = tokio::select! {
                next = tokio::time::timeout(patience, self.successor(to, &unready)) => next.ok().transpose()?,
                () = self.nobody_to_lead(to) => None,
            };
            match next {
                // Once a transfer is begun this leader appends no more, so the other must not have died a moment ago.
                Some(next) if self.readiness(next).await == Readiness::Ready => break next,
                // Another one may be as near.
                Some(next) if to.is_none() => _ = unready.insert(next),
                _ => return Err(self.not_ready(to).await),
            }
        };
        tracing::info!(to = %next, "leadership is handed over");
        let told = self.raft.trigger().transfer_leader(next).await;
        told.map_err(|error| TransferError::Refused(error.to_string()))?;
        let elected = tokio::select! {
            elected = self.elected_after(self.id) => elected,
            // A cluster that is stopped as a whole: the voter that was told has ended since.
            () = self.nobody_to_lead(None) => None,
        };
        let unknown = || TransferError::Unknown(format!("node {next} was told to lead and has not said that it does"));
        as_asked(to, elected.ok_or_else(unknown)?)
    }

    /// Resolves when no other voter is there that could lead, or not the one that was named.
    async fn nobody_to_lead(&self, to: Option<NodeId>) {
        loop {
            let others = self.voters().into_iter().filter(|id| *id != self.id && to.is_none_or(|to| to == *id));
            if !join_all(others.map(|id| self.readiness(id))).await.contains(&Readiness::Ready) {
                return;
            }
            tokio::time::sleep(LOOK_PAUSE).await;
        }
    }

    /// The reason why no voter took over.
    async fn not_ready(&self, to: Option<NodeId>) -> TransferError {
        let Some(id) = to else { return TransferError::NobodyReady };
        let why = match self.readiness(id).await {
            Readiness::Silent => "it does not answer",
            Readiness::Stopping => "it is about to stop",
            Readiness::Sealed => "it is sealed",
            Readiness::WithoutTrail => "its audit trail takes no records",
            Readiness::Ready => "it lacks the end of the log, or its disk does not take what is written",
        };
        TransferError::NotReady { id, why: why.to_owned() }
    }

    /// Returns whether a peer answers and is not about to end.
    async fn readiness(&self, id: NodeId) -> Readiness {
        let status =
            self.ask(id, STATUS_TIMEOUT, async move |mut peer| peer.local_status(pb::LocalStatusRequest {}).await);
        match status.await {
            Ok(status) if status.stopping => Readiness::Stopping,
            Ok(status) if status.sealed => Readiness::Sealed,
            Ok(status) if status.without_trail => Readiness::WithoutTrail,
            // Any answer proves that the voter can be reached, even a refusal.
            Ok(_) | Err(PeerError::Failed { .. } | PeerError::RemovedHere(_)) => Readiness::Ready,
            Err(PeerError::NoAnswer(_) | PeerError::NotAMember(_)) => Readiness::Silent,
        }
    }

    /// Returns whether this node is about to end.
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    /// Waits for a voter that can take over: it is hardly behind, and its disk has taken all earlier writes. It is none
    /// of those that are known as unready.
    async fn successor(&self, to: Option<NodeId>, unready: &BTreeSet<NodeId>) -> Result<NodeId, TransferError> {
        let mut metrics = self.raft.metrics();
        let written = metrics.borrow_watched().last_log_index.unwrap_or(0);
        loop {
            {
                let metrics = metrics.borrow_watched();
                let candidates = answering_voters(&metrics, self.silence).ok_or(TransferError::NoLeader)?;
                let others = candidates.into_iter().filter(|next| next.id != self.id && !unready.contains(&next.id));
                let next = others.filter(|next| to.is_none_or(|to| next.id == to)).max_by_key(|next| next.matched);
                let least = written.max(metrics.last_log_index.unwrap_or(0).saturating_sub(MOST_LAG));
                if let Some(next) = next.filter(|next| next.matched >= least) {
                    return Ok(next.id);
                }
                if metrics.membership_config.voter_ids().count() == 1 {
                    return Err(TransferError::NobodyReady);
                }
            }
            metrics.changed().await.map_err(|_| TransferError::NoLeader)?;
        }
    }

    /// Waits until another node than the one before is known to lead; `None` when Raft has stopped.
    async fn leader_after(&self, before: NodeId) -> Option<NodeId> {
        let mut server = self.server.clone();
        loop {
            if let Some(leader) = server.borrow_watched().current_leader.filter(|leader| *leader != before) {
                return Some(leader);
            }
            server.changed().await.ok()?;
        }
    }

    /// The same for as long as an election takes.
    async fn elected_after(&self, before: NodeId) -> Option<NodeId> {
        let time = adaptive_clock::stretch(self.silence + ELECTION_TIMEOUT);
        tokio::time::timeout(time, self.leader_after(before)).await.ok().flatten()
    }

    /// This leader and the voters that have answered it lately; `None` when this node does not lead.
    pub(crate) fn answering(&self) -> Option<Vec<Answering>> {
        answering_voters(&self.raft.metrics().borrow_watched(), self.silence)
    }

    /// Hands leadership over before this node stops, if it leads and another can take it.
    pub(crate) async fn resign(&self) {
        self.stopping.store(true, Ordering::Relaxed);
        if self.leader() != Some(self.id) || self.voters().len() <= 1 {
            return;
        }
        let began = Instant::now();
        match self.hand_over(None).await {
            Ok(leader) => {
                tracing::info!(%leader, took = ?began.elapsed(), "another node leads");
                // Nodes that have not heard of the new leader ask this one, which names it for as long as they need.
                tokio::time::sleep(limits::LEADER_RETRY_PAUSE).await;
            }
            Err(error) => tracing::warn!(%error, "this node stops as the leader; the others will elect one"),
        }
    }
}

fn answering_voters(metrics: &Metrics, silence: Duration) -> Option<Vec<Answering>> {
    let (heard, replication) = (metrics.heartbeat.as_ref()?, metrics.replication.as_ref()?);
    let answering = |id: NodeId| {
        if id != metrics.id && heard.get(&id).copied().flatten()?.into_inner().elapsed() > silence {
            return None;
        }
        let matched = replication.get(&id).copied().flatten()?.index;
        Some(Answering { id, matched })
    };
    Some(metrics.membership_config.voter_ids().filter_map(answering).collect())
}
