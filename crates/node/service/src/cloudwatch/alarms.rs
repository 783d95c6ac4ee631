//! CloudWatch operations that create, update and delete alarms.

use std::collections::BTreeSet;
use std::sync::Arc;

use ::cloudwatch::{COMPARISONS, MISSING_DATA, NewState, STATES, Statistic, check_can_fire};
use api::monitoring::{
    DeleteAlarmsInput, DisableAlarmActionsInput, EnableAlarmActionsInput, PutCompositeAlarmInput, PutMetricAlarmInput,
    SetAlarmStateInput,
};
use state::{Alarm, AlarmChange, AlarmEdit, AlarmSettings, Command, EditAlarms, MetricWatch, NewAlarm, Topic, Watched};
use types::{AccountId, ApiError, ErrorCode, Namespace, Region};

use super::composite_rules::{changed_parents, check_rule, check_unreferenced};
use super::targets::{ResourceRequest, Subject};
use super::topic_policy::state_edits;
use super::topics::is_topic_name;
use super::validate::{self, NAME, validation_error};
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::{Action, also_allowed, may_tag};
use crate::pipeline::macros::changes;
use crate::pipeline::validate::Constraints;

/// Maximum number of actions per alarm state.
const ACTIONS: usize = 5;
/// Maximum number of alarm names per request.
pub(super) const NAMES: usize = 100;
const HOUR: i64 = 60 * 60;

changes! {
    type Change = Option<Command>;

    /// Creates or replaces a metric alarm. An existing alarm keeps its state and tags.
    PutMetricAlarm(PutMetricAlarmInput => ResourceRequest<AlarmSettings>) -> () = metric_alarm, change = put;
    /// Creates or replaces a composite alarm. An existing alarm keeps its state and tags.
    PutCompositeAlarm(PutCompositeAlarmInput => ResourceRequest<AlarmSettings>) -> () = composite_alarm, change = put;
    /// Overrides an alarm's state until its next evaluation, and runs the actions for that state.
    SetAlarmState(SetAlarmStateInput => ResourceRequest<NewState>) -> () = new_state, change = set_state;
    EnableAlarmActions(EnableAlarmActionsInput => Named) -> () = |input, home| named(input.alarm_names, home),
        change = |request, ctx| enable(request, ctx, Action::EnableAlarmActions, true);
    DisableAlarmActions(DisableAlarmActionsInput => Named) -> () = |input, home| named(input.alarm_names, home),
        change = |request, ctx| enable(request, ctx, Action::DisableAlarmActions, false);
    /// Deletes alarms, ignoring names that do not exist.
    DeleteAlarms(DeleteAlarmsInput => Named) -> () = |input, home| named(input.alarm_names, home), change = delete;
}

/// A request for several alarms. The first one is the request's subject.
type Named = ResourceRequest<Vec<Subject>>;

/// Input fields shared by metric and composite alarms.
struct Common {
    name: Option<String>,
    description: Option<String>,
    actions_enabled: Option<bool>,
    /// The actions for the OK, ALARM and INSUFFICIENT_DATA states.
    actions: [Option<Vec<String>>; 3],
    tags: Option<Vec<crate::secrets::messages::TagInput>>,
}

impl Common {
    fn with(self, watched: Watched, home: &Namespace) -> Result<ResourceRequest<AlarmSettings>, ApiError> {
        let mut constraints = Constraints::default();
        let name = constraints.required("alarmName", self.name, NAME);
        let description = constraints.text("alarmDescription", self.description, 0..=1_024).map(Into::into);
        for (path, actions) in ["oKActions", "alarmActions", "insufficientDataActions"].into_iter().zip(&self.actions) {
            constraints.list_length(path, actions.as_ref().map(Vec::len), 0..=ACTIONS);
        }
        constraints.finish()?;
        if name.chars().any(char::is_control) {
            return Err(validation_error("An alarm name must not contain control characters."));
        }
        let [ok, alarm, unknown] = self.actions.map(|actions| topics(actions.unwrap_or_default(), home));
        let settings = AlarmSettings {
            description,
            actions_enabled: self.actions_enabled.unwrap_or(true),
            ok_actions: ok?,
            alarm_actions: alarm?,
            insufficient_data_actions: unknown?,
            watched,
        };
        Ok(ResourceRequest { tags: validate::tags(self.tags)?, ..Subject::alarm(home, &name).with(settings) })
    }
}

/// Validates and deduplicates the actions for an alarm state. As on AWS, a topic does not have to exist yet.
fn topics(actions: Vec<String>, home: &Namespace) -> Result<Vec<Arc<str>>, ApiError> {
    let is_topic = |action: &String| match action.splitn(6, ':').collect::<Vec<_>>()[..] {
        ["arn", "aws", "sns", region, account, name] => {
            Region::parse(region).is_ok() && account.parse::<AccountId>().is_ok() && is_topic_name(name)
        }
        _ => false,
    };
    if !actions.iter().all(is_topic) {
        return Err(validation_error("An action must be a topic ARN: arn:aws:sns:REGION:ACCOUNT:NAME."));
    }
    let own = Topic::arn_of(home, "");
    if !actions.iter().all(|action| action.starts_with(&own)) {
        return Err(validation_error(format!(
            "An alarm can notify only topics in its own account and region: {own}NAME."
        )));
    }
    let mut seen = BTreeSet::new();
    Ok(actions.into_iter().map(Arc::from).filter(|action: &Arc<str>| seen.insert(action.clone())).collect())
}

