//! Cluster administration: status, checkpoints, digests, membership changes and leadership transfer. Each is a
//! `conclave:*` action that needs its own permission.

use api::cluster::{AddNodeInput, CheckpointInput, DigestInput, RemoveNodeInput, StatusInput, TransferLeaderInput};
use api::{ToValue, Value, responses};
use consensus::{LocalStatus, Member, MembershipError, PeerError, PeerStatus, Role, TransferError};
use futures_util::future::join_all;
use types::{ApiError, ClusterId, ErrorCode, Namespace, NodeId, Principal};

use super::backups::BackupStatus;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::validate::Constraints;
use crate::service::Service;
use crate::service::administration::{Administration, ClusterWide};

/// Maximum length of a `host:port` address.
const ADDRESS_CHARS: usize = 300;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterStatus {
    pub cluster: ClusterId,
    /// All members, including unreachable ones, sorted by ID.
    pub nodes: Vec<NodeStatus>,
    /// True after a restore, until the cluster is resumed.
    pub held: bool,
    /// True for a restore drill.
    pub drill: bool,
    /// True if another history of this cluster is running after a restore or recovery.
    pub history_conflict: bool,
    /// This node's view of the status of scheduled backups. `None` if there is no schedule.
    pub backups: Option<BackupStatus>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    pub id: NodeId,
    /// The `host:port` of the peer port, from the membership configuration.
    pub address: String,
    /// `None` if the node is unreachable.
    pub facts: Option<NodeFacts>,
    pub voter: bool,
    pub standby: bool,
    /// See [`Service::standby_lags`].
    pub lag_seconds: Option<u64>,
}

/// A node's self-reported status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeFacts {
    /// The Raft role, if known.
    pub role: Option<Role>,
    /// The current Raft term.
    pub term: u64,
    /// Index of the last log entry.
    pub last_log: u64,
    /// Index of the last entry known to be committed.
    pub committed: u64,
    /// Index of the last applied entry.
    pub applied: u64,
    /// Index of the last entry in the checkpoint.
    pub checkpoint: u64,
    /// The current leader, as far as the node knows.
    pub leader: Option<NodeId>,
    /// True if the node is waiting to be unsealed. The Raft fields are then meaningless.
    pub sealed: bool,
    /// The node's software version.
    pub version: String,
    /// True if the node sees a leader that has a quorum. `None` for a sealed node.
    pub quorum: Option<bool>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckpointOutput {
    /// All members, sorted by ID.
    pub nodes: Vec<NodeCheckpoint>,
}

/// The result of a checkpoint on one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeCheckpoint {
    pub id: NodeId,
    /// The checkpoint's log index, or an error message.
    pub result: Result<u64, String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DigestOutput {
    /// All members, sorted by ID.
    pub nodes: Vec<NodeDigest>,
}

/// The digest of one member's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeDigest {
    pub id: NodeId,
    pub result: Result<StateDigest, String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateDigest {
    /// The log index at which the digest was computed.
    pub applied: u64,
    /// SHA-256 of all state records.
    pub digest: Vec<u8>,
}

/// The response of AddNode, RemoveNode and SetVoters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VotersOutput {
    /// The voters after the change.
    pub voters: Vec<NodeId>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransferLeaderOutput {
    /// The leader after the transfer.
    pub leader: NodeId,
}

