//! Messages that wait for their receivers.
//!
//! A message is a record from the moment that it is published until the leader has noted its last receiver. A new
//! leader sends what is left. So a receiver may get a message twice, and then with the same id.

use std::sync::Arc;

use types::{ApiError, ErrorCode, Namespace, Timestamp, limits};

use super::alarm_action::{ActionOutcome, OUTCOMES_SINCE};
use super::{Monitoring, SINCE, Topic, of_home};
use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::Stored;

const FULL: &str = "Too many messages of this region wait for their receivers. Try again later.";

/// A message that some receivers of its topic still lack.
#[derive(Clone, PartialEq, Eq)]
pub struct Notice {
    /// Number of the record.
    pub uid: u64,
    /// Account and region.
    pub home: Namespace,
    /// Name of the topic.
    pub topic: Arc<str>,
    /// The message.
    pub text: NoticeText,
    /// Time when it was published.
    pub at: Timestamp,
    /// Ids of the subscriptions that lack it.
    pub waiting: Vec<Arc<str>>,
}

/// A message.
#[derive(Clone, PartialEq, Eq)]
pub struct NoticeText {
    /// The id that receivers see, a UUID.
    pub id: Arc<str>,
    /// The subject.
    pub subject: Option<Arc<str>>,
    /// The text.
    pub message: Arc<str>,
    /// The attributes.
    pub attributes: Vec<MessageAttribute>,
}

/// An attribute of a message.
#[derive(Clone, PartialEq, Eq)]
pub struct MessageAttribute {
    /// Name.
    pub name: Arc<str>,
    /// `String`, `String.Array`, `Number` or `Binary`.
    pub data_type: Arc<str>,
    /// The value; bytes are in base 64.
    pub value: Arc<str>,
}

/// A message for a topic.
#[derive(Clone, PartialEq, Eq)]
pub struct Publish {
    /// Account and region.
    pub home: Namespace,
    /// Name of the topic.
    pub topic: Arc<str>,
    /// [`Topic::changed_at`] that the request was decided on.
    pub decided_on: u64,
    /// The message.
    pub text: NoticeText,
}

/// The leader's report of completed and failed deliveries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoteDeliveries {
    /// The messages with their receivers.
    pub deliveries: Vec<Delivery>,
}

/// A message and one of its receivers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Delivery {
    /// Account and region.
    pub home: Namespace,
    /// [`Notice::uid`].
    pub notice: u64,
    /// Id of the subscription.
    pub subscription: Arc<str>,
    /// The reason why the receiver did not get the message. The alarm's history shows it.
    pub failure: Option<Arc<str>>,
    /// True if the message stays queued after the failure.
    pub will_retry: bool,
}

impl NoteDeliveries {
    /// Removes the failure details that a cluster at `level` cannot store.
    #[must_use]
    pub fn for_level(mut self, level: Level) -> Self {
        if level < OUTCOMES_SINCE {
            self.deliveries.retain(|delivery| !delivery.will_retry);
            self.deliveries.iter_mut().for_each(|delivery| delivery.failure = None);
        }
        self
    }

    pub(crate) fn level(&self) -> Level {
        let has_failure = self.deliveries.iter().any(|delivery| delivery.failure.is_some() || delivery.will_retry);
        if has_failure { OUTCOMES_SINCE } else { SINCE }
    }
}

impl NoticeText {
    /// Bytes of the text and the attributes.
    pub fn bytes(&self) -> usize {
        let of =
            |attribute: &MessageAttribute| attribute.name.len() + attribute.data_type.len() + attribute.value.len();
        self.message.len() + self.attributes.iter().map(of).sum::<usize>()
    }
}

impl Monitoring {
    /// The messages of all accounts; those of one region in the order in which they were published.
    pub fn notices(&self) -> impl Iterator<Item = &Arc<Notice>> {
        self.notices.values()
    }

    /// Returns the messages of one region in publication order.
    pub fn notices_of<'a>(&'a self, home: &Namespace) -> impl Iterator<Item = &'a Arc<Notice>> + use<'a> {
        of_home(&self.notices, (home.clone(), 0)..)
    }

    /// Returns the number of oldest messages that have to go before `text` fits.
    pub(super) fn excess_notices(&self, home: &Namespace, text: &NoticeText) -> usize {
        let sizes = || self.notices_of(home).map(|notice| notice.text.bytes());
        let (mut count, mut bytes) = sizes().fold((1, text.bytes()), |(count, bytes), size| (count + 1, bytes + size));
        let evicted = sizes().take_while(|size| {
            let is_full = count > limits::NOTICES_PER_REGION || bytes > limits::NOTICE_BYTES_PER_REGION;
            (count, bytes) = (count - 1, bytes - size);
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
            return Err(ApiError::new(ErrorCode::Throttling, FULL).into());
        }
        self.add_notice(&topic, command.text);
        Ok(Applied::Noted)
    }

    pub(super) fn add_notice(&mut self, topic: &Topic, text: NoticeText) {
        let waiting: Vec<_> = topic.terms.subscriptions.iter().map(|subscription| subscription.id.clone()).collect();
        if !waiting.is_empty() {
            let (uid, home, topic) = (self.draw_uid(), topic.home.clone(), topic.name.clone());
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
}

debug_as_name!(Notice, NoticeText, MessageAttribute, Publish);
