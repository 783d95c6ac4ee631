//! Tests of cluster administration.

mod accounts;
mod barrier_terms;
mod certificates;
mod join_tokens;
mod lost_revocations;
mod operators;
mod recover_secret;
mod settings;
