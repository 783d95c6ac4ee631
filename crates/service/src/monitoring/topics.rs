//! Operations on topics.
//!
//! A topic has no policy of its own: only principals of its account use it, by their own policies.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::answers;
use state::{Applied, Command, PutTopic, Topic, TopicTerms};
use types::{ApiError, Namespace};

use super::shape::{self, invalid};
use super::subject::{On, Subject};
use super::{plain_write, use_case};
use crate::api::topics::{
    CreateTopicInput, DeleteTopicInput, GetTopicAttributesInput, ListTopicsInput, SetTopicAttributesInput,
};
use crate::authorize::{Action, Authorized, may_tag};
use crate::cluster::no_resource;
use crate::door::{Plan, Read, View, Write};

const DISPLAY_NAME: &str = "DisplayName";
const DISPLAY_NAME_CHARS: usize = 100;

use_case! {
    /// Makes a topic, unless it is there with the same terms.
    CreateTopic: CreateTopic, CreateTopicInput => new_topic => On<Option<Arc<str>>> => NamedTopic;
    /// Deletes a topic with its subscriptions, if it is there.
    DeleteTopic: DeleteTopic, DeleteTopicInput => |input, home| topic(input.topic_arn, home) => On<()> => ();
    /// Lists all topics of a region, which fit into one page.
    ListTopics: ListTopics, ListTopicsInput => |input, _| one_page(input.next_token.as_deref()).map(|()| AllTopics) => AllTopics => Topics;
    /// Describes a topic.
    GetTopicAttributes: GetTopicAttributes, GetTopicAttributesInput => |input, home| topic(input.topic_arn, home) => On<()> => Attributes;
    /// Changes the name that a topic has in e-mails.
    SetTopicAttributes: SetTopicAttributes, SetTopicAttributesInput => new_attribute => On<Arc<str>> => ();
}

plain_write! {
    DeleteTopic = |request, view| Ok(request.subject.find_topic(view).map(|topic| Command::PutTopic(topic.with(None))));
    SetTopicAttributes = |request, view| {
        let topic = request.subject.existing_topic(view)?;
        let terms = TopicTerms { display_name: request.asked.clone(), ..topic.terms.clone() };
        Ok(Some(Command::PutTopic(topic.with(Some(terms)))))
    };
}

pub(crate) struct AllTopics;

no_resource!(AllTopics);

