//! Formats numbers, times and addresses for messages.

use std::fmt::Display;
use std::time::Duration;

use types::Timestamp;

/// Formats a count with a noun that has a regular plural, such as `1 alarm` or `2 alarms`.
pub(crate) fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Formats a duration in its largest unit, such as `3 hours`.
pub(crate) fn span(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let units = [(86_400, "day"), (3_600, "hour"), (60, "minute")];
    let (length, unit) = units.into_iter().find(|(length, _)| seconds >= 2 * length).unwrap_or((1, "second"));
    count(seconds / length, unit)
}

pub(crate) fn size(bytes: u64) -> String {
    match bytes >> 20 {
        0 => format!("{} KiB", bytes >> 10),
        mib @ 1..10_240 => format!("{mib} MiB"),
        _ => format!("{} GiB", bytes >> 30),
    }
}

pub(crate) fn date(at: Timestamp) -> String {
    let moment = i64::try_from(at.as_millis()).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    moment.map_or_else(|| "an invalid date".to_owned(), |moment| moment.strftime("%Y-%m-%d %H:%M UTC").to_string())
}

pub(crate) fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

/// Formats errors as the end of a message, such as `: first; second`. Empty if there are none.
pub(crate) fn causes(errors: &[String]) -> String {
    if errors.is_empty() { String::new() } else { format!(": {}", errors.join("; ")) }
}

/// Returns the host of a `host:port` address, without the brackets of an IPv6 address.
pub(crate) fn host(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_compact() {
        let spans = [1, 119, 120, 7_200, 200_000].map(|seconds| span(Duration::from_secs(seconds)));
        assert_eq!(spans, ["1 second", "119 seconds", "2 minutes", "2 hours", "2 days"]);
        assert_eq!([size(900 << 10), size(5 << 20), size(11 << 30)], ["900 KiB", "5 MiB", "11 GiB"]);
        assert_eq!(date(Timestamp::from_millis(1_700_000_000_000)), "2023-11-14 22:13 UTC");
        assert_eq!(["a.example:1", "[::1]:7401"].map(host), ["a.example", "::1"]);
    }
}
