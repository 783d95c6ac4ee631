//! Applies metric filters to the audit trail.
//!
//! A single loop processes the audit records of all accounts, so each account's filters get a step budget: an allowance
//! per record, and a reserve for occasional expensive records. A flood of requests cannot starve filters that stay
//! within the allowance. Every data point dropped because of the budget or the series quota is counted in
//! `DroppedFilterPoints`.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use audit::Record;
use serde_json::Value;
use state::{Dimension, Metric, MetricFilter, Point, State};
use types::{AccountId, Decimal, Namespace, Region, Steps, Timestamp};

use super::ENTRY_BYTES;
use crate::api_names::NO_UNIT;
use crate::budget::{OverBudget, charge};
use crate::decimal::decimal;
use crate::filter_pattern::{Pattern, Selector, Text};
use crate::presets::watched_secret;
use crate::statistics::series_of;

/// Steps that each record adds to its account's budget: about the cost of serving a request.
const RECORD_STEPS: u64 = 1 << 16;
/// Size of an account's reserve, which is refilled every [`REFILL_MS`] of audit record time.
const RESERVE_STEPS: u64 = 1 << 29;
const REFILL_MS: u64 = 10_000;
/// Cost per byte that filters add to a report. The report must be replicated before counting continues.
const REPORT_STEPS_PER_BYTE: usize = 256;
/// Cost of building a data point or one of its dimensions.
const POINT_STEPS: usize = 256;
/// Cost of looking up a series in the state.
const SERIES_STEPS: usize = 2_048;
/// Bytes that one distinct value adds to a point in a report.
const VALUE_BYTES: usize = 40;
/// Maximum length of a dimension value taken from an audit record.
const DIMENSION_BYTES: usize = 255;
/// Number of series in an account's quota that are reserved for filters without dimensions. Requests control dimension
/// values, so a filter with dimensions could otherwise exhaust the quota for all other filters.
const SERIES_WITHOUT_DIMENSIONS: usize = 100;

/// The remaining step budget of each account's filters. Reuse this across consecutive reports; otherwise a filter that
/// fills up reports would get a fresh reserve with each one.
#[derive(Debug, Default)]
pub struct FilterBudgets(HashMap<AccountId, Reserve>);

#[derive(Debug)]
struct Reserve {
    interval: u64,
    steps: u64,
}

/// The results of one region's filters for one minute.
#[derive(Debug, Default)]
pub(super) struct Filtered {
    /// Points by metric and unit.
    pub(super) points: BTreeMap<(Metric, Arc<str>), Point>,
    /// Dropped point counts by `Reason` dimension.
    pub(super) dropped: BTreeMap<&'static str, u64>,
}

/// The filters of all accounts, for one report.
#[derive(Debug)]
pub(super) struct Filters<'a> {
    state: &'a State,
    budgets: &'a mut FilterBudgets,
    parsed: BTreeMap<AccountId, Arc<ByRegion>>,
    /// The number of series that each account may still create, or `None` if it cannot store any more points.
    spare_series: HashMap<AccountId, Option<usize>>,
    new_series: BTreeSet<(Namespace, Metric, Arc<str>)>,
}

type ByRegion = BTreeMap<Region, Vec<Filter>>;

enum Dropped {
    Budget,
    Quota,
}

impl From<OverBudget> for Dropped {
    fn from(_: OverBudget) -> Self {
        Self::Budget
    }
}

impl<'a> Filters<'a> {
    pub(super) fn new(state: &'a State, budgets: &'a mut FilterBudgets) -> Self {
        Self { state, budgets, parsed: BTreeMap::new(), spare_series: HashMap::new(), new_series: BTreeSet::new() }
    }

