//! Estimates the archive size that the retention period needs.
//!
//! The rate comes from the times in the records, so it survives a restart, and copying old records does not raise it.

use types::Timestamp;

use crate::RetentionLimits;

const DAY_SECONDS: u64 = 86_400;
/// The rate is measured over a week, so that weekends do not change the result.
const WINDOW_DAYS: usize = 7;
/// The shortest period from which a rate is extrapolated.
const MIN_WINDOW_SECONDS: u64 = 3_600;

/// The sizes of the archived records, by age.
pub(crate) struct Growth {
    now: Timestamp,
    /// Bytes by age in whole days.
    daily: [u64; WINDOW_DAYS],
    /// The age of the oldest block, in seconds.
    age: u64,
}

impl Growth {
    pub(crate) const fn until(now: Timestamp) -> Self {
        Self { now, daily: [0; WINDOW_DAYS], age: 0 }
    }

    pub(crate) fn add(&mut self, time: Timestamp, bytes: u64) {
        let age = self.now.since(time).as_secs();
        self.age = self.age.max(age);
        if let Some(day) = self.daily.get_mut(whole_days(age)) {
            *day += bytes;
        }
    }

    /// Returns the size that a trail of `stored` bytes will reach, or `None` if it is too early to tell.
    pub(crate) fn needed_bytes(&self, stored: u64, limits: RetentionLimits) -> Option<u64> {
        // Once the trail is half full, even a burst can lead to evictions.
        let per_day = if stored > limits.archive_bytes / 2 { self.average_rate() } else { self.sustained_rate()? };
        let days = u64::from(limits.days);
        let days_until_expiry = days.saturating_sub(self.age.div_ceil(DAY_SECONDS));
        let before_expiry = stored.saturating_add(per_day.saturating_mul(days_until_expiry));
        Some(before_expiry.max(per_day.saturating_mul(days)))
    }

    fn average_rate(&self) -> u64 {
        let window = self.age.clamp(MIN_WINDOW_SECONDS, WINDOW_DAYS as u64 * DAY_SECONDS);
        self.daily.iter().sum::<u64>().saturating_mul(DAY_SECONDS) / window
    }

    /// Returns the average of the complete days, without the busiest one.
    fn sustained_rate(&self) -> Option<u64> {
        let days = &self.daily[..whole_days(self.age).min(WINDOW_DAYS)];
        let busiest = days.iter().max()?;
        (days.iter().sum::<u64>() - busiest).checked_div(days.len() as u64 - 1)
    }
}

fn whole_days(seconds: u64) -> usize {
    usize::try_from(seconds / DAY_SECONDS).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    /// Returns the forecast for a limit of 10,000 bytes. Each period is a range of ages in hours, and the bytes per hour.
    fn needed(periods: &[(Range<u64>, u64)]) -> Option<u64> {
        let hours_ago = |hours: u64| Timestamp::from_millis((10_000 - hours) * 3_600_000);
        let mut growth = Growth::until(hours_ago(0));
        let mut stored = 0;
        for (ages, bytes) in periods {
            for age in ages.clone() {
                growth.add(hours_ago(age), *bytes);
                stored += bytes;
            }
        }
        growth.needed_bytes(stored, RetentionLimits { days: 90, archive_bytes: 10_000 })
    }

    #[test]
    fn steady_rate_is_extrapolated_after_two_days() {
        assert_eq!(needed(&[]), None);
        assert_eq!(needed(&[(0..47, 20)]), None);
        assert_eq!(needed(&[(0..50, 20)]), Some(20 * 24 * 90));
        assert_eq!(needed(&[(0..24 * 90, 4)]), Some(4 * 24 * 90));
    }

    #[test]
    fn burst_counts_only_once_the_trail_is_half_full() {
        assert_eq!(needed(&[(0..1, 4_000)]), None);
        assert!(needed(&[(0..60, 1), (5..6, 4_000)]).unwrap() < 10_000);
        assert!(needed(&[(0..2, 3_000)]).unwrap() > 10_000);
        assert!(needed(&[(0..300, 2), (250..251, 8_000)]).unwrap() > 10_000);
    }

    #[test]
    fn copying_old_records_is_not_growth() {
        for copied_until in (0..90).map(|day| day * 24) {
            assert!(needed(&[(copied_until..24 * 90, 4), (0..1, 4)]).unwrap() < 10_000);
        }
    }
}
