//! An alarm's history shows whether its notification was delivered.

use api::monitoring::{PutCompositeAlarmInput, SetAlarmStateInput};
use state::{
    AlarmEventKind, Command, Delivery, NoteDeliveries, NoticeText, Publish, PutTopic, Subscription, Topic,
    TopicSettings,
};
use types::limits;

use crate::cloudwatch::{PutCompositeAlarm, SetAlarmState};
use crate::tests::support::world::{World, home, text};

const SUCCEEDED: &str = "Successfully executed action TOPIC";

pub(crate) fn put_topic(world: &World, endpoints: &[&str]) {
    let subscription = |endpoint: &&str| Subscription {
        id: (*endpoint).into(),
        protocol: "https".into(),
        endpoint: (*endpoint).into(),
        is_raw: false,
        filter_policy: None,
        filters_body: false,
    };
    let settings =
        Some(TopicSettings { subscriptions: endpoints.iter().map(subscription).collect(), ..Default::default() });
    let topic = PutTopic { home: home(), name: "topic".into(), decided_on: 0, settings };
    world.cluster.lock().commit(Command::PutTopic(topic)).unwrap();
}

async fn fire(world: &World, name: &str) {
    let alarm_name = text(name);
    let alarm_actions = Some(vec![Topic::arn_of(&home(), "topic")]);
    let input = PutCompositeAlarmInput { alarm_name, alarm_rule: text("TRUE"), alarm_actions, ..Default::default() };
    world.write::<PutCompositeAlarm>(input).await.unwrap();
    let alarm_name = text(name);
    let state_value = text("ALARM");
    let state_reason = text("test");
    let input = SetAlarmStateInput { alarm_name, state_value, state_reason, state_reason_data: None };
    world.write::<SetAlarmState>(input).await.unwrap();
}

/// Returns a delivery report for the message at this position in the queue.
fn report(
    world: &World,
    position: usize,
    subscription: &str,
    failure: Option<&str>,
    will_retry: bool,
) -> NoteDeliveries {
    let notice = world.state().monitoring().notices().nth(position).unwrap().uid;
    let subscription = subscription.into();
    let failure = failure.map(Into::into);
    NoteDeliveries { deliveries: vec![Delivery { home: home(), notice, subscription, failure, will_retry }] }
}

fn commit(world: &World, report: NoteDeliveries) -> bool {
    world.cluster.lock().commit(Command::NoteDeliveries(report)).is_ok()
}

fn actions(world: &World) -> Vec<String> {
    let state = world.state();
    let arn = Topic::arn_of(&home(), "topic");
    let events = state.monitoring().alarm_events(&home()).filter(|event| event.kind == AlarmEventKind::Action);
    let is_json = |data: &str| serde_json::from_str::<serde_json::Value>(data).is_ok();
    events.inspect(|event| assert!(is_json(&event.data))).map(|event| event.summary.replace(&arn, "TOPIC")).collect()
}

#[tokio::test]
async fn entry_follows_the_deliveries_of_its_own_message() {
    let world = World::new();
    put_topic(&world, &["a", "b"]);
    for name in ["first", "second", "third"] {
        fire(&world, name).await;
    }
    let retrying = "Failed to execute action TOPIC: down. Delivery will be retried.";
    for (position, subscription, failure, will_retry, expected) in
        [(1, "a", Some("down"), true, retrying), (1, "b", None, false, retrying), (1, "a", None, false, SUCCEEDED)]
    {
        assert!(commit(&world, report(&world, position, subscription, failure, will_retry)));
        assert_eq!(actions(&world), [SUCCEEDED, expected, SUCCEEDED]);
    }
    for (subscription, failure, will_retry) in
        [("a", Some("rejected"), false), ("b", Some("down"), true), ("b", None, false)]
    {
        assert!(commit(&world, report(&world, 0, subscription, failure, will_retry)));
        assert_eq!(actions(&world), ["Failed to execute action TOPIC: rejected", SUCCEEDED, SUCCEEDED]);
    }
    assert_eq!(world.state().monitoring().notices().count(), 1);
}

#[tokio::test]
async fn topic_without_subscriptions_is_a_failure() {
    let world = World::new();
    put_topic(&world, &[]);
    fire(&world, "alarm").await;
    assert_eq!(actions(&world), ["Failed to execute action TOPIC: the topic has no subscriptions"]);
}

#[tokio::test]
async fn evicted_message_is_a_failure_and_is_counted() {
    let world = World::new();
    put_topic(&world, &["a"]);
    fire(&world, "first").await;
    let decided_on = world.state().monitoring().topic(&home(), "topic").unwrap().changed_at;
    let queued = world.state().monitoring().notices().next().unwrap().text.bytes();
    let message = "a".repeat(limits::NOTIFICATION_BYTES_PER_REGION - queued).into();
    let text = NoticeText { id: "filler".into(), subject: None, message, attributes: Vec::new() };
    let filler = Publish { home: home(), topic: "topic".into(), decided_on, text };
    world.cluster.lock().commit(Command::Publish(filler)).unwrap();
    fire(&world, "next").await;

    let actions = actions(&world);
    assert!(actions[0].contains("was dropped") && actions[1] == SUCCEEDED, "{actions:?}");
    let metric = ::cloudwatch::Gauge::UndeliveredMessages.metric();
    assert!(world.state().monitoring().all_series().any(|series| series.metric == metric));
}
