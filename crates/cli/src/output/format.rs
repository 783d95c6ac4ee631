//! Sizes and times as people say them.

use std::time::Duration;

/// Bytes in a unit that leaves up to three digits: `950 MB`.
pub(crate) fn size(bytes: u64) -> String {
    let (mut whole, mut unit) = (bytes, "B");
    let mut rest = 0;
    for larger in ["kB", "MB", "GB", "TB"] {
        if whole < 1_000 {
            break;
        }
        (rest, whole, unit) = (whole % 1_000 / 100, whole / 1_000, larger);
    }
    if whole < 10 && unit != "B" { format!("{whole}.{rest} {unit}") } else { format!("{whole} {unit}") }
}

/// Seconds: `41 s`, or `0.3 s`.
pub(crate) fn time(took: Duration) -> String {
    let seconds = took.as_secs();
    if seconds < 10 { format!("{seconds}.{} s", took.subsec_millis() / 100) } else { format!("{seconds} s") }
}

/// A length of time as it is typed: `30d`.
pub(crate) fn span(seconds: u64) -> String {
    let unit = [(86_400, 'd'), (3_600, 'h'), (60, 'm')].into_iter().find(|(unit, _)| seconds.is_multiple_of(*unit));
    unit.map_or_else(|| format!("{seconds}s"), |(unit, letter)| format!("{}{letter}", seconds / unit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_and_times_have_few_digits() {
        let sizes = [0, 999, 1_000, 9_950, 950_000_000, 1_100_000_000].map(size);
        assert_eq!(sizes, ["0 B", "999 B", "1.0 kB", "9.9 kB", "950 MB", "1.1 GB"]);
        assert_eq!([340, 41_900].map(|ms| time(Duration::from_millis(ms))), ["0.3 s", "41 s"]);
        assert_eq!([90, 300, 43_200, 2_592_000].map(span), ["90s", "5m", "12h", "30d"]);
    }
}
