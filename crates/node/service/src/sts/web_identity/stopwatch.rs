//! Measures the age of what an identity provider has said.

use std::time::{Duration, SystemTime};

use tokio::time::Instant;

/// Reads both clocks, because the monotonic clock stands still while the machine is suspended, and the system clock can
/// be set back. Either would keep a revoked key or token valid for too long.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stopwatch {
    monotonic: Instant,
    system: SystemTime,
}

impl Stopwatch {
    pub(super) fn start() -> Self {
        Self { monotonic: Instant::now(), system: SystemTime::now() }
    }

    pub(super) fn elapsed(self) -> Duration {
        self.monotonic.elapsed().max(self.system.elapsed().unwrap_or_default())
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
