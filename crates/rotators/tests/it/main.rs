//! Rotators against what they are for: real databases, and endpoints that behave as badly as real ones.
//!
//! The tests with a database need its programs and show as ignored without the feature that `cargo xtask test` sets.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod alternating;
mod application;
mod endpoints;
mod fixture;
mod injection;
mod mock_store;
mod mongodb;
mod mysql;
mod paused_leader;
mod pooler;
mod postgres;
mod rotations;
mod subprocess;
mod test_query;
mod transport_security;
