//! Proposals: submits commands to the leader, retries them, and reports whether they were applied.
//!
//! A proposal can be made on any node and reaches the leader in one hop. In transit it is encrypted by the encryption
//! barrier and bound to the follower's ID. The leader trusts the principal specified in a proposal, so only a node that
//! holds a key term may submit proposals.
//!
//! Every attempt carries the same proposal ID, so a retry cannot apply the command twice: whichever attempt is applied
//! first determines the outcome, and the others receive the stored result. A proposal whose outcome is still unknown at
//! the deadline fails with [`ProposeError::Unknown`].

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use openraft::errors::{ClientWriteError, RaftError};
use proto::raft::v1 as pb;
use proto::raft::v1::propose_result::Result as Answer;
use state::{Command, Envelope, Level, Outcome, Proposal, Refusal};
use storage::{OpenError, codec};
use tokio::time::Instant;
use types::{NodeId, Principal, ProposalId, Timestamp, limits};

use crate::raft::type_config::SealedCommand;
use crate::raft::wire;
use crate::write::Writes;
use crate::write::batch::{self, DecryptError};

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
    /// The proposal was definitely not appended: there was no leader before the deadline, or too many proposals were in
    /// flight.
    #[error("the proposal was not submitted: no leader, or too many proposals in flight")]
    Unavailable,
    /// The proposal may have been appended and may still be applied.
    #[error("the outcome of the proposal is unknown")]
    Unknown,
}

/// The result of one attempt.
pub(crate) enum Attempt {
    Applied(Receipt),
    /// The target is not the leader or was unreachable. Nothing was appended.
    NotLeader,
    /// The leader has too many proposals in flight, or the proposal is too large. Nothing was appended.
    Busy,
    /// The proposal may have been appended.
    Unknown,
}

/// Counts the local and forwarded proposals that this node has appended and not yet completed.
#[derive(Default)]
pub(crate) struct InFlight(AtomicUsize);

struct InFlightGuard<'a>(&'a InFlight);

impl InFlight {
    /// Reserves a slot, or returns `None` if the limit is reached.
    fn enter(&self) -> Option<InFlightGuard<'_>> {
        let counted = InFlightGuard(self);
        let before = self.0.fetch_add(1, Ordering::Relaxed);
        (before < limits::PROPOSALS_IN_FLIGHT).then_some(counted)
    }
}

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A proposal and its cached encoding, reused across attempts.
struct Pending {
    envelope: Envelope,
    /// Encoded when the proposal is first forwarded.
    encoded: Option<Bytes>,
}

