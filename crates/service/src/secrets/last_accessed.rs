//! Maintains LastAccessedDate. The first read of a version on each UTC day is recorded, batched into one command with
//! all other waiting reads.
//!
//! A read waits at most [`limits::TOUCH_WAIT`] for the update and succeeds either way. Whether a read is the first of
//! the day is determined from the snapshot used to serve it, so later reads cost nothing. The update does not affect
//! LastChangedDate.
//!
//! The day comes from the reading node's clock, and `apply` never writes a day later than log time. If a node's clock
//! has passed midnight but log time has not, the node requests a day that `apply` will not write yet. Until log time
//! catches up, every read on that node waits for one round of updates. The node proposes one command per round, no
//! matter how many reads there are.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use consensus::{Proposal, Receipt};
use state::{Access, Applied, Command, Secret, Touch, VersionEntry};
use tokio::sync::watch;
use types::{Principal, ProposalId, Timestamp, limits};

use crate::pipeline::RequestContext;
use crate::pipeline::replicated::{Propose, Replicated, proposer};

/// A read that may be the first of its day.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FirstRead {
    pub(crate) access: Access,
    pub(crate) day: Timestamp,
    /// Log index of the state in which this read was the first of the day.
    pub(crate) decided_at: u64,
}

/// Batches LastAccessedDate updates into consecutive rounds.
pub(crate) struct Touches {
    rounds: Mutex<Rounds>,
    propose: Box<Propose>,
}

#[derive(Default)]
struct Rounds {
    /// The batch that is being proposed.
    in_flight: Option<Batch>,
    next: Option<Batch>,
}

struct Batch {
    /// The latest day of any read in the batch. A read just before midnight may be attributed to the next day.
    day: Timestamp,
    decided_at: u64,
    accesses: BTreeSet<Access>,
    /// Dropped when the round completes.
    over: watch::Sender<()>,
}

impl Touches {
    pub(crate) fn new<R: Replicated + Clone + 'static>(replicated: R) -> Arc<Self> {
        Arc::new(Self { rounds: Mutex::default(), propose: proposer(replicated) })
    }

    /// Records a read and waits at most [`limits::TOUCH_WAIT`] for the update. The update is dropped if there is no
    /// quorum or the batch is full.
    pub(crate) async fn touch(self: &Arc<Self>, read: FirstRead) {
        if let Some(mut over) = self.join(read) {
            // Nothing is ever sent: the error from the dropped sender signals completion.
            let _ = tokio::time::timeout(limits::TOUCH_WAIT, over.changed()).await;
        }
    }

    fn join(self: &Arc<Self>, read: FirstRead) -> Option<watch::Receiver<()>> {
        let mut rounds = self.lock();
        if let Some(batch) = rounds.in_flight.as_ref().filter(|batch| batch.covers(&read)) {
            return Some(batch.over.subscribe());
        }
        let over = rounds.next.get_or_insert_with(|| Batch::new(&read)).add(&read)?;
        if rounds.in_flight.is_none() {
            rounds.in_flight = rounds.next.take();
            tasks::spawn(self.clone().run());
        }
        Some(over)
    }

    /// Proposes batches until none is waiting.
    async fn run(self: Arc<Self>) {
        while let Some(proposal) = self.proposal() {
            let receipt = (self.propose)(proposal, Instant::now() + limits::TOUCH_WAIT).await;
            if !matches!(receipt, Ok(Receipt { outcome: Ok(Applied::Touched), .. })) {
                tracing::debug!(?receipt, "failed to update LastAccessedDate");
            }
            let mut rounds = self.lock();
            rounds.in_flight = rounds.next.take();
        }
    }

    /// Builds the proposal for the current round.
    fn proposal(&self) -> Option<Proposal> {
        let rounds = self.lock();
        let batch = rounds.in_flight.as_ref()?;
        Some(Proposal {
            id: ProposalId::new(batch.decided_at, key_service::random()),
            principal: Principal::System,
            decided_at: batch.decided_at,
            command: Command::Touch(Touch { day: batch.day, entries: batch.accesses.iter().copied().collect() }),
        })
    }

    fn lock(&self) -> MutexGuard<'_, Rounds> {
        // Poisoning is harmless, because every update is a single assignment.
        self.rounds.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Batch {
    fn new(read: &FirstRead) -> Self {
        Self { day: read.day, decided_at: read.decided_at, accesses: BTreeSet::new(), over: watch::Sender::new(()) }
    }

    fn covers(&self, read: &FirstRead) -> bool {
        self.day >= read.day && self.accesses.contains(&read.access)
    }

    /// Adds a read, or returns `None` if the batch is full.
    fn add(&mut self, read: &FirstRead) -> Option<watch::Receiver<()>> {
        if self.accesses.len() == limits::TOUCHES_PER_COMMAND && !self.accesses.contains(&read.access) {
            return None;
        }
        self.accesses.insert(read.access);
        self.day = self.day.max(read.day);
        self.decided_at = self.decided_at.max(read.decided_at);
        Some(self.over.subscribe())
    }
}

impl RequestContext<'_> {
    /// Updates a version's last-accessed date, unless it is already today.
    pub(crate) async fn touch(&self, secret: &Secret, entry: &VersionEntry) {
        let day = self.now.start_of_day();
        if secret.last_accessed >= Some(day) && entry.last_accessed >= Some(day) {
            return;
        }
        let access = Access { secret: secret.uid, part: entry.version.part };
        self.extension::<Arc<Touches>>().touch(FirstRead { access, day, decided_at: self.index() }).await;
    }
}
