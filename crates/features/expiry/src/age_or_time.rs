//! One end of a period, as users write it on the command line and in the console.

use std::str::FromStr;
use std::time::Duration;

use jiff::tz::TimeZone;
use types::Timestamp;

use crate::{InvalidDate, WrittenTime};

const DAY: u64 = 86_400;
/// Keeps every age within 64 bits of milliseconds.
const MAX_AGE_SECONDS: u64 = u32::MAX as u64 * DAY;
const UNITS: [(char, u64); 6] = [('s', 1), ('m', 60), ('h', 3_600), ('d', DAY), ('w', 7 * DAY), ('y', 365 * DAY)];

/// A distance from the present, such as `7d`, or a date with an optional time and zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AgeOrTime {
    Age(Age),
    Time(WrittenTime),
}

/// A whole number with a unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Age {
    count: u32,
    unit_seconds: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a whole number with a unit, such as 12h or 90d. The units are s, m (minutes), h, d, w and y")]
pub struct InvalidAge;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidAgeOrTime {
    #[error(
        "expected a valid date or time, such as 2027-06-30 or 2027-06-30T12:00:00Z, or a duration, such as 12h, 90d, \
         2w or 1y"
    )]
    Malformed,
    #[error(transparent)]
    Date(#[from] InvalidDate),
    #[error("{0}m could mean minutes or months; write {seconds}s or {days}d", seconds = u64::from(*.0) * 60, days = u64::from(*.0) * 30)]
    Minutes(u32),
}

impl AgeOrTime {
    /// Parses any option or form field that takes a time. `local` applies unless the text has a zone, and a time without
    /// a date means today.
    pub fn parse(text: &str, now: Timestamp, local: &TimeZone) -> Result<Self, InvalidAgeOrTime> {
        if let Ok(age) = text.parse() {
            return Ok(Self::Age(age));
        }
        match WrittenTime::parse_at(text, now, local) {
            Err(InvalidDate::Malformed) => Err(InvalidAgeOrTime::Malformed),
            time => Ok(Self::Time(time?)),
        }
    }

    /// Returns the first instant of a period that starts here. An age counts back from `now`.
    pub const fn start(self, now: Timestamp) -> Timestamp {
        match self {
            Self::Age(age) => {
                let millis = age.duration().as_secs().saturating_mul(1_000);
                Timestamp::from_millis(now.as_millis().saturating_sub(millis))
            }
            Self::Time(time) => time.timestamp,
        }
    }

    /// Returns the last instant of a period that ends here. It covers the whole day, minute or second that was written.
    pub const fn end(self, now: Timestamp) -> Timestamp {
        let Self::Time(time) = self else { return self.start(now) };
        Timestamp::from_millis((time.timestamp.as_millis() / 1_000 + time.seconds as u64) * 1_000 - 1)
    }

    /// Returns the length of the period from here to `now`, rounded up to a second.
    pub const fn age(self, now: Timestamp) -> Duration {
        match self {
            Self::Age(age) => age.duration(),
            Self::Time(time) => {
                Duration::from_secs(now.as_millis().saturating_sub(time.timestamp.as_millis()).div_ceil(1_000))
            }
        }
    }

    /// Like [`Self::start`], but an age counts forward.
    pub fn future_start(self, now: Timestamp) -> Timestamp {
        match self {
            Self::Age(age) => now.plus(age.duration()),
            Self::Time(time) => time.timestamp,
        }
    }

    /// Like [`Self::end`], but an age counts forward.
    pub fn future_end(self, now: Timestamp) -> Timestamp {
        match self {
            Self::Age(_) => self.future_start(now),
            Self::Time(_) => self.end(now),
        }
    }

    /// Rejects the unit `m`, for expiry dates, where users are likely to mean months.
    pub const fn reject_minutes(self) -> Result<(), InvalidAgeOrTime> {
        match self {
            Self::Age(Age { count, unit_seconds: 60 }) => Err(InvalidAgeOrTime::Minutes(count)),
            _ => Ok(()),
        }
    }
}

impl From<Duration> for AgeOrTime {
    /// Saturates at 136 years.
    fn from(age: Duration) -> Self {
        Self::Age(Age { count: age.as_secs().try_into().unwrap_or(u32::MAX), unit_seconds: 1 })
    }
}

impl Age {
    pub const fn duration(self) -> Duration {
        Duration::from_secs(self.count as u64 * self.unit_seconds)
    }
}

impl FromStr for Age {
    type Err = InvalidAge;

