//! Patterns, rules and queries stay within their step budgets.

use ::cloudwatch::{AlarmGraph, OverBudget, Rule, RuleCache, periods};
use api::logs::TestMetricFilterInput;
use api::monitoring::{
    DeleteAlarmsInput, MetricDatumInput, PutCompositeAlarmInput, PutMetricDataInput, SetAlarmStateInput,
};
use state::{
    AlarmChange, AlarmSettings, AlarmState, Command, EditAlarms, NewAlarm, NoticeText, Publish, PutTopic, Subscription,
    Topic, TopicSettings, Watched,
};
use types::{ApiError, ErrorCode, Steps, Timestamp, limits};

use crate::cloudwatch::{DeleteAlarms, PutCompositeAlarm, PutMetricData, SetAlarmState, TestMetricFilter};
use crate::tests::support::world::{START, World, home, text};

async fn put_rule(world: &World, name: &str, rule: &str) -> Result<(), ApiError> {
    let input = PutCompositeAlarmInput { alarm_name: text(name), alarm_rule: text(rule), ..Default::default() };
    world.write::<PutCompositeAlarm>(input).await
}

/// Creates the alarm `base` and `length` more alarms, each with a long rule that refers to `base` and to the previous
/// alarm.
async fn chain(world: &World, length: usize) {
    put_rule(world, "base", "FALSE").await.unwrap();
    let mut previous = "base".to_owned();
    for name in (0..length).map(|number| format!("link-{number:02}")) {
        let rule = format!("ALARM(base) OR ALARM({previous}){}", " OR FALSE".repeat(1_000));
        put_rule(world, &name, &rule).await.unwrap();
        previous = name;
    }
}

#[tokio::test]
async fn expensive_pattern_is_rejected() {
    let input = TestMetricFilterInput {
        filter_pattern: Some(format!("{{ $.* = a{} }}", "*".repeat(1_000))),
        log_event_messages: Some(vec![format!("[{}]", vec!["1"; 100_000].join(","))]),
    };
    let error = World::new().read::<TestMetricFilter>(input).await.err().unwrap();
    assert!(error.message.contains("step budget"), "{error}");
}

#[tokio::test]
async fn graph_walks_parse_each_rule_once() {
    let world = World::new();
    chain(&world, 20).await;
    let state = world.state();
    let rules = RuleCache::default();
    let base = state.monitoring().alarm(&home(), "base").unwrap();
    let count_parents = |steps| {
        let steps = Steps::new(steps);
        let graph = AlarmGraph::new(state.monitoring(), &home(), &rules, &steps);
        let parents = graph.parents_after(base, (AlarmState::Alarm, START.plus_days(1)), &steps);
        parents.collect::<Result<Vec<_>, _>>().map(|parents| parents.len())
    };
    // Parsing all rules takes about three million steps.
    assert_eq!(count_parents(1_000_000), Err(OverBudget));
    assert_eq!(count_parents(4_000_000), Ok(20));
    assert_eq!(count_parents(1_000_000), Ok(20));
}

#[tokio::test]
async fn rules_are_checked_for_cycles_and_references() {
    let world = World::new();
    chain(&world, 3).await;
    let cycle = put_rule(&world, "base", "OK(link-02)").await.unwrap_err();
    assert!(cycle.message.contains("creates a cycle"), "{cycle}");
    let delete = |names: &[&str]| {
        let alarm_names = Some(names.iter().map(|name| (*name).to_owned()).collect());
        world.write::<DeleteAlarms>(DeleteAlarmsInput { alarm_names })
    };
    assert_eq!(delete(&["link-01"]).await.unwrap_err().code, ErrorCode::Validation);
    delete(&["link-01", "link-02"]).await.unwrap();

    let alarm_name = text("base");
    let state_value = text("ALARM");
    let state_reason = text("test");
    let input = SetAlarmStateInput { alarm_name, state_value, state_reason, state_reason_data: None };
    world.write::<SetAlarmState>(input).await.unwrap();
    assert!(world.state().monitoring().all_alarms().all(|alarm| alarm.status.value == AlarmState::Alarm));
}

#[tokio::test]
async fn state_computed_from_an_outdated_child_is_corrected() {
    let world = World::new();
    put_rule(&world, "child", "TRUE").await.unwrap();
    put_rule(&world, "parent", "ALARM(child)").await.unwrap();
    let evaluate = |name: &str| {
        let state = world.state();
        let rules = RuleCache::default();
        let steps = Steps::default();
        let next = AlarmGraph::new(state.monitoring(), &home(), &rules, &steps).evaluate(name, &steps).unwrap()?;
        let value = next.value;
        Some((value, next.edit(state.monitoring().alarm(&home(), name)?, String::new(), START, Vec::new())))
    };
    for (_, edit) in ["child", "parent"].map(|name| evaluate(name).unwrap()) {
        world.cluster.lock().commit(Command::EditAlarms(EditAlarms { home: home(), edits: vec![edit] })).unwrap();
    }
    assert_eq!(evaluate("parent").unwrap().0, AlarmState::Alarm);

    let alarm_name = text("parent");
    let state_value = text("OK");
    let state_reason = text("manual");
    let input = SetAlarmStateInput { alarm_name, state_value, state_reason, state_reason_data: None };
    world.write::<SetAlarmState>(input).await.unwrap();
    assert!(evaluate("parent").is_none());
}

