//! Changes an alarm.
//!
//! The API replaces a whole alarm. The form therefore carries the values that it started from, and only the fields that
//! differ from them are applied to the stored alarm. A form that is submitted again after a conflict keeps the other
//! person's changes to the remaining fields.

use std::collections::BTreeSet;
use std::time::Duration;

use api::monitoring::{DimensionInput, PutCompositeAlarmInput, PutMetricAlarmInput};
use askama::Template;
use axum::response::Response;
use types::alarm_edit::{Statistic, Topics};
use types::format::exact_duration;
use types::{ApiError, ErrorCode};

use super::fields::{PERIODS, STATISTICS, parse_dimensions, parse_period, parse_period_count, parse_threshold};
use super::subscriptions::list_topics;
use super::{Alarm, COMPARISONS, MISSING_DATA};
use crate::form::{Fields, query};
use crate::request::{Visit, form_error, input, redirect_to};
use crate::response_tree::Doc;

#[derive(Template)]
#[template(path = "edit_alarm.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    draft: Draft<'a>,
    /// The draft's `base` for the next submission.
    stored: Fields,
    topics: Doc,
}

impl Page<'_> {
    fn base(&self) -> String {
        query(self.stored.pairs())
    }

    fn value(&self, field: &str) -> String {
        self.draft.changed(field).unwrap_or_else(|| self.stored.get(field).to_owned())
    }

    /// Returns the value and label of each option of a `<select>`, and whether it is selected.
    fn options(&self, field: &str) -> Vec<(String, String, bool)> {
        let offered: &[(&str, &str)] = match field {
            "period" => &PERIODS,
            "statistic" => &STATISTICS,
            "comparison" => &COMPARISONS,
            _ => &MISSING_DATA,
        };
        let selected = self.value(field);
        let option = |&(value, label): &(&str, &str)| (value.to_owned(), label.to_owned(), value == selected);
        let mut options: Vec<_> = offered.iter().map(option).collect();
        // The API accepts more periods and percentiles than the form offers.
        if offered.iter().all(|(value, _)| *value != selected) {
            let label =
                selected.parse().map_or_else(|_| selected.clone(), |it| exact_duration(Duration::from_secs(it)));
            options.push((selected, label, true));
        }
        options
    }

    /// Returns each topic's ARN and name, and whether the alarm notifies it.
    fn topic_choices(&self) -> Vec<(String, String, bool)> {
        let chosen = self.draft.topics().on_alarm;
        let existing = self.topics["Topics"].list().iter().map(|topic| topic["TopicArn"].text());
        let arns: BTreeSet<&str> =
            existing.chain(self.stored.all("topic")).chain(chosen.iter().map(String::as_str)).collect();
        let choice = |arn: &str| {
            let name = arn.rsplit(':').next().unwrap_or(arn);
            (arn.to_owned(), name.to_owned(), chosen.iter().any(|known| known == arn))
        };
        arns.into_iter().map(choice).collect()
    }

    /// Returns whether the alarm has notifications that the form cannot express.
    fn has_other_topics(&self) -> bool {
        let topics = stored_topics(&self.draft.alarm);
        self.draft.alarm.at("InsufficientDataActions").is_present() || !topics.on_ok.is_empty() && !topics.notifies_ok()
    }
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let draft = Draft::load(visit).await?;
    let action = draft.alarm.put_action();
    if !visit.can_on_arn(action, draft.alarm.at("AlarmArn").text()) && !visit.is_post() {
        return Err(ApiError::new(ErrorCode::AccessDenied, format!("To edit this alarm, you need {}.", action.name())));
    }
    let stored = parse_fields(&form_values(&draft.alarm))?;
    let topics = list_topics(visit).await?;
    visit.show(&Page { visit, draft, stored, topics })
}

pub(crate) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let draft = Draft::load(visit).await?;
    if draft.notify_ok() == Some(true) && draft.topics().on_alarm.is_empty() {
        return Err(form_error("Choose a topic to notify when the alarm returns to OK."));
    }
    if draft.alarm.is_composite() {
        visit.call(draft.composite_alarm()).await?;
    } else {
        visit.call(draft.metric_alarm()?).await?;
    }
    Ok(redirect_to(&draft.alarm.url(visit), "saved"))
}

/// The stored alarm, and the user's changes to it.
struct Draft<'a> {
    alarm: Alarm,
    /// The values that the submitted form started from. Like `form`, it is empty for a GET.
    base: Fields,
    form: &'a Fields,
}

impl<'a> Draft<'a> {
    async fn load(visit: &'a Visit<'_>) -> Result<Self, ApiError> {
        let alarm = Alarm::of_page(visit).await?;
        Ok(Self { alarm, base: parse_fields(visit.form.get("base"))?, form: &visit.form })
    }

    /// Returns a field's value if the user has changed it.
    fn changed(&self, field: &str) -> Option<String> {
        let value = self.form.lines(field);
        (value != self.base.lines(field)).then(|| value.trim().to_owned())
    }

    /// Returns the user's text for `field`, or else the stored one.
    fn text(&self, field: &str, stored: &str) -> Option<String> {
        Some(self.changed(field).unwrap_or_else(|| self.alarm.at(stored).to_string())).filter(|text| !text.is_empty())
    }

    fn notify_ok(&self) -> Option<bool> {
        self.changed("notify_ok").map(|value| !value.is_empty())
    }

