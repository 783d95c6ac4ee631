//! `PutMetricData`: publishing custom metrics.

use ::cloudwatch::{NO_UNIT, decimal};
use api::monitoring::{MetricDatumInput, PutMetricDataInput, StatisticSetInput};
use state::{Command, Datum, Point, PutPoints, SeriesKind};
use types::{ApiError, Decimal, ErrorCode, Namespace, Timestamp, limits};

use super::validate::{self, NAME, combination, invalid, missing};
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::{Conditions, Object, Target};
use crate::pipeline::macros::changes;
use crate::pipeline::validate::Constraints;

/// Maximum number of data points per request.
const DATA: usize = 1_000;
/// Size limit for a request's data points in the Raft log, followed by the overhead per point and per value, excluding
/// names.
const COMMAND_BYTES: usize = 768 << 10;
const POINT_BYTES: usize = 160;
const VALUE_BYTES: usize = 40;
/// How far a timestamp may be in the past (days) and in the future (seconds). Source: CloudWatch API reference,
/// MetricDatum.
const OLDEST_DAYS: u32 = 14;
const AHEAD_SECONDS: u64 = 2 * 60 * 60;

changes! {
    type Change = Option<Command>;

    /// Adds data points to metrics, atomically.
    PutMetricData(PutMetricDataInput => NewPoints) -> () = parse, change = plan;
}

pub(crate) struct NewPoints {
    namespace: String,
    /// The data points, each with its timestamp from the request, if any.
    data: Vec<(Datum, Option<Timestamp>)>,
}

impl Target for NewPoints {
    fn resource(&self) -> Option<&str> {
        None
    }

    fn object<'v>(&'v self, _: &'v RequestContext<'_>) -> Object<'v> {
        Object::Any
    }

    fn conditions<'v>(&'v self, conditions: &mut Conditions<'_, 'v>, _: &'v RequestContext<'_>) {
        conditions.set("cloudwatch:namespace", self.namespace.as_str());
    }
}

fn parse(input: PutMetricDataInput, home: &Namespace) -> Result<NewPoints, ApiError> {
    let mut constraints = Constraints::default();
    let namespace = constraints.required("namespace", input.namespace, NAME);
    constraints.list_length("metricData", input.metric_data.as_ref().map(Vec::len), 0..=DATA);
    constraints.finish()?;
    validate::check_custom_namespace(&namespace)?;
    let given = input.metric_data.filter(|given| !given.is_empty()).ok_or_else(|| missing("MetricData"))?;
    let mut data = Vec::new();
    for (index, given) in given.into_iter().enumerate() {
        data.extend(datum(given, index + 1, &namespace, home)?);
    }
    if data.iter().map(|(datum, _)| bytes(datum)).sum::<usize>() > COMMAND_BYTES {
        return Err(ApiError::new(
            ErrorCode::RequestTooLarge,
            "The data points are too large for one request. Send fewer per request.",
        ));
    }
    Ok(NewPoints { namespace, data })
}

fn bytes(Datum { metric, point, .. }: &Datum) -> usize {
    let dimensions: usize = metric.dimensions.iter().map(|one| one.name.len() + one.value.len() + 8).sum();
    POINT_BYTES + metric.namespace.len() + metric.name.len() + dimensions + VALUE_BYTES * point.values.len()
}

/// Parses one entry of the request. Returns `None` if all its counts are 0.
fn datum(
    mut given: MetricDatumInput,
    number: usize,
    namespace: &str,
    home: &Namespace,
) -> Result<Option<(Datum, Option<Timestamp>)>, ApiError> {
    let mut constraints = Constraints::default();
    let path = format!("metricData.{number}.member.");
    let names = (Some(namespace.to_owned()), given.metric_name.take());
    let metric = validate::metric(&mut constraints, &path, names, given.dimensions.take()).sorted();
    let unit = validate::unit(&mut constraints, &format!("{path}unit"), given.unit.as_deref());
    constraints.list_length(
        &format!("{path}values"),
        given.values.as_ref().map(Vec::len),
        0..=limits::VALUES_PER_POINT,
    );
    constraints.finish()?;
    let member = format!("MetricData.member.{number}");
    let is_fine = match given.storage_resolution {
        Some(1) => true,
        None | Some(60) => false,
        Some(_) => return Err(invalid(format!("The parameter {member}.StorageResolution must be 1 or 60."))),
    };
    let at = given.timestamp;
    let unit = unit.unwrap_or_else(|| NO_UNIT.into());
    let datum = |point| (Datum { home: home.clone(), metric, unit, kind: SeriesKind::Custom, is_fine, point }, at);
    Ok(point(given, &member)?.map(datum))
}