responses! {
    ClusterStatus: |status| {
        "ClusterId": status.cluster,
        "Nodes": status.nodes,
        "Held": status.held,
        "Drill": status.drill,
        "HistoryConflict": status.history_conflict,
        "Backups": status.backups,
    }
    NodeStatus: |node| {
        "Id": node.id,
        "Address": node.address,
        "Facts": node.facts,
        "Voter": node.voter,
        "Standby": node.standby,
        "LagSeconds": node.lag_seconds,
    }
    NodeFacts: |facts| {
        "Role": facts.role.map(role_name),
        "Term": facts.term,
        "LastLog": facts.last_log,
        "Committed": facts.committed,
        "Applied": facts.applied,
        "Checkpoint": facts.checkpoint,
        "Leader": facts.leader,
        "Sealed": facts.sealed,
        "Version": facts.version,
        "Quorum": facts.quorum,
    }
    CheckpointOutput: |created| {
        "Nodes": created.nodes,
    }
    NodeCheckpoint: |node| {
        "Id": node.id,
        "Checkpoint": node.result.as_ref().ok().copied(),
        "Error": node.result.as_ref().err().map(String::as_str),
    }
    DigestOutput: |computed| {
        "Nodes": computed.nodes,
    }
    NodeDigest: |node| {
        "Id": node.id,
        "State": node.result.as_ref().map_or(Value::Absent, ToValue::to_value),
        "Error": node.result.as_ref().err().map(String::as_str),
    }
    StateDigest: |state| {
        "Applied": state.applied,
        "Digest": state.digest,
    }
    VotersOutput: |changed| {
        "Voters": changed.voters,
    }
    TransferLeaderOutput: |transferred| {
        "Leader": transferred.leader,
    }
}

const fn role_name(role: Role) -> &'static str {
    match role {
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::Candidate => "candidate",
        Role::Learner => "learner",
    }
}

#[derive(Debug)]
pub(crate) struct AddNodeRequest {
    id: NodeId,
    member: Member,
}

#[derive(Debug)]
pub(crate) struct RemoveNodeRequest {
    id: NodeId,
}

#[derive(Debug)]
pub(crate) struct TransferLeaderRequest {
    to: Option<NodeId>,
}

no_resource!(AddNodeRequest, RemoveNodeRequest, TransferLeaderRequest);

use_case! {
    /// Returns the status of every member. Reveals nothing about secrets.
    ///
    /// Status is needed most during an outage, so it also works without a quorum, using the identities in this node's
    /// local state.
    DescribeCluster(StatusInput => ClusterWide) -> ClusterStatus = |_, _| Ok(ClusterWide);
}

impl Administration for DescribeCluster {
    const WITHOUT_QUORUM: bool = true;

    async fn perform(
        _: Authorized<'_, ClusterWide>,
        service: &Service,
        _: &Principal,
    ) -> Result<ClusterStatus, ApiError> {
        let replica = service.replica();
        let nodes = replica.members().into_iter().map(|(id, member)| async move {
            let node_status = if id == replica.id() {
                Ok(facts_of(replica.status(), false, replica.version()))
            } else {
                let node_status = replica.peer_status(id).await;
                node_status.map(|PeerStatus { status, version, sealed }| facts_of(status, sealed, &version))
            };
            (id, member.peer_address, node_status)
        });
        let nodes = join_all(nodes).await;
        if let Some(reason) =
            replica.eviction_reason_given(nodes.iter().filter_map(|(.., node_status)| node_status.as_ref().err()))
        {
            return Err(ApiError::new(ErrorCode::ServiceUnavailable, reason.to_string()));
        }
        let voters = replica.voter_ids();
        let standbys = service.standby_lags();
        let node = |(id, address, node_status): (NodeId, String, Result<NodeFacts, PeerError>)| NodeStatus {
            id,
            address,
            facts: node_status.ok(),
            voter: voters.contains(&id),
            standby: standbys.contains_key(&id),
            lag_seconds: standbys.get(&id).copied().flatten().map(|lag| lag.as_secs()),
        };
        let cluster = replica.cluster();
        let held = replica.local_state().state.is_paused_after_restore();
        let nodes = nodes.into_iter().map(node).collect();
        Ok(ClusterStatus {
            cluster,
            nodes,
            held,
            drill: service.is_drill(),
            history_conflict: service.replica().history_conflict().is_some(),
            backups: service.backup_status(),
        })
    }
}

use_case! {
    /// Writes a checkpoint on every member.
    CheckpointCluster(CheckpointInput => ClusterWide) -> CheckpointOutput = |_, _| Ok(ClusterWide);
}

impl Administration for CheckpointCluster {
    async fn perform(
        _: Authorized<'_, ClusterWide>,
        service: &Service,
        _: &Principal,
    ) -> Result<CheckpointOutput, ApiError> {
        let replica = service.replica();
        let nodes = replica.members().into_keys().map(|id| async move {
            let result = if id == replica.id() {
                replica.checkpoint().await.map_err(|error| error.to_string())
            } else {
                replica.peer_checkpoint(id).await.map_err(|error| error.to_string())
            };
            NodeCheckpoint { id, result }
        });
        Ok(CheckpointOutput { nodes: join_all(nodes).await })
    }
}

