//! Creates an alarm from a preset or from any metric, together with its topic and subscription.

use std::collections::BTreeSet;

use api::monitoring::{ListMetricsInput, PutMetricAlarmInput};
use askama::Template;
use axum::response::Response;
use service::alarm_presets::{PRESETS, Preset, SECRET_READS, SECURITY, Source, secret_read_pattern};
use service::{Action, Request};
use types::alarm_edit::Statistic;
use types::{ApiError, ErrorCode, Region};

use super::fields::{PERIODS, STATISTICS, parse_dimensions, parse_period, parse_period_count, parse_threshold};
use super::subscriptions::{Endpoint, Topic, list_topics};
use super::undo::Created;
use super::{Alarm, COMPARISONS, MISSING_DATA, can_create, secret_filter};
use crate::request::{Visit, call_optional, form_error, input, redirect_to};
use crate::response_tree::Doc;

const MAX_NAME_CHARS: usize = 255;
/// Values of the `topic` field that are not topic names.
const NO_TOPIC: &str = "(none)";
const NEW_TOPIC: &str = "(new)";

#[derive(Template)]
#[template(path = "alarm_presets.html")]
struct PresetsPage<'a> {
    visit: &'a Visit<'a>,
    /// Each preset with its URL, if the user may use it.
    presets: Vec<(&'static Preset, Option<String>)>,
}

#[derive(Template)]
#[template(path = "new_alarm.html")]
struct FormPage<'a> {
    visit: &'a Visit<'a>,
    preset: &'static Preset,
    topics: Doc,
    metrics: Doc,
}

impl FormPage<'_> {
    /// Returns what the user submitted in a field, or the field's initial value.
    fn value(&self, field: &str) -> &str {
        match field {
            _ if self.visit.is_post() => self.visit.form.get(field),
            "alarm_name" if !self.is_custom() => self.preset.id,
            "secret" => self.visit.query.get("secret"),
            "namespace" => SECURITY,
            "threshold" | "periods" => "1",
            "topic" if !self.topics["Topics"].is_present() && self.visit.can(Action::CreateTopic) => NEW_TOPIC,
            "topic_name" => "alarms",
            _ => "",
        }
    }

    /// Returns the value and label of each option of a `<select>`, and whether it is selected.
    fn options(&self, field: &str) -> Vec<(&str, &str, bool)> {
        let options = match field {
            "period" => PERIODS.to_vec(),
            "statistic" => STATISTICS.to_vec(),
            "comparison" => COMPARISONS.to_vec(),
            "missing_data" => MISSING_DATA.to_vec(),
            _ => {
                let names = self.topics["Topics"].list().iter().map(|topic| topic["TopicArn"].last_part());
                let mut options = vec![("", "Choose a topic")];
                options.extend(names.map(|name| (name, name)));
                options.extend(self.visit.can(Action::CreateTopic).then_some((NEW_TOPIC, "Create a new topic")));
                options.push((NO_TOPIC, "None: show the alarm only in the console"));
                options
            }
        };
        options.into_iter().map(|(value, label)| (value, label, value == self.value(field))).collect()
    }

    /// Returns the distinct values of a field of the known metrics.
    fn suggestions(&self, field: &str) -> BTreeSet<&str> {
        let built_in = PRESETS.iter().filter_map(|preset| match preset.source {
            Source::Security { metric, .. } => Some(if field == "Namespace" { SECURITY } else { metric }),
            _ => None,
        });
        let mut values: BTreeSet<&str> = built_in.collect();
        values.extend(self.metrics["Metrics"].list().iter().map(|metric| metric[field].text()));
        values
    }

    /// Returns the regions whose secrets and keys the alarm does not watch.
    fn missed_regions(&self) -> Option<String> {
        let regions = self.visit.regions();
        let others: Vec<&str> =
            regions.iter().filter(|region| **region != self.visit.region).map(Region::as_str).collect();
        (self.preset.is_regional && !others.is_empty()).then(|| others.join(", "))
    }

    fn is_custom(&self) -> bool {
        self.preset.source == Source::Custom
    }

    fn needs_secret(&self) -> bool {
        self.preset.source == Source::SecretReads
    }
}

fn selected_preset(visit: &Visit<'_>) -> Option<&'static Preset> {
    PRESETS.iter().find(|preset| preset.id == visit.query.get("preset"))
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    if !can_create(visit) && !visit.is_post() {
        let message = "To create an alarm, you need cloudwatch:PutMetricAlarm and cloudwatch:DescribeAlarms.";
        return Err(ApiError::new(ErrorCode::AccessDenied, message));
    }
    let Some(preset) = selected_preset(visit) else {
        let url = |preset: &Preset| {
            let is_usable = preset.source != Source::SecretReads || secret_filter::can_create(visit);
            is_usable.then(|| visit.page_url("new-alarm", &[("preset", preset.id)]))
        };
        return visit.show(&PresetsPage { visit, presets: PRESETS.iter().map(|it| (it, url(it))).collect() });
    };
    let metrics = match preset.source == Source::Custom && visit.can(Action::ListMetrics) {
        true => call_optional!(visit, ListMetricsInput {})?,
        false => Doc::Absent,
    };
    let topics = list_topics(visit).await?;
    visit.show(&FormPage { visit, preset, topics, metrics })
}

pub(crate) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let preset = selected_preset(visit).ok_or_else(|| form_error("Choose what the alarm watches."))?;
    let mut plan = Plan::parse(visit, preset)?;
    // The write checks this again, but only after the topic and the filter have been created.
    if Alarm::find(visit, plan.name).await?.is_some() {
        let message =
            "An alarm with this name already exists. Edit that alarm, or choose another name. Nothing was changed.";
        return Err(form_error(message));
    }
    if preset.source == Source::SecretReads {
        Box::pin(plan.add_secret_filter(visit)).await?;
    }
    let url = visit.page_url("alarm", &[("name", plan.name)]);
    let mut created = Created::default();
    match Box::pin(plan.execute(visit, &mut created)).await {
        Ok(()) => Ok(redirect_to(&url, "created")),
        Err(error) => Err(created.undo(visit, error).await),
    }
}

