//! Integration tests of the client against local TLS servers.
#![allow(clippy::unwrap_used, reason = "tests may unwrap")]

mod cache;
mod certificates;
mod failover;
mod operations;
mod pki;
mod readme;
mod released_api;
mod replication;
mod resource_policies;
mod rotation;
mod server;
mod watch;
