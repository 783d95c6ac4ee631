//! The per-request CPU budget, counted in steps.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::limits;

/// The remaining work budget of a request. One step is roughly a nanosecond of work.
///
/// Code whose cost grows with user-created data charges this budget: filters, searches, sorting and policy evaluation.
/// Counting steps instead of time gives a request the same outcome on every machine.
#[derive(Debug)]
pub struct Steps {
    left: AtomicU64,
    /// The value of `left` at which the current turn (time slice) ends.
    turn_ends_at: AtomicU64,
}

impl Default for Steps {
    fn default() -> Self {
        Self::new(limits::REQUEST_STEPS)
    }
}

impl Steps {
    /// Creates a budget of `steps`, at the start of a turn.
    pub const fn new(steps: u64) -> Self {
        let turn_ends_at = steps.saturating_sub(limits::STEPS_PER_YIELD);
        Self { left: AtomicU64::new(steps), turn_ends_at: AtomicU64::new(turn_ends_at) }
    }

    /// Consumes `steps`, saturating at zero.
    ///
    /// A request runs on a single task, so this need not be an atomic read-modify-write.
    pub fn take(&self, steps: u64) {
        self.left.store(self.left().saturating_sub(steps), Ordering::Relaxed);
    }

    pub fn left(&self) -> u64 {
        self.left.load(Ordering::Relaxed)
    }

    /// Returns whether the request has exhausted its budget.
    pub fn is_exhausted(&self) -> bool {
        self.left() == 0
    }

    /// Returns whether the request has used up its current turn and, if so, starts the next one.
    pub fn end_turn(&self) -> bool {
        let left = self.left();
        let is_over = left <= self.turn_ends_at.load(Ordering::Relaxed);
        if is_over {
            self.turn_ends_at.store(left.saturating_sub(limits::STEPS_PER_YIELD), Ordering::Relaxed);
        }
        is_over
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn turns_end_by_step_count_or_exhaustion() {
        let steps = Steps::new(2 * limits::STEPS_PER_YIELD + 1);
        steps.take(limits::STEPS_PER_YIELD - 1);
        assert!(!steps.end_turn());
        steps.take(1);
        assert!(steps.end_turn());
        assert!(!steps.end_turn());
        steps.take(limits::STEPS_PER_YIELD);
        assert!(steps.end_turn() && !steps.is_exhausted());
        steps.take(u64::MAX);
        assert!(steps.is_exhausted());
        assert!(steps.end_turn() && steps.end_turn());
    }
}
