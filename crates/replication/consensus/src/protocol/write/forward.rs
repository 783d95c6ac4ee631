//! Forwards a round of proposals to the leader.

use bytes::Bytes;
use futures_util::future::join_all;
use proto::raft::v1 as pb;
use storage::codec;
use types::{NodeId, limits};

use crate::base::transport::errors::was_sent;
use crate::base::transport::stream;
use crate::protocol::write::propose::Attempt;
use crate::protocol::write::queue::{Queued, Waiter};
use crate::protocol::write::{Writes, batch};

/// The proposals of one request to the leader.
#[derive(Default)]
struct Call {
    proposals: Vec<Bytes>,
    waiters: Vec<Waiter>,
    bytes: usize,
}

impl Writes {
    /// Forwards proposals in one request, unless they are too large for one.
    pub(super) async fn forward(&self, leader: NodeId, proposals: Vec<Queued>) {
        let mut calls: Vec<Call> = Vec::new();
        for Queued { proposal, waiter, .. } in proposals {
            let encoded = Bytes::from(codec::encode_proposal(&proposal));
            if encoded.len() > limits::LOG_PAYLOAD_BYTES {
                tracing::error!(bytes = encoded.len(), "a proposal is too large for the log");
                waiter.complete(Attempt::Busy);
                continue;
            }
            let mut call = calls.pop_if(|call| call.bytes < limits::FORWARD_BYTES).unwrap_or_default();
            call.bytes += encoded.len();
            call.proposals.push(encoded);
            call.waiters.push(waiter);
            calls.push(call);
        }
        join_all(calls.into_iter().map(|call| self.forward_call(leader, call))).await;
    }

    async fn forward_call(&self, leader: NodeId, Call { proposals, waiters, .. }: Call) {
        match self.call_leader(leader, &proposals).await {
            // Dropping a waiter without a result reports an unknown outcome.
            Ok(response) => {
                waiters.into_iter().zip(response.results).for_each(|(it, result)| it.complete(result.into()))
            }
            Err(attempt) => waiters.into_iter().for_each(|waiter| waiter.complete(attempt())),
        }
    }

    /// Sends one batch to the leader. On failure, the error is a function that returns the result for each proposal in
    /// the batch.
    async fn call_leader(&self, leader: NodeId, proposals: &[Bytes]) -> Result<pb::ProposeResponse, fn() -> Attempt> {
        // Each attempt encrypts again, because a key term may have been retired since the previous one.
        let request = batch::encrypt(&self.barrier, self.id, proposals);
        let call = self.view.unless_replaced(leader, self.propose_stream.call(&self.calls, leader, request));
        match tokio::time::timeout(limits::FORWARD_TIMEOUT, call).await {
            Ok(Some(Ok(response))) => Ok(response),
            Ok(Some(Err(status))) => {
                tracing::debug!(code = ?status.code(), "forwarding failed");
                let is_unknown = was_sent(&status) && !stream::was_not_accepted(&status);
                Err(if is_unknown { || Attempt::Unknown } else { || Attempt::NotLeader })
            }
            Ok(None) | Err(_) => Err(|| Attempt::Unknown),
        }
    }
}
