//! A strict parser and an evaluator for IAM policies.
//!
//! A document is parsed once into types that are valid by construction. Unknown elements, duplicate elements and values
//! that are invalid for their operator are rejected with their position. The caller must retain the original text,
//! because AWS returns a policy exactly as it was stored. Parsing also compiles the policy, so evaluation does not
//! allocate and spends a few nanoseconds per statement.
//!
//! Analyses take a step budget and have bounded output: see [`TooComplex`].
//!
//! The grammar follows "Grammar of the IAM JSON policy language" in the IAM user guide.
//!
//! The crate is pure: it has no clock and does no I/O. It does not know which policies a principal has (see `state`) or
//! who the caller is (see `service`).
#![warn(clippy::float_arithmetic, clippy::iter_over_hash_type)]
#![cfg_attr(not(test), warn(clippy::indexing_slicing))]

mod access_analysis;
mod action;
mod allowed_resources;
mod analysis_limits;
mod arn;
mod compiled;
mod condition;
mod context;
mod decision;
mod distinctions;
mod document;
mod evaluate;
mod explain;
mod grantees;
mod layers;
mod lint;
mod parser;
mod pattern;
mod principal;
mod public_access;
mod replica;
mod resource_prefixes;
mod retarget;
mod scope;
mod shared_issuers;
mod simulate;
mod subject;
mod template;
mod topic;
mod unknowns;
mod value;
mod web_identity;

pub use access_analysis::{Access, access};
pub use action::{Action, Tier};
pub use allowed_resources::allowed_resources;
pub use analysis_limits::{ANALYSIS_STEPS, TooComplex};
pub use condition::{Condition, Family, Operator, Order, Quantifier};
pub use context::Context;
pub use decision::{Cause, Decision, Layer, Outcome};
pub use distinctions::{Distinction, Glob};
pub use document::{Actions, Effect, Kind, Policy, Position, Principals, Resources, Span, Statement, Version};
pub use evaluate::{BudgetedDecision, evaluate, evaluate_with_budget};
pub use explain::{Explanation, Matched, NearMiss, explain};
pub use grantees::Grantees;
pub use layers::{Layers, Named, ResourceLayer, Rule};
pub use lint::{Lint, Severity, has_resource, lint};
pub use parser::{Malformed, replace_principals};
pub use pattern::{ActionPattern, ResourcePattern};
pub use principal::PrincipalPattern;
pub use resource_prefixes::{ResourcePrefix, resource_prefixes};
pub use retarget::{Move, Untransferable, retarget};
pub use scope::Scope;
pub use shared_issuers::is_shared_issuer;
pub use simulate::{
    ContextEntry, EntryKind, EvaluationResult, MatchedStatement, Simulation, SimulationError, Source, simulate,
    simulate_pairs,
};
pub use subject::{Subject, SubjectKind};
pub use topic::AlarmMessage;
pub use types::Steps;
pub use unknowns::Keys;
pub use web_identity::{is_reserved_issuer, is_wide_subject};
