//! Parses and formats expiry dates.

use std::fmt;
use std::str::FromStr;

use jiff::SignedDuration;
use jiff::civil::{DateTime, Time};
use types::Timestamp;
use types::format::rounded_duration;

/// Dates are civil times, because a `jiff::Timestamp` cannot hold 9999-12-31, which certificates use for "no expiry".
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
/// 9999-12-31T23:59:59Z.
const MAX_SECONDS: u64 = 253_402_300_799;
const MAX_TEXT_BYTES: usize = 64;
const UTC_SUFFIXES: [&str; 3] = ["Z", " UTC", " GMT"];
/// The unambiguous formats besides ISO 8601. Those with a time come from HTTP, Terraform's `formatdate` and OpenSSL.
const FORMATS: [&str; 11] = [
    "%Y-%m-%d",
    "%Y/%m/%d",
    "%d %b %Y",
    "%d %B %Y",
    "%b %d, %Y",
    "%B %d, %Y",
    "%d-%b-%Y",
    "%a, %d %b %Y %H:%M:%S",
    "%d %b %Y %H:%M",
    "%b %d %H:%M:%S %Y",
    "notAfter=%b %d %H:%M:%S %Y",
];
/// The format of `git log --date=iso`.
const FORMAT_WITH_OFFSET: &str = "%Y-%m-%d %H:%M:%S %z";

/// A second between 1970 and 9999. It prints as a date if it is midnight UTC, and otherwise in RFC 3339.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ExpiryDate(u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidDate {
    #[error("the order of day, month and year is ambiguous; write YYYY-MM-DD, such as 2027-06-30")]
    Ambiguous,
    #[error("the year must be from 1970 to 9999")]
    OutOfRange,
    #[error("expected a valid date or time, such as 2027-06-30 or 2027-06-30T12:00:00Z")]
    Malformed,
}

impl ExpiryDate {
    pub const fn from_unix_seconds(seconds: u64) -> Result<Self, InvalidDate> {
        if seconds <= MAX_SECONDS { Ok(Self(seconds)) } else { Err(InvalidDate::OutOfRange) }
    }

    pub const fn timestamp(self) -> Timestamp {
        Timestamp::from_millis(self.0 * 1_000)
    }

    /// Returns `in 12 days` or `3 hours ago`. It rounds down, so it never overstates the time that is left.
    pub fn relative_to(self, now: Timestamp) -> String {
        let distance = rounded_duration(self.timestamp().abs_diff(now));
        if self.timestamp() <= now { format!("{distance} ago") } else { format!("in {distance}") }
    }

    pub fn to_rfc3339(self) -> String {
        format!("{}Z", self.civil())
    }

    fn civil(self) -> DateTime {
        EPOCH.saturating_add(SignedDuration::from_secs(self.0.cast_signed()))
    }
}

impl FromStr for ExpiryDate {
    type Err = InvalidDate;

    /// A date means the start of that day, and a time without an offset is in UTC.
    fn from_str(text: &str) -> Result<Self, InvalidDate> {
        let text = text.trim();
        if text.len() > MAX_TEXT_BYTES {
            return Err(InvalidDate::Malformed);
        }
        if is_ambiguous(text) {
            return Err(InvalidDate::Ambiguous);
        }
        let seconds = match text.parse().or_else(|_| jiff::Timestamp::strptime(FORMAT_WITH_OFFSET, text)) {
            Ok(moment) => moment.as_second(),
            Err(_) => parse_utc(text).ok_or(InvalidDate::Malformed)?.duration_since(EPOCH).as_secs(),
        };
        Self::from_unix_seconds(seconds.try_into().map_err(|_| InvalidDate::OutOfRange)?)
    }
}

impl fmt::Display for ExpiryDate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let civil = self.civil();
        if civil.time() == Time::midnight() { write!(f, "{}", civil.date()) } else { f.write_str(&self.to_rfc3339()) }
    }
}

/// Returns whether `text` is a numeric date that does not start with a full year. Even `30/06/2027` counts, because a
/// script that wrote such dates would work on some days only.
fn is_ambiguous(text: &str) -> bool {
    let is_short_number = |part: &&str| part.len() <= 2 && part.parse::<u8>().is_ok();
    text.split(['/', '.', '-']).take_while(is_short_number).count() >= 2
}

fn parse_utc(text: &str) -> Option<DateTime> {
    let text = UTC_SUFFIXES.iter().find_map(|suffix| text.strip_suffix(suffix)).unwrap_or(text);
    text.parse().ok().or_else(|| FORMATS.iter().find_map(|format| DateTime::strptime(format, text).ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn canonical(text: &str) -> Result<String, InvalidDate> {
        text.parse::<ExpiryDate>().map(|date| date.to_string())
    }

    #[test]
    fn unambiguous_spellings_agree() {
        for text in [
            " 2027-06-03\r\n",
            "2027-6-3",
            "2027/06/03",
            "20270603",
            "3 Jun 2027",
            "3 june 2027",
            "June 3, 2027",
            "03-JUN-2027",
            "Thu, 03 Jun 2027 00:00:00 GMT",
            "notAfter=Jun  3 00:00:00 2027 GMT",
            "2027-06-02 17:00:00 -0700",
            "03 Jun 2027 00:00 UTC",
            "Jun  3 00:00:00 2027 GMT",
            "2027-06-03T00:00:00.999Z",
            "2027-06-03t00:00z",
            "2027-06-03 02:00:00+02:00",
            "2027-06-02T19:00:00-0500",
            "2027-06-03T00:00:00",
        ] {
            assert_eq!(canonical(text).as_deref(), Ok("2027-06-03"), "{text}");
        }
    }

    #[test]
    fn canonical_forms_round_trip() {
        for text in ["1970-01-01", "2028-02-29T12:00:00Z", "9999-12-31", "9999-12-31T23:59:59Z"] {
            assert_eq!(canonical(text).as_deref(), Ok(text));
        }
    }

    #[test]
    fn remaining_time_is_rounded_down() {
        let date: ExpiryDate = "1970-01-15".parse().unwrap();
        assert_eq!(date.relative_to(Timestamp::from_millis(1_000)), "in 13 days");
        assert_eq!(date.relative_to(Timestamp::ZERO.plus_days(17)), "3 days ago");
    }

    #[test]
    fn nothing_is_guessed() {
        for text in ["03/04/2027", "30.06.2027", "27-06-30", "3/4/2027 10:00", "06/27"] {
            assert_eq!(canonical(text), Err(InvalidDate::Ambiguous), "{text}");
        }
        for text in ["", "2027", "2027-06", "2027-02-30", "1814313600", "90d", "never", "03 Jun 2027 00:00 CET", "é"] {
            assert_eq!(canonical(text), Err(InvalidDate::Malformed), "{text}");
        }
        for text in ["1969-12-31", "3 Jun 27", "0001-01-01T00:00:00Z"] {
            assert_eq!(canonical(text), Err(InvalidDate::OutOfRange), "{text}");
        }
    }
}
