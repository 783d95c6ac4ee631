//! The email addresses and webhooks that receive a region's notifications.

use std::collections::BTreeMap;

use api::topics::{
    CreateTopicInput, GetSubscriptionAttributesInput, ListSubscriptionsInput, ListTopicsInput, PublishInput,
    SubscribeInput, UnsubscribeInput,
};
use askama::Template;
use axum::response::Response;
use service::{Action, REPLACE_PASSWORD};
use types::{ApiError, ErrorCode};

use super::undo::Created;
use crate::confirmation::Confirmation;
use crate::request::{Visit, call, call_optional, form_error, unknown_action};
use crate::response_tree::Doc;

const MAX_TOPIC_NAME_CHARS: usize = 256;

#[derive(Template)]
#[template(path = "subscriptions.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    subscriptions: Doc,
    topics: Doc,
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let subscriptions = call!(visit, ListSubscriptionsInput { next_token: visit.query.non_empty("after") })?;
    let topics = if visit.can(Action::Subscribe) { list_topics(visit).await? } else { Doc::Absent };
    visit.show(&Page { visit, subscriptions, topics })
}

pub(crate) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let form = &visit.form;
    match visit.action() {
        "subscribe" => {
            let topic = Topic::parse(visit, form.get("topic"))?;
            let endpoint = Endpoint::parse(form.get("endpoint"))?;
            let mut created = Created::default();
            topic.ensure_exists(visit, &mut created).await?;
            match topic.subscribe(visit, &endpoint, &mut created).await {
                Ok(()) => Ok(visit.redirect_back("subscribed")),
                Err(error) => Err(created.undo(visit, error).await),
            }
        }
        "test" => {
            let message = format!("{} sent this test notification from the Conclave console.", visit.who());
            call!(visit, PublishInput { topic_arn: form.get("arn"), subject: "Test notification", message: message })?;
            Ok(visit.redirect_back("test-queued"))
        }
        "unsubscribe" if visit.is_confirmed() => {
            // Unsubscribe succeeds for a subscription that is gone, although another may have taken its place.
            if visit.can(Action::GetSubscriptionAttributes) {
                let found = call!(visit, GetSubscriptionAttributesInput { subscription_arn: form.get("arn") });
                if found.is_err_and(|error| error.code == ErrorCode::NotFound) {
                    let message = "The subscription has been deleted or replaced since this page was loaded.";
                    return Err(ApiError::new(ErrorCode::PreconditionNotMet, message));
                }
            }
            call!(visit, UnsubscribeInput { subscription_arn: form.get("arn") }).map(|_| visit.redirect_back("deleted"))
        }
        "unsubscribe" => {
            let topic = form.get("arn").split(':').nth(5).unwrap_or_default();
            let effect = format!("{} immediately stops receiving notifications from {topic}.", form.get("recipient"));
            Confirmation::new("Delete this subscription?", effect, "Unsubscribe").keep(visit, &["arn"]).show(visit)
        }
        _ => Err(unknown_action()),
    }
}

/// Lists the region's topics, which always fit on one page.
pub(super) async fn list_topics(visit: &Visit<'_>) -> Result<Doc, ApiError> {
    match visit.can(Action::ListTopics) {
        true => call_optional!(visit, ListTopicsInput {}),
        false => Ok(Doc::Failed("You need sns:ListTopics to choose from the existing topics.".to_owned())),
    }
}

/// A topic in the user's account and region. It need not exist.
pub(super) struct Topic {
    name: String,
    pub(super) arn: String,
}

impl Topic {
    /// Parses a topic's name or ARN.
    pub(super) fn parse(visit: &Visit<'_>, text: &str) -> Result<Self, ApiError> {
        let prefix = format!("arn:aws:sns:{}:{}:", visit.region, visit.visitor.account);
        let name = text.trim().strip_prefix(&prefix).unwrap_or(text.trim());
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        if !(1..=MAX_TOPIC_NAME_CHARS).contains(&name.len()) || !name.bytes().all(is_allowed) {
            return Err(form_error("A topic name has 1 to 256 letters, digits, hyphens and underscores."));
        }
        Ok(Self { name: name.to_owned(), arn: prefix + name })
    }

    pub(super) async fn ensure_exists(&self, visit: &Visit<'_>, created: &mut Created) -> Result<(), ApiError> {
        let listed = list_topics(visit).await?;
        let is_known = listed["Topics"].list().iter().any(|topic| topic["TopicArn"].text() == self.arn);
        let is_missing = listed.is_present() && !is_known;
        // CreateTopic is idempotent, so it is also safe if the topics cannot be listed.
        if is_missing || !is_known && visit.can_on_arn(Action::CreateTopic, &self.arn) {
            call!(visit, CreateTopicInput { name: self.name.as_str() })?;
            created.topic = is_missing.then(|| self.arn.clone());
        }
        Ok(())
    }

    pub(super) async fn subscribe(
        &self,
        visit: &Visit<'_>,
        endpoint: &Endpoint<'_>,
        created: &mut Created,
    ) -> Result<(), ApiError> {
        let Endpoint { protocol, address } = *endpoint;
        let attributes = BTreeMap::from([(REPLACE_PASSWORD.to_owned(), "true".to_owned())]);
        call!(
            visit,
            SubscribeInput {
                topic_arn: self.arn.as_str(),
                protocol: protocol,
                endpoint: address,
                attributes: attributes
            }
        )?;
        created.has_subscription = true;
        Ok(())
    }
}

/// An email address or a webhook URL. A URL may contain a password, so errors never quote it.
#[derive(Clone, Copy)]
pub(super) struct Endpoint<'a> {
    protocol: &'static str,
    address: &'a str,
}

impl<'a> Endpoint<'a> {
    pub(super) fn parse(text: &'a str) -> Result<Self, ApiError> {
        let address = text.trim();
        match address.split_once("://") {
            Some(("https", _)) => Ok(Self { protocol: "https", address }),
            None if address.contains('@') => Ok(Self { protocol: "email", address }),
            _ => Err(form_error("Enter an email address or a webhook URL that starts with https://.")),
        }
    }
}
