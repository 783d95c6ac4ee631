//! Converts and summarizes measurements.

use std::time::Duration;

/// Returns the middle value, or the greater of the two middle values. Returns zero if `values` is empty.
pub(crate) fn upper_median(mut values: Vec<f64>) -> f64 {
    values.sort_unstable_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or_default()
}

/// Converts a duration to fractional milliseconds.
pub(crate) fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}