    /// Returns an account's parsed filters. Regions without filters are left out.
    pub(super) fn of(&mut self, account: AccountId, regions: &[Region]) -> Arc<ByRegion> {
        let parse = |region: &Region| {
            let home = Namespace { account, region: region.clone() };
            let filters: Vec<_> = self.state.monitoring().filters_from(&home, "").filter_map(Filter::parse).collect();
            (!filters.is_empty()).then_some((home.region, filters))
        };
        self.parsed.entry(account).or_insert_with(|| Arc::new(regions.iter().filter_map(parse).collect())).clone()
    }

    /// Returns the budget for one record: the allowance and the account's reserve.
    pub(super) fn withdraw(&mut self, account: AccountId, time: Timestamp) -> Steps {
        Steps::new(self.budgets.reserve(account, time).steps + RECORD_STEPS)
    }

    /// Keeps what remains of a record's budget as the account's reserve.
    pub(super) fn deposit(&mut self, account: AccountId, time: Timestamp, steps: &Steps) {
        self.budgets.reserve(account, time).steps = steps.left().min(RESERVE_STEPS);
    }

    /// Applies `filters` to an audit record in the minute `at`. Returns the number of bytes by which the report grows.
    pub(super) fn apply(
        &mut self,
        filters: &[Filter],
        (record, text): (&Record, &Text<'_>),
        at: Timestamp,
        results: &mut Filtered,
        steps: &Steps,
    ) -> usize {
        let is_local = filters.first().is_some_and(|filter| filter.stored.home.region.as_str() == record.region);
        let concerns_all = is_local || record.is_global();
        let mut bytes = 0;
        let applies = |filter: &&Filter| {
            (concerns_all || matches!(filter.matcher, Matcher::ReadsOf(_))) && filter.stored.created <= record.time
        };
        for filter in filters.iter().filter(applies) {
            let added = filter.point_of(record, text, steps).map_err(Dropped::from).and_then(|found| {
                let Some((metric, value)) = found else { return Ok(0) };
                self.add(filter, metric, Point::of(at, value, record.count), results, steps)
            });
            match added {
                Ok(more) => bytes += more,
                Err(dropped) => {
                    let reason = if matches!(dropped, Dropped::Budget) { "Budget" } else { "Quota" };
                    let count = results.dropped.entry(reason).or_default();
                    bytes += if *count == 0 { 2 * ENTRY_BYTES } else { 0 };
                    *count += record.count;
                }
            }
        }
        bytes
    }

    fn add(
        &mut self,
        filter: &Filter,
        metric: Metric,
        point: Point,
        results: &mut Filtered,
        steps: &Steps,
    ) -> Result<usize, Dropped> {
        let key = (metric, filter.unit.clone());
        if let Some(known) = results.points.get_mut(&key) {
            let values = known.values.len();
            charge(steps, 16 * values)?;
            known.add(&point);
            let bytes = VALUE_BYTES * known.values.len().saturating_sub(values);
            steps.take((REPORT_STEPS_PER_BYTE * bytes) as u64);
            return Ok(bytes);
        }
        let (metric, unit) = &key;
        self.admit(&filter.stored.home, metric, unit, steps)?;
        let dimensions: usize = metric.dimensions.iter().map(|one| one.name.len() + one.value.len()).sum();
        let bytes = ENTRY_BYTES + metric.namespace.len() + metric.name.len() + dimensions;
        charge(steps, REPORT_STEPS_PER_BYTE * bytes)?;
        results.points.insert(key, point);
        Ok(bytes)
    }

    /// Checks that the account's quota has capacity for a point of this series.
    fn admit(&mut self, home: &Namespace, metric: &Metric, unit: &Arc<str>, steps: &Steps) -> Result<(), Dropped> {
        charge(steps, SERIES_STEPS)?;
        let state = self.state;
        let spare = self.spare_series.entry(home.account).or_insert_with(|| state.spare_filter_series(home.account));
        let spare = spare.as_mut().ok_or(Dropped::Quota)?;
        let key = (home.clone(), metric.clone(), unit.clone());
        if self.new_series.contains(&key) || !series_of(state.monitoring(), home, metric, Some(unit)).is_empty() {
            return Ok(());
        }
        let reserved = if metric.dimensions.is_empty() { 0 } else { SERIES_WITHOUT_DIMENSIONS };
        if *spare <= reserved {
            return Err(Dropped::Quota);
        }
        *spare -= 1;
        self.new_series.insert(key);
        Ok(())
    }
}

impl FilterBudgets {
    /// Returns the account's reserve. Refills follow record time, not the wall clock, so a backlog gets the budget it
    /// would have had originally.
    fn reserve(&mut self, account: AccountId, time: Timestamp) -> &mut Reserve {
        let interval = time.as_millis() / REFILL_MS;
        let full = || Reserve { interval, steps: RESERVE_STEPS };
        let reserve = self.0.entry(account).or_insert_with(full);
        if reserve.interval < interval {
            *reserve = full();
        }
        reserve
    }
}

/// A stored filter with its pattern, numbers and selectors parsed.
#[derive(Debug)]
pub(super) struct Filter {
    stored: Arc<MetricFilter>,
    matcher: Matcher,
    value: ValueSource,
    default_value: Option<Decimal>,
    dimensions: Vec<(Arc<str>, Selector)>,
    unit: Arc<str>,
}

#[derive(Debug)]
enum Matcher {
    Pattern(Pattern),
    /// The reads of the secret with this ARN, in any region.
    ReadsOf(String),
}

#[derive(Debug)]
enum ValueSource {
    Constant(Decimal),
    Field(Selector),
}

impl Filter {
    fn parse(stored: &Arc<MetricFilter>) -> Option<Self> {
        let settings = &stored.settings;
        let constant = Decimal::parse(&settings.value).map(ValueSource::Constant);
        let dimension = |one: &Dimension| Some((one.name.clone(), Selector::parse_stored(&one.value)?));
        Some(Self {
            stored: stored.clone(),
            matcher: match watched_secret(settings) {
                Some(arn) => Matcher::ReadsOf(arn.to_owned()),
                None => Matcher::Pattern(Pattern::parse_stored(&settings.pattern)?),
            },
            value: constant.or_else(|| Selector::parse_stored(&settings.value).map(ValueSource::Field))?,
            default_value: settings.default_value.as_deref().and_then(Decimal::parse),
            dimensions: settings.metric.dimensions.iter().map(dimension).collect::<Option<_>>()?,
            unit: settings.unit.clone().unwrap_or_else(|| NO_UNIT.into()),
        })
    }

