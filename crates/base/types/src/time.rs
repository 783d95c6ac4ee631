//! Timestamps in the replicated log: milliseconds since the Unix epoch.

use std::time::Duration;

/// Milliseconds since 1970-01-01T00:00:00Z, as assigned by the leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(u64);

const MS_PER_DAY: u64 = 86_400_000;

impl Timestamp {
    /// The Unix epoch, which precedes every assigned timestamp.
    pub const ZERO: Self = Self(0);

    pub const fn from_millis(ms: u64) -> Self {
        Self(ms)
    }

    pub const fn as_millis(self) -> u64 {
        self.0
    }

    /// Adds `days`, saturating on overflow.
    pub const fn plus_days(self, days: u32) -> Self {
        Self(self.0.saturating_add(days as u64 * MS_PER_DAY))
    }

    /// Adds `duration`, truncated to milliseconds and saturating on overflow.
    pub fn plus(self, duration: Duration) -> Self {
        let ms = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        Self(self.0.saturating_add(ms))
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later.
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }

    /// Returns the distance to `other` in either direction.
    pub const fn abs_diff(self, other: Self) -> Duration {
        Duration::from_millis(self.0.abs_diff(other.0))
    }

    /// Returns the next representable timestamp.
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// Truncates to 00:00:00 UTC, the resolution of `LastAccessedDate`.
    pub const fn start_of_day(self) -> Self {
        Self(self.0 - self.0 % MS_PER_DAY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn day_starts_at_midnight_utc() {
        let noon = Timestamp::from_millis(1_727_176_691_830);
        assert_eq!(noon.start_of_day().as_millis(), 1_727_136_000_000);
        assert_eq!(noon.start_of_day().start_of_day(), noon.start_of_day());
    }

    #[test]
    fn arithmetic_saturates() {
        let end = Timestamp::from_millis(u64::MAX);
        assert_eq!(end.plus_days(1), end);
        assert_eq!(end.next(), end);
        assert_eq!(Timestamp::ZERO.since(end), Duration::ZERO);
    }
}
