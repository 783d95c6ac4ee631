//! Calendar months in UTC.

use std::fmt;

use crate::Timestamp;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
const FIRST_YEAR: u32 = 1970;
const LAST_YEAR: u32 = 9999;

/// A calendar month, counted from January 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Month(pub u32);

impl Month {
    /// Returns the month that contains `moment`.
    pub fn of(moment: Timestamp) -> Self {
        // 400 years have 146,097 days, so the estimate is off by at most one month.
        let guess = (moment.as_millis() / DAY_MS * 4_800 / 146_097).min(u64::from(LAST_YEAR - FIRST_YEAR) * 12);
        let guess = Self(u32::try_from(guess).unwrap_or_default());
        [guess.next(), guess].into_iter().find(|month| month.start() <= moment).unwrap_or(guess.minus(1))
    }

    /// Parses `YYYY-MM`, for example `2026-11`.
    pub fn parse(text: &str) -> Option<Self> {
        let (year, month) = text.split_once('-').filter(|(year, month)| year.len() == 4 && month.len() == 2)?;
        let number = |text: &str| text.parse::<u32>().ok().filter(|_| !text.starts_with('+'));
        let month = number(month).filter(|month| (1..=12).contains(month))?;
        Some(Self(number(year)?.checked_sub(FIRST_YEAR)? * 12 + month - 1))
    }

    /// Returns the first instant of the month.
    pub fn start(self) -> Timestamp {
        const DAYS_BEFORE: [u64; 12] = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334];
        let year = u64::from(FIRST_YEAR + self.0 / 12);
        let month = self.0 as usize % 12;
        let leap_days_through = |year: u64| year / 4 - year / 100 + year / 400;
        let leap_days = leap_days_through(if month < 2 { year - 1 } else { year }) - leap_days_through(1969);
        let days = (year - u64::from(FIRST_YEAR)) * 365 + leap_days + DAYS_BEFORE[month];
        Timestamp::from_millis(days.saturating_mul(DAY_MS))
    }

    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    #[must_use]
    pub const fn minus(self, months: u32) -> Self {
        Self(self.0.saturating_sub(months))
    }

    /// Returns how many milliseconds of the range `from..until` fall within this month.
    pub fn overlap_ms(self, from: Timestamp, until: Timestamp) -> u64 {
        until.min(self.next().start()).as_millis().saturating_sub(from.max(self.start()).as_millis())
    }

    pub fn length_ms(self) -> u64 {
        self.next().start().as_millis() - self.start().as_millis()
    }
}

impl fmt::Display for Month {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:02}", FIRST_YEAR + self.0 / 12, self.0 % 12 + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn month_boundaries_match_calendar() {
        let month = |text| Month::parse(text).unwrap();
        assert_eq!(month("1970-01").start().as_millis(), 0);
        assert_eq!(month("2026-12").start().as_millis(), 1_796_083_200_000);
        let days = |text| month(text).length_ms() / DAY_MS;
        assert_eq!(["2024-02", "2026-02", "2100-02", "2000-02", "2026-12"].map(days), [29, 28, 28, 29, 31]);
        assert_eq!(month("2026-11").to_string(), "2026-11");
    }

    #[test]
    fn month_contains_its_first_and_last_instant() {
        for month in (0..3_000).map(Month) {
            assert_eq!(Month::of(month.start()), month);
            assert_eq!(Month::of(Timestamp::from_millis(month.next().start().as_millis() - 1)), month);
        }
    }

    #[test]
    fn malformed_months_are_rejected() {
        for text in ["", "2026", "2026-1", "2026-13", "2026-00", "1969-12", "2026-+1", "2026-11-01"] {
            assert_eq!(Month::parse(text), None, "{text}");
        }
    }
}