    /// Returns the metric and value that a record contributes, if any.
    fn point_of(
        &self,
        record: &Record,
        text: &Text<'_>,
        steps: &Steps,
    ) -> Result<Option<(Metric, Decimal)>, OverBudget> {
        let is_match = match &self.matcher {
            Matcher::Pattern(pattern) => pattern.matches(text, steps)?,
            Matcher::ReadsOf(arn) => {
                charge(steps, arn.len())?;
                record.is_read_of(arn)
            }
        };
        let value = match (is_match, &self.value) {
            (false, _) => self.default_value,
            (true, ValueSource::Constant(value)) => Some(*value),
            (true, ValueSource::Field(selector)) => {
                text.select(selector, steps)?.pop().and_then(|field| decimal(field.as_f64()?))
            }
        };
        let Some(value) = value else { return Ok(None) };
        charge(steps, POINT_STEPS)?;
        let mut dimensions = Vec::new();
        for (name, selector) in &self.dimensions {
            let Some(field) = text.select(selector, steps)?.pop() else { return Ok(None) };
            let value = match &*field {
                Value::String(text) => text.clone(),
                other => other.to_string(),
            };
            charge(steps, POINT_STEPS + 4 * value.len())?;
            let value = value[..value.floor_char_boundary(DIMENSION_BYTES)].into();
            dimensions.push(Dimension { name: name.clone(), value });
        }
        let Metric { namespace, name, .. } = &self.stored.settings.metric;
        Ok(Some((Metric { namespace: namespace.clone(), name: name.clone(), dimensions }, value)))
    }
}