    /// Applies the boxes that the user has checked or cleared to the stored topics.
    fn topics(&self) -> Topics {
        let stored = stored_topics(&self.alarm);
        let before: BTreeSet<&str> = self.base.all("topic").collect();
        let after: BTreeSet<&str> = self.form.all("topic").collect();
        let mut on_alarm = stored.on_alarm.clone();
        on_alarm.retain(|arn| before.contains(arn.as_str()) == after.contains(arn.as_str()));
        on_alarm.extend(after.difference(&before).map(|arn| (*arn).to_owned()));
        stored.changed(Some(on_alarm), self.notify_ok())
    }

    fn composite_alarm(&self) -> PutCompositeAlarmInput {
        let topics = self.topics();
        input!(PutCompositeAlarmInput {
            alarm_name: self.alarm.name(),
            alarm_description: self.text("description", "AlarmDescription"),
            actions_enabled: self.alarm.has_actions_enabled(),
            alarm_actions: topics.on_alarm,
            ok_actions: topics.on_ok,
            insufficient_data_actions: texts(self.alarm.at("InsufficientDataActions")),
            alarm_rule: self.text("rule", "AlarmRule"),
        })
    }

    fn metric_alarm(&self) -> Result<PutMetricAlarmInput, ApiError> {
        let alarm = &self.alarm;
        let stored = |field| alarm.at(field).is_present().then(|| alarm.at(field).to_string());
        let statistic = Statistic {
            named: stored("Statistic"),
            percentile: stored("ExtendedStatistic"),
            low_sample_count: stored("EvaluateLowSampleCountPercentile"),
        };
        let statistic = statistic.changed(self.changed("statistic"));
        let dimension = |it: &Doc| input!(DimensionInput { name: it["Name"].text(), value: it["Value"].text() });
        let dimensions = match self.changed("dimensions") {
            Some(text) => parse_dimensions(&text)?,
            None => alarm.at("Dimensions").list().iter().map(dimension).collect(),
        };
        let threshold = match self.changed("threshold") {
            Some(text) => parse_threshold(&text)?,
            None => alarm.at("Threshold").number(),
        };
        let needed = self.text("needed", "DatapointsToAlarm").as_deref().map(parse_period_count).transpose()?;
        let topics = self.topics();
        Ok(input!(PutMetricAlarmInput {
            alarm_name: alarm.name(),
            alarm_description: self.text("description", "AlarmDescription"),
            actions_enabled: alarm.has_actions_enabled(),
            alarm_actions: topics.on_alarm,
            ok_actions: topics.on_ok,
            insufficient_data_actions: texts(alarm.at("InsufficientDataActions")),
            namespace: self.text("namespace", "Namespace"),
            metric_name: self.text("metric", "MetricName"),
            dimensions: dimensions,
            statistic: statistic.named,
            extended_statistic: statistic.percentile,
            evaluate_low_sample_count_percentile: statistic.low_sample_count,
            unit: stored("Unit"),
            comparison_operator: self.text("comparison", "ComparisonOperator"),
            threshold: threshold,
            period: parse_period(&self.text("period", "Period").unwrap_or_default())?,
            evaluation_periods: parse_period_count(&self.text("periods", "EvaluationPeriods").unwrap_or_default())?,
            datapoints_to_alarm: needed,
            treat_missing_data: self.text("missing_data", "TreatMissingData"),
        }))
    }
}

/// Returns the alarm as the form would submit it without any change. It has exactly the fields that the form shows.
fn form_values(alarm: &Alarm) -> String {
    let text = |field| alarm.at(field).to_string();
    let topics = stored_topics(alarm);
    let mut values = vec![("description", text("AlarmDescription"))];
    values.extend(topics.notifies_ok().then(|| ("notify_ok", "on".to_owned())));
    values.extend(topics.on_alarm.into_iter().map(|arn| ("topic", arn)));
    if alarm.is_composite() {
        values.push(("rule", text("AlarmRule")));
    } else {
        let missing_data = Some(text("TreatMissingData")).filter(|given| !given.is_empty());
        values.extend([
            ("statistic", text("Statistic") + &text("ExtendedStatistic")),
            ("comparison", text("ComparisonOperator")),
            ("threshold", alarm.at("Threshold").number().to_string()),
            ("period", text("Period")),
            ("periods", text("EvaluationPeriods")),
            ("needed", text("DatapointsToAlarm")),
            ("missing_data", missing_data.unwrap_or_else(|| "missing".to_owned())),
        ]);
    }
    if !alarm.is_composite() && alarm.secret.is_none() {
        let dimensions = alarm.at("Dimensions").list().iter().map(|it| format!("{}={}", it["Name"], it["Value"]));
        let dimensions = dimensions.collect::<Vec<_>>().join("\n");
        values.extend([("namespace", text("Namespace")), ("metric", text("MetricName")), ("dimensions", dimensions)]);
    }
    query(values.iter().map(|(field, value)| (*field, value.as_str())))
}

fn parse_fields(text: &str) -> Result<Fields, ApiError> {
    Fields::parse(text.as_bytes()).ok_or_else(|| ErrorCode::RequestTooLarge.into())
}

fn stored_topics(alarm: &Alarm) -> Topics {
    Topics { on_alarm: texts(alarm.at("AlarmActions")), on_ok: texts(alarm.at("OKActions")) }
}

fn texts(list: &Doc) -> Vec<String> {
    list.list().iter().map(Doc::to_string).collect()
}