#[tokio::test]
async fn stored_cycle_is_not_evaluated() {
    let world = World::new();
    chain(&world, 2).await;
    // Two concurrent requests can store a cycle that a single request could not.
    let base = world.state().monitoring().alarm(&home(), "base").unwrap().clone();
    let settings = AlarmSettings { watched: Watched::Rule("NOT ALARM(link-01)".into()), ..base.settings.clone() };
    let edits = vec![base.edit(AlarmChange::Put(NewAlarm { settings, tags: Vec::new() }))];
    world.cluster.lock().commit(Command::EditAlarms(EditAlarms { home: home(), edits })).unwrap();
    put_rule(&world, "outside", "NOT ALARM(base)").await.unwrap();

    let state = world.state();
    let rules = RuleCache::default();
    let steps = Steps::default();
    let graph = AlarmGraph::new(state.monitoring(), &home(), &rules, &steps);
    assert_eq!(graph.evaluate("base", &steps), Ok(None));
    assert_eq!(graph.evaluate("outside", &steps).unwrap().unwrap().value, AlarmState::Alarm);
    assert_eq!(graph.closes_cycle("outside", &Rule::parse("OK(link-00)", &home()).unwrap(), &steps), Ok(false));
}

#[tokio::test]
async fn alarm_evicts_only_as_many_messages_as_it_needs() {
    let world = World::new();
    let id = "id".into();
    let protocol = "email".into();
    let endpoint = "ann@example.com".into();
    let subscription = Subscription { id, protocol, endpoint, is_raw: false, filter_policy: None, filters_body: false };
    let settings = Some(TopicSettings { subscriptions: vec![subscription], ..TopicSettings::default() });
    let decided_on = world.cluster.lock().next_index();
    let topic = PutTopic { home: home(), name: "topic".into(), decided_on: 0, settings };
    world.cluster.lock().commit(Command::PutTopic(topic)).unwrap();
    let publish = |bytes: usize| {
        let text =
            NoticeText { id: "".into(), subject: None, message: "a".repeat(bytes).into(), attributes: Vec::new() };
        world.cluster.lock().commit(Command::Publish(Publish { home: home(), topic: "topic".into(), decided_on, text }))
    };
    let sizes = [1, 1, 100_000, 1, limits::NOTIFICATION_BYTES_PER_REGION - 100_003];
    assert!(sizes.into_iter().all(|bytes| publish(bytes).is_ok()) && publish(1).is_err());

    let alarm_name = text("alarm");
    let alarm_actions = Some(vec![Topic::arn_of(&home(), "topic")]);
    let input = PutCompositeAlarmInput { alarm_name, alarm_rule: text("TRUE"), alarm_actions, ..Default::default() };
    world.write::<PutCompositeAlarm>(input).await.unwrap();
    let alarm_name = text("alarm");
    let state_value = text("ALARM");
    let state_reason = text("test");
    let input = SetAlarmStateInput { alarm_name, state_value, state_reason, state_reason_data: None };
    world.write::<SetAlarmState>(input).await.unwrap();
    let waiting: Vec<_> = world.state().monitoring().notices().map(|notice| notice.text.bytes()).collect();
    assert_eq!((waiting.len(), &waiting[..2]), (3, &sizes[3..]));
}

#[tokio::test]
async fn only_percentiles_pay_for_distinct_values() {
    let world = World::new();
    let datum = |minute: u32| MetricDatumInput {
        metric_name: text("latency"),
        timestamp: Some(Timestamp::from_millis(START.as_millis() - u64::from(minute) * 60_000)),
        values: Some((0..100).map(|value| f64::from(minute * 100 + value)).collect()),
        ..Default::default()
    };
    let input = PutMetricDataInput { namespace: text("Shop"), metric_data: Some((0..15).map(datum).collect()) };
    world.write::<PutMetricData>(input).await.unwrap();
    let state = world.state();
    let series = state.monitoring().all_series().next().unwrap();
    let range = (Timestamp::ZERO, START.plus_days(1));
    let query = |for_percentiles| {
        periods(state.monitoring(), series, range, u32::MAX, START, for_percentiles, &Steps::new(50_000))
    };
    assert_eq!(query(false).unwrap()[0].count, 1_500.into());
    assert_eq!(query(true), Err(OverBudget));
}
