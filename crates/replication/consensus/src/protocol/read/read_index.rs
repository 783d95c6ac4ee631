//! The read barrier: linearizable reads using Raft's read index, batched so that all waiting reads share one round.
//!
//! A read is linearizable if it sees every write acknowledged before it began. The node obtains a read index and waits
//! until it has applied that index. A leader obtains the index by confirming its leadership with a quorum; a follower
//! asks the leader. With up to three voters, either takes [one round trip](super::leadership).
//!
//! # Correctness
//! A round requests its index only after collecting its reads, so all of them began before the request. Reads that
//! arrive while a round is in flight must join the next one, because the current round's index may predate a write that
//! they have to see. A new leader provides no read index until it has committed an entry in its Raft term, and that
//! entry commits only after everything acknowledged by earlier leaders.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use proto::raft::v1 as pb;
use tasks::{Spawner, Ticker};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tonic::Status;
use types::{NodeId, limits};

use crate::base::raft::state_machine::{Published, Publisher};
use crate::base::raft::{adaptive_clock, wire};
use crate::base::transport::audit_trail::TrailNote;
use crate::protocol::read::Reads;
use crate::protocol::read::stale::Marks;

/// The read barrier was not passed before the deadline, because there was no leader or no quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no quorum confirmed a read index in time")]
pub struct NoQuorum;

/// Timeout for one round.
const ROUND_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for a round and its waiting reads while this node has no quorum.
const NO_QUORUM_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay after a failed round, so that a node without a leader does not spin.
const FAILED_ROUND_PAUSE: Duration = Duration::from_millis(20);
/// Timeout for one attempt to catch up with the cluster, after which the node checks whether it is stopping.
const CATCH_UP_ATTEMPT: Duration = Duration::from_secs(1);
/// Delay between attempts, which fail immediately on a node that has not been added yet.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(100);
/// Maximum number of reads dequeued in one call.
const DEQUEUE_BATCH: usize = 1_024;

/// The result of a read index round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Round {
    /// When the round requested its index.
    pub(crate) began: Instant,
    /// Every write acknowledged before `began` is at or below this index.
    pub(crate) index: u64,
    /// No entry after this index, up to `index`, changes identities, policies or keys.
    pub(crate) access_index: u64,
}

/// A caller waiting for a round.
enum Waiter {
    /// A follower, which needs only the index.
    Index(oneshot::Sender<Round>),
    /// A local linearizable read.
    State(oneshot::Sender<Arc<Published>>),
    /// A local stale read or a quorum probe, which may not need the index to be applied.
    Stale(oneshot::Sender<Round>),
}

impl Waiter {
    fn is_closed(&self) -> bool {
        match self {
            Self::Index(waiter) | Self::Stale(waiter) => waiter.is_closed(),
            Self::State(waiter) => waiter.is_closed(),
        }
    }
}

/// The queue of reads waiting for a round. Local reads and follower requests share rounds.
pub(crate) struct ReadIndexRounds {
    waiting: mpsc::Sender<Waiter>,
    marks: Mutex<Marks>,
}

/// The receiving end of the queue, consumed by [`run_rounds`].
pub(crate) struct WaiterQueue(mpsc::Receiver<Waiter>);

impl ReadIndexRounds {
    pub(crate) fn channel() -> (Self, WaiterQueue) {
        let (waiting, rounds) = mpsc::channel(limits::BARRIER_WAITERS);
        (Self { waiting, marks: Mutex::default() }, WaiterQueue(rounds))
    }

    /// Returns an index that covers every write acknowledged before this call.
    pub(crate) async fn read_index(&self, deadline: Instant) -> Result<u64, NoQuorum> {
        self.join(Waiter::Index, deadline).await.map(|round| round.index)
    }

    /// Returns the result of a round that starts after this call.
    pub(crate) async fn round(&self, deadline: Instant) -> Result<Round, NoQuorum> {
        self.join(Waiter::Stale, deadline).await
    }

    /// Runs `look` on the results of past rounds.
    pub(crate) fn marks<T>(&self, look: impl FnOnce(&mut Marks) -> T) -> T {
        look(&mut self.marks.lock())
    }

