//! Tests both ports over real sockets and TLS: which clients are accepted, and that every wait has a timeout.
#![allow(clippy::unwrap_used)] // Panicking is how a test fails.

mod delays;
mod identity;
mod lifecycle;
mod limits;
mod overflow;
mod peer_exchange;
mod proxies;
mod support;
