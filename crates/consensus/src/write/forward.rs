//! Forwards proposals to the leader. Queued proposals are batched, because most of a request's cost is independent of
//! how many proposals it carries.

use std::error::Error;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use proto::raft::v1 as pb;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tonic::{Code, Status};
use types::{NodeId, limits};

use crate::peer::client::Traffic;
use crate::peer::stream;
use crate::write::propose::Attempt;
use crate::write::{Writes, batch};

/// Maximum number of concurrent requests to the leader. While this many are in flight, proposals accumulate for the
/// next one.
const MAX_CONCURRENT_CALLS: usize = 4;
/// Maximum proposals per request.
const PROPOSALS_PER_CALL: usize = 256;

struct QueuedProposal {
    proposal: Bytes,
    attempt: oneshot::Sender<Attempt>,
}

/// The queue of proposals to forward to the leader.
pub(crate) struct Forward(mpsc::Sender<QueuedProposal>);

/// The receiving end of the queue, consumed by [`run`].
pub(crate) struct Queue(mpsc::Receiver<QueuedProposal>);

impl Forward {
    pub(crate) fn channel() -> (Self, Queue) {
        let (waiting, queue) = mpsc::channel(limits::PROPOSALS_IN_FLIGHT);
        (Self(waiting), Queue(queue))
    }

    /// Makes one attempt to forward an encoded proposal to the leader.
    pub(crate) async fn send(&self, proposal: Bytes) -> Attempt {
        if proposal.len() > limits::LOG_PAYLOAD_BYTES {
            tracing::error!(bytes = proposal.len(), "a proposal is too large for the log");
            return Attempt::Busy;
        }
        let (attempt, created) = oneshot::channel();
        if self.0.try_send(QueuedProposal { proposal, attempt }).is_err() {
            return Attempt::Busy;
        }
        created.await.unwrap_or(Attempt::Unknown)
    }
}

impl Queue {
    /// Returns the next batch, or `None` once the queue is closed.
    async fn next(&mut self) -> Option<Vec<QueuedProposal>> {
        let first = self.0.recv().await?;
        // Yield so that requests that arrived at the same time as the first one can share its batch.
        tokio::task::yield_now().await;
        let mut bytes = first.proposal.len();
        let mut batch = vec![first];
        while batch.len() < PROPOSALS_PER_CALL && bytes < limits::APPEND_BYTES {
            let Ok(waiting) = self.0.try_recv() else { break };
            bytes += waiting.proposal.len();
            batch.push(waiting);
        }
        // Skip proposals whose callers have already timed out.
        batch.retain(|waiting| !waiting.attempt.is_closed());
        Some(batch)
    }
}

/// Forwards proposals until the replica is dropped.
pub(crate) async fn run(writes: Weak<Writes>, mut queue: Queue) {
    let calls = Arc::new(Semaphore::new(MAX_CONCURRENT_CALLS));
    while let Ok(call) = calls.clone().acquire_owned().await {
        let Some(batch) = queue.next().await else { return };
        if batch.is_empty() {
            continue;
        }
        let Some(writes) = writes.upgrade() else { return };
        tasks::spawn(async move {
            let (proposals, waiting) = batch.into_iter().map(|w| (w.proposal, w.attempt)).unzip();
            writes.forward_all(proposals, waiting).await;
            drop(call);
        });
    }
}

impl Writes {
    async fn forward_all(&self, proposals: Vec<Bytes>, waiting: Vec<oneshot::Sender<Attempt>>) {
        let answer = match self.call_leader(proposals).await {
            Ok(response) => response.results,
            Err(attempt) => {
                // A send fails only if the caller has been cancelled.
                waiting.into_iter().for_each(|waiting| drop(waiting.send(attempt())));
                return;
            }
        };
        // Dropping a sender without a result reports an unknown outcome.
        for (waiting, result) in waiting.into_iter().zip(answer) {
            drop(waiting.send(result.into()));
        }
    }

    /// Sends one batch to the leader. On failure, the error is a function that returns the result for each proposal in
    /// the batch.
    async fn call_leader(&self, proposals: Vec<Bytes>) -> Result<pb::ProposeResponse, fn() -> Attempt> {
        let Some(leader) = self.view.leader().filter(|leader| *leader != self.id) else {
            return Err(|| Attempt::NotLeader);
        };
        let call = self.view.unless_replaced(leader, self.send_batch(leader, &proposals));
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

    /// Encrypts and sends a batch. Each attempt encrypts again, because a key term may have been retired since the
    /// previous one.
    async fn send_batch(&self, leader: NodeId, proposals: &[Bytes]) -> Result<pb::ProposeResponse, Status> {
        let request = batch::encrypt(&self.barrier, self.id, proposals);
        match self.propose_stream.call(&self.calls, leader, request).await {
            Err(status) if status.code() == Code::Unimplemented => {
                let mut client = self.calls.peer_client(leader, Traffic::Forward).ok_or(status)?;
                let response = client.propose(batch::encrypt_separately(&self.barrier, self.id, proposals)).await;
                Ok(response.inspect_err(|status| self.calls.inspect_response(status))?.into_inner())
            }
            response => response,
        }
    }
}

/// Returns whether a request may have been delivered. Returns `false` only if no connection could be established, or if
/// the peer rejected the caller without processing the request.
pub(crate) fn was_sent(status: &Status) -> bool {
    if matches!(status.code(), Code::PermissionDenied | Code::Unauthenticated) {
        return false;
    }
    let mut source = status.source();
    while let Some(error) = source {
        if error.is::<tonic::ConnectError>() {
            return false;
        }
        source = error.source();
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_failed_connect_or_rejection_means_unsent() {
        let rejected = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
        let connect = Status::from_error(Box::new(tonic::ConnectError(Box::new(rejected))));
        assert!(!was_sent(&connect));
        assert!(!was_sent(&Status::permission_denied("")));
        assert!(!was_sent(&Status::unauthenticated("")));
        let reset = std::io::Error::from(std::io::ErrorKind::ConnectionReset);
        assert!(was_sent(&Status::from_error(Box::new(reset))));
        assert!(was_sent(&Status::unavailable("tcp connect error")));
    }
}
