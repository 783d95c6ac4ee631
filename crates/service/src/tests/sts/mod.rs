//! Tests of the STS operations.

mod ancestors;
pub(crate) mod sessions;
mod web_identity;
