//! Conversions between `conclave.raft.v1` messages and openraft's types.
//!
//! Incoming messages are validated here. The error names the missing field.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use openraft::entry::EntryPayload;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use proto::raft::v1 as pb;
use types::{NodeId, Timestamp};

use crate::base::data_dir::node_file::DataId;
use crate::base::raft::type_config::{Config, Entry, LeaderId, LogId, Member, Membership, Node, SealedCommand, Vote};

/// A peer message with a missing or invalid field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed peer message: {0}")]
pub(crate) struct Malformed(pub(crate) &'static str);

impl From<Malformed> for tonic::Status {
    fn from(malformed: Malformed) -> Self {
        Self::invalid_argument(malformed.to_string())
    }
}

/// Node IDs start at 1. On the wire, 0 means no node.
pub(crate) fn is_node_id(id: NodeId) -> bool {
    id.0 != 0
}

pub(crate) fn nonzero_node_id(id: u64) -> Option<NodeId> {
    Some(NodeId(id)).filter(|id| is_node_id(*id))
}

pub(crate) fn not_leader_to(leader: Option<NodeId>) -> pb::NotLeader {
    pb::NotLeader { leader: leader.map_or(0, |id| id.0) }
}

pub(crate) fn log_id_to(id: LogId) -> pb::LogId {
    pb::LogId { term: id.leader_id.term, node: id.leader_id.node_id.0, index: id.index }
}

pub(crate) fn log_id_from(id: pb::LogId) -> LogId {
    LogId::new(LeaderId { term: id.term, node_id: NodeId(id.node) }, id.index)
}

pub(crate) fn vote_to(vote: &Vote) -> pb::Ballot {
    pb::Ballot { term: vote.leader_id.term, node: vote.leader_id.node_id.0, committed: vote.committed }
}

pub(crate) fn vote_from(vote: Option<pb::Ballot>) -> Result<Vote, Malformed> {
    let vote = vote.ok_or(Malformed("the vote is missing"))?;
    Ok(Vote { leader_id: LeaderId { term: vote.term, node_id: NodeId(vote.node) }, committed: vote.committed })
}

pub(crate) fn membership_to(membership: &Membership) -> pb::Membership {
    pb::Membership {
        configs: membership
            .get_joint_config()
            .iter()
            .map(|set| pb::VoterSet { ids: set.iter().map(|id| id.0).collect() })
            .collect(),
        members: membership
            .nodes()
            .map(|(id, node)| pb::Member {
                id: id.0,
                peer_address: node.member.peer_address.clone(),
                client_address: node.member.client_address.clone(),
                data: data_to(node.data),
            })
            .collect(),
        removed: removed_ids(membership).into_iter().map(|id| id.0).collect(),
    }
}

/// Returns the union of the removed node IDs stored in a membership's node entries.
pub(crate) fn removed_ids(membership: &Membership) -> BTreeSet<NodeId> {
    membership.nodes().flat_map(|(_, node)| node.removed.iter().copied()).collect()
}

pub(crate) fn data_to(data: Option<DataId>) -> Bytes {
    data.map(|id| Bytes::copy_from_slice(&id.0)).unwrap_or_default()
}

pub(crate) fn membership_from(membership: pb::Membership) -> Result<Membership, Malformed> {
    let configs: Vec<BTreeSet<NodeId>> =
        membership.configs.into_iter().map(|set| set.ids.into_iter().map(NodeId).collect()).collect();
    let removed: Arc<BTreeSet<NodeId>> = Arc::new(membership.removed.into_iter().map(NodeId).collect());
    let node = |m: pb::Member| Node {
        member: Member { peer_address: m.peer_address, client_address: m.client_address },
        data: DataId::from_bytes(&m.data),
        removed: removed.clone(),
    };
    let nodes: BTreeMap<NodeId, Node> = membership.members.into_iter().map(|m| (NodeId(m.id), node(m))).collect();
    Membership::new(configs, nodes).map_err(|_| Malformed("a voter is not in the member list"))
}

pub(crate) fn entry_to(entry: Entry) -> pb::Entry {
    let payload = match entry.payload {
        EntryPayload::Blank => None,
        EntryPayload::Normal(SealedCommand(bytes)) => Some(pb::entry::Payload::Command(bytes)),
        EntryPayload::Membership(membership) => Some(pb::entry::Payload::Membership(membership_to(&membership))),
    };
    pb::Entry { id: Some(log_id_to(entry.log_id)), payload }
}

pub(crate) fn entry_from(entry: pb::Entry) -> Result<Entry, Malformed> {
    let log_id = log_id_from(entry.id.ok_or(Malformed("a log entry has no ID"))?);
    let payload = match entry.payload {
        None => EntryPayload::Blank,
        // A slice of the read buffer would pin the whole buffer for as long as the log caches the entry.
        Some(pb::entry::Payload::Command(bytes)) => EntryPayload::Normal(SealedCommand(Bytes::copy_from_slice(&bytes))),
        Some(pb::entry::Payload::Membership(membership)) => EntryPayload::Membership(membership_from(membership)?),
    };
    Ok(Entry { log_id, payload })
}

pub(crate) fn append_to(request: AppendEntriesRequest<Config>) -> pb::AppendRequest {
    pb::AppendRequest {
        vote: Some(vote_to(&request.vote)),
        previous: request.prev_log_id.map(log_id_to),
        entries: request.entries.into_iter().map(entry_to).collect(),
        committed: request.leader_commit.map(log_id_to),
        ..Default::default()
    }
}

pub(crate) fn append_from(request: pb::AppendRequest) -> Result<AppendEntriesRequest<Config>, Malformed> {
    Ok(AppendEntriesRequest {
        vote: vote_from(request.vote)?,
        prev_log_id: request.previous.map(log_id_from),
        entries: request.entries.into_iter().map(entry_from).collect::<Result<_, _>>()?,
        leader_commit: request.committed.map(log_id_from),
    })
}

/// Omits the hint of a conflict, so the leader finds the common entry by bisection.
pub(crate) fn append_response_to(result: AppendResult<Config>) -> pb::AppendResponse {
    use pb::append_response::Kind;
    let (kind, log_id, vote) = match result {
        Ok(log_id) => (Kind::Success, log_id, None),
        Err(AppendError::Conflict { log_id, hint: _ }) => (Kind::Conflict, Some(log_id), None),
        Err(AppendError::HigherVote(vote)) => (Kind::HigherVote, None, Some(vote_to(&vote))),
    };
    pb::AppendResponse { kind: kind.into(), log_id: log_id.map(log_id_to), vote, ..Default::default() }
}

pub(crate) fn append_response_from(response: pb::AppendResponse) -> Result<AppendResult<Config>, Malformed> {
    use pb::append_response::Kind;
    let log_id = response.log_id.map(log_id_from);
    match response.kind() {
        Kind::Success => Ok(Ok(log_id)),
        Kind::Conflict => {
            let log_id = log_id.ok_or(Malformed("the conflict response has no log ID"))?;
            Ok(Err(AppendError::Conflict { log_id, hint: None }))
        }
        Kind::HigherVote => Ok(Err(AppendError::HigherVote(vote_from(response.vote)?))),
        Kind::Unspecified => Err(Malformed("the append response has no kind")),
    }
}

pub(crate) fn vote_request_to(request: &VoteRequest<Config>) -> pb::VoteRequest {
    pb::VoteRequest {
        vote: Some(vote_to(&request.vote)),
        last: request.last_log_id.map(log_id_to),
        transferred_from: request.leadership_transfer_from.as_ref().map(vote_to),
    }
}

pub(crate) fn vote_request_from(request: pb::VoteRequest) -> Result<VoteRequest<Config>, Malformed> {
    Ok(VoteRequest {
        vote: vote_from(request.vote)?,
        last_log_id: request.last.map(log_id_from),
        leadership_transfer_from: vote_from(request.transferred_from).ok(),
    })
}

pub(crate) fn vote_response_to(response: &VoteResponse<Config>) -> pb::VoteResponse {
    pb::VoteResponse {
        vote: Some(vote_to(&response.vote)),
        granted: response.vote_granted,
        last: response.last_log_id.map(log_id_to),
    }
}

pub(crate) fn vote_response_from(response: pb::VoteResponse) -> Result<VoteResponse<Config>, Malformed> {
    Ok(VoteResponse {
        vote: vote_from(response.vote)?,
        vote_granted: response.granted,
        last_log_id: response.last.map(log_id_from),
    })
}

pub(crate) fn transfer_to(request: &TransferLeaderRequest<Config>) -> pb::TransferLeaderRequest {
    pb::TransferLeaderRequest {
        from: Some(vote_to(request.from_leader())),
        to: request.to_node_id().0,
        last: request.last_log_id().copied().map(log_id_to),
    }
}

pub(crate) fn transfer_from(request: pb::TransferLeaderRequest) -> Result<TransferLeaderRequest<Config>, Malformed> {
    Ok(TransferLeaderRequest::new(vote_from(request.from)?, NodeId(request.to), request.last.map(log_id_from)))
}

pub(crate) fn transfer_response_to(response: TransferLeaderResponse<Config>) -> pb::TransferLeaderResponse {
    use pb::transfer_leader_response::Kind;
    match response {
        Ok(()) => pb::TransferLeaderResponse { kind: Kind::Accepted.into(), ..Default::default() },
        Err(TransferLeaderError::VoteChanged { expected, actual }) => pb::TransferLeaderResponse {
            kind: Kind::VoteChanged.into(),
            expected_vote: Some(vote_to(&expected)),
            actual_vote: Some(vote_to(&actual)),
            ..Default::default()
        },
        Err(TransferLeaderError::LogNotFlushed { expected, actual }) => pb::TransferLeaderResponse {
            kind: Kind::LogNotFlushed.into(),
            expected_log_id: expected.map(log_id_to),
            actual_log_id: actual.map(log_id_to),
            ..Default::default()
        },
    }
}

pub(crate) fn transfer_response_from(
    response: pb::TransferLeaderResponse,
) -> Result<TransferLeaderResponse<Config>, Malformed> {
    use pb::transfer_leader_response::Kind;
    match response.kind() {
        Kind::Accepted => Ok(Ok(())),
        Kind::VoteChanged => Ok(Err(TransferLeaderError::VoteChanged {
            expected: vote_from(response.expected_vote)?,
            actual: vote_from(response.actual_vote)?,
        })),
        Kind::LogNotFlushed => Ok(Err(TransferLeaderError::LogNotFlushed {
            expected: response.expected_log_id.map(log_id_from),
            actual: response.actual_log_id.map(log_id_from),
        })),
        Kind::Unspecified => Err(Malformed("the leadership transfer response has no kind")),
    }
}

pub(crate) fn keyring_to(keyring: &state::Keyring) -> pb::Keyring {
    let bytes = |part: &Arc<[u8]>| Bytes::copy_from_slice(part);
    pb::Keyring { revision: keyring.revision, sealed: bytes(&keyring.sealed), terms: bytes(&keyring.terms) }
}

/// Decodes a keyring. Fields that exist only in the replicated state are set to zero.
pub(crate) fn keyring_from(keyring: pb::Keyring) -> state::Keyring {
    let pb::Keyring { revision, sealed, terms } = keyring;
    let sealed = Arc::from(&sealed[..]);
    let terms = Arc::from(&terms[..]);
    state::Keyring {
        revision,
        sealed,
        terms,
        at: Timestamp::from_millis(0),
        index: 0,
        retired_at: 0,
        token_revocation: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log_id(term: u64, node: u64, index: u64) -> LogId {
        LogId::new(LeaderId { term, node_id: NodeId(node) }, index)
    }

    fn vote() -> Vote {
        Vote { leader_id: LeaderId { term: 7, node_id: NodeId(2) }, committed: true }
    }

    fn node(id: u64) -> (NodeId, Node) {
        let member = Member { peer_address: format!("n{id}:1"), client_address: format!("n{id}:2") };
        let data = (id != 1).then_some(DataId([9; 16]));
        (NodeId(id), Node { member, data, removed: Arc::new([NodeId(7), NodeId(8)].into()) })
    }

    fn membership() -> Membership {
        let configs = vec![BTreeSet::from([NodeId(1)]), BTreeSet::from([NodeId(1), NodeId(2)])];
        Membership::new(configs, BTreeMap::from([node(1), node(2), node(3)])).unwrap()
    }

    fn entries() -> Vec<Entry> {
        let payloads = [
            EntryPayload::Blank,
            EntryPayload::Normal(SealedCommand(Bytes::from_static(b"sealed"))),
            EntryPayload::Membership(membership()),
        ];
        let indices = 5..;
        payloads
            .into_iter()
            .zip(indices)
            .map(|(payload, index)| Entry { log_id: log_id(7, 2, index), payload })
            .collect()
    }

    #[test]
    fn append_request_round_trips() {
        let request = AppendEntriesRequest {
            vote: vote(),
            prev_log_id: Some(log_id(6, 1, 4)),
            entries: entries(),
            leader_commit: Some(log_id(6, 1, 3)),
        };
        let message = append_to(request.clone());
        let received = append_from(message).unwrap();
        assert_eq!(format!("{received:?}"), format!("{request:?}"));
        assert_eq!(received.entries, request.entries);

        let empty = AppendEntriesRequest { vote: vote(), prev_log_id: None, entries: vec![], leader_commit: None };
        assert_eq!(format!("{:?}", append_from(append_to(empty.clone())).unwrap()), format!("{empty:?}"));
    }

    #[test]
    fn append_response_round_trips() {
        let id = log_id(7, 2, 9);
        let conflict = Err(AppendError::Conflict { log_id: id, hint: None });
        for result in [Ok(Some(id)), Ok(None), conflict, Err(AppendError::HigherVote(vote()))] {
            assert_eq!(append_response_from(append_response_to(result.clone())), Ok(result));
        }
    }

    #[test]
    fn vote_round_trips() {
        for last_log_id in [None, Some(log_id(6, 1, 4))] {
            let request =
                VoteRequest { vote: vote(), last_log_id, leadership_transfer_from: last_log_id.map(|_| vote()) };
            assert_eq!(vote_request_from(vote_request_to(&request)), Ok(request));
            let response = VoteResponse { vote: vote(), vote_granted: last_log_id.is_none(), last_log_id };
            assert_eq!(vote_response_from(vote_response_to(&response)), Ok(response));
        }
    }

    #[test]
    fn leadership_transfer_round_trips() {
        let request = TransferLeaderRequest::new(vote(), NodeId(3), Some(log_id(7, 2, 9)));
        assert_eq!(transfer_from(transfer_to(&request)), Ok(request));
        let candidate = Vote { committed: false, ..vote() };
        for response in [
            Ok(()),
            Err(TransferLeaderError::VoteChanged { expected: vote(), actual: candidate }),
            Err(TransferLeaderError::LogNotFlushed { expected: Some(log_id(7, 2, 9)), actual: None }),
        ] {
            assert_eq!(transfer_response_from(transfer_response_to(response.clone())), Ok(response));
        }
    }

    #[test]
    fn membership_round_trips_on_wire_and_disk() {
        assert_eq!(membership_from(membership_to(&membership())), Ok(membership()));
        let bytes = crate::base::raft::membership_codec::encode(&membership());
        assert_eq!(crate::base::raft::membership_codec::decode(&bytes), Ok(membership()));
        let mut first_version = membership_to(&membership());
        first_version.removed.clear();
        first_version.members.iter_mut().for_each(|member| member.data.clear());
        let old = [&[1], &*prost::Message::encode_to_vec(&first_version)].concat();
        assert_eq!(crate::base::raft::membership_codec::decode(&old), membership_from(first_version));
        assert!(crate::base::raft::membership_codec::decode(&[]).is_err());
        assert!(crate::base::raft::membership_codec::decode(&[&[3], &bytes[1..]].concat()).is_err());
        let outsider = pb::Membership { configs: vec![pb::VoterSet { ids: vec![9] }], ..Default::default() };
        assert!(membership_from(outsider).is_err());
    }

    #[test]
    fn missing_fields_are_rejected() {
        assert!(append_from(pb::AppendRequest::default()).is_err());
        let headless = pb::AppendRequest {
            entries: vec![pb::Entry::default()],
            ..append_to(AppendEntriesRequest { vote: vote(), prev_log_id: None, entries: vec![], leader_commit: None })
        };
        assert!(append_from(headless).is_err());
        assert!(append_response_from(pb::AppendResponse::default()).is_err());
        let conflict = pb::AppendResponse { kind: pb::append_response::Kind::Conflict.into(), ..Default::default() };
        assert!(append_response_from(conflict).is_err());
        assert!(vote_request_from(pb::VoteRequest::default()).is_err());
        assert!(vote_response_from(pb::VoteResponse::default()).is_err());
        assert!(transfer_from(pb::TransferLeaderRequest::default()).is_err());
        assert!(transfer_response_from(pb::TransferLeaderResponse::default()).is_err());
    }
}
