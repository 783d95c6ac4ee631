//! Dynamic labels of GetMetricData, such as `${PROP('Dim.Service')}: ${MAX}`.
//!
//! Source: the CloudWatch user guide, "Use dynamic labels".

use jiff::SignedDuration;
use state::Metric;
use types::{Namespace, Steps, Timestamp};

use crate::api_names::format_timestamp;
use crate::budget::{OverBudget, charge};
use crate::statistics::Statistic;

/// Maximum length of an expanded label. Longer ones are truncated.
const LABEL_BYTES: usize = 4_096;
/// Cost of expanding a placeholder, excluding the cost per data point.
const PLACEHOLDER_STEPS: usize = 2_048;

/// A query result, with everything that its label can refer to.
#[derive(Debug)]
pub struct Labeled<'a> {
    /// The label to use if the query specifies none.
    pub default_label: &'a str,
    /// The account and region.
    pub home: &'a Namespace,
    pub metric: &'a Metric,
    pub statistic: Statistic,
    pub period_seconds: u32,
    /// The data points of all pages, oldest first.
    pub points: &'a [(Timestamp, f64)],
    /// The time of the request.
    pub now: Timestamp,
}

impl Labeled<'_> {
    /// Expands the placeholders in a label. Unknown placeholders are left unchanged, and those without data become
    /// `--`.
    pub fn expand(&self, template: &str, steps: &Steps) -> Result<String, OverBudget> {
        let mut parts = template.split("${");
        let mut label = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            charge(steps, PLACEHOLDER_STEPS + 16 * self.points.len())?;
            match part.split_once('}').and_then(|(name, rest)| Some((self.value_of(name)?, rest))) {
                Some((value, rest)) => label.extend([value.as_str(), rest]),
                None => label.extend(["${", part]),
            }
            label.truncate(label.floor_char_boundary(LABEL_BYTES));
        }
        Ok(label)
    }

    fn value_of(&self, name: &str) -> Option<String> {
        match name.strip_prefix("PROP(").and_then(|rest| rest.strip_suffix(')')) {
            Some(property) => self.property(property.trim_matches(['\'', '"'])),
            None if name == "LABEL" => Some(self.default_label.to_owned()),
            None => Some(self.aggregate(name)?.unwrap_or_else(|| "--".to_owned())),
        }
    }

    fn property(&self, name: &str) -> Option<String> {
        Some(match name {
            "AccountId" | "AccountLabel" => self.home.account.to_string(),
            "MetricName" => self.metric.name.to_string(),
            "Namespace" => self.metric.namespace.to_string(),
            "Period" => self.period_seconds.to_string(),
            "Region" => self.home.region.to_string(),
            "Stat" => self.statistic.to_string(),
            _ => {
                let wanted = name.strip_prefix("Dim.")?;
                let found = self.metric.dimensions.iter().find(|dimension| *dimension.name == *wanted);
                found.map_or("--", |dimension| &*dimension.value).to_owned()
            }
        })
    }

    /// Returns `None` for an unknown name, and `Some(None)` if there are no data points.
    fn aggregate(&self, name: &str) -> Option<Option<String>> {
        let first = self.points.first();
        let last = self.points.last();
        let min = self.points.iter().min_by(|one, other| one.1.total_cmp(&other.1));
        let max = self.points.iter().max_by(|one, other| one.1.total_cmp(&other.1));
        let sum = first.map(|_| self.points.iter().map(|(_, value)| value).sum::<f64>());
        let (point, suffix) = match name {
            "DATAPOINT_COUNT" => return Some(Some(self.points.len().to_string())),
            "SUM" => return Some(sum.map(number)),
            "AVG" => return Some(sum.map(|sum| number(sum / self.points.len() as f64))),
            "FIRST_LAST_RANGE" => return Some(first.zip(last).map(|(one, other)| number((other.1 - one.1).abs()))),
            "MIN_MAX_RANGE" => return Some(min.zip(max).map(|(one, other)| number(other.1 - one.1))),
            "FIRST_LAST_TIME_RANGE" => return Some(first.zip(last).map(|(one, other)| between(one.0, other.0))),
            "MIN_MAX_TIME_RANGE" => return Some(min.zip(max).map(|(one, other)| between(one.0, other.0))),
            _ => [("FIRST", first), ("LAST", last), ("MIN", min), ("MAX", max)]
                .into_iter()
                .find_map(|(prefix, point)| Some((point, name.strip_prefix(prefix)?)))?,
        };
        match suffix {
            "" => Some(point.map(|point| number(point.1))),
            "_TIME" => Some(point.map(|point| format_timestamp(point.0, "%Y-%m-%dT%H:%M:%SZ"))),
            "_TIME_RELATIVE" => Some(point.map(|point| between(point.0, self.now))),
            _ => None,
        }
    }
}

/// Formats a number with at most six decimal places.
fn number(value: f64) -> String {
    format!("{value:.6}").trim_end_matches('0').trim_end_matches('.').to_owned()
}

fn between(one: Timestamp, other: Timestamp) -> String {
    let seconds = one.as_millis().abs_diff(other.as_millis()) / 1_000;
    format!("{:#}", SignedDuration::from_secs(i64::try_from(seconds).unwrap_or(i64::MAX)))
}

#[cfg(test)]
mod tests {
    use types::{AccountId, Region};

    use super::*;

    fn expand(template: &str, points: &[(u64, f64)]) -> String {
        let account = AccountId::from_number(123_456_789_012).unwrap();
        let points: Vec<_> = points.iter().map(|(at, value)| (Timestamp::from_millis(at * 60_000), *value)).collect();
        let labeled = Labeled {
            default_label: "orders Sum",
            home: &Namespace { account, region: Region::parse("us-east-1").unwrap() },
            metric: &crate::aggregation::metric("Shop", "orders", &[("Site", "${SUM}")]),
            statistic: Statistic::Sum,
            period_seconds: 60,
            points: &points,
            now: Timestamp::from_millis(3_720_000),
        };
        labeled.expand(template, &Steps::default()).unwrap()
    }

    #[test]
    fn placeholders_are_expanded_once() {
        for (template, expected) in [
            ("${LABEL}: ${PROP('Namespace')}/${PROP('MetricName')}", "orders Sum: Shop/orders"),
            ("${PROP('Dim.Site')} ${PROP('Dim.Other')} ${PROP('Stat')} ${PROP('Period')}", "${SUM} -- Sum 60"),
            ("${FIRST} ${LAST} ${MIN} ${MAX} ${SUM} ${AVG} ${DATAPOINT_COUNT}", "2 0 0 10 12 4 3"),
            ("${MAX_TIME} ${MAX_TIME_RELATIVE} ${FIRST_LAST_TIME_RANGE}", "1970-01-01T00:01:00Z 1h 1m 2m"),
            ("${MAXIMUM} ${PROP('Other')} ${open", "${MAXIMUM} ${PROP('Other')} ${open"),
        ] {
            assert_eq!(expand(template, &[(0, 2.0), (1, 10.0), (2, 0.0)]), expected);
        }
        assert_eq!(expand("${AVG} ${LAST} ${DATAPOINT_COUNT}", &[]), "-- -- 0");
    }
}
