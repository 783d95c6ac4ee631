//! Policy simulation: evaluates policies for principals, accounts and resources that need not exist.
//!
//! Everything is matched textually. Source: SimulateCustomPolicy and SimulatePrincipalPolicy in the IAM API reference.

use std::collections::BTreeMap;
use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use types::{AccountId, Steps};

use crate::analysis_limits::{COPY_STEPS, TooComplex, charge};
use crate::arn::Arn;
use crate::compiled::RequestAction;
use crate::context::Context;
use crate::decision::{Cause, Decision, Layer, Outcome};
use crate::document::{Effect, Policy, Span};
use crate::evaluate::{Verdicts, request};
use crate::explain::{Explanation, explain};
use crate::layers::{Layers, Named, ResourceLayer, Rule};
use crate::subject::{Subject, SubjectKind};
use crate::value::{Decimal, address, parse_timestamp};

/// An input policy of a simulation.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    /// The name used in results: `PolicyInputList.1` or the policy's own name. Must be unique.
    pub id: &'a str,
    /// The policy's source type, in AWS's terms: `IAM Policy`, `user`, `group` or `aws-managed`.
    pub kind: &'a str,
    pub policy: &'a Policy,
}

/// A simulated request and the policies that apply to it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Simulation<'a> {
    /// The subject's identity policies.
    pub policies: &'a [Source<'a>],
    /// The subject's permissions boundary.
    pub boundary: Option<Source<'a>>,
    /// The resource policy, applied to every resource.
    pub resource_policy: Option<Source<'a>>,
    /// The account that owns the resources, as an account ID or a root ARN. Defaults to the caller's account.
    pub resource_owner: Option<&'a str>,
    /// The ARN of the calling user, role or session. Required if there is a resource policy.
    pub caller: Option<&'a str>,
    /// Action names, of any service.
    pub actions: &'a [&'a str],
    /// Resource ARNs. An empty list means `*`.
    pub resources: &'a [&'a str],
    /// The request's condition keys.
    pub context: &'a [ContextEntry],
}

/// A condition key of a simulated request, with its values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContextEntry {
    pub key: String,
    pub kind: EntryKind,
    /// Exactly one value, unless `kind` is a list type.
    pub values: Vec<String>,
}

/// AWS's `ContextKeyType`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryKind {
    is_list: bool,
    family: EntryFamily,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EntryFamily {
    Text,
    Number,
    Boolean,
    Address,
    Binary,
    Date,
}

impl EntryKind {
    /// Parses an AWS type name such as `string` or `numericList`. Ignores case, because AWS's clients disagree on it.
    pub fn parse(text: &str) -> Option<Self> {
        let name = text.to_ascii_lowercase();
        let (name, is_list) = name.strip_suffix("list").map_or((name.as_str(), false), |name| (name, true));
        let family = match name {
            "string" => EntryFamily::Text,
            "numeric" => EntryFamily::Number,
            "boolean" => EntryFamily::Boolean,
            "ip" => EntryFamily::Address,
            "binary" => EntryFamily::Binary,
            "date" => EntryFamily::Date,
            _ => return None,
        };
        Some(Self { is_list, family })
    }

    fn accepts(self, value: &str) -> bool {
        match self.family {
            EntryFamily::Text => true,
            EntryFamily::Number => Decimal::parse(value).is_some(),
            EntryFamily::Boolean => value.eq_ignore_ascii_case("true") || value.eq_ignore_ascii_case("false"),
            EntryFamily::Address => address(value).is_some(),
            EntryFamily::Binary => STANDARD.decode(value).is_ok(),
            EntryFamily::Date => parse_timestamp(value).is_some(),
        }
    }
}

/// An invalid simulation. The messages quote the caller's input.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SimulationError {
    #[error("{0:?} is not a valid action name")]
    Action(String),
    #[error("{0:?} is neither * nor an ARN")]
    Resource(String),
    #[error("{0:?} is not the ARN of a user, a role or a session")]
    Caller(String),
    #[error("a caller ARN is required to simulate a resource policy")]
    NoCaller,
    #[error("{0:?} is neither an account ID nor a root ARN")]
    Owner(String),
    /// A value does not match the key's type, or a single-valued key does not have exactly one value.
    #[error("the values of {0:?} do not match its context key type")]
    Values(String),
    #[error("the context key {0:?} is specified twice")]
    DuplicateKey(String),
    #[error("the simulation exceeds the limit of {} action-resource pairs", Simulation::MAX_PAIRS)]
    TooMany,
    #[error(transparent)]
    TooComplex(#[from] TooComplex),
}

