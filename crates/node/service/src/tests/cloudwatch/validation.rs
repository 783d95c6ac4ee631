//! Requests for alarms, filters and subscriptions that could never work are rejected.

use api::logs::{MetricTransformationInput, PutMetricFilterInput};
use api::monitoring::{PutCompositeAlarmInput, PutMetricAlarmInput};
use api::topics::SetSubscriptionAttributesInput;
use state::{Level, Topic};

use super::history::put_topic;
use crate::cloudwatch::{PutCompositeAlarm, PutMetricAlarm, PutMetricFilter, SetSubscriptionAttributes};
use crate::tests::support::world::{World, home, text};

#[tokio::test]
async fn alarm_that_can_never_fire_or_notify_is_rejected() {
    let world = World::new();
    let put = async |metric: &str, action: &str| {
        let input = PutMetricAlarmInput {
            alarm_name: text("base"),
            namespace: text("Conclave/Security"),
            metric_name: text(metric),
            statistic: text("Sum"),
            period: Some(60),
            evaluation_periods: Some(1),
            threshold: Some(1.0),
            comparison_operator: text("GreaterThanThreshold"),
            alarm_actions: Some(vec![action.to_owned()]),
            ..Default::default()
        };
        world.write::<PutMetricAlarm>(input).await
    };
    let own = Topic::arn_of(&home(), "topic");
    assert!(put("AccessDenies", &own).await.unwrap_err().message.contains("can never fire"));
    for foreign in [own.replace("us-east-1", "eu-central-1"), own.replace("1234", "4321")] {
        assert!(put("AccessDenied", &foreign).await.unwrap_err().message.contains("own account and region"));
    }
    put("AccessDenied", &own).await.unwrap();

    for (rule, is_accepted) in [
        ("ALARM(base) AND OK(base)", false),
        ("TRUE AND NOT (ALARM(base) OR NOT ALARM(base))", false),
        ("NOT ALARM(base) AND NOT OK(base)", true),
        ("ALARM(base) AND FALSE", true),
    ] {
        let input = PutCompositeAlarmInput { alarm_name: text("parent"), alarm_rule: text(rule), ..Default::default() };
        assert_eq!(world.write::<PutCompositeAlarm>(input).await.is_ok(), is_accepted, "{rule}");
    }
}

#[tokio::test]
async fn metric_filter_that_can_never_count_is_rejected() {
    let world = World::new();
    for (pattern, value, cause) in [
        ("{ $.userIdentity.type = 'Root' }", "1", "double quotes"),
        ("{ $.eventname = GetSecretValue }", "1", "$.eventName"),
        ("", "$.AdditionalEventData.count", "$.additionalEventData"),
    ] {
        let transformation = MetricTransformationInput {
            metric_namespace: text("Filters"),
            metric_name: text("matches"),
            metric_value: text(value),
            ..Default::default()
        };
        let input = PutMetricFilterInput {
            log_group_name: text("conclave/cloudtrail"),
            filter_name: text("filter"),
            filter_pattern: text(pattern),
            metric_transformations: Some(vec![transformation]),
        };
        let error = world.write::<PutMetricFilter>(input).await.unwrap_err();
        assert!(error.message.contains(cause), "{error}");
    }
}

#[tokio::test]
async fn nested_filter_policy_needs_the_body_scope() {
    let world = World::new();
    put_topic(&world, &["id"]);
    let nested = r#"{"Trigger":{"MetricName":["AccessDenied"]}}"#;
    for (name, value, is_accepted) in [
        ("FilterPolicy", nested, false),
        ("FilterPolicyScope", "MessageBody", true),
        ("FilterPolicy", nested, true),
        ("FilterPolicyScope", "MessageAttributes", false),
    ] {
        let input = SetSubscriptionAttributesInput {
            subscription_arn: Some(Topic::arn_of(&home(), "topic") + ":id"),
            attribute_name: text(name),
            attribute_value: text(value),
        };
        assert_eq!(world.write::<SetSubscriptionAttributes>(input).await.is_ok(), is_accepted, "{name} {value}");
    }
}

#[test]
fn webhook_password_blocked_an_old_revert() {
    for (endpoint, is_allowed) in [("https://ann:password@example.com/", false), ("https://example.com/a@b", true)] {
        let world = World::new();
        put_topic(&world, &[endpoint]);
        assert_eq!(world.set_level(Level(2)).is_ok(), is_allowed);
    }
}
