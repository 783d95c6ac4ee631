//! Expiry dates and their canonical format.

use std::fmt;
use std::str::FromStr;

use jiff::SignedDuration;
use jiff::civil::{DateTime, Time};
use jiff::tz::TimeZone;
use types::Timestamp;
use types::format::rounded_duration;

use crate::{AgeOrTime, InvalidAgeOrTime, WrittenTime};

/// Dates are civil times, because a `jiff::Timestamp` cannot hold 9999-12-31, which certificates use for "no expiry".
pub(crate) const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
/// 9999-12-31T23:59:59Z.
const MAX_SECONDS: u64 = 253_402_300_799;

/// A second between 1970 and 9999. It prints as a date if it is midnight UTC, and otherwise in RFC 3339.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ExpiryDate(u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidDate {
    #[error("the order of day, month and year is ambiguous; write YYYY-MM-DD, such as 2027-06-30")]
    Ambiguous,
    #[error("a clock change skips or repeats that time; add an offset, such as +02:00")]
    ClockChange,
    #[error("the year must be from 1970 to 9999")]
    OutOfRange,
    #[error("expected a valid date or time, such as 2027-06-30 or 2027-06-30T12:00:00Z")]
    Malformed,
    #[error("the time zone is unknown or ambiguous; write UTC, an offset such as +02:00, or a name such as Asia/Tokyo")]
    UnknownZone,
    #[error("the weekday does not match the date")]
    WrongWeekday,
}

impl ExpiryDate {
    /// Parses what a user has typed. An age counts forward, and a date alone is stored as it was written.
    pub fn from_input(text: &str, now: Timestamp, local: &TimeZone) -> Result<Self, InvalidAgeOrTime> {
        let when = AgeOrTime::parse(text, now, local)?;
        when.reject_minutes()?;
        match when {
            AgeOrTime::Time(time) if !time.has_time => Ok(text.parse()?),
            _ => Ok(when.future_start(now).try_into()?),
        }
    }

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

    /// Reads a tag, which must mean the same on every host: a date means the start of that day, and a time without an offset is in UTC.
    fn from_str(text: &str) -> Result<Self, InvalidDate> {
        WrittenTime::parse(text, &TimeZone::UTC)?.timestamp.try_into()
    }
}

impl TryFrom<Timestamp> for ExpiryDate {
    type Error = InvalidDate;

    fn try_from(timestamp: Timestamp) -> Result<Self, InvalidDate> {
        Self::from_unix_seconds(timestamp.as_millis() / 1_000)
    }
}

impl fmt::Display for ExpiryDate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let civil = self.civil();
        if civil.time() == Time::midnight() { write!(f, "{}", civil.date()) } else { f.write_str(&self.to_rfc3339()) }
    }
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
    fn dates_times_and_zones_combine() {
        for date in ["2027-06-30", "2027/6/30", "Jun 30 2027", "Wed, Jun 30 2027", "Wednesday, 30 June 2027"] {
            assert_eq!(canonical(date).as_deref(), Ok("2027-06-30"), "{date}");
            for time in [
                "9:00",
                "09:00:00.5",
                "9:00 AM",
                "9:00Z",
                "9:00 utc",
                "11:00:00 +02:00",
                "11:00+02",
                "4:00-0500",
                "09:00:00 +0000 UTC",
                "11:00:00 +0200 CEST",
                "13:00:00 +0400 +04",
                "2:30pm +05:30",
                "11:00:00 GMT+0200",
                "18:00 Asia/Tokyo",
            ] {
                assert_eq!(
                    canonical(&format!("{date} {time}")).as_deref(),
                    Ok("2027-06-30T09:00:00Z"),
                    "{date} {time}"
                );
            }
        }
        for (text, expected) in [
            ("Wed Jun 30 12:00:00 UTC 2027", "2027-06-30T12:00:00Z"),
            ("Wed Jun 30 12:30:00 AM UTC 2027", "2027-06-30T00:30:00Z"),
            ("Wed Jun 30 12:00:00 2027 -0700", "2027-06-30T19:00:00Z"),
            ("20270630T1200 UTC", "2027-06-30T12:00:00Z"),
            ("2027-06-30T12:00:00[Asia/Tokyo]", "2027-06-30T03:00:00Z"),
            ("2027-06-30T12:00:00+09:00[Asia/Tokyo]", "2027-06-30T03:00:00Z"),
            ("2027-06-30T12:00[+09:00]", "2027-06-30T03:00:00Z"),
            ("2027-06-30[Europe/Berlin]", "2027-06-29T22:00:00Z"),
            ("2027-01-30[Europe/Berlin]", "2027-01-29T23:00:00Z"),
            ("9999-12-31T12:00+02:00", "9999-12-31T10:00:00Z"),
        ] {
            assert_eq!(canonical(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn typed_time_is_local_but_typed_date_is_kept() {
        let tokyo = TimeZone::fixed(jiff::tz::offset(9));
        let typed = |text| ExpiryDate::from_input(text, Timestamp::ZERO, &tokyo).map(|date| date.to_string());
        assert_eq!(typed("2027-06-30").as_deref(), Ok("2027-06-30"));
        assert_eq!(typed("2027-06-30 12:00").as_deref(), Ok("2027-06-30T03:00:00Z"));
        assert_eq!(typed("30d").as_deref(), Ok("1970-01-31"));
        assert_eq!(typed("3m"), Err(InvalidAgeOrTime::Minutes(3)));
    }

    #[test]
    fn no_part_is_ignored() {
        for zone in [" CST", "[Mars/Olympus]", "+02:00 UTC", " UTC CET", " +0200 +0300", " UTC+2"] {
            assert_eq!(canonical(&format!("2027-06-30T12:00{zone}")), Err(InvalidDate::UnknownZone), "{zone}");
        }
        assert_eq!(canonical("Tue, Jun 30 2027"), Err(InvalidDate::WrongWeekday));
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
        for text in [
            "",
            "2027",
            "2027-06",
            "2027-02-30",
            "1814313600",
            "90d",
            "never",
            "2027-06-30 13:00 PM",
            "2027-06-30 12 9:00",
            "é",
        ] {
            assert_eq!(canonical(text), Err(InvalidDate::Malformed), "{text}");
        }
        for text in ["1969-12-31", "3 Jun 27", "0001-01-01T00:00:00Z"] {
            assert_eq!(canonical(text), Err(InvalidDate::OutOfRange), "{text}");
        }
    }
}
