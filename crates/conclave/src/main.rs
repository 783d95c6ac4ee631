//! The `conclave` binary: the root of the command line, its help, and the dispatch to `cli` and `cli-admin`.
//!
//! Without the `server` feature it is the client, which has only the commands of `cli` and also builds for Windows.

mod completions;
mod dispatch;
#[cfg(feature = "server")]
mod manual_file;
mod parser;
#[cfg(test)]
mod workspace_tests;

use std::process::ExitCode;

/// Allocations dominate the cost of a put.
#[cfg(feature = "server")]
#[global_allocator]
static ALLOCATOR: allocator::Allocator = allocator::Allocator;

fn main() -> ExitCode {
    // Any command may handle secrets: an operator key, an unseal share or a secret value.
    // `run` protects itself, because the program that it starts would inherit the changed resource limits.
    if !cli::commands::run::is_run_command() {
        #[cfg(feature = "server")]
        server::hardening::process(env!("CARGO_PKG_NAME"));
        #[cfg(not(feature = "server"))]
        platform::harden_client(types::limits::OPEN_FILES as u64);
    }
    platform::run_main(dispatch::run)
}
