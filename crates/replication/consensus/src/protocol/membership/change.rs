//! Membership changes. A node joins as a learner and is then promoted to voter; removal reverses these steps.
//!
//! A node is demoted to learner before it is removed, so that it knows not to start elections. If it was offline and
//! missed the demotion, its peers reject it, because the membership records the IDs of all removed nodes. These IDs are
//! stored in each node's entry, since openraft's membership has nowhere else to put them.
//!
//! Heartbeats are acknowledged without disk I/O, so they say nothing about a node's disk. Before a voter is removed,
//! the leader therefore commits a no-op entry to check which of the other voters can still write.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use net::WrongServer;
use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, InitializeError, RaftError};
use openraft::raft::ClientWriteResponse;
use proto::raft::v1 as pb;
use proto::raft::v1::change_membership_request::Change;
use state::{JoinStage, Levels};
use tokio::time::Instant;
use types::{NodeId, limits};

use crate::base::clock::Clock;
use crate::base::config::Timeouts;
use crate::base::data_dir::level::LevelReport;
use crate::base::data_dir::node_file::DataId;
use crate::base::raft::state_machine::Publisher;
use crate::base::raft::type_config::{Config, Member, Node, Raft};
use crate::base::raft::view::RaftView;
use crate::base::raft::wire;
use crate::base::transport::calls::PeerCalls;
use crate::base::transport::client::{Peers, Traffic};
use crate::base::transport::errors::{self, root_cause};
use crate::protocol::handles::Handles;
use crate::protocol::membership::leader_transfer::Transfers;
use crate::protocol::membership::trail_handover::TrailHandover;
use crate::protocol::write::Writes;

/// Timeout for one attempt to contact a node that is being added.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for a new node to become a learner, catch up from the log or a snapshot, and be promoted. Even with the wait
/// for the node's first response added, this is shorter than the client's timeout, so the client gets a progress
/// report.
const ADD_TIMEOUT: Duration = Duration::from_secs(40);
/// Timeout for an add request that is forwarded to the leader.
const FORWARDED_ADD_TIMEOUT: Duration = Duration::from_secs(50);
/// Timeout for removing a node, including any leadership transfer.
const REMOVE_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of removed node IDs from which the membership records no more IDs that the cluster has never seen.
const MAX_REMOVED_NODES: usize = 4_096;

type ChangeResult = Result<ClientWriteResponse<Config>, RaftError<Config, ClientWriteError<Config>>>;

/// Why a membership change did not complete.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// No leader is known, or it lost its role or its quorum partway through the change.
    #[error(
        "no leader confirmed the membership change: an election is in progress, or the cluster has no quorum. The \
         change may have taken effect. Check `conclave cluster status`; it is safe to run the command again"
    )]
    NoLeader,
    #[error("node {0} is already a member with a different address")]
    IdTaken(NodeId),
    /// The change timed out partway. The message describes its progress, and a retry resumes from there.
    #[error("{0}")]
    Unfinished(String),
    /// The change is invalid or currently unsafe. The message says why.
    #[error("{0}")]
    NotAllowed(String),
    /// Raft or the connection to the leader failed. Some or all steps of the change may have been committed.
    #[error(
        "the leader did not confirm the membership change: {0}. It may have taken effect. Check `conclave cluster \
         status`; it is safe to run the command again"
    )]
    Unconfirmed(String),
}

/// What a node reported about itself before being added.
#[derive(Clone, Copy, Debug)]
pub(crate) struct JoiningNode {
    data: DataId,
    known: Levels,
}

/// Adds and removes members.
pub(crate) struct MembershipChanges {
    /// Held while a membership change is computed and applied.
    pub(crate) changing: tokio::sync::Mutex<()>,
    pub(super) handover: TrailHandover,

    // Shared with other parts.
    pub(super) id: NodeId,
    data: DataId,
    timeouts: Timeouts,
    pub(super) view: RaftView,
    pub(super) raft: Raft,
    pub(super) publisher: Publisher,
    calls: PeerCalls,
    pub(super) peers: Arc<Peers>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) writes: Arc<Writes>,
    pub(super) transfers: Arc<Transfers>,
}

