//! Formats durations and dates for display.

use std::time::{Duration, SystemTime};

use types::Timestamp;

/// Formats an elapsed time, such as `41 s` or `0.3 s`.
pub fn time(took: Duration) -> String {
    let seconds = took.as_secs();
    if seconds < 10 { format!("{seconds}.{} s", took.subsec_millis() / 100) } else { format!("{seconds} s") }
}

/// Formats a duration in command-line syntax, such as `30d`.
pub fn span(seconds: u64) -> String {
    let unit = [(86_400, 'd'), (3_600, 'h'), (60, 'm')].into_iter().find(|(unit, _)| seconds.is_multiple_of(*unit));
    unit.map_or_else(|| format!("{seconds}s"), |(unit, letter)| format!("{}{letter}", seconds / unit))
}

/// Formats the date without the time.
pub fn day(at: SystemTime) -> String {
    date(at).chars().take_while(|letter| *letter != 'T').collect()
}

/// Formats a time to the second, as all text output does.
pub fn format_seconds(at: SystemTime) -> String {
    whole_seconds(&date(at))
}

/// Removes the fraction of a second from the output of [`date`].
pub fn whole_seconds(date: &str) -> String {
    date.split_once('.').map_or_else(|| date.to_owned(), |(second, _)| format!("{second}Z"))
}

/// Formats a time for JSON: as RFC 3339 in UTC, or as an offset from the Unix epoch if it is out of range.
pub fn date(at: SystemTime) -> String {
    match jiff::Timestamp::try_from(at) {
        Ok(timestamp) => timestamp.to_string(),
        Err(_) => format!("{at:?}"),
    }
}

/// Formats a timestamp as RFC 3339, to the second.
pub fn format_timestamp(at: Timestamp) -> String {
    let moment = i64::try_from(at.as_millis()).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    moment.map(|moment| moment.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()).unwrap_or_default()
}

pub fn format_minute(ms: u64) -> String {
    let moment = i64::try_from(ms).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    moment.map_or_else(|| "-".to_owned(), |moment| moment.strftime("%Y-%m-%dT%H:%MZ").to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_compact() {
        assert_eq!([340, 41_900].map(|ms| time(Duration::from_millis(ms))), ["0.3 s", "41 s"]);
        assert_eq!([90, 300, 43_200, 2_592_000].map(span), ["90s", "5m", "12h", "30d"]);
    }

    #[test]
    fn formats_time_to_the_minute() {
        assert_eq!(format_minute(1_798_077_600_000), "2026-12-24T02:00Z");
        assert_eq!(format_minute(u64::MAX), "-");
    }
}
