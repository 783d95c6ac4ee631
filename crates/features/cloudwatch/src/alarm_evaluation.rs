//! Evaluates metric alarms.
//!
//! Source: the CloudWatch user guide, "How alarm state is evaluated when data is missing".

use std::time::Duration;

use serde_json::json;
use state::{Alarm, AlarmState, Comparison, MetricWatch, MissingData, Monitoring, Point, Series, SeriesKind};
use types::{Steps, Timestamp};

use crate::api_names::{format_timestamp, iso_8601_with_offset};
use crate::budget::{OverBudget, charge};
use crate::decimal::float;
use crate::presets::{SECRET_READS, SECURITY, watched_secret};
use crate::state_change::NewState;
use crate::statistics::{Statistic, periods, series_of};

/// Time allowed for the nodes to report their request metrics after a period ends.
const REPORT_TIME: Duration = Duration::from_secs(15);
/// Number of additional, earlier periods to search when data points are missing.
const EARLIER_PERIODS: u32 = 2;
/// Maximum number of data points listed in a state reason.
const MAX_LISTED_POINTS: usize = 10;
const MINUTE_MS: u64 = 60_000;
/// Cost of finding an alarm's series and formatting a state reason.
const ALARM_STEPS: usize = 1 << 15;

/// Returns the end of the last period that an alarm evaluates at `now`. The result advances every minute, or every
/// period if the period is shorter.
pub fn evaluated_through(watch: &MetricWatch, now: Timestamp) -> Timestamp {
    let step_ms = u64::from(watch.period_seconds.clamp(1, 60)) * 1_000;
    Timestamp::from_millis(now.as_millis().saturating_sub(REPORT_TIME.as_secs() * 1_000) / step_ms * step_ms)
}

/// Returns an alarm's next state, or `None` if it keeps its state.
pub fn evaluate(
    all: &Monitoring,
    alarm: &Alarm,
    watch: &MetricWatch,
    now: Timestamp,
    steps: &Steps,
) -> Result<Option<NewState>, OverBudget> {
    let (Some(statistic), Some(window)) = (Statistic::parse(&watch.statistic), Window::of(watch, now)) else {
        return Ok(None);
    };
    charge(steps, ALARM_STEPS + 4 * window.periods as usize)?;
    let mut found = Vec::new();
    for series in series_of(all, &alarm.home, &watch.metric, watch.unit.as_deref()) {
        for range in window.ranges_since(first_counted(all, alarm, watch, series)) {
            found.extend(periods(all, series, range, watch.period_seconds, now, statistic.is_percentile(), steps)?);
        }
        if !found.is_empty() {
            break;
        }
    }
    let mut values = Vec::new();
    for point in &found {
        values.extend(statistic.of(point, steps)?.map(|value| (point, value)));
    }
    let mut next = decide(alarm, watch, statistic, &window, &values, now);
    if let Some(next) = &mut next
        && let Some(arn) = secret_of(all, alarm, watch)
    {
        next.reason += &format!(" The metric counts the reads of {arn}.");
    }
    Ok(next)
}

/// Returns the time of the first data point that counts. An alarm on too many security events ignores those from before
/// the minute of its creation. Any other alarm looks back, as on AWS: it could take the missing data for a breach.
fn first_counted(all: &Monitoring, alarm: &Alarm, watch: &MetricWatch, series: &Series) -> Timestamp {
    let is_event_count = series.kind == SeriesKind::Counter && *watch.metric.namespace == *SECURITY;
    let fires_on_events = matches!(watch.comparison, Comparison::AtLeast | Comparison::Above)
        && watch.missing_data != Some(MissingData::Breaching);
    let created = (is_event_count && fires_on_events).then(|| all.alarm_created(alarm)).flatten().unwrap_or_default();
    Timestamp::from_millis(created.as_millis() / MINUTE_MS * MINUTE_MS)
}

/// Returns the ARN of the secret whose reads the alarm counts. The metric's name does not reveal it.
fn secret_of<'a>(all: &'a Monitoring, alarm: &Alarm, watch: &MetricWatch) -> Option<&'a str> {
    if *watch.metric.namespace != *SECRET_READS {
        return None;
    }
    let mut filters = all.filters_from(&alarm.home, "");
    watched_secret(&filters.find(|filter| filter.settings.metric == watch.metric)?.settings)
}

/// The evaluation range: the periods that are searched for data points.
struct Window {
    start: Timestamp,
    end: Timestamp,
    period_ms: u64,
    periods: u32,
}

