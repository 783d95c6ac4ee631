//! Summarizes measurements.

/// Returns the middle value, or the greater of the two middle values. Returns zero if `values` is empty.
pub(crate) fn upper_median(mut values: Vec<f64>) -> f64 {
    values.sort_unstable_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or_default()
}
