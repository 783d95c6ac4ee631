//! IAM policies: a strict parser, and the decision whether a principal may do something.
//!
//! A document is read once, into types that cannot be wrong: elements that the grammar does not have, elements that
//! come twice, and values that their operator could never compare are refused with their place in the text. The text
//! itself is for the caller to keep: AWS gives a policy back as it was stored. Reading it also compiles it, so that a
//! decision allocates nothing and looks at each statement for some nanoseconds.
//!
//! The grammar is that of the IAM user guide, "Grammar of the IAM JSON policy language".
//!
//! Pure: no clock, no I/O. What is deliberately not here: the policies that each principal has (`state`), and the
//! identity of the caller (`service`).
#![warn(missing_docs, clippy::float_arithmetic, clippy::iter_over_hash_type)]
#![cfg_attr(not(test), warn(clippy::indexing_slicing))]

mod access_analysis;
mod action;
mod arn;
mod compiled;
mod condition;
mod context;
mod decision;
mod document;
mod evaluate;
mod explain;
mod layers;
mod lint;
mod parser;
mod pattern;
mod principal;
mod public_access;
mod replica;
mod scope;
mod simulate;
mod subject;
mod template;
mod topic;
mod value;
mod web_identity;

pub use access_analysis::{Access, access};
pub use action::{Action, Tier};
pub use condition::{Condition, Family, Operator, Order, Quantifier};
pub use context::Context;
pub use decision::{Cause, Decision, Layer, Outcome};
pub use document::{Actions, Effect, Kind, Policy, Position, Principals, Resources, Span, Statement, Version};
pub use evaluate::{Weighed, evaluate, weigh};
pub use explain::{Explanation, Matched, NearMiss, explain};
pub use layers::{Layers, Named, ResourceLayer, Rule};
pub use lint::{Lint, Severity, has_resource, lint};
pub use parser::{Malformed, replace_principals};
pub use pattern::{ActionPattern, ResourcePattern};
pub use principal::PrincipalPattern;
pub use scope::Scope;
pub use simulate::{
    ContextEntry, EntryKind, EvaluationResult, MatchedStatement, Simulation, SimulationError, Source, simulate,
    simulate_pairs,
};
pub use subject::{Subject, SubjectKind};
pub use topic::AlarmMessage;
pub use web_identity::{is_github_issuer, is_reserved_issuer};
