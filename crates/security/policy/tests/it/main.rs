//! Integration tests of the `policy` crate's public API.
#![allow(clippy::unwrap_used, reason = "tests may unwrap")]

mod analysis_limits;
mod differential;
mod fuzz_target;
mod generators;
mod layers;
mod malicious_input;
mod mutation_fuzz;
mod normalisation;
mod reference;
mod vectors;
