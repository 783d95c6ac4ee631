//! Wall clocks that follow virtual time.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use tokio::time::Instant;
use types::Timestamp;

use crate::{Clock, ClockGuard};

thread_local! {
    static SKIPPED: Cell<Duration> = Cell::default();
}

/// Advances the correct time, but no monotonic clock. That is how a suspension looks to the processes that outlive it.
pub(super) fn skip(duration: Duration) {
    SKIPPED.set(SKIPPED.get() + duration);
}

/// Returns the correct time.
pub(super) fn now() -> Timestamp {
    thread_local! {
        static START: (Timestamp, Instant) = (Timestamp::ZERO.plus(UNIX_EPOCH.elapsed().unwrap()), Instant::now());
    }
    START.with(|(date, instant)| date.plus(instant.elapsed() + SKIPPED.get()))
}

/// A machine's system clock.
#[derive(Default)]
pub(super) struct TestClock {
    ahead_ms: AtomicI64,
}

impl TestClock {
    pub(super) fn set_ahead_ms(&self, ahead_ms: i64) {
        self.ahead_ms.store(ahead_ms, Ordering::Relaxed);
    }

    /// Returns this clock as a server uses it.
    pub(super) fn guarded(self: Arc<Self>) -> Arc<dyn Clock> {
        Arc::new(Guarded(ClockGuard::new(move || self.now())))
    }
}

impl Clock for TestClock {
    fn now(&self) -> Timestamp {
        Timestamp::from_millis(now().as_millis().saturating_add_signed(self.ahead_ms.load(Ordering::Relaxed)))
    }
}

struct Guarded(ClockGuard);

impl Clock for Guarded {
    fn now(&self) -> Timestamp {
        self.0.now()
    }

    fn guard(&self) -> Option<&ClockGuard> {
        Some(&self.0)
    }
}
