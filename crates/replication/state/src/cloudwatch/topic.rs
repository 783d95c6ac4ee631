//! SNS topics and their subscriptions.

use std::sync::Arc;

use types::{Namespace, Tag, limits};

use super::{Monitoring, SINCE, scan_namespace};
use crate::cluster::level::Level;
use crate::iam::Document;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::Stored;

#[derive(Clone, PartialEq, Eq)]
pub struct Topic {
    pub uid: u64,
    pub home: Namespace,
    /// Unique within the account and region.
    pub name: Arc<str>,
    pub settings: TopicSettings,
    /// The log index of the last change.
    pub changed_at: u64,
}

/// A topic's settings and subscriptions.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct TopicSettings {
    /// The sender name in emails. May be empty.
    pub display_name: Arc<str>,
    pub tags: Vec<Tag>,
    /// Oldest first.
    pub subscriptions: Vec<Subscription>,
    /// The topic policy; `None` for the default one.
    pub policy: Option<Document>,
}

#[derive(Clone, PartialEq, Eq)]
pub struct Subscription {
    /// The UUID at the end of the subscription's ARN.
    pub id: Arc<str>,
    /// `https` or `email`.
    pub protocol: Arc<str>,
    /// The URL or email address. A URL may contain a credential, so it must never appear in logs or audit records.
    pub endpoint: Arc<str>,
    /// True for raw message delivery, without the JSON envelope.
    pub is_raw: bool,
    /// The subscription filter policy, in JSON.
    pub filter_policy: Option<Arc<str>>,
    /// True if the filter policy applies to the message body rather than to its attributes.
    pub filters_body: bool,
}

/// Creates, updates or deletes a topic.
#[derive(Clone, PartialEq, Eq)]
pub struct PutTopic {
    pub home: Namespace,
    pub name: Arc<str>,
    /// The [`Topic::changed_at`] that the proposer saw, or 0 if the topic did not exist.
    pub decided_on: u64,
    /// `None` deletes the topic.
    pub settings: Option<TopicSettings>,
}

impl Topic {
    /// `arn:aws:sns:REGION:ACCOUNT:NAME`.
    pub fn arn(&self) -> String {
        Self::arn_of(&self.home, &self.name)
    }

    pub fn arn_of(home: &Namespace, name: &str) -> String {
        format!("arn:aws:sns:{}:{}:{name}", home.region, home.account)
    }

    pub fn subscription(&self, id: &str) -> Option<&Subscription> {
        self.settings.subscriptions.iter().find(|subscription| *subscription.id == *id)
    }

    /// Returns a command that updates or deletes this topic only if it has not changed in the meantime.
    pub fn with(&self, settings: Option<TopicSettings>) -> PutTopic {
        PutTopic { home: self.home.clone(), name: self.name.clone(), decided_on: self.changed_at, settings }
    }
}

impl Subscription {
    /// Returns the level that the subscription requires. If the URL contains a password, older nodes would expose it in
    /// listings and fail to deliver.
    pub fn level(&self) -> Level {
        let authority = self.endpoint.split_once("://").and_then(|(_, rest)| rest.split(['/', '?', '#']).next());
        if &*self.protocol == "https" && authority.is_some_and(|text| text.contains('@')) { Level(3) } else { SINCE }
    }
}

impl Monitoring {
    pub fn topic(&self, home: &Namespace, name: &str) -> Option<&Arc<Topic>> {
        self.topics.get(&(home.clone(), name.into()))
    }

    /// Returns the topics of an account and region in name order, starting at `name`.
    pub fn topics_from<'a>(&'a self, home: &Namespace, name: &str) -> impl Iterator<Item = &'a Arc<Topic>> + use<'a> {
        scan_namespace(&self.topics, (home.clone(), name.into())..)
    }
}

impl State {
    pub(crate) fn put_topic(&mut self, index: u64, command: PutTopic) -> Outcome {
        let PutTopic { home, name, decided_on, settings } = command;
        let known = self.monitoring.topic(&home, &name).map(|topic| (topic.uid, topic.changed_at));
        if !self.is_open(home.account) || known.map_or(0, |(_, changed_at)| changed_at) != decided_on {
            return Err(Refusal::Conflict);
        }
        let Some(settings) = settings else {
            self.monitoring.topics.remove(&(home, name));
            return Ok(Applied::Noted);
        };
        if known.is_none() && self.monitoring.topics_from(&home, "").count() >= limits::TOPICS_PER_REGION {
            return Err(self.errors().regional_limit("topics", limits::TOPICS_PER_REGION).into());
        }
        let uid = known.map_or_else(|| self.allocate_uid(), |(uid, _)| uid);
        self.monitoring.topics.put(Topic { uid, home, name, settings, changed_at: index });
        Ok(Applied::Noted)
    }
}

impl Stored for Topic {
    type Key = (Namespace, Arc<str>);

    fn key(&self) -> Self::Key {
        (self.home.clone(), self.name.clone())
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        self.settings.level()
    }
}

debug_as_name!(Topic, TopicSettings, Subscription, PutTopic);
