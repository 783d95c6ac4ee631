//! Topic policies are stored, returned and enforced, and unsupported topic attributes are rejected.

use std::collections::BTreeMap;

use api::monitoring::{PutCompositeAlarmInput, SetAlarmStateInput};
use api::topics::{CreateTopicInput, GetTopicAttributesInput, PublishInput, SetTopicAttributesInput};
use api::{Output, Value, Writer};
use serde_json::{Value as Json, json};
use state::{AlarmEventKind, Command, Subscription, TopicSettings};
use types::{ApiError, ErrorCode};

use crate::cloudwatch::{
    CreateTopic, GetTopicAttributes, Publish, PutCompositeAlarm, SetAlarmState, SetTopicAttributes,
};
use crate::tests::support::principals::People;
use crate::tests::support::world::{World, home, text};

const TOPIC: &str = "arn:aws:sns:us-east-1:123456789012:alerts";
const ANN: &str = "arn:aws:iam::123456789012:user/ann";
const ALARMS: &str = "arn:aws:cloudwatch:us-east-1:123456789012:alarm:";

async fn people_with_topic() -> People {
    let people = People::new();
    people.world.write::<CreateTopic>(CreateTopicInput { name: text("alerts"), ..Default::default() }).await.unwrap();
    let subscription = Subscription {
        id: "subscription".into(),
        protocol: "email".into(),
        endpoint: "ann@example.com".into(),
        is_raw: false,
        filter_policy: None,
        filters_body: false,
    };
    let settings = TopicSettings { subscriptions: vec![subscription], ..TopicSettings::default() };
    let subscribe = people.world.state().monitoring().topic(&home(), "alerts").unwrap().with(Some(settings));
    people.world.cluster.lock().commit(Command::PutTopic(subscribe)).unwrap();
    people
}

fn attribute(name: &str, value: &str) -> SetTopicAttributesInput {
    SetTopicAttributesInput { topic_arn: text(TOPIC), attribute_name: text(name), attribute_value: text(value) }
}

fn statement(effect: &str, principal: Json, action: &str) -> Json {
    json!({"Effect": effect, "Principal": principal, "Action": action, "Resource": TOPIC})
}

fn when(mut statement: Json, operator: &str, key: &str, value: &str) -> Json {
    statement["Condition"] = json!({operator: {key: value}});
    statement
}

fn alarms_may_publish() -> Json {
    statement("Allow", json!({"Service": "cloudwatch.amazonaws.com"}), "SNS:Publish")
}

fn document(statements: &[Json]) -> String {
    json!({"Version": "2012-10-17", "Statement": statements}).to_string()
}

async fn set_policy(world: &World, policy: &str) -> Result<(), ApiError> {
    world.write::<SetTopicAttributes>(attribute("Policy", policy)).await
}

/// Extracts the attribute `Policy` from a response.
#[derive(Default)]
struct PolicyText(String);

impl Writer for PolicyText {
    fn is_aws(&self) -> bool {
        true
    }

    fn member(&mut self, _: &'static str, value: Value<'_>) {
        let Value::Map(attributes) = value else { return };
        attributes.each(&mut |name, value| {
            if let ("Policy", Value::Text(policy)) = (name, value) {
                policy.clone_into(&mut self.0);
            }
        });
    }
}

async fn policy(world: &World) -> String {
    let mut policy = PolicyText::default();
    let input = GetTopicAttributesInput { topic_arn: text(TOPIC) };
    world.read::<GetTopicAttributes>(input).await.unwrap().members(&mut policy);
    policy.0
}

fn message() -> PublishInput {
    PublishInput { topic_arn: text(TOPIC), message: text("hello"), ..Default::default() }
}

fn is_denied<T>(result: Result<T, ApiError>) -> bool {
    result.is_err_and(|error| error.code == ErrorCode::AccessDenied)
}

/// Triggers an alarm whose action is the topic, and returns whether the alarm published to it.
async fn alarm_publishes(world: &World, name: &str) -> bool {
    let alarm = PutCompositeAlarmInput {
        alarm_name: text(name),
        alarm_rule: text("FALSE"),
        alarm_actions: Some(vec![TOPIC.to_owned()]),
        ..Default::default()
    };
    world.write::<PutCompositeAlarm>(alarm).await.unwrap();
    let raise = SetAlarmStateInput {
        alarm_name: text(name),
        state_value: text("ALARM"),
        state_reason: text("test"),
        ..Default::default()
    };
    let queued = || world.state().monitoring().notices().count();
    let before = queued();
    world.write::<SetAlarmState>(raise).await.unwrap();
    assert_eq!(queued() > before, last_action_succeeded(world));
    queued() > before
}

