//! Cron expressions without the limits of Secrets Manager, in the dialects of EventBridge and crontab.
//!
//! Backup schedules use these expressions.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use jiff::civil::{Date, Weekday};
use types::Timestamp;

use super::{
    BitSet, DAY_NAMES, DAYS_OF_MONTH, DAYS_OF_WEEK, Day, Days, MONTH_NAMES, MONTHS, parse_days_of_month,
    parse_days_of_week, unsigned,
};
use crate::schedule::number;

const MS_PER_MINUTE: u64 = 60_000;
const MINUTES_PER_DAY: u64 = 24 * 60;
/// The years that EventBridge allows.
const YEARS: RangeInclusive<u64> = 1970..=2199;
/// In a crontab, both 0 and 7 are Sunday.
const CRONTAB_DAYS_OF_WEEK: RangeInclusive<u64> = 0..=7;

/// An invalid cron expression.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTimetable {
    /// The expression is in neither dialect.
    #[error(
        "expected cron(MINUTE HOUR DAY-OF-MONTH MONTH DAY-OF-WEEK YEAR), a five-field crontab expression, or \
         rate(...) between 4 hours and 1000 days"
    )]
    Syntax,
    /// The name and the text of an invalid field.
    #[error("invalid {0} field {1:?}")]
    Field(&'static str, String),
    /// The day fields violate EventBridge's rule. This also rejects six-field expressions that start with seconds.
    #[error("with six fields, exactly one of day-of-month and day-of-week must be ?")]
    Days,
    /// An impossible date, such as February 30.
    #[error("the expression matches no date")]
    Never,
}

/// The minutes that a cron expression matches, in UTC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timetable {
    minutes: BTreeSet<u64>,
    hours: BTreeSet<u64>,
    days_of_month: DaysOfMonth,
    days_of_week: Days,
    /// True if matching one of the two day fields is enough, as in a crontab line that restricts both.
    either_day: bool,
    months: BTreeSet<u64>,
    years: BTreeSet<u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct DaysOfMonth {
    days: Days,
    /// `15W`: the weekday nearest to that day, within the month.
    near: BitSet,
    /// `LW`: the last weekday of the month.
    last_weekday: bool,
    /// `L-2`: that many days before the last day of the month.
    before_last: BitSet,
}

impl Timetable {
    /// Parses `cron(...)` with EventBridge's six fields, five crontab fields with or without `cron(...)`, or a crontab
    /// shorthand such as `@daily`.
    ///
    /// # Errors
    /// [`InvalidTimetable`] names the first invalid field.
    pub fn parse(expression: &str) -> Result<Self, InvalidTimetable> {
        let expression = expression.trim();
        let wrapped = expression.strip_prefix("cron(").and_then(|rest| rest.strip_suffix(')'));
        let fields: Vec<&str> = wrapped.unwrap_or(expand_shorthand(expression)).split_ascii_whitespace().collect();
        let (minute, hour, of_month, month, of_week, year) = match fields[..] {
            [minute, hour, of_month, month, of_week] => (minute, hour, of_month, month, of_week, None),
            [minute, hour, of_month, month, of_week, year] if wrapped.is_some() => {
                (minute, hour, of_month, month, of_week, Some(year))
            }
            _ => return Err(InvalidTimetable::Syntax),
        };
        if year.is_some() && (of_month == "?") == (of_week == "?") {
            return Err(InvalidTimetable::Days);
        }
        let [of_month, of_week] = [of_month, of_week].map(|text| if text == "?" { "*" } else { text });
        let parse_of_week = if year.is_some() { parse_eventbridge_days_of_week } else { parse_crontab_days_of_week };
        let timetable = Self {
            minutes: field("minute", minute, |text| parse_list(text, 0..=59, &[]))?,
            hours: field("hour", hour, |text| parse_list(text, 0..=23, &[]))?,
            days_of_month: field("day-of-month", of_month, DaysOfMonth::parse)?,
            months: field("month", month, |text| parse_list(text, MONTHS, &MONTH_NAMES))?,
            days_of_week: field("day-of-week", of_week, parse_of_week)?,
            either_day: !of_month.starts_with('*') && !of_week.starts_with('*'),
            years: field("year", year.unwrap_or("*"), |text| parse_list(text, YEARS, &[]))?,
        };
        timetable.next_after(Timestamp::ZERO).map(|_| timetable).ok_or(InvalidTimetable::Never)
    }

