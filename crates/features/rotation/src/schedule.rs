//! Rotation schedules and their windows. All times are in UTC.
//!
//! Hourly rates count from a fixed midnight. If they counted from the last rotation, a rotation late in its window
//! would bring the next one too close. A window that passes while the cluster cannot rotate is skipped in favour of the
//! next one. With a rate in days, a secret that missed its window is due again every day.

use types::Timestamp;

use crate::cron::{Cron, Day};

const MS_PER_HOUR: u64 = 3_600_000;
const HOURS_PER_DAY: u64 = 24;
/// The shortest rotation interval. Source: `RotationRulesType` in the AWS API reference.
const MIN_HOURS: u64 = 4;
/// The maximum of AutomaticallyAfterDays.
const MAX_DAYS: u64 = 1_000;

/// Invalid rotation rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSchedule {
    #[error(
        "The schedule expression must be of the form rate(Value Unit) or cron(Minutes Hours Day-of-month Month Day-of-week Year)."
    )]
    Expression,
    #[error("The rate must be a number of hours or days, at least 4 hours and at most 1000 days.")]
    Rate,
    #[error("A cron expression must have six fields.")]
    Fields,
    #[error("The Minutes field must be 0.")]
    Minutes,
    #[error("The Hours field must be an hour from 0 to 23, optionally followed by an increment of at least 4 hours.")]
    Hours,
    #[error("The Day-of-month field is not valid.")]
    DayOfMonth,
    #[error("The Month field is not valid.")]
    Month,
    #[error("The Day-of-week field is not valid.")]
    DayOfWeek,
    #[error("Exactly one of the Day-of-month and Day-of-week fields must be ?.")]
    DayFields,
    #[error("The Year field must be *.")]
    Year,
    #[error("The schedule expression matches no date.")]
    Never,
    #[error("Duration must be at least 1 hour, at most 24 hour.")]
    Duration,
    /// For a rate expression, the window extends into the next window or the next day.
    #[error("Duration cannot be greater than Rate in hour.")]
    LongerThanRate,
    /// For a cron expression, the window extends into the next window or the next UTC day.
    #[error("Starting hour and duration must be within a day.")]
    PastMidnight,
}

/// The period in which a rotation should run. It consists of whole hours within one UTC day.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    /// Inclusive.
    pub start: Timestamp,
    /// Exclusive.
    pub end: Timestamp,
}

impl Window {
    /// Returns the last second of the window. AWS reports this as NextRotationDate, so that the date falls on the
    /// window's day.
    pub const fn last_second(&self) -> Timestamp {
        Timestamp::from_millis(self.end.as_millis().saturating_sub(1_000))
    }
}

/// A secret's rotation schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    starts: Recurrence,
    /// The window length. `None` means the rest of the day.
    hours: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Recurrence {
    /// At midnight, this many days after the day on which the value last changed.
    EveryDays(u64),
    /// Counted from a fixed midnight, so that windows cannot come too close together.
    EveryHours(u64),
    Cron(Cron),
}

impl Schedule {
    /// Creates the schedule for `AutomaticallyAfterDays`.
    ///
    /// # Errors
    /// [`InvalidSchedule::Rate`] if `days` is out of range, and [`InvalidSchedule::Duration`] for an invalid duration.
    pub fn after_days(days: u64, duration: Option<&str>) -> Result<Self, InvalidSchedule> {
        if !(1..=MAX_DAYS).contains(&days) {
            return Err(InvalidSchedule::Rate);
        }
        Ok(Self { starts: Recurrence::EveryDays(days), hours: duration.map(duration_hours).transpose()? })
    }

    /// Parses a `ScheduleExpression`.
    ///
    /// # Errors
    /// Fails if the expression or the duration is invalid, or if the duration does not fit the schedule.
    pub fn parse(expression: &str, duration: Option<&str>) -> Result<Self, InvalidSchedule> {
        let starts = match (argument_of("rate", expression), argument_of("cron", expression)) {
            (Some(rate), _) => parse_rate(rate)?,
            (None, Some(cron)) => Recurrence::Cron(Cron::parse(cron)?),
            (None, None) => return Err(InvalidSchedule::Expression),
        };
        let given = duration.map(duration_hours).transpose()?;
        if given.is_some_and(|hours| hours > starts.max_window_hours()) {
            let is_rate = matches!(starts, Recurrence::EveryHours(_) | Recurrence::EveryDays(_));
            return Err(if is_rate { InvalidSchedule::LongerThanRate } else { InvalidSchedule::PastMidnight });
        }
        let hours = given.or(if starts.is_in_hours() { Some(1) } else { None });
        Ok(Self { starts, hours })
    }

    /// Returns the first window that starts after `after`, or `None` if it is beyond the supported calendar range.
    pub fn next_window(&self, after: Timestamp) -> Option<Window> {
        let start_hour = match &self.starts {
            Recurrence::EveryDays(days) => (day_of(after) + days).checked_mul(HOURS_PER_DAY)?,
            Recurrence::EveryHours(hours) => (hour_of(after) / hours + 1).checked_mul(*hours)?,
            Recurrence::Cron(cron) => next_start_hour(cron, hour_of(after))?,
        };
        let rest_of_day = HOURS_PER_DAY - start_hour % HOURS_PER_DAY;
        let end_hour = start_hour.checked_add(self.hours.unwrap_or(rest_of_day))?;
        // Reject windows beyond the supported calendar range.
        Day::of(end_hour / HOURS_PER_DAY)?;
        let at = |hour: u64| hour.checked_mul(MS_PER_HOUR).map(Timestamp::from_millis);
        Some(Window { start: at(start_hour)?, end: at(end_hour)? })
    }

