//! The content of a policy, once it has been read.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::compiled::{Compiled, CompiledStatement};
use crate::condition::Condition;
use crate::parser::{self, Malformed};
use crate::pattern::{ActionPattern, ResourcePattern};
use crate::principal::PrincipalPattern;

/// The kind of thing that a policy is attached to. It decides which elements the policy must and must not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// An identity, a boundary or a session: no `Principal`, a `Resource`.
    Identity,
    /// A secret or a key: a `Principal` and a `Resource`.
    Resource,
    /// A role: a `Principal`, no `Resource`.
    Trust,
}

/// The version of the language. Variables are literal text in the older one, which is meant where none is named.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Version {
    /// `2008-10-17`.
    #[default]
    V2008,
    /// `2012-10-17`.
    V2012,
}

/// A policy document, read and ready to be held against requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    pub(crate) version: Version,
    pub(crate) id: Option<String>,
    pub(crate) statements: Vec<Statement>,
    pub(crate) compiled: Compiled,
}

impl Policy {
    /// The longest list of statements.
    pub const STATEMENTS: usize = 1_000;
    /// The most texts that a document has: principals, actions, resources, operators, condition keys and their values.
    pub const TEXTS: usize = 10_000;
    /// Levels of objects and lists within each other. The grammar needs six.
    pub const DEPTH: usize = 8;

    /// Reads a document. The caller bounds the text's length, which differs from one kind of policy to the next.
    ///
    /// # Errors
    /// What is wrong with the document, and where.
    pub fn parse(text: &str, kind: Kind) -> Result<Self, Malformed> {
        parser::parse(text, kind)
    }

    /// The version of the language.
    pub const fn version(&self) -> Version {
        self.version
    }

    /// `Id`.
    pub fn id(&self) -> Option<&str> {
        self.id.as_deref()
    }

    /// The statements in their order; at least one.
    pub fn statements(&self) -> &[Statement] {
        &self.statements
    }

    /// The ARNs of users, roles and sessions that the policy names as principals, each once, in the order of the text.
    /// A session's ARN stands for an id too: that of its role.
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

    /// The condition keys that the policy asks for, in conditions and as variables: each once, in the order of the
    /// text.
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

    /// Returns whether the policy asks for facts of a secret that may change beside its value: its tags, or the
    /// function that rotates it.
    pub fn asks_of_secrets(&self) -> bool {
        self.asks_for(&[
            "aws:ResourceTag/",
            "secretsmanager:ResourceTag/",
            "secretsmanager:resource/AllowRotationLambdaArn",
        ])
    }

    /// Returns whether the policy asks for the labels of keys: their tags and their aliases.
    pub fn asks_of_keys(&self) -> bool {
        self.asks_for(&["aws:ResourceTag/", "kms:ResourceAliases"])
    }

    /// Returns whether a condition key begins with one of these texts.
    fn asks_for(&self, beginnings: &[&str]) -> bool {
        let begins = |key: &str, with: &&str| {
            key.as_bytes().get(..with.len()).is_some_and(|start| start.eq_ignore_ascii_case(with.as_bytes()))
        };
        let mut keys = self.compiled.statements().iter().flat_map(CompiledStatement::context_keys);
        keys.any(|key| beginnings.iter().any(|with| begins(key, with)))
    }

    /// Gives each of these ARNs the id that it stands for, so that no namesake is meant later. An ARN without an id
    /// concerns no caller that has one.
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

/// One statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    /// `Sid`, unique in its document.
    pub sid: Option<String>,
    /// The effect on requests that match.
    pub effect: Effect,
    /// The principals that the statement concerns; only in policies of resources and roles.
    pub principals: Option<Principals>,
    /// The actions that the statement concerns.
    pub actions: Actions,
    /// The resources that the statement concerns; in all policies but those of roles.
    pub resources: Option<Resources>,
    /// All must hold. In the order of the text.
    pub conditions: Vec<Condition>,
    /// The place of the statement in the text.
    pub span: Span,
}

/// A part of a text, from its first character to behind its last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Span {
    /// The first character.
    pub start: Position,
    /// Behind the last character.
    pub end: Position,
}

/// A place in a text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Position {
    /// From 1.
    pub line: usize,
    /// From 1, in characters.
    pub column: usize,
}

/// `Effect`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Effect {
    /// `Allow`.
    Allow,
    /// `Deny`.
    Deny,
}

/// `Principal` or `NotPrincipal`; never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Principals {
    /// Any of these.
    Are(Vec<PrincipalPattern>),
    /// All principals except these.
    AreNot(Vec<PrincipalPattern>),
}

/// `Action` or `NotAction`; never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Actions {
    /// Any of these.
    Are(Vec<ActionPattern>),
    /// Everything but these.
    AreNot(Vec<ActionPattern>),
}

/// `Resource` or `NotResource`; never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resources {
    /// Any of these.
    Are(Vec<ResourcePattern>),
    /// Everything but these.
    AreNot(Vec<ResourcePattern>),
}
