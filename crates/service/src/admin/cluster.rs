//! Administration of the cluster: `conclave:*` actions, which need their own permission.

use api::cluster::{AddNodeInput, CheckpointInput, DigestInput, RemoveNodeInput, StatusInput, TransferLeaderInput};
use api::{Told, Value, answers};
use consensus::{Expelled, LocalStatus, Member, MembershipError, PeerError, PeerStatus, Role, TransferError};
use futures_util::future::join_all;
use types::{ApiError, ClusterId, ErrorCode, Namespace, NodeId, Principal};

use super::backups::BackupStatus;
use super::use_case::Administration;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::validate::Constraints;
use crate::service::Service;

/// Characters of a `host:port`.
const ADDRESS_CHARS: usize = 300;

/// The members of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterStatus {
    /// The cluster.
    pub cluster: ClusterId,
    /// Every member, by id, those that cannot be reached too.
    pub nodes: Vec<NodeStatus>,
    /// True for a restored cluster until it resumes.
    pub held: bool,
    /// The scheduled backups, as this node knows them; `None` without a schedule.
    pub backups: Option<BackupStatus>,
}

/// One member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    /// The id.
    pub id: NodeId,
    /// `host:port` of its peer port, as in the membership.
    pub address: String,
    /// The node's status; `None` if the node cannot be reached.
    pub facts: Option<NodeFacts>,
}

/// The status of a node, as the node reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeFacts {
    /// The role, if it is known.
    pub role: Option<Role>,
    /// The term.
    pub term: u64,
    /// The last entry of its log.
    pub last_log: u64,
    /// The last entry that it knows to be committed.
    pub committed: u64,
    /// The last entry in its state.
    pub applied: u64,
    /// The last entry in its checkpoint.
    pub checkpoint: u64,
    /// The leader that it knows.
    pub leader: Option<NodeId>,
    /// True if the node waits to be unsealed. The other members say nothing then.
    pub sealed: bool,
    /// The version that it runs.
    pub version: String,
    /// True if the node finds a leader that a quorum follows; `None` for a sealed node.
    pub quorum: Option<bool>,
}

/// Checkpoint's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckpointOutput {
    /// Every member, by id.
    pub nodes: Vec<NodeCheckpoint>,
}

/// The result of a checkpoint on one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeCheckpoint {
    /// The member.
    pub id: NodeId,
    /// The log index of its checkpoint, or why there is none.
    pub result: Result<u64, String>,
}

/// Digest's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DigestOutput {
    /// Every member, by id.
    pub nodes: Vec<NodeDigest>,
}

/// The digest of one member's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeDigest {
    /// The member.
    pub id: NodeId,
    /// The digest, or why there is none.
    pub result: Result<StateDigest, String>,
}

/// The digest of a state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateDigest {
    /// The log index of the state.
    pub applied: u64,
    /// SHA-256 over the state's records.
    pub digest: Vec<u8>,
}

/// The answer of AddNode and of RemoveNode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VotersOutput {
    /// The voters after the change.
    pub voters: Vec<NodeId>,
}

/// TransferLeader's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransferLeaderOutput {
    /// The leader after the transfer.
    pub leader: NodeId,
}

