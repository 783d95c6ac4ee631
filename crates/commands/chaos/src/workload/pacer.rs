//! The rate limit that all requests of a run share.

use std::num::NonZeroU32;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

/// The number of requests that are released together. Evenly spaced requests would rarely overlap.
const BURST: u32 = 4;

#[derive(Debug)]
pub(super) struct Pacer(Mutex<Schedule>);

#[derive(Debug)]
struct Schedule {
    /// The average time between two requests.
    interval: Duration,
    /// The release time of the burst that is being filled.
    release: Instant,
    /// The number of requests in that burst.
    taken: u32,
}

impl Pacer {
    pub(super) fn new(per_second: NonZeroU32) -> Self {
        let interval = Duration::from_secs(1) / per_second.get();
        Self(Mutex::new(Schedule { interval, release: Instant::now(), taken: 0 }))
    }

    /// Waits until `count` requests may be sent.
    pub(super) async fn acquire(&self, count: u32) {
        let release = self.0.lock().reserve(count, Instant::now());
        sleep_until(release).await;
    }

    /// Forgets the reservations of clients that have stopped waiting.
    pub(super) fn reset(&self) {
        self.0.lock().release = Instant::now();
    }

    pub(super) fn remove_limit(&self) {
        self.0.lock().interval = Duration::ZERO;
    }
}

impl Schedule {
    fn reserve(&mut self, count: u32, now: Instant) -> Instant {
        if self.taken >= BURST {
            // Idle time earns no credit, so an outage is not followed by a spike.
            self.release = now.max(self.release + self.interval * self.taken);
            self.taken = 0;
        }
        self.taken += count;
        self.release
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_holds_even_after_idle_time() {
        let start = Instant::now();
        let mut schedule = Schedule { interval: Duration::from_millis(10), release: start, taken: 0 };
        for now in [start, start + Duration::from_secs(60)] {
            let releases: Vec<Instant> = (0..400).map(|_| schedule.reserve(1, now)).collect();
            assert_eq!(releases.iter().filter(|release| **release < now + Duration::from_secs(1)).count(), 100);
        }
    }
}
