//! SNS subscription operations.
//!
//! Subscriptions need no confirmation, because only receivers that the operator has allowed can be subscribed.

use std::sync::{Arc, OnceLock};

use ::cloudwatch::FilterPolicy;
use api::topics::{
    GetSubscriptionAttributesInput, ListSubscriptionsByTopicInput, ListSubscriptionsInput,
    SetSubscriptionAttributesInput, SubscribeInput, UnsubscribeInput,
};
use api::{RequestInput, responses};
use state::{Applied, Command, Subscription, Topic};
use types::{ApiError, ErrorCode, Namespace, limits};

use super::endpoint::{Endpoint, masked, without_credentials};
use super::targets::{ResourceRequest, Subject};
use super::topics::{Attributes, one_page, topic};
use super::validate::{self, invalid, page};
use super::{Monitor, new_id};
use crate::pipeline::authorize::{Action, Authorized, Conditions, Object, Target, also_allowed};
use crate::pipeline::caller::{Caller, ServiceResponse};
use crate::pipeline::macros::{changes, no_resource, use_case};
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Pipeline, Plan, Read, RequestContext, UseCase, Write};

/// An attribute of `Subscribe` that AWS lacks. If it is `true`, a subscription whose endpoint differs only in what
/// listings mask gets the new endpoint, and keeps its ARN, its attributes and its pending messages.
pub const REPLACE_PASSWORD: &str = "ReplacePassword";
const PAGE: usize = 100;
const FILTER_POLICY_BYTES: usize = 8 << 10;
const NOT_ALLOWED: &str = "Invalid parameter: Endpoint Reason: the nodes are not allowed to send to this receiver.";
const INVALID_REPLACEMENT: &str =
    "Invalid parameter: Attributes Reason: ReplacePassword must be true, and the only attribute";
const ALLOW_DOMAIN: &str = "An operator can allow its domain with `conclave cluster config set \
     notify.smtp.allow_domains='[\"DOMAIN\"]'`, which replaces the list. Email also needs notify.smtp.address and \
     notify.smtp.from.";
const ALLOW_HOST: &str = "An operator can allow its host with `conclave cluster config set \
     notify.allow_hosts='[\"HOST\"]'`, which replaces the list. A host on a node's own machine also needs \
     notify.allow_loopback.";

use_case! {
    /// Lists the subscriptions of all topics.
    ListSubscriptions(ListSubscriptionsInput => Listing) -> Subscriptions = listing;
    /// Lists the subscriptions of one topic. They always fit on one page.
    ListSubscriptionsByTopic(ListSubscriptionsByTopicInput => ResourceRequest<()>) -> Subscriptions
        = |input, home| one_page(input.next_token.as_deref()).and_then(|()| topic(input.topic_arn, home));
    GetSubscriptionAttributes(GetSubscriptionAttributesInput => ResourceRequest<String>) -> Attributes
        = |input, home| subscription(input.subscription_arn, home);
}

changes! {
    type Change = Option<Command>;

    /// Deletes a subscription. Succeeds if it does not exist.
    Unsubscribe(UnsubscribeInput => ResourceRequest<String>) -> () = |input, home| subscription(input.subscription_arn, home),
        change = |request, ctx| {
            let topic = request.subject.find_topic(ctx).filter(|topic| topic.subscription(&request.params).is_some());
            Ok(topic.map(|topic| with_subscriptions(topic, |all| all.retain(|one| *one.id != *request.params))))
        };
    SetSubscriptionAttributes(SetSubscriptionAttributesInput => ResourceRequest<NewAttribute>) -> () = new_attribute,
        change = |request, ctx| {
            let NewAttribute { id, name, value } = &request.params;
            let (topic, known) = existing(&request.subject, id, ctx)?;
            let mut changed = known.clone();
            set(&mut changed, name, value)?;
            if name.starts_with("FilterPolicy") {
                check_filter_policy(&changed)?;
            }
            Ok(Some(with_subscriptions(topic, |all| all.iter_mut().filter(|one| *one == known).for_each(|one| *one = changed.clone()))))
        };
}

