//! The pause before a write is planned again after a conflict.
//!
//! Of several writes that were planned on the same state and conflict with each other, only the first is applied. If
//! the others retried at once, they would collide again, and N writes would take N rounds and N²/2 log entries. Random
//! pauses spread them out. The pauses are measured in attempts, so they suit both fast and slow clusters.

use std::time::{Duration, Instant};

use types::limits;

/// Paces the attempts of one write.
#[derive(Debug, Default)]
pub(crate) struct Backoff {
    failed_attempts: u32,
}

impl Backoff {
    /// Pauses after a failed attempt that took `attempt`. Returns `false` immediately if another attempt would probably
    /// miss the deadline, which would leave the caller with an unknown outcome.
    pub(crate) async fn pause(&mut self, attempt: Duration, deadline: Instant) -> bool {
        let pause = self.next_pause(attempt, u16::from_le_bytes(key_service::random()));
        if pause.is_zero() {
            return true;
        }
        if Instant::now() + pause + attempt >= deadline {
            return false;
        }
        tokio::time::sleep(pause).await;
        true
    }

    /// The first pause is zero, because most conflicts only mean that this node's state was stale.
    fn next_pause(&mut self, attempt: Duration, random: u16) -> Duration {
        let longest = attempt.saturating_mul(self.failed_attempts).min(limits::CONFLICT_PAUSE);
        self.failed_attempts += 1;
        longest * u32::from(random) / u32::from(u16::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ATTEMPT: Duration = Duration::from_millis(10);

    #[test]
    fn pauses_grow_up_to_the_limit() {
        let mut backoff = Backoff::default();
        let pauses: Vec<_> = (0..100).map(|_| backoff.next_pause(ATTEMPT, u16::MAX)).collect();
        assert_eq!(pauses[..3], [Duration::ZERO, ATTEMPT, 2 * ATTEMPT]);
        assert_eq!(pauses[99], limits::CONFLICT_PAUSE);
        assert_eq!(backoff.next_pause(ATTEMPT, 0), Duration::ZERO);
    }
}
