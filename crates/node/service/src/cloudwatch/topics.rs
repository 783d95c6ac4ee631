//! SNS topic operations.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::responses;
use api::topics::{
    CreateTopicInput, DeleteTopicInput, GetTopicAttributesInput, ListTopicsInput, SetTopicAttributesInput,
};
use state::{Applied, Command, PutTopic, TopicSettings};
use types::{ApiError, Namespace};

use super::targets::{ResourceRequest, Subject};
use super::topic_policy::{TopicPolicy, policy_text};
use super::validate::{self, invalid};
use crate::pipeline::authorize::{Action, Authorized, also_allowed, may_tag};
use crate::pipeline::macros::{changes, no_resource, use_case};
use crate::pipeline::{Plan, Read, RequestContext, Write};

const DISPLAY_NAME: &str = "DisplayName";
const DISPLAY_NAME_CHARS: usize = 100;
const POLICY: &str = "Policy";
/// Protocol prefixes of the delivery status logging attributes.
const FEEDBACK_PROTOCOLS: [&str; 5] = ["Application", "Firehose", "HTTP", "Lambda", "SQS"];

use_case! {
    /// Creates a topic, unless one exists with the same attributes and tags.
    CreateTopic(CreateTopicInput => ResourceRequest<Settings>) -> NamedTopic = new_topic;
    /// Lists the topics in a region. They always fit on one page.
    ListTopics(ListTopicsInput => AllTopics) -> Topics
        = |input, _| one_page(input.next_token.as_deref()).map(|()| AllTopics);
    GetTopicAttributes(GetTopicAttributesInput => ResourceRequest<()>) -> Attributes = |input, home| topic(input.topic_arn, home);
}

changes! {
    type Change = Option<Command>;

    /// Deletes a topic and its subscriptions. Succeeds if it does not exist.
    DeleteTopic(DeleteTopicInput => ResourceRequest<()>) -> () = |input, home| topic(input.topic_arn, home),
        change = |request, ctx| Ok(request.subject.find_topic(ctx).map(|topic| Command::PutTopic(topic.with(None))));
    /// Changes the display name or the policy of a topic.
    SetTopicAttributes(SetTopicAttributesInput => ResourceRequest<Settings>) -> () = new_attribute, change = |request, ctx| {
        let topic = request.subject.existing_topic(ctx)?;
        let settings = changed_settings(request, &topic.settings, ctx)?;
        Ok((settings != topic.settings).then(|| Command::PutTopic(topic.with(Some(settings)))))
    };
}

pub(crate) struct AllTopics;

no_resource!(AllTopics);

