//! Formats an alarm's state change as a history item and as a notification for its topics.
//!
//! Source: notifications and history items recorded from AWS.

use std::fmt::Write as _;
use std::sync::Arc;

use serde_json::{Value, json};
use state::{
    Alarm, AlarmChange, AlarmEdit, AlarmState, MissingData, NewAlarmState, NoticeText, PublishDecision, Watched,
};
use types::Timestamp;

use crate::api_names::{COMPARISONS, MISSING_DATA, api_name_of, iso_8601_with_offset, long_name};

/// Maximum number of characters of an alarm name to include in a subject. Subjects are limited to 100 characters.
const NAME_IN_SUBJECT: usize = 48;

/// The next state of an alarm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewState {
    pub value: AlarmState,
    /// The human-readable reason.
    pub reason: String,
    /// The machine-readable reason, in JSON.
    pub data: Option<String>,
}

impl NewState {
    /// Returns the edit that moves an alarm to this state. The caller generates `message_id`.
    pub fn edit(self, alarm: &Alarm, message_id: String, now: Timestamp, decisions: Vec<PublishDecision>) -> AlarmEdit {
        let to_json = |value: AlarmState, reason: &str, data: Option<&str>| {
            let mut state = json!({ "stateValue": value.name(), "stateReason": reason });
            if let Some(data) = data.and_then(|data| serde_json::from_str::<Value>(data).ok()) {
                state["stateReasonData"] = data;
            }
            state
        };
        let history_data = json!({
            "version": "1.0",
            "oldState": to_json(alarm.status.value, &alarm.status.reason, alarm.status.reason_data.as_deref()),
            "newState": to_json(self.value, &self.reason, self.data.as_deref()),
        });
        let name: String = alarm.name.chars().take(NAME_IN_SUBJECT).collect();
        let text = NoticeText {
            id: message_id.into(),
            subject: Some(format!("{}: \"{name}\" in {}", self.value.name(), long_name(&alarm.home.region)).into()),
            message: self.message(alarm, now).to_string().into(),
            attributes: Vec::new(),
        };
        alarm.edit(AlarmChange::SetState(NewAlarmState {
            value: self.value,
            reason: self.reason.into(),
            reason_data: self.data.map(Into::into),
            history_data: history_data.to_string().into(),
            text,
            decisions,
        }))
    }

    fn message(&self, alarm: &Alarm, now: Timestamp) -> Value {
        let texts = |texts: &[Arc<str>]| Value::from_iter(texts.iter().map(|text| &**text));
        let mut message = json!({
            "AlarmName": &*alarm.name,
            "AlarmDescription": alarm.settings.description.as_deref(),
            "AWSAccountId": alarm.home.account.to_string(),
            "AlarmConfigurationUpdatedTimestamp": iso_8601_with_offset(alarm.configured),
            "NewStateValue": self.value.name(),
            "NewStateReason": self.reason,
            "StateChangeTime": iso_8601_with_offset(now),
            "Region": long_name(&alarm.home.region),
            "AlarmArn": alarm.arn(),
            "OldStateValue": alarm.status.value.name(),
            "OKActions": texts(&alarm.settings.ok_actions),
            "AlarmActions": texts(&alarm.settings.alarm_actions),
            "InsufficientDataActions": texts(&alarm.settings.insufficient_data_actions),
        });
        let watch = match &alarm.settings.watched {
            Watched::Metric(watch) => watch,
            Watched::Rule(rule) => {
                let data =
                    self.data.as_deref().and_then(|data| serde_json::from_str::<Value>(data).ok()).unwrap_or_default();
                let child = |one: &Value| json!({ "Arn": one["arn"], "State": { "Value": one["state"]["value"], "Timestamp": one["state"]["timestamp"] } });
                message["TriggeringChildren"] =
                    data["triggeringAlarms"].as_array().into_iter().flatten().map(child).collect();
                message["AlarmRule"] = (**rule).into();
                return message;
            }
        };
        let dimensions = watch.metric.dimensions.iter().map(|one| json!({ "name": &*one.name, "value": &*one.value }));
        let few_samples = watch.ignores_few_samples.map(|ignores| if ignores { "ignore" } else { "evaluate" });
        let mut trigger = json!({
            "MetricName": &*watch.metric.name,
            "Namespace": &*watch.metric.namespace,
            "Unit": watch.unit.as_deref(),
            "Dimensions": Value::from_iter(dimensions),
            "Period": watch.period_seconds,
            "EvaluationPeriods": watch.evaluation_periods,
            "ComparisonOperator": api_name_of(&COMPARISONS, &watch.comparison),
            "Threshold": watch.threshold.parse::<f64>().ok(),
            "TreatMissingData": api_name_of(&MISSING_DATA, &watch.missing_data.unwrap_or(MissingData::Missing)),
            "EvaluateLowSampleCountPercentile": few_samples.unwrap_or_default(),
        });
        let (kind, statistic) = match &*watch.statistic {
            percentile if percentile.starts_with('p') => ("ExtendedStatistic", percentile.to_owned()),
            "SampleCount" => ("Statistic", "SAMPLE_COUNT".to_owned()),
            named => ("Statistic", named.to_uppercase()),
        };
        trigger["StatisticType"] = kind.into();
        trigger[kind] = statistic.into();
        if let Some(needed) = watch.datapoints_to_alarm {
            trigger["DatapointsToAlarm"] = needed.into();
        }
        message["Trigger"] = trigger;
        message
    }
}

/// Renders an alarm notification as email text. Returns `None` for any other message.
pub fn email_text(message: &str) -> Option<String> {
    let message: Value = serde_json::from_str(message).ok()?;
    let text = |pointer: &str| message.pointer(pointer).and_then(Value::as_str);
    let name = text("/AlarmName")?;
    let before = text("/OldStateValue")?;
    let state = text("/NewStateValue")?;
    let mut out =
        format!("The alarm \"{name}\" has changed from {before} to {state}.\n\n{}\n\n", text("/NewStateReason")?);
    let facts = [
        ("Description", "/AlarmDescription"),
        ("Time", "/StateChangeTime"),
        ("Namespace", "/Trigger/Namespace"),
        ("Metric", "/Trigger/MetricName"),
        ("Rule", "/AlarmRule"),
        ("Alarm", "/AlarmArn"),
    ];
    for (label, value) in facts.into_iter().filter_map(|(label, pointer)| Some((label, text(pointer)?))) {
        writeln!(out, "{label}: {value}").ok()?;
    }
    Some(out)
}
