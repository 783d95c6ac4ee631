//! Topic policies: checks that a cluster can enforce their statements, and authorizes alarms to publish.

use types::{AccountId, Steps};

use crate::analysis_limits::{COPY_STEPS, TooComplex, charge};
use crate::compiled::ActionSet;
use crate::condition::{Condition, Family};
use crate::context::Context;
use crate::document::{Actions, Effect, Policy, Principals, Statement};
use crate::evaluate::evaluate_with_budget;
use crate::layers::{Layers, Named, ResourceLayer, Rule};
use crate::principal::PrincipalPattern;
use crate::public_access::is_public;
use crate::subject::{Subject, SubjectKind};
use crate::web_identity::is_listed;
use crate::{Action, ActionPattern};

/// The service principal of alarms.
const CLOUDWATCH: &str = "cloudwatch.amazonaws.com";

/// The actions that are authorized against a topic.
const ENFORCED_ACTIONS: [Action; 14] = [
    Action::AddTopicPermission,
    Action::CreateTopic,
    Action::DeleteTopic,
    Action::GetSubscriptionAttributes,
    Action::GetTopicAttributes,
    Action::ListSubscriptionsByTopic,
    Action::ListTopicTags,
    Action::Publish,
    Action::SetSubscriptionAttributes,
    Action::SetTopicAttributes,
    Action::Subscribe,
    Action::TagTopic,
    Action::Unsubscribe,
    Action::UntagTopic,
];

/// Actions that Conclave never checks, but that AWS's default policy and common modules list alongside the enforced
/// ones.
const UNUSED_ACTIONS: [&str; 4] =
    ["sns:GetDataProtectionPolicy", "sns:PutDataProtectionPolicy", "sns:Receive", "sns:RemovePermission"];

/// The condition keys that a request on a topic can have. An entry that ends with a slash is a prefix.
const CONDITION_KEYS: &[&str] = &[
    "aws:currenttime",
    "aws:epochtime",
    "aws:federatedprovider",
    "aws:multifactorauthage",
    "aws:multifactorauthpresent",
    "aws:principalaccount",
    "aws:principalarn",
    "aws:principalisawsservice",
    "aws:principalservicename",
    "aws:principaltag/",
    "aws:principaltype",
    "aws:requestedregion",
    "aws:requesttag/",
    "aws:resourcetag/",
    "aws:securetransport",
    "aws:sourceaccount",
    "aws:sourcearn",
    "aws:sourceidentity",
    "aws:sourceip",
    "aws:sourceowner",
    "aws:tagkeys",
    "aws:tokenissuetime",
    "aws:useragent",
    "aws:userid",
    "aws:username",
    "sns:endpoint",
    "sns:protocol",
];

/// An alarm's request to publish to a topic of its own account.
#[derive(Clone, Copy, Debug)]
pub struct AlarmMessage<'a> {
    /// The account that owns both the alarm and the topic.
    pub account: AccountId,
    pub alarm_arn: &'a str,
    pub topic_arn: &'a str,
}

impl Policy {
    /// Checks that the cluster can enforce every statement on a topic of `owner`.
    ///
    /// # Errors
    /// Describes the first unenforceable statement and the cause, or the statement at which `steps` ran out.
    pub fn check_for_topic(&self, steps: &Steps, owner: AccountId) -> Result<(), String> {
        for (number, (statement, compiled)) in (1..).zip(self.statements.iter().zip(self.compiled.statements())) {
            let action = charge(steps, compiled.size, COPY_STEPS)
                .and_then(|()| unsupported_action(steps, statement, &compiled.actions))
                .map_err(|TooComplex| format!("statement {number} exceeds the work limit for checking a policy"))?;
            let unknown_key = compiled.context_keys().find(|key| !is_listed(key, CONDITION_KEYS));
            let cause = unknown_key
                .map(|key| format!("uses the condition key {key}, which is never present in requests on a topic"))
                .or(action)
                .or_else(|| unsupported_grant(statement, owner));
            if let Some(cause) = cause {
                return Err(format!("statement {number} {cause}"));
            }
        }
        Ok(())
    }

    /// Returns whether this topic policy lets an alarm publish. `context` holds the condition keys for the time, region
    /// and topic; the keys that identify the alarm are added here.
    ///
    /// `aws:SourceOwner` is set only for alarms. AWS's default policy lets any caller with that key administer the
    /// topic, so setting it for users would bypass their identity policies.
    pub fn allows_alarm<'a>(&self, message: AlarmMessage<'a>, mut context: Context<'a>, steps: &Steps) -> bool {
        context.set("aws:SourceArn", message.alarm_arn);
        context.set("aws:SourceAccount", message.account.to_string());
        context.set("aws:SourceOwner", message.account.to_string());
        context.set("aws:PrincipalServiceName", CLOUDWATCH);
        context.set("aws:PrincipalIsAWSService", "true");
        context.set("aws:SecureTransport", "true");
        let subject = Subject { account: None, arn: CLOUDWATCH, kind: SubjectKind::Service };
        let policy = Some(Named { name: message.topic_arn, policy: self });
        let resource = Some(ResourceLayer { owner: message.account, rule: Rule::Topic, policy });
        let layers = Layers { resource, ..Layers::default() };
        evaluate_with_budget(steps, &subject, Action::Publish.name(), Some(message.topic_arn), &context, &layers)
            .decision
            .is_allowed()
    }
}