pub(super) fn is_topic_name(name: &str) -> bool {
    (1..=256).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

pub(super) fn topic(arn: Option<String>, home: &Namespace) -> Result<ResourceRequest<()>, ApiError> {
    Ok(Subject::topic_by_arn(home, "TopicArn", arn)?.with(()))
}

/// Rejects a `NextToken` for a listing that never issues one.
pub(super) fn one_page(token: Option<&str>) -> Result<(), ApiError> {
    if token.is_none_or(str::is_empty) { Ok(()) } else { Err(invalid("Invalid parameter: NextToken")) }
}

/// The attributes that a request sets.
#[derive(Default)]
pub(crate) struct Settings {
    display_name: Option<Arc<str>>,
    /// `Some(None)` restores the default policy.
    policy: Option<Option<TopicPolicy>>,
}

impl Settings {
    fn set(&mut self, name: &str, value: &str, topic: &Subject, home: &Namespace) -> Result<(), ApiError> {
        match name {
            DISPLAY_NAME => self.display_name = Some(display_name(value)?),
            POLICY => self.policy = Some(TopicPolicy::parse(value, &topic.arn, home.account)?),
            _ => check_neutral(name, value)?,
        }
        Ok(())
    }
}

fn display_name(value: &str) -> Result<Arc<str>, ApiError> {
    let fits = value.chars().count() <= DISPLAY_NAME_CHARS && !value.chars().any(char::is_control);
    let invalid_value =
        || invalid("Invalid parameter: DisplayName Reason: must be a single line of at most 100 characters");
    fits.then(|| value.into()).ok_or_else(invalid_value)
}

/// Accepts an attribute for an unsupported feature only if its value turns the feature off. Terraform sets several such
/// attributes on every topic.
fn check_neutral(name: &str, value: &str) -> Result<(), ApiError> {
    let feedback = FEEDBACK_PROTOCOLS.iter().find_map(|protocol| name.strip_prefix(protocol));
    let (feature, neutral) = match (name, feedback) {
        (_, Some("SuccessFeedbackSampleRate")) => ("delivery status logging", "0"),
        (_, Some("SuccessFeedbackRoleArn" | "FailureFeedbackRoleArn")) => ("delivery status logging", ""),
        ("FifoTopic" | "ContentBasedDeduplication", _) => ("FIFO topics", "false"),
        ("FifoThroughputScope", _) => ("FIFO topics", ""),
        ("ArchivePolicy", _) => ("message archives", "{}"),
        ("DeliveryPolicy", _) => ("delivery policies", "{}"),
        ("DataProtectionPolicy", _) => ("data protection policies", ""),
        ("KmsMasterKeyId", _) => ("KMS keys for topics (all stored messages are encrypted)", ""),
        ("SignatureVersion", _) => ("SNS signatures (webhooks get an HMAC instead)", ""),
        ("TracingConfig", _) => ("tracing", "PassThrough"),
        _ => {
            return Err(invalid(
                "Invalid parameter: AttributeName Reason: the supported topic attributes are DisplayName and Policy",
            ));
        }
    };
    if value.is_empty() || value == neutral {
        return Ok(());
    }
    Err(invalid(format!("Invalid parameter: {name} Reason: Conclave does not support {feature}. Leave it unset.")))
}

fn new_topic(input: CreateTopicInput, home: &Namespace) -> Result<ResourceRequest<Settings>, ApiError> {
    let name = input.name.filter(|name| is_topic_name(name)).ok_or_else(|| invalid("Invalid parameter: Topic Name"))?;
    check_neutral("DataProtectionPolicy", &input.data_protection_policy.unwrap_or_default())?;
    let topic = Subject::topic(home, &name);
    let mut settings = Settings::default();
    input.attributes.iter().flatten().try_for_each(|(name, value)| settings.set(name, value, &topic, home))?;
    Ok(ResourceRequest { tags: validate::tags(input.tags)?, ..topic.with(settings) })
}

fn new_attribute(input: SetTopicAttributesInput, home: &Namespace) -> Result<ResourceRequest<Settings>, ApiError> {
    let topic = Subject::topic_by_arn(home, "TopicArn", input.topic_arn)?;
    let mut settings = Settings::default();
    settings.set(
        &input.attribute_name.unwrap_or_default(),
        &input.attribute_value.unwrap_or_default(),
        &topic,
        home,
    )?;
    Ok(topic.with(settings))
}

/// Applies the attributes in a request to `before`.
///
/// A policy grants permissions, so setting one requires `sns:AddPermission`. Otherwise a caller who may only rename a
/// topic could grant itself permission to subscribe.
fn changed_settings(
    request: &ResourceRequest<Settings>,
    before: &TopicSettings,
    ctx: &RequestContext<'_>,
) -> Result<TopicSettings, ApiError> {
    let mut settings = before.clone();
    if let Some(display_name) = &request.params.display_name {
        settings.display_name = display_name.clone();
    }
    if let Some(policy) = request.params.policy.as_ref().filter(|policy| policy.is_some() || before.policy.is_some()) {
        also_allowed(ctx, Action::AddTopicPermission, request)?;
        settings.policy = policy.as_ref().map(|policy| policy.document(ctx)).transpose()?;
    }
    Ok(settings)
}

impl Write for CreateTopic {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<NamedTopic>, ApiError> {
        may_tag(ctx, Action::TagTopic, &request.tags, &**request)?;
        let Some(known) = request.subject.find_topic(ctx) else {
            let tagged = TopicSettings { tags: request.tags.clone(), ..TopicSettings::default() };
            let settings = Some(changed_settings(request, &tagged, ctx)?);
            let home = ctx.namespace.clone();
            let name = request.subject.name.clone();
            return Ok(Plan::Propose(Command::PutTopic(PutTopic { home, name, decided_on: 0, settings })));
        };
        if changed_settings(request, &known.settings, ctx)? != known.settings {
            return Err(invalid(
                "Invalid parameter: Attributes Reason: Topic already exists with different attributes",
            ));
        }
        if !request.tags.iter().all(|tag| known.settings.tags.contains(tag)) {
            return Err(invalid("Invalid parameter: Tags Reason: Topic already exists with different tags"));
        }
        Ok(Plan::Respond(NamedTopic(known.arn())))
    }

    fn output(applied: Applied, request: &Self::Request, _: &RequestContext<'_>) -> Option<NamedTopic> {
        (applied == Applied::Noted).then(|| NamedTopic(request.subject.arn.clone()))
    }
}

impl Read for ListTopics {
    async fn act(_: Authorized<'_, AllTopics>, ctx: &RequestContext<'_>) -> Result<Topics, ApiError> {
        Ok(Topics(
            ctx.state().monitoring().topics_from(&ctx.namespace, "").map(|topic| NamedTopic(topic.arn())).collect(),
        ))
    }
}

impl Read for GetTopicAttributes {
    async fn act(
        request: Authorized<'_, ResourceRequest<()>>,
        ctx: &RequestContext<'_>,
    ) -> Result<Attributes, ApiError> {
        let topic = request.subject.existing_topic(ctx)?;
        Ok(Attributes::of([
            ("TopicArn", topic.arn()),
            ("Owner", topic.home.account.to_string()),
            (DISPLAY_NAME, topic.settings.display_name.to_string()),
            (POLICY, policy_text(topic, ctx)),
            ("TracingConfig", "PassThrough".to_owned()),
            ("SubscriptionsConfirmed", topic.settings.subscriptions.len().to_string()),
            ("SubscriptionsPending", "0".to_owned()),
            ("SubscriptionsDeleted", "0".to_owned()),
        ]))
    }
}

pub(crate) struct NamedTopic(String);

pub(crate) struct Topics(Vec<NamedTopic>);

pub(crate) struct Attributes(BTreeMap<String, String>);

impl Attributes {
    pub(super) fn of(pairs: impl IntoIterator<Item = (&'static str, String)>) -> Self {
        Self(pairs.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
    }
}

responses! {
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