impl MembershipChanges {
    pub(crate) fn new(handles: &Handles, writes: &Arc<Writes>, transfers: &Arc<Transfers>) -> Arc<Self> {
        Arc::new(Self {
            changing: tokio::sync::Mutex::default(),
            handover: TrailHandover::new(handles),
            id: handles.id,
            data: handles.data,
            timeouts: handles.timeouts,
            view: handles.view.clone(),
            raft: handles.raft.clone(),
            publisher: handles.publisher.clone(),
            calls: handles.calls.clone(),
            peers: handles.peers.clone(),
            clock: handles.clock.clone(),
            writes: writes.clone(),
            transfers: transfers.clone(),
        })
    }

    /// Makes this node the sole member of a new cluster. Does nothing if it already has a membership.
    pub(crate) async fn initialize(&self, member: Member) -> Result<(), MembershipError> {
        let node = Node { member, data: Some(self.data), removed: Arc::default() };
        match self.raft.initialize(BTreeMap::from([(self.id, node)])).await {
            Ok(()) => self.wait_for_membership().await,
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(error) => Err(MembershipError::Unconfirmed(error.to_string())),
        }
    }

    /// Waits until the membership appears in Raft's metrics, which lag slightly behind initialization. Until then, the
    /// node rejects proposals immediately.
    async fn wait_for_membership(&self) -> Result<(), MembershipError> {
        let mut server = self.view.server.clone();
        while self.view.members().is_empty() {
            server.changed().await.map_err(|_| MembershipError::NoLeader)?;
        }
        Ok(())
    }

    /// Adds a node as a voter, forwarding to the leader if necessary. Returns the new set of voters.
    pub(crate) async fn add_node(&self, id: NodeId, member: Member) -> Result<BTreeSet<NodeId>, MembershipError> {
        let leader = self.view.leader().ok_or(MembershipError::NoLeader)?;
        if leader == self.id {
            return self.add_node_here(id, member).await;
        }
        let Member { peer_address, client_address } = member;
        let add = pb::Member { id: id.0, peer_address, client_address, ..Default::default() };
        let changed = self.forward_membership_change(leader, id, Change::Add(add));
        let changed = tokio::time::timeout(FORWARDED_ADD_TIMEOUT, changed).await;
        changed.map_err(|_| {
            MembershipError::Unfinished(format!("the leader, node {leader}, did not respond. {}", retry_advice(id)))
        })?
    }

    /// Removes a node, forwarding to the leader if necessary. Returns the new set of voters. A leader transfers
    /// leadership before it is removed, so that no node leads a cluster that it does not belong to.
    pub(crate) async fn remove_node(&self, id: NodeId) -> Result<BTreeSet<NodeId>, MembershipError> {
        let removed = async {
            loop {
                match self.try_remove_node(id).await {
                    Err(MembershipError::NoLeader) => tokio::time::sleep(limits::LEADER_RETRY_DELAY).await,
                    removed => return removed,
                }
            }
        };
        tokio::time::timeout(REMOVE_TIMEOUT, removed).await.map_err(|_| MembershipError::NoLeader)?
    }

    async fn try_remove_node(&self, id: NodeId) -> Result<BTreeSet<NodeId>, MembershipError> {
        let leader = self.view.leader().ok_or(MembershipError::NoLeader)?;
        if leader == id {
            if !self.view.has_voter_besides(id) {
                return Err(last_voter(id));
            }
            // The retry goes to the new leader, which checks that the remaining voters have a quorum.
            return match self.transfers.transfer_leader(None).await {
                Ok(_) => Err(MembershipError::NoLeader),
                Err(error) => {
                    Err(MembershipError::NotAllowed(format!("cannot remove node {id} while it is the leader: {error}")))
                }
            };
        }
        if leader == self.id {
            self.remove_node_here(id).await
        } else {
            self.forward_membership_change(leader, id, Change::Remove(id.0)).await
        }
    }