impl<R: Replicated> Pipeline<R> {
    /// Subscribes a receiver if the operator allows it. The host name is resolved only for an authenticated caller, and
    /// only a caller that may subscribe learns the result.
    pub(crate) async fn subscribe(
        &self,
        caller: &Caller,
        input: SubscribeInput,
    ) -> Result<ServiceResponse<Subscribed>, ApiError> {
        self.preauthenticate(Some((&api::OPERATIONS[SubscribeInput::OPERATION], Action::Subscribe)), caller).await?;
        let protocol = input.protocol.as_deref().unwrap_or_default();
        let endpoint = input.endpoint.as_deref().unwrap_or_default();
        let is_allowed = match (self.extension::<OnceLock<Monitor>>().get(), Endpoint::parse(protocol, endpoint)) {
            (Some(monitor), Ok(endpoint)) => monitor.receivers.load().allows(&endpoint).await,
            _ => false,
        };
        match is_allowed {
            true => self.write::<Subscribe<true>>(caller, input).await,
            false => self.write::<Subscribe<false>>(caller, input).await,
        }
    }
}

/// Adds a subscription to a topic, unless one exists with the same attributes.
struct Subscribe<const IS_ALLOWED: bool>;

struct NewSubscription {
    topic: Subject,
    subscription: Subscription,
    /// The endpoint without credentials, for policy conditions. Otherwise the user name in a URL could pose as an
    /// allowed host.
    bare_endpoint: String,
    has_attributes: bool,
    replaces_password: bool,
}

impl NewSubscription {
    /// Returns whether `known` is to get this request's endpoint.
    fn replaces(&self, known: &Subscription) -> bool {
        self.replaces_password && masked(&known.endpoint) == masked(&self.subscription.endpoint)
    }

    /// Sets the endpoint of the replaced subscriptions, and drops those that then duplicate an earlier one.
    fn replace_in(&self, all: &mut Vec<Subscription>) {
        for mut known in std::mem::take(all) {
            if self.replaces(&known) {
                known.endpoint = self.subscription.endpoint.clone();
            }
            if !all.iter().any(|kept| is_equivalent(kept, &known)) {
                all.push(known);
            }
        }
    }
}

fn is_equivalent(one: &Subscription, other: &Subscription) -> bool {
    *one == Subscription { id: one.id.clone(), ..other.clone() }
}

impl Target for NewSubscription {
    fn resource(&self) -> Option<&str> {
        self.topic.resource()
    }

    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        self.topic.object(ctx)
    }

    fn conditions<'v>(&'v self, conditions: &mut Conditions<'_, 'v>, _: &'v RequestContext<'_>) {
        conditions.set("sns:Protocol", &*self.subscription.protocol);
        conditions.set("sns:Endpoint", self.bare_endpoint.as_str());
    }
}

impl<const IS_ALLOWED: bool> UseCase for Subscribe<IS_ALLOWED> {
    type Input = SubscribeInput;
    type Request = NewSubscription;
    type Output = Subscribed;

    const ACTION: Action = Action::Subscribe;

    fn parse(input: SubscribeInput, home: &Namespace) -> Result<NewSubscription, ApiError> {
        let topic = Subject::topic_by_arn(home, "TopicArn", input.topic_arn)?;
        let protocol = input.protocol.unwrap_or_default();
        let endpoint = input.endpoint.unwrap_or_default();
        Endpoint::parse(&protocol, &endpoint).map_err(invalid)?;
        let id = new_id().into();
        let protocol = protocol.into();
        let endpoint = endpoint.into();
        let mut subscription =
            Subscription { id, protocol, endpoint, is_raw: false, filter_policy: None, filters_body: false };
        let mut attributes = input.attributes.unwrap_or_default();
        let replaces_password = match attributes.remove(REPLACE_PASSWORD).as_deref() {
            None => false,
            Some("true") if attributes.is_empty() => true,
            Some(_) => return Err(invalid(INVALID_REPLACEMENT)),
        };
        attributes.iter().try_for_each(|(name, value)| set(&mut subscription, name, value))?;
        check_filter_policy(&subscription)?;
        let bare_endpoint = without_credentials(&subscription.endpoint);
        Ok(NewSubscription {
            topic,
            subscription,
            bare_endpoint,
            has_attributes: !attributes.is_empty(),
            replaces_password,
        })
    }
}

