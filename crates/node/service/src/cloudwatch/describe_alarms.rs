//! Operations that list alarms and their history.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::{Arc, OnceLock};

use ::cloudwatch::{COMPARISONS, MISSING_DATA, OverBudget, RuleCache, STATES, Statistic, api_name_of};
use api::monitoring::{DescribeAlarmHistoryInput, DescribeAlarmsForMetricInput, DescribeAlarmsInput};
use api::{Output, ToValue, Writer, responses};
use state::{Alarm, AlarmEvent, AlarmEventKind, AlarmState, Metric, MetricWatch, Watched};
use types::{ApiError, ErrorCode, Namespace, Steps, Timestamp};

use super::Monitor;
use super::alarms::NAMES;
use super::targets::{ResourceRequest, Subject};
use super::validate::{
    self, NAME, bad_token, dimensions_output, metric_bytes, over_budget, page, page_length, page_size, validation_error,
};
use crate::pipeline::authorize::questions::optional;
use crate::pipeline::authorize::{Action, Authorized, Object, also_allowed, must_be_allowed};
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::validate::Constraints;
use crate::pipeline::{Read, RequestContext};

const PAGE: u16 = 100;
/// Cost of matching an alarm against a query, excluding its rule and metric.
const ALARM_STEPS: u64 = 1_024;
/// Size limit for the alarms in a `DescribeAlarmsForMetric` response, which is not paginated.
const UNPAGED_BYTES: usize = 4 << 20;
/// Alarm types, and whether each is composite. Log alarms are not supported.
const TYPES: [(&str, Option<bool>); 3] =
    [("CompositeAlarm", Some(true)), ("MetricAlarm", Some(false)), ("LogAlarm", None)];
const EVENT_KINDS: [(&str, AlarmEventKind); 3] = [
    ("ConfigurationUpdate", AlarmEventKind::ConfigurationUpdate),
    ("StateUpdate", AlarmEventKind::StateUpdate),
    ("Action", AlarmEventKind::Action),
];
/// Sort orders, and whether each is ascending.
pub(super) const ORDERS: [(&str, bool); 2] = [("TimestampDescending", false), ("TimestampAscending", true)];

use_case! {
    DescribeAlarms(DescribeAlarmsInput => ResourceRequest<AlarmsQuery>) -> Alarms = alarms_query;
    DescribeAlarmsForMetric(DescribeAlarmsForMetricInput => MetricQuery) -> AlarmsOfMetric = metric_query;
    /// Lists alarm history, including that of deleted alarms.
    DescribeAlarmHistory(DescribeAlarmHistoryInput => ResourceRequest<HistoryQuery>) -> History = history_query;
}

no_resource!(MetricQuery);

/// Returns the target of a request: the alarm that it names or, as on AWS, `alarm:*` for a listing.
fn target(home: &Namespace, name: Option<&String>) -> Subject {
    Subject::alarm(home, name.map_or("*", String::as_str))
}

/// Returns whether a response may include an alarm, so that a listing does not bypass a Deny on the alarm. As on AWS, a
/// composite alarm also needs the permission on `*`, because its rule names other alarms.
fn is_visible(ctx: &RequestContext<'_>, action: Action, name: &str, is_composite: bool) -> Result<bool, ApiError> {
    ctx.work.steps.take(ALARM_STEPS);
    let mut decided = optional(ctx, || also_allowed(ctx, action, &Subject::alarm(&ctx.namespace, name)));
    if is_composite && decided.is_ok() {
        decided = optional(ctx, || must_be_allowed(ctx, action, &Object::Any, None)).map(drop);
    }
    match decided {
        Err(error) if error.code == ErrorCode::AccessDenied => Ok(false),
        other => other.map(|()| true),
    }
}

pub(crate) struct AlarmsQuery {
    names: Vec<String>,
    prefix: String,
    /// The values of [`Alarm::is_composite`] to match.
    types: Vec<bool>,
    children_of: Option<String>,
    parents_of: Option<String>,
    state: Option<AlarmState>,
    action_prefix: Option<String>,
    size: usize,
    /// Name of the first alarm on the page.
    from: String,
}

fn types(constraints: &mut Constraints, given: Option<Vec<String>>, default: &[bool]) -> Vec<bool> {
    let Some(given) = given.filter(|given| !given.is_empty()) else { return default.to_vec() };
    let named: Vec<_> =
        given.iter().filter_map(|word| constraints.one_of("alarmTypes", Some(word), &TYPES).flatten()).collect();
    [false, true].into_iter().filter(|is_composite| named.contains(is_composite)).collect()
}