pub(super) fn is_topic_name(name: &str) -> bool {
    (1..=256).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

pub(super) fn topic(arn: Option<String>, home: &Namespace) -> Result<On<()>, ApiError> {
    Ok(Subject::topic_by_arn(home, "TopicArn", arn)?.with(()))
}

/// Refuses a token for a listing that never gives one.
pub(super) fn one_page(token: Option<&str>) -> Result<(), ApiError> {
    if token.is_none_or(str::is_empty) { Ok(()) } else { Err(invalid("Invalid parameter: NextToken")) }
}

fn display_name(attribute: &str, value: &str) -> Result<Arc<str>, ApiError> {
    if attribute != DISPLAY_NAME {
        return Err(invalid("Invalid parameter: AttributeName Reason: the only attribute of a topic is DisplayName"));
    }
    let fits = value.chars().count() <= DISPLAY_NAME_CHARS && !value.chars().any(char::is_control);
    let unfit = || invalid("Invalid parameter: DisplayName Reason: it has at most 100 characters, on one line");
    fits.then(|| value.into()).ok_or_else(unfit)
}

fn new_topic(input: CreateTopicInput, home: &Namespace) -> Result<On<Option<Arc<str>>>, ApiError> {
    let name = input.name.filter(|name| is_topic_name(name)).ok_or_else(|| invalid("Invalid parameter: Topic Name"))?;
    let mut shown = None;
    // Terraform names attributes that it does not want.
    for (attribute, value) in
        input.attributes.iter().flatten().filter(|(name, value)| **name != "FifoTopic" || **value != "false")
    {
        shown = Some(display_name(attribute, value)?);
    }
    Ok(On { tags: shape::tags(input.tags)?, ..Subject::topic(home, &name).with(shown) })
}

fn new_attribute(input: SetTopicAttributesInput, home: &Namespace) -> Result<On<Arc<str>>, ApiError> {
    let subject = Subject::topic_by_arn(home, "TopicArn", input.topic_arn)?;
    Ok(subject
        .with(display_name(&input.attribute_name.unwrap_or_default(), &input.attribute_value.unwrap_or_default())?))
}

impl Write for CreateTopic {
    fn plan(request: &Authorized<'_, Self::Request>, view: &View<'_>) -> Result<Plan<NamedTopic>, ApiError> {
        may_tag(view, Action::TagTopic, &request.tags, &**request)?;
        let Some(known) = request.subject.find_topic(view) else {
            let display_name = request.asked.clone().unwrap_or_default();
            let terms = Some(TopicTerms { display_name, tags: request.tags.clone(), subscriptions: Vec::new() });
            let (home, name) = (view.namespace.clone(), request.subject.name.clone());
            return Ok(Plan::Propose(Command::PutTopic(PutTopic { home, name, decided_on: 0, terms })));
        };
        if request.asked.as_ref().is_some_and(|shown| *shown != known.terms.display_name) {
            return Err(invalid(
                "Invalid parameter: Attributes Reason: Topic already exists with different attributes",
            ));
        }
        if !request.tags.iter().all(|tag| known.terms.tags.contains(tag)) {
            return Err(invalid("Invalid parameter: Tags Reason: Topic already exists with different tags"));
        }
        Ok(Plan::Answer(NamedTopic(known.arn())))
    }

    fn output(applied: Applied, request: &Self::Request, _: &View<'_>) -> Option<NamedTopic> {
        (applied == Applied::Noted).then(|| NamedTopic(request.subject.arn.clone()))
    }
}

impl Read for ListTopics {
    async fn act(_: Authorized<'_, AllTopics>, view: &View<'_>) -> Result<Topics, ApiError> {
        Ok(Topics(
            view.state().monitoring().topics_from(&view.namespace, "").map(|topic| NamedTopic(topic.arn())).collect(),
        ))
    }
}

impl Read for GetTopicAttributes {
    async fn act(request: Authorized<'_, On<()>>, view: &View<'_>) -> Result<Attributes, ApiError> {
        let topic = request.subject.existing_topic(view)?;
        Ok(Attributes::of([
            ("TopicArn", topic.arn()),
            ("Owner", topic.home.account.to_string()),
            (DISPLAY_NAME, topic.terms.display_name.to_string()),
            ("Policy", policy_of(topic)),
            ("SubscriptionsConfirmed", topic.terms.subscriptions.len().to_string()),
            ("SubscriptionsPending", "0".to_owned()),
            ("SubscriptionsDeleted", "0".to_owned()),
        ]))
    }
}

/// The rule for every topic, as a policy. Terraform cannot read a topic without one.
fn policy_of(topic: &Topic) -> String {
    let principal = serde_json::json!({ "AWS": format!("arn:aws:iam::{}:root", topic.home.account) });
    let statement =
        serde_json::json!({ "Effect": "Allow", "Principal": principal, "Action": "sns:*", "Resource": topic.arn() });
    serde_json::json!({ "Version": "2012-10-17", "Statement": [statement] }).to_string()
}

pub(crate) struct NamedTopic(String);

pub(crate) struct Topics(Vec<NamedTopic>);

pub(crate) struct Attributes(BTreeMap<String, String>);

impl Attributes {
    pub(super) fn of(pairs: impl IntoIterator<Item = (&'static str, String)>) -> Self {
        Self(pairs.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
    }
}

answers! {
    NamedTopic: |topic| {
        "TopicArn": topic.0,
    }
    Topics: |topics| {
        "Topics": topics.0,
    }
    Attributes: |attributes| {
        "Attributes": attributes.0,
    }
}
