//! STS: issues temporary credentials to users, roles and web identities.
//!
//! Session tokens are verified in [`crate::pipeline::authenticate::session`].

pub(crate) mod cluster_info;
mod credentials;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub(crate) mod messages;
pub(crate) mod mfa;
pub(crate) mod operations;
mod targets;
pub(crate) mod validate;
pub(crate) mod web_identity;
