//! The compiled form of a policy, against which requests are held.
//!
//! A policy is compiled when it is read, so a decision only compares and allocates nothing: actions are in lower case,
//! ARNs are divided into their parts, and the values of conditions are parsed. Each statement has a hint beside it that
//! tells most requests apart without a look at the statement (`compiled/hint.rs`). A decision takes some 2 us with 200
//! statements attached.

mod action;
mod budget;
mod condition;
mod prefilter;
mod principal;
mod resource;

pub(crate) use action::{ActionSet, RequestAction};
pub(crate) use budget::{Cost, Effort};
pub(crate) use condition::CompiledCondition;
pub(crate) use prefilter::{Hint, Traits};
pub(crate) use principal::{CompiledPrincipals, Strength};
pub(crate) use resource::{RequestResource, ResourceSet};

use std::iter;

use crate::context::Context;
use crate::document::{Effect, Statement, Version};
use crate::subject::Subject;
use crate::template::Template;

/// The statements of a policy, compiled, in their order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Compiled {
    statements: Box<[CompiledStatement]>,
    /// One for each statement.
    hints: Box<[Hint]>,
    /// True if any of the statements asks for a condition key.
    asks_context: bool,
}

/// One statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CompiledStatement {
    pub(crate) effect: Effect,
    pub(crate) principals: Option<CompiledPrincipals>,
    pub(crate) actions: ActionSet,
    /// `None` in the policy of a role, which is about the role.
    pub(crate) resources: Option<ResourceSet>,
    pub(crate) conditions: Box<[CompiledCondition]>,
}

/// One request, prepared once for all statements.
#[derive(Debug)]
pub(crate) struct Request<'a> {
    pub(crate) subject: &'a Subject<'a>,
    pub(crate) action: RequestAction,
    pub(crate) resource: RequestResource<'a>,
    pub(crate) context: &'a Context<'a>,
    pub(crate) has_boundary: bool,
    pub(crate) effort: Effort,
}

impl Compiled {
    /// Compiles statements.
    ///
    /// # Errors
    /// What is wrong with a variable or a value, and in which statement.
    pub(crate) fn new(statements: &[Statement], version: Version) -> Result<Self, (usize, String)> {
        let compile = |(number, statement)| CompiledStatement::new(statement, version).map_err(|what| (number, what));
        let statements = statements.iter().enumerate().map(compile).collect::<Result<Box<[_]>, _>>()?;
        let asks_context = statements.iter().any(|statement| statement.context_keys().next().is_some());
        let hints = statements.iter().map(Hint::of).collect();
        Ok(Self { statements, hints, asks_context })
    }

    /// The statements that may be about a request, with their numbers.
    pub(crate) fn candidates(&self, request: &Traits) -> impl Iterator<Item = (usize, &CompiledStatement)> {
        let hinted = self.hints.iter().enumerate().filter(|(_, hint)| hint.lets_through(request));
        hinted.filter_map(|(number, _)| Some((number, self.statements.get(number)?)))
    }

    pub(crate) const fn asks_context(&self) -> bool {
        self.asks_context
    }

    pub(crate) fn statements(&self) -> &[CompiledStatement] {
        &self.statements
    }

    pub(crate) fn statements_mut(&mut self) -> &mut [CompiledStatement] {
        &mut self.statements
    }
}

impl Request<'_> {
    /// The traits by which hints tell the request apart.
    pub(crate) fn traits(&self) -> Traits {
        Traits::of(self)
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
        })
    }

    /// The answer where something is ambiguous: an Allow does not apply, and a Deny does.
    pub(crate) fn in_doubt(&self) -> bool {
        self.effect == Effect::Deny
    }

    /// The closeness with which the statement names the caller; `None` if it does not concern the caller. A statement
    /// without principals, which only policies of subjects may have, denies to everybody and allows to nobody.
    pub(crate) fn names(&self, request: &Request<'_>) -> Option<Strength> {
        match &self.principals {
            Some(principals) => principals.strength(request.subject, self.effect, request.has_boundary),
            None => (self.effect == Effect::Deny).then_some(Strength::Anyone),
        }
    }

    /// Returns whether the statement counts in a policy of a subject. Such policies name no principals; a statement
    /// that does concerns nobody, unless it denies.
    pub(crate) fn is_of_a_subject(&self) -> bool {
        self.principals.is_none() || self.effect == Effect::Deny
    }

    /// Returns whether the statement concerns the request, whoever the caller is.
    pub(crate) fn concerns(&self, request: &Request<'_>) -> bool {
        self.has_action(request) && self.is_on(request) && self.conditions_hold(request)
    }

    fn has_action(&self, request: &Request<'_>) -> bool {
        let steps = self.actions.steps(&request.action);
        // Most statements have no patterns that cost anything.
        if steps > 0 && !request.effort.has(steps) {
            return self.in_doubt();
        }
        self.actions.has(&request.action)
    }

    /// The condition keys that it asks for, some more than once.
    pub(crate) fn context_keys(&self) -> impl Iterator<Item = &str> {
        let resources = self.resources.iter().flat_map(ResourceSet::patterns);
        let conditions = self.conditions.iter().flat_map(|condition| {
            let values = condition.templates().flat_map(Template::variables);
            iter::once(condition.key.text()).chain(values.map(|variable| variable.key.text()))
        });
        let variables = resources.flat_map(|pattern| pattern.template().variables());
        variables.map(|variable| variable.key.text()).chain(conditions)
    }

    /// Returns whether the statement concerns the resource.
    pub(crate) fn is_on(&self, request: &Request<'_>) -> bool {
        let resources = self.resources.as_ref();
        resources.is_none_or(|set| set.has(request, self.in_doubt()))
    }

    fn conditions_hold(&self, request: &Request<'_>) -> bool {
        self.conditions.iter().all(|condition| condition.holds(request, self.in_doubt()))
    }
}