impl Window {
    fn of(watch: &MetricWatch, now: Timestamp) -> Option<Self> {
        let end = evaluated_through(watch, now);
        let period_ms = u64::from(watch.period_seconds.max(1)) * 1_000;
        let periods = watch.evaluation_periods + EARLIER_PERIODS;
        let start = Timestamp::from_millis(end.as_millis().checked_sub(u64::from(periods) * period_ms)?);
        Some(Self { start, end, period_ms, periods })
    }

    /// Returns the window from `since` on: the rest of the period that contains `since`, and then the whole periods.
    fn ranges_since(&self, since: Timestamp) -> impl Iterator<Item = (Timestamp, Timestamp)> {
        let from = since.clamp(self.start, self.end);
        let skipped_ms = (from.as_millis() - self.start.as_millis()).next_multiple_of(self.period_ms);
        let boundary = Timestamp::from_millis(self.start.as_millis() + skipped_ms);
        [(from, boundary), (boundary, self.end)].into_iter().filter(|(from, until)| from < until)
    }
}

/// Compares the statistic of each period with the threshold.
fn decide(
    alarm: &Alarm,
    watch: &MetricWatch,
    statistic: Statistic,
    &Window { start, end, period_ms, periods: period_count }: &Window,
    values: &[(&Point, f64)],
    now: Timestamp,
) -> Option<NewState> {
    let threshold = watch.threshold.parse::<f64>().ok()?;
    if watch.ignores_few_samples == Some(true) && values.iter().any(|(point, _)| has_few_samples(statistic, point)) {
        return None;
    }

    let mut breaches = vec![None; period_count as usize];
    for (point, value) in values {
        let index = usize::try_from((point.at.as_millis() - start.as_millis()) / period_ms).ok()?;
        *breaches.get_mut(index)? = Some(is_breach(watch.comparison, *value, threshold));
    }
    let periods = watch.evaluation_periods;
    let needed = watch.datapoints_to_alarm.unwrap_or(watch.evaluation_periods);
    let missing = watch.missing_data.unwrap_or(MissingData::Missing);
    let value =
        state_of(&breaches, periods as usize, needed as usize, missing).filter(|next| *next != alarm.status.value)?;

    let counted = &values[values.len().saturating_sub(periods as usize)..];
    let shown = &counted[counted.len().saturating_sub(MAX_LISTED_POINTS)..];
    let to_json = |(point, value): &(&Point, f64)| json!({ "timestamp": iso_8601_with_offset(point.at), "sampleCount": float(point.count), "value": value });
    let missing = |back: u64| json!({ "timestamp": iso_8601_with_offset(Timestamp::from_millis(end.as_millis() - back * period_ms)) });
    let evaluated: Vec<_> = match shown {
        [] => (1..=u64::from(periods)).take(MAX_LISTED_POINTS).map(missing).collect(),
        _ => shown.iter().rev().map(to_json).collect(),
    };
    let mut data = json!({
        "version": "1.0",
        "queryDate": iso_8601_with_offset(now),
        "statistic": &*watch.statistic,
        "period": watch.period_seconds,
        "recentDatapoints": shown.iter().map(|(_, value)| value).collect::<Vec<_>>(),
        "threshold": threshold,
        "evaluatedDatapoints": evaluated,
    });
    if let Some((first, _)) = shown.first() {
        data["startDate"] = iso_8601_with_offset(first.at).into();
    }
    if let Some(unit) = &watch.unit {
        data["unit"] = (**unit).into();
    }
    Some(NewState { value, reason: reason(watch, value, counted, threshold), data: Some(data.to_string()) })
}

/// Applies the "M out of N" rule. `breaches` has one entry per period, oldest first, and `needed` of the last `periods`
/// must breach. `None` keeps the current state.
fn state_of(breaches: &[Option<bool>], periods: usize, needed: usize, missing: MissingData) -> Option<AlarmState> {
    let known: Vec<bool> = breaches.iter().rev().flatten().copied().take(periods).collect();
    let breaching = known.iter().filter(|is_breach| **is_breach).count();
    let by_count = |count: usize| Some(if count >= needed { AlarmState::Alarm } else { AlarmState::Ok });
    match missing {
        _ if known.len() == periods => by_count(breaching),
        MissingData::Breaching => by_count(breaching + periods - known.len()),
        MissingData::NotBreaching => by_count(breaching),
        MissingData::Missing if known.is_empty() => Some(AlarmState::InsufficientData),
        _ if breaching < known.len() => by_count(breaching),
        MissingData::Ignore => None,
        // All known periods breach. The alarm fires once the oldest is at least `needed` periods old.
        MissingData::Missing => {
            let age = breaches.len() - breaches.iter().position(Option::is_some)?;
            (age >= needed).then_some(AlarmState::Alarm)
        }
    }
}

