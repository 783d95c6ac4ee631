//! Counters for a progress display.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Counts the secrets that one phase has processed. Clones share their counters.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    done: Arc<AtomicU64>,
    total: Arc<AtomicU64>,
}

impl Progress {
    /// Returns the number of processed secrets, and the total if it is known.
    pub fn position(&self) -> (u64, Option<u64>) {
        (self.done.load(Ordering::Relaxed), Some(self.total.load(Ordering::Relaxed)).filter(|total| *total > 0))
    }

    /// Restarts the count, once the total is known.
    pub(crate) fn start(&self, total: usize) {
        self.done.store(0, Ordering::Relaxed);
        self.total.store(total as u64, Ordering::Relaxed);
    }

    pub(crate) fn advance(&self, count: usize) {
        self.done.fetch_add(count as u64, Ordering::Relaxed);
    }
}
