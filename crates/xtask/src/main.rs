//! Development and CI tasks: `cargo xtask test`, `ci`, `bench`, `prove`, `previous`, `dist` and `check-dist`.
//!
//! All output goes under `target/`; the source tree is never modified. Each step is printed before it runs. The first
//! failure stops the run and is reported with the name of its step.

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
    /// Install the test dependencies and run the tests
    Test(test::TestArgs),
    /// Run the tests and all CI checks
    Ci,
    /// Benchmark a local cluster and compare it with etcd
    Bench(bench::BenchArgs),
    /// Check that `conclave chaos run` detects deliberately broken guarantees
    Prove(prove::ProveArgs),
    /// Build the last release, or another revision, for the upgrade test
    Previous(previous_release::PreviousArgs),
    /// Build the release binary, the packages, the container image and the air-gap bundle in `target/dist`
    Dist(dist::DistArgs),
    /// Check the artifacts that `dist` has built
    CheckDist(dist::check::CheckArgs),
}

fn main() -> ExitCode {
    let result = match Cli::parse().task {
        Task::Test(args) => test::build(args, test::Compiler::Rustc).and_then(|tests| tests.run()),
        Task::Ci => ci::run(),
        Task::Bench(args) => bench::run(&args),
        Task::Prove(args) => prove::run(&args),
        Task::Previous(args) => previous_release::run(&args),
        Task::Dist(args) => dist::run(&args),
        Task::CheckDist(args) => dist::check::run(&args),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // A closed stderr must not change the exit status.
            let _closed = writeln!(std::io::stderr().lock(), "xtask: FAILED: {error:#}");
            ExitCode::FAILURE
        }
    }
}