/// Everything that a submitted form creates.
struct Plan<'a> {
    name: &'a str,
    alarm: PutMetricAlarmInput,
    topic: Option<Topic>,
    is_topic_new: bool,
    endpoint: Option<Endpoint<'a>>,
    /// The metric and pattern of the filter to create.
    filter: Option<(String, String)>,
}

impl<'a> Plan<'a> {
    fn parse(visit: &'a Visit<'_>, preset: &Preset) -> Result<Self, ApiError> {
        let form = &visit.form;
        let name = form.get("alarm_name").trim();
        if !(1..=MAX_NAME_CHARS).contains(&name.chars().count()) || name.chars().any(char::is_control) {
            return Err(form_error("An alarm name has 1 to 255 printable characters."));
        }
        let topic = match form.get("topic") {
            "" => return Err(form_error("Choose a topic to notify, or none.")),
            NO_TOPIC => None,
            NEW_TOPIC => Some(Topic::parse(visit, form.get("topic_name"))?),
            existing => Some(Topic::parse(visit, existing)?),
        };
        let is_topic_new = form.get("topic") == NEW_TOPIC;
        // A new topic without a subscription would notify nobody.
        let subscribes = topic.is_some() && (is_topic_new || form.non_empty("endpoint").is_some());
        let endpoint = subscribes.then(|| Endpoint::parse(form.get("endpoint"))).transpose()?;
        let actions: Vec<String> = topic.iter().map(|topic| topic.arn.clone()).collect();
        let alarm = PutMetricAlarmInput {
            alarm_name: Some(name.to_owned()),
            ok_actions: form.has("notify_ok").then(|| actions.clone()),
            alarm_actions: Some(actions),
            ..condition(visit, preset)?
        };
        Ok(Self { name, alarm, topic, is_topic_new, endpoint, filter: None })
    }

    async fn add_secret_filter(&mut self, visit: &Visit<'_>) -> Result<(), ApiError> {
        let secret = visit.form.non_empty("secret").ok_or_else(|| form_error("Enter the name of the secret."))?;
        let secret = secret_filter::find_secret(visit, &secret).await?;
        let pattern = secret_read_pattern(secret["ARN"].text());
        let metric = secret_filter::metric_name(self.name, secret["ARN"].text());
        self.alarm.metric_name = Some(metric.clone());
        self.filter = (!secret_filter::exists(visit, &metric, &pattern).await?).then_some((metric, pattern));
        self.alarm.alarm_description.get_or_insert_with(|| format!("The secret {} was read.", secret["Name"]));
        Ok(())
    }

    async fn execute(self, visit: &Visit<'_>, created: &mut Created) -> Result<(), ApiError> {
        if let Some(topic) = &self.topic {
            if self.is_topic_new {
                topic.ensure_exists(visit, created).await?;
            }
            if let Some(endpoint) = &self.endpoint {
                topic.subscribe(visit, endpoint, created).await?;
            }
        }
        if let Some((metric, pattern)) = &self.filter {
            secret_filter::create(visit, metric, pattern).await?;
            created.filter = Some(metric.clone());
        }
        visit.call_if(self.alarm, Request::expect_new_alarm).await.map(drop)
    }
}

/// Builds the part of the request that says when the alarm fires.
fn condition(visit: &Visit<'_>, preset: &Preset) -> Result<PutMetricAlarmInput, ApiError> {
    let field = |name| visit.form.get(name).trim();
    let (namespace, metric, dimensions, statistic) = match preset.source {
        Source::Security { metric, dimensions, statistic } => (SECURITY, metric, dimensions, statistic),
        // The metric depends on the secret, which is looked up later.
        Source::SecretReads => (SECRET_READS, "", "", "Sum"),
        Source::Custom => (field("namespace"), field("metric"), field("dimensions"), field("statistic")),
    };
    let (comparison, periods, missing_data) = match preset.source {
        Source::Custom => (field("comparison"), field("periods"), field("missing_data")),
        _ => ("GreaterThanOrEqualToThreshold", "1", "notBreaching"),
    };
    let default_description = matches!(preset.source, Source::Security { .. }).then(|| preset.description.to_owned());
    let statistic = Statistic::default().changed(Some(statistic.to_owned()));
    Ok(input!(PutMetricAlarmInput {
        alarm_description: visit.form.non_empty("description").or(default_description),
        namespace: namespace,
        metric_name: metric,
        dimensions: parse_dimensions(dimensions)?,
        statistic: statistic.named,
        extended_statistic: statistic.percentile,
        comparison_operator: comparison,
        threshold: parse_threshold(field("threshold"))?,
        period: parse_period(field("period"))?,
        evaluation_periods: parse_period_count(periods)?,
        treat_missing_data: missing_data,
    }))
}
