//! Delays between the attempts of one request.

use std::time::Duration;

use types::backoff::{Backoff, jitter};

/// The average delay before each retry. Jitter adds or removes up to half of it.
const BACKOFF: Backoff = Backoff { initial: Duration::from_millis(100), max: Duration::from_secs(5) };

/// How long one request waits in total for a rate limit.
pub(crate) const THROTTLE_TIMEOUT: Duration = Duration::from_mins(5);

/// Exponential backoff with jitter and a limit on the total delay.
pub(crate) struct Retry {
    delay: Duration,
    remaining: Duration,
}

impl Retry {
    pub(crate) const fn new(timeout: Duration) -> Self {
        Self { delay: BACKOFF.initial, remaining: timeout }
    }

    /// Waits for at least `minimum`. Returns false without waiting if that would exceed the timeout.
    pub(crate) async fn wait(&mut self, minimum: Duration) -> bool {
        let jittered = jitter(self.delay / 2..=self.delay * 3 / 2, fastrand::u32(..));
        let delay = minimum.saturating_add(jittered);
        let Some(remaining) = self.remaining.checked_sub(delay) else { return false };
        self.remaining = remaining;
        self.delay = BACKOFF.after(self.delay);
        tokio::time::sleep(delay).await;
        true
    }
}
