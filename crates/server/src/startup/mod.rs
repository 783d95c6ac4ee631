//! The steps before a node serves: validation, `--check`, cluster bootstrap, and the diagnosis of a failed start.
//!
//! [`crate::node`] runs them in order.

pub(crate) mod ballast;
pub(crate) mod bootstrap;
pub(crate) mod check;
pub(crate) mod diagnosis;
mod preflight;
pub(crate) mod validation;