fn is_breach(comparison: Comparison, value: f64, threshold: f64) -> bool {
    match comparison {
        Comparison::AtLeast => value >= threshold,
        Comparison::Above => value > threshold,
        Comparison::Below => value < threshold,
        Comparison::AtMost => value <= threshold,
    }
}

/// Returns whether fewer than ten samples lie beyond a percentile. Source: the user guide, "Percentile-based alarms".
fn has_few_samples(statistic: Statistic, point: &Point) -> bool {
    matches!(statistic, Statistic::Percentile(percent) if float(point.count) * percent.min(100.0 - percent) < 1_000.0)
}

/// Formats the state reason with AWS's wording.
fn reason(watch: &MetricWatch, state: AlarmState, counted: &[(&Point, f64)], threshold: f64) -> String {
    let counting = |count: usize, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
    let was = |count: usize| if count == 1 { "was" } else { "were" };
    let periods = watch.evaluation_periods as usize;
    if state == AlarmState::InsufficientData {
        return format!("Insufficient Data: {} {} unknown.", counting(periods, "datapoint"), was(periods));
    }
    let treated = match watch.missing_data {
        Some(MissingData::Breaching) => Some("Breaching"),
        Some(MissingData::NotBreaching) => Some("NonBreaching"),
        _ => None,
    };
    let missing = periods - counted.len();
    let of_missing = treated.filter(|_| missing > 0).map(|treated| {
        format!(" and {} {} treated as [{treated}]", counting(missing, "missing datapoint"), was(missing))
    });
    let of_missing = of_missing.unwrap_or_default();
    let is_alarm = state == AlarmState::Alarm;
    let deciding = counted.iter().rev().filter(|(_, value)| is_breach(watch.comparison, *value, threshold) == is_alarm);
    let count = deciding.clone().count();
    let named = deciding.take(MAX_LISTED_POINTS);
    let named: Vec<String> = named
        .map(|(point, value)| format!("{value:?} ({})", format_timestamp(point.at, "%d/%m/%y %H:%M:%S")))
        .collect();
    if count == 0 {
        return format!(
            "Threshold Crossed: no datapoints were received for {}{of_missing}.",
            counting(missing, "period")
        );
    }
    let side = match watch.comparison {
        Comparison::AtLeast => "greater than or equal to",
        Comparison::Above => "greater than",
        Comparison::Below => "less than",
        Comparison::AtMost => "less than or equal to",
    };
    format!(
        "Threshold Crossed: {} [{}] {} {}{side} the threshold ({threshold:?}){of_missing}.",
        counting(count, "datapoint"),
        named.join(", "),
        was(count),
        if is_alarm { "" } else { "not " },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The two tables from AWS's guide. Each row has the data points (oldest first), how many of 3 must breach, and the
    /// resulting states for `missing`, `ignore`, `breaching` and `notBreaching`. `=` keeps the state.
    const TABLES: [(&str, usize, &str); 10] = [
        ("0-X-X", 3, "OOOO"),
        ("0----", 3, "OOOO"),
        ("-----", 3, "I=AO"),
        ("0XX-X", 3, "AAAA"),
        ("--X--", 3, "A=AO"),
        ("0-X-X", 2, "AAAA"),
        ("00X0X", 2, "AAAA"),
        ("0-X--", 2, "OOAO"),
        ("----0", 2, "OOAO"),
        ("---X-", 2, "A=AO"),
    ];

    #[test]
    fn shortened_window_keeps_its_period_boundaries() {
        let at = Timestamp::from_millis;
        let window = Window { start: at(100), end: at(400), period_ms: 100, periods: 3 };
        let ranges = |since| window.ranges_since(at(since)).collect::<Vec<_>>();
        assert_eq!(ranges(0), [(at(100), at(400))]);
        assert_eq!(ranges(250), [(at(250), at(300)), (at(300), at(400))]);
        assert_eq!(ranges(500), []);
    }

    #[test]
    fn missing_data_handling_matches_aws_tables() {
        for (points, needed, expected) in TABLES {
            let breaches: Vec<_> = points.chars().map(|point| (point != '-').then_some(point == 'X')).collect();
            let letter = |(_, missing)| state_of(&breaches, 3, needed, missing).map_or("=", |state| &state.name()[..1]);
            assert_eq!(crate::MISSING_DATA.map(letter).concat(), expected, "{points}, {needed} of 3");
        }
    }
}
