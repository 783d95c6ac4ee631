//! Input validation, errors and pagination shared by the monitoring operations.

use std::borrow::Cow;
use std::fmt::Display;
use std::sync::Arc;

use ::cloudwatch::{OverBudget, RESERVED_NAMESPACES, Statistic, UNITS};
use api::monitoring::DimensionInput;
use api::{Entries, ToValue, Value, responses};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use state::{Dimension, Metric};
use types::{ApiError, ErrorCode, Tag};

use crate::pipeline::validate::{Constraints, tags};
use crate::secrets::messages::TagInput;

/// Allowed length of an alarm, namespace, metric or dimension name.
pub(super) const NAME: std::ops::RangeInclusive<usize> = 1..=255;
/// Maximum number of dimensions per metric.
pub(super) const DIMENSIONS: usize = 30;
/// A page ends early once its names and rules reach this size, because responses are encoded without yielding.
const PAGE_BYTES: usize = 1 << 20;
/// Prefix that distinguishes a pagination token from arbitrary text.
const TOKEN_PREFIX: &str = "from ";

pub(super) fn invalid(message: impl Into<Cow<'static, str>>) -> ApiError {
    ApiError::new(ErrorCode::InvalidParameter, message)
}

pub(super) fn validation_error(message: impl Into<Cow<'static, str>>) -> ApiError {
    ApiError::new(ErrorCode::Validation, message)
}

pub(super) fn combination(message: impl Into<Cow<'static, str>>) -> ApiError {
    ApiError::new(ErrorCode::InvalidParameterCombination, message)
}

pub(super) fn missing(member: impl Display) -> ApiError {
    ApiError::new(ErrorCode::MissingParameter, format!("The parameter {member} is required."))
}

pub(super) fn over_budget(_: OverBudget) -> ApiError {
    validation_error(
        "The request exceeds its step budget. Use a simpler pattern, fewer queries or a shorter time range.",
    )
}

pub(super) fn bad_token() -> ApiError {
    ApiError::new(ErrorCode::InvalidNextToken, "The next token is not valid for this request.")
}

/// Validates a metric's namespace, name and dimensions. `path` is empty, or the enclosing structure's path with a
/// trailing dot.
pub(super) fn metric(
    constraints: &mut Constraints,
    path: &str,
    (namespace, name): (Option<String>, Option<String>),
    dimensions: Option<Vec<DimensionInput>>,
) -> Metric {
    let namespace = constraints.required(&format!("{path}namespace"), namespace, NAME).into();
    let name = constraints.required(&format!("{path}metricName"), name, NAME).into();
    constraints.list_length(&format!("{path}dimensions"), dimensions.as_ref().map(Vec::len), 0..=DIMENSIONS);
    let dimension = |(index, given): (usize, DimensionInput)| {
        let path = format!("{path}dimensions.{}.member", index + 1);
        Dimension {
            name: constraints.required(&format!("{path}.name"), given.name, NAME).into(),
            value: constraints.required(&format!("{path}.value"), given.value, 1..=1_024).into(),
        }
    };
    Metric { namespace, name, dimensions: dimensions.into_iter().flatten().enumerate().map(dimension).collect() }
}

/// Rejects namespaces reserved for the cluster, so that callers cannot forge the metrics that alarms watch.
pub(super) fn check_custom_namespace(namespace: &str) -> Result<(), ApiError> {
    match RESERVED_NAMESPACES.iter().find(|start| namespace.starts_with(**start)) {
        Some(start) => Err(invalid(format!("The value {start} for parameter Namespace is invalid."))),
        None => Ok(()),
    }
}

pub(super) fn unit(constraints: &mut Constraints, path: &str, given: Option<&str>) -> Option<Arc<str>> {
    constraints.one_of(path, given, &UNITS.map(|unit| (unit, unit))).map(Into::into)
}

pub(super) fn percentile(text: &str) -> Result<Statistic, ApiError> {
    let parsed = Statistic::parse(text).filter(|parsed| matches!(parsed, Statistic::Percentile(_)));
    parsed.ok_or_else(|| invalid("An extended statistic must be a percentile from p0 to p100."))
}

/// Validates a request's tags, using the same rules as for secrets.
pub(super) fn tags(given: Option<Vec<TagInput>>) -> Result<Vec<Tag>, ApiError> {
    let mut constraints = Constraints::default();
    let taken = tags::take(&mut constraints, given);
    constraints.finish()?;
    tags::check(&taken).map_err(|error| invalid(error.message))?;
    Ok(taken)
}

/// Validates the requested page size. `max` is both the maximum and the default.
pub(super) fn page_size(constraints: &mut Constraints, path: &str, given: Option<i64>, max: u16) -> usize {
    let given = constraints.number(path, given, 1..=max.into());
    given.and_then(|given| usize::try_from(given).ok()).unwrap_or(max.into())
}

/// Returns the first `size` entries, and the token of the next entry if there is one.
pub(super) fn page<T>(
    entries: impl Iterator<Item = T>,
    size: usize,
    token: impl Fn(&T) -> String,
) -> (Vec<T>, Option<String>) {
    let mut entries: Vec<T> = entries.take(size + 1).collect();
    let next = entries.split_off(size.min(entries.len())).first().map(token);
    (entries, next)
}

/// Returns how many entries fit on a page, given their sizes in bytes: at least 1 and at most `size`.
pub(super) fn page_length(entry_bytes: impl Iterator<Item = usize>, size: usize) -> usize {
    let mut total = 0;
    let fitting = entry_bytes.take(size).take_while(|bytes| {
        total += bytes;
        total <= PAGE_BYTES
    });
    fitting.count().max(1)
}

/// Returns the size of a metric's names and dimensions, in bytes.
pub(super) fn metric_bytes(metric: &Metric) -> usize {
    let dimensions: usize = metric.dimensions.iter().map(|one| one.name.len() + one.value.len()).sum();
    metric.namespace.len() + metric.name.len() + dimensions
}

/// Returns the token for a page that starts at `name`. It needs no encryption, because the caller may list all names.
pub(super) fn token(name: &str) -> String {
    URL_SAFE_NO_PAD.encode(format!("{TOKEN_PREFIX}{name}"))
}

/// Decodes a pagination token into a name.
pub(super) fn decode_token(token: &str) -> Result<String, ApiError> {
    let text = URL_SAFE_NO_PAD.decode(token).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    text.and_then(|text| text.strip_prefix(TOKEN_PREFIX).map(str::to_owned)).ok_or_else(bad_token)
}

/// Serializes a metric's dimensions for a response.
pub(super) fn dimensions_output(metric: &Metric) -> impl ToValue {
    Entries(&metric.dimensions, |dimension, to| to(Value::Object(&DimensionOutput(dimension))))
}

struct DimensionOutput<'a>(&'a Dimension);

responses! {
    DimensionOutput<'_>: |dimension| {
        "Name": dimension.0.name,
        "Value": dimension.0.value,
    }
}
