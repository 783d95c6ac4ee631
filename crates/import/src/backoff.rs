//! Delays between the attempts of one request.

use std::time::Duration;

const FIRST_DELAY: Duration = Duration::from_millis(100);
const MAX_DELAY: Duration = Duration::from_secs(5);

/// How long one request waits in total for a rate limit.
pub(crate) const THROTTLE_TIMEOUT: Duration = Duration::from_mins(5);

/// Exponential backoff with jitter and a limit on the total delay.
pub(crate) struct Backoff {
    delay: Duration,
    remaining: Duration,
}

impl Backoff {
    pub(crate) const fn new(timeout: Duration) -> Self {
        Self { delay: FIRST_DELAY, remaining: timeout }
    }

    /// Waits for at least `minimum`. Returns false without waiting if that would exceed the timeout.
    pub(crate) async fn wait(&mut self, minimum: Duration) -> bool {
        let delay = minimum.saturating_add(self.delay.mul_f64(0.5 + fastrand::f64()));
        let Some(remaining) = self.remaining.checked_sub(delay) else { return false };
        (self.delay, self.remaining) = ((self.delay * 2).min(MAX_DELAY), remaining);
        tokio::time::sleep(delay).await;
        true
    }
}
