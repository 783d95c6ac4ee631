//! The parsed representation of a policy document.

use std::collections::BTreeSet;

use serde::Serialize;
use types::{Steps, Timestamp};

use crate::action::Action;
use crate::analysis_limits::TooComplex;
use crate::compiled::{Compiled, CompiledStatement};
use crate::condition::Condition;
use crate::parser::{self, Malformed};
use crate::pattern::{ActionPattern, ResourcePattern};
use crate::principal::PrincipalPattern;

/// What a policy is attached to. This determines which elements are required and which are forbidden.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// An identity, boundary or session policy. Requires `Resource` and forbids `Principal`.
    Identity,
    /// The policy of a secret or key. Requires `Principal` and `Resource`.
    Resource,
    /// A role's trust policy. Requires `Principal` and forbids `Resource`.
    Trust,
}

/// The policy language version. The older one is the default, and treats variables as literal text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Version {
    /// `2008-10-17`.
    #[default]
    V2008,
    /// `2012-10-17`.
    V2012,
}

/// A parsed and compiled policy document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    pub(crate) version: Version,
    pub(crate) id: Option<String>,
    pub(crate) statements: Vec<Statement>,
    pub(crate) compiled: Compiled,
}

impl Policy {
    /// The maximum number of statements.
    pub const MAX_STATEMENTS: usize = 1_000;
    /// The maximum number of strings in a document, including principals, actions, resources, operators, condition keys
    /// and values.
    pub const MAX_STRINGS: usize = 10_000;
    /// The maximum nesting depth of objects and lists. The grammar needs six levels.
    pub const MAX_DEPTH: usize = 8;

    /// Parses a document. The caller must limit the length of `text`, because the limit depends on the kind of policy.
    ///
    /// # Errors
    /// Returns a description of the problem and its position.
    pub fn parse(text: &str, kind: Kind) -> Result<Self, Malformed> {
        parser::parse(text, kind)
    }

    pub const fn version(&self) -> Version {
        self.version
    }

    pub fn id(&self) -> Option<&str> {
        self.id.as_deref()
    }

    /// Returns the statements in document order. There is at least one.
    pub fn statements(&self) -> &[Statement] {
        &self.statements
    }

    /// Returns the distinct user, role and session ARNs that the policy names as principals, in document order. A
    /// session ARN resolves to the ID of its role.
    pub fn principals_to_resolve(&self) -> Vec<&str> {
        let principals = self.compiled.statements().iter().filter_map(|statement| statement.principals.as_ref());
        let mut arns = Vec::new();
        let mut seen = BTreeSet::new();
        for arn in principals.flat_map(|principals| principals.arns()) {
            if seen.insert(arn) {
                arns.push(arn);
            }
        }
        arns
    }

    /// Returns the distinct condition keys that the policy references in conditions and variables, in document order.
    pub fn context_keys(&self) -> Vec<&str> {
        let mut keys = Vec::new();
        let mut seen = BTreeSet::new();
        for key in self.compiled.statements().iter().flat_map(CompiledStatement::context_keys) {
            if seen.insert(key.to_ascii_lowercase()) {
                keys.push(key);
            }
        }
        keys
    }

