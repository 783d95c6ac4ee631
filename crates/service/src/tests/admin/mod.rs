//! Tests of cluster administration.

mod barrier_terms;
mod certificates;
mod recover_secret;
mod settings;