impl<const IS_ALLOWED: bool> Write for Subscribe<IS_ALLOWED> {
    fn plan(request: &Authorized<'_, NewSubscription>, ctx: &RequestContext<'_>) -> Result<Plan<Subscribed>, ApiError> {
        let topic = request.topic.existing_topic(ctx)?;
        let new = &request.subscription;
        if !IS_ALLOWED {
            let remedy = if new.protocol.starts_with("email") { ALLOW_DOMAIN } else { ALLOW_HOST };
            return Err(invalid(format!("{NOT_ALLOWED} {remedy}")));
        }
        let all = &topic.settings.subscriptions;
        if all.iter().any(|known| request.replaces(known) && known.endpoint != new.endpoint) {
            // A wrong password ends the deliveries just as well.
            also_allowed(ctx, Action::Unsubscribe, &request.topic)?;
            return Ok(Plan::Propose(with_subscriptions(topic, |all| request.replace_in(all))));
        }
        match all.iter().find(|known| known.endpoint == new.endpoint) {
            Some(known) if request.has_attributes && !is_equivalent(known, new) => Err(invalid(
                "Invalid parameter: Attributes Reason: Subscription already exists with different attributes",
            )),
            Some(known) => Ok(Plan::Respond(Subscribed(arn_of(topic, known)))),
            None if all.len() >= limits::SUBSCRIPTIONS_PER_TOPIC => {
                Err(invalid(format!("A topic can have at most {} subscriptions.", limits::SUBSCRIPTIONS_PER_TOPIC)))
            }
            None => Ok(Plan::Propose(with_subscriptions(topic, |all| all.push(new.clone())))),
        }
    }

    fn output(applied: Applied, request: &NewSubscription, ctx: &RequestContext<'_>) -> Option<Subscribed> {
        let mut known = request.topic.find_topic(ctx).into_iter().flat_map(|topic| &topic.settings.subscriptions);
        let id = &known.find(|known| request.replaces(known)).unwrap_or(&request.subscription).id;
        (applied == Applied::Noted).then(|| Subscribed(format!("{}:{id}", request.topic.arn)))
    }
}

pub(super) fn arn_of(topic: &Topic, subscription: &Subscription) -> String {
    format!("{}:{}", topic.arn(), subscription.id)
}

fn with_subscriptions(topic: &Topic, change: impl FnOnce(&mut Vec<Subscription>)) -> Command {
    let mut settings = topic.settings.clone();
    change(&mut settings.subscriptions);
    Command::PutTopic(topic.with(Some(settings)))
}

fn set(subscription: &mut Subscription, name: &str, value: &str) -> Result<(), ApiError> {
    let refusal = |reason: &str| Err(invalid(format!("Invalid parameter: Attributes Reason: {reason}")));
    match (name, value) {
        ("RawMessageDelivery", _) => match value.to_ascii_lowercase().parse() {
            Ok(is_raw) => subscription.is_raw = is_raw,
            Err(_) => return refusal("RawMessageDelivery must be true or false"),
        },
        ("FilterPolicy", "" | "{}") => subscription.filter_policy = None,
        ("FilterPolicy", _) if value.len() > FILTER_POLICY_BYTES => {
            return refusal("FilterPolicy must be at most 8 KiB");
        }
        ("FilterPolicy", _) => subscription.filter_policy = Some(value.into()),
        ("FilterPolicyScope", "MessageAttributes" | "MessageBody") => {
            subscription.filters_body = value == "MessageBody"
        }
        ("FilterPolicyScope", _) => return refusal("FilterPolicyScope must be MessageAttributes or MessageBody"),
        // Conclave lacks these features, so it accepts only the values that turn them off.
        ("DeliveryPolicy" | "RedrivePolicy" | "ReplayPolicy", "" | "{}") | ("SubscriptionRoleArn", "") => {}
        _ => {
            return refusal(
                "the supported subscription attributes are RawMessageDelivery, FilterPolicy and FilterPolicyScope",
            );
        }
    }
    Ok(())
}

/// Validates the filter policy together with its scope.
fn check_filter_policy(subscription: &Subscription) -> Result<(), ApiError> {
    let Some(policy) = &subscription.filter_policy else { return Ok(()) };
    let parsed = FilterPolicy::parse(policy, subscription.filters_body);
    parsed.map(drop).map_err(|cause| invalid(format!("Invalid parameter: Attributes Reason: FilterPolicy: {cause}")))
}

/// Splits a subscription ARN into its topic and ID.
fn subscription(arn: Option<String>, home: &Namespace) -> Result<ResourceRequest<String>, ApiError> {
    let whole = Subject::topic_by_arn(home, "SubscriptionArn", arn)?.arn;
    let parts = whole.rsplit_once(':').filter(|(topic, _)| topic.split(':').count() == 6);
    let (topic, id) = parts.ok_or_else(|| invalid("Invalid parameter: SubscriptionId"))?;
    Ok(Subject::topic_by_arn(home, "SubscriptionArn", Some(topic.to_owned()))?.with(id.to_owned()))
}

