//! The `conclave` binary: the root of the command line, its help, and the dispatch to `cli` and `cli-admin`.

mod completions;
mod dispatch;
mod manual_file;
mod parser;
#[cfg(test)]
mod workspace_tests;

use std::process::ExitCode;

use allocator::Allocator;

/// Allocations dominate the cost of a put.
#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

fn main() -> ExitCode {
    // Any command may handle secrets: an operator key, an unseal share or a secret value.
    // `run` protects itself, because the program that it starts would inherit the changed resource limits.
    if !cli::commands::run::is_run_command() {
        server::hardening::process(env!("CARGO_PKG_NAME"));
    }
    dispatch::run()
}