    /// Returns a state that contains every write acknowledged before this call.
    async fn state(&self, deadline: Instant) -> Result<Arc<Published>, NoQuorum> {
        self.join(Waiter::State, deadline).await
    }

    async fn join<T>(&self, waiter: fn(oneshot::Sender<T>) -> Waiter, deadline: Instant) -> Result<T, NoQuorum> {
        let (done, response) = oneshot::channel();
        self.waiting.try_send(waiter(done)).map_err(|_| NoQuorum)?;
        tokio::time::timeout_at(deadline, response).await.map_err(|_| NoQuorum)?.map_err(|_| NoQuorum)
    }
}

/// Runs rounds until the replica is dropped.
pub(crate) async fn run_rounds(ticker: Ticker<Reads>, WaiterQueue(mut queue): WaiterQueue, spawner: Spawner) {
    let mut waiters = Vec::new();
    while queue.recv_many(&mut waiters, DEQUEUE_BATCH).await > 0 {
        // Yield so that requests that arrived at the same time as the first one can share its round.
        tokio::task::yield_now().await;
        while let Ok(waiter) = queue.try_recv() {
            waiters.push(waiter);
        }
        let Some(reads) = ticker.owner() else { return };
        if let Some(trail) = reads.trail.get() {
            trail.flush_soon();
        }
        let first = Instant::now();
        while reads.has_waiters(&mut waiters) {
            let access = waiters.iter().any(|waiter| matches!(waiter, Waiter::Stale(_)));
            if let Some(round) = reads.read_index_round(access).await {
                reads.quorum.confirm(round.began);
                reads.rounds.marks(|marks| marks.add(round, reads.publisher.current().applied_index));
                complete_waiters(&reads.publisher, round, std::mem::take(&mut waiters), &spawner);
                break;
            }
            if reads.quorum.is_lost() && first.elapsed() >= NO_QUORUM_TIMEOUT {
                // Fail the reads now, while clients still have time to try another node.
                waiters.clear();
                break;
            }
            tokio::time::sleep(FAILED_ROUND_PAUSE).await;
            // The retry requests a new index, so reads that arrived in the meantime can join it.
            while let Ok(waiter) = queue.try_recv() {
                waiters.push(waiter);
            }
        }
    }
}

/// Completes the waiters: followers get the index, and local reads get the state once the index is applied.
fn complete_waiters(publisher: &Publisher, round: Round, waiters: Vec<Waiter>, spawner: &Spawner) {
    let current = publisher.current();
    let index = round.index;
    let applied = current.applied_index >= index;
    let mut reads = Vec::new();
    // A send fails only if the waiter has been cancelled.
    for waiter in waiters {
        match waiter {
            Waiter::Index(waiter) | Waiter::Stale(waiter) => drop(waiter.send(round)),
            Waiter::State(waiter) if applied => drop(waiter.send(current.clone())),
            Waiter::State(waiter) => reads.push(waiter),
        }
    }
    if reads.is_empty() {
        return;
    }
    // Wait in a separate task, so that the next round can start before these entries are applied.
    let publisher = publisher.clone();
    spawner.spawn("read round", async move {
        let applied = tokio::time::timeout(limits::REQUEST_DEADLINE, publisher.applied_at_least(index));
        let Ok(Some(state)) = applied.await else { return };
        for read in reads {
            drop(read.send(state.clone()));
        }
    });
}

impl Reads {
    /// Returns whether a read barrier has succeeded since this node started.
    pub(crate) fn has_caught_up(&self) -> bool {
        self.caught_up.load(Ordering::Relaxed)
    }

    pub(crate) fn has_quorum(&self) -> bool {
        !self.quorum.is_lost() && !self.must_wait()
    }

    /// Returns whether this node must refuse requests because another history of the cluster is running.
    pub(crate) fn must_wait(&self) -> bool {
        self.epoch_check.must_wait()
    }

    /// Returns a state that contains every write acknowledged before this call.
    pub(crate) async fn read_barrier(&self, deadline: Instant) -> Result<Arc<Published>, NoQuorum> {
        let state = self.rounds.state(deadline).await?;
        if !self.caught_up.load(Ordering::Relaxed) && !self.caught_up.swap(true, Ordering::Relaxed) {
            tracing::info!(applied = state.applied_index, "the node has caught up");
        }
        Ok(state)
    }