fn alarms_query(input: DescribeAlarmsInput, home: &Namespace) -> Result<ResourceRequest<AlarmsQuery>, ApiError> {
    let mut constraints = Constraints::default();
    let names = input.alarm_names.unwrap_or_default();
    constraints.list_length("alarmNames", Some(names.len()), 0..=NAMES);
    constraints.each("alarmNames", &names, 0..=*NAME.end(), None);
    let is_of_family = input.children_of_alarm_name.is_some() || input.parents_of_alarm_name.is_some();
    let query = AlarmsQuery {
        names,
        prefix: constraints.text("alarmNamePrefix", input.alarm_name_prefix, NAME).unwrap_or_default(),
        types: types(&mut constraints, input.alarm_types, if is_of_family { &[false, true] } else { &[false] }),
        children_of: constraints.text("childrenOfAlarmName", input.children_of_alarm_name, NAME),
        parents_of: constraints.text("parentsOfAlarmName", input.parents_of_alarm_name, NAME),
        state: constraints.one_of("stateValue", input.state_value.as_deref(), &STATES),
        action_prefix: constraints.text("actionPrefix", input.action_prefix, 1..=1_024),
        size: page_size(&mut constraints, "maxRecords", input.max_records, PAGE),
        from: input.next_token.map(|token| validate::decode_token(&token)).transpose()?.unwrap_or_default(),
    };
    constraints.finish().map(|()| target(home, query.names.first()).with(query))
}

impl AlarmsQuery {
    /// Applies every filter except `children_of`.
    fn selects(&self, alarm: &Alarm, rules: &RuleCache, steps: &Steps) -> Result<bool, OverBudget> {
        steps.take(ALARM_STEPS);
        let has_action = |start: &String| {
            STATES.iter().flat_map(|(_, state)| alarm.settings.actions(*state)).any(|action| action.starts_with(start))
        };
        let is_selected = alarm.name.starts_with(&self.prefix)
            && (self.names.is_empty() || self.names.iter().any(|name| **name == *alarm.name))
            && self.types.contains(&alarm.is_composite())
            && self.state.is_none_or(|state| state == alarm.status.value)
            && self.action_prefix.as_ref().is_none_or(has_action);
        match &self.parents_of {
            Some(child) if is_selected => {
                rules.rule(alarm, steps)?.map_or(Ok(false), |rule| rule.has_child(child, steps))
            }
            _ => Ok(is_selected),
        }
    }
}

/// Returns the size of an alarm's variable-length fields, excluding its actions.
fn alarm_bytes(alarm: &Alarm) -> usize {
    let watched = match &alarm.settings.watched {
        Watched::Metric(watch) => metric_bytes(&watch.metric),
        Watched::Rule(rule) => rule.len(),
    };
    let optional = [&alarm.settings.description, &alarm.status.reason_data].into_iter().flatten();
    watched + alarm.name.len() + alarm.status.reason.len() + optional.map(|text| text.len()).sum::<usize>()
}

impl Read for DescribeAlarms {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Alarms, ApiError> {
        let query = &request.params;
        for name in query.names.iter().skip(1).chain(&query.children_of) {
            also_allowed(ctx, Action::DescribeAlarms, &Subject::alarm(&ctx.namespace, name))?;
            ctx.work.yield_if_needed().await?;
        }
        let all = ctx.state().monitoring();
        let steps = &ctx.work.steps;
        let empty = RuleCache::default();
        let rules = ctx.extension::<OnceLock<Monitor>>().get().map_or(&empty, |monitor| &monitor.rules);
        let parent = query.children_of.as_ref().and_then(|name| all.alarm(&ctx.namespace, name));
        let parent_rule = parent.map_or(Ok(None), |parent| rules.rule(parent, steps)).map_err(over_budget)?;
        let mut wanted = Vec::new();
        for alarm in all.alarms_from(&ctx.namespace, &query.from) {
            let is_child = match &parent_rule {
                Some(rule) => rule.has_child(&alarm.name, steps).map_err(over_budget)?,
                None => query.children_of.is_none(),
            };
            if is_child
                && query.selects(alarm, rules, steps).map_err(over_budget)?
                && is_visible(ctx, Action::DescribeAlarms, &alarm.name, alarm.is_composite())?
            {
                wanted.push(alarm);
            }
            if wanted.len() > query.size {
                break;
            }
            ctx.work.yield_if_needed().await?;
        }
        let length = page_length(wanted.iter().map(|alarm| alarm_bytes(alarm)), query.size);
        let (found, next_token) = page(wanted.into_iter(), length, |alarm| validate::token(&alarm.name));
        let (composite, on_metrics) = found.into_iter().cloned().map(AlarmOutput).partition(|one| one.0.is_composite());
        Ok(Alarms { composite, on_metrics, next_token })
    }
}

