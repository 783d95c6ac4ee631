//! The commands for developers and CI beside cargo itself: `cargo xtask test`, `ci`, `bench`, `prove`, `previous`, `dist`.
//!
//! Everything that is made lies under `target/`; nothing is written to the tree. Each step is printed before it
//! runs, and the first that fails ends the run by its name.

mod bench;
mod ci;
mod dist;
mod markdown;
mod previous_release;
mod prove;
mod provision;
mod script_lints;
mod step;
mod test;

#[cfg(test)]
mod dependencies;
#[cfg(test)]
mod docs;
#[cfg(test)]
mod layout;

use std::io::Write;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

#[derive(Debug, Parser)]
#[command(name = "cargo xtask")]
struct Cli {
    #[command(subcommand)]
    task: Task,
}

#[derive(Debug, Subcommand)]
enum Task {
    /// Provides what the tests need and runs all of them.
    Test(test::TestArgs),
    /// Runs the tests and every gate.
    Ci,
    /// Measures a cluster on this machine, and etcd in the same runs.
    Bench(bench::BenchArgs),
    /// Shows that tests fail when what they promise is broken on purpose.
    Prove(prove::ProveArgs),
    /// Builds the last release, or another revision, for the test that upgrades it.
    Previous(previous_release::PreviousArgs),
    /// Builds the program for other machines, and its package for Debian, in `target/dist`.
    Dist(dist::DistArgs),
}

fn main() -> ExitCode {
    let result = match Cli::parse().task {
        Task::Test(args) => test::build(args, test::Compiler::Rustc).and_then(|tests| tests.run()),
        Task::Ci => ci::run(),
        Task::Bench(args) => bench::run(&args),
        Task::Prove(args) => prove::run(&args),
        Task::Previous(args) => previous_release::run(&args),
        Task::Dist(args) => dist::run(&args),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // A closed stderr must not hide the status.
            let _closed = writeln!(std::io::stderr().lock(), "xtask: FAILED: {error:#}");
            ExitCode::FAILURE
        }
    }
}
