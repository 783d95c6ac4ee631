//! Tests rotators against real databases, and against endpoints that misbehave as real ones do.
//!
//! The database tests need the database binaries. They are marked as ignored, and `cargo xtask test --all` runs them.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod alternating;
mod application;
mod endpoints;
mod fixture;
mod generator;
mod injection;
mod least_privilege;
mod mistakes;
mod mock_store;
mod mongodb;
mod mysql;
mod paused_leader;
mod pooler;
mod postgres;
mod redis;
mod rotations;
mod subprocess;
mod test_query;
mod transport_security;
