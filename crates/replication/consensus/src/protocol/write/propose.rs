//! Proposals: submits commands to the leader, retries them, and reports whether they were applied.
//!
//! A proposal can be made on any node and reaches the leader in one hop. In transit it is encrypted by the encryption
//! barrier and bound to the follower's ID. The leader trusts the principal specified in a proposal, so only a node that
//! holds a key term may submit proposals.
//!
//! Every attempt carries the same proposal ID, so a retry cannot apply the command twice: whichever attempt is applied
//! first determines the outcome, and the others receive the stored result. A proposal whose outcome is still unknown at
//! the deadline fails with [`ProposeError::Unknown`].

use std::time::Duration;

use futures_util::future::join_all;
use proto::raft::v1 as pb;
use proto::raft::v1::propose_result::Result as WireResult;
use state::{Command, Outcome, Proposal, Refusal};
use storage::{OpenError, codec};
use tokio::time::Instant;
use types::{NodeId, Principal, ProposalId, limits};

use crate::base::raft::wire;
use crate::protocol::write::Writes;
use crate::protocol::write::batch::{self, DecryptError};
use crate::protocol::write::queue::Origin;

/// A proposal that was committed and applied.
#[derive(Clone, Debug)]
pub struct Receipt {
    pub index: u64,
    /// The command's result, which may be a rejection.
    pub outcome: Outcome,
}

/// Why a proposal has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The proposal was definitely not appended: this node has no quorum, there was no leader before the deadline, or
    /// too many proposals were in flight.
    #[error("the proposal was not submitted: no leader, or too many proposals in flight")]
    Unavailable,
    /// The proposal may have been appended and may still be applied.
    #[error("the outcome of the proposal is unknown")]
    Unknown,
}

/// The result of one attempt.
pub(crate) enum Attempt {
    Applied(Receipt),
    /// The leader found that the proposal exceeds a quota. Nothing was appended.
    Refused(Receipt),
    /// The target is not the leader or was unreachable. Nothing was appended.
    NotLeader,
    /// The leader has too many proposals in flight, or the proposal is too large. Nothing was appended.
    Busy,
    /// The proposal may have been appended.
    Unknown,
}

impl Writes {
    /// Proposes a command as the system principal. `decided_at` is the log index of the state that the command is based
    /// on.
    pub(crate) async fn propose_as_system(
        &self,
        command: Command,
        decided_at: u64,
        timeout: Duration,
    ) -> Result<Receipt, ProposeError> {
        let mut random = [0; 10];
        getrandom::fill(&mut random).map_err(|_| ProposeError::Unavailable)?;
        let id = ProposalId::new(decided_at, random);
        let proposal = Proposal { id, principal: Principal::System, decided_at, command };
        self.propose(proposal, Instant::now() + timeout).await
    }

    /// Proposes a command, retrying until it has a result or the deadline passes.
    pub(crate) async fn propose(&self, proposal: Proposal, deadline: Instant) -> Result<Receipt, ProposeError> {
        let mut perhaps_appended = false;
        loop {
            // A proposal that may have been appended keeps trying, because only a retry can learn its outcome.
            if !perhaps_appended && !self.reads.has_quorum() {
                return Err(ProposeError::Unavailable);
            }
            let command = &proposal.command;
            if !self.allows(command)
                && let Some(rejected) = Box::pin(self.level_rejection(command, deadline)).await
            {
                return if perhaps_appended { Err(ProposeError::Unknown) } else { Ok(rejected) };
            }
            if let Some(rejected) = self.quota_rejection(&proposal, deadline).await {
                return if perhaps_appended { Err(ProposeError::Unknown) } else { Ok(rejected) };
            }
            match tokio::time::timeout_at(deadline, self.attempt(&proposal)).await {
                Ok(Attempt::Applied(receipt)) => {
                    // The result of the earlier attempt has been garbage collected, so its outcome is unknown.
                    let forgotten = matches!(receipt.outcome, Err(Refusal::Forgotten));
                    return if forgotten && perhaps_appended { Err(ProposeError::Unknown) } else { Ok(receipt) };
                }
                Ok(Attempt::Refused(_)) if perhaps_appended => return Err(ProposeError::Unknown),
                Ok(Attempt::Refused(receipt)) => return Ok(receipt),
                Ok(Attempt::Unknown) => perhaps_appended = true,
                Ok(Attempt::NotLeader) => {}
                Ok(Attempt::Busy) => return Err(give_up_error(perhaps_appended)),
                // The deadline passed while the attempt was in flight.
                Err(_) => return Err(ProposeError::Unknown),
            }
            if Instant::now() + limits::LEADER_RETRY_DELAY >= deadline {
                return Err(give_up_error(perhaps_appended));
            }
            tokio::time::sleep(limits::LEADER_RETRY_DELAY).await;
            if !self.eviction.is_in_cluster(&self.view) {
                return Err(give_up_error(perhaps_appended));
            }
        }
    }