fn point(given: MetricDatumInput, member: &str) -> Result<Option<Point>, ApiError> {
    let exclusive = |one: &str, other: &str| {
        let both = format!("{member}.{one} and {member}.{other}");
        Err(combination(format!("The parameters {both} are mutually exclusive and you have specified both.")))
    };
    let filled = |numbers: Option<Vec<f64>>| numbers.filter(|numbers| !numbers.is_empty());
    let values = match (given.value, filled(given.values), given.statistic_values) {
        (Some(_), Some(_), _) => return exclusive("Value", "Values"),
        (Some(_), _, Some(_)) => return exclusive("Value", "StatisticValues"),
        // AWS accepts `Values` alongside a statistic set.
        (None, _, Some(set)) => return from_statistic_set(&set, member).map(Some),
        (None, None, None) => return Err(missing(format_args!("{member}.Value"))),
        (Some(value), None, None) => vec![value],
        (None, Some(values), None) => values,
    };
    let counts = filled(given.counts).unwrap_or_else(|| vec![1.0; values.len()]);
    if counts.len() != values.len() {
        return Err(invalid(format!("The parameters {member}.Values and {member}.Counts must be of the same size.")));
    }
    let mut all: Option<Point> = None;
    for (value, count) in values.into_iter().zip(counts) {
        let sum = number(value * count, member)?;
        let value = number(value, member)?;
        let count = number(count, member)?;
        let one = Point { count, sum, min: value, max: value, ..Point::default() };
        match &mut all {
            _ if count < Decimal::ZERO => {
                return Err(invalid(format!("The parameter {member}.Counts must not be negative.")));
            }
            _ if count == Decimal::ZERO => {}
            Some(all) => all.add(&one),
            None => all = Some(one),
        }
    }
    Ok(all)
}

fn from_statistic_set(set: &StatisticSetInput, member: &str) -> Result<Point, ApiError> {
    let part = |given: Option<f64>, name: &str| {
        number(given.ok_or_else(|| missing(format_args!("{member}.StatisticValues.{name}")))?, member)
    };
    let count = part(set.sample_count, "SampleCount")?;
    let sum = part(set.sum, "Sum")?;
    let min = part(set.minimum, "Minimum")?;
    let max = part(set.maximum, "Maximum")?;
    if count <= Decimal::ZERO || min > max {
        let rule = "a SampleCount greater than 0, and a Minimum no greater than its Maximum";
        return Err(invalid(format!("The parameter {member}.StatisticValues must have {rule}.")));
    }
    Ok(Point { count, sum, min, max, ..Point::default() })
}

fn number(given: f64, member: &str) -> Result<Decimal, ApiError> {
    decimal(given).ok_or_else(|| invalid(format!("The numbers in {member} must be between -10^20 and 10^20.")))
}

fn plan(request: &NewPoints, ctx: &RequestContext<'_>) -> Result<Option<Command>, ApiError> {
    let mut data = Vec::new();
    for (datum, at) in &request.data {
        let now = ctx.clock.settled();
        let at = at.unwrap_or(now);
        if at.plus_days(OLDEST_DAYS) < now || at.since(now).as_secs() > AHEAD_SECONDS {
            return Err(invalid("A Timestamp must be within the past two weeks, or at most two hours ahead."));
        }
        data.push(Datum { point: Point { at, ..datum.point.clone() }, ..datum.clone() });
    }
    Ok((!data.is_empty()).then_some(Command::PutPoints(PutPoints { account: ctx.namespace.account, data })))
}