    /// Forwards a membership change for node `id` to the leader.
    pub(super) async fn forward_membership_change(
        &self,
        leader: NodeId,
        id: NodeId,
        change: Change,
    ) -> Result<BTreeSet<NodeId>, MembershipError> {
        use pb::change_membership_response::Result as WireResult;
        let mut client = self.calls.peer_client(leader, Traffic::Command).ok_or(MembershipError::NoLeader)?;
        let request = pb::ChangeMembershipRequest { change: Some(change) };
        let response = client.change_membership(request).await.map_err(|status| {
            self.calls.inspect_response(&status);
            let reason = status.message().to_owned();
            match status.code() {
                tonic::Code::AlreadyExists => MembershipError::IdTaken(id),
                tonic::Code::FailedPrecondition => MembershipError::NotAllowed(reason),
                tonic::Code::DeadlineExceeded => MembershipError::Unfinished(reason),
                _ => MembershipError::Unconfirmed(reason),
            }
        })?;
        match response.into_inner().result {
            Some(WireResult::Voters(voters)) => Ok(voters.ids.into_iter().map(NodeId).collect()),
            Some(WireResult::NotLeader(_)) | None => Err(MembershipError::NoLeader),
        }
    }

    pub(crate) async fn add_node_here(&self, id: NodeId, member: Member) -> Result<BTreeSet<NodeId>, MembershipError> {
        if !wire::is_node_id(id) {
            return Err(MembershipError::NotAllowed("node IDs start at 1".to_owned()));
        }
        if self.view.removed().contains(&id) {
            return Err(MembershipError::NotAllowed(id_reuse_message(id)));
        }
        self.ensure_not_reserved(id)?;
        self.ensure_same_address(id, &member)?;
        if self.view.voters().contains(&id) {
            self.ensure_data_intact(id).await?;
            let completed = tokio::time::timeout(ADD_TIMEOUT, self.complete_change()).await;
            completed.map_err(|_| MembershipError::Unfinished(self.describe_add_progress(id)))??;
            return Ok(self.view.voters());
        }
        let newcomer = self.probe_joining_node(id, &member).await?;
        let added = tokio::time::timeout(ADD_TIMEOUT, self.make_voter(id, member, newcomer));
        added.await.map_err(|_| MembershipError::Unfinished(self.describe_add_progress(id)))?
    }

    /// Adds a successfully probed node as a learner, and promotes it once it has caught up. The caller must apply a
    /// timeout.
    pub(crate) async fn make_voter(
        &self,
        id: NodeId,
        member: Member,
        newcomer: JoiningNode,
    ) -> Result<BTreeSet<NodeId>, MembershipError> {
        self.add_learner(id, &member, newcomer).await?;
        if !self.view.voters().contains(&id) {
            self.wait_for_learner(id).await?;
            self.change_voters(ChangeMembers::AddVoterIds(BTreeSet::from([id]))).await?;
        }
        Ok(self.view.voters())
    }

    /// Adds a successfully probed node as a learner, unless it is a member already.
    pub(crate) async fn add_learner(
        &self,
        id: NodeId,
        member: &Member,
        newcomer: JoiningNode,
    ) -> Result<(), MembershipError> {
        if self.view.node(id).is_none() {
            let _turn = self.changing.lock().await;
            self.ensure_node_supports_level(id, newcomer.known)?;
            let removed = Arc::new(self.view.removed());
            // The node may have been removed since it was probed.
            if removed.contains(&id) {
                return Err(MembershipError::NotAllowed(id_reuse_message(id)));
            }
            let node = || Node { member: member.clone(), data: Some(newcomer.data), removed: removed.clone() };
            change_with_retry(|| self.raft.add_learner(id, node(), false)).await?;
        }
        self.ensure_same_address(id, member)
    }

    /// Rejects a node whose binary does not support the cluster's level.
    fn ensure_node_supports_level(&self, id: NodeId, known: Levels) -> Result<(), MembershipError> {
        let level = self.publisher.current().state.level();
        if known.contains(level) {
            return Ok(());
        }
        Err(MembershipError::NotAllowed(format!(
            "node {id} runs a release that supports {known}, but the cluster version is {level}. Install the \
             release that the other nodes run. Nothing was changed"
        )))
    }

    /// Checks the requested address against the membership. The recorded address takes precedence over an address from
    /// a concurrent request.
    pub(super) fn ensure_same_address(&self, id: NodeId, member: &Member) -> Result<(), MembershipError> {
        match self.view.node(id) {
            Some(known) if known.member != *member => Err(MembershipError::IdTaken(id)),
            _ => Ok(()),
        }
    }

