//! Alarm actions: publishing an alarm's message, and recording the outcome in the alarm's history.
//!
//! Each action has one history entry. From level 3 on, the entry is updated when a delivery fails or a retry succeeds.

use std::sync::Arc;

use types::{Namespace, Timestamp};

use super::{
    Alarm, AlarmEvent, AlarmEventKind, Datum, Metric, Monitoring, Notice, NoticeText, Point, SeriesKind, Topic,
};
use crate::cluster::level::Level;
use crate::state::State;

/// The level from which the history reflects failed deliveries.
pub(super) const OUTCOMES_SINCE: Level = Level(3);

const NO_TOPIC: &str = "the alarm's account and region have no such topic";
const DENIED: &str = "the topic policy does not allow this alarm to publish";
const NO_SUBSCRIPTIONS: &str = "the topic has no subscriptions";
const HELD: &str = "delivery is paused after a restore, until `conclave cluster resume`";
const DRILL: &str = "a restore drill delivers no messages";
const EVICTED: &str = "the message was dropped because too many newer ones are queued";
/// Markers in [`AlarmEvent::data`].
const SUCCEEDED: &str = r#"{"actionState":"Succeeded""#;
const RETRYING: &str = r#","willRetry":true"#;

#[derive(Clone, Copy)]
pub(super) enum ActionOutcome<'a> {
    Succeeded,
    /// A delivery is delayed. Holds the reason.
    Retrying(&'a str),
    /// A delivery has failed permanently. Holds the reason.
    Failed(&'a str),
}

impl ActionOutcome<'_> {
    /// Returns the summary and the data of a history entry. Topic ARNs and message IDs need no escaping in JSON.
    fn describe(self, arn: &str, at: Timestamp, message_id: Option<&str>) -> (String, Arc<str>) {
        let (summary, state, retrying) = match self {
            Self::Succeeded => (format!("Successfully executed action {arn}"), "Succeeded", ""),
            Self::Retrying(reason) => {
                (format!("Failed to execute action {arn}: {reason}. Delivery will be retried."), "Failed", RETRYING)
            }
            Self::Failed(reason) => (format!("Failed to execute action {arn}: {reason}"), "Failed", ""),
        };
        let at = at.as_millis();
        let id = message_id.map(|id| format!(r#","messageId":"{id}""#)).unwrap_or_default();
        let data = format!(
            r#"{{"actionState":"{state}","stateUpdateTimestamp":{at},"notificationResource":"{arn}"{id}{retrying}}}"#
        );
        (summary, data.into())
    }
}

impl State {
    /// Publishes an alarm's message to a topic, and adds a history entry.
    pub(super) fn execute_action(&mut self, alarm: &Alarm, arn: &str, text: &NoticeText) {
        let topic = self.monitoring.topic_by_arn(&alarm.home, arn).cloned();
        let is_tracked = self.level() >= OUTCOMES_SINCE;
        let outcome = match &topic {
            None => ActionOutcome::Failed(NO_TOPIC),
            Some(topic) if is_tracked && topic.settings.subscriptions.is_empty() => {
                ActionOutcome::Failed(NO_SUBSCRIPTIONS)
            }
            Some(_) if self.is_drill() => ActionOutcome::Failed(DRILL),
            Some(_) if is_tracked && self.is_paused_after_restore() => ActionOutcome::Retrying(HELD),
            Some(_) => ActionOutcome::Succeeded,
        };
        if let Some(topic) = topic.filter(|_| !matches!(outcome, ActionOutcome::Failed(_))) {
            self.evict_notices(&alarm.home, text);
            self.add_notice(&topic, text.clone());
        }
        let (summary, data) = outcome.describe(arn, self.time, is_tracked.then_some(&*text.id));
        self.record_alarm_event(alarm, AlarmEventKind::Action, summary, data);
    }

    /// Records in an alarm's history that a topic policy denied its message.
    pub(super) fn note_denied_action(&mut self, alarm: &Alarm, topic_arn: &str) {
        let (summary, data) = ActionOutcome::Failed(DENIED).describe(topic_arn, self.time, None);
        self.record_alarm_event(alarm, AlarmEventKind::Action, summary, data);
    }

    /// Evicts the oldest messages until `text` fits, so that one dead subscriber cannot block alarm notifications to
    /// the others.
    fn evict_notices(&mut self, home: &Namespace, text: &NoticeText) {
        let oldest = self.monitoring.notices_of(home).take(self.monitoring.excess_notices(home, text));
        let mut undelivered = 0;
        for notice in oldest.cloned().collect::<Vec<_>>() {
            self.monitoring.notices.remove(&(home.clone(), notice.uid));
            self.update_action(&notice, ActionOutcome::Failed(EVICTED));
            undelivered += notice.waiting.len() as u64;
        }
        if undelivered > 0 && self.level() >= OUTCOMES_SINCE {
            let namespace = "Conclave/Security".into();
            let name = "UndeliveredMessages".into();
            let datum = Datum {
                home: home.clone(),
                metric: Metric { namespace, name, dimensions: Vec::new() },
                unit: "None".into(),
                kind: SeriesKind::Counter,
                is_fine: false,
                point: Point::of(self.time, undelivered.into(), 1),
            };
            self.store_metered_data(home.account, [datum]);
        }
    }

    /// Updates the history entry of the action that published `notice`, if any. A permanent failure is never replaced.
    pub(super) fn update_action(&mut self, notice: &Notice, outcome: ActionOutcome<'_>) {
        let Some(event) = self.monitoring.action_of(notice).filter(|_| self.level() >= OUTCOMES_SINCE) else { return };
        let is_news = event.data.starts_with(SUCCEEDED) && !matches!(outcome, ActionOutcome::Succeeded);
        if is_news || event.data.contains(RETRYING) {
            let arn = Topic::arn_of(&notice.home, &notice.topic);
            let (summary, data) = outcome.describe(&arn, notice.at, Some(&*notice.text.id));
            let event = AlarmEvent { summary: summary.into(), data, ..event.as_ref().clone() };
            self.monitoring.events.put(event);
        }
    }
}

impl Monitoring {
    /// Finds an action's history entry. It is the first entry created after the action's message.
    fn action_of(&self, notice: &Notice) -> Option<&Arc<AlarmEvent>> {
        let names = format!(r#":{}","messageId":"{}""#, notice.topic, notice.text.id);
        let event = self.first_event_after(&notice.home, notice.uid);
        event.filter(|event| event.kind == AlarmEventKind::Action && event.data.contains(&names))
    }
}
