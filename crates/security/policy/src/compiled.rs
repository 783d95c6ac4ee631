//! The compiled form of a policy, against which requests are evaluated.
//!
//! A policy is compiled when it is parsed, so evaluation only compares and does not allocate: actions are lowercased,
//! ARNs are split and condition values are parsed. Each statement has a [`Hint`] that rules out most requests without
//! reading the statement. A decision over 200 statements takes about 2 µs.

mod action;
mod budget;
mod condition;
mod prefilter;
mod principal;
mod resource;

pub(crate) use action::{ActionSet, RequestAction};
pub(crate) use budget::{Cost, DecisionBudget};
pub(crate) use condition::CompiledCondition;
pub(crate) use prefilter::{Hint, RequestSummary};
pub(crate) use principal::{CompiledPrincipals, MatchStrength};
pub(crate) use resource::{RequestResource, ResourceSet};

use std::iter;

use crate::analysis_limits::SCAN_STEPS;
use crate::context::Context;
use crate::document::{Effect, Statement, Version};
use crate::subject::Subject;
use crate::template::Template;

/// A policy's compiled statements, in document order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Compiled {
    statements: Box<[CompiledStatement]>,
    /// One per statement.
    hints: Box<[Hint]>,
    /// Whether any statement references a condition key.
    uses_context: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CompiledStatement {
    pub(crate) effect: Effect,
    pub(crate) principals: Option<CompiledPrincipals>,
    pub(crate) actions: ActionSet,
    /// `None` in a trust policy, whose resource is implicitly the role.
    pub(crate) resources: Option<ResourceSet>,
    pub(crate) conditions: Box<[CompiledCondition]>,
    /// See [`Statement::size`].
    pub(crate) size: usize,
}

/// A request, prepared once for evaluation against all statements.
#[derive(Debug)]
pub(crate) struct Request<'a> {
    pub(crate) subject: &'a Subject<'a>,
    pub(crate) action: RequestAction,
    pub(crate) resource: RequestResource<'a>,
    pub(crate) context: &'a Context<'a>,
    pub(crate) has_boundary: bool,
    pub(crate) effort: DecisionBudget,
}

impl Compiled {
    /// Compiles statements.
    ///
    /// # Errors
    /// Returns the statement's index and a message if a variable or value is invalid.
    pub(crate) fn new(statements: &[Statement], version: Version) -> Result<Self, (usize, String)> {
        let compile = |(number, statement)| CompiledStatement::new(statement, version).map_err(|what| (number, what));
        let statements = statements.iter().enumerate().map(compile).collect::<Result<Box<[_]>, _>>()?;
        let uses_context = statements.iter().any(|statement| statement.context_keys().next().is_some());
        let hints = statements.iter().map(Hint::of).collect();
        Ok(Self { statements, hints, uses_context })
    }

    /// Returns the statements that may apply to a request, with their indexes.
    pub(crate) fn candidates(
        &self,
        request: &RequestSummary,
        effort: &DecisionBudget,
    ) -> impl Iterator<Item = (usize, &CompiledStatement)> {
        effort.record_scan(self.hints.len() as u64);
        let hinted = self.hints.iter().enumerate().filter(|(_, hint)| hint.may_match(request));
        let candidates = hinted.filter_map(|(number, _)| Some((number, self.statements.get(number)?)));
        candidates.inspect(|(_, statement)| effort.record_scan(SCAN_STEPS * statement.size as u64))
    }

    pub(crate) const fn uses_context(&self) -> bool {
        self.uses_context
    }

    pub(crate) fn statements(&self) -> &[CompiledStatement] {
        &self.statements
    }

    pub(crate) fn statements_mut(&mut self) -> &mut [CompiledStatement] {
        &mut self.statements
    }
}

impl Request<'_> {
    /// Returns the summary of the request that hints are checked against.
    pub(crate) fn summary(&self) -> RequestSummary {
        RequestSummary::of(self)
    }
}

impl CompiledStatement {
    fn new(statement: &Statement, version: Version) -> Result<Self, String> {
        let condition = |condition| CompiledCondition::new(condition, version);
        Ok(Self {
            effect: statement.effect,
            principals: statement.principals.as_ref().map(CompiledPrincipals::new),
            actions: ActionSet::new(&statement.actions),
            resources: statement.resources.as_ref().map(|set| ResourceSet::new(set, version)).transpose()?,
            conditions: statement.conditions.iter().map(condition).collect::<Result<_, _>>()?,
            size: statement.size(),
        })
    }

    /// Returns the result to use when a match is indeterminate. It fails closed: an Allow does not apply, and a Deny
    /// does.
    pub(crate) fn indeterminate_result(&self) -> bool {
        self.effect == Effect::Deny
    }

    /// Returns how specifically the statement names the caller, or `None` if it does not apply to the caller. A
    /// statement without principals, which is valid only in identity policies, denies everyone and allows no one.
    pub(crate) fn principal_match(&self, request: &Request<'_>) -> Option<MatchStrength> {
        match &self.principals {
            Some(principals) => principals.strength(request.subject, self.effect, request.has_boundary),
            None => (self.effect == Effect::Deny).then_some(MatchStrength::Anyone),
        }
    }

    /// Returns whether the statement applies in an identity policy. Identity policies have no principals, so a
    /// statement with principals is ignored unless it is a Deny.
    pub(crate) fn applies_in_identity_policy(&self) -> bool {
        self.principals.is_none() || self.effect == Effect::Deny
    }

    /// Returns whether the statement's actions, resources and conditions match the request. Principals are not checked.
    pub(crate) fn matches_request(&self, request: &Request<'_>) -> bool {
        self.matches_action(request) && self.matches_resource(request) && self.conditions_hold(request)
    }

    pub(crate) fn matches_action(&self, request: &Request<'_>) -> bool {
        let steps = self.actions.steps(&request.action);
        // Most statements have no patterns that consume the budget.
        if steps > 0 && !request.effort.try_charge(steps) {
            return self.indeterminate_result();
        }
        self.actions.has(&request.action)
    }

    /// Returns the condition keys that the statement references, possibly with duplicates.
    pub(crate) fn context_keys(&self) -> impl Iterator<Item = &str> {
        let resources = self.resources.iter().flat_map(ResourceSet::patterns);
        let conditions = self.conditions.iter().flat_map(|condition| {
            let values = condition.templates().flat_map(Template::variables);
            iter::once(condition.key.text()).chain(values.map(|variable| variable.key.text()))
        });
        let variables = resources.flat_map(|pattern| pattern.template().variables());
        variables.map(|variable| variable.key.text()).chain(conditions)
    }

    pub(crate) fn matches_resource(&self, request: &Request<'_>) -> bool {
        let resources = self.resources.as_ref();
        resources.is_none_or(|set| set.has(request, self.indeterminate_result()))
    }

    fn conditions_hold(&self, request: &Request<'_>) -> bool {
        self.conditions.iter().all(|condition| condition.holds(request, self.indeterminate_result()))
    }
}