    /// Returns once the membership is committed and has one set of voters. openraft does not resume a joint change that
    /// the previous leader began. The caller must apply a timeout.
    pub(super) async fn complete_change(&self) -> Result<(), MembershipError> {
        let is_committed = {
            let server = self.view.server.borrow_watched();
            server.membership_config.log_id() == server.committed_membership_config.log_id()
        };
        if is_committed && self.view.voter_sets().len() == 1 {
            return Ok(());
        }
        self.change_voters(ChangeMembers::AddVoterIds(BTreeSet::new())).await
    }

    /// Describes the progress of an add operation that timed out.
    pub(crate) fn describe_add_progress(&self, id: NodeId) -> String {
        if self.view.voters().contains(&id) {
            format!("node {id} was promoted to voter, but no quorum has confirmed the change yet. {}", retry_advice(id))
        } else if self.view.node(id).is_some() {
            format!(
                "node {id} was added as a learner but has not caught up within {} s. It remains a non-voting \
                 learner and continues to catch up. Run the same command again to promote it, or remove it with \
                 `conclave cluster remove-node {id}`",
                ADD_TIMEOUT.as_secs()
            )
        } else {
            format!("node {id} was not added: no quorum confirmed the change. {}", retry_advice(id))
        }
    }

    /// Rejects a member that reports having lost its data. An unresponsive member passes the check, since it may just
    /// be offline.
    async fn ensure_data_intact(&self, id: NodeId) -> Result<(), MembershipError> {
        if id == self.id {
            return Ok(());
        }
        let Some(mut client) = self.calls.peer_client(id, Traffic::Command) else { return Ok(()) };
        match tokio::time::timeout(PROBE_TIMEOUT, client.local_status(pb::LocalStatusRequest::default())).await {
            Ok(Err(status)) if errors::is_other_data_status(&status) => Err(MembershipError::NotAllowed(format!(
                "node {id} is a member that has lost its data, so it cannot rejoin under this ID. Remove it with \
                 `conclave cluster remove-node {id}` and give the machine a new ID. See \"Replace a node\" in the \
                 manual"
            ))),
            _ => Ok(()),
        }
    }

    /// Explains to an operator why a node could not be reached at `address`.
    fn explain_unreachable(&self, address: &str, status: &tonic::Status) -> String {
        match WrongServer::of(status) {
            // Client port certificates are issued by a different CA than node certificates.
            Some(WrongServer::UnknownCa) => {
                "the server at that address is not a node of this cluster. --peer-addr must be the peer port (7401 \
                 by default), not the client port"
                    .to_owned()
            }
            Some(WrongServer::UntrustedCa(cas)) => format!(
                "{cas}. The certificate was issued from an operator directory with a different node certificate \
                 authority. Run `conclave operator issue-node --reissue` with the current directory and replace the \
                 node's tls/ directory. If no operator directory has the cluster's CA, run `conclave cluster \
                 authority rotate node` first. A node that joins with a new token always gets the current CA"
            ),
            Some(WrongServer::OtherNode) => {
                let members = self.view.members();
                let owner = members.iter().find(|(_, member)| member.peer_address == address);
                let owner = owner.map_or_else(|| "another node".to_owned(), |(owner, _)| format!("node {owner}"));
                format!("that address belongs to {owner}, according to its certificate")
            }
            None => root_cause(status),
        }
    }

    /// Fetches the data directory ID and supported levels of a node that is being added, before anything is proposed.
    /// The node is authenticated by its certificate. Retries for a while if there is no response, because the node may
    /// still be starting.
    pub(crate) async fn probe_joining_node(&self, id: NodeId, member: &Member) -> Result<JoiningNode, MembershipError> {
        let newcomer = self.probe(id, member).await.map_err(|error| match error {
            MembershipError::NotAllowed(reason) => {
                MembershipError::NotAllowed(format!("{reason}. Nothing was changed"))
            }
            error => error,
        })?;
        self.ensure_node_supports_level(id, newcomer.known)?;
        Ok(newcomer)
    }

