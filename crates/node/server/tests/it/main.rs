//! Sends every route of every listener its worst case, and checks which thread serves it.
//!
//! The node runs inside the test's process, so that its allocations and threads can be observed. Each test therefore
//! needs its own process. Routes come from the tables and descriptors that the listeners dispatch on. These tests fill
//! each request up to the listener's limits.
//! The largest input that each operation *accepts* is found in `service/src/tests/pipeline/budgets/`.
#![allow(clippy::unwrap_used, reason = "tests may unwrap")]

mod agent_port;
mod client_port;
mod console_port;
mod messages;
mod node;
mod observer;
mod peer_port;
mod threads;
mod transport;