    /// Returns the window of a secret's next rotation: the first one after `counted_from` that has not closed by `now`.
    /// After a failed rotation, the window must also start after the failure.
    ///
    /// With a rate in days, an overdue secret is due again every day.
    pub fn open_window(&self, counted_from: Timestamp, failed: Option<Timestamp>, now: Timestamp) -> Option<Window> {
        let first = self.next_window(counted_from)?;
        let is_open = |window: &Window| window.end > now && failed.is_none_or(|failed| window.start > failed);
        if is_open(&first) {
            return Some(first);
        }
        let each_day = Self { starts: Recurrence::EveryDays(1), hours: self.hours };
        let schedule = if let Recurrence::EveryDays(_) = &self.starts { &each_day } else { self };
        // No window is longer than a day, so an open one started within the last day. From there the search takes only
        // a few steps.
        let since = now.as_millis().max(failed.map_or(0, Timestamp::as_millis));
        let since = since.saturating_sub(HOURS_PER_DAY * MS_PER_HOUR + 1).max(first.start.as_millis());
        let mut window = schedule.next_window(Timestamp::from_millis(since))?;
        while !is_open(&window) {
            window = schedule.next_window(window.start)?;
        }
        Some(window)
    }

    /// Returns the AutomaticallyAfterDays value to report: the number of days between a rotation at `after` and the
    /// next one, clamped to 1..=1000.
    pub fn automatically_after_days(&self, after: Timestamp) -> u64 {
        let days = match &self.starts {
            Recurrence::EveryDays(days) => *days,
            Recurrence::EveryHours(hours) => hours.div_ceil(HOURS_PER_DAY),
            Recurrence::Cron(_) => {
                self.next_window(after).map_or(MAX_DAYS, |window| day_of(window.start).saturating_sub(day_of(after)))
            }
        };
        days.clamp(1, MAX_DAYS)
    }
}

impl Recurrence {
    /// Returns the longest window, in hours, that never reaches past midnight or into the next window.
    fn max_window_hours(&self) -> u64 {
        match self {
            Self::EveryDays(_) => HOURS_PER_DAY,
            // Windows start at every hour of the day that is a multiple of this number.
            Self::EveryHours(hours) => greatest_common_divisor(*hours, HOURS_PER_DAY),
            Self::Cron(cron) => cron.max_window_hours(),
        }
    }

    const fn is_in_hours(&self) -> bool {
        match self {
            Self::EveryDays(_) => false,
            Self::EveryHours(_) => true,
            Self::Cron(cron) => cron.is_in_hours(),
        }
    }
}

/// Extracts `argument` from `name(argument)`.
fn argument_of<'a>(name: &str, expression: &'a str) -> Option<&'a str> {
    expression.trim().strip_prefix(name)?.strip_prefix('(')?.strip_suffix(')')
}

fn parse_rate(rate: &str) -> Result<Recurrence, InvalidSchedule> {
    let mut words = rate.split_ascii_whitespace();
    let (Some(value), Some(unit), None) = (words.next(), words.next(), words.next()) else {
        return Err(InvalidSchedule::Rate);
    };
    let value = number(value).ok_or(InvalidSchedule::Rate)?;
    match unit {
        "hour" | "hours" if (MIN_HOURS..=MAX_DAYS * HOURS_PER_DAY).contains(&value) => {
            Ok(Recurrence::EveryHours(value))
        }
        "day" | "days" if (1..=MAX_DAYS).contains(&value) => Ok(Recurrence::EveryDays(value)),
        _ => Err(InvalidSchedule::Rate),
    }
}

fn duration_hours(duration: &str) -> Result<u64, InvalidSchedule> {
    let hours = duration.strip_suffix('h').and_then(number);
    hours.filter(|hours| (1..=HOURS_PER_DAY).contains(hours)).ok_or(InvalidSchedule::Duration)
}

/// Parses a number that consists only of digits.
pub(crate) fn number(text: &str) -> Option<u64> {
    let is_number = !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    text.parse().ok().filter(|_| is_number)
}

/// Returns the first hour after `hour` at which a window starts, both in hours since the Unix epoch.
fn next_start_hour(cron: &Cron, hour: u64) -> Option<u64> {
    let today = hour / HOURS_PER_DAY;
    let today_matches = Day::of(today).is_some_and(|day| cron.matches(day));
    let later_today = cron.hours().find(|&start| today_matches && start > hour % HOURS_PER_DAY);
    match later_today {
        Some(start) => Some(today * HOURS_PER_DAY + start),
        None => Some(cron.next_day(today + 1)? * HOURS_PER_DAY + cron.hours().next()?),
    }
}

const fn hour_of(at: Timestamp) -> u64 {
    at.as_millis() / MS_PER_HOUR
}

const fn day_of(at: Timestamp) -> u64 {
    hour_of(at) / HOURS_PER_DAY
}

const fn greatest_common_divisor(a: u64, b: u64) -> u64 {
    if b == 0 { a } else { greatest_common_divisor(b, a % b) }
}

#[cfg(test)]
mod tests;
