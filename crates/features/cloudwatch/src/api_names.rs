//! Enum values and text formats of the CloudWatch API. Source: the CloudWatch service model.

use state::{AlarmState, Comparison, MissingData};
use types::{Region, Timestamp};

/// Alarm states, in the order in which AWS lists them in error messages.
pub const STATES: [(&str, AlarmState); 3] =
    [("INSUFFICIENT_DATA", AlarmState::InsufficientData), ("ALARM", AlarmState::Alarm), ("OK", AlarmState::Ok)];

/// Values of `ComparisonOperator`.
pub const COMPARISONS: [(&str, Comparison); 4] = [
    ("GreaterThanOrEqualToThreshold", Comparison::AtLeast),
    ("GreaterThanThreshold", Comparison::Above),
    ("LessThanThreshold", Comparison::Below),
    ("LessThanOrEqualToThreshold", Comparison::AtMost),
];

/// Values of `TreatMissingData`.
pub const MISSING_DATA: [(&str, MissingData); 4] = [
    ("missing", MissingData::Missing),
    ("ignore", MissingData::Ignore),
    ("breaching", MissingData::Breaching),
    ("notBreaching", MissingData::NotBreaching),
];

/// The default unit for data points that do not specify one.
pub const NO_UNIT: &str = "None";

pub const UNITS: [&str; 27] = [
    "Seconds",
    "Microseconds",
    "Milliseconds",
    "Bytes",
    "Kilobytes",
    "Megabytes",
    "Gigabytes",
    "Terabytes",
    "Bits",
    "Kilobits",
    "Megabits",
    "Gigabits",
    "Terabits",
    "Percent",
    "Count",
    "Bytes/Second",
    "Kilobytes/Second",
    "Megabytes/Second",
    "Gigabytes/Second",
    "Terabytes/Second",
    "Bits/Second",
    "Kilobits/Second",
    "Megabits/Second",
    "Gigabits/Second",
    "Terabits/Second",
    "Count/Second",
    NO_UNIT,
];

/// Returns the API name of a value in one of these tables.
pub fn api_name_of<T: PartialEq>(table: &[(&'static str, T)], meaning: &T) -> &'static str {
    table.iter().find(|(_, known)| known == meaning).map_or("", |(word, _)| word)
}

/// Returns a region's display name for messages: AWS's long name for the regions that `conclave dev` uses, and the
/// region code for all others.
pub(crate) fn long_name(region: &Region) -> &str {
    match region.as_str() {
        "us-east-1" => "US East (N. Virginia)",
        "us-east-2" => "US East (Ohio)",
        "us-west-1" => "US West (N. California)",
        "us-west-2" => "US West (Oregon)",
        "eu-west-1" => "EU (Ireland)",
        "eu-central-1" => "EU (Frankfurt)",
        own => own,
    }
}

/// Formats a timestamp as `2026-12-23T04:26:40.123Z`.
pub fn iso_8601(moment: Timestamp) -> String {
    format_timestamp(moment, "%Y-%m-%dT%H:%M:%S%.3fZ")
}

/// Formats a timestamp as in alarm JSON: `2026-12-23T04:26:40.123+0000`.
pub(crate) fn iso_8601_with_offset(moment: Timestamp) -> String {
    format_timestamp(moment, "%Y-%m-%dT%H:%M:%S%.3f+0000")
}

pub(crate) fn format_timestamp(moment: Timestamp, form: &str) -> String {
    let moment = jiff::Timestamp::from_millisecond(i64::try_from(moment.as_millis()).unwrap_or(i64::MAX));
    moment.unwrap_or(jiff::Timestamp::MAX).strftime(form).to_string()
}
