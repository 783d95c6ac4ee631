//! Topic policies, which control whether an alarm may publish to a topic.
//!
//! `apply` never evaluates a policy: that could be slow, and two releases could disagree. The proposer of an alarm's
//! new state evaluates the policies of the alarm's topics and attaches the results. If one of those topics has changed
//! by the time the command is applied, the result is a Conflict and the proposer evaluates the policies again.

use std::sync::Arc;

use types::{AccountId, ApiError, Namespace};

use super::{Alarm, AlarmChange, AlarmEdit, AlarmState, EditAlarms, Monitoring, PutTopic, SINCE, Topic, TopicSettings};
use crate::cluster::level::Level;
use crate::iam::Document;
use crate::state::State;

/// The level that introduced topic policies.
const POLICIES_SINCE: Level = Level(3);

/// The result of evaluating a topic's policy for an alarm notification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishDecision {
    pub topic_arn: Arc<str>,
    /// The topic's [`Topic::changed_at`] when the policy was evaluated.
    pub decided_on: u64,
    /// True if the alarm may publish.
    pub is_allowed: bool,
}

impl State {
    /// Binds the principals in a new topic policy to their current IDs.
    ///
    /// # Errors
    /// Returns MalformedPolicyDocument if the policy refers to a user or role that does not exist in the account.
    pub fn topic_policy_document(&self, account: AccountId, text: Arc<str>) -> Result<Document, ApiError> {
        self.resource_document(account, text)
    }
}

impl Monitoring {
    /// Returns the topic with this ARN if it belongs to the account and region.
    pub fn topic_by_arn(&self, home: &Namespace, arn: &str) -> Option<&Arc<Topic>> {
        self.topic(home, arn.strip_prefix(&Topic::arn_of(home, ""))?)
    }

    /// Returns the topics that an alarm notifies on entering the state `next`, excluding those without a policy.
    pub fn topics_to_authorize(&self, alarm: &Alarm, next: AlarmState) -> Vec<&Arc<Topic>> {
        let publishes = alarm.settings.actions_enabled && alarm.status.value != next;
        let actions = alarm.settings.actions(next).iter().filter(|_| publishes);
        let topics = actions.filter_map(|arn| self.topic_by_arn(&alarm.home, arn));
        topics.filter(|topic| topic.settings.policy.is_some()).collect()
    }

    /// Returns `true` if `edit` carries a decision for the current version of every topic policy that applies to it.
    pub(super) fn has_current_decisions(&self, home: &Namespace, edit: &AlarmEdit) -> bool {
        let (AlarmChange::SetState(new), Some(alarm)) = (&edit.change, self.alarm(home, &edit.name)) else {
            return true;
        };
        let current = self.topics_to_authorize(alarm, new.value).into_iter().map(|it| (it.arn(), it.changed_at));
        current.eq(new.decisions.iter().map(|decision| (decision.topic_arn.to_string(), decision.decided_on)))
    }
}

impl TopicSettings {
    pub(super) fn level(&self) -> Level {
        let own = self.policy.as_ref().map_or(SINCE, |policy| policy.level().max(POLICIES_SINCE));
        self.subscriptions.iter().map(super::Subscription::level).fold(own, Level::max)
    }
}

impl PutTopic {
    pub(crate) fn level(&self) -> Level {
        self.settings.as_ref().map_or(SINCE, TopicSettings::level)
    }
}

impl EditAlarms {
    pub(crate) fn level(&self) -> Level {
        let has_decisions =
            |edit: &AlarmEdit| matches!(&edit.change, AlarmChange::SetState(new) if !new.decisions.is_empty());
        if self.edits.iter().any(has_decisions) { POLICIES_SINCE } else { SINCE }
    }
}
