//! CloudWatch alarms, and the SNS subscriptions that deliver their notifications.

pub(super) mod create;
pub(super) mod details;
pub(super) mod edit;
mod fields;
pub(super) mod list;
mod secret_filter;
pub(super) mod subscriptions;
mod undo;

use std::time::Duration;

use api::monitoring::DescribeAlarmsInput;
use service::Action;
use types::format::exact_duration;
use types::{ApiError, ErrorCode};

use super::audit::short_name;
use crate::request::{Visit, call};
use crate::response_tree::Doc;

/// Each comparison operator's API name and symbol.
const COMPARISONS: [(&str, &str); 4] = [
    ("GreaterThanOrEqualToThreshold", "≥"),
    ("GreaterThanThreshold", ">"),
    ("LessThanOrEqualToThreshold", "≤"),
    ("LessThanThreshold", "<"),
];
/// Each way to treat missing data: its API name and label.
const MISSING_DATA: [(&str, &str); 4] = [
    ("notBreaching", "Counts as OK"),
    ("breaching", "Counts as breaching"),
    ("ignore", "Keeps the current state"),
    ("missing", "Counts as insufficient data"),
];
/// Each state's API name and label.
const STATES: [(&str, &str); 3] = [("ALARM", "In alarm"), ("OK", "OK"), ("INSUFFICIENT_DATA", "Insufficient data")];

/// Returns whether the user may create alarms. The console looks the name up first.
pub(super) fn can_create(visit: &Visit<'_>) -> bool {
    visit.can(Action::PutMetricAlarm) && visit.can(Action::DescribeAlarms)
}

/// A metric alarm or a composite alarm in a `DescribeAlarms` response.
pub(super) struct Alarm {
    doc: Doc,
    /// The ARN of the secret whose reads it counts, if the user may see that.
    secret: Option<String>,
}

/// One page of alarms, sorted by name.
struct AlarmPage {
    alarms: Vec<Alarm>,
    next: Doc,
}

impl AlarmPage {
    async fn load(
        visit: &Visit<'_>,
        state: Option<String>,
        prefix: Option<String>,
        token: Option<String>,
    ) -> Result<Self, ApiError> {
        let response = call!(
            visit,
            DescribeAlarmsInput {
                alarm_types: types(),
                state_value: state,
                alarm_name_prefix: prefix,
                next_token: token
            }
        )?;
        let mut alarms: Vec<Alarm> = alarms_in(&response).collect();
        alarms.sort_by(|one, other| one.name().cmp(other.name()));
        secret_filter::add_secrets(visit, &mut alarms).await?;
        Ok(Self { alarms, next: response["NextToken"].clone() })
    }
}

impl Alarm {
    async fn find(visit: &Visit<'_>, name: &str) -> Result<Option<Self>, ApiError> {
        let response = call!(visit, DescribeAlarmsInput { alarm_types: types(), alarm_names: vec![name.to_owned()] })?;
        Ok(alarms_in(&response).next())
    }

    /// Loads the alarm that the URL names.
    async fn of_page(visit: &Visit<'_>) -> Result<Self, ApiError> {
        let missing = || ApiError::new(ErrorCode::NotFound, format!("This alarm does not exist in {}.", visit.region));
        let mut alarm = Self::find(visit, visit.name()).await?.ok_or_else(missing)?;
        secret_filter::add_secrets(visit, std::slice::from_mut(&mut alarm)).await?;
        Ok(alarm)
    }

    pub(super) fn name(&self) -> &str {
        self.doc["AlarmName"].text()
    }

    pub(super) fn state(&self) -> &str {
        self.doc["StateValue"].text()
    }

    fn url(&self, visit: &Visit<'_>) -> String {
        visit.page_url("alarm", &[("name", self.name())])
    }

    pub(super) fn has_actions_enabled(&self) -> bool {
        self.doc["ActionsEnabled"].is_present()
    }

    pub(super) fn at(&self, field: &str) -> &Doc {
        &self.doc[field]
    }

    fn secret_name(&self) -> Option<&str> {
        self.secret.as_deref().map(short_name)
    }

    /// Returns the action that changes this kind of alarm.
    fn put_action(&self) -> Action {
        if self.is_composite() { Action::PutCompositeAlarm } else { Action::PutMetricAlarm }
    }

    fn state_label(&self) -> &str {
        label(&STATES, self.state())
    }

    fn state_class(&self) -> &'static str {
        match self.state() {
            "ALARM" => "bad",
            "OK" => "good",
            _ => "unknown",
        }
    }

    fn missing_data(&self) -> &str {
        let given = self.doc["TreatMissingData"].text();
        label(&MISSING_DATA, if given.is_empty() { "missing" } else { given })
    }

    fn dimensions(&self) -> String {
        let pairs = self.doc["Dimensions"].list().iter().map(|it| format!("{}={}", it["Name"], it["Value"]));
        pairs.collect::<Vec<_>>().join(", ")
    }

    fn is_composite(&self) -> bool {
        self.doc.if_declared("AlarmRule").is_present()
    }

    /// Describes when the alarm fires, such as `Sum of AccessDenied ≥ 1 in 1 minute`.
    fn condition(&self) -> String {
        let alarm = &self.doc;
        if self.is_composite() {
            return alarm["AlarmRule"].to_string();
        }
        let period = exact_duration(Duration::from_secs(alarm["Period"].integer()));
        let periods = alarm["EvaluationPeriods"].integer();
        let window = match (periods, alarm["DatapointsToAlarm"].integer()) {
            (1, _) => period,
            (_, 0) => format!("{periods} consecutive periods of {period}"),
            (_, needed) => format!("{needed} of {periods} periods of {period}"),
        };
        let measure = match self.secret_name() {
            Some(secret) if alarm["Statistic"].text() == "Sum" => format!("Reads of {secret}"),
            _ => format!("{}{} of {}", alarm["Statistic"], alarm["ExtendedStatistic"], alarm["MetricName"]),
        };
        format!(
            "{measure} {} {} in {window}",
            label(&COMPARISONS, alarm["ComparisonOperator"].text()),
            alarm["Threshold"].number(),
        )
    }

    /// Returns the ARN of each topic that the alarm notifies, with the states that trigger a notification.
    pub(super) fn topics(&self) -> Vec<(&Doc, Vec<&'static str>)> {
        let mut topics: Vec<(&Doc, Vec<_>)> = Vec::new();
        for (field, (_, state)) in ["AlarmActions", "OKActions", "InsufficientDataActions"].into_iter().zip(STATES) {
            for arn in self.doc[field].list() {
                match topics.iter_mut().find(|(known, _)| known.text() == arn.text()) {
                    Some((_, states)) => states.push(state),
                    None => topics.push((arn, vec![state])),
                }
            }
        }
        topics
    }

    fn topic_names(&self) -> String {
        self.topics().iter().map(|(arn, _)| arn.last_part()).collect::<Vec<_>>().join(", ")
    }
}

/// Returns the types that a request must name to cover all alarms.
pub(super) fn types() -> Vec<String> {
    vec!["MetricAlarm".to_owned(), "CompositeAlarm".to_owned()]
}

pub(super) fn alarms_in(response: &Doc) -> impl Iterator<Item = Alarm> {
    let all = response["MetricAlarms"].list().iter().chain(response["CompositeAlarms"].list());
    all.map(|doc| Alarm { doc: doc.clone(), secret: None })
}

/// Returns the label of an API name, or the name itself if it has none.
fn label<'a>(labels: &[(&str, &'a str)], name: &'a str) -> &'a str {
    labels.iter().find(|(known, _)| *known == name).map_or(name, |(_, label)| label)
}