    /// The part of [`Self::probe_joining_node`] that contacts the node.
    pub(super) async fn probe(&self, id: NodeId, member: &Member) -> Result<JoiningNode, MembershipError> {
        let refused = |reason: &str| {
            let address = &member.peer_address;
            MembershipError::NotAllowed(format!("cannot reach node {id} at {address}: {reason}"))
        };
        // A learner that has lost its data directory rejects a request that names the directory.
        let node =
            Node { member: member.clone(), data: self.view.node(id).and_then(|known| known.data), ..Node::default() };
        let mut client = self.peers.client(id, &node, Traffic::Command).map_err(|error| refused(&error.to_string()))?;
        let deadline = Instant::now() + self.timeouts.newcomer;
        loop {
            if self.view.leader() != Some(self.id) {
                return Err(MembershipError::NoLeader);
            }
            let call = client.local_status(pb::LocalStatusRequest::default());
            let reason = match tokio::time::timeout(PROBE_TIMEOUT, call).await {
                Ok(Ok(response)) if response.get_ref().sealed => return Err(refused("it is sealed")),
                Ok(Ok(response)) => {
                    let response = response.into_inner();
                    let data = DataId::from_bytes(&response.data).ok_or_else(|| refused("it has no data directory"))?;
                    let known = LevelReport::read(&response).known;
                    return Ok(JoiningNode { data, known });
                }
                Ok(Err(status)) if status.code() == tonic::Code::Unavailable => {
                    let reason = self.explain_unreachable(&member.peer_address, &status);
                    // Retrying will not help if a different server is listening.
                    if WrongServer::of(&status).is_some() {
                        return Err(refused(&reason));
                    }
                    reason
                }
                Ok(Err(status)) => return Err(refused(status.message())),
                Err(_) => "no response".to_owned(),
            };
            if Instant::now() >= deadline {
                return Err(refused(&reason));
            }
            tokio::time::sleep(limits::LEADER_RETRY_DELAY).await;
        }
    }

    pub(crate) async fn remove_node_here(&self, id: NodeId) -> Result<BTreeSet<NodeId>, MembershipError> {
        if self.view.leader() != Some(self.id) || id == self.id {
            return Err(MembershipError::NoLeader);
        }
        if !wire::is_node_id(id) {
            return Err(MembershipError::NotAllowed("node IDs start at 1".to_owned()));
        }
        if self.view.node(id).is_none() && self.view.is_removed(id) {
            return Ok(self.view.voters());
        }
        let removed = async {
            let turn = self.changing.lock().await;
            // Anyone who may remove nodes can fill the list, which must not keep a compromised member in the cluster.
            let is_known = self.view.node(id).is_some() || self.publisher.current().state.join(id).is_some();
            if !is_known && self.view.removed().len() >= MAX_REMOVED_NODES {
                return Err(MembershipError::NotAllowed(format!(
                    "the limit of {MAX_REMOVED_NODES} removed nodes has been reached"
                )));
            }
            if self.view.voters().contains(&id) {
                self.ensure_quorum_without(id).await?;
                let learner = || ChangeMembers::RemoveVoters(BTreeSet::from([id]));
                change_with_retry(|| self.raft.change_membership(learner(), true)).await?;
            }
            drop(turn);
            // A node whose token was revoked must not be able to delay its removal.
            let is_revoked = self.publisher.current().state.join(id).is_some_and(|it| it.stage == JoinStage::Revoking);
            let is_running = !is_revoked && Box::pin(self.handover.wait(id)).await?;
            let turn = self.changing.lock().await;
            change_with_retry(|| self.raft.change_membership(self.removal_change(id), true)).await?;
            drop(turn);
            if is_running {
                self.handover.collect_last_records().await;
            }
            Ok(self.view.voters())
        };
        tokio::time::timeout(REMOVE_TIMEOUT, removed).await.map_err(|_| MembershipError::NoLeader)?
    }

    /// Builds the change that drops a learner and records its ID as removed. An ID that was never added is recorded
    /// too, which invalidates any certificate issued for it.
    fn removal_change(&self, id: NodeId) -> ChangeMembers<NodeId, Node> {
        let server = self.view.server.borrow_watched();
        let mut removed = wire::removed_ids(server.membership_config.membership());
        removed.insert(id);
        let removed = Arc::new(removed);
        let others = server.membership_config.nodes().filter(|(other, _)| **other != id);
        let others = others.map(|(other, node)| (*other, Node { removed: removed.clone(), ..node.clone() })).collect();
        let remember = ChangeMembers::SetNodes(others);
        if server.membership_config.get_node(&id).is_none() {
            return remember;
        }
        ChangeMembers::Batch(vec![ChangeMembers::RemoveNodes(BTreeSet::from([id])), remember])
    }

