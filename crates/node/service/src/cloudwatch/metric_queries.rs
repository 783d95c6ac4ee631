//! Operations that read metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ::cloudwatch::{Labeled, OverBudget, Statistic, periods, series_of};
use api::monitoring::{GetMetricDataInput, GetMetricStatisticsInput, ListMetricsInput, MetricDataQueryInput};
use api::{omit_if_empty, responses};
use state::{Metric, Monitoring, Point, Series, SeriesKind};
use types::{ApiError, Decimal, Namespace, Steps, Timestamp};

use super::describe_alarms::ORDERS;
use super::validate::{
    self, DIMENSIONS, NAME, bad_token, combination, dimensions_output, invalid, metric_bytes, missing, over_budget,
    page, page_length, validation_error,
};
use super::workers::offload;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::validate::Constraints;
use crate::pipeline::{Read, RequestContext};

// Limits from the CloudWatch API reference.
const QUERIES: usize = 500;
const DATA_POINTS: usize = 100_800;
const STATISTICS_POINTS: u64 = 1_440;
const METRICS_PAGE: usize = 500;
/// Cost per statistic in `GetMetricStatistics`, which is not paginated. This limits a response to 32,768 values.
const STATISTIC_STEPS: u64 = 1 << 15;
const HOUR_SECONDS: u64 = 60 * 60;
const DAY_SECONDS: u64 = 24 * HOUR_SECONDS;

use_case! {
    /// Returns one statistic for each of several metrics.
    GetMetricData(GetMetricDataInput => DataQuery) -> Results = data_query;
    /// Returns several statistics for one metric.
    GetMetricStatistics(GetMetricStatisticsInput => StatisticsQuery) -> Datapoints = statistics_query;
    /// Lists the metrics that have recent data points.
    ListMetrics(ListMetricsInput => ListQuery) -> Metrics = list_query;
}

no_resource!(DataQuery, StatisticsQuery, ListQuery);

/// The part of a [`RequestContext`] that a query needs on a worker thread.
struct Snapshot {
    all: Monitoring,
    home: Namespace,
    now: Timestamp,
}

/// Runs a query on a worker thread.
async fn run<T: Send + 'static>(
    ctx: &RequestContext<'_>,
    query: impl FnOnce(&Snapshot, &Steps) -> Result<T, OverBudget> + Send + 'static,
) -> Result<T, ApiError> {
    let snapshot = Snapshot { all: ctx.state().monitoring().clone(), home: ctx.namespace.clone(), now: ctx.now };
    offload(ctx, move |steps| query(&snapshot, steps)).await?.map_err(over_budget)
}

/// A metric, an optional unit and an aggregation period.
#[derive(Clone)]
struct MetricSelection {
    metric: Metric,
    unit: Option<Arc<str>>,
    period_seconds: u32,
}

impl MetricSelection {
    /// Returns the aggregated periods for each unit that has data.
    fn find<'s>(
        &self,
        (from, until): Range,
        for_percentiles: bool,
        Snapshot { all, home, now }: &'s Snapshot,
        steps: &Steps,
    ) -> Result<Vec<(&'s Series, Vec<Point>)>, OverBudget> {
        // Older data points are stored at a coarser resolution than this period.
        let retention_days = match self.period_seconds {
            ..300 => 15,
            300..3_600 => 63,
            _ => 455,
        };
        let period_ms = u64::from(self.period_seconds) * 1_000;
        let step_ms = if self.period_seconds < 60 { period_ms } else { 60_000 };
        let from = from.as_millis() / step_ms * step_ms;
        let too_old = now.as_millis().saturating_sub(retention_days * DAY_SECONDS * 1_000).saturating_sub(from);
        let range = (Timestamp::from_millis(from + too_old / period_ms * period_ms), until);
        let mut found = Vec::new();
        for series in series_of(all, home, &self.metric, self.unit.as_deref()) {
            let points = periods(all, series, range, self.period_seconds, *now, for_percentiles, steps)?;
            found.extend((!points.is_empty()).then_some((series.as_ref(), points)));
        }
        Ok(found)
    }
}