    /// Returns the first matching minute that starts after `after`, if there is one.
    pub fn next_after(&self, after: Timestamp) -> Option<Timestamp> {
        let from = after.as_millis() / MS_PER_MINUTE + 1;
        let mut day = from / MINUTES_PER_DAY;
        let mut date = Day::of(day)?.0;
        while year_of(date) <= *self.years.last()? {
            if self.matches(date) {
                let times =
                    self.hours.iter().flat_map(|hour| self.minutes.iter().map(move |minute| hour * 60 + minute));
                if let Some(minute) = times.map(|time| day * MINUTES_PER_DAY + time).find(|minute| *minute >= from) {
                    return Some(Timestamp::from_millis(minute * MS_PER_MINUTE));
                }
            }
            (day, date) = (day + 1, date.tomorrow().ok()?);
        }
        None
    }

    fn matches(&self, date: Date) -> bool {
        if !self.months.contains(&unsigned(date.month())) || !self.years.contains(&year_of(date)) {
            return false;
        }
        let of_month = self.days_of_month.contains(date);
        let of_week = self.days_of_week.contains(date);
        if self.either_day { of_month || of_week } else { of_month && of_week }
    }
}

impl DaysOfMonth {
    fn parse(field: &str) -> Option<Self> {
        let mut parsed = Self::default();
        let mut last_days = Vec::new();
        let day = |text| number(text).filter(|day| DAYS_OF_MONTH.contains(day));
        let field = field.to_ascii_uppercase();
        for item in field.split(',') {
            if item == "LW" {
                parsed.last_weekday = true;
            } else if let Some(near) = item.strip_suffix('W') {
                parsed.near.insert(day(near)?);
            } else if let Some(offset) = item.strip_prefix("L-") {
                parsed.before_last.insert(day(offset)?);
            } else if item.ends_with('L') {
                last_days.push(item);
            } else {
                parse_list(item, DAYS_OF_MONTH, &[])?.into_iter().for_each(|day| parsed.days.of_month.insert(day));
            }
        }
        if !last_days.is_empty() {
            parsed.days = Days { of_month: parsed.days.of_month, ..parse_days_of_month(&last_days.join(","))? };
        }
        Some(parsed)
    }

    fn contains(&self, date: Date) -> bool {
        let day = unsigned(date.day());
        let length = unsigned(date.days_in_month());
        // The days whose nearest weekday is this one. The search never leaves the month.
        let stands_in_for = match date.weekday() {
            Weekday::Saturday | Weekday::Sunday => 1..1,
            Weekday::Monday if day == 3 => 1..4,
            Weekday::Monday => day - 1..day + 1,
            Weekday::Friday if day + 2 == length => day..day + 3,
            Weekday::Friday => day..(day + 2).min(length + 1),
            _ => day..day + 1,
        };
        self.days.contains(date)
            || self.before_last.contains(length - day)
            || (self.last_weekday && stands_in_for.contains(&length))
            || stands_in_for.into_iter().any(|day| self.near.contains(day))
    }
}

fn field<T>(name: &'static str, text: &str, parse: impl Fn(&str) -> Option<T>) -> Result<T, InvalidTimetable> {
    parse(text).ok_or_else(|| InvalidTimetable::Field(name, text.to_owned()))
}

fn expand_shorthand(expression: &str) -> &str {
    match expression {
        "@hourly" => "0 * * * *",
        "@daily" | "@midnight" => "0 0 * * *",
        "@weekly" => "0 0 * * 0",
        "@monthly" => "0 0 1 * *",
        "@yearly" | "@annually" => "0 0 1 1 *",
        fields => fields,
    }
}

fn year_of(date: Date) -> u64 {
    u64::try_from(date.year()).unwrap_or_default()
}

/// Sunday is 1. `6L` is the last Friday of the month, and `6#2` the second.
fn parse_eventbridge_days_of_week(field: &str) -> Option<Days> {
    let (special, plain): (Vec<&str>, Vec<&str>) = field.split(',').partition(|item| item.contains(['#', 'L', 'l']));
    let mut days = if special.is_empty() { Days::default() } else { parse_days_of_week(&special.join(","))? };
    for item in plain {
        parse_list(item, DAYS_OF_WEEK, &DAY_NAMES)?.into_iter().for_each(|day| days.of_week.insert(day));
    }
    Some(days)
}

fn parse_crontab_days_of_week(field: &str) -> Option<Days> {
    let mut days = Days::default();
    parse_list(field, CRONTAB_DAYS_OF_WEEK, &DAY_NAMES)?.into_iter().for_each(|day| days.of_week.insert(day % 7 + 1));
    Some(days)
}