    fn from_str(text: &str) -> Result<Self, InvalidAge> {
        let with_unit =
            |(unit, unit_seconds)| Some(Self { count: text.trim().strip_suffix(unit)?.parse().ok()?, unit_seconds });
        let age = UNITS.into_iter().find_map(with_unit);
        age.filter(|age| age.duration().as_secs() <= MAX_AGE_SECONDS).ok_or(InvalidAge)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2027-01-02T14:00:00Z.
    const NOW: Timestamp = Timestamp::from_millis(1_798_898_400_000);

    fn parse(text: &str) -> AgeOrTime {
        AgeOrTime::parse(text, NOW, &TimeZone::UTC).unwrap()
    }

    #[test]
    fn age_requires_a_unit() {
        let seconds = ["45s", "30m", "12h", "7d", "2w", "1y"].map(|text| parse(text).age(NOW).as_secs());
        assert_eq!(seconds, [45, 1_800, 43_200, 604_800, 1_209_600, 31_536_000]);
        for text in ["", "7", "d", "-1d", "1.5h", "1ä", "6M", "6mo", "4000000000y"] {
            assert_eq!(AgeOrTime::parse(text, NOW, &TimeZone::UTC), Err(InvalidAgeOrTime::Malformed), "{text}");
        }
    }

    #[test]
    fn ages_and_times_agree() {
        for text in ["2027-01-02T13:00", "2027-01-02T14:00+01:00"] {
            assert_eq!(parse(text).start(NOW), parse("1h").start(NOW));
            assert_eq!(parse(text).age(NOW.next()).as_secs(), 3_601);
        }
        assert_eq!(parse("2w").future_start(NOW), parse("2027-01-16 14:00").future_start(NOW));
        assert_eq!(parse("100y").start(NOW), Timestamp::ZERO);
    }

    #[test]
    fn end_covers_the_last_unit_written() {
        for text in [
            "2027-01-02T13",
            "2027-01-02 13:59",
            "2027-01-02T14:59+01:00",
            "2027-01-02T14:59[+01:00]",
            "2027-01-02T13:59:59",
            "20270102T1359Z",
            "Jan 2 2027 1:59 PM",
            "13:59",
        ] {
            assert_eq!(parse(text).end(NOW).next(), NOW, "{text}");
        }
        assert_eq!(parse("2027-01-01").end(NOW).next(), NOW.start_of_day());
        assert_eq!(parse("2027-01-02T14:00:00Z").end(NOW).as_millis(), NOW.as_millis() + 999);
    }

    #[test]
    fn time_without_zone_is_local() {
        let berlin = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        // It is 00:30 on 5 January in Berlin.
        let now = parse("2027-01-04T23:30Z").start(NOW);
        for (text, expected) in [
            ("0:10", "2027-01-04T23:10Z"),
            ("23:10Z", "2027-01-04T23:10Z"),
            ("2027-01-04", "2027-01-03T23:00Z"),
            ("2027-01-04 14:00", "2027-01-04T13:00Z"),
            ("2026-07-01T14:00", "2026-07-01T12:00Z"),
            ("2027-01-04 14:00:00.001 +02:00", "2027-01-04T12:00:00.001Z"),
            ("2h", "2027-01-04T21:30Z"),
        ] {
            assert_eq!(AgeOrTime::parse(text, now, &berlin).unwrap().start(now), parse(expected).start(now), "{text}");
        }
        assert_eq!(AgeOrTime::parse("2026-10-25 02:30", now, &berlin), Err(InvalidDate::ClockChange.into()));
        assert_eq!(AgeOrTime::parse("25:00", now, &berlin), Err(InvalidAgeOrTime::Malformed));
    }

    #[test]
    fn day_with_a_clock_change_has_its_true_length() {
        for (day, next_midnight) in [
            ("2026-10-25 Europe/Berlin", "2026-10-25T23:00Z"),
            ("2026-03-29 Europe/Berlin", "2026-03-29T22:00Z"),
            // Clocks in Santiago skip from 00:00 to 01:00 on the second of these days.
            ("2026-09-05 America/Santiago", "2026-09-06T04:00Z"),
            ("2026-09-06 America/Santiago", "2026-09-07T03:00Z"),
        ] {
            assert_eq!(parse(day).end(NOW).next(), parse(next_midnight).start(NOW), "{day}");
        }
    }

    #[test]
    fn minutes_can_be_rejected() {
        assert!(parse("3m").reject_minutes().unwrap_err().to_string().ends_with("write 180s or 90d"));
        assert_eq!(parse("180s").reject_minutes(), Ok(()));
    }
}