    /// Checks that the voters other than `id` include a quorum of nodes that respond and can persist entries.
    ///
    /// A node with a hung disk still acknowledges heartbeats, so this commits a no-op entry to see which nodes can
    /// write.
    async fn ensure_quorum_without(&self, id: NodeId) -> Result<(), MembershipError> {
        let remaining: Vec<NodeId> = self.view.voters().into_iter().filter(|voter| *voter != id).collect();
        if remaining.is_empty() {
            return Err(last_voter(id));
        }
        let needed = remaining.len() / 2 + 1;
        let same = || ChangeMembers::AddVoterIds(BTreeSet::new());
        let shown = change_with_retry(|| self.raft.change_membership(same(), true));
        let shown = tokio::time::timeout(self.timeouts.sign_of_life, shown).await.map_err(|_| {
            let reason = "the cluster has no quorum, and a quorum is required to remove a node. Start another voter";
            MembershipError::NotAllowed(reason.to_owned())
        })??;
        let mut metrics = self.raft.metrics();
        let enough = async {
            loop {
                let responsive = self.transfers.responsive_voters().ok_or(MembershipError::NoLeader)?;
                let able = responsive.iter().filter(|voter| remaining.contains(&voter.id) && voter.matched >= shown);
                if able.count() >= needed {
                    return Ok(());
                }
                metrics.changed().await.map_err(|_| MembershipError::NoLeader)?;
            }
        };
        match tokio::time::timeout(self.timeouts.sign_of_life, enough).await {
            Ok(enough) => enough,
            Err(_) => Err(MembershipError::NotAllowed(format!(
                "without node {id} the cluster would have no quorum: of the {} remaining voters, {needed} must be \
                 reachable and able to write. Start them, or remove the failed nodes first",
                remaining.len()
            ))),
        }
    }

    /// Waits until the learner has replicated the leader's log as of this call.
    pub(super) async fn wait_for_learner(&self, id: NodeId) -> Result<(), MembershipError> {
        let mut metrics = self.raft.metrics();
        let target = metrics.borrow_watched().last_log_index;
        loop {
            {
                let metrics = metrics.borrow_watched();
                let Some(replication) = &metrics.replication else { return Err(MembershipError::NoLeader) };
                let matched = replication.get(&id).copied().flatten();
                if matched.map(|id| id.index) >= target {
                    return Ok(());
                }
            }
            metrics.changed().await.map_err(|_| MembershipError::NoLeader)?;
        }
    }
}

/// Returns advice for a change whose outcome is unknown.
fn retry_advice(id: NodeId) -> String {
    format!("Check `conclave cluster status`; it is safe to run the command again for node {id}")
}

fn last_voter(id: NodeId) -> MembershipError {
    MembershipError::NotAllowed(format!("node {id} is the last voter and cannot be removed"))
}

/// Applies a membership change, retrying while another is in progress, and returns its log index. The caller must apply
/// a timeout.
pub(super) async fn change_with_retry<F: Future<Output = ChangeResult>>(
    attempt: impl Fn() -> F,
) -> Result<u64, MembershipError> {
    loop {
        let error = match Box::pin(attempt()).await {
            Ok(changed) => return Ok(changed.log_id.index),
            Err(RaftError::APIError(error)) => error,
            Err(error) => return Err(MembershipError::Unconfirmed(error.to_string())),
        };
        match error {
            ClientWriteError::ForwardToLeader(_) => return Err(MembershipError::NoLeader),
            ClientWriteError::ChangeMembershipError(
                ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_),
            ) => tokio::time::sleep(limits::LEADER_RETRY_DELAY).await,
            error => return Err(MembershipError::Unconfirmed(error.to_string())),
        }
    }
}

/// Returns the error message for an attempt to reuse a removed ID.
fn id_reuse_message(id: NodeId) -> String {
    format!("node {id} was removed from the cluster, and its ID cannot be reused")
}