answers! {
    ClusterStatus: |status| {
        "ClusterId": status.cluster,
        "Nodes": status.nodes,
        "Held": status.held,
        "Backups": status.backups,
    }
    NodeStatus: |node| {
        "Id": node.id,
        "Address": node.address,
        "Facts": node.facts,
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
    CheckpointOutput: |made| {
        "Nodes": made.nodes,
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
        "State": node.result.as_ref().map_or(Value::Absent, Told::told),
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

/// A request that names nothing.
#[derive(Debug)]
pub(crate) struct OfCluster;

/// AddNode, parsed.
#[derive(Debug)]
pub(crate) struct AddNodeRequest {
    id: NodeId,
    member: Member,
}

/// RemoveNode, parsed.
#[derive(Debug)]
pub(crate) struct RemoveNodeRequest {
    id: NodeId,
}

/// TransferLeader, parsed.
#[derive(Debug)]
pub(crate) struct TransferLeaderRequest {
    to: Option<NodeId>,
}

no_resource!(OfCluster, AddNodeRequest, RemoveNodeRequest, TransferLeaderRequest);

use_case! {
    /// The status of every member, which shows nothing of any secret.
    ///
    /// The status is for times of trouble, so it is answered without a quorum too, by the identities in this node's own
    /// state.
    DescribeCluster(StatusInput => OfCluster) -> ClusterStatus = |_, _| Ok(OfCluster);
}

impl Administration for DescribeCluster {
    const WITHOUT_QUORUM: bool = true;

    async fn perform(
        _: Authorized<'_, OfCluster>,
        service: &Service,
        _: &Principal,
    ) -> Result<ClusterStatus, ApiError> {
        let replica = service.replica();
        let nodes = replica.members().into_iter().map(|(id, member)| async move {
            let said = if id == replica.id() {
                Ok(facts_of(replica.status(), false, replica.version()))
            } else {
                let said = replica.peer_status(id).await;
                said.map(|PeerStatus { status, version, sealed }| facts_of(status, sealed, &version))
            };
            (id, member.peer_address, said)
        });
        let nodes = join_all(nodes).await;
        // A removed node may learn of its removal only now, from peers that refuse it. Its knowledge of them is out of
        // date.
        let was_removed = nodes.iter().any(|(.., said)| matches!(said, Err(PeerError::RemovedHere(_))));
        if was_removed || replica.expelled().is_some() {
            let why = replica.expelled().unwrap_or(Expelled::Removed);
            return Err(ApiError::new(ErrorCode::ServiceUnavailable, why.to_string()));
        }
        let node = |(id, address, said): (NodeId, String, Result<NodeFacts, PeerError>)| NodeStatus {
            id,
            address,
            facts: said.ok(),
        };
        let (cluster, held) = (replica.cluster(), replica.local_state().state.is_held());
        let nodes = nodes.into_iter().map(node).collect();
        Ok(ClusterStatus { cluster, nodes, held, backups: service.backup_status() })
    }
}

use_case! {
    /// Writes a checkpoint on every member.
    CheckpointCluster(CheckpointInput => OfCluster) -> CheckpointOutput = |_, _| Ok(OfCluster);
}

impl Administration for CheckpointCluster {
    async fn perform(
        _: Authorized<'_, OfCluster>,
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
    DigestCluster(DigestInput => OfCluster) -> DigestOutput = |_, _| Ok(OfCluster);
}

impl Administration for DigestCluster {
    async fn perform(_: Authorized<'_, OfCluster>, service: &Service, _: &Principal) -> Result<DigestOutput, ApiError> {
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
    /// Adds a node, and makes it a voter once it has caught up. Doing it again is harmless.
    ///
    /// It answers InvalidRequest when the id is another node's, when the node does not answer, and when it has not caught
    /// up in time.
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
        let (id, replica) = (request.id, service.replica());
        let added = replica.add_node(id, request.member.clone()).await;
        let voters = added.map_err(|error| match (error, replica.members().get(&id)) {
            (MembershipError::IdTaken(_), Some(known)) => {
                ApiError::new(ErrorCode::InvalidRequest, is_elsewhere(id, known))
            }
            (error, _) => not_changed(error),
        });
        Ok(VotersOutput { voters: voters?.into_iter().collect() })
    }
}

use_case! {
    /// Takes a node out of the cluster for good. Doing it again is harmless.
    ///
    /// It answers InvalidRequest when the id is no member's, and when the voters that would remain have no quorum of
    /// answering nodes.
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
        let voters = service.replica().remove_node(request.id).await.map_err(not_changed)?;
        Ok(VotersOutput { voters: voters.into_iter().collect() })
    }
}

use_case! {
    /// Hands leadership to the voter that the request names, or to the one that is least behind.
    ///
    /// It answers InvalidRequest when no such voter can lead, or another one was elected, and OutcomeUnknown when the voter
    /// was told and may yet take over.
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
                // An answer, not a failure: clients do not try it again by themselves.
                TransferError::NotAVoter(_)
                | TransferError::NobodyReady
                | TransferError::NotReady { .. }
                | TransferError::AnotherLeads { .. } => ErrorCode::InvalidRequest,
                TransferError::Unknown(_) => ErrorCode::OutcomeUnknown,
                TransferError::NoLeader | TransferError::Refused(_) => ErrorCode::ServiceUnavailable,
            };
            ApiError::new(code, error.to_string())
        });
        Ok(TransferLeaderOutput { leader: leader? })
    }
}

/// The id that a request names. Inputs have every number with a sign.
const fn node_id(number: i64) -> NodeId {
    NodeId(number.cast_unsigned())
}

fn not_changed(error: MembershipError) -> ApiError {
    let code = match error {
        // An answer, not a failure: clients do not try again by themselves what needs an operator's eye.
        MembershipError::IdTaken(_) | MembershipError::NotAllowed(_) | MembershipError::Unfinished(_) => {
            ErrorCode::InvalidRequest
        }
        MembershipError::NoLeader | MembershipError::Refused(_) => ErrorCode::ServiceUnavailable,
    };
    ApiError::new(code, error.to_string())
}

fn check_node(id: NodeId, member: &Member) -> Result<(), ApiError> {
    let mut constraints = Constraints::default();
    if id == NodeId(0) {
        constraints.broken("id", "0", "Member must have value greater than or equal to 1");
    }
    for (path, address) in [("peerAddress", &member.peer_address), ("clientAddress", &member.client_address)] {
        if !is_address(address) {
            constraints.broken(path, address, "Member must be host:port");
        }
    }
    constraints.finish()
}

/// Says why a member cannot be added with other addresses than it has.
fn is_elsewhere(id: NodeId, known: &Member) -> String {
    let Member { peer_address, client_address } = known;
    format!(
        "node {id} is a member at another address: --peer-addr {peer_address} --client-addr {client_address}. Nothing was \
         changed. A member keeps its addresses; for others, remove the node and add it under a new id, as in \"Replace a \
         node\" in deploy/README.md"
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
    fn an_address_is_a_host_and_a_port() {
        for good in ["127.0.0.1:7401", "node-1.example:1", "[::1]:7401"] {
            assert!(is_address(good), "{good}");
        }
        for bad in ["", "host", "host:", ":7401", "host:0", "host:70000", "a b:1", "a/b:1"] {
            assert!(!is_address(bad), "{bad}");
        }
    }

    #[test]
    fn a_node_without_id_or_address_is_refused() {
        let member = Member { peer_address: "x".to_owned(), client_address: "h:1".to_owned() };
        let error = check_node(NodeId(0), &member).unwrap_err();
        assert!(error.message.starts_with("2 validation errors detected: Value '0' at 'id'"), "{}", error.message);
    }
}
