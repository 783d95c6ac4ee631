//! The steps that run before a node starts serving: validation, `--check`, cluster bootstrap, and diagnosis of startup
//! failures.
//!
//! [`crate::node`] runs them in order.

pub(crate) mod ballast;
pub(crate) mod bootstrap;
pub(crate) mod check;
pub(crate) mod diagnosis;
mod preflight;
pub(crate) mod validation;
