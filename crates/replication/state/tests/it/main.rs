//! Integration tests for `state`. They use only its public API.
#![allow(clippy::unwrap_used, reason = "tests may unwrap")]

mod access_changes;
mod cluster;
mod iam;
mod kms;
mod proposal_results;
mod random_commands;
mod records;
mod restore;
mod rotation;
mod secrets;
mod sentences;
mod support;