use_case! {
    /// Computes the digest of every member's state.
    DigestCluster(DigestInput => ClusterWide) -> DigestOutput = |_, _| Ok(ClusterWide);
}

impl Administration for DigestCluster {
    async fn perform(
        _: Authorized<'_, ClusterWide>,
        service: &Service,
        _: &Principal,
    ) -> Result<DigestOutput, ApiError> {
        let replica = service.replica();
        let nodes = replica.members().into_keys().map(|id| async move {
            let result = if id == replica.id() { Ok(replica.digest().await) } else { replica.peer_digest(id).await };
            let result = result.map(|(applied, digest)| StateDigest { applied, digest: digest.to_vec() });
            NodeDigest { id, result: result.map_err(|error| error.to_string()) }
        });
        Ok(DigestOutput { nodes: join_all(nodes).await })
    }
}

use_case! {
    /// Adds a node and promotes it to voter once it has caught up. Idempotent.
    ///
    /// Fails with InvalidRequest if the ID belongs to another node, or if the node is unreachable or does not catch up
    /// in time.
    AddNode(AddNodeInput => AddNodeRequest) -> VotersOutput = parse_add_node;
}

fn parse_add_node(input: AddNodeInput, _: &Namespace) -> Result<AddNodeRequest, ApiError> {
    let id = node_id(input.id.unwrap_or_default());
    let member = Member {
        peer_address: input.peer_address.unwrap_or_default(),
        client_address: input.client_address.unwrap_or_default(),
    };
    check_node(id, &member)?;
    Ok(AddNodeRequest { id, member })
}

impl Administration for AddNode {
    fn subject(AddNodeRequest { id, member }: &AddNodeRequest) -> Option<String> {
        let Member { peer_address, client_address } = member;
        Some(format!("node {id}, {peer_address}, {client_address}"))
    }

    async fn perform(
        request: Authorized<'_, AddNodeRequest>,
        service: &Service,
        _: &Principal,
    ) -> Result<VotersOutput, ApiError> {
        let id = request.id;
        let replica = service.replica();
        let added = replica.add_node(id, request.member.clone()).await;
        let voters = added.map_err(|error| match (error, replica.members().get(&id)) {
            (MembershipError::IdTaken(_), Some(known)) => {
                ApiError::new(ErrorCode::InvalidRequest, address_mismatch_message(id, known))
            }
            (error, _) => membership_error(error),
        });
        Ok(VotersOutput { voters: voters?.into_iter().collect() })
    }
}

use_case! {
    /// Permanently removes a node from the cluster. Idempotent.
    ///
    /// Fails with InvalidRequest if no member has this ID, or if too few of the remaining voters are reachable to form
    /// a quorum.
    RemoveNode(RemoveNodeInput => RemoveNodeRequest) -> VotersOutput
        = |input, _| Ok(RemoveNodeRequest { id: node_id(input.id.unwrap_or_default()) });
}

impl Administration for RemoveNode {
    fn subject(request: &RemoveNodeRequest) -> Option<String> {
        Some(format!("node {}", request.id))
    }

    async fn perform(
        request: Authorized<'_, RemoveNodeRequest>,
        service: &Service,
        _: &Principal,
    ) -> Result<VotersOutput, ApiError> {
        let voters = service.replica().remove_node(request.id).await.map_err(membership_error)?;
        Ok(VotersOutput { voters: voters.into_iter().collect() })
    }
}

use_case! {
    /// Transfers leadership to the specified voter, or to the most up-to-date one.
    ///
    /// Fails with InvalidRequest if no such voter can become leader or a different one was elected, and with
    /// OutcomeUnknown if the voter was notified and may still take over.
    TransferLeader(TransferLeaderInput => TransferLeaderRequest) -> TransferLeaderOutput
        = |input, _| Ok(TransferLeaderRequest { to: input.id.map(node_id) });
}