fn metric_alarm(input: PutMetricAlarmInput, home: &Namespace) -> Result<ResourceRequest<AlarmSettings>, ApiError> {
    if input.metrics.is_some_and(|queries| !queries.is_empty()) {
        return Err(validation_error(
            "The Metrics parameter is not supported. Specify a single metric with Namespace and MetricName.",
        ));
    }
    let unsupported = [
        ("EvaluationWindow", input.evaluation_window.is_some()),
        ("WarmUpConfiguration", input.warm_up_configuration.is_some()),
        ("ThresholdMetricId", input.threshold_metric_id.is_some()),
        ("EvaluationInterval", input.evaluation_interval.is_some()),
    ];
    if let Some((name, _)) = unsupported.into_iter().find(|(_, is_set)| *is_set) {
        return Err(validation_error(format!("The {name} parameter is not supported.")));
    }
    let mut constraints = Constraints::default();
    let metric = validate::metric(&mut constraints, "", (input.namespace, input.metric_name), input.dimensions);
    let named = constraints.one_of("statistic", input.statistic.as_deref(), &Statistic::NAMED);
    let comparison = constraints.one_of("comparisonOperator", input.comparison_operator.as_deref(), &COMPARISONS);
    let missing_data = constraints.one_of("treatMissingData", input.treat_missing_data.as_deref(), &MISSING_DATA);
    let few_samples = input.evaluate_low_sample_count_percentile.as_deref();
    let ignores_few_samples =
        constraints.one_of("evaluateLowSampleCountPercentile", few_samples, &[("evaluate", false), ("ignore", true)]);
    let unit = validate::unit(&mut constraints, "unit", input.unit.as_deref());
    let mut count = |path: &str, given: Option<i64>| constraints.number(path, given, 1..=i32::MAX.into());
    let period = count("period", input.period);
    let periods = count("evaluationPeriods", input.evaluation_periods);
    let needed = count("datapointsToAlarm", input.datapoints_to_alarm);
    constraints.finish()?;

    let statistic = match (named, input.extended_statistic) {
        (Some(named), None) => named.to_string(),
        (None, Some(text)) => {
            validate::percentile(&text).map(|_| text).map_err(|error| validation_error(error.message))?
        }
        _ => return Err(validation_error("Exactly one of Statistic and ExtendedStatistic must be given.")),
    };
    let threshold = input.threshold.filter(|threshold| threshold.is_finite());
    let (Some(period), Some(periods), Some(threshold), Some(comparison)) = (period, periods, threshold, comparison)
    else {
        return Err(validation_error(
            "Period, EvaluationPeriods, ComparisonOperator and a finite Threshold must be given.",
        ));
    };
    check_periods(period, periods, needed)?;
    let small = |number: i64| u32::try_from(number).unwrap_or(u32::MAX);
    let watch = MetricWatch {
        metric,
        statistic: statistic.into(),
        unit,
        period_seconds: small(period),
        evaluation_periods: small(periods),
        datapoints_to_alarm: needed.map(small),
        threshold: format!("{threshold:?}").into(),
        comparison,
        missing_data,
        ignores_few_samples,
    };
    check_can_fire(&watch).map_err(|cause| validation_error(format!("The alarm can never fire: {cause}.")))?;
    let common = Common {
        name: input.alarm_name,
        description: input.alarm_description,
        actions_enabled: input.actions_enabled,
        actions: [input.ok_actions, input.alarm_actions, input.insufficient_data_actions],
        tags: input.tags,
    };
    common.with(Watched::Metric(Arc::new(watch)), home)
}

/// Source: CloudWatch API reference, PutMetricAlarm.
fn check_periods(period: i64, periods: i64, needed: Option<i64>) -> Result<(), ApiError> {
    if ![10, 20, 30].contains(&period) && period % 60 != 0 {
        return Err(validation_error("Period must be 10, 20, 30 or a multiple of 60"));
    }
    let max = if period < HOUR { 24 * HOUR } else { 7 * 24 * HOUR };
    if period * periods > max {
        return Err(validation_error(format!("EvaluationPeriods * Period must be at most {max} for this period.")));
    }
    if needed.is_some_and(|needed| needed > periods) {
        return Err(validation_error("DatapointsToAlarm must be at most EvaluationPeriods."));
    }
    Ok(())
}

