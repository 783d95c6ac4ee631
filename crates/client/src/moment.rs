//! The age of a cached value. This module is shared with the agent, and is not part of the stable API.

use std::time::{Duration, SystemTime};

use tokio::time::Instant;

/// A time on both clocks.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    /// Stops while the machine is suspended.
    pub monotonic: Instant,
    /// Can be set back.
    pub wall: SystemTime,
}

impl Moment {
    /// Pairs `now` with the current wall time.
    pub fn new(now: Instant) -> Self {
        Self { monotonic: now, wall: SystemTime::now() }
    }

    /// Returns the greater of the two clocks' elapsed times.
    pub fn age(self, now: Instant) -> Duration {
        now.duration_since(self.monotonic).max(self.wall.elapsed().unwrap_or_default())
    }

    pub(crate) fn now() -> Self {
        Self::new(Instant::now())
    }

    pub(crate) fn elapsed(self) -> Duration {
        self.age(Instant::now())
    }
}
