//! Per-period statistics of a metric.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use state::{Metric, Monitoring, Point, Series, SeriesKind};
use types::{Decimal, Namespace, Steps, Timestamp};

use crate::budget::{OverBudget, charge};
use crate::decimal::float;

const MINUTE_MS: u64 = 60_000;
/// Maximum number of distinct values that a period retains for percentiles.
const VALUES_PER_PERIOD: usize = 2_000;
/// Cost of adding a point to its period, and of merging one of its distinct values.
const POINT_STEPS: usize = 128;
const MERGE_STEPS: usize = 16;
/// Cost of converting a decimal to a float.
const FLOAT_STEPS: usize = 256;

/// An aggregate of all values in a period.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Statistic {
    SampleCount,
    Average,
    Sum,
    Minimum,
    Maximum,
    /// The smallest value that is greater than or equal to this percentage of the values.
    Percentile(f64),
}

impl Statistic {
    /// All statistics except percentiles, by API name.
    pub const NAMED: [(&'static str, Self); 5] = [
        ("SampleCount", Self::SampleCount),
        ("Average", Self::Average),
        ("Sum", Self::Sum),
        ("Minimum", Self::Minimum),
        ("Maximum", Self::Maximum),
    ];

    /// Parses a statistic name, or a percentile from `p0` to `p100`.
    pub fn parse(text: &str) -> Option<Self> {
        let named = Self::NAMED.iter().find(|(name, _)| *name == text).map(|(_, statistic)| *statistic);
        named.or_else(|| {
            let percent = float(Decimal::parse(text.strip_prefix('p').filter(|digits| digits.len() <= 14)?)?);
            (0.0..=100.0).contains(&percent).then_some(Self::Percentile(percent))
        })
    }

    /// Returns whether the statistic needs the distinct values of a period.
    pub const fn is_percentile(self) -> bool {
        matches!(self, Self::Percentile(_))
    }

    /// Computes the statistic for a period. Returns `None` for a percentile if the individual values were not retained.
    pub fn of(self, point: &Point, steps: &Steps) -> Result<Option<f64>, OverBudget> {
        let values = if self.is_percentile() { point.values.len() } else { 0 };
        charge(steps, FLOAT_STEPS * (2 + values))?;
        Ok(self.compute(point))
    }

    fn compute(self, point: &Point) -> Option<f64> {
        Some(match self {
            Self::SampleCount => float(point.count),
            Self::Average => float(point.sum) / float(point.count),
            Self::Sum => float(point.sum),
            Self::Minimum => float(point.min),
            Self::Maximum => float(point.max),
            Self::Percentile(percent) => {
                let rank = float(point.count) * percent / 100.0;
                let mut seen = 0.0;
                let reached = point.distribution()?.into_iter().find(|one| {
                    seen += float(one.count);
                    seen >= rank
                });
                float(reached.map_or(point.max, |one| one.value))
            }
        })
    }
}

impl fmt::Display for Statistic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Percentile(percent) => write!(f, "p{percent}"),
            named => fmt::Debug::fmt(named, f),
        }
    }
}

/// Returns the series of a metric, sorted by unit. If `unit` is given, returns only the series with that unit.
pub fn series_of<'a>(
    all: &'a Monitoring,
    home: &Namespace,
    metric: &Metric,
    unit: Option<&str>,
) -> Vec<&'a Arc<Series>> {
    let metric = metric.clone().sorted();
    let of_metric = all.series_from(home, &metric).take_while(|series| series.metric == metric);
    of_metric.filter(|series| unit.is_none_or(|unit| *series.unit == *unit)).collect()
}

/// Returns the periods of a series that have data, oldest first.
///
/// The first period begins at the start of `range`. A gauge has values up to `now`. Merging distinct values dominates
/// the cost, so they are retained only if `for_percentiles` is set.
pub fn periods(
    all: &Monitoring,
    series: &Series,
    range: (Timestamp, Timestamp),
    period_seconds: u32,
    now: Timestamp,
    for_percentiles: bool,
    steps: &Steps,
) -> Result<Vec<Point>, OverBudget> {
    let (from, until) = range;
    let period_ms = u64::from(period_seconds.max(1)) * 1_000;
    let start_of = |at: Timestamp| from.as_millis() + (at.as_millis() - from.as_millis()) / period_ms * period_ms;
    let mut periods: BTreeMap<u64, Point> = BTreeMap::new();
    let mut add = |point: &Point| {
        let start = start_of(point.at);
        let values = if for_percentiles { point.values.clone() } else { Vec::new() };
        let point = Point { at: Timestamp::from_millis(start), values, ..*point };
        let merged = point.values.len() + periods.get(&start).map_or(0, |period| period.values.len());
        charge(steps, POINT_STEPS + MERGE_STEPS * merged)?;
        let max_values = if for_percentiles { VALUES_PER_PERIOD } else { 0 };
        periods.entry(start).and_modify(|period| period.add_with_limit(&point, max_values)).or_insert(point);
        Ok::<(), OverBudget>(())
    };
    // Finding the first point scans one state record per tier.
    charge(steps, 32 * POINT_STEPS)?;
    if series.kind != SeriesKind::Gauge {
        all.points(series.uid, from, until).try_for_each(add)?;
        return Ok(periods.into_values().collect());
    }
    let mut changes: Vec<&Point> = all.point_before(series.uid, from).into_iter().collect();
    changes.extend(all.points(series.uid, from, until));
    charge(steps, MERGE_STEPS * changes.len())?;
    changes.sort_by_key(|point| point.at);
    let last = until.min(now.next()).as_millis();
    let ends = changes.iter().skip(1).map(|next| next.at.as_millis().min(last)).chain([last]);
    for (point, end) in changes.iter().zip(ends).filter(|(point, _)| point.count > Decimal::ZERO) {
        // The value counts once for each minute that starts while it is in effect.
        let mut minute = point.at.max(from).as_millis().next_multiple_of(MINUTE_MS);
        while minute < end {
            let at = Timestamp::from_millis(minute);
            let minutes = (end.min(start_of(at) + period_ms) - minute).div_ceil(MINUTE_MS);
            add(&Point::of(at, point.min, minutes))?;
            minute += minutes * MINUTE_MS;
        }
    }
    Ok(periods.into_values().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statistics_match_sample_values() {
        let mut point = Point::of(Timestamp::ZERO, 1.into(), 1);
        (2..=100).for_each(|value| point.add(&Point::of(Timestamp::ZERO, value.into(), 1)));
        let of = |name| Statistic::parse(name).unwrap().compute(&point).unwrap();
        let names = ["SampleCount", "Average", "Sum", "Minimum", "Maximum", "p0", "p50", "p99.5", "p100"];
        assert_eq!(names.map(of), [100.0, 50.5, 5_050.0, 1.0, 100.0, 1.0, 50.0, 100.0, 100.0]);
        assert!(["sum", "p", "p101", "p-1", "tm99"].into_iter().all(|name| Statistic::parse(name).is_none()));
    }

    #[test]
    fn too_many_values_disable_percentiles() {
        let mut point = Point::of(Timestamp::ZERO, 0.into(), 1);
        (1..=150).for_each(|value| point.add(&Point::of(Timestamp::ZERO, value.into(), 1)));
        assert_eq!(
            (Statistic::Percentile(50.0).compute(&point), Statistic::Maximum.compute(&point)),
            (None, Some(150.0))
        );
    }
}
