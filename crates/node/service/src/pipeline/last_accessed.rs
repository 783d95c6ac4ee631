//! Maintains LastAccessedDate. The first read of a version on each UTC day is queued, and the queue is proposed once a
//! second. Reads never wait for it.
//!
//! An operation that shows the dates flushes the queue first, so it sees all earlier reads on the same node. Other
//! nodes see them about a second later. Dates are lost if the node crashes, the queue is full or there is no quorum.
//! The next read of the version then queues its date again.
//!
//! The day comes from the reading node's clock, and `apply` never writes a day later than log time. If a node's clock
//! has passed midnight but log time has not, every read on that node counts as a first read until log time catches up.

use std::collections::BTreeSet;
use std::mem;
use std::sync::Arc;
use std::time::Instant;

use consensus::{Proposal, Receipt};
use parking_lot::Mutex;
use state::{Access, Applied, Command, Secret, Touch, Version, VersionEntry};
use tasks::Spawner;
use tokio::sync::watch;
use types::{Principal, ProposalId, SecretArn, Timestamp, limits};

use super::RequestContext;
use super::replicated::{Propose, Replicated, proposer};

/// Batches LastAccessedDate updates.
pub(crate) struct AccessDates {
    queue: Mutex<Queue>,
    applied_index: Box<dyn Fn() -> u64 + Send + Sync>,
    propose: Box<Propose>,
}

#[derive(Default)]
struct Queue {
    waiting: Batch,
    /// Whether `waiting` must be proposed as soon as no other batch is in flight.
    is_due: bool,
    /// Set while a task is proposing batches. Closes when the current batch completes.
    in_flight: Option<watch::Receiver<()>>,
}

#[derive(Default)]
struct Batch {
    /// The versions that were read, each with the day of the read.
    reads: BTreeSet<(Timestamp, Access)>,
    /// Never sends a value. Dropping it signals that the batch has completed.
    completion: watch::Sender<()>,
}

impl AccessDates {
    pub(crate) fn new<R: Replicated + Clone + 'static>(replicated: R) -> Arc<Self> {
        let propose = proposer(replicated.clone());
        let applied_index = Box::new(move || replicated.local_state().applied_index);
        Arc::new(Self { queue: Mutex::default(), applied_index, propose })
    }

    /// Proposes the queued dates every [`limits::TOUCH_INTERVAL`], until the service is dropped.
    pub(crate) fn propose_periodically(self: &Arc<Self>, spawner: &Spawner) {
        spawner.every("access dates", limits::TOUCH_INTERVAL, self, |dates| async move { _ = dates.start_proposing() });
    }

    /// Waits until the dates of all earlier reads on this node are committed, but at most [`limits::TOUCH_WAIT`].
    pub(crate) async fn flush(self: &Arc<Self>) {
        if let Some(mut completion) = self.start_proposing() {
            let _ = tokio::time::timeout(limits::TOUCH_WAIT, completion.changed()).await;
        }
    }

    /// Queues a date, or drops it if the queue is full. A full command is proposed without waiting for the interval.
    fn record(self: &Arc<Self>, day: Timestamp, access: Access) {
        let mut queue = self.queue.lock();
        if queue.waiting.reads.len() < limits::QUEUED_TOUCHES {
            queue.waiting.reads.insert((day, access));
        }
        let fills_command = !queue.is_due && queue.waiting.reads.len() >= limits::TOUCHES_PER_COMMAND;
        drop(queue);
        if fills_command {
            self.start_proposing();
        }
    }

    /// Marks the queued dates as due. Returns a channel that closes once all dates so far have been proposed, or `None`
    /// if none is outstanding.
    fn start_proposing(self: &Arc<Self>) -> Option<watch::Receiver<()>> {
        let mut queue = self.queue.lock();
        if queue.waiting.reads.is_empty() {
            return queue.in_flight.clone();
        }
        let completion = queue.waiting.completion.subscribe();
        queue.is_due = true;
        if queue.in_flight.is_none() {
            queue.in_flight = Some(completion.clone());
            tasks::spawn(self.clone().propose_due());
        }
        Some(completion)
    }

    async fn propose_due(self: Arc<Self>) {
        while let Some(batch) = self.take_due() {
            for command in batch.commands() {
                if !self.commit(command).await {
                    break;
                }
            }
        }
    }

    fn take_due(&self) -> Option<Batch> {
        let mut queue = self.queue.lock();
        let batch = mem::take(&mut queue.is_due).then(|| mem::take(&mut queue.waiting));
        queue.in_flight = batch.as_ref().map(|batch| batch.completion.subscribe());
        batch
    }

    /// Proposes a command and returns whether it was applied.
    async fn commit(&self, command: Touch) -> bool {
        // The command has no preconditions. The index of the read could be so old that `apply` would reject it.
        let decided_at = (self.applied_index)();
        let id = ProposalId::new(decided_at, key_service::random());
        let proposal = Proposal { id, principal: Principal::System, decided_at, command: Command::Touch(command) };
        let receipt = (self.propose)(proposal, Instant::now() + limits::REQUEST_DEADLINE).await;
        let is_applied = matches!(receipt, Ok(Receipt { outcome: Ok(Applied::Touched), .. }));
        if !is_applied {
            tracing::debug!(?receipt, "failed to update LastAccessedDate");
        }
        is_applied
    }
}

impl Batch {
    /// Splits the batch into commands of limited size, each for a single day.
    fn commands(&self) -> Vec<Touch> {
        let reads: Vec<_> = self.reads.iter().copied().collect();
        let chunks = reads.chunk_by(|a, b| a.0 == b.0).flat_map(|day| day.chunks(limits::TOUCHES_PER_COMMAND));
        chunks.map(|chunk| Touch { day: chunk[0].0, entries: chunk.iter().map(|read| read.1).collect() }).collect()
    }
}

impl RequestContext<'_> {
    /// Queues an update of a version's last-accessed date, unless it is already today.
    pub(crate) fn touch(&self, secret: &Secret, entry: &VersionEntry) {
        let day = self.now.start_of_day();
        if secret.last_accessed < Some(day) || entry.last_accessed < Some(day) {
            self.access_dates.record(day, Access { secret: secret.uid, part: entry.version.part });
        }
    }

    /// Like [`Self::touch`], for a version that was read from a backup. Neither it nor its secret need exist any more.
    pub(crate) fn touch_recovered(&self, arn: &SecretArn, version: &Version) {
        if let Some(secret) = self.state().secret_by_arn(arn) {
            self.access_dates.record(self.now.start_of_day(), Access { secret: secret.uid, part: version.part });
        }
    }
}