fn last_action_succeeded(world: &World) -> bool {
    let state = world.state();
    let event = state.monitoring().alarm_events(&home()).next_back().unwrap();
    assert_eq!(event.kind, AlarmEventKind::Action);
    let has_succeeded = event.summary.starts_with("Successfully");
    assert!(has_succeeded || event.summary.contains("topic policy"), "{}", event.summary);
    has_succeeded
}

#[tokio::test]
async fn policy_is_returned_verbatim_and_limits_users() {
    let people = people_with_topic().await;
    assert!(is_denied(people.write::<Publish>(message()).await));
    let allow = format!("{}\n", document(&[statement("Allow", json!({"AWS": ANN}), "sns:Publish")]));
    set_policy(&people.world, &allow).await.unwrap();
    assert_eq!(policy(&people.world).await, allow);
    people.write::<Publish>(message()).await.unwrap();

    people.allow("sns:*", "*");
    set_policy(&people.world, &document(&[statement("Deny", json!({"AWS": ANN}), "sns:Publish")])).await.unwrap();
    assert!(is_denied(people.write::<Publish>(message()).await));
    people.write::<SetTopicAttributes>(attribute("DisplayName", "Shop")).await.unwrap();
    people.world.write::<Publish>(message()).await.unwrap();
}

#[tokio::test]
async fn deny_applies_to_root_but_cannot_lock_it_out() {
    let world = people_with_topic().await.world;
    let deny = document(&[statement("Deny", json!("*"), "sns:*")]);
    set_policy(&world, &deny).await.unwrap();
    assert!(is_denied(world.write::<Publish>(message()).await));
    assert_eq!(policy(&world).await, deny);
    set_policy(&world, "").await.unwrap();
    world.write::<Publish>(message()).await.unwrap();
}

#[tokio::test]
async fn default_policy_admits_alarms_and_grants_users_nothing() {
    let people = people_with_topic().await;
    let default = policy(&people.world).await;
    // Modules copy the default statement into policies of their own.
    let copied = document(&[serde_json::from_str::<Json>(&default).unwrap()["Statement"][0].clone()]);
    for (alarm, policy) in [("copied", copied), ("default", default)] {
        set_policy(&people.world, &policy).await.unwrap();
        assert!(alarm_publishes(&people.world, alarm).await);
        assert!(is_denied(people.write::<Publish>(message()).await));
    }
    assert!(people.world.state().monitoring().topic(&home(), "alerts").unwrap().settings.policy.is_none());
}

#[tokio::test]
async fn policy_decides_which_alarms_publish() {
    let world = people_with_topic().await.world;
    let production = when(alarms_may_publish(), "ArnLike", "aws:SourceArn", &format!("{ALARMS}prod-*"));
    let noisy = statement("Deny", json!("*"), "sns:Publish");
    let noisy = when(noisy, "ArnEquals", "aws:SourceArn", &format!("{ALARMS}prod-noisy"));
    set_policy(&world, &document(&[production, noisy])).await.unwrap();
    assert!(alarm_publishes(&world, "prod-db").await);
    assert!(!alarm_publishes(&world, "test-db").await);
    assert!(!alarm_publishes(&world, "prod-noisy").await);

    let own = when(alarms_may_publish(), "StringEquals", "aws:SourceAccount", "123456789012");
    let plaintext = when(statement("Deny", json!("*"), "sns:Publish"), "Bool", "aws:SecureTransport", "false");
    set_policy(&world, &document(&[own, plaintext])).await.unwrap();
    assert!(alarm_publishes(&world, "own").await);
}

#[tokio::test]
async fn alarm_is_authorized_again_when_the_policy_changes_concurrently() {
    let world = people_with_topic().await.world;
    assert!(alarm_publishes(&world, "db").await);
    let set_state = |value| SetAlarmStateInput {
        alarm_name: text("db"),
        state_value: text(value),
        state_reason: text("test"),
        ..Default::default()
    };
    world.write::<SetAlarmState>(set_state("OK")).await.unwrap();
    world.before_next_proposal(|cluster| {
        let state = cluster.committed_state();
        let deny = document(&[statement("Deny", json!("*"), "sns:Publish")]);
        let policy = Some(state.topic_policy_document(home().account, deny.into()).unwrap());
        let topic = state.monitoring().topic(&home(), "alerts").unwrap();
        let change = topic.with(Some(TopicSettings { policy, ..topic.settings.clone() }));
        cluster.commit(Command::PutTopic(change)).unwrap();
    });
    world.write::<SetAlarmState>(set_state("ALARM")).await.unwrap();
    assert!(!last_action_succeeded(&world));
}

