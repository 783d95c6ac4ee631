//! Explanations of authorization decisions, for users, audit records and policy simulation.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::compiled::{CompiledStatement, MatchStrength, Request};
use crate::context::{Context, ContextKey, KeyLookup};
use crate::decision::{Cause, Decision, Layer};
use crate::document::{Effect, Policy, Position};
use crate::evaluate::{Verdicts, conclude, request, resource_policy};
use crate::layers::{Layers, Named};
use crate::subject::Subject;
use crate::template::Template;

/// A decision with the details that led to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Explanation<'a> {
    /// The same decision that [`evaluate`](crate::evaluate()) returns.
    pub decision: Decision<'a>,
    /// Every matching Allow and Deny statement, ordered by layer.
    pub matched: Vec<Matched<'a>>,
    /// Allow statements that match the action but do not apply, with the reasons.
    pub near_misses: Vec<NearMiss<'a>>,
    /// Condition keys and variables that the statements for this action and resource reference, but that the request
    /// does not provide.
    pub missing_keys: Vec<String>,
    /// What must change for the request to be allowed, one sentence per item. Empty if it is allowed.
    pub needed: Vec<String>,
}

/// A statement that matches the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Matched<'a> {
    pub layer: Layer,
    pub effect: Effect,
    pub statement: Cause<'a>,
    /// Where the statement starts in the policy document.
    pub position: Position,
}

/// An Allow statement that matches the action but does not apply to the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NearMiss<'a> {
    pub layer: Layer,
    pub statement: Cause<'a>,
    /// Where the statement starts in the policy document.
    pub position: Position,
    /// Why the statement does not apply.
    pub because: Vec<String>,
}

/// Like [`evaluate`](crate::evaluate()), but also explains the decision.
pub fn explain<'a>(
    subject: &Subject<'_>,
    action: &str,
    resource: Option<&str>,
    context: &Context<'_>,
    layers: &Layers<'a>,
) -> Explanation<'a> {
    let Some(request) = request(subject, action, resource, context, layers) else {
        let decision = crate::evaluate(subject, action, resource, context, layers);
        let needed = vec![format!("{action:?} must be a valid action name, such as secretsmanager:GetSecretValue.")];
        return Explanation { decision, matched: vec![], near_misses: vec![], missing_keys: vec![], needed };
    };
    let verdicts = Verdicts::of(&request, layers);
    let mut findings =
        Findings { request: &request, matched: vec![], near_misses: vec![], missing: Missing::default() };
    findings.inspect_layer(Layer::Identity, layers.identity);
    findings.inspect_layer(Layer::Boundary, layers.boundary.as_slice());
    findings.inspect_layer(Layer::Session, layers.session.unwrap_or_default());
    findings.inspect_layer(Layer::Resource, resource_policy(subject, layers).as_slice());
    findings.inspect_layer(Layer::Guardrail, layers.guardrails);
    let asked = ExplainedRequest { subject, action, resource };
    let needed = required_changes(&asked, &request, layers, verdicts, &findings.matched);
    Explanation {
        decision: conclude(&request, layers, &verdicts),
        matched: findings.matched,
        near_misses: findings.near_misses,
        missing_keys: findings.missing.keys,
        needed,
    }
}

struct Findings<'r, 'a> {
    request: &'r Request<'r>,
    matched: Vec<Matched<'a>>,
    near_misses: Vec<NearMiss<'a>>,
    missing: Missing,
}

impl<'a> Findings<'_, 'a> {
    fn inspect_layer(&mut self, layer: Layer, policies: &[Named<'a>]) {
        for named in policies {
            for (number, statement) in named.policy.compiled.statements().iter().enumerate() {
                self.inspect_statement(layer, named, number, statement);
            }
        }
    }

    fn inspect_statement(&mut self, layer: Layer, named: &Named<'a>, number: usize, statement: &CompiledStatement) {
        let request = self.request;
        if !statement.actions.has(&request.action) {
            return;
        }
        let Some(source) = named.policy.statements.get(number) else { return };
        let cause = Cause { policy: named.name, statement: number, sid: source.sid.as_deref() };
        let is_about = match layer {
            Layer::Resource => statement.principal_match(request).is_some(),
            _ => statement.applies_in_identity_policy(),
        };
        let is_on = statement.matches_resource(request);
        if is_about {
            self.missing.of_resources(statement, request.context);
        }
        if is_about && is_on {
            self.missing.of_conditions(statement, request.context);
        }
        let mut because = Vec::new();
        if !is_about {
            because.push("it does not apply to this principal".to_owned());
        }
        if !is_on {
            because.push("it does not apply to this resource".to_owned());
        }
        because.extend(failed_conditions(statement, named.policy, number, request));
        let position = source.span.start;
        match (because.is_empty(), statement.effect) {
            (true, effect) => self.matched.push(Matched { layer, effect, statement: cause, position }),
            (false, Effect::Allow) => {
                self.near_misses.push(NearMiss { layer, statement: cause, position, because });
            }
            (false, Effect::Deny) => {}
        }
    }
}