fn unsupported_action(steps: &Steps, statement: &Statement, actions: &ActionSet) -> Result<Option<String>, TooComplex> {
    let (Actions::Are(patterns) | Actions::AreNot(patterns)) = &statement.actions;
    let enforced = ENFORCED_ACTIONS.map(Action::name);
    for pattern @ ActionPattern { service, name } in patterns {
        if ActionSet::of_pattern(pattern).find(steps, enforced.into_iter().chain(UNUSED_ACTIONS))?.is_none() {
            let service = service.as_deref().unwrap_or("*");
            return Ok(Some(format!("names {service}:{name}, which is not an action on topics")));
        }
    }
    Ok(actions.find(steps, enforced)?.is_none().then(|| "covers no action that Conclave supports".to_owned()))
}

/// Finds an Allow for callers that can never reach a topic. A Deny for such callers is trivially enforced, so it is
/// accepted.
fn unsupported_grant(statement: &Statement, owner: AccountId) -> Option<String> {
    if statement.effect == Effect::Deny {
        return None;
    }
    let principals = match &statement.principals {
        Some(Principals::Are(patterns)) => patterns.as_slice(),
        Some(Principals::AreNot(_)) | None => &[],
    };
    let required = || statement.conditions.iter().filter(|condition| is_positive(condition));
    let outsider = principals.iter().find_map(|principal| outside_principal(principal, owner));
    if let Some(outsider) = outsider.or_else(|| required().find_map(|condition| outside_source(condition, owner))) {
        return Some(format!("allows {outsider}, but only the principals and alarms of a topic's account can use it"));
    }
    let is_confined = required().any(|condition| {
        let is_owner = |value: &String| account_in(&condition.key, value) == Some(owner);
        !condition.operator.if_exists
            && condition.operator.quantifier.is_none()
            && condition.values.iter().all(is_owner)
    });
    (is_public(statement) && !is_confined).then(|| {
        "allows everybody, but other accounts cannot use a topic. Name the principals, or add a condition on \
         aws:SourceAccount for alarms or on aws:PrincipalAccount for users and roles"
            .to_owned()
    })
}

/// Returns whether a condition is a non-negated string or ARN match.
const fn is_positive(condition: &Condition) -> bool {
    !condition.operator.negated
        && matches!(
            condition.operator.family,
            Family::String | Family::StringIgnoreCase | Family::StringLike | Family::Arn
        )
}

fn outside_principal(principal: &PrincipalPattern, owner: AccountId) -> Option<String> {
    match principal {
        PrincipalPattern::Account(account) if *account != owner => Some(format!("the account {account}")),
        PrincipalPattern::Arn(arn) if account_of_arn(arn) != Some(owner) => Some(arn.clone()),
        PrincipalPattern::Service(service) if service != CLOUDWATCH => Some(format!("the service {service}")),
        PrincipalPattern::Federated(provider) => Some(format!("the identity provider {provider}")),
        _ => None,
    }
}

/// Finds a condition value that refers to another account, or to a source other than an alarm.
fn outside_source(condition: &Condition, owner: AccountId) -> Option<String> {
    let is_other_service = |value: &str| {
        let service = value.split(':').nth(2).filter(|_| is_listed(&condition.key, &["aws:sourcearn"]));
        service.is_some_and(|service| service != "cloudwatch" && !service.contains(['*', '?']))
    };
    let is_other_account = |value: &str| account_in(&condition.key, value).is_some_and(|account| account != owner);
    let value = condition.values.iter().find(|value| is_other_account(value) || is_other_service(value))?;
    Some(format!("{} {value}", condition.key))
}

/// Returns the account in a condition value, if the condition key identifies the caller.
fn account_in(key: &str, value: &str) -> Option<AccountId> {
    if is_listed(key, &["aws:principalaccount", "aws:sourceaccount", "aws:sourceowner"]) {
        value.parse().ok()
    } else if is_listed(key, &["aws:principalarn", "aws:sourcearn"]) {
        account_of_arn(value)
    } else {
        None
    }
}

fn account_of_arn(arn: &str) -> Option<AccountId> {
    arn.split(':').nth(4)?.parse().ok()
}
