//! The metric filter behind an alarm on the reads of one secret.
//!
//! No built-in metric counts reads per secret, so each such alarm has a filter on the audit trail. The filter and its
//! metric are named after the alarm and the secret. Writing a filter replaces any other with its name, so this keeps two
//! concurrent requests for the same alarm name from changing the secret that the successful one watches.

use api::logs::{DeleteMetricFilterInput, DescribeMetricFiltersInput, MetricTransformationInput, PutMetricFilterInput};
use api::monitoring::DescribeAlarmsForMetricInput;
use api::secrets::DescribeSecretInput;
use service::Action;
use service::alarm_presets::{SECRET_READS, secret_in_pattern};
use sha2::{Digest, Sha256};
use types::{ApiError, ErrorCode, SecretArn};

use super::Alarm;
use crate::request::{Visit, call, call_optional, form_error, input};
use crate::response_tree::Doc;

const LOG_GROUP: &str = "conclave/cloudtrail";
/// Leaves room for the suffix in a metric name of 255 characters.
const MAX_PREFIX_CHARS: usize = 246;

pub(super) fn can_create(visit: &Visit<'_>) -> bool {
    [Action::DescribeSecret, Action::DescribeMetricFilters, Action::PutMetricFilter]
        .into_iter()
        .all(|action| visit.can(action))
}

/// Returns the name of the metric that counts a secret's reads for an alarm.
pub(super) fn metric_name(alarm: &str, secret_arn: &str) -> String {
    let digest = Sha256::digest(format!("{secret_arn} {alarm}"));
    format!("{}-{}", metric_prefix(alarm), hex::encode(&digest[..4]))
}

fn metric_prefix(alarm: &str) -> String {
    alarm.chars().take(MAX_PREFIX_CHARS).collect()
}

fn filter_name(metric: &str) -> String {
    format!("secret-reads/{metric}")
}

/// Describes the secret that an alarm is to watch. If it is in another region, the error names that region.
pub(super) async fn find_secret(visit: &Visit<'_>, id: &str) -> Result<Doc, ApiError> {
    let use_region = |region| form_error(format!("This secret is in {region}. Create the alarm in that region."));
    if let Some(home) = SecretArn::from_stored(id).namespace() {
        if home.account != visit.visitor.account {
            return Err(form_error("Only the account that owns a secret sees all its reads. Create the alarm there."));
        }
        if home.region != visit.region {
            return Err(use_region(home.region));
        }
    }
    match call!(visit, DescribeSecretInput { secret_id: id }) {
        Err(error) if error.code == ErrorCode::ResourceNotFound => {
            for region in visit.regions() {
                if region != visit.region && visit.secret_in_region(id, &region).await?.is_present() {
                    return Err(use_region(region));
                }
            }
            Err(error)
        }
        described => Ok(described?["Secret"].clone()),
    }
}

/// Looks up the secret of each alarm on a secret's reads, if the user may list the filters.
pub(super) async fn add_secrets(visit: &Visit<'_>, alarms: &mut [Alarm]) -> Result<(), ApiError> {
    let counts_reads = |alarm: &Alarm| alarm.doc.if_declared("Namespace").text() == SECRET_READS;
    if !alarms.iter().any(counts_reads) || !visit.can(Action::DescribeMetricFilters) {
        return Ok(());
    }
    let mut token: Option<String> = None;
    // A region's filters fill at most two pages.
    loop {
        let page = call_optional!(
            visit,
            DescribeMetricFiltersInput { log_group_name: LOG_GROUP, metric_namespace: SECRET_READS, next_token: token }
        )?;
        for filter in page["metricFilters"].list() {
            let Some(arn) = secret_in_pattern(filter["filterPattern"].text()) else { continue };
            let feeds =
                |name: &str| filter["metricTransformations"].list().iter().any(|it| it["metricName"].text() == name);
            for alarm in alarms.iter_mut().filter(|alarm| counts_reads(alarm) && feeds(alarm.at("MetricName").text())) {
                alarm.secret = Some(arn.to_owned());
            }
        }
        if !page["nextToken"].is_present() {
            return Ok(());
        }
        token = Some(page["nextToken"].to_string());
    }
}

/// Returns whether the metric's filter already exists with this pattern. Fails if it exists with another one.
pub(super) async fn exists(visit: &Visit<'_>, metric: &str, pattern: &str) -> Result<bool, ApiError> {
    let name = filter_name(metric);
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

pub(super) async fn create(visit: &Visit<'_>, metric: &str, pattern: &str) -> Result<(), ApiError> {
    let transformation =
        input!(MetricTransformationInput { metric_namespace: SECRET_READS, metric_name: metric, metric_value: "1" });
    call!(
        visit,
        PutMetricFilterInput {
            log_group_name: LOG_GROUP,
            filter_name: filter_name(metric),
            filter_pattern: pattern,
            metric_transformations: vec![transformation],
        }
    )
    .map(drop)
}

pub(super) async fn delete(visit: &Visit<'_>, metric: &str) -> Result<(), ApiError> {
    match call!(visit, DeleteMetricFilterInput { log_group_name: LOG_GROUP, filter_name: filter_name(metric) }) {
        Err(error) if error.code != ErrorCode::ResourceNotFound => Err(error),
        _ => Ok(()),
    }
}

/// Returns the metric of the alarm's own filter, if the user may delete that filter and no other alarm depends on it.
pub(super) async fn removable_with<'a>(visit: &Visit<'_>, alarm: &'a Alarm) -> Result<Option<&'a str>, ApiError> {
    let metric = alarm.doc.if_declared("MetricName").text();
    let is_own = metric.rsplit_once('-').is_some_and(|(prefix, _)| prefix == metric_prefix(alarm.name()));
    let has_filter = is_own && alarm.doc.if_declared("Namespace").text() == SECRET_READS;
    if !(has_filter && visit.can(Action::DeleteMetricFilter) && visit.can(Action::DescribeAlarmsForMetric)) {
        return Ok(None);
    }
    let found = call!(visit, DescribeAlarmsForMetricInput { namespace: SECRET_READS, metric_name: metric })?;
    let is_unshared = found["MetricAlarms"].list().iter().all(|other| other["AlarmName"].text() == alarm.name());
    Ok(is_unshared.then_some(metric))
}