impl Pending {
    fn encoded(&mut self) -> Bytes {
        self.encoded.get_or_insert_with(|| codec::encode_proposal(&self.envelope.proposal).into()).clone()
    }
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
        let mut drawn = [0; 10];
        getrandom::fill(&mut drawn).map_err(|_| ProposeError::Unavailable)?;
        let id = ProposalId::new(decided_at, drawn);
        let proposal = Proposal { id, principal: Principal::System, decided_at, command };
        self.propose(proposal, Instant::now() + timeout).await
    }

    /// Proposes a command, retrying until it has a result or the deadline passes.
    pub(crate) async fn propose(&self, proposal: Proposal, deadline: Instant) -> Result<Receipt, ProposeError> {
        let mut pending = Pending { envelope: Envelope { proposal, stamped: Timestamp::ZERO }, encoded: None };
        let mut perhaps_appended = false;
        loop {
            let command = &pending.envelope.proposal.command;
            if !self.allows(command)
                && let Some(rejected) = Box::pin(self.level_rejection(command, deadline)).await
            {
                return if perhaps_appended { Err(ProposeError::Unknown) } else { Ok(rejected) };
            }
            if let Some(rejected) = self.quota_rejection(&pending.envelope.proposal, deadline).await {
                return if perhaps_appended { Err(ProposeError::Unknown) } else { Ok(rejected) };
            }
            match tokio::time::timeout_at(deadline, self.attempt(&mut pending)).await {
                Ok(Attempt::Applied(receipt)) => {
                    // The result of the earlier attempt has been garbage collected, so its outcome is unknown.
                    let forgotten = matches!(receipt.outcome, Err(Refusal::Forgotten));
                    return if forgotten && perhaps_appended { Err(ProposeError::Unknown) } else { Ok(receipt) };
                }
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
            if !self.standing.is_in_cluster(&self.view) {
                return Err(give_up_error(perhaps_appended));
            }
        }
    }

    async fn attempt(&self, pending: &mut Pending) -> Attempt {
        match self.view.leader() {
            _ if self.reads.must_wait() => Attempt::Busy,
            Some(leader) if leader == self.id => self.append(&mut pending.envelope).await,
            Some(_) => self.forward.send(pending.encoded()).await,
            None => Attempt::NotLeader,
        }
    }

    /// Timestamps, encrypts and appends a proposal on this node, which is expected to be the leader.
    async fn append(&self, envelope: &mut Envelope) -> Attempt {
        if !self.may_timestamp().await || self.reads.must_wait() {
            return Attempt::NotLeader;
        }
        if !self.allows(&envelope.proposal.command) {
            // Either the proposer or this node has not applied a level change yet. The proposer checks again and
            // retries.
            return Attempt::NotLeader;
        }
        let Some(_counted) = self.in_flight.enter() else { return Attempt::Busy };
        envelope.stamped = self.clock.now();
        let sealed = self.codec.seal_command(envelope);
        if sealed.len() > limits::LOG_PAYLOAD_BYTES {
            tracing::error!(
                kind = envelope.proposal.command.kind(),
                bytes = sealed.len(),
                "a proposal is too large for the log"
            );
            return Attempt::Busy;
        }
        // Cache the plaintext so that this node need not decrypt it again. The in-flight limit bounds the cache.
        let _kept = self.codec.cache_envelope(&sealed, envelope);
        match self.raft.client_write(SealedCommand(sealed)).await {
            Ok(response) => match response.data {
                Some(applied) => {
                    debug_assert_eq!(applied.proposal, envelope.proposal.id);
                    Attempt::Applied(Receipt { index: response.log_id.index, outcome: applied.outcome })
                }
                None => Attempt::Unknown,
            },
            // openraft returns this only if it has appended nothing.
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => Attempt::NotLeader,
            // The entry was appended here and then superseded by another leader, or this node is stopping.
            Err(_) => Attempt::Unknown,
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
            Ok(proposal) => match self.quota_error(&proposal).await {
                // The follower lags. It checks again, because only it knows whether an earlier attempt may be applied.
                Some(_) => Attempt::NotLeader,
                None => self.append(&mut Envelope { proposal, stamped: Timestamp::ZERO }).await,
            },
            // The follower has applied a keyring change that this node has not applied yet. It will retry.
            Err(DecryptError::Open(OpenError::UnknownTerm(_))) => Attempt::NotLeader,
            Err(error) => {
                tracing::error!(%follower, %error, "cannot read a forwarded proposal");
                Attempt::Busy
            }
        };
        self.encode_attempt(attempt)
    }

    fn encode_attempt(&self, attempt: Attempt) -> pb::ProposeResult {
        let result = match attempt {
            Attempt::Applied(receipt) => Answer::Applied(pb::Applied {
                index: receipt.index,
                outcome: codec::encode_outcome(&receipt.outcome).into(),
            }),
            Attempt::NotLeader => Answer::NotLeader(wire::not_leader_to(self.view.leader())),
            Attempt::Busy => Answer::Busy(pb::Busy {}),
            Attempt::Unknown => Answer::Unknown(pb::Unknown {}),
        };
        pb::ProposeResult { result: Some(result) }
    }
}

impl From<pb::ProposeResult> for Attempt {
    fn from(result: pb::ProposeResult) -> Self {
        match result.result {
            Some(Answer::Applied(applied)) => match codec::decode_outcome(&applied.outcome) {
                Ok(outcome) => Self::Applied(Receipt { index: applied.index, outcome }),
                Err(error) => {
                    tracing::error!(%error, "cannot decode the leader's response");
                    Self::Unknown
                }
            },
            Some(Answer::NotLeader(_)) => Self::NotLeader,
            Some(Answer::Busy(_)) => Self::Busy,
            Some(Answer::Unknown(_)) | None => Self::Unknown,
        }
    }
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
        Some(Receipt { index: current.applied_index, outcome: Err(rejection) })
    }

    /// Returns whether the level of the local state allows `command`.
    fn allows(&self, command: &Command) -> bool {
        command.level() == Level::FIRST || self.publisher.current().state.check_level(command).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn in_flight_proposals_are_bounded() {
        let in_flight = InFlight::default();
        let mut all: Vec<_> = (0..limits::PROPOSALS_IN_FLIGHT).map(|_| in_flight.enter().unwrap()).collect();
        assert!(in_flight.enter().is_none());
        all.pop();
        assert!(in_flight.enter().is_some());
        drop(all);
        assert_eq!(in_flight.0.load(Ordering::Relaxed), 0);
    }
}