pub(crate) struct MetricQuery {
    metric: Metric,
    statistic: Option<Statistic>,
    period: Option<i64>,
    unit: Option<Arc<str>>,
}

fn metric_query(input: DescribeAlarmsForMetricInput, _: &Namespace) -> Result<MetricQuery, ApiError> {
    let mut constraints = Constraints::default();
    let metric =
        validate::metric(&mut constraints, "", (input.namespace, input.metric_name), input.dimensions).sorted();
    let named = constraints.one_of("statistic", input.statistic.as_deref(), &Statistic::NAMED);
    let unit = validate::unit(&mut constraints, "unit", input.unit.as_deref());
    constraints.finish()?;
    let statistic = named.or(input.extended_statistic.as_deref().map(validate::percentile).transpose()?);
    Ok(MetricQuery { metric, statistic, period: input.period, unit })
}

impl Read for DescribeAlarmsForMetric {
    async fn act(query: Authorized<'_, MetricQuery>, ctx: &RequestContext<'_>) -> Result<AlarmsOfMetric, ApiError> {
        let is_wanted = |alarm: &Alarm| {
            let Watched::Metric(watch) = &alarm.settings.watched else { return false };
            ctx.work.steps.take(ALARM_STEPS + metric_bytes(&watch.metric) as u64);
            watch.metric.clone().sorted() == query.metric
                && query.statistic.is_none_or(|statistic| Statistic::parse(&watch.statistic) == Some(statistic))
                && query.period.is_none_or(|period| period == i64::from(watch.period_seconds))
                && (query.unit.is_none() || query.unit == watch.unit)
        };
        let mut found = Vec::new();
        let mut bytes = 0;
        for alarm in ctx.state().monitoring().alarms_from(&ctx.namespace, "") {
            if is_wanted(alarm) {
                bytes += alarm_bytes(alarm);
                found.push(AlarmOutput(alarm.clone()));
            }
            ctx.work.yield_if_needed().await?;
        }
        if bytes > UNPAGED_BYTES {
            return Err(validation_error(
                "The alarms on this metric are too large for one response. Use DescribeAlarms.",
            ));
        }
        Ok(AlarmsOfMetric(found))
    }
}

pub(crate) struct HistoryQuery {
    alarm: Option<String>,
    types: Vec<bool>,
    kind: Option<AlarmEventKind>,
    times: std::ops::RangeInclusive<Timestamp>,
    is_ascending: bool,
    size: usize,
    /// Sequence number of the first entry on the page.
    from: Option<u64>,
}

fn history_query(
    input: DescribeAlarmHistoryInput,
    home: &Namespace,
) -> Result<ResourceRequest<HistoryQuery>, ApiError> {
    let mut constraints = Constraints::default();
    let default: &[bool] = if input.alarm_name.is_some() { &[false, true] } else { &[false] };
    let query = HistoryQuery {
        alarm: constraints.text("alarmName", input.alarm_name, NAME),
        types: types(&mut constraints, input.alarm_types, default),
        kind: constraints.one_of("historyItemType", input.history_item_type.as_deref(), &EVENT_KINDS),
        times: input.start_date.unwrap_or_default()..=input.end_date.unwrap_or(Timestamp::from_millis(u64::MAX)),
        is_ascending: constraints.one_of("scanBy", input.scan_by.as_deref(), &ORDERS).unwrap_or_default(),
        size: page_size(&mut constraints, "maxRecords", input.max_records, PAGE),
        from: input.next_token.map(|token| token.parse().map_err(|_| bad_token())).transpose()?,
    };
    constraints.finish().map(|()| target(home, query.alarm.as_ref()).with(query))
}

