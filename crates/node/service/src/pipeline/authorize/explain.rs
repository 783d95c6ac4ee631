//! Explains authorization decisions in full, using the same policy layers, resources and condition keys as
//! [`decide`](super::decide).
//!
//! The request is evaluated against the given state as if another principal had made it. The caller needs permission to
//! simulate and permission to read the resource's policy, because an explanation quotes both identity and resource
//! policies.
//!
//! An action that needs a secret's KMS key is reported as allowed only if the key allows it too.

use policy::{Context, Explanation, Layer, Layers, Outcome, Scope};
use state::KeyManager;
use types::{ApiError, ErrorCode};

use super::explanation::{ExplainDecisionOutput, ExplainedStatement, Position};
use super::{
    Action, Granted, Object, SecretObject, bypasses_policies, condition_keys, cross_account, is_granted,
    key_via_secrets, layers, must_be_allowed, named, resource_layer, subject,
};
use crate::pipeline::RequestContext;
use crate::pipeline::secret_keys::{KeyUse, key_uses};

/// Explains the decision that the principal of `ctx` would get. `given` holds the request's condition keys, which
/// override the defaults. `caller` is the context of the caller who requested the explanation.
///
/// # Errors
/// InternalService for a principal that cannot make requests, and Validation if the policies exceed the work limit.
pub(crate) fn explain(
    caller: &RequestContext<'_>,
    ctx: &RequestContext<'_>,
    action: Action,
    object: &Object<'_>,
    given: &[(String, Vec<String>)],
) -> Result<ExplainDecisionOutput, ApiError> {
    let is_allowed = |explained: &ExplainDecisionOutput| explained.decision == Outcome::Allow.eval_decision();
    let mut explained = explain_one(ctx, action, object, given)?;
    if !is_allowed(&explained) {
        return Ok(explained);
    }
    for used in required_key_uses(ctx, action, object).iter().filter(|used| used.key.manager == KeyManager::Customer) {
        let key = key_via_secrets(used.key, &used.context, ctx);
        let of_key = explain_one(ctx, used.action, &key, given)?;
        let arn = key.arn().unwrap_or_default();
        if !is_allowed(&of_key) {
            let needed = format!("{} on the secret's KMS key {arn}", used.action.name());
            let reason = format!("because it needs {needed}, which is denied {}", of_key.reason);
            return Ok(match may_quote_policy(caller, used) {
                true => ExplainDecisionOutput { reason, ..of_key },
                false => ExplainDecisionOutput {
                    decision: of_key.decision,
                    layer: of_key.layer,
                    needed: vec![needed],
                    ..without_policies(Outcome::ImplicitDeny, Layer::Resource, reason)
                },
            });
        }
        if !used.key.is_enabled() {
            explained.reason.push_str(&format!("; but the request fails while the KMS key {arn} is not enabled"));
            break;
        }
    }
    Ok(explained)
}

/// Returns the KMS key operations that an action on an object requires.
pub(super) fn required_key_uses<'v>(
    ctx: &'v RequestContext<'_>,
    action: Action,
    object: &Object<'_>,
) -> Vec<KeyUse<'v>> {
    match object {
        Object::Secret(SecretObject { secret: Some(secret), .. }) => key_uses(action, secret, ctx.state()),
        _ => Vec::new(),
    }
}

/// Returns whether the caller may read a key's policy.
pub(super) fn may_quote_policy(caller: &RequestContext<'_>, used: &KeyUse<'_>) -> bool {
    let key = Object::Key(super::KeyObject::found(used.key, caller));
    super::questions::optional(caller, || must_be_allowed(caller, Action::GetKeyPolicy, &key, None)).is_ok()
}

/// Returns the action scope that the given condition keys specify.
fn given_scope(action: Action, given: &[(String, Vec<String>)]) -> Option<Scope> {
    let (_, values) = given.iter().rfind(|(key, _)| key.eq_ignore_ascii_case(Scope::KEY))?;
    Scope::ALL.iter().copied().find(|scope| scope.action() == action && values.iter().any(|name| name == scope.name()))
}