    /// Returns whether an Allow statement covers one of these actions, whatever its resources and conditions.
    ///
    /// # Errors
    /// [`TooComplex`] if `steps` is exhausted.
    pub fn has_allow_for_any(&self, steps: &Steps, actions: &[Action]) -> Result<bool, TooComplex> {
        for statement in self.compiled.statements().iter().filter(|statement| statement.effect == Effect::Allow) {
            if statement.actions.find(steps, actions.iter().map(|action| action.name()))?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether the policy depends on a secret's mutable attributes: its tags or its rotation function.
    pub fn uses_secret_attributes(&self) -> bool {
        self.uses_key_with_prefix(&[
            "aws:ResourceTag/",
            "secretsmanager:ResourceTag/",
            "secretsmanager:resource/AllowRotationLambdaArn",
        ])
    }

    /// Returns whether the policy depends on a key's tags or aliases.
    pub fn uses_key_attributes(&self) -> bool {
        self.uses_key_with_prefix(&["aws:ResourceTag/", "kms:ResourceAliases"])
    }

    /// Returns the times at which a decision can change although the policy stays the same.
    pub fn time_limits(&self) -> impl Iterator<Item = Timestamp> {
        let conditions = self.statements.iter().flat_map(|statement| &statement.conditions);
        // Depending on the operator, the result changes at the start or the end of the second.
        let seconds = conditions.flat_map(Condition::request_times).flat_map(|second| [second, second + 1]);
        seconds.map(|second| Timestamp::from_millis(second * 1_000))
    }

    /// Returns whether any referenced condition key starts with one of these prefixes.
    fn uses_key_with_prefix(&self, prefixes: &[&str]) -> bool {
        let begins = |key: &str, with: &&str| {
            key.as_bytes().get(..with.len()).is_some_and(|start| start.eq_ignore_ascii_case(with.as_bytes()))
        };
        let mut keys = self.compiled.statements().iter().flat_map(CompiledStatement::context_keys);
        keys.any(|key| prefixes.iter().any(|with| begins(key, with)))
    }

    /// Binds each principal ARN to its unique ID, so that it never matches a principal recreated under the same name.
    /// An unresolved ARN matches no caller that has an ID.
    #[must_use]
    pub fn resolve<I: AsRef<str>>(mut self, id_of: impl Fn(&str) -> Option<I>) -> Self {
        let id_of = |arn: &str| id_of(arn).map(|id| id.as_ref().into());
        for statement in self.compiled.statements_mut() {
            if let Some(principals) = &mut statement.principals {
                principals.resolve(&id_of);
            }
        }
        self
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    /// Unique within the document.
    pub sid: Option<String>,
    pub effect: Effect,
    /// Present only in resource and trust policies.
    pub principals: Option<Principals>,
    pub actions: Actions,
    /// Present in all policies except trust policies.
    pub resources: Option<Resources>,
    /// All conditions must hold. In document order.
    pub conditions: Vec<Condition>,
    /// The statement's location in the document.
    pub span: Span,
}

impl Statement {
    /// Returns the time from which a condition keeps the statement from applying.
    pub fn expiration(&self) -> Option<Timestamp> {
        let second = self.conditions.iter().filter_map(Condition::deadline).min()?;
        Some(Timestamp::from_millis(second * 1_000))
    }
}

impl Statement {
    /// Returns a size that is proportional to the cost of reading the statement once: one unit for each string, and one
    /// for every 16 bytes.
    pub(crate) fn size(&self) -> usize {
        use PrincipalPattern::{Account, Anyone, Arn, Federated, Service, UniqueId};
        let (Actions::Are(actions) | Actions::AreNot(actions)) = &self.actions;
        let actions = actions.iter().map(|action| action.name.len() + action.service.as_ref().map_or(0, String::len));
        let resources = self.resources.iter().flat_map(|(Resources::Are(all) | Resources::AreNot(all))| all);
        let principals = self.principals.iter().flat_map(|(Principals::Are(all) | Principals::AreNot(all))| all);
        let principals = principals.map(|principal| match principal {
            Anyone | Account(_) => 0,
            Arn(text) | UniqueId(text) | Service(text) | Federated(text) => text.len(),
        });
        let conditions = self.conditions.iter().flat_map(|condition| condition.values.iter().chain([&condition.key]));
        let texts = resources.map(|resource| &resource.text).chain(conditions).map(String::len);
        actions.chain(principals).chain(texts).map(|bytes| 1 + bytes / 16).sum()
    }
}

/// A half-open range in a document.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Span {
    pub start: Position,
    /// The position just past the last character.
    pub end: Position,
}

/// A position in a document.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Position {
    /// One-based.
    pub line: usize,
    /// One-based, counted in characters.
    pub column: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Effect {
    Allow,
    Deny,
}

/// A `Principal` or `NotPrincipal` element. Never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Principals {
    /// `Principal`.
    Are(Vec<PrincipalPattern>),
    /// `NotPrincipal`.
    AreNot(Vec<PrincipalPattern>),
}

/// An `Action` or `NotAction` element. Never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Actions {
    /// `Action`.
    Are(Vec<ActionPattern>),
    /// `NotAction`.
    AreNot(Vec<ActionPattern>),
}

/// A `Resource` or `NotResource` element. Never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resources {
    /// `Resource`.
    Are(Vec<ResourcePattern>),
    /// `NotResource`.
    AreNot(Vec<ResourcePattern>),
}
