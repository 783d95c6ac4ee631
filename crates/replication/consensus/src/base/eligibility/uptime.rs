//! Records when this process has been running, which its monotonic clock cannot tell.
//!
//! The monotonic clock stands still while a machine is suspended, so the system clock appears to jump ahead. A clock
//! step looks the same. Either one ends a *period*, and so does a pause during which both clocks keep running. Nothing
//! is known about the time between two periods.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use proto::raft::v1 as pb;
use tokio::time::Instant;
use types::Timestamp;

use crate::base::clock::Clock;

/// Smaller jumps are ignored. No recovery fits into such a suspension.
const MIN_JUMP: Duration = Duration::from_secs(2);
/// A running node reads its clocks far more often than this.
const MIN_PAUSE: Duration = Duration::from_secs(5);
/// Beyond this number of finished periods, the shortest one is forgotten.
const MAX_PERIODS: usize = 16;

/// Two readings of the system clock, between which it did not jump.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Period {
    from: Timestamp,
    to: Timestamp,
}

impl Period {
    pub(crate) fn contains(self, moment: Timestamp) -> bool {
        (self.from..=self.to).contains(&moment)
    }

    pub(crate) fn length(self) -> Duration {
        self.to.since(self.from)
    }
}

impl From<Period> for pb::UptimePeriod {
    fn from(Period { from, to }: Period) -> Self {
        Self { from_ms: from.as_millis(), to_ms: to.as_millis() }
    }
}

impl From<pb::UptimePeriod> for Period {
    fn from(period: pb::UptimePeriod) -> Self {
        Self { from: Timestamp::from_millis(period.from_ms), to: Timestamp::from_millis(period.to_ms) }
    }
}

/// This process's periods. Every method compares the clocks first, so no caller can miss a suspension.
pub(crate) struct Uptime {
    clock: Arc<dyn Clock>,
    observed: Mutex<Observed>,
}

struct Observed {
    finished: Vec<Period>,
    current: Period,
    /// When `current.to` was read.
    at: Instant,
    wakeups: u64,
}

impl Uptime {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        let now = clock.system();
        let current = Period { from: now, to: now };
        Self { clock, observed: Mutex::new(Observed { finished: Vec::new(), current, at: Instant::now(), wakeups: 0 }) }
    }

    /// Returns how often the process may have been suspended or paused.
    pub(crate) fn wakeups(&self) -> u64 {
        self.observe().wakeups
    }

    pub(crate) fn current(&self) -> Period {
        self.observe().current
    }

    /// Returns the known periods. The current one is last.
    pub(crate) fn periods(&self) -> Vec<Period> {
        let observed = self.observe();
        observed.finished.iter().copied().chain([observed.current]).collect()
    }

    fn observe(&self) -> MutexGuard<'_, Observed> {
        let mut observed = self.observed.lock();
        let at = Instant::now();
        let now = self.clock.system();
        let elapsed = at.saturating_duration_since(observed.at);
        let expected = observed.current.to.plus(elapsed);
        let has_woken = now.since(expected) >= MIN_JUMP || elapsed >= MIN_PAUSE;
        if has_woken || expected.since(now) >= MIN_JUMP {
            observed.start_period(now);
            observed.wakeups += u64::from(has_woken);
        }
        observed.at = at;
        observed.current.to = now;
        observed
    }
}

impl Observed {
    fn start_period(&mut self, from: Timestamp) {
        self.finished.push(self.current);
        self.current.from = from;
        if self.finished.len() > MAX_PERIODS
            && let Some((shortest, _)) = self.finished.iter().enumerate().min_by_key(|(_, period)| period.length())
        {
            self.finished.remove(shortest);
        }
    }
}
