//! Explanations of decisions: the same layers, objects and condition keys that [`decide`](super::decide) weighs, with
//! all findings.
//!
//! A question is answered from the state at hand, as if another principal had made the request. The caller needs the
//! permission to simulate, and the permission to read the policy of the object, since an answer quotes both.

use policy::{Context, Explanation, Layer, Layers, Outcome};
use types::{ApiError, ErrorCode};

use super::{
    Action, Granted, Object, accounts, conditions, is_granted, is_unlimited, layers, named, resource_layer, subject,
};
use crate::api::identity::{ExplainDecisionOutput, ExplainedStatement, Position};
use crate::door::View;

/// Explains the answer that the principal of the view would get. `given` are the condition keys that the request would
/// have; they replace the ones that the cluster fills in by itself.
///
/// # Errors
/// InternalService for a principal that makes no requests.
pub(crate) fn explain(
    view: &View<'_>,
    action: Action,
    object: &Object<'_>,
    given: &[(String, Vec<String>)],
) -> Result<ExplainDecisionOutput, ApiError> {
    if let Some(denied) = accounts::denied(view, action, object, None) {
        return Ok(without_policies(Outcome::ImplicitDeny, denied.decision.layer, denied.error.message.into_owned()));
    }
    if is_unlimited(view, object) {
        let reason = "because the root of the account has every permission on what is its own";
        return Ok(without_policies(Outcome::Allow, Layer::Root, reason.to_owned()));
    }
    let arn = view.principal.arn();
    let subject = subject(&view.principal, &arn).ok_or(ErrorCode::InternalService)?;
    let mut context = shared_keys(view, action, object);
    for (key, values) in given {
        context.remove(key);
        context.set_many(key.as_str(), values.iter().map(String::as_str));
    }
    let policies = view.state().principal_policies(&view.principal).unwrap_or_default();
    let (identity, resource) = (named(&policies.identity), resource_layer(view, object));
    let layers = layers(&identity, &policies, resource.as_ref());
    let explain = |layers| policy::explain(&subject, action.name(), object.arn(), &context, layers);
    let by_policies = explain(&layers);
    if by_policies.decision.effect != Outcome::ImplicitDeny || is_granted(view, action, object) != Granted::Yes {
        return Ok(told(&by_policies, action));
    }
    Ok(told(&explain(&Layers { granted: true, ..layers }), action))
}

/// The condition keys that all requests of the view's principal have.
pub(super) fn shared_keys<'v>(view: &'v View<'_>, action: Action, object: &'v Object<'v>) -> Context<'v> {
    let mut context = conditions::of(view, object);
    // These keys belong to the caller that asks.
    context.remove("aws:SourceIp");
    context.remove("aws:UserAgent");
    if action == Action::GetSecretValue {
        context.set("secretsmanager:VersionStage", "AWSCURRENT");
    }
    context
}

/// An answer on which no policy had a say.
fn without_policies(outcome: Outcome, layer: Layer, reason: String) -> ExplainDecisionOutput {
    ExplainDecisionOutput {
        decision: outcome.eval_decision(),
        layer: layer.described(),
        reason,
        decided_by: None,
        matched: Vec::new(),
        near_misses: Vec::new(),
        missing_context_values: Vec::new(),
        needed: Vec::new(),
    }
}

pub(super) fn told(why: &Explanation<'_>, action: Action) -> ExplainDecisionOutput {
    let statement = |layer: Layer, of: &policy::Cause<'_>, effect, position: policy::Position, because: &[String]| {
        ExplainedStatement {
            layer: layer.described(),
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
        layer: decision.layer.described(),
        reason: decision.reason(action.name()),
        decided_by: why.matched.iter().find(decides).map(applies),
        matched: why.matched.iter().map(applies).collect(),
        near_misses: near
            .map(|near| statement(near.layer, &near.statement, "Allow", near.position, &near.because))
            .collect(),
        missing_context_values: why.missing_keys.clone(),
        needed: why.needed.clone(),
    }
}
