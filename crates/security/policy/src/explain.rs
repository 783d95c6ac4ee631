//! Explanations of authorization decisions, for users, audit records and policy simulation.

use std::collections::BTreeSet;

use serde::Serialize;
use types::Steps;

use crate::analysis_limits::{
    COPY_STEPS, MAX_QUOTED_BYTES, SCAN_STEPS, TooComplex, capped, charge, shorten, summarize,
};
use crate::compiled::{CompiledCondition, CompiledStatement, DecisionBudget, MatchStrength, Request};
use crate::condition::Condition;
use crate::context::{Context, ContextKey, KeyLookup};
use crate::decision::{Cause, Decision, Layer};
use crate::document::{Effect, Position};
use crate::evaluate::{Verdicts, conclude, request, resource_policy};
use crate::layers::{Layers, Named};
use crate::subject::Subject;
use crate::template::Template;

/// The maximum number of near misses in an explanation.
const MAX_NEAR_MISSES: usize = 100;

/// A decision with the details that led to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Explanation<'a> {
    /// The same decision that [`evaluate`](crate::evaluate()) returns.
    pub decision: Decision<'a>,
    /// Every matching Allow and Deny statement, ordered by layer.
    pub matched: Vec<Matched<'a>>,
    /// Allow statements that match the action but do not apply, with the reasons.
    pub near_misses: Vec<NearMiss<'a>>,
    /// The number of further near misses, which are not listed.
    #[serde(skip)]
    pub omitted_near_misses: usize,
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
    steps: &Steps,
    subject: &Subject<'_>,
    action: &str,
    resource: Option<&str>,
    context: &Context<'_>,
    layers: &Layers<'a>,
) -> Result<Explanation<'a>, TooComplex> {
    let Some(request) = request(subject, action, resource, context, layers) else {
        let decision = crate::evaluate(subject, action, resource, context, layers);
        let needed = vec![format!("{action:?} must be a valid action name, such as secretsmanager:GetSecretValue.")];
        let (matched, near_misses, missing_keys) = Default::default();
        return Ok(Explanation { decision, matched, near_misses, omitted_near_misses: 0, missing_keys, needed });
    };
    let verdicts = Verdicts::of(&request, layers);
    let decision = conclude(&request, layers, &verdicts);
    charge(steps, 1, request.effort.consumed())?;
    // As for a real request, a denial that may be due to the budget is an error.
    if !decision.is_allowed() && !request.effort.is_within_budget() {
        return Err(TooComplex);
    }
    capped(steps, |steps| {
        let request = Request { effort: DecisionBudget::of(steps.left()), ..request };
        let (matched, near_misses, missing) = Default::default();
        let mut findings = Findings { steps, request: &request, matched, near_misses, omitted_near_misses: 0, missing };
        findings.inspect_layer(Layer::Identity, layers.identity)?;
        findings.inspect_layer(Layer::Boundary, layers.boundary.as_slice())?;
        findings.inspect_layer(Layer::Session, layers.session.unwrap_or_default())?;
        findings.inspect_layer(Layer::Resource, resource_policy(subject, layers).as_slice())?;
        findings.inspect_layer(Layer::Guardrail, layers.guardrails)?;
        request.effort.settle(steps)?;
        let Findings { matched, near_misses, omitted_near_misses, missing, .. } = findings;
        let explained = ExplainedRequest { subject, action, resource };
        let needed = required_changes(&explained, &request, layers, verdicts, &matched);
        Ok(Explanation { decision, matched, near_misses, omitted_near_misses, missing_keys: missing.keys, needed })
    })
}

struct Findings<'r, 'a> {
    steps: &'r Steps,
    request: &'r Request<'r>,
    matched: Vec<Matched<'a>>,
    near_misses: Vec<NearMiss<'a>>,
    omitted_near_misses: usize,
    missing: Missing,
}

impl<'a> Findings<'_, 'a> {
    fn inspect_layer(&mut self, layer: Layer, policies: &[Named<'a>]) -> Result<(), TooComplex> {
        for named in policies {
            for (number, statement) in named.policy.compiled.statements().iter().enumerate() {
                charge(self.steps, statement.size, SCAN_STEPS)?;
                if statement.matches_action(self.request) {
                    charge(self.steps, statement.size, COPY_STEPS)?;
                    self.inspect_statement(layer, named, number, statement);
                }
            }
        }
        Ok(())
    }

    fn inspect_statement(&mut self, layer: Layer, named: &Named<'a>, number: usize, statement: &CompiledStatement) {
        let request = self.request;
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
        let conditions = statement.conditions.iter().zip(&source.conditions);
        let mut failed =
            conditions.filter(|(condition, _)| !condition.holds(request, statement.indeterminate_result())).peekable();
        let position = source.span.start;
        match (because.is_empty() && failed.peek().is_none(), statement.effect) {
            (true, effect) => self.matched.push(Matched { layer, effect, statement: cause, position }),
            (false, Effect::Allow) if self.near_misses.len() == MAX_NEAR_MISSES => self.omitted_near_misses += 1,
            (false, Effect::Allow) => {
                because.extend(summarize(failed, |(condition, source)| describe_failure(condition, source, request)));
                // The sentences quote the request, so the statement's size does not cover them.
                self.steps.take(because.iter().map(|sentence| SCAN_STEPS * sentence.len() as u64).sum());
                self.near_misses.push(NearMiss { layer, statement: cause, position, because });
            }
            (false, Effect::Deny) => {}
        }
    }
}

/// Describes a condition that does not hold.
fn describe_failure(condition: &CompiledCondition, source: &Condition, request: &Request<'_>) -> String {
    let what = match request.context.find(&condition.key) {
        KeyLookup::Absent => "the request does not have the key".to_owned(),
        KeyLookup::Ambiguous => {
            "the key is ambiguous in the request (for example, it appears twice with different capitalization)"
                .to_owned()
        }
        KeyLookup::Values(values) => format!("the request has {}", format_values(values.iter().map(AsRef::as_ref))),
    };
    let wanted = format_values(source.values.iter().map(String::as_str));
    format!("{} requires {} to be {wanted}, but {what}", source.operator, source.key)
}

/// The maximum number of values quoted in a message.
const SHOWN_VALUES: usize = 5;

pub(crate) fn format_values<'v>(values: impl ExactSizeIterator<Item = &'v str>) -> String {
    let more = values.len().saturating_sub(SHOWN_VALUES);
    let shown: Vec<String> =
        values.take(SHOWN_VALUES).map(|value| format!("{:?}", shorten(value, MAX_QUOTED_BYTES))).collect();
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
    explained: &ExplainedRequest<'_>,
    request: &Request<'_>,
    layers: &Layers<'a>,
    mut verdicts: Verdicts<'a>,
    matched: &[Matched<'a>],
) -> Vec<String> {
    if conclude(request, layers, &verdicts).is_allowed() {
        return Vec::new();
    }
    let denials = matched.iter().filter(|matched| matched.effect == Effect::Deny);
    let mut needed = summarize(denials, without_denial);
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
        needed.push(explained.with_allow(decision.layer));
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
