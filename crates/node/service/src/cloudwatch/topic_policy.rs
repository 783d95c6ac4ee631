//! Topic policies: validation, the default policy, and their effect on alarm state changes.
//!
//! The default policy is not stored. Under it, the account's alarms may publish to the topic, and identity policies
//! decide everything else.

use std::sync::Arc;

use ::cloudwatch::NewState;
use policy::{Kind, Policy};
use serde_json::{Value, json};
use state::{Alarm, AlarmEdit, Document, Monitoring, Topic};
use types::{AccountId, ApiError, Steps, Timestamp};

use super::new_id;
use super::validate::invalid;
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::authorize_alarm;
use crate::pipeline::authorize::principals::missing_principal;

/// Source: the quotas of Amazon SNS.
const POLICY_BYTES: usize = 30 << 10;
/// Work budget for evaluating topic policies. Once it is spent, `SetAlarmState` leaves the remaining composite alarms
/// to the leader.
const PLAN_STEPS: u64 = 1 << 22;

/// A policy that the cluster can enforce.
pub(crate) struct TopicPolicy {
    text: Arc<str>,
    policy: Policy,
}

impl TopicPolicy {
    /// Parses the value of the attribute `Policy`. Returns `None` for an empty value or the default policy.
    pub(super) fn parse(text: &str, topic_arn: &str, owner: AccountId) -> Result<Option<Self>, ApiError> {
        if text.len() > POLICY_BYTES {
            return Err(rejected(&format!("a topic policy must be at most {POLICY_BYTES} bytes")));
        }
        if text.is_empty() {
            return Ok(None);
        }
        let policy = Policy::parse(text, Kind::Resource).map_err(|error| rejected(&error.to_string()))?;
        if serde_json::from_str::<Value>(text).is_ok_and(|given| given == default_policy(topic_arn, owner)) {
            return Ok(None);
        }
        policy.check_for_topic(&Steps::new(policy::ANALYSIS_STEPS), owner).map_err(|cause| rejected(&cause))?;
        Ok(Some(Self { text: text.into(), policy }))
    }

    /// Binds the policy to the users and roles that it names, which must exist.
    pub(super) fn document(&self, ctx: &RequestContext<'_>) -> Result<Document, ApiError> {
        if let Some(id) = ctx.state().unknown_principal_id(&self.policy) {
            return Err(rejected(&format!("the principal {id} has been deleted")));
        }
        if let Some(missing) = missing_principal(&self.text, &self.policy, ctx) {
            return Err(rejected(&missing.to_string()));
        }
        let document = ctx.state().topic_policy_document(ctx.namespace.account, self.text.clone());
        document.map_err(|error| rejected(&error.message))
    }
}

fn rejected(cause: &str) -> ApiError {
    invalid(format!("Invalid parameter: Policy Error: {cause}"))
}

/// Returns the value of the attribute `Policy`.
pub(super) fn policy_text(topic: &Topic, ctx: &RequestContext<'_>) -> String {
    match &topic.settings.policy {
        Some(document) => ctx.state().render_policy(topic.home.account, document).to_string(),
        None => default_policy(&topic.arn(), topic.home.account).to_string(),
    }
}

/// AWS's default policy. Terraform sets this document when it destroys an `aws_sns_topic_policy`.
fn default_policy(topic_arn: &str, owner: AccountId) -> Value {
    let actions = [
        "GetTopicAttributes",
        "SetTopicAttributes",
        "AddPermission",
        "RemovePermission",
        "DeleteTopic",
        "Subscribe",
        "ListSubscriptionsByTopic",
        "Publish",
        "Receive",
    ];
    let statement = json!({
        "Sid": "__default_statement_ID",
        "Effect": "Allow",
        "Principal": { "AWS": "*" },
        "Action": actions.map(|name| format!("SNS:{name}")),
        "Resource": topic_arn,
        "Condition": { "StringEquals": { "AWS:SourceOwner": owner.to_string() } },
    });
    json!({ "Version": "2008-10-17", "Id": "__default_policy_ID", "Statement": [statement] })
}

/// Returns the edit that moves an alarm to a new state, including each topic policy's decision on whether it may
/// publish.
pub(super) fn state_edit(all: &Monitoring, alarm: &Alarm, next: NewState, now: Timestamp, spent: &Steps) -> AlarmEdit {
    let decisions = authorize_alarm(all, alarm, next.value, now, spent);
    next.edit(alarm, new_id(), now, decisions)
}

/// Returns the edit for the first of `changes`, and for as many of the rest as the planning budget allows.
pub(super) fn state_edits(
    changes: impl Iterator<Item = (Arc<Alarm>, NewState)>,
    ctx: &RequestContext<'_>,
) -> Vec<AlarmEdit> {
    let steps = Steps::new(PLAN_STEPS);
    let affordable = changes.take_while(|_| !steps.is_exhausted());
    let all = ctx.state().monitoring();
    let edits = affordable.map(|(alarm, next)| state_edit(all, &alarm, next, ctx.clock.settled(), &steps)).collect();
    ctx.work.steps.take(PLAN_STEPS - steps.left());
    edits
}
