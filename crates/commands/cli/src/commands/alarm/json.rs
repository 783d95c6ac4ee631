//! Converts alarms to JSON, with the field names of the CloudWatch API.

use client::alarms::{AlarmHistoryItem, CompositeAlarm, MetricAlarm};
use serde_json::{Value, json};

use crate::commands::iam::json::Json;

/// Builds the fields that both kinds of alarm have, followed by the given ones.
macro_rules! alarm_json {
    ($alarm:ident, $($name:literal: $value:expr),+ $(,)?) => {
        without_nulls(json!({
            "AlarmName": $alarm.alarm_name,
            "AlarmArn": $alarm.alarm_arn,
            "AlarmDescription": $alarm.alarm_description,
            "ActionsEnabled": $alarm.actions_enabled,
            "AlarmActions": $alarm.alarm_actions,
            "OKActions": $alarm.ok_actions,
            "InsufficientDataActions": $alarm.insufficient_data_actions,
            "StateValue": $alarm.state_value,
            "StateReason": $alarm.state_reason,
            "StateUpdatedTimestamp": $alarm.state_updated_timestamp.json(),
            $($name: $value),+
        }))
    };
}

pub(super) fn metric_alarm(alarm: &MetricAlarm) -> Value {
    let dimensions: Value = alarm.dimensions.iter().map(|it| json!({ "Name": it.name, "Value": it.value })).collect();
    alarm_json!(
        alarm,
        "Namespace": alarm.namespace,
        "MetricName": alarm.metric_name,
        "Dimensions": dimensions,
        "Statistic": alarm.statistic,
        "ExtendedStatistic": alarm.extended_statistic,
        "Unit": alarm.unit,
        "Period": alarm.period,
        "EvaluationPeriods": alarm.evaluation_periods,
        "DatapointsToAlarm": alarm.datapoints_to_alarm,
        "ComparisonOperator": alarm.comparison_operator,
        "Threshold": alarm.threshold,
        "TreatMissingData": alarm.treat_missing_data,
    )
}

pub(super) fn composite_alarm(alarm: &CompositeAlarm) -> Value {
    alarm_json!(alarm, "AlarmRule": alarm.alarm_rule)
}

pub(super) fn history_item(item: &AlarmHistoryItem) -> Value {
    json!({
        "AlarmName": item.alarm_name,
        "AlarmType": item.alarm_type,
        "Timestamp": item.timestamp.json(),
        "HistoryItemType": item.history_item_type,
        "HistorySummary": item.history_summary,
        "HistoryData": item.history_data,
    })
}

fn without_nulls(mut object: Value) -> Value {
    if let Value::Object(fields) = &mut object {
        fields.retain(|_, value| !value.is_null());
    }
    object
}
