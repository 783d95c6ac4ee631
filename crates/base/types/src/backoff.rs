//! Delays between retries. Callers decide what to retry and how often, and supply the random numbers.

use std::ops::RangeInclusive;
use std::time::Duration;

/// A delay that doubles up to a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// The first delay.
    pub initial: Duration,
    /// The longest delay.
    pub max: Duration,
}

impl Backoff {
    /// Returns the initial delay, doubled `doublings` times. Returns the limit if that is shorter, or if the
    /// calculation overflows.
    pub fn delay(self, doublings: u32) -> Duration {
        let delay = 2_u32.checked_pow(doublings).and_then(|factor| self.initial.checked_mul(factor));
        delay.map_or(self.max, |delay| delay.min(self.max))
    }

    /// Returns the delay that follows `previous`, for callers that do not count their attempts.
    pub fn after(self, previous: Duration) -> Duration {
        Self { initial: previous, ..self }.delay(1)
    }
}

/// Maps a uniformly distributed `random` number to a delay in `range`.
pub fn jitter(range: RangeInclusive<Duration>, random: u32) -> Duration {
    let (shortest, longest) = range.into_inner();
    let nanos = longest.saturating_sub(shortest).as_nanos() * u128::from(random) / u128::from(u32::MAX);
    u64::try_from(nanos).map_or(longest, |nanos| shortest + Duration::from_nanos(nanos))
}

/// Varies an interval by up to 20% in either direction, so that clients that started together drift apart.
pub fn spread(interval: Duration, random: u32) -> Duration {
    jitter(interval - interval / 5..=interval.saturating_add(interval / 5), random)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const BACKOFF: Backoff = Backoff { initial: Duration::from_millis(100), max: SECOND };

    #[test]
    fn delay_doubles_up_to_the_limit() {
        let delays = [0, 1, 2, 3, 4, 5].map(|doublings| BACKOFF.delay(doublings));
        assert_eq!(delays, [100, 200, 400, 800, 1_000, 1_000].map(Duration::from_millis));
        for pair in delays.windows(2) {
            assert_eq!(BACKOFF.after(pair[0]), pair[1]);
        }
    }

    #[test]
    fn overflow_yields_the_limit() {
        assert_eq!([31, 32, 64, u32::MAX].map(|doublings| BACKOFF.delay(doublings)), [SECOND; 4]);
        assert_eq!(BACKOFF.after(Duration::MAX), SECOND);
    }

    #[test]
    fn jitter_covers_the_range() {
        let delays = [0, u32::MAX / 5, u32::MAX].map(|random| jitter(SECOND..=2 * SECOND, random));
        assert_eq!(delays, [1_000, 1_200, 2_000].map(Duration::from_millis));
        assert_eq!(jitter(SECOND..=SECOND, u32::MAX), SECOND);
        assert_eq!([0, u32::MAX].map(|random| spread(SECOND, random)), [800, 1_200].map(Duration::from_millis));
    }

    #[test]
    fn jitter_does_not_overflow() {
        assert_eq!(jitter(Duration::ZERO..=Duration::MAX, u32::MAX), Duration::MAX);
        assert_eq!(jitter(Duration::MAX - SECOND..=Duration::MAX, u32::MAX), Duration::MAX);
    }
}