fn composite_alarm(
    input: PutCompositeAlarmInput,
    home: &Namespace,
) -> Result<ResourceRequest<AlarmSettings>, ApiError> {
    let mut constraints = Constraints::default();
    let rule = constraints.required("alarmRule", input.alarm_rule, 1..=10_240);
    constraints.finish()?;
    if input.actions_suppressor.is_some() {
        return Err(validation_error("ActionsSuppressor is not supported. Add AND NOT ALARM(name) to the rule."));
    }
    let common = Common {
        name: input.alarm_name,
        description: input.alarm_description,
        actions_enabled: input.actions_enabled,
        actions: [input.ok_actions, input.alarm_actions, input.insufficient_data_actions],
        tags: input.tags,
    };
    common.with(Watched::Rule(rule.into()), home)
}

fn put(request: &ResourceRequest<AlarmSettings>, ctx: &RequestContext<'_>) -> Result<Option<Command>, ApiError> {
    let name = request.subject.name.clone();
    let known = request.subject.find_alarm(ctx);
    if known.is_none() {
        may_tag(ctx, Action::TagAlarm, &request.tags, request)?;
    }
    if known.is_some_and(|known| known.is_composite() != matches!(request.params.watched, Watched::Rule(_))) {
        return Err(validation_error(
            "An alarm of a different type already has this name. Choose another name, or delete that alarm first.",
        ));
    }
    if let Watched::Rule(rule) = &request.params.watched {
        check_rule(rule, &name, ctx)?;
    }
    let change = AlarmChange::Put(NewAlarm { settings: request.params.clone(), tags: request.tags.clone() });
    Ok(edit(ctx, vec![AlarmEdit { name, decided_on: known.map_or(0, |known| known.changed_at), change }]))
}

fn new_state(input: SetAlarmStateInput, home: &Namespace) -> Result<ResourceRequest<NewState>, ApiError> {
    let mut constraints = Constraints::default();
    let name = constraints.required("alarmName", input.alarm_name, NAME);
    let value = constraints.one_of("stateValue", input.state_value.as_deref(), &STATES);
    let reason = constraints.required("stateReason", input.state_reason, 0..=1_023);
    let data = constraints.text("stateReasonData", input.state_reason_data, 0..=4_000);
    constraints.finish()?;
    if data.as_ref().is_some_and(|data| !data.is_empty() && serde_json::from_str::<serde_json::Value>(data).is_err()) {
        return Err(validation_error("StateReasonData must be valid JSON."));
    }
    let value = value.ok_or_else(|| validate::missing("StateValue"))?;
    Ok(Subject::alarm(home, &name).with(NewState { value, reason, data }))
}

fn set_state(request: &ResourceRequest<NewState>, ctx: &RequestContext<'_>) -> Result<Option<Command>, ApiError> {
    // AWS returns this error without a message.
    let alarm = request.subject.find_alarm(ctx).ok_or_else(|| ApiError::new(ErrorCode::NotFound, ""))?;
    // Update composite alarms in the same command, so that they do not miss a short-lived state.
    let parents = changed_parents(alarm, request.params.value, ctx);
    let changes = [(alarm.clone(), request.params.clone())].into_iter().chain(parents);
    Ok(edit(ctx, state_edits(changes, ctx)))
}

fn named(names: Option<Vec<String>>, home: &Namespace) -> Result<Named, ApiError> {
    let mut constraints = Constraints::default();
    let names = names.unwrap_or_default();
    constraints.list_length("alarmNames", Some(names.len()), 0..=NAMES);
    constraints.each("alarmNames", &names, NAME, None);
    constraints.finish()?;
    let names: BTreeSet<String> = names.into_iter().collect();
    let first = Subject::alarm(home, names.first().map_or("*", String::as_str));
    Ok(first.with(names.iter().map(|name| Subject::alarm(home, name)).collect()))
}

/// Authorizes `action` on every named alarm and returns those that exist.
fn authorized_alarms<'v>(
    request: &Named,
    ctx: &'v RequestContext<'_>,
    action: Action,
) -> Result<Vec<&'v Arc<Alarm>>, ApiError> {
    request.params.iter().try_for_each(|subject| also_allowed(ctx, action, subject))?;
    Ok(request.params.iter().filter_map(|subject| subject.find_alarm(ctx)).collect())
}

fn enable(request: &Named, ctx: &RequestContext<'_>, action: Action, is_on: bool) -> Result<Option<Command>, ApiError> {
    let changed =
        authorized_alarms(request, ctx, action)?.into_iter().filter(|alarm| alarm.settings.actions_enabled != is_on);
    Ok(edit(ctx, changed.map(|alarm| alarm.edit(AlarmChange::EnableActions(is_on))).collect()))
}

fn delete(request: &Named, ctx: &RequestContext<'_>) -> Result<Option<Command>, ApiError> {
    let gone = authorized_alarms(request, ctx, Action::DeleteAlarms)?;
    check_unreferenced(&gone, ctx)?;
    Ok(edit(ctx, gone.iter().map(|alarm| alarm.edit(AlarmChange::Delete)).collect()))
}

/// Returns the command that applies `edits`, or `None` if there are none.
pub(super) fn edit(ctx: &RequestContext<'_>, edits: Vec<AlarmEdit>) -> Option<Command> {
    (!edits.is_empty()).then(|| Command::EditAlarms(EditAlarms { home: ctx.namespace.clone(), edits }))
}