/// The result for one action on one resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EvaluationResult<'a> {
    /// The action, as passed in.
    pub action: &'a str,
    /// The resource as passed in, or `*` if there was none.
    pub resource: &'a str,
    pub decision: Decision<'a>,
    /// The deciding statements: those that deny or, if none does, those that allow. Empty for an implicit deny.
    pub matched: Vec<MatchedStatement<'a>>,
    /// Condition keys that the policies reference but the simulation does not provide.
    pub missing_context_values: Vec<String>,
    /// Whether the permissions boundary allows the request, if there is one.
    pub allowed_by_boundary: Option<bool>,
}

/// A statement that contributed to a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MatchedStatement<'a> {
    /// The policy's [`Source::id`].
    pub source_id: &'a str,
    /// The policy's [`Source::kind`].
    pub source_kind: &'a str,
    /// The statement's position in the policy document.
    pub span: Span,
}

impl Outcome {
    /// Returns the value of `EvalDecision`.
    pub const fn eval_decision(self) -> &'static str {
        match self {
            Self::Allow => "allowed",
            Self::ExplicitDeny => "explicitDeny",
            Self::ImplicitDeny => "implicitDeny",
        }
    }
}

impl Simulation<'_> {
    /// Maximum number of action-resource pairs in one simulation.
    pub const MAX_PAIRS: usize = 10_000;
}

/// Simulates every action on every resource. Results are in input order, grouped by action.
pub fn simulate<'a>(steps: &Steps, simulation: &Simulation<'a>) -> Result<Vec<EvaluationResult<'a>>, SimulationError> {
    Ok(simulate_pairs(steps, simulation, 0..Simulation::MAX_PAIRS)?.collect::<Result<_, _>>()?)
}

/// Like [`simulate`], but lazily evaluates only the action-resource pairs with the given zero-based indexes.
///
/// # Errors
/// Fails if any part of the simulation is invalid, even outside the requested range.
pub fn simulate_pairs<'s, 'a>(
    steps: &'s Steps,
    simulation: &'s Simulation<'a>,
    numbers: Range<usize>,
) -> Result<impl Iterator<Item = Result<EvaluationResult<'a>, TooComplex>> + use<'s, 'a>, SimulationError> {
    let resources = if simulation.resources.is_empty() { &["*"] } else { simulation.resources };
    if simulation.actions.len().saturating_mul(resources.len()) > Simulation::MAX_PAIRS {
        return Err(SimulationError::TooMany);
    }
    check_names(simulation.actions, resources)?;
    let subject = caller(simulation)?;
    let context = context(simulation.context, &subject)?;
    let owner = owner(simulation, &subject)?;
    let stage = PreparedSimulation {
        simulation,
        subject,
        context,
        owner,
        identity: simulation.policies.iter().map(Source::named).collect(),
        sources: simulation.policies.iter().rev().map(|source| (source.id, *source)).collect(),
    };
    let pairs =
        simulation.actions.iter().flat_map(move |action| resources.iter().map(move |resource| (action, resource)));
    Ok(pairs
        .skip(numbers.start)
        .take(numbers.len())
        .map(move |(action, resource)| stage.result(steps, action, resource)))
}

fn check_names(actions: &[&str], resources: &[&str]) -> Result<(), SimulationError> {
    if let Some(bad) = actions.iter().find(|action| RequestAction::parse(action).is_none()) {
        return Err(SimulationError::Action((*bad).to_owned()));
    }
    let is_resource = |resource: &str| resource == "*" || Arn::parse(resource).is_some();
    match resources.iter().find(|resource| !is_resource(resource)) {
        Some(bad) => Err(SimulationError::Resource((*bad).to_owned())),
        None => Ok(()),
    }
}

/// The subject of a simulation without a caller.
const ANONYMOUS: Subject<'static> = Subject { account: None, arn: "", kind: SubjectKind::User { id: None } };

fn caller<'a>(simulation: &Simulation<'a>) -> Result<Subject<'a>, SimulationError> {
    match simulation.caller {
        Some(arn) => match Subject::from_arn(arn) {
            Some(subject) if subject.kind != SubjectKind::Root => Ok(subject),
            _ => Err(SimulationError::Caller(arn.to_owned())),
        },
        None if simulation.resource_policy.is_some() => Err(SimulationError::NoCaller),
        None => Ok(ANONYMOUS),
    }
}

fn context<'a>(entries: &'a [ContextEntry], subject: &Subject<'a>) -> Result<Context<'a>, SimulationError> {
    let mut context = Context::with_capacity(entries.len() + 1);
    for entry in entries {
        let is_whole = entry.kind.is_list || entry.values.len() == 1;
        if !is_whole || !entry.values.iter().all(|value| entry.kind.accepts(value)) {
            return Err(SimulationError::Values(entry.key.clone()));
        }
        if context.has(&entry.key) {
            return Err(SimulationError::DuplicateKey(entry.key.clone()));
        }
        context.set_many(entry.key.as_str(), entry.values.iter().map(String::as_str));
    }
    if let Some(name) = subject.user_name().filter(|name| !name.is_empty() && !context.has("aws:username")) {
        context.set("aws:username", name);
    }
    Ok(context)
}

