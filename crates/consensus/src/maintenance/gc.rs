//! The end of what the state remembers for a while, proposed by the leader: see [`state::Forget`].
//!
//! A result is needed for as long as its proposer may try again. A node measures that time itself: results that were
//! there at its last look are old enough at the next one, whatever any clock says.

use std::sync::Weak;
use std::time::Duration;

use state::{Command, Forget, Level};
use types::limits;

use crate::replica::Inner;

/// Pause between two looks; longer than any proposer tries.
const LOOK_EVERY: Duration = Duration::from_mins(1);
const _: () = assert!(LOOK_EVERY.as_secs() > limits::REQUEST_DEADLINE.as_secs());
/// Pause between two commands while there is more.
const PAUSE: Duration = Duration::from_millis(100);

/// Level from which on the command exists.
const FORGETFUL: Level = Level(2);

/// Looks until the replica is gone.
pub(crate) async fn run(inner: Weak<Inner>) {
    let mut last_look = 0;
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let Some(inner) = inner.upgrade() else { return };
        if inner.has_stopped() || inner.expelled().is_some() {
            return;
        }
        let applied = inner.publisher.current().applied_index;
        inner.forget(last_look).await;
        last_look = applied;
    }
}

impl Inner {
    /// Has the results up to a log index forgotten, and secrets that are gone for too long. Nothing happens on a node
    /// that does not lead.
    pub(crate) async fn forget(&self, results_through: u64) {
        while self.leader() == Some(self.id) {
            let published = self.publisher.current();
            let can_forget = published.state.level() >= FORGETFUL;
            if !can_forget || !published.state.has_to_forget(results_through, self.clock.now()) {
                return;
            }
            let command = Command::Forget(Forget { results_through });
            match self.propose_own(command, published.applied_index, limits::REQUEST_DEADLINE).await {
                Ok(receipt) if receipt.outcome.is_ok() => tokio::time::sleep(PAUSE).await,
                Ok(_) => return,
                Err(error) => return tracing::debug!(%error, "what was remembered for long enough stays for now"),
            }
        }
    }
}
