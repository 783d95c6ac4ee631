//! Relative times, such as "2 h ago". Templates show the exact time in a tooltip.

use service::UseCases;
use types::Timestamp;

use crate::request::Visit;
use crate::response_tree::{Doc, format_timestamp};

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
pub(crate) const MILLIS_PER_DAY: u64 = DAY * 1_000;
/// Beyond this distance, a date is easier to read than a number of days.
const MAX_RELATIVE: u64 = 100 * DAY;

impl Visit<'_> {
    /// Formats a past or future time relative to now.
    pub(crate) fn ago(&self, moment: Timestamp) -> String {
        relative(moment, self.service.now())
    }

    /// Like [`Self::ago`], for a field of a response. Returns an empty string if it is not a timestamp.
    pub(crate) fn time_of(&self, field: &Doc) -> String {
        field.timestamp().map(|moment| self.ago(moment)).unwrap_or_default()
    }

    /// Like [`Self::time_of`], for a field that records only a day.
    pub(crate) fn day_of(&self, field: &Doc) -> String {
        field.timestamp().map(|day| relative_day(day, self.service.now())).unwrap_or_default()
    }
}

/// Returns the number of UTC calendar days from `day` to `now`.
pub(crate) fn days_since(day: Timestamp, now: Timestamp) -> u64 {
    (now.as_millis() / MILLIS_PER_DAY).saturating_sub(day.as_millis() / MILLIS_PER_DAY)
}

/// Formats an access date relative to `now`. The cluster records only the day of a read, so hours would be misleading.
pub(crate) fn relative_day(day: Timestamp, now: Timestamp) -> String {
    match days_since(day, now) {
        0 => "today".to_owned(),
        1 => "yesterday".to_owned(),
        days => format!("{days} days ago"),
    }
}

fn relative(moment: Timestamp, now: Timestamp) -> String {
    let seconds = now.as_millis().abs_diff(moment.as_millis()) / 1_000;
    let distance = match seconds {
        0..MINUTE => return if moment > now { "in under a minute" } else { "just now" }.to_owned(),
        MINUTE..HOUR => format!("{} min", seconds / MINUTE),
        _ if seconds < 2 * DAY => format!("{} h", seconds / HOUR),
        // Calendar days, because rounding would turn the end of a rotation window on day 30 into 31 days.
        _ if seconds < MAX_RELATIVE => format!("{} days", days_since(moment.min(now), moment.max(now))),
        _ => return format_timestamp(moment, "%Y-%m-%d"),
    };
    if moment > now { format!("in {distance}") } else { format!("{distance} ago") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_day_counts_calendar_days() {
        let day = Timestamp::from_millis(10 * MILLIS_PER_DAY);
        let after = |millis| relative_day(day, Timestamp::from_millis(day.as_millis() + millis));
        assert_eq!(after(MILLIS_PER_DAY - 1), "today");
        assert_eq!(after(MILLIS_PER_DAY), "yesterday");
        assert_eq!(after(9 * MILLIS_PER_DAY), "9 days ago");
        assert_eq!(relative_day(day, Timestamp::from_millis(0)), "today");
    }

    #[test]
    fn times_use_the_largest_fitting_unit() {
        let at = |seconds: u64| Timestamp::from_millis(seconds * 1_000);
        let now = 200 * DAY + HOUR;
        for (moment, expected) in [
            (now, "just now"),
            (now + 59, "in under a minute"),
            (now - MINUTE, "1 min ago"),
            (now - 2 * HOUR - 1, "2 h ago"),
            (now - 47 * HOUR, "47 h ago"),
            (now + 30 * DAY - 5, "in 30 days"),
            (now - now % DAY + 31 * DAY - 1, "in 30 days"),
            (now - 3 * DAY, "3 days ago"),
            (0, "1970-01-01"),
        ] {
            assert_eq!(relative(at(moment), at(now)), expected);
        }
    }
}