#[tokio::test]
async fn changing_a_policy_needs_add_permission() {
    let people = people_with_topic().await;
    let grant = document(&[statement("Allow", json!({"AWS": ANN}), "sns:*")]);
    people.allow_all(r#"{"Effect":"Allow","Action":["sns:CreateTopic","sns:SetTopicAttributes"],"Resource":"*"}"#);
    assert!(is_denied(people.write::<SetTopicAttributes>(attribute("Policy", &grant)).await));
    let attributes = Some(BTreeMap::from([("Policy".to_owned(), grant.clone())]));
    let create = CreateTopicInput { name: text("other"), attributes, ..Default::default() };
    assert!(is_denied(people.write::<CreateTopic>(create).await));
    set_policy(&people.world, &document(&[alarms_may_publish()])).await.unwrap();
    assert!(is_denied(people.write::<SetTopicAttributes>(attribute("Policy", "")).await));

    people.allow_all(r#"{"Effect":"Allow","Action":["sns:AddPermission","sns:SetTopicAttributes"],"Resource":"*"}"#);
    people.write::<SetTopicAttributes>(attribute("Policy", &grant)).await.unwrap();
}

#[tokio::test]
async fn unenforceable_policies_are_rejected_with_the_cause() {
    let world = people_with_topic().await.world;
    let before = policy(&world).await;
    let allow = |principal| statement("Allow", principal, "sns:Publish");
    let deny = |action| statement("Deny", json!("*"), action);
    for (statement, cause) in [
        (allow(json!("*")), "allows everybody"),
        (allow(json!({"AWS": "210987654321"})), "the account 210987654321"),
        (allow(json!({"AWS": "arn:aws:iam::210987654321:user/bob"})), "allows arn:aws:iam::210987654321:user/bob"),
        (allow(json!({"AWS": "arn:aws:iam::123456789012:user/bob"})), "user/bob"),
        (allow(json!({"Service": "s3.amazonaws.com"})), "the service s3.amazonaws.com"),
        (when(alarms_may_publish(), "StringEquals", "aws:SourceAccount", "210987654321"), "210987654321"),
        (when(allow(json!("*")), "ArnLike", "aws:SourceArn", "arn:aws:s3:::bucket"), "arn:aws:s3:::bucket"),
        (when(deny("sns:Publish"), "StringEquals", "aws:SourceVpc", "vpc-1"), "aws:SourceVpc"),
        (deny("sns:Publsh"), "sns:Publsh"),
        (deny("sns:Receive"), "covers no action"),
        (statement("Allow", json!({"AWS": ANN}), "secretsmanager:GetSecretValue"), "not an action on topics"),
        (json!({"Effect": "Allow"}), "Policy Error"),
        (when(deny("sns:Publish"), "StringEquals", "aws:username", &"a".repeat(31 << 10)), "at most"),
    ] {
        let error = set_policy(&world, &document(&[statement])).await.unwrap_err();
        assert!(error.code == ErrorCode::InvalidParameter && error.message.contains(cause), "{cause}: {error}");
    }
    assert_eq!(policy(&world).await, before);
}

#[tokio::test]
async fn restore_keeps_the_newest_policy() {
    let world = people_with_topic().await.world;
    set_policy(&world, &document(&[statement("Allow", json!({"AWS": ANN}), "sns:Publish")])).await.unwrap();
    let earlier = world.state();
    let newest = document(&[alarms_may_publish()]);
    set_policy(&world, &newest).await.unwrap();
    let restored = world.state().with_secrets_of(&earlier).unwrap();
    let policy = restored.monitoring().topic(&home(), "alerts").unwrap().settings.policy.clone().unwrap();
    assert_eq!(**policy.text(), *newest);
}

#[tokio::test]
async fn attributes_of_missing_features_accept_only_neutral_values() {
    let world = people_with_topic().await.world;
    for (name, neutral, other) in [
        ("FirehoseSuccessFeedbackSampleRate", "0", "100"),
        ("HTTPFailureFeedbackRoleArn", "", "arn:aws:iam::123456789012:role/app"),
        ("ContentBasedDeduplication", "false", "true"),
        ("KmsMasterKeyId", "", "alias/aws/sns"),
        ("TracingConfig", "PassThrough", "Active"),
        ("DeliveryPolicy", "", r#"{"http":{}}"#),
    ] {
        world.write::<SetTopicAttributes>(attribute(name, neutral)).await.unwrap();
        let error = world.write::<SetTopicAttributes>(attribute(name, other)).await.unwrap_err();
        assert!(error.message.contains(name) && error.message.contains("does not support"), "{error}");
    }
    world.write::<SetTopicAttributes>(attribute("Colour", "")).await.unwrap_err();
}