impl Administration for TransferLeader {
    async fn perform(
        request: Authorized<'_, TransferLeaderRequest>,
        service: &Service,
        _: &Principal,
    ) -> Result<TransferLeaderOutput, ApiError> {
        let leader = service.replica().transfer_leader(request.to).await.map_err(|error| {
            let code = match error {
                // This result is definitive, so use a code that clients do not retry.
                TransferError::NotAVoter(_)
                | TransferError::NoEligibleVoter
                | TransferError::NotReady { .. }
                | TransferError::OtherNodeElected { .. } => ErrorCode::InvalidRequest,
                TransferError::Unknown(_) => ErrorCode::OutcomeUnknown,
                TransferError::NoLeader | TransferError::Refused(_) => ErrorCode::ServiceUnavailable,
            };
            ApiError::new(code, error.to_string())
        });
        Ok(TransferLeaderOutput { leader: leader? })
    }
}

/// Converts a node ID from a request. All integers in inputs are signed.
const fn node_id(number: i64) -> NodeId {
    NodeId(number.cast_unsigned())
}

pub(super) fn membership_error(error: MembershipError) -> ApiError {
    let code = match error {
        // These need an operator's attention, so use a code that clients do not retry.
        MembershipError::IdTaken(_) | MembershipError::NotAllowed(_) | MembershipError::Unfinished(_) => {
            ErrorCode::InvalidRequest
        }
        MembershipError::NoLeader | MembershipError::Unconfirmed(_) => ErrorCode::ServiceUnavailable,
    };
    // The leader's error arrives as text.
    let message = error.to_string();
    match types::Reason::from_released_message(&message) {
        Some(reason) => ApiError::new(code, message).with_reason(reason),
        None => ApiError::new(code, message),
    }
}

fn check_node(id: NodeId, member: &Member) -> Result<(), ApiError> {
    let mut constraints = Constraints::default();
    if id == NodeId(0) {
        constraints.violation("id", "0", "Member must have value greater than or equal to 1");
    }
    for (path, address) in [("peerAddress", &member.peer_address), ("clientAddress", &member.client_address)] {
        if !is_address(address) {
            constraints.violation(path, address, "Member must be host:port");
        }
    }
    constraints.finish()
}

/// Explains why a member cannot be re-added with different addresses.
fn address_mismatch_message(id: NodeId, known: &Member) -> String {
    let Member { peer_address, client_address } = known;
    format!(
        "node {id} is a member at another address: --peer-addr {peer_address} --client-addr {client_address}. \
         Nothing was changed. To change a member's addresses, edit `advertise` in its configuration and restart \
         it; see \"Change node addresses\" in the manual"
    )
}

fn is_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    text.len() <= ADDRESS_CHARS
        && !host.is_empty()
        && host.bytes().all(|b| b.is_ascii_alphanumeric() || b".-_:[]".contains(&b))
        && port.parse::<u16>().is_ok_and(|port| port != 0)
}

fn facts_of(status: LocalStatus, sealed: bool, version: &str) -> NodeFacts {
    NodeFacts {
        role: (!sealed).then_some(status.role),
        term: status.term,
        last_log: status.last_log,
        committed: status.committed,
        applied: status.applied,
        checkpoint: status.checkpoint,
        leader: status.leader,
        sealed,
        version: version.to_owned(),
        quorum: (!sealed).then_some(status.quorum),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_requires_host_and_port() {
        for valid in ["127.0.0.1:7401", "node-1.example:1", "[::1]:7401"] {
            assert!(is_address(valid), "{valid}");
        }
        for bad in ["", "host", "host:", ":7401", "host:0", "host:70000", "a b:1", "a/b:1"] {
            assert!(!is_address(bad), "{bad}");
        }
    }

    #[test]
    fn invalid_id_and_address_are_rejected() {
        let member = Member { peer_address: "x".to_owned(), client_address: "h:1".to_owned() };
        let error = check_node(NodeId(0), &member).unwrap_err();
        assert!(error.message.starts_with("2 validation errors detected: Value '0' at 'id'"), "{}", error.message);
    }
}
