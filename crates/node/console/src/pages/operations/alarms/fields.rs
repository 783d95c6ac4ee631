//! The fields that the forms for creating and editing an alarm share. The service checks their ranges.

use api::monitoring::DimensionInput;
use types::ApiError;

use crate::request::{form_error, input};

/// Built-in metrics have one data point per minute, so an alarm with a shorter period would miss events.
pub(super) const PERIODS: [(&str, &str); 5] =
    [("60", "1 minute"), ("300", "5 minutes"), ("900", "15 minutes"), ("3600", "1 hour"), ("86400", "1 day")];
pub(super) const STATISTICS: [(&str, &str); 8] = [
    ("Sum", "Sum"),
    ("Average", "Average"),
    ("Minimum", "Minimum"),
    ("Maximum", "Maximum"),
    ("SampleCount", "Sample count"),
    ("p50", "Median"),
    ("p90", "90th percentile"),
    ("p99", "99th percentile"),
];

pub(super) fn parse_threshold(text: &str) -> Result<f64, ApiError> {
    let threshold = text.parse::<f64>().ok().filter(|threshold| threshold.is_finite());
    threshold.ok_or_else(|| form_error("The threshold must be a number."))
}

pub(super) fn parse_period(text: &str) -> Result<i64, ApiError> {
    text.parse().map_err(|_| form_error("Choose one of the periods."))
}

pub(super) fn parse_period_count(text: &str) -> Result<i64, ApiError> {
    text.parse().map_err(|_| form_error("The number of periods must be a whole number."))
}

/// Parses one `NAME=VALUE` pair per line.
pub(super) fn parse_dimensions(text: &str) -> Result<Vec<DimensionInput>, ApiError> {
    let dimension = |line: &str| {
        let (name, value) = line.split_once('=').ok_or_else(|| form_error("Write each dimension as NAME=VALUE."))?;
        Ok(input!(DimensionInput { name: name.trim(), value: value.trim() }))
    };
    text.lines().filter(|line| !line.trim().is_empty()).map(dimension).collect()
}
