//! The end of what the state remembers for a while: results of proposals, and secrets that are gone.
//!
//! New ones push old ones out. A cluster that has become idle has hardly any: it would keep the last ones for long, in
//! its memory and on its disks. So the leader proposes [`Forget`] while there is something to forget.

use types::{Timestamp, limits};

use crate::outcome::Applied;
use crate::state::State;

/// Results that are not worth a command, which leaves a result too.
const FEW_RESULTS: usize = 16;

/// The end of the oldest results and of secrets that are gone for too long, as many as one command ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Forget {
    /// Log index of the last result that is not needed any more. See [`crate::Proposals`] for a retry that comes later.
    pub results_through: u64,
}

impl State {
    /// Returns whether [`Forget`] is worth a command at a time.
    pub fn has_to_forget(&self, results_through: u64, now: Timestamp) -> bool {
        self.proposals.has_more_than(FEW_RESULTS, results_through) || self.changes.is_oldest_outdated(now)
    }

    pub(crate) fn forget(&mut self, command: &Forget) -> Applied {
        for _ in 0..limits::FORGOTTEN_PER_COMMAND {
            if self.proposals.oldest().is_some_and(|index| index <= command.results_through) {
                self.proposals.forget_oldest();
            } else if self.changes.is_oldest_outdated(self.time) {
                self.changes.forget_oldest();
            } else {
                break;
            }
        }
        Applied::Purged
    }
}