fn existing<'v>(
    topic: &Subject,
    id: &str,
    ctx: &'v RequestContext<'_>,
) -> Result<(&'v Topic, &'v Subscription), ApiError> {
    let found = topic.find_topic(ctx).and_then(|topic| Some((topic.as_ref(), topic.subscription(id)?)));
    found.ok_or_else(|| ApiError::new(ErrorCode::NotFound, "Subscription does not exist"))
}

pub(crate) struct NewAttribute {
    id: String,
    name: String,
    value: String,
}

fn new_attribute(
    input: SetSubscriptionAttributesInput,
    home: &Namespace,
) -> Result<ResourceRequest<NewAttribute>, ApiError> {
    let ResourceRequest { subject, params: id, .. } = subscription(input.subscription_arn, home)?;
    let name = input.attribute_name.unwrap_or_default();
    let value = input.attribute_value.unwrap_or_default();
    Ok(subject.with(NewAttribute { id, name, value }))
}

impl Read for GetSubscriptionAttributes {
    async fn act(
        request: Authorized<'_, ResourceRequest<String>>,
        ctx: &RequestContext<'_>,
    ) -> Result<Attributes, ApiError> {
        let (topic, found) = existing(&request.subject, &request.params, ctx)?;
        let scope = if found.filters_body { "MessageBody" } else { "MessageAttributes" };
        let filter = found
            .filter_policy
            .iter()
            .flat_map(|policy| [("FilterPolicy", policy.to_string()), ("FilterPolicyScope", scope.to_owned())]);
        let always = [
            ("SubscriptionArn", arn_of(topic, found)),
            ("TopicArn", topic.arn()),
            ("Owner", topic.home.account.to_string()),
            ("Protocol", found.protocol.to_string()),
            ("Endpoint", masked(&found.endpoint)),
            ("RawMessageDelivery", found.is_raw.to_string()),
            ("PendingConfirmation", "false".to_owned()),
            ("ConfirmationWasAuthenticated", "true".to_owned()),
        ];
        Ok(Attributes::of(always.into_iter().chain(filter)))
    }
}

/// A `ListSubscriptions` request. Holds the name of the first topic on the page.
pub(crate) struct Listing(String);

no_resource!(Listing);

fn listing(input: ListSubscriptionsInput, _: &Namespace) -> Result<Listing, ApiError> {
    let from =
        input.next_token.filter(|token| !token.is_empty()).map(|token| validate::decode_token(&token)).transpose();
    Ok(Listing(from.map_err(|_| invalid("Invalid parameter: NextToken"))?.unwrap_or_default()))
}

impl Read for ListSubscriptions {
    async fn act(request: Authorized<'_, Listing>, ctx: &RequestContext<'_>) -> Result<Subscriptions, ApiError> {
        let topics = ctx.state().monitoring().topics_from(&ctx.namespace, &request.0);
        let topics = topics.filter(|topic| !topic.settings.subscriptions.is_empty());
        let (topics, next_token) =
            page(topics, PAGE / limits::SUBSCRIPTIONS_PER_TOPIC, |topic| validate::token(&topic.name));
        Ok(Subscriptions { listed: topics.into_iter().flat_map(listed).collect(), next_token })
    }
}

impl Read for ListSubscriptionsByTopic {
    async fn act(
        request: Authorized<'_, ResourceRequest<()>>,
        ctx: &RequestContext<'_>,
    ) -> Result<Subscriptions, ApiError> {
        Ok(Subscriptions { listed: listed(request.subject.existing_topic(ctx)?).collect(), next_token: None })
    }
}

fn listed(topic: &Arc<Topic>) -> impl Iterator<Item = Listed> {
    topic.settings.subscriptions.iter().map(|subscription| Listed(topic.clone(), subscription.clone()))
}

pub(crate) struct Subscribed(String);

pub(crate) struct Subscriptions {
    listed: Vec<Listed>,
    next_token: Option<String>,
}

struct Listed(Arc<Topic>, Subscription);

responses! {
    Subscribed: |subscribed| {
        "SubscriptionArn": subscribed.0,
    }
    Subscriptions: |page| {
        "Subscriptions": page.listed,
        "NextToken": page.next_token,
    }
    Listed: |listed| {
        "SubscriptionArn": arn_of(&listed.0, &listed.1),
        "Owner": listed.0.home.account,
        "Protocol": listed.1.protocol,
        "Endpoint": masked(&listed.1.endpoint),
        "TopicArn": listed.0.arn(),
    }
}