/// Describes each condition that does not hold.
fn failed_conditions(
    statement: &CompiledStatement,
    policy: &Policy,
    number: usize,
    request: &Request<'_>,
) -> Vec<String> {
    let Some(source) = policy.statements.get(number) else { return Vec::new() };
    let pairs = statement.conditions.iter().zip(&source.conditions);
    let failed = pairs.filter(|(condition, _)| !condition.holds(request, statement.indeterminate_result()));
    failed
        .map(|(condition, source)| {
            let what = match request.context.find(&condition.key) {
                KeyLookup::Absent => "the request does not have the key".to_owned(),
                KeyLookup::Ambiguous => {
                    "the key is ambiguous in the request (for example, it appears twice with different \
                     capitalization)"
                        .to_owned()
                }
                KeyLookup::Values(values) => {
                    format!("the request has {}", format_values(values.iter().map(AsRef::as_ref)))
                }
            };
            let wanted = format_values(source.values.iter().map(String::as_str));
            format!("{} requires {} to be {wanted}, but {what}", source.operator, source.key)
        })
        .collect()
}

/// The maximum number of values quoted in a message.
const SHOWN_VALUES: usize = 5;

pub(crate) fn format_values<'v>(values: impl ExactSizeIterator<Item = &'v str>) -> String {
    let more = values.len().saturating_sub(SHOWN_VALUES);
    let shown: Vec<String> = values.take(SHOWN_VALUES).map(|value| format!("{value:?}")).collect();
    let end = if more > 0 { format!(" or one of {more} more") } else { String::new() };
    format!("{}{end}", shown.join(" or "))
}

/// Distinct missing keys, in the order in which statements reference them.
#[derive(Debug, Default)]
struct Missing {
    keys: Vec<String>,
    seen: BTreeSet<String>,
}

impl Missing {
    fn of_resources(&mut self, statement: &CompiledStatement, context: &Context<'_>) {
        let patterns = statement.resources.iter().flat_map(|set| set.patterns());
        for pattern in patterns {
            self.of_variables(pattern.template(), context);
        }
    }

    fn of_conditions(&mut self, statement: &CompiledStatement, context: &Context<'_>) {
        for condition in &statement.conditions {
            self.of_key(&condition.key, context);
            for template in condition.templates() {
                self.of_variables(template, context);
            }
        }
    }

    fn of_variables(&mut self, template: &Template, context: &Context<'_>) {
        for variable in template.variables().iter().filter(|variable| variable.default.is_none()) {
            self.of_key(&variable.key, context);
        }
    }

    fn of_key(&mut self, key: &ContextKey, context: &Context<'_>) {
        let is_missing = matches!(context.find(key), KeyLookup::Absent);
        if is_missing && self.seen.insert(key.text().to_ascii_lowercase()) {
            self.keys.push(key.text().to_owned());
        }
    }
}

/// The request as the caller specified it, for use in messages.
struct ExplainedRequest<'q> {
    subject: &'q Subject<'q>,
    action: &'q str,
    resource: Option<&'q str>,
}

/// Lists the changes needed to allow the request. Assumes an Allow in each blocking layer in turn, until the request is
/// allowed.
fn required_changes<'a>(
    asked: &ExplainedRequest<'_>,
    request: &Request<'_>,
    layers: &Layers<'a>,
    mut verdicts: Verdicts<'a>,
    matched: &[Matched<'a>],
) -> Vec<String> {
    if conclude(request, layers, &verdicts).is_allowed() {
        return Vec::new();
    }
    let denials = matched.iter().filter(|matched| matched.effect == Effect::Deny);
    let mut needed: Vec<String> = denials.map(without_denial).collect();
    for verdict in [&mut verdicts.identity, &mut verdicts.boundary, &mut verdicts.session, &mut verdicts.guardrails] {
        verdict.denied = None;
    }
    verdicts.resource.denied = None;
    let supposed = Cause { policy: "", statement: 0, sid: None };
    loop {
        let decision = conclude(request, layers, &verdicts);
        if decision.is_allowed() {
            return needed;
        }
        match decision.layer {
            Layer::Identity => verdicts.identity.allowed = Some(supposed),
            Layer::Boundary => verdicts.boundary.allowed = Some(supposed),
            Layer::Session => verdicts.session.allowed = Some(supposed),
            Layer::Guardrail => verdicts.guardrails.allowed = Some(supposed),
            Layer::Resource if verdicts.resource.allowed.is_none() => {
                verdicts.resource.allowed = Some((MatchStrength::Direct, supposed));
            }
            Layer::Resource | Layer::Root | Layer::Unconditional | Layer::Grant => return needed,
        }
        needed.push(asked.with_allow(decision.layer));
    }
}

fn without_denial(matched: &Matched<'_>) -> String {
    let Cause { policy, statement, sid } = matched.statement;
    let sid = sid.filter(|sid| !sid.is_empty()).map(|sid| format!(" ({sid})")).unwrap_or_default();
    let number = statement + 1;
    format!("Statement {number}{sid} of the {} {policy} must not deny it.", matched.layer.display_name())
}

impl ExplainedRequest<'_> {
    fn with_allow(&self, layer: Layer) -> String {
        let Self { subject, action, resource } = self;
        let on = resource.map(|resource| format!(" on {resource}")).unwrap_or_default();
        let by = subject.arn;
        match layer {
            Layer::Identity => format!("An identity-based policy of {by} must allow {action}{on}."),
            Layer::Resource => format!("The resource-based policy must allow {action}{on} for {by}."),
            layer => format!("The {} must allow {action}{on}.", layer.display_name()),
        }
    }
}
