//! The work that one request may be, counted in steps.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::limits;

/// The steps that a request has left. A step is the work of about a nanosecond.
///
/// Code whose work grows with the things that callers have made takes its steps from here: filters, searches, sorting
/// and policies. Steps are counted instead of time, so that the same request ends in the same way on every machine.
#[derive(Debug)]
pub struct Steps {
    left: AtomicU64,
    /// The steps that are left when the current turn is over.
    turn_ends_at: AtomicU64,
}

impl Default for Steps {
    /// The steps of one request.
    fn default() -> Self {
        Self::new(limits::REQUEST_STEPS)
    }
}

impl Steps {
    /// A budget of so many steps, at the beginning of a turn.
    pub const fn new(steps: u64) -> Self {
        let turn_ends_at = steps.saturating_sub(limits::STEPS_PER_TURN);
        Self { left: AtomicU64::new(steps), turn_ends_at: AtomicU64::new(turn_ends_at) }
    }

    /// Takes steps, or all that are left.
    ///
    /// One task works on a request, so two that take at once need not be told apart.
    pub fn take(&self, steps: u64) {
        self.left.store(self.left().saturating_sub(steps), Ordering::Relaxed);
    }

    /// The steps that are left.
    pub fn left(&self) -> u64 {
        self.left.load(Ordering::Relaxed)
    }

    /// Returns whether no steps are left: the request is more work than one request may be.
    pub fn are_spent(&self) -> bool {
        self.left() == 0
    }

    /// Returns whether the request has worked for a whole turn. If it has, the next turn begins.
    pub fn end_turn(&self) -> bool {
        let left = self.left();
        let is_over = left <= self.turn_ends_at.load(Ordering::Relaxed);
        if is_over {
            self.turn_ends_at.store(left.saturating_sub(limits::STEPS_PER_TURN), Ordering::Relaxed);
        }
        is_over
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_turn_ends_by_steps_and_a_spent_budget_ends_every_turn() {
        let steps = Steps::new(2 * limits::STEPS_PER_TURN + 1);
        steps.take(limits::STEPS_PER_TURN - 1);
        assert!(!steps.end_turn());
        steps.take(1);
        assert!(steps.end_turn());
        assert!(!steps.end_turn());
        steps.take(limits::STEPS_PER_TURN);
        assert!(steps.end_turn() && !steps.are_spent());
        steps.take(u64::MAX);
        assert!(steps.are_spent());
        assert!(steps.end_turn() && steps.end_turn());
    }
}
