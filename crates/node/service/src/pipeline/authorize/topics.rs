//! Authorization of the messages that alarms publish to topics that have a policy.

use policy::{AlarmMessage, Context};
use state::{Alarm, AlarmState, Monitoring, PublishDecision, Topic};
use types::{Steps, Timestamp, limits};

use super::Conditions;

/// Steps charged for each byte of a policy, which may have to be parsed first.
const PARSE_STEPS_PER_BYTE: u64 = 64;

/// Evaluates the policies of the topics to which an alarm publishes when it enters the state `next`.
///
/// The work is charged to `spent`. Each decision has its own budget, so the outcome does not depend on how many steps
/// remain in `spent`.
pub(crate) fn authorize_alarm(
    all: &Monitoring,
    alarm: &Alarm,
    next: AlarmState,
    now: Timestamp,
    spent: &Steps,
) -> Vec<PublishDecision> {
    let decisions = all.topics_to_authorize(alarm, next).into_iter().map(|topic| PublishDecision {
        topic_arn: topic.arn().into(),
        decided_on: topic.changed_at,
        is_allowed: may_publish(alarm, topic, now, spent),
    });
    decisions.collect()
}

fn may_publish(alarm: &Alarm, topic: &Topic, now: Timestamp, spent: &Steps) -> bool {
    let Some(document) = &topic.settings.policy else { return true };
    let alarm_arn = alarm.arn();
    let topic_arn = topic.arn();
    let mut context = Context::new();
    let mut conditions = Conditions::new(&mut context);
    conditions.set_time_keys(now);
    conditions.set("aws:RequestedRegion", topic.home.region.as_str());
    conditions.tags("aws:ResourceTag/", &topic.settings.tags);
    let message = AlarmMessage { account: topic.home.account, alarm_arn: &alarm_arn, topic_arn: &topic_arn };
    let steps = Steps::new(limits::DECISION_STEPS);
    let is_allowed = document.parsed().allows_alarm(message, context, &steps);
    spent.take(limits::DECISION_STEPS - steps.left() + document.text().len() as u64 * PARSE_STEPS_PER_BYTE);
    is_allowed
}
