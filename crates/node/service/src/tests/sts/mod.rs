//! Tests of the STS operations.

pub(crate) mod ancestors;
mod key_terms;
pub(crate) mod sessions;
mod web_identity;
