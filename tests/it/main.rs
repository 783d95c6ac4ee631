//! Promises of whole clusters: real processes, real sockets, real clients. One directory per subject.
//!
//! They run with `cargo xtask test`, which provides the binary and the Python environment; elsewhere they show as
//! ignored. Each test has a cluster of its own and holds several assertions, because a cluster takes seconds.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod audit;
mod aws;
mod clients;
mod consistency;
mod docs;
mod encryption;
mod faults;
mod limits;
mod operations;
mod rotation;
mod security;
mod support;
