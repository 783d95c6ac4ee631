//! The proposal queue, which batches the writes of a node.
//!
//! A *round* takes all waiting proposals and flushes the audit log once. The leader then appends them together, and a
//! follower forwards them in one request. Most of a write's cost is per round: syncs, messages and wakeups. An idle node
//! starts a round at once, and under load proposals accumulate while earlier rounds are in flight.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use state::Proposal;
use tasks::{Spawner, Ticker};
use tokio::sync::{Semaphore, mpsc, oneshot};
use types::limits;

use crate::protocol::write::Writes;
use crate::protocol::write::propose::Attempt;

/// Rounds in flight beyond which proposals accumulate. With two, one is prepared while the other is synced.
const CONCURRENT_ROUNDS: usize = 2;
/// A round that takes longer no longer holds back the next one. Otherwise a slow link would be paid for twice, and a
/// round without a quorum would block the queue.
const MAX_HOLD: Duration = Duration::from_millis(50);
const PROPOSALS_PER_ROUND: usize = 256;

/// Where a proposal comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Local,
    /// It is never forwarded a second time.
    Follower,
}

/// A proposal in a round. Dropping it reports an unknown outcome.
pub(crate) struct Queued {
    pub(crate) proposal: Proposal,
    pub(crate) origin: Origin,
    pub(crate) waiter: Waiter,
}

/// The caller that waits for an attempt.
pub(crate) struct Waiter(oneshot::Sender<Attempt>);

impl Waiter {
    pub(crate) fn complete(self, attempt: Attempt) {
        // A send fails only if the caller has been cancelled.
        drop(self.0.send(attempt));
    }

    /// Resolves when the caller has been cancelled.
    pub(crate) async fn cancelled(&mut self) {
        self.0.closed().await;
    }
}

pub(crate) struct ProposalQueue {
    sender: mpsc::Sender<Queued>,
    /// One permit for each proposal that is queued or in a round.
    in_flight: Semaphore,
}

/// The receiving end of the queue, consumed by [`run`].
pub(crate) struct Receiver(mpsc::Receiver<Queued>);

impl ProposalQueue {
    pub(crate) fn channel() -> (Self, Receiver) {
        let (sender, receiver) = mpsc::channel(limits::PROPOSALS_IN_FLIGHT);
        (Self { sender, in_flight: Semaphore::new(limits::PROPOSALS_IN_FLIGHT) }, Receiver(receiver))
    }

    /// Makes one attempt to get a proposal applied.
    pub(crate) async fn submit(&self, proposal: Proposal, origin: Origin) -> Attempt {
        let Ok(_permit) = self.in_flight.try_acquire() else { return Attempt::Busy };
        let (waiter, attempt) = oneshot::channel();
        if self.sender.try_send(Queued { proposal, origin, waiter: Waiter(waiter) }).is_err() {
            return Attempt::Busy;
        }
        attempt.await.unwrap_or(Attempt::Unknown)
    }
}

impl Receiver {
    /// Returns the proposals of the next round, or `None` once the queue is closed.
    async fn next(&mut self) -> Option<Vec<Queued>> {
        let mut round = vec![self.0.recv().await?];
        // Yield so that requests that arrived at the same time as the first one can share its round.
        tokio::task::yield_now().await;
        round.extend(std::iter::from_fn(|| self.0.try_recv().ok()).take(PROPOSALS_PER_ROUND - 1));
        // Skip proposals whose callers have already timed out.
        round.retain(|queued| !queued.waiter.0.is_closed());
        Some(round)
    }
}

/// Runs rounds until the replica is dropped.
pub(crate) async fn run(ticker: Ticker<Writes>, mut queue: Receiver, spawner: Spawner) {
    let slots = Arc::new(Semaphore::new(CONCURRENT_ROUNDS));
    while let Ok(slot) = slots.clone().acquire_owned().await {
        let Some(proposals) = queue.next().await else { return };
        let Some(writes) = ticker.owner() else { return };
        #[cfg(test)]
        assert!(writes.breaks_queue.get().is_none(), "a test has broken the write queue");
        spawner.spawn("write round", async move {
            let mut round = pin!(writes.run_round(proposals));
            if tokio::time::timeout(MAX_HOLD, &mut round).await.is_err() {
                drop(slot);
                round.await;
            }
        });
    }
}

impl Writes {
    async fn run_round(&self, mut proposals: Vec<Queued>) {
        // The writes' intent records are synced while the writes are replicated.
        if let Some(trail) = self.trail.get() {
            trail.flush_for_writes();
        }
        let leader = self.view.leader();
        if leader == Some(self.id) {
            return self.append(proposals).await;
        }
        for queued in proposals.extract_if(.., |queued| leader.is_none() || queued.origin == Origin::Follower) {
            queued.waiter.complete(Attempt::NotLeader);
        }
        if let Some(leader) = leader {
            self.forward(leader, proposals).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use state::Command;
    use types::{Principal, ProposalId};

    use super::*;

    fn submit(queue: &ProposalQueue) -> impl Future<Output = Attempt> + Unpin {
        let id = ProposalId::new(0, [0; 10]);
        let command = Command::Purge(state::Purge { secrets: Vec::new(), not_after: types::Timestamp::ZERO });
        Box::pin(queue.submit(Proposal { id, principal: Principal::System, decided_at: 0, command }, Origin::Local))
    }

    #[tokio::test]
    async fn proposals_are_bounded_until_their_round_ends() {
        let (queue, mut receiver) = ProposalQueue::channel();
        let mut waiting: Vec<_> = (0..limits::PROPOSALS_IN_FLIGHT).map(|_| submit(&queue)).collect();
        assert!(waiting.iter_mut().all(|attempt| attempt.now_or_never().is_none()));
        let round = receiver.next().await.unwrap();
        assert_eq!(round.len(), PROPOSALS_PER_ROUND);
        assert!(matches!(submit(&queue).await, Attempt::Busy));

        drop(round);
        assert!(matches!(waiting.remove(0).await, Attempt::Unknown));
        assert!(submit(&queue).now_or_never().is_none());
    }

    #[tokio::test]
    async fn cancelled_proposal_is_not_submitted() {
        let (queue, mut receiver) = ProposalQueue::channel();
        let mut kept = submit(&queue);
        assert!(submit(&queue).now_or_never().is_none() && (&mut kept).now_or_never().is_none());
        assert_eq!(receiver.next().await.unwrap().len(), 1);
    }
}
