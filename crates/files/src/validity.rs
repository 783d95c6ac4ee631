//! The dates of certificates, as people read them.

use std::ops::RangeInclusive;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

/// The text for a certificate that is not valid at a time, with its dates; `None` for one that is.
pub fn not_at(time: SystemTime, path: &Path, valid: &RangeInclusive<SystemTime>) -> Option<String> {
    let dates = || format!("from {} to {}", date(*valid.start()), date(*valid.end()));
    (!valid.contains(&time)).then(|| format!("certificate {} is valid {}, and not now", path.display(), dates()))
}

/// A time in UTC.
pub fn date(time: SystemTime) -> String {
    jiff::Timestamp::try_from(time).map_or_else(|_| seconds(time).to_string(), |time| time.to_string())
}

/// The seconds from the beginning of Unix time.
pub fn seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}
