//! Garbage collection of records that the state retains only temporarily. The leader proposes each collection. See
//! [`state::Forget`].
//!
//! A proposal's result is needed for as long as its proposer may retry. Each node measures that time locally: a result
//! that existed at the previous poll is old enough to drop at the next poll, regardless of any wall clock.

use std::time::Duration;

use state::{Command, Forget};
use tasks::Ticker;
use types::limits;

use crate::protocol::maintenance::Cleanup;

/// Interval between polls. Must be longer than a proposer keeps retrying.
const POLL_INTERVAL: Duration = Duration::from_mins(1);
const _: () = assert!(POLL_INTERVAL.as_secs() > limits::REQUEST_DEADLINE.as_secs());
/// Delay between commands while more remains to be collected.
const PAUSE: Duration = Duration::from_millis(100);

/// Collects garbage periodically until the replica is dropped.
pub(crate) async fn run(ticker: Ticker<Cleanup>) {
    let mut last_look = 0;
    while let Some(cleanup) = ticker.after(POLL_INTERVAL).await {
        let applied = cleanup.publisher.current().applied_index;
        cleanup.collect_garbage(last_look).await;
        last_look = applied;
    }
}

impl Cleanup {
    /// Drops proposal results up to `results_through`, and the records of secrets that were removed long enough ago.
    /// Does nothing unless this node is the leader.
    pub(crate) async fn collect_garbage(&self, results_through: u64) {
        while self.view.leader() == Some(self.id) {
            let published = self.publisher.current();
            if !published.state.needs_gc(results_through, self.clock.settled()) {
                return;
            }
            let command = Command::Forget(Forget { results_through });
            match self.writes.propose_as_system(command, published.applied_index, limits::REQUEST_DEADLINE).await {
                Ok(receipt) if receipt.outcome.is_ok() => tokio::time::sleep(PAUSE).await,
                Ok(_) => return,
                Err(error) => return tracing::debug!(%error, "garbage collection deferred"),
            }
        }
    }
}
