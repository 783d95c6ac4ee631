//! The wall clocks of this process.

use std::sync::LazyLock;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use consensus::{Clock, ClockGuard};
use tokio::time::{Instant, sleep};
use types::{Timestamp, limits};

const JUMP_CHECK_INTERVAL: Duration = Duration::from_secs(1);

static GUARD: LazyLock<ClockGuard> = LazyLock::new(|| ClockGuard::new(|| SystemClock.now()));

/// The clock of a running node, which is guarded against jumps of the system clock.
#[derive(Debug)]
pub(crate) struct NodeClock;

impl NodeClock {
    /// See [`ClockGuard::ignored_jump_ms`].
    pub(crate) fn ignored_jump_ms() -> i64 {
        GUARD.ignored_jump_ms()
    }

    /// Sleeps for `pause`, or until the time jumps.
    pub(crate) async fn sleep_until_jump(pause: Duration) {
        let began = Instant::now();
        let date = Self.now();
        while let Some(left) = pause.checked_sub(began.elapsed()).filter(|left| !left.is_zero())
            && Self.now().abs_diff(date.plus(began.elapsed())) <= limits::PURGE_CLOCK_SKEW
        {
            sleep(left.min(JUMP_CHECK_INTERVAL)).await;
        }
    }
}

impl Clock for NodeClock {
    fn now(&self) -> Timestamp {
        GUARD.now()
    }

    fn guard(&self) -> Option<&ClockGuard> {
        Some(&*GUARD)
    }
}

/// The unguarded system clock, for commands that run without a cluster.
#[derive(Debug)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn now(&self) -> Timestamp {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Timestamp::from_millis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
    }
}