/// A half-open time range.
type Range = (Timestamp, Timestamp);

fn range(start: Option<Timestamp>, end: Option<Timestamp>) -> Result<Range, ApiError> {
    Ok((start.ok_or_else(|| missing("StartTime"))?, end.ok_or_else(|| missing("EndTime"))?))
}

fn period(given: Option<i64>) -> Result<u32, ApiError> {
    let seconds = u32::try_from(given.ok_or_else(|| missing("Period"))?).ok();
    let seconds = seconds.filter(|seconds| *seconds > 0 && (*seconds < 60 || seconds % 60 == 0));
    seconds.ok_or_else(|| invalid("The parameter Period must be a multiple of 60, or from 1 to 59."))
}

#[derive(Clone)]
pub(crate) struct DataQuery {
    queries: Arc<[Query]>,
    range: Range,
    is_ascending: bool,
    size: usize,
    /// The index of the page's first query, and the number of that query's data points returned on earlier pages.
    from: (usize, usize),
}

struct Query {
    id: String,
    label: Option<String>,
    wanted: MetricSelection,
    statistic: Statistic,
}

fn data_query(input: GetMetricDataInput, _: &Namespace) -> Result<DataQuery, ApiError> {
    let mut constraints = Constraints::default();
    let given = input.metric_data_queries.unwrap_or_default();
    constraints.list_length("metricDataQueries", Some(given.len()), 1..=QUERIES);
    let is_ascending = constraints.one_of("scanBy", input.scan_by.as_deref(), &ORDERS).unwrap_or_default();
    let size = constraints.number("maxDatapoints", input.max_datapoints, 1..=i32::MAX.into());
    constraints.finish()?;
    let range = range(input.start_time, input.end_time)?;
    if range.0 > range.1 {
        return Err(validation_error("The parameter EndTime must be greater than StartTime."));
    }
    let mut queries = Vec::new();
    let mut ids = BTreeSet::new();
    for (index, given) in given.into_iter().enumerate() {
        let is_returned = given.return_data != Some(false);
        let query = query(given, index + 1)?;
        if !ids.insert(query.id.clone()) {
            return Err(validation_error("The values for parameter id in MetricDataQueries are not unique."));
        }
        queries.extend(is_returned.then_some(query));
    }
    let opened = |token: String| {
        let numbers = token.split_once('-').and_then(|(query, skipped)| query.parse().ok().zip(skipped.parse().ok()));
        numbers.ok_or_else(bad_token)
    };
    let size = size.and_then(|size| usize::try_from(size).ok()).map_or(DATA_POINTS, |size| size.min(DATA_POINTS));
    Ok(DataQuery {
        queries: queries.into(),
        range,
        is_ascending,
        size,
        from: input.next_token.map(opened).transpose()?.unwrap_or_default(),
    })
}

fn query(given: MetricDataQueryInput, number: usize) -> Result<Query, ApiError> {
    let (None, Some(stat)) = (given.expression, given.metric_stat) else {
        return Err(validation_error("Expression is not supported. Specify a MetricStat for each query."));
    };
    let mut constraints = Constraints::default();
    let path = format!("metricDataQueries.{number}.member");
    let id = constraints.required(&format!("{path}.id"), given.id, NAME);
    let label = constraints.text(&format!("{path}.label"), given.label, 0..=1_024);
    let named = stat.metric.unwrap_or_default();
    let path = format!("{path}.metricStat.");
    let metric = validate::metric(
        &mut constraints,
        &format!("{path}metric."),
        (named.namespace, named.metric_name),
        named.dimensions,
    );
    let unit = validate::unit(&mut constraints, &format!("{path}unit"), stat.unit.as_deref());
    constraints.finish()?;
    let statistic = stat.stat.as_deref().and_then(Statistic::parse);
    let unknown = || {
        validation_error("Stat must be SampleCount, Average, Sum, Minimum, Maximum, or a percentile from p0 to p100.")
    };
    let wanted = MetricSelection { metric, unit, period_seconds: period(stat.period)? };
    Ok(Query { id, label, wanted, statistic: statistic.ok_or_else(unknown)? })
}