/// Parses a list of `*`, `a` and `a-b`, each with an optional `/step`. A range such as `22-2` wraps around. The first
/// of `names` stands for the start of `range`.
fn parse_list(field: &str, range: RangeInclusive<u64>, names: &[&str]) -> Option<BTreeSet<u64>> {
    let start = *range.start();
    let end = *range.end();
    let value = |text: &str| {
        let named = range.clone().zip(names).find(|(_, name)| name.eq_ignore_ascii_case(text));
        number(text).filter(|value| range.contains(value)).or(named.map(|(value, _)| value))
    };
    let mut values = BTreeSet::new();
    for item in field.split(',') {
        let (span, step) = match item.split_once('/') {
            // A larger step would silently match only the first value.
            Some((span, step)) => (span, Some(number(step).filter(|step| (1..=end - start + 1).contains(step))?)),
            None => (item, None),
        };
        let (first, last) = match span.split_once('-') {
            Some((first, last)) => (value(first)?, value(last)?),
            None if span == "*" || (span.is_empty() && step.is_some()) => (start, end),
            None if step.is_some() => (value(span)?, end),
            None => (value(span)?, value(span)?),
        };
        let span: Vec<u64> =
            if first <= last { (first..=last).collect() } else { (first..=end).chain(start..=last).collect() };
        values.extend(span.into_iter().step_by(usize::try_from(step.unwrap_or(1)).ok()?));
    }
    Some(values)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the first three matches after Friday, 2026-01-30 12:00 UTC.
    fn next_three(expression: &str) -> String {
        let timetable = Timetable::parse(expression).unwrap();
        let times =
            std::iter::successors(Some(Timestamp::from_millis(1_769_774_400_000)), |at| timetable.next_after(*at));
        let text = |at: Timestamp| {
            let at = jiff::Timestamp::from_millisecond(at.as_millis().try_into().unwrap()).unwrap();
            at.strftime("%m-%d %H:%M").to_string()
        };
        times.skip(1).take(3).map(text).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn both_dialects_match_the_expected_times() {
        for (expression, expected) in [
            ("cron(30 2 * * ? *)", "01-31 02:30, 02-01 02:30, 02-02 02:30"),
            ("cron(0 2,14 * * ? *)", "01-30 14:00, 01-31 02:00, 01-31 14:00"),
            ("cron(0 */6 * * ? *)", "01-30 18:00, 01-31 00:00, 01-31 06:00"),
            ("cron(* * * * ? *)", "01-30 12:01, 01-30 12:02, 01-30 12:03"),
            ("cron(0 23-1 ? * sat-sun *)", "01-31 00:00, 01-31 01:00, 01-31 23:00"),
            ("cron(5 0 ? * 2 *)", "02-02 00:05, 02-09 00:05, 02-16 00:05"),
            ("cron(5 0 ? * 6L,MON#1 *)", "02-02 00:05, 02-27 00:05, 03-02 00:05"),
            ("cron(5 0 1W 2,4,8 ? *)", "02-02 00:05, 04-01 00:05, 08-03 00:05"),
            ("cron(5 0 LW FEB,MAR,MAY ? *)", "02-27 00:05, 03-31 00:05, 05-29 00:05"),
            ("cron(5 0 L,L-2 * ? *)", "01-31 00:05, 02-26 00:05, 02-28 00:05"),
            ("cron(5 0 1 6 ? 2025-2026)", "06-01 00:05"),
            ("5 0 * * 2", "02-03 00:05, 02-10 00:05, 02-17 00:05"),
            ("cron(5 0 4 * 7)", "02-01 00:05, 02-04 00:05, 02-08 00:05"),
            ("@weekly", "02-01 00:00, 02-08 00:00, 02-15 00:00"),
        ] {
            assert_eq!(next_three(expression), expected, "{expression}");
        }
    }

    #[test]
    fn invalid_expressions_are_rejected_with_the_cause() {
        for (expression, cause) in [
            ("", "expected cron("),
            ("0 30 2 * * ?", "expected cron("),
            ("cron(0 30 2 * * ?)", "must be ?"),
            ("60 2 * * *", "minute field"),
            ("*/90 * * * *", "minute field"),
            ("0 */0 * * *", "hour field"),
            ("0 2 99W * *", "day-of-month field"),
            ("cron(0 2 ? * 0 *)", "day-of-week field"),
            ("cron(0 2 * * ? 26)", "year field"),
            ("30 2 30 2 *", "no date"),
        ] {
            let error = Timetable::parse(expression).unwrap_err().to_string();
            assert!(error.contains(cause), "{expression}: {error}");
        }
    }
}
