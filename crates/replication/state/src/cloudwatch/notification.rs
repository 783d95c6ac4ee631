//! The queue of topic messages that are waiting for delivery.
//!
//! A message is stored until the leader has recorded delivery to its last subscriber, and a new leader sends any
//! remaining messages. Delivery is therefore at-least-once, and a duplicate has the same message ID.

use std::sync::Arc;

use types::{Namespace, Timestamp, limits};

use super::alarm_action::{ActionOutcome, OUTCOMES_SINCE};
use super::{Monitoring, SINCE, Topic, scan_namespace};
use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::Stored;

/// A message that has not yet been delivered to all subscribers.
#[derive(Clone, PartialEq, Eq)]
pub struct Notice {
    pub uid: u64,
    pub home: Namespace,
    pub topic: Arc<str>,
    pub text: NoticeText,
    /// When the message was published.
    pub at: Timestamp,
    /// The IDs of the subscriptions that have not received it yet.
    pub waiting: Vec<Arc<str>>,
}

/// The contents of a message.
#[derive(Clone, PartialEq, Eq)]
pub struct NoticeText {
    /// The message ID that subscribers see, a UUID.
    pub id: Arc<str>,
    pub subject: Option<Arc<str>>,
    pub message: Arc<str>,
    pub attributes: Vec<MessageAttribute>,
}

#[derive(Clone, PartialEq, Eq)]
pub struct MessageAttribute {
    pub name: Arc<str>,
    /// `String`, `String.Array`, `Number` or `Binary`.
    pub data_type: Arc<str>,
    /// Binary values are Base64-encoded.
    pub value: Arc<str>,
}

/// Publishes a message to a topic.
#[derive(Clone, PartialEq, Eq)]
pub struct Publish {
    pub home: Namespace,
    pub topic: Arc<str>,
    /// The [`Topic::changed_at`] against which the request was authorized.
    pub decided_on: u64,
    pub text: NoticeText,
}

/// The leader's report of completed and failed deliveries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoteDeliveries {
    pub deliveries: Vec<Delivery>,
}

/// The result of delivering one message to one subscriber.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Delivery {
    pub home: Namespace,
    /// [`Notice::uid`].
    pub notice: u64,
    pub subscription: Arc<str>,
    /// Why the delivery failed, if it did. Shown in the alarm's history.
    pub failure: Option<Arc<str>>,
    /// True if the message stays queued after the failure.
    pub will_retry: bool,
}

impl NoteDeliveries {
    pub(crate) fn level(&self) -> Level {
        let has_failure = self.deliveries.iter().any(|delivery| delivery.failure.is_some() || delivery.will_retry);
        if has_failure { OUTCOMES_SINCE } else { SINCE }
    }
}

impl NoticeText {
    /// Returns the size of the message body and attributes.
    pub fn bytes(&self) -> usize {
        let of =
            |attribute: &MessageAttribute| attribute.name.len() + attribute.data_type.len() + attribute.value.len();
        self.message.len() + self.attributes.iter().map(of).sum::<usize>()
    }
}

impl Monitoring {
    /// Returns the queued messages of all accounts, in publication order within each region.
    pub fn notices(&self) -> impl Iterator<Item = &Arc<Notice>> {
        self.notices.values()
    }

    /// Returns the messages of one region in publication order.
    pub fn notices_of<'a>(&'a self, home: &Namespace) -> impl Iterator<Item = &'a Arc<Notice>> + use<'a> {
        scan_namespace(&self.notices, (home.clone(), 0)..)
    }

    /// Returns how many of the oldest messages must be evicted for `text` to fit.
    pub(super) fn excess_notices(&self, home: &Namespace, text: &NoticeText) -> usize {
        let sizes = || self.notices_of(home).map(|notice| notice.text.bytes());
        let (mut count, mut bytes) = sizes().fold((1, text.bytes()), |(count, bytes), size| (count + 1, bytes + size));
        let evicted = sizes().take_while(|size| {
            let is_full = count > limits::NOTIFICATIONS_PER_REGION || bytes > limits::NOTIFICATION_BYTES_PER_REGION;
            count -= 1;
            bytes -= size;
            is_full
        });
        evicted.count()
    }
}

impl State {
    pub(crate) fn publish(&mut self, command: Publish) -> Outcome {
        let topic = self.monitoring.topic(&command.home, &command.topic);
        let topic = topic.filter(|topic| topic.changed_at == command.decided_on).ok_or(Refusal::Conflict)?.clone();
        if self.monitoring.excess_notices(&topic.home, &command.text) > 0 {
            return Err(self.errors().notification_queue_is_full().into());
        }
        self.add_notice(&topic, command.text);
        Ok(Applied::Noted)
    }

    pub(super) fn add_notice(&mut self, topic: &Topic, text: NoticeText) {
        let waiting: Vec<_> = topic.settings.subscriptions.iter().map(|subscription| subscription.id.clone()).collect();
        // A drill would never empty its queue.
        if !waiting.is_empty() && !self.is_drill() {
            let uid = self.allocate_uid();
            let home = topic.home.clone();
            let topic = topic.name.clone();
            self.monitoring.notices.put(Notice { uid, home, topic, text, at: self.time, waiting });
        }
    }

    pub(crate) fn note_deliveries(&mut self, command: NoteDeliveries) -> Applied {
        for Delivery { home, notice, subscription, failure, will_retry } in command.deliveries {
            let Some(notice) = self.monitoring.notices.remove(&(home, notice)) else { continue };
            let mut notice = Arc::unwrap_or_clone(notice);
            notice.waiting.retain(|id| will_retry || *id != subscription);
            match failure.as_deref() {
                Some(reason) if will_retry => self.update_action(&notice, ActionOutcome::Retrying(reason)),
                Some(reason) => self.update_action(&notice, ActionOutcome::Failed(reason)),
                None if notice.waiting.is_empty() => self.update_action(&notice, ActionOutcome::Succeeded),
                None => {}
            }
            if !notice.waiting.is_empty() {
                self.monitoring.notices.put(notice);
            }
        }
        Applied::Noted
    }
}

impl Stored for Notice {
    type Key = (Namespace, u64);

    fn key(&self) -> Self::Key {
        (self.home.clone(), self.uid)
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        Level::FIRST
    }
}

debug_as_name!(Notice, NoticeText, MessageAttribute, Publish);
