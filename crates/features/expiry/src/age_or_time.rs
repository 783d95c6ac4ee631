//! One end of a period, as users write it on the command line and in the console.

use std::str::FromStr;
use std::time::Duration;

use types::Timestamp;
use types::format::counted;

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
}

impl AgeOrTime {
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

    /// Returns the last instant of a period that ends here. A date includes its whole day, and a time its whole second,
    /// because events are displayed to the second.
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

    pub const fn assumes_utc(self) -> bool {
        matches!(self, Self::Time(WrittenTime { has_zone: false, .. }))
    }

    /// Explains the unit `m`, for places where users are likely to mean months.
    pub fn minutes_warning(self) -> Option<String> {
        let Self::Age(Age { count, unit_seconds: 60 }) = self else { return None };
        let count = u64::from(count);
        Some(format!(
            "{count}m means {}. For {}, write {}d",
            counted(count, "minute"),
            counted(count, "month"),
            count * 30
        ))
    }
}

impl FromStr for AgeOrTime {
    type Err = InvalidAgeOrTime;

    fn from_str(text: &str) -> Result<Self, InvalidAgeOrTime> {
        if let Ok(age) = text.parse() {
            return Ok(Self::Age(age));
        }
        match text.parse() {
            Err(InvalidDate::Malformed) => Err(InvalidAgeOrTime::Malformed),
            time => Ok(Self::Time(time?)),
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
        text.parse().unwrap()
    }

    #[test]
    fn age_requires_a_unit() {
        let seconds = ["45s", "30m", "12h", "7d", "2w", "1y"].map(|text| parse(text).age(NOW).as_secs());
        assert_eq!(seconds, [45, 1_800, 43_200, 604_800, 1_209_600, 31_536_000]);
        for text in ["", "7", "d", "-1d", "1.5h", "1ä", "6M", "6mo", "4000000000y"] {
            assert_eq!(text.parse::<AgeOrTime>(), Err(InvalidAgeOrTime::Malformed), "{text}");
        }
    }

    #[test]
    fn ages_and_times_agree() {
        for text in ["2027-01-02T13:00", "2027-01-02T14:00+01:00"] {
            assert_eq!(parse(text).start(NOW), parse("1h").start(NOW));
            assert_eq!(parse(text).age(NOW.next()).as_secs(), 3_601);
            assert_eq!(parse(text).assumes_utc(), !text.contains('+'));
        }
        assert_eq!(parse("2w").future_start(NOW), parse("2027-01-16 14:00").future_start(NOW));
        assert_eq!(parse("100y").start(NOW), Timestamp::ZERO);
    }

    #[test]
    fn period_includes_its_last_day_or_second() {
        assert_eq!(parse("2027-01-01").end(NOW).next(), NOW.start_of_day());
        assert_eq!(parse("2027-01-02T13:59:59").future_end(NOW).next(), NOW);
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
    fn only_minutes_get_a_warning() {
        assert_eq!(parse("3m").minutes_warning().unwrap(), "3m means 3 minutes. For 3 months, write 90d");
        assert_eq!(parse("180s").minutes_warning(), None);
    }
}
