//! Tests of cluster administration.

mod barrier_terms;
mod certificates;
mod join_tokens;
mod recover_secret;
mod settings;
