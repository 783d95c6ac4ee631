//! Tests of the STS operations.

mod sessions;
mod web_identity;