    async fn attempt(&self, proposal: &Proposal) -> Attempt {
        match self.view.leader() {
            _ if self.reads.must_wait() => Attempt::Busy,
            Some(_) => self.queue.submit(proposal.clone(), Origin::Local).await,
            None => Attempt::NotLeader,
        }
    }

    /// Appends proposals from a follower. They are never forwarded a second time.
    pub(crate) async fn append_forwarded(&self, follower: NodeId, request: &pb::ProposeRequest) -> pb::ProposeResponse {
        let proposals = batch::decrypt(&self.barrier, follower, request);
        let results = proposals.into_iter().map(|proposal| self.append_decrypted(follower, proposal));
        pb::ProposeResponse { results: join_all(results).await }
    }

    async fn append_decrypted(&self, follower: NodeId, proposal: Result<Proposal, DecryptError>) -> pb::ProposeResult {
        let attempt = match proposal {
            Ok(proposal) => match self.quota_rejection(&proposal, Instant::now() + limits::FORWARD_TIMEOUT / 2).await {
                Some(_) if self.view.leader() != Some(self.id) => Attempt::NotLeader,
                Some(receipt) => Attempt::Refused(receipt),
                None => self.queue.submit(proposal, Origin::Follower).await,
            },
            // The follower has applied a keyring change that this node has not applied yet. It will retry.
            Err(DecryptError::Open(OpenError::UnknownTerm(_))) => Attempt::NotLeader,
            Err(error) => {
                tracing::error!(
                    %follower,
                    %error,
                    "rejected an unreadable write from a follower without applying it; report this as a bug"
                );
                Attempt::Busy
            }
        };
        self.encode_attempt(&attempt)
    }

    fn encode_attempt(&self, attempt: &Attempt) -> pb::ProposeResult {
        let encode = |receipt: &Receipt| pb::Applied {
            index: receipt.index,
            outcome: codec::encode_outcome(&receipt.outcome).into(),
        };
        let result = match attempt {
            Attempt::Applied(receipt) => WireResult::Applied(encode(receipt)),
            Attempt::NotLeader | Attempt::Refused(_) => WireResult::NotLeader(wire::not_leader_to(self.view.leader())),
            Attempt::Busy => WireResult::Busy(pb::Busy {}),
            Attempt::Unknown => WireResult::Unknown(pb::Unknown {}),
        };
        let refusal = if let Attempt::Refused(receipt) = attempt { Some(encode(receipt)) } else { None };
        pb::ProposeResult { result: Some(result), refusal }
    }
}

impl From<pb::ProposeResult> for Attempt {
    fn from(result: pb::ProposeResult) -> Self {
        match result.result {
            Some(WireResult::Applied(applied)) => decode_receipt(&applied).map_or(Self::Unknown, Self::Applied),
            Some(WireResult::NotLeader(_)) => {
                result.refusal.as_ref().and_then(decode_receipt).map_or(Self::NotLeader, Self::Refused)
            }
            Some(WireResult::Busy(_)) => Self::Busy,
            Some(WireResult::Unknown(_)) | None => Self::Unknown,
        }
    }
}

fn decode_receipt(applied: &pb::Applied) -> Option<Receipt> {
    let outcome = codec::decode_outcome(&applied.outcome).inspect_err(|error| {
        tracing::error!(%error, "cannot decode the leader's response to a write; report this as a bug");
    });
    Some(Receipt { index: applied.index, outcome: outcome.ok()? })
}

fn give_up_error(perhaps_appended: bool) -> ProposeError {
    if perhaps_appended { ProposeError::Unknown } else { ProposeError::Unavailable }
}

impl Writes {
    /// Returns a rejection if the command requires a higher level than the cluster's, or `None` if the command may be
    /// proposed. Also returns `None` if there is no quorum: the level is then unknown, but the command cannot be
    /// appended either.
    async fn level_rejection(&self, command: &Command, deadline: Instant) -> Option<Receipt> {
        // The level may have been raised by an entry that this node has not applied yet.
        let current = self.reads.read_barrier(deadline).await.ok()?;
        let rejection = current.state.check_level(command).err()?;
        Some(Receipt { index: current.applied_index, outcome: Err(rejection.into()) })
    }

    /// Returns whether the level of the local state allows `command`.
    pub(super) fn allows(&self, command: &Command) -> bool {
        self.publisher.current().state.check_level(command).is_ok()
    }
}
