//! Encryption of forwarded proposals. A batch is encrypted as a whole.

use bytes::Bytes;
use proto::raft::v1 as pb;
use state::Proposal;
use storage::{Barrier, OpenError, SealedKind, codec};
use types::NodeId;

/// Why a forwarded proposal cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DecryptError {
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error("the proposal is malformed: {0}")]
    Malformed(String),
}

/// Encrypts encoded proposals as one batch.
pub(crate) fn encrypt(barrier: &Barrier, follower: NodeId, proposals: &[Bytes]) -> pb::ProposeRequest {
    let lengths: Vec<u32> = proposals.iter().map(|proposal| proposal.len().try_into().unwrap_or(u32::MAX)).collect();
    let batch = barrier.seal(SealedKind::ForwardedProposal, &associated_data(follower, &lengths), &proposals.concat());
    pb::ProposeRequest { batch: batch.into(), lengths }
}

/// Returns one result per proposal of a request.
pub(crate) fn decrypt(
    barrier: &Barrier,
    follower: NodeId,
    request: &pb::ProposeRequest,
) -> Vec<Result<Proposal, DecryptError>> {
    let context = associated_data(follower, &request.lengths);
    let batch = match barrier.open(SealedKind::ForwardedProposal, &context, &request.batch) {
        Ok(batch) => batch,
        Err(error) => return vec![Err(error.into()); request.lengths.len()],
    };
    let mut rest = &batch[..];
    let next = |length: &u32| match rest.split_off(..*length as usize) {
        Some(encoded) => decode(encoded),
        None => Err(DecryptError::Malformed("it extends past the end of its batch".to_owned())),
    };
    request.lengths.iter().map(next).collect()
}

fn decode(encoded: &[u8]) -> Result<Proposal, DecryptError> {
    codec::decode_proposal(encoded).map_err(|error| DecryptError::Malformed(error.to_string()))
}

fn associated_data(follower: NodeId, lengths: &[u32]) -> Vec<u8> {
    follower.0.to_le_bytes().into_iter().chain(lengths.iter().flat_map(|length| length.to_le_bytes())).collect()
}

#[cfg(test)]
mod tests {
    use state::{Command, DropAuthority};
    use types::{ClusterId, Principal, ProposalId};

    use super::*;

    const FOLLOWER: NodeId = NodeId(2);

    /// Returns two encoded proposals of different lengths.
    fn proposals() -> [Bytes; 2] {
        [1, 1_000].map(|decided_at| {
            let command = Command::DropAuthority(DropAuthority { role: state::AuthorityRole::Node, number: 1 });
            let proposal = Proposal { id: ProposalId([1; 16]), principal: Principal::System, decided_at, command };
            codec::encode_proposal(&proposal).into()
        })
    }

    fn decided_at(barrier: &Barrier, follower: NodeId, request: &pb::ProposeRequest) -> Vec<Option<u64>> {
        decrypt(barrier, follower, request).into_iter().map(|proposal| Some(proposal.ok()?.decided_at)).collect()
    }

    #[test]
    fn batch_is_bound_to_the_follower() {
        let barrier = Barrier::ephemeral(ClusterId([7; 16]));
        let request = encrypt(&barrier, FOLLOWER, &proposals());
        assert_eq!(decided_at(&barrier, FOLLOWER, &request), [Some(1), Some(1_000)]);
        assert_eq!(decided_at(&barrier, NodeId(3), &request), [None, None]);
    }

    #[test]
    fn wrong_lengths_are_rejected() {
        let barrier = Barrier::ephemeral(ClusterId([7; 16]));
        let mut request = encrypt(&barrier, FOLLOWER, &proposals());
        request.lengths.pop();
        assert_eq!(decided_at(&barrier, FOLLOWER, &request), [None]);

        let lengths = vec![u32::MAX];
        let batch = barrier.seal(SealedKind::ForwardedProposal, &associated_data(FOLLOWER, &lengths), b"short").into();
        let request = pb::ProposeRequest { batch, lengths };
        assert_eq!(decided_at(&barrier, FOLLOWER, &request), [None]);
    }
}
