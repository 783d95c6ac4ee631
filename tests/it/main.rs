//! Integration tests of cluster guarantees, with real processes, sockets and clients. Each module covers one area.
//!
//! They are marked as ignored, and the attribute lists what `cargo xtask test` must provide. See `tests/README.md`.
//! Each test starts its own cluster, which takes seconds, so a test makes several assertions.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod audit;
mod aws;
mod clients;
mod consistency;
mod deploy;
mod docs;
mod encryption;
mod faults;
mod limits;
mod operations;
mod rotation;
mod security;
mod support;
