//! CloudWatch alarms, and the SNS subscriptions that deliver their notifications.

pub(super) mod create;
pub(super) mod details;
pub(super) mod list;
mod secret_filter;
pub(super) mod subscriptions;
mod undo;

use std::time::Duration;

use api::monitoring::DescribeAlarmsInput;
use service::Action;
use types::ApiError;
use types::format::exact_duration;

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
pub(super) struct Alarm(pub(super) Doc);

/// One page of alarms, sorted by name.
pub(super) struct AlarmPage {
    pub(super) alarms: Vec<Alarm>,
    pub(super) next: Doc,
}

impl AlarmPage {
    pub(super) async fn load(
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
        Ok(Self { alarms, next: response["NextToken"].clone() })
    }
}

impl Alarm {
    async fn find(visit: &Visit<'_>, name: &str) -> Result<Option<Self>, ApiError> {
        let response = call!(visit, DescribeAlarmsInput { alarm_types: types(), alarm_names: vec![name.to_owned()] })?;
        Ok(alarms_in(&response).next())
    }

    pub(super) fn name(&self) -> &str {
        self.0["AlarmName"].text()
    }

    pub(super) fn state(&self) -> &str {
        self.0["StateValue"].text()
    }

    pub(super) fn url(&self, visit: &Visit<'_>) -> String {
        visit.page_url("alarm", &[("name", self.name())])
    }

    pub(super) fn has_actions_enabled(&self) -> bool {
        self.0["ActionsEnabled"].is_present()
    }

    fn at(&self, field: &str) -> &Doc {
        &self.0[field]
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
        let given = self.0["TreatMissingData"].text();
        label(&MISSING_DATA, if given.is_empty() { "missing" } else { given })
    }

    fn dimensions(&self) -> String {
        let pairs = self.0["Dimensions"].list().iter().map(|it| format!("{}={}", it["Name"], it["Value"]));
        pairs.collect::<Vec<_>>().join(", ")
    }

    fn is_composite(&self) -> bool {
        self.0.if_declared("AlarmRule").is_present()
    }

    /// Describes when the alarm fires, such as `Sum of AccessDenied ≥ 1 in 1 minute`.
    fn condition(&self) -> String {
        let alarm = &self.0;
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
        format!(
            "{}{} of {} {} {} in {window}",
            alarm["Statistic"],
            alarm["ExtendedStatistic"],
            alarm["MetricName"],
            label(&COMPARISONS, alarm["ComparisonOperator"].text()),
            alarm["Threshold"].number(),
        )
    }

    /// Returns the ARN of each topic that the alarm notifies, with the states that trigger a notification.
    fn topics(&self) -> Vec<(&Doc, Vec<&'static str>)> {
        let mut topics: Vec<(&Doc, Vec<_>)> = Vec::new();
        for (field, (_, state)) in ["AlarmActions", "OKActions", "InsufficientDataActions"].into_iter().zip(STATES) {
            for arn in self.0[field].list() {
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

fn types() -> Vec<String> {
    vec!["MetricAlarm".to_owned(), "CompositeAlarm".to_owned()]
}

fn alarms_in(response: &Doc) -> impl Iterator<Item = Alarm> {
    response["MetricAlarms"].list().iter().chain(response["CompositeAlarms"].list()).cloned().map(Alarm)
}

/// Returns the label of an API name, or the name itself if it has none.
fn label<'a>(labels: &[(&str, &'a str)], name: &'a str) -> &'a str {
    labels.iter().find(|(known, _)| *known == name).map_or(name, |(_, label)| label)
}
