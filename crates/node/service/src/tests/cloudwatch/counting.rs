//! Tests of metrics derived from the audit trail: rejected input creates no keys, and metric filters never drop a data
//! point without reporting it.

use std::collections::BTreeMap;

use ::cloudwatch::{FilterBudgets, Tally, float};
use api::logs::{MetricTransformationInput, PutMetricFilterInput};
use api::monitoring::{MetricDatumInput, PutMetricDataInput};
use audit::{Kind, LocatedRecord, Record, RecordPosition, Trail};
use state::Command;
use types::{Month, NodeId, Timestamp, limits};

use crate::cloudwatch::{PutMetricData, PutMetricFilter, count};
use crate::secrets::DescribeSecret;
use crate::secrets::messages::DescribeSecretInput;
use crate::tests::support::world::{ROOT_URI, START, World, account, caller, certificate, home, text};

const DESCRIBES: &str = "{ $.eventName = DescribeSecret }";

pub(super) async fn count_trail(world: &World) {
    let (node, end) = world.trail.last_sequences().pop_first().unwrap();
    count(&world.pipeline, node, end).await;
}

/// Creates a filter and gives its metric the same name.
async fn put_filter(world: &World, name: &str, pattern: &str, dimension: Option<&str>) {
    let transformation = MetricTransformationInput {
        metric_namespace: text("Filters"),
        metric_name: text(name),
        metric_value: text("1"),
        dimensions: dimension.map(|selector| BTreeMap::from([("Field".to_owned(), selector.to_owned())])),
        ..Default::default()
    };
    let input = PutMetricFilterInput {
        log_group_name: text("conclave/cloudtrail"),
        filter_name: text(name),
        filter_pattern: text(pattern),
        metric_transformations: Some(vec![transformation]),
    };
    world.write::<PutMetricFilter>(input).await.unwrap();
    // Log time runs ahead of the clock that stamps audit records.
    world.pass_days_locally(1);
}

async fn exhaust_series(world: &World) {
    let datum =
        |number| MetricDatumInput { metric_name: Some(format!("m{number}")), value: Some(1.0), ..Default::default() };
    let metric_data = Some((0..limits::CUSTOM_SERIES_PER_ACCOUNT).map(datum).collect());
    world.write::<PutMetricData>(PutMetricDataInput { namespace: text("Shop"), metric_data }).await.unwrap();
}

/// Returns the sum of the metric with this name and no dimensions.
fn sum(world: &World, name: &str) -> f64 {
    let state = world.state();
    let all = state.monitoring();
    let series = all.all_series().filter(|series| *series.metric.name == *name && series.metric.dimensions.is_empty());
    let points = series.flat_map(|series| all.points(series.uid, Timestamp::ZERO, START.plus_days(30)));
    points.map(|point| float(point.sum)).sum()
}

/// Returns a record in the first account, dated `seconds` after the account's filters were created.
fn located(seconds: u64, request_id: String) -> LocatedRecord {
    let time = Timestamp::from_millis(START.plus_days(10).start_of_day().as_millis() + seconds * 1_000);
    let mut record = Record::new(time, Kind::Call, "secretsmanager:DescribeSecret".to_owned());
    record.account = Some(account());
    record.region = home().region.to_string();
    record.request_id = request_id;
    LocatedRecord { position: RecordPosition { time, node: 1, sequence: 1 }, event_id: String::new(), record }
}

#[tokio::test]
async fn unserved_region_becomes_no_key() {
    let world = World::new();
    for region in ["typo-a", "typo-b", "us-east-1"] {
        let caller = caller(certificate(ROOT_URI), region);
        let input = DescribeSecretInput { secret_id: text("x") };
        world.pipeline.read::<DescribeSecret>(&caller, input).await.unwrap_err();
    }
    count_trail(&world).await;
    let state = world.state();
    let rows: Vec<_> = state.monitoring().usage_of(Month::of(START)).flat_map(|usage| &usage.rows).collect();
    assert!(!rows.is_empty() && rows.iter().all(|row| row.region == home().region && row.amounts.calls == 1));
    assert!(state.monitoring().all_series().all(|series| world.pipeline.regions().contains(&series.home.region)));
    assert_eq!(sum(&world, "RootActivity"), 6.0, "three requests, in each of two regions");
}

#[tokio::test]
async fn put_metric_data_leaves_series_for_filters() {
    let world = World::new();
    exhaust_series(&world).await;
    put_filter(&world, "describes", DESCRIBES, None).await;
    world.describe("x").await.unwrap_err();
    count_trail(&world).await;
    assert_eq!((sum(&world, "describes"), sum(&world, "DroppedFilterPoints")), (1.0, 0.0));
}

#[tokio::test]
async fn dimensions_from_requests_leave_series_for_other_filters() {
    let world = World::new();
    exhaust_series(&world).await;
    put_filter(&world, "by-request", DESCRIBES, Some("$.requestID")).await;
    put_filter(&world, "last", "{ $.requestID = id-999 }", None).await;
    let state = world.state();
    let mut budgets = FilterBudgets::default();
    let mut tally = Tally::new(&state, &world.pipeline.configured_regions, &mut budgets);
    (0..1_000).for_each(|number| tally.add(&located(0, format!("id-{number}"))));
    assert_eq!(tally.dropped_points(), BTreeMap::from([((account(), "Quota"), 100)]));
    world.cluster.lock().commit(Command::CountRecords(tally.into_report(NodeId(9), 0, 1))).unwrap();
    assert_eq!(sum(&world, "last"), 1.0);
}

#[tokio::test]
async fn expensive_filter_is_cut_off_until_its_budget_refills() {
    let world = World::new();
    put_filter(&world, "expensive", &"e ".repeat(250), None).await;
    let state = world.state();
    let mut budgets = FilterBudgets::default();
    let mut dropped_at = |seconds| {
        let mut tally = Tally::new(&state, &world.pipeline.configured_regions, &mut budgets);
        (0..20).for_each(|_| tally.add(&located(seconds, "a".repeat(64 << 10))));
        tally.dropped_points().contains_key(&(account(), "Budget"))
    };
    assert_eq!([0, 1, 10].map(&mut dropped_at), [false, true, false]);
}