impl DataQuery {
    /// Returns AWS's default label: the metric name, plus the statistic and period if they differ between queries.
    fn label_of(&self, query: &Query) -> String {
        let differ = |term: &dyn Fn(&Query) -> bool| !self.queries.iter().all(term);
        let parts = [
            Some(query.wanted.metric.name.to_string()),
            differ(&|other| other.statistic == query.statistic).then(|| query.statistic.to_string()),
            differ(&|other| other.wanted.period_seconds == query.wanted.period_seconds)
                .then(|| query.wanted.period_seconds.to_string()),
        ];
        parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
    }

    fn results(&self, snapshot: &Snapshot, steps: &Steps) -> Result<Results, OverBudget> {
        let mut results = Vec::new();
        let mut remaining = self.size;
        let (first, mut skipped) = self.from;
        for (index, query) in self.queries.iter().enumerate().skip(first) {
            let found = query.wanted.find(self.range, query.statistic.is_percentile(), snapshot, steps)?;
            let units: Vec<&str> = found.iter().map(|(series, _)| &*series.unit).collect();
            let mut points = Vec::new();
            for point in found.first().into_iter().flat_map(|(_, points)| points) {
                points.extend(query.statistic.of(point, steps)?.map(|value| (point.at, value)));
            }
            let default_label = self.label_of(query);
            let labeled = Labeled {
                default_label: &default_label,
                home: &snapshot.home,
                metric: &query.wanted.metric,
                statistic: query.statistic,
                period_seconds: query.wanted.period_seconds,
                points: &points,
                now: snapshot.now,
            };
            let label = labeled.expand(query.label.as_deref().unwrap_or("${LABEL}"), steps)?;
            if !self.is_ascending {
                points.reverse();
            }
            let is_cut = points.len().saturating_sub(skipped) > remaining;
            let (timestamps, values): (Vec<_>, _) = points.into_iter().skip(skipped).take(remaining).unzip();
            remaining -= timestamps.len();
            let next_token = is_cut.then(|| format!("{index}-{}", skipped + timestamps.len()));
            let several =
                (units.len() > 1).then(|| Message(format!("Multiple units returned: '[{}]'", units.join(", "))));
            results.push(QueryResult {
                id: query.id.clone(),
                label,
                timestamps,
                values,
                is_cut,
                messages: Vec::from_iter(several),
            });
            if is_cut {
                return Ok(Results { results, next_token });
            }
            skipped = 0;
        }
        Ok(Results { results, next_token: None })
    }
}

impl Read for GetMetricData {
    async fn act(request: Authorized<'_, DataQuery>, ctx: &RequestContext<'_>) -> Result<Results, ApiError> {
        let request = DataQuery::clone(&request);
        run(ctx, move |snapshot, steps| request.results(snapshot, steps)).await
    }
}

#[derive(Clone)]
pub(crate) struct StatisticsQuery {
    wanted: MetricSelection,
    range: Range,
    named: Vec<Statistic>,
    percentiles: Vec<(String, Statistic)>,
}

fn statistics_query(input: GetMetricStatisticsInput, _: &Namespace) -> Result<StatisticsQuery, ApiError> {
    let mut constraints = Constraints::default();
    let metric = validate::metric(&mut constraints, "", (input.namespace, input.metric_name), input.dimensions);
    let unit = validate::unit(&mut constraints, "unit", input.unit.as_deref());
    let named = input.statistics.unwrap_or_default();
    let extended = input.extended_statistics.unwrap_or_default();
    constraints.list_length("statistics", Some(named.len()), 0..=5);
    constraints.list_length("extendedStatistics", Some(extended.len()), 0..=10);
    let named: Vec<_> =
        named.iter().filter_map(|word| constraints.one_of("statistics", Some(word), &Statistic::NAMED)).collect();
    constraints.finish()?;
    let range = range(input.start_time, input.end_time)?;
    let period_seconds = period(input.period)?;
    if range.0 >= range.1 {
        return Err(invalid("The parameter StartTime must be less than the parameter EndTime."));
    }
    let points = range.1.since(range.0).as_secs() / u64::from(period_seconds);
    if points > STATISTICS_POINTS {
        return Err(combination(format!(
            "You have requested up to {points} datapoints, which exceeds the limit of {STATISTICS_POINTS}. You may \
             reduce the datapoints requested by increasing Period, or decreasing the time range."
        )));
    }
    if named.is_empty() && extended.is_empty() {
        return Err(combination("Must specify either Statistics or ExtendedStatistics."));
    }
    let percentiles = extended.into_iter().map(|text| validate::percentile(&text).map(|parsed| (text, parsed)));
    let percentiles = percentiles.collect::<Result<_, _>>()?;
    Ok(StatisticsQuery { wanted: MetricSelection { metric, unit, period_seconds }, range, named, percentiles })
}