/// Explains the decision for a single object.
fn explain_one(
    ctx: &RequestContext<'_>,
    action: Action,
    object: &Object<'_>,
    given: &[(String, Vec<String>)],
) -> Result<ExplainDecisionOutput, ApiError> {
    let in_scope = || cross_account::denied_in_scope(ctx, action, given_scope(action, given));
    if let Some(denied) = cross_account::denied(ctx, action, object, None).or_else(in_scope) {
        return Ok(without_policies(Outcome::ImplicitDeny, denied.decision.layer, denied.error.message.into_owned()));
    }
    if bypasses_policies(ctx, action, object) {
        let reason = "because the account root user has full access to the account's resources";
        return Ok(without_policies(Outcome::Allow, Layer::Root, reason.to_owned()));
    }
    let arn = ctx.principal.arn();
    let subject = subject(&ctx.principal, &arn).ok_or(ErrorCode::InternalService)?;
    let mut context = shared_keys(ctx, action, object);
    for (key, values) in given {
        context.remove(key);
        context.set_many(key.as_str(), values.iter().map(String::as_str));
    }
    let policies = ctx.state().principal_policies(&ctx.principal).unwrap_or_default();
    let identity = named(&policies.identity);
    let resource = resource_layer(ctx, object);
    let layers = layers(&identity, &policies, resource.as_ref());
    let explain = |layers| policy::explain(&ctx.work.steps, &subject, action.name(), object.arn(), &context, layers);
    let by_policies = explain(&layers)?;
    if by_policies.decision.effect != Outcome::ImplicitDeny || is_granted(ctx, action, object) != Granted::Yes {
        return Ok(to_explain_output(&by_policies, action));
    }
    Ok(to_explain_output(&explain(&Layers { granted: true, ..layers })?, action))
}

/// Returns the condition keys common to all requests by the principal of `ctx`.
pub(super) fn shared_keys<'v>(ctx: &'v RequestContext<'_>, action: Action, object: &'v Object<'v>) -> Context<'v> {
    let mut context = condition_keys::of(ctx, object);
    // These keys describe the caller, not the simulated principal.
    context.remove("aws:SourceIp");
    context.remove("aws:UserAgent");
    if action == Action::GetSecretValue {
        context.set("secretsmanager:VersionStage", "AWSCURRENT");
    }
    context
}

/// Builds the explanation of a decision that involved no policy.
fn without_policies(outcome: Outcome, layer: Layer, reason: String) -> ExplainDecisionOutput {
    ExplainDecisionOutput {
        decision: outcome.eval_decision(),
        layer: layer.display_name(),
        reason,
        decided_by: None,
        matched: Vec::new(),
        near_misses: Vec::new(),
        missing_context_values: Vec::new(),
        needed: Vec::new(),
    }
}

pub(super) fn to_explain_output(why: &Explanation<'_>, action: Action) -> ExplainDecisionOutput {
    let statement = |layer: Layer, of: &policy::Cause<'_>, effect, position: policy::Position, because: &[String]| {
        ExplainedStatement {
            layer: layer.display_name(),
            policy: of.policy.to_owned(),
            number: of.statement + 1,
            sid: of.sid.map(str::to_owned),
            effect,
            position: Position { line: position.line, column: position.column },
            because: because.to_vec(),
        }
    };
    let applies = |matched: &policy::Matched<'_>| {
        let effect = match matched.effect {
            policy::Effect::Allow => "Allow",
            policy::Effect::Deny => "Deny",
        };
        statement(matched.layer, &matched.statement, effect, matched.position, &[])
    };
    let decision = &why.decision;
    let decides =
        |matched: &&policy::Matched<'_>| matched.layer == decision.layer && Some(matched.statement) == decision.cause;
    let near = why.near_misses.iter();
    ExplainDecisionOutput {
        decision: decision.effect.eval_decision(),
        layer: decision.layer.display_name(),
        reason: match (decision.reason(action.name()), why.omitted_near_misses) {
            (reason, 0) => reason,
            (reason, omitted) => format!("{reason} ({omitted} more statements that do not apply are not shown)"),
        },
        decided_by: why.matched.iter().find(decides).map(applies),
        matched: why.matched.iter().map(applies).collect(),
        near_misses: near
            .map(|near| statement(near.layer, &near.statement, "Allow", near.position, &near.because))
            .collect(),
        missing_context_values: why.missing_keys.clone(),
        needed: why.needed.clone(),
    }
}
