//! Garbage collection of records that the state retains only temporarily. The leader proposes each collection. See
//! [`state::Forget`].
//!
//! A proposal's result is needed for as long as its proposer may retry. Each node measures that time locally: a result
//! that existed at the previous poll is old enough to drop at the next poll, regardless of any wall clock.

use std::sync::Weak;
use std::time::Duration;

use state::{Command, Forget, Level};
use types::limits;

use crate::replica::ReplicaCore;

/// Interval between polls. Must be longer than a proposer keeps retrying.
const POLL_INTERVAL: Duration = Duration::from_mins(1);
const _: () = assert!(POLL_INTERVAL.as_secs() > limits::REQUEST_DEADLINE.as_secs());
/// Delay between commands while more remains to be collected.
const PAUSE: Duration = Duration::from_millis(100);

/// The first level that supports the garbage collection command.
const MIN_GC_LEVEL: Level = Level(2);

/// Collects garbage periodically until the replica is dropped.
pub(crate) async fn run(inner: Weak<ReplicaCore>) {
    let mut last_look = 0;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let Some(inner) = inner.upgrade() else { return };
        if inner.has_stopped() || inner.eviction_reason().is_some() {
            return;
        }
        let applied = inner.publisher.current().applied_index;
        inner.collect_garbage(last_look).await;
        last_look = applied;
    }
}

impl ReplicaCore {
    /// Drops proposal results up to `results_through`, and the records of secrets that were removed long enough ago.
    /// Does nothing unless this node is the leader.
    pub(crate) async fn collect_garbage(&self, results_through: u64) {
        while self.leader() == Some(self.id) {
            let published = self.publisher.current();
            let can_forget = published.state.level() >= MIN_GC_LEVEL;
            if !can_forget || !published.state.needs_gc(results_through, self.clock.now()) {
                return;
            }
            let command = Command::Forget(Forget { results_through });
            match self.propose_as_system(command, published.applied_index, limits::REQUEST_DEADLINE).await {
                Ok(receipt) if receipt.outcome.is_ok() => tokio::time::sleep(PAUSE).await,
                Ok(_) => return,
                Err(error) => return tracing::debug!(%error, "garbage collection deferred"),
            }
        }
    }
}
