//! Formats counts, sizes and durations for human readers.
//!
//! The output may change between releases, so do not use it in text that is stored in the replicated state or parsed.

use std::fmt::Display;
use std::time::Duration;

/// Formats a count with a noun that has a regular plural, such as `1 secret` or `2 secrets`.
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    format!("{count} {noun}{}", plural_suffix(count == "1"))
}

/// Formats node IDs in the given order, such as `node 1` or `nodes 1, 3`.
pub fn node_list(ids: impl IntoIterator<Item = impl Display>) -> String {
    let ids: Vec<String> = ids.into_iter().map(|id| id.to_string()).collect();
    format!("node{} {}", plural_suffix(ids.len() == 1), ids.join(", "))
}

/// Formats an unsigned integer with thousands separators, such as `1,204,551`.
pub fn grouped(number: impl Display) -> String {
    let digits = number.to_string();
    let groups: Vec<_> = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy).collect();
    groups.join(",")
}

/// Formats a byte count in decimal units, rounded down to at most three digits, such as `950 MB` or `1.1 GB`.
pub fn size(bytes: u64) -> String {
    let mut whole = bytes;
    let mut tenths = 0;
    let mut unit = "B";
    for larger in ["kB", "MB", "GB", "TB"] {
        if whole < 1_000 {
            break;
        }
        tenths = whole % 1_000 / 100;
        whole /= 1_000;
        unit = larger;
    }
    if whole < 10 && unit != "B" { format!("{whole}.{tenths} {unit}") } else { format!("{whole} {unit}") }
}

/// Formats a duration in the largest unit that divides its whole seconds, such as `90 minutes` or `1 day`.
pub fn exact_duration(duration: Duration) -> String {
    in_largest_unit(duration, u64::is_multiple_of)
}

/// Formats a duration in the largest unit that fits at least twice, rounded down, such as `3 hours`.
pub fn rounded_duration(duration: Duration) -> String {
    in_largest_unit(duration, |seconds, length| seconds >= 2 * length)
}

/// Uses the largest unit whose length in seconds `fits` the duration.
fn in_largest_unit(duration: Duration, fits: fn(u64, u64) -> bool) -> String {
    let seconds = duration.as_secs();
    let units = [(86_400, "day"), (3_600, "hour"), (60, "minute")];
    let (length, unit) = units.into_iter().find(|(length, _)| fits(seconds, *length)).unwrap_or((1, "second"));
    counted(seconds / length, unit)
}

const fn plural_suffix(is_singular: bool) -> &'static str {
    if is_singular { "" } else { "s" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_is_singular() {
        assert_eq!([0, 1, 21].map(|count| counted(count, "node")), ["0 nodes", "1 node", "21 nodes"]);
        assert_eq!([node_list([2]), node_list([1, 3])], ["node 2", "nodes 1, 3"]);
    }

    #[test]
    fn thousands_are_separated() {
        assert_eq!([0, 999, 1_000, 1_204_551].map(grouped), ["0", "999", "1,000", "1,204,551"]);
    }

    #[test]
    fn sizes_are_compact() {
        let sizes = [0, 999, 1_000, 9_950, 950_000_000, 1_100_000_000].map(size);
        assert_eq!(sizes, ["0 B", "999 B", "1.0 kB", "9.9 kB", "950 MB", "1.1 GB"]);
    }

    #[test]
    fn exact_durations_use_the_largest_whole_unit() {
        let texts = [30, 60, 5_400, 7_200, 86_400].map(Duration::from_secs).map(exact_duration);
        assert_eq!(texts, ["30 seconds", "1 minute", "90 minutes", "2 hours", "1 day"]);
    }

    #[test]
    fn rounded_durations_switch_at_two_units() {
        let texts = [1, 119, 120, 7_200, 200_000].map(Duration::from_secs).map(rounded_duration);
        assert_eq!(texts, ["1 second", "119 seconds", "2 minutes", "2 hours", "2 days"]);
    }
}
