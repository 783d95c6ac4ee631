//! `conclave alarm put`. The API replaces a whole alarm, so the command starts from the stored one.

use anyhow::Context;
use client::alarms::{DescribeAlarmsRequest, Dimension, MetricAlarm, PutMetricAlarmRequest};
use types::alarm_edit::{Statistic, Topics};
use types::report::Usage;

use super::args::{Comparison, PutArgs};
use super::topics;
use crate::commands::connect;
use crate::connection::Connection;
use crate::values::parse_key_value;

pub(super) async fn put(mut args: PutArgs, connection: &Connection) -> anyhow::Result<()> {
    let client = connect(connection)?;
    for topic in args.topics.iter_mut().filter(|topic| !topic.is_empty()) {
        *topic = topics::resolve(&client, topic.clone()).await?;
    }
    let lookup = DescribeAlarmsRequest { alarm_names: vec![args.alarm_name.clone()], ..Default::default() };
    let mut found = client.alarms().describe_alarms(lookup).await.context("cannot check whether the alarm exists")?;
    let stored = found.metric_alarms.pop().unwrap_or_else(defaults);
    client.alarms().put_metric_alarm(request(args, stored)?).await?;
    Ok(())
}

fn defaults() -> MetricAlarm {
    MetricAlarm {
        namespace: Some("Conclave/Security".to_owned()),
        statistic: Some("Sum".to_owned()),
        comparison_operator: Some(Comparison::Ge.aws_name().to_owned()),
        threshold: Some(1.0),
        period: Some(60),
        evaluation_periods: Some(1),
        treat_missing_data: Some("notBreaching".to_owned()),
        ..MetricAlarm::default()
    }
}

fn request(args: PutArgs, stored: MetricAlarm) -> anyhow::Result<PutMetricAlarmRequest> {
    let Some(metric_name) = args.metric.or(stored.metric_name) else {
        return Err(Usage(format!("there is no alarm {} yet: pass --metric to create it", args.alarm_name)).into());
    };
    let dimensions = match given(args.dimensions) {
        Some(texts) => texts.iter().map(|text| dimension(text)).collect::<anyhow::Result<_>>()?,
        None => stored.dimensions,
    };
    let notify_ok = if args.no_notify_ok { Some(false) } else { args.notify_ok.then_some(true) };
    let topics = Topics { on_alarm: stored.alarm_actions, on_ok: stored.ok_actions };
    let topics = topics.changed(given(args.topics), notify_ok);
    if args.notify_ok && topics.on_alarm.is_empty() {
        return Err(Usage("--notify-ok needs a topic: pass --topic".to_owned()).into());
    }
    let statistic = Statistic {
        named: stored.statistic,
        percentile: stored.extended_statistic,
        low_sample_count: stored.evaluate_low_sample_count_percentile,
    };
    let statistic = statistic.changed(args.statistic);
    Ok(PutMetricAlarmRequest {
        alarm_name: args.alarm_name,
        alarm_description: args.description.or(stored.alarm_description).filter(|text| !text.is_empty()),
        actions_enabled: stored.actions_enabled,
        ok_actions: topics.on_ok,
        alarm_actions: topics.on_alarm,
        insufficient_data_actions: stored.insufficient_data_actions,
        metric_name: Some(metric_name),
        namespace: args.namespace.or(stored.namespace),
        statistic: statistic.named,
        extended_statistic: statistic.percentile,
        dimensions,
        period: args.period.or(stored.period),
        unit: stored.unit,
        evaluation_periods: args.evaluation_periods.or(stored.evaluation_periods),
        datapoints_to_alarm: args.datapoints_to_alarm.map_or(stored.datapoints_to_alarm, |given| given.0),
        threshold: args.threshold.or(stored.threshold),
        comparison_operator: args.comparison.map(|it| it.aws_name().to_owned()).or(stored.comparison_operator),
        treat_missing_data: args.treat_missing_data.or(stored.treat_missing_data),
        evaluate_low_sample_count_percentile: statistic.low_sample_count,
        tags: Vec::new(),
        metrics: Vec::new(),
    })
}

/// Returns the values of a repeatable option without the empty ones, or `None` if it was omitted.
fn given(values: Vec<String>) -> Option<Vec<String>> {
    (!values.is_empty()).then(|| values.into_iter().filter(|value| !value.is_empty()).collect())
}

fn dimension(text: &str) -> anyhow::Result<Dimension> {
    let (name, value) = parse_key_value(text)?;
    Ok(Dimension { name: name.to_owned(), value: value.to_owned() })
}

#[cfg(test)]
mod tests {
    use clap::{Args, Command, FromArgMatches};

    use super::*;

    fn change(options: &str, stored: MetricAlarm) -> anyhow::Result<PutMetricAlarmRequest> {
        let line = ["put", "denied"].into_iter().chain(options.split(' '));
        let matches = PutArgs::augment_args(Command::new("put")).try_get_matches_from(line)?;
        request(PutArgs::from_arg_matches(&matches)?, stored)
    }

    fn muted() -> MetricAlarm {
        MetricAlarm {
            metric_name: Some("AccessDenied".to_owned()),
            alarm_description: Some("Denials".to_owned()),
            actions_enabled: Some(false),
            alarm_actions: vec!["security".to_owned()],
            ok_actions: vec!["security".to_owned()],
            dimensions: vec![dimension("Service=KMS").unwrap()],
            period: Some(300),
            datapoints_to_alarm: Some(1),
            ..defaults()
        }
    }

    #[test]
    fn omitted_settings_are_kept() {
        let changed = change("--threshold 5", muted()).unwrap();
        assert_eq!(changed.threshold, Some(5.0));
        assert_eq!(changed.alarm_actions, ["security"]);
        assert_eq!(changed.ok_actions, ["security"]);
        assert_eq!(changed.dimensions, muted().dimensions);
        assert_eq!(changed.period, Some(300));
        assert_eq!(changed.actions_enabled, Some(false));
        assert_eq!(change("--topic ops", muted()).unwrap().ok_actions, ["ops"]);
    }

    #[test]
    fn each_setting_can_be_cleared() {
        let cleared = change("--topic= --dimension= --description= --datapoints-to-alarm all", muted()).unwrap();
        assert_eq!([cleared.alarm_actions, cleared.ok_actions].concat(), [""; 0]);
        assert_eq!(cleared.dimensions, []);
        assert_eq!(cleared.alarm_description, None);
        assert_eq!(cleared.datapoints_to_alarm, None);
        assert_eq!(change("--no-notify-ok", muted()).unwrap().ok_actions, [""; 0]);
    }

    #[test]
    fn new_alarm_needs_a_metric() {
        assert!(change("--threshold 5", defaults()).unwrap_err().is::<Usage>());
    }
}
