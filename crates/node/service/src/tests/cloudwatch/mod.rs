//! Tests of metric retention and of the audit trail as a log group.

mod alarm_creation;
mod budgets;
mod cis;
mod counting;
mod history;
mod presets;
mod topic_policies;
mod usage;
mod validation;

use ::cloudwatch::{Statistic, periods};
use api::logs::FilterLogEventsInput;
use api::monitoring::{ListMetricsInput, MetricDatumInput, PutMetricAlarmInput, PutMetricDataInput};
use api::{Output, Value, Writer};
use state::{Command, TidyMonitoring};
use types::{ErrorCode, Steps, Timestamp};

use super::support::world::{START, World, text};
use crate::cloudwatch::{FilterLogEvents, ListMetrics, PutMetricData};

/// Returns an alarm that fires if a metric's sum over five minutes is at least 1.
pub(super) fn alarm_on(name: &str, namespace: &str, metric: &str) -> PutMetricAlarmInput {
    PutMetricAlarmInput {
        alarm_name: text(name),
        namespace: text(namespace),
        metric_name: text(metric),
        statistic: text("Sum"),
        comparison_operator: text("GreaterThanOrEqualToThreshold"),
        threshold: Some(1.0),
        period: Some(300),
        evaluation_periods: Some(1),
        treat_missing_data: text("notBreaching"),
        ..Default::default()
    }
}

#[tokio::test]
async fn downsampling_preserves_sums_until_expiry() {
    let world = World::new();
    let datum = |number: u32| MetricDatumInput {
        metric_name: text("orders"),
        timestamp: Some(Timestamp::from_millis(START.as_millis() - u64::from(number) * 7_000)),
        value: Some(f64::from(number) / 10.0),
        storage_resolution: Some(1),
        ..Default::default()
    };
    let input = PutMetricDataInput { namespace: text("Shop"), metric_data: Some((1..=1_000).map(datum).collect()) };
    world.write::<PutMetricData>(input).await.unwrap();
    let mut before = usize::MAX;
    for days in [0, 1, 20, 70] {
        tidy_after(&world, days);
        let state = world.state();
        let all_time = (Timestamp::ZERO, START.plus_days(1));
        let all = state.monitoring();
        let series = state.monitoring().all_series().next().unwrap();
        let whole = periods(all, series, all_time, u32::MAX, START, false, &Steps::default()).unwrap();
        assert_eq!(Statistic::Sum.of(&whole[0], &Steps::default()), Ok(Some(50_050.0)), "after {days} days");
        let points = all.points(series.uid, all_time.0, all_time.1).count();
        assert!(points < before, "{points} points after {days} days");
        before = points;
    }
    tidy_after(&world, 400);
    assert_eq!(world.state().monitoring().all_series().count(), 0);
}

#[tokio::test]
async fn list_token_of_expired_series_is_rejected() {
    let world = World::new();
    let put = |name: &str| {
        let datum = MetricDatumInput { metric_name: text(name), value: Some(1.0), ..Default::default() };
        PutMetricDataInput { namespace: text("Shop"), metric_data: Some(vec![datum]) }
    };
    world.write::<PutMetricData>(put("orders")).await.unwrap();
    let uid = world.state().monitoring().all_series().next().unwrap().uid;
    let resume = || ListMetricsInput { next_token: Some(uid.to_string()), ..Default::default() };
    assert_eq!(world.read::<ListMetrics>(resume()).await.err().map(|error| error.code), None);

    tidy_after(&world, 500);
    world.write::<PutMetricData>(put("refunds")).await.unwrap();
    let error = world.read::<ListMetrics>(resume()).await.err();
    assert_eq!(error.map(|error| error.code), Some(ErrorCode::InvalidNextToken));
}

fn tidy_after(world: &World, days: u64) {
    world.pass_days(days);
    let not_after = world.cluster.lock().next_stamp();
    world.cluster.lock().commit(Command::TidyMonitoring(TidyMonitoring { not_after })).unwrap();
    assert!(!world.state().monitoring().needs_tidying(not_after));
}

/// The messages and the next token of one page of events.
#[derive(Default)]
struct Page(Vec<String>, Option<String>);

impl Writer for Page {
    fn is_aws(&self) -> bool {
        true
    }

    fn member(&mut self, name: &'static str, value: Value<'_>) {
        match (name, value) {
            (_, Value::List(events)) => events.each(&mut |event| self.member("", event)),
            (_, Value::Object(event)) => event.members(self),
            ("message", Value::Text(message)) => self.0.push(message.to_owned()),
            ("nextToken", Value::Text(token)) => self.1 = Some(token.to_owned()),
            _ => {}
        }
    }
}

#[tokio::test]
async fn large_trail_is_read_in_order_without_duplicates() {
    let world = World::new();
    // Write more records than one search reads, both within one millisecond and spread over time.
    for number in 0..2_300 {
        world.describe(&format!("secret-{number}.")).await.unwrap_err();
        world.pass_minutes(u64::from(number >= 1_100));
    }
    let mut read = Vec::new();
    let mut next_token = None;
    loop {
        let log_group_name = text("conclave/cloudtrail");
        let filter_pattern = text("{ $.eventName = DescribeSecret }");
        let input =
            FilterLogEventsInput { log_group_name, filter_pattern, next_token, limit: Some(700), ..Default::default() };
        let mut page = Page::default();
        world.read::<FilterLogEvents>(input).await.unwrap().members(&mut page);
        read.extend(page.0);
        next_token = page.1;
        if next_token.is_none() {
            break;
        }
    }
    assert_eq!(read.len(), 2_300);
    assert!(read.iter().enumerate().all(|(number, message)| message.contains(&format!("secret-{number}."))));
}