impl StatisticsQuery {
    fn datapoints(&self, snapshot: &Snapshot, steps: &Steps) -> Result<Datapoints, OverBudget> {
        let mut points = Vec::new();
        for (series, found) in self.wanted.find(self.range, !self.percentiles.is_empty(), snapshot, steps)? {
            for point in &found {
                steps.take(STATISTIC_STEPS * (self.named.len() + self.percentiles.len()) as u64);
                let mut named = Vec::new();
                let mut percentiles = BTreeMap::new();
                for statistic in &self.named {
                    named.extend(statistic.of(point, steps)?.map(|value| (*statistic, value)));
                }
                for (text, statistic) in &self.percentiles {
                    percentiles.extend(statistic.of(point, steps)?.map(|value| (text.clone(), value)));
                }
                points.push(Datapoint { at: point.at, unit: series.unit.clone(), named, percentiles });
            }
        }
        Ok(Datapoints { label: self.wanted.metric.name.clone(), points })
    }
}

impl Read for GetMetricStatistics {
    async fn act(query: Authorized<'_, StatisticsQuery>, ctx: &RequestContext<'_>) -> Result<Datapoints, ApiError> {
        let query = StatisticsQuery::clone(&query);
        run(ctx, move |snapshot, steps| query.datapoints(snapshot, steps)).await
    }
}

pub(crate) struct ListQuery {
    namespace: Option<String>,
    name: Option<String>,
    dimensions: Vec<(String, Option<String>)>,
    /// A metric is listed only if its newest data point is at most this old.
    seconds: u64,
    /// UID of the first series on the page.
    from: Option<u64>,
}

fn list_query(input: ListMetricsInput, _: &Namespace) -> Result<ListQuery, ApiError> {
    let mut constraints = Constraints::default();
    let given = input.dimensions.unwrap_or_default();
    constraints.list_length("dimensions", Some(given.len()), 0..=DIMENSIONS);
    let recent = constraints.one_of("recentlyActive", input.recently_active.as_deref(), &[("PT3H", 3 * HOUR_SECONDS)]);
    let query = ListQuery {
        namespace: constraints.text("namespace", input.namespace, NAME),
        name: constraints.text("metricName", input.metric_name, NAME),
        dimensions: given
            .into_iter()
            .map(|one| (constraints.required("dimensions.name", one.name, NAME), one.value))
            .collect(),
        seconds: recent.unwrap_or(14 * DAY_SECONDS),
        from: input.next_token.map(|token| token.parse().map_err(|_| bad_token())).transpose()?,
    };
    constraints.finish().map(|()| query)
}

