//! Rate limiting for rotations: five starts per second by default, and more once a backlog has lasted half an hour.
//!
//! One rotation costs as much as a few hundred reads, and client requests have priority.

use std::time::Duration;

use tokio::time::Instant;

/// Limits the rate at which rotations start. Each rotation makes about seven proposals, and rotations that start
/// together would make all their proposals at the same time, so starts are staggered.
#[derive(Debug)]
pub(super) struct StartRateLimiter {
    /// Base interval between starts.
    usual: Duration,
    /// When the next rotation would start at an even rate.
    next: Instant,
    /// Time of the last check for due rotations.
    looked: Instant,
    /// Time spent with a backlog, reduced by any later time spent without one.
    behind: Duration,
}

impl StartRateLimiter {
    /// A backlog that lasts this long halves the interval, a backlog that lasts twice as long cuts it to a third, and
    /// so on. If 100,000 rotations are due at once at five per second, the last starts after just over two hours.
    const SPEEDUP_INTERVAL: Duration = Duration::from_mins(30);
    /// Maximum speedup factor.
    const MAX_SPEEDUP: u32 = 10;
    /// Number of rotations that may start together after an idle period.
    const BURST: u32 = 2;

    pub(super) fn new(per_second: u32) -> Self {
        let usual = Duration::from_secs(1) / per_second.max(1);
        Self { usual, next: Instant::now(), looked: Instant::now(), behind: Duration::ZERO }
    }

    pub(super) fn set_rate(&mut self, per_second: u32) {
        self.usual = Duration::from_secs(1) / per_second.max(1);
    }

    pub(super) fn interval(&self) -> Duration {
        let times = 1 + self.behind.as_secs() / Self::SPEEDUP_INTERVAL.as_secs();
        self.usual / u32::try_from(times).unwrap_or(Self::MAX_SPEEDUP)
    }

    /// Returns the number of rotations that may start now.
    pub(super) fn available_starts(&self) -> usize {
        let interval = self.interval();
        let ahead = (Instant::now() + interval * Self::BURST).saturating_duration_since(self.next);
        let capacity = ahead.as_nanos() / interval.as_nanos().max(1);
        usize::try_from(capacity).unwrap_or(usize::MAX).min(Self::BURST as usize)
    }

    /// Records how many rotations started, and whether the rate limit held others back.
    pub(super) fn record_starts(&mut self, count: usize, is_behind: bool) {
        let now = Instant::now();
        let passed = now.duration_since(std::mem::replace(&mut self.looked, now));
        self.behind = match is_behind {
            true => (self.behind + passed).min(Self::SPEEDUP_INTERVAL * (Self::MAX_SPEEDUP - 1)),
            false => self.behind.saturating_sub(passed),
        };
        let interval = self.interval();
        let count = u32::try_from(count).unwrap_or(Self::BURST);
        // Resumed rotations may exceed the allowance, but must not delay others any further.
        self.next = (self.next.max(now) + interval * count).min(now + interval * Self::BURST);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Starts `due` rotations and returns how long that took.
    async fn begins(pace: &mut StartRateLimiter, mut due: usize) -> Duration {
        let started = Instant::now();
        while due > 0 {
            let count = pace.available_starts().min(due);
            due -= count;
            pace.record_starts(count, due > 0);
            tokio::time::sleep(pace.interval()).await;
        }
        started.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn starts_are_staggered_and_backlog_accelerates() {
        let mut pace = StartRateLimiter::new(5);
        assert_eq!(pace.available_starts(), 2);
        assert_eq!(begins(&mut pace, 1_000).await.as_secs(), 199);
        let took = begins(&mut pace, 100_000).await;
        assert!((110..140).contains(&(took.as_secs() / 60)), "{took:?}");
        // A night without a backlog resets the speedup.
        tokio::time::sleep(Duration::from_hours(6)).await;
        pace.record_starts(0, false);
        assert_eq!(pace.interval(), pace.usual);

        // Interrupted rotations resume immediately, and do not delay other rotations any longer than new ones would.
        (0..10).for_each(|_| pace.record_starts(64, false));
        tokio::time::sleep(pace.usual).await;
        assert_eq!(pace.available_starts(), 1);
    }
}