impl Read for DescribeAlarmHistory {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<History, ApiError> {
        let query = &request.params;
        let is_left = |sequence: u64, from: u64| if query.is_ascending { sequence >= from } else { sequence <= from };
        let is_wanted = |event: &&Arc<AlarmEvent>| {
            ctx.work.steps.take(32);
            query.alarm.as_ref().is_none_or(|name| **name == *event.alarm)
                && query.types.contains(&event.is_composite)
                && query.kind.is_none_or(|kind| kind == event.kind)
                && query.times.contains(&event.at)
                && query.from.is_none_or(|from| is_left(event.sequence, from))
        };
        let mut events: Vec<_> = ctx.state().monitoring().alarm_events(&ctx.namespace).filter(is_wanted).collect();
        if !query.is_ascending {
            events.reverse();
        }
        let mut visible = Vec::new();
        let mut decisions = HashMap::new();
        for event in events {
            let is_shown = match decisions.entry((&event.alarm, event.is_composite)) {
                Entry::Occupied(known) => *known.get(),
                Entry::Vacant(new) => {
                    *new.insert(is_visible(ctx, Action::DescribeAlarmHistory, &event.alarm, event.is_composite)?)
                }
            };
            visible.extend(is_shown.then(|| Item(event.clone())));
            ctx.work.yield_if_needed().await?;
            if visible.len() > query.size {
                break;
            }
        }
        let (items, next_token) = page(visible.into_iter(), query.size, |item| item.0.sequence.to_string());
        Ok(History { items, next_token })
    }
}

pub(crate) struct Alarms {
    composite: Vec<AlarmOutput>,
    on_metrics: Vec<AlarmOutput>,
    next_token: Option<String>,
}

pub(crate) struct AlarmsOfMetric(Vec<AlarmOutput>);

pub(crate) struct History {
    items: Vec<Item>,
    next_token: Option<String>,
}

struct Item(Arc<AlarmEvent>);

/// An alarm in a response: the common fields, followed by those of its type.
struct AlarmOutput(Arc<Alarm>);
struct CommonAlarmFields<'a>(&'a Alarm);
struct MetricAlarmFields<'a>(&'a MetricWatch);

impl Output for AlarmOutput {
    fn members(&self, to: &mut dyn Writer) {
        CommonAlarmFields(&self.0).members(to);
        match &self.0.settings.watched {
            Watched::Metric(watch) => MetricAlarmFields(watch).members(to),
            Watched::Rule(rule) => to.member("AlarmRule", rule.to_value()),
        }
    }
}

responses! {
    Alarms: |page| {
        "CompositeAlarms": page.composite,
        aws "LogAlarms": Vec::<AlarmOutput>::new(),
        "MetricAlarms": page.on_metrics,
        "NextToken": page.next_token,
    }
    AlarmsOfMetric: |alarms| {
        "MetricAlarms": alarms.0,
    }
    CommonAlarmFields<'_>: |alarm| {
        "AlarmName": alarm.0.name,
        "AlarmArn": alarm.0.arn(),
        "AlarmDescription": alarm.0.settings.description,
        "AlarmConfigurationUpdatedTimestamp": alarm.0.configured,
        "ActionsEnabled": alarm.0.settings.actions_enabled,
        "OKActions": alarm.0.settings.ok_actions,
        "AlarmActions": alarm.0.settings.alarm_actions,
        "InsufficientDataActions": alarm.0.settings.insufficient_data_actions,
        "StateValue": alarm.0.status.value.name(),
        "StateReason": alarm.0.status.reason,
        "StateReasonData": alarm.0.status.reason_data,
        "StateUpdatedTimestamp": alarm.0.status.updated,
        "StateTransitionedTimestamp": alarm.0.status.transitioned,
    }
    MetricAlarmFields<'_>: |watch| {
        "MetricName": watch.0.metric.name,
        "Namespace": watch.0.metric.namespace,
        "Statistic": Some(&*watch.0.statistic).filter(|name| !name.starts_with('p')),
        "ExtendedStatistic": Some(&*watch.0.statistic).filter(|name| name.starts_with('p')),
        "Dimensions": dimensions_output(&watch.0.metric),
        "Period": watch.0.period_seconds,
        "Unit": watch.0.unit,
        "EvaluationPeriods": watch.0.evaluation_periods,
        "DatapointsToAlarm": watch.0.datapoints_to_alarm,
        "Threshold": watch.0.threshold.parse::<f64>().ok(),
        "ComparisonOperator": api_name_of(&COMPARISONS, &watch.0.comparison),
        "TreatMissingData": watch.0.missing_data.map(|meaning| api_name_of(&MISSING_DATA, &meaning)),
        "EvaluateLowSampleCountPercentile": watch.0.ignores_few_samples.map(|ignores| if ignores { "ignore" } else { "evaluate" }),
    }
    History: |page| {
        "AlarmHistoryItems": page.items,
        "NextToken": page.next_token,
    }
    Item: |item| {
        "AlarmName": item.0.alarm,
        "AlarmType": api_name_of(&TYPES, &Some(item.0.is_composite)),
        "Timestamp": item.0.at,
        "HistoryItemType": api_name_of(&EVENT_KINDS, &item.0.kind),
        "HistorySummary": item.0.summary,
        "HistoryData": item.0.data,
    }
}
