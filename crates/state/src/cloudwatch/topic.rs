//! Topics: named lists of the receivers of messages.

use std::sync::Arc;

use types::{Namespace, Tag, limits};

use super::{Monitoring, SINCE, of_home, too_many};
use crate::cluster::level::Level;
use crate::iam::Document;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::Stored;

/// A topic.
#[derive(Clone, PartialEq, Eq)]
pub struct Topic {
    /// Number of the record.
    pub uid: u64,
    /// Account and region.
    pub home: Namespace,
    /// Name, which is unique there.
    pub name: Arc<str>,
    /// All that its owner has set.
    pub terms: TopicTerms,
    /// Log index of the last change.
    pub changed_at: u64,
}

/// The settings and the receivers of a topic.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct TopicTerms {
    /// Name of the sender in e-mails; may be empty.
    pub display_name: Arc<str>,
    /// Tags.
    pub tags: Vec<Tag>,
    /// The receivers, the oldest one first.
    pub subscriptions: Vec<Subscription>,
    /// The topic policy; `None` for the default one.
    pub policy: Option<Document>,
}

/// A receiver of the messages of a topic.
#[derive(Clone, PartialEq, Eq)]
pub struct Subscription {
    /// The end of its ARN, a UUID.
    pub id: Arc<str>,
    /// `https` or `email`.
    pub protocol: Arc<str>,
    /// The URL or the address. A URL may hold a credential, so no log and no record has it.
    pub endpoint: Arc<str>,
    /// True if the receiver gets the message without its envelope.
    pub is_raw: bool,
    /// The policy that chooses among the messages, in JSON.
    pub filter_policy: Option<Arc<str>>,
    /// True if that policy looks at the message, and not at its attributes.
    pub filters_body: bool,
}

/// A new topic, other terms for one, or its end.
#[derive(Clone, PartialEq, Eq)]
pub struct PutTopic {
    /// Account and region.
    pub home: Namespace,
    /// Name of the topic.
    pub name: Arc<str>,
    /// [`Topic::changed_at`] that the change was decided on; 0 if there was no such topic.
    pub decided_on: u64,
    /// The terms; `None` ends the topic.
    pub terms: Option<TopicTerms>,
}

impl Topic {
    /// `arn:aws:sns:REGION:ACCOUNT:NAME`.
    pub fn arn(&self) -> String {
        Self::arn_of(&self.home, &self.name)
    }

    /// The ARN of a topic of that name.
    pub fn arn_of(home: &Namespace, name: &str) -> String {
        format!("arn:aws:sns:{}:{}:{name}", home.region, home.account)
    }

    /// The subscription of that id.
    pub fn subscription(&self, id: &str) -> Option<&Subscription> {
        self.terms.subscriptions.iter().find(|subscription| *subscription.id == *id)
    }

    /// The command that gives this topic, as it is now, other terms.
    pub fn with(&self, terms: Option<TopicTerms>) -> PutTopic {
        PutTopic { home: self.home.clone(), name: self.name.clone(), decided_on: self.changed_at, terms }
    }
}

impl Subscription {
    /// Returns the level that the subscription needs. Older nodes would list the password in a URL and fail to deliver.
    pub fn level(&self) -> Level {
        let authority = self.endpoint.split_once("://").and_then(|(_, rest)| rest.split(['/', '?', '#']).next());
        if &*self.protocol == "https" && authority.is_some_and(|text| text.contains('@')) { Level(3) } else { SINCE }
    }
}

impl Monitoring {
    /// The topic of that name.
    pub fn topic(&self, home: &Namespace, name: &str) -> Option<&Arc<Topic>> {
        self.topics.get(&(home.clone(), name.into()))
    }

    /// The topics of a region by name, from a name on.
    pub fn topics_from<'a>(&'a self, home: &Namespace, name: &str) -> impl Iterator<Item = &'a Arc<Topic>> + use<'a> {
        of_home(&self.topics, (home.clone(), name.into())..)
    }
}

impl State {
    pub(crate) fn put_topic(&mut self, index: u64, command: PutTopic) -> Outcome {
        let PutTopic { home, name, decided_on, terms } = command;
        let known = self.monitoring.topic(&home, &name).map(|topic| (topic.uid, topic.changed_at));
        if !self.is_open(home.account) || known.map_or(0, |(_, changed_at)| changed_at) != decided_on {
            return Err(Refusal::Conflict);
        }
        let Some(terms) = terms else {
            self.monitoring.topics.remove(&(home, name));
            return Ok(Applied::Noted);
        };
        if known.is_none() && self.monitoring.topics_from(&home, "").count() >= limits::TOPICS_PER_REGION {
            return Err(too_many("topics", limits::TOPICS_PER_REGION));
        }
        let uid = known.map_or_else(|| self.draw_uid(), |(uid, _)| uid);
        self.monitoring.topics.put(Topic { uid, home, name, terms, changed_at: index });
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
        self.terms.level()
    }
}

debug_as_name!(Topic, TopicTerms, Subscription, PutTopic);