    /// Drops the waiters that this node cannot serve and returns whether any remain.
    ///
    /// Only the leader serves followers. If this node has lost leadership, the follower must retry: it may be the next
    /// leader, and would otherwise wait for itself.
    fn has_waiters(&self, waiters: &mut Vec<Waiter>) -> bool {
        if !self.eviction.is_in_cluster(&self.view) || self.view.has_stopped() || self.must_wait() {
            waiters.clear();
        }
        let leads = self.view.leader() == Some(self.id);
        waiters.retain(|waiter| match waiter {
            Waiter::Index(_) => leads && !waiter.is_closed(),
            Waiter::State(_) | Waiter::Stale(_) => !waiter.is_closed(),
        });
        !waiters.is_empty()
    }

    /// Runs one round. Returns `None` if it failed and can be retried.
    async fn read_index_round(&self, access: bool) -> Option<Round> {
        let timeout = adaptive_clock::stretch(if self.quorum.is_lost() { NO_QUORUM_TIMEOUT } else { ROUND_TIMEOUT });
        tokio::time::timeout(timeout, self.request_read_index(access)).await.ok().flatten()
    }

    async fn request_read_index(&self, access: bool) -> Option<Round> {
        let leader = self.view.leader()?;
        let began = Instant::now();
        if leader == self.id {
            let index = self.confirm_leadership().await?;
            // The leader knows the access index only after applying the entries up to the read index, and by then its
            // state contains all of them anyway.
            return Some(Round { began, index, access_index: index });
        }
        let (trail_note, on_response) = TrailNote::of(self.trail.get().map(Arc::as_ref));
        // The vote confirms the leader only for reads that began before this point.
        let vote = self.confirming_vote().as_ref().map(wire::vote_to);
        let call = self.read_index_stream.call(&self.calls, leader, pb::ReadIndexRequest { access, trail_note, vote });
        let response = self.view.unless_replaced(leader, call).await?.ok()?;
        on_response(response.is_witness);
        match response.result? {
            pb::read_index_response::Result::Index(index) => {
                // The field is 0 unless it was requested.
                let known = (1..=index).contains(&response.access_index);
                Some(Round { began, index, access_index: if known { response.access_index } else { index } })
            }
            pb::read_index_response::Result::NotLeader(_) => None,
        }
    }

    /// Serves a follower's request for a read index.
    pub(crate) async fn serve_read_index(
        self: Arc<Self>,
        follower: NodeId,
        request: pb::ReadIndexRequest,
    ) -> Result<pb::ReadIndexResponse, Status> {
        use pb::read_index_response::Result as WireResult;
        let leader = self.view.leader();
        if leader != Some(self.id) {
            let result = Some(WireResult::NotLeader(wire::not_leader_to(leader)));
            return Ok(pb::ReadIndexResponse { result, ..Default::default() });
        }
        let index = if let Ok(vote) = wire::vote_from(request.vote)
            && let Some(index) = self.read_index_for(follower, &vote).await
        {
            index
        } else {
            let deadline = Instant::now() + limits::FORWARD_TIMEOUT;
            self.rounds.read_index(deadline).await.map_err(|error| Status::unavailable(error.to_string()))?
        };
        self.commit_delay.expedite(follower, index);
        let access_index = if request.access { self.access_index(index).await } else { 0 };
        let is_witness = self.trail.witness(follower, &request.trail_note);
        Ok(pb::ReadIndexResponse { result: Some(WireResult::Index(index)), access_index, is_witness })
    }
}

/// Retries a linearizable read until it succeeds, so that an idle node also notices when it has caught up. openraft's
/// own recovery finishes earlier, as soon as the node has the entries that it had before it stopped.
pub(crate) async fn detect_catch_up(mut ticker: Ticker<Reads>) {
    while let Some(reads) = ticker.tick(CATCH_UP_PAUSE).await {
        if reads.read_barrier(Instant::now() + CATCH_UP_ATTEMPT).await.is_ok() {
            return;
        }
    }
}
