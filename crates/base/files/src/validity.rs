//! Formats certificate validity periods.

use std::ops::RangeInclusive;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

/// Returns a message with the validity period if the certificate is not valid at `time`.
pub fn invalidity_message(time: SystemTime, path: &Path, valid: &RangeInclusive<SystemTime>) -> Option<String> {
    let dates = || format!("from {} to {}", date(*valid.start()), date(*valid.end()));
    (!valid.contains(&time))
        .then(|| format!("certificate {} is expired or not yet valid: it is valid {}", path.display(), dates()))
}

/// Formats a time in UTC.
pub fn date(time: SystemTime) -> String {
    jiff::Timestamp::try_from(time).map_or_else(|_| seconds(time).to_string(), |time| time.to_string())
}

/// Returns the number of seconds since the Unix epoch.
pub fn seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}
