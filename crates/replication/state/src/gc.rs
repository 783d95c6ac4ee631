//! Garbage collection of proposal results and of the tombstones of deleted secrets.
//!
//! New entries normally evict old ones. An idle cluster creates almost no new entries, and would keep the last ones in
//! memory and on disk for a long time. The leader therefore proposes [`Forget`] as long as there is garbage to collect.

use types::{Timestamp, limits};

use crate::outcome::Applied;
use crate::state::State;

/// The number of old results that are tolerated without collecting them, since the command stores a result of its own.
const GC_RESULT_THRESHOLD: usize = 16;

/// Removes one batch of old proposal results and expired tombstones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Forget {
    /// The log index of the last result that is no longer needed. See [`crate::Proposals`] for how later retries are
    /// handled.
    pub results_through: u64,
}

impl State {
    /// Returns `true` if there is enough garbage at `now` to justify a [`Forget`] command.
    pub fn needs_gc(&self, results_through: u64, now: Timestamp) -> bool {
        self.proposals.has_more_than(GC_RESULT_THRESHOLD, results_through) || self.changes.is_oldest_expired(now)
    }

    pub(crate) fn collect_garbage(&mut self, command: &Forget) -> Applied {
        for _ in 0..limits::GC_ENTRIES_PER_COMMAND {
            if self.proposals.oldest().is_some_and(|index| index <= command.results_through) {
                self.proposals.evict_oldest();
            } else if self.changes.is_oldest_expired(self.time) {
                self.changes.evict_oldest();
            } else {
                break;
            }
        }
        Applied::Purged
    }
}
