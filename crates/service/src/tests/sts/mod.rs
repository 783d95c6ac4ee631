//! Tests of the STS operations.

mod ancestors;
mod sessions;
mod web_identity;