impl Read for ListMetrics {
    async fn act(query: Authorized<'_, ListQuery>, ctx: &RequestContext<'_>) -> Result<Metrics, ApiError> {
        let all = ctx.state().monitoring();
        let is = |wanted: &Option<String>, text: &str| wanted.as_ref().is_none_or(|wanted| wanted == text);
        let holds = |series: &Series| {
            let last = all.point_before(series.uid, ctx.now.next());
            series.kind == SeriesKind::Gauge && last.is_some_and(|point| point.count > Decimal::ZERO)
        };
        let is_wanted = |series: &Series| {
            let Metric { namespace, name, dimensions } = &series.metric;
            let has =
                |(name, value): &(String, _)| dimensions.iter().any(|one| *one.name == **name && is(value, &one.value));
            is(&query.namespace, namespace)
                && is(&query.name, name)
                && query.dimensions.iter().all(has)
                && (ctx.now.since(series.last).as_secs() <= query.seconds || holds(series))
        };
        let series = || all.series_from(&ctx.namespace, &Metric::default());
        if query.from.is_some_and(|from| series().all(|series| series.uid != from)) {
            // The token's series has expired, so its position is unknown. An empty page would look like the end.
            return Err(bad_token());
        }
        let mut wanted: Vec<&Arc<Series>> = Vec::new();
        for series in series().skip_while(|series| query.from.is_some_and(|from| series.uid != from)) {
            let comparisons = query.dimensions.len() * series.metric.dimensions.len();
            ctx.work.steps.take((256 + 16 * comparisons + metric_bytes(&series.metric) / 8) as u64);
            if is_wanted(series) && wanted.last().is_none_or(|last| last.metric != series.metric) {
                wanted.push(series);
            }
            if wanted.len() > METRICS_PAGE {
                break;
            }
            ctx.work.yield_if_needed().await?;
        }
        let length = page_length(wanted.iter().map(|series| metric_bytes(&series.metric)), METRICS_PAGE);
        let (found, next_token) = page(wanted.into_iter(), length, |series| series.uid.to_string());
        Ok(Metrics { metrics: found.into_iter().cloned().map(Listed).collect(), next_token })
    }
}

pub(crate) struct Results {
    results: Vec<QueryResult>,
    next_token: Option<String>,
}

struct QueryResult {
    id: String,
    label: String,
    timestamps: Vec<Timestamp>,
    values: Vec<f64>,
    is_cut: bool,
    messages: Vec<Message>,
}

/// A warning that a metric has data points in several units.
struct Message(String);

pub(crate) struct Datapoints {
    label: Arc<str>,
    points: Vec<Datapoint>,
}

struct Datapoint {
    at: Timestamp,
    unit: Arc<str>,
    named: Vec<(Statistic, f64)>,
    percentiles: BTreeMap<String, f64>,
}

impl Datapoint {
    fn of(&self, wanted: Statistic) -> Option<f64> {
        self.named.iter().find(|(statistic, _)| *statistic == wanted).map(|(_, value)| *value)
    }
}

pub(crate) struct Metrics {
    metrics: Vec<Listed>,
    next_token: Option<String>,
}

struct Listed(Arc<Series>);

responses! {
    Results: |page| {
        "MetricDataResults": page.results,
        "NextToken": page.next_token,
        "Messages": Vec::<Message>::new(),
    }
    QueryResult: |result| {
        "Id": result.id,
        "Label": result.label,
        "Timestamps": result.timestamps,
        "Values": result.values,
        "StatusCode": if result.is_cut { "PartialData" } else { "Complete" },
        "Messages": omit_if_empty(&result.messages),
    }
    Message: |message| {
        "Code": "MultipleUnits",
        "Value": message.0,
    }
    Datapoints: |found| {
        "Label": found.label,
        "Datapoints": found.points,
    }
    Datapoint: |point| {
        "Timestamp": point.at,
        "SampleCount": point.of(Statistic::SampleCount),
        "Average": point.of(Statistic::Average),
        "Sum": point.of(Statistic::Sum),
        "Minimum": point.of(Statistic::Minimum),
        "Maximum": point.of(Statistic::Maximum),
        "Unit": point.unit,
        "ExtendedStatistics": (!point.percentiles.is_empty()).then_some(api::Value::Map(&point.percentiles)),
    }
    Metrics: |page| {
        "Metrics": page.metrics,
        "NextToken": page.next_token,
    }
    Listed: |series| {
        "Namespace": series.0.metric.namespace,
        "MetricName": series.0.metric.name,
        "Dimensions": dimensions_output(&series.0.metric),
    }
}
