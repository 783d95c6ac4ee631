//! Measures the age of what an identity provider has said.

use std::time::{Duration, SystemTime};

use tokio::time::Instant;

/// Reads both clocks, because the monotonic clock stands still while the machine is suspended, and the system clock can
/// be set back. Either would keep a revoked key or token valid for too long.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stopwatch {
    monotonic: Instant,
    system: SystemTime,
    /// The time that had passed when `monotonic` was read.
    head_start: Duration,
}

impl Stopwatch {
    pub(super) fn start() -> Self {
        Self { monotonic: Instant::now(), system: SystemTime::now(), head_start: Duration::ZERO }
    }

    /// Continues a measurement of an earlier process. Returns `None` if the clock has been set back to before
    /// `started`, because the age is then unknown.
    pub(super) fn resume(started: SystemTime) -> Option<Self> {
        Some(Self { monotonic: Instant::now(), system: started, head_start: started.elapsed().ok()? })
    }

    /// Returns whether this measurement started, or was resumed, after `other`.
    pub(super) fn is_after(self, other: Self) -> bool {
        self.monotonic > other.monotonic
    }

    pub(super) fn elapsed(self) -> Duration {
        (self.head_start + self.monotonic.elapsed()).max(self.system.elapsed().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn time_passes_on_either_clock() {
        let started = Stopwatch::start();
        let hour = Duration::from_hours(1);
        let suspended = Stopwatch { system: started.system - hour, ..started };
        assert!(suspended.elapsed() >= hour && started.elapsed() < hour);
        let set_back = Stopwatch { system: started.system + 2 * hour, ..started };
        tokio::time::advance(hour).await;
        assert_eq!(set_back.elapsed(), hour);
    }
}