/// Returns the account that owns the resources, or `None` if ownership does not affect the result.
fn owner(simulation: &Simulation<'_>, subject: &Subject<'_>) -> Result<Option<AccountId>, SimulationError> {
    let Some(text) = simulation.resource_owner else {
        return Ok(subject.account.filter(|_| simulation.resource_policy.is_some()));
    };
    let root = Subject::from_arn(text).filter(|subject| subject.kind == SubjectKind::Root);
    match text.parse().ok().or_else(|| root?.account) {
        // Without a caller, the resources belong to the account that requested the simulation.
        Some(account) => Ok(simulation.caller.is_some().then_some(account)),
        None => Err(SimulationError::Owner(text.to_owned())),
    }
}

/// A validated simulation, with the state that all action-resource pairs share.
struct PreparedSimulation<'s, 'a> {
    simulation: &'s Simulation<'a>,
    subject: Subject<'a>,
    context: Context<'a>,
    owner: Option<AccountId>,
    identity: Vec<Named<'a>>,
    /// The first identity policy with each ID.
    sources: BTreeMap<&'a str, Source<'a>>,
}

impl<'a> PreparedSimulation<'_, 'a> {
    fn result(&self, steps: &Steps, action: &'a str, resource: &'a str) -> Result<EvaluationResult<'a>, TooComplex> {
        // For a KMS key, the key policy rule applies only if the simulation provides a key policy.
        let is_key = action.to_ascii_lowercase().starts_with("kms:") && self.simulation.resource_policy.is_some();
        let layers = Layers {
            identity: &self.identity,
            boundary: self.simulation.boundary.map(|source| source.named()),
            resource: self.owner.map(|owner| ResourceLayer {
                owner,
                rule: if is_key { Rule::KeyPolicy } else { Rule::Ordinary },
                policy: self.simulation.resource_policy.map(|source| source.named()),
            }),
            ..Layers::default()
        };
        let requested = Some(resource).filter(|resource| *resource != "*");
        let reason = explain(steps, &self.subject, action, requested, &self.context, &layers)?;
        let allowed_by_boundary = self.simulation.boundary.map(|_| {
            let request = request(&self.subject, action, requested, &self.context, &layers);
            request.is_some_and(|request| {
                let boundary = Verdicts::of(&request, &layers).boundary;
                steps.take(request.effort.consumed());
                boundary.allowed.is_some() && boundary.denied.is_none()
            })
        });
        charge(steps, reason.matched.len(), COPY_STEPS)?;
        Ok(EvaluationResult {
            action,
            resource,
            decision: self.reborrow_decision(&reason.decision),
            matched: self.deciding_statements(&reason),
            missing_context_values: reason.missing_keys,
            allowed_by_boundary,
        })
    }

    fn deciding_statements(&self, reason: &Explanation<'_>) -> Vec<MatchedStatement<'a>> {
        let wanted = match reason.decision.effect {
            Outcome::Allow => Effect::Allow,
            Outcome::ExplicitDeny => Effect::Deny,
            Outcome::ImplicitDeny => return Vec::new(),
        };
        let decides = |layer| wanted == Effect::Deny || layer != Layer::Boundary;
        let deciding = reason.matched.iter().filter(|matched| matched.effect == wanted && decides(matched.layer));
        deciding
            .filter_map(|matched| self.statement(matched.layer, matched.statement.policy, matched.statement.statement))
            .collect()
    }

    fn statement(&self, layer: Layer, id: &str, statement: usize) -> Option<MatchedStatement<'a>> {
        let source = self.source(layer, id)?;
        let span = source.policy.statements.get(statement)?.span;
        Some(MatchedStatement { source_id: source.id, source_kind: source.kind, span })
    }

    /// Rebuilds a decision so that it borrows from the simulation instead of the short-lived explanation.
    fn reborrow_decision(&self, decision: &Decision<'_>) -> Decision<'a> {
        let Decision { effect, layer, cause } = *decision;
        let cause = cause.and_then(|Cause { policy, statement, .. }| {
            let source = self.source(layer, policy)?;
            let sid = source.policy.statements.get(statement)?.sid.as_deref();
            Some(Cause { policy: source.id, statement, sid })
        });
        Decision { effect, layer, cause }
    }

    fn source(&self, layer: Layer, id: &str) -> Option<Source<'a>> {
        match layer {
            Layer::Boundary => self.simulation.boundary,
            Layer::Resource => self.simulation.resource_policy,
            _ => self.sources.get(id).copied(),
        }
    }
}

impl<'a> Source<'a> {
    const fn named(&self) -> Named<'a> {
        Named { name: self.id, policy: self.policy }
    }
}

#[cfg(test)]
mod tests;
