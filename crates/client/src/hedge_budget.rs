//! Limits how many slow calls are sent to a second node. The Go and Python libraries have the same rules.
//!
//! A hedge helps if one node is slow, and only adds load if all of them are. Only prompt responses refill the budget, so
//! any number of calls can leave a paused node, while a stall or an overload gets no more than a full budget of hedges.

use std::time::Duration;

use tokio::sync::Semaphore;

/// How long an attempt may stay unanswered before its call is hedged. A faster response is prompt.
pub(crate) const HEDGE_DELAY: Duration = Duration::from_secs(2);
pub(crate) const MAX_HEDGES: usize = 5;

/// The budget that all calls of a client share.
pub(crate) struct HedgeBudget(Semaphore);

impl Default for HedgeBudget {
    fn default() -> Self {
        Self(Semaphore::new(MAX_HEDGES))
    }
}

impl HedgeBudget {
    /// Waits until the budget allows a hedge, and spends it.
    pub(crate) async fn spend(&self) {
        // The semaphore is never closed.
        if let Ok(permit) = self.0.acquire().await {
            permit.forget();
        }
    }

    /// Records a successful attempt.
    pub(crate) fn record_success(&self, latency: Duration) {
        // Concurrent calls may each add the last token, which is harmless.
        if latency < HEDGE_DELAY && self.0.available_permits() < MAX_HEDGES {
            self.0.add_permits(1);
        }
    }
}
