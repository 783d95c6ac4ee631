//! The everyday commands, and what all commands share: connections, input, prompts, output and exit codes.
//!
//! `commands` has one module per command, with its arguments and its implementation. The commands that administer a
//! cluster or need a node's files are in `cli-admin`, and `conclave` combines both into one command line.

pub mod commands;
pub mod connection;
pub mod error;
mod exit_code;
pub mod input;
#[cfg(unix)]
pub mod interrupt;
pub mod operator_dir;
pub mod output;
pub mod period;
pub mod prompt;
pub mod repeat;
pub mod tls_failure;
pub mod values;
