//! The wall clocks of this process.

use std::sync::LazyLock;
use std::time::{SystemTime, UNIX_EPOCH};

use consensus::{Clock, ClockGuard};
use types::Timestamp;

static GUARD: LazyLock<ClockGuard> = LazyLock::new(|| ClockGuard::new(|| SystemClock.now()));

/// The clock of a running node, which is guarded against jumps of the system clock.
#[derive(Debug)]
pub(crate) struct NodeClock;

impl NodeClock {
    /// See [`ClockGuard::ignored_jump_ms`].
    pub(crate) fn ignored_jump_ms() -> i64 {
        GUARD.ignored_jump_ms()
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
