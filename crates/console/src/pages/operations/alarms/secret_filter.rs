//! The metric filter behind an alarm on the reads of one secret.
//!
//! No built-in metric counts reads per secret, so each such alarm has a filter on the audit trail. The filter and its
//! metric are named after the alarm.

use api::logs::{DeleteMetricFilterInput, DescribeMetricFiltersInput, MetricTransformationInput, PutMetricFilterInput};
use api::monitoring::DescribeAlarmsForMetricInput;
use service::Action;
use types::{ApiError, ErrorCode};

use super::Alarm;
use crate::request::{Visit, call, form_error, input};

pub(super) const NAMESPACE: &str = "SecretReads";
const LOG_GROUP: &str = "conclave/cloudtrail";

pub(super) fn can_create(visit: &Visit<'_>) -> bool {
    [Action::DescribeSecret, Action::DescribeMetricFilters, Action::PutMetricFilter]
        .into_iter()
        .all(|action| visit.can(action))
}

fn filter_name(alarm: &str) -> String {
    format!("secret-reads/{alarm}")
}

/// Returns the pattern that matches successful reads of a secret. A secret's ARN contains no quotes or wildcards.
pub(super) fn pattern(secret_arn: &str) -> String {
    format!(r#"{{ $.eventName = "GetSecretValue" && $.errorCode NOT EXISTS && $.resources[0].ARN = "{secret_arn}" }}"#)
}

/// Returns whether the alarm's filter already exists with this pattern. Fails if it exists with another one.
pub(super) async fn exists(visit: &Visit<'_>, alarm: &str, pattern: &str) -> Result<bool, ApiError> {
    let name = filter_name(alarm);
    // Filters are sorted by name, so an exact match comes first.
    let found = call!(
        visit,
        DescribeMetricFiltersInput { log_group_name: LOG_GROUP, filter_name_prefix: name.as_str(), limit: 1 }
    )?;
    match found["metricFilters"].list().iter().find(|filter| filter["filterName"].text() == name) {
        Some(filter) if filter["filterPattern"].text() != pattern => {
            Err(form_error(format!("The metric filter {name} already exists. Choose another alarm name.")))
        }
        filter => Ok(filter.is_some()),
    }
}

pub(super) async fn create(visit: &Visit<'_>, alarm: &str, pattern: &str) -> Result<(), ApiError> {
    let metric =
        input!(MetricTransformationInput { metric_namespace: NAMESPACE, metric_name: alarm, metric_value: "1" });
    call!(
        visit,
        PutMetricFilterInput {
            log_group_name: LOG_GROUP,
            filter_name: filter_name(alarm),
            filter_pattern: pattern,
            metric_transformations: vec![metric],
        }
    )
    .map(drop)
}

pub(super) async fn delete(visit: &Visit<'_>, alarm: &str) -> Result<(), ApiError> {
    match call!(visit, DeleteMetricFilterInput { log_group_name: LOG_GROUP, filter_name: filter_name(alarm) }) {
        Err(error) if error.code != ErrorCode::ResourceNotFound => Err(error),
        _ => Ok(()),
    }
}

/// Returns whether the alarm has a filter of its own that the user may delete, and that no other alarm depends on.
pub(super) async fn is_removable_with(visit: &Visit<'_>, alarm: &Alarm) -> Result<bool, ApiError> {
    let has_filter = alarm.at("Namespace").text() == NAMESPACE && alarm.at("MetricName").text() == alarm.name();
    if !(has_filter && visit.can(Action::DeleteMetricFilter) && visit.can(Action::DescribeAlarmsForMetric)) {
        return Ok(false);
    }
    let found = call!(visit, DescribeAlarmsForMetricInput { namespace: NAMESPACE, metric_name: alarm.name() })?;
    Ok(found["MetricAlarms"].list().iter().all(|other| other["AlarmName"].text() == alarm.name()))
}
