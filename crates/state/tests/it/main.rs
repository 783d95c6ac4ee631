//! The promises of `state`, tested through its public interface only.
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
mod support;
