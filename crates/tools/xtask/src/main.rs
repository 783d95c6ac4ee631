//! Development and CI tasks. `cargo xtask --help` lists them.
//!
//! All output goes under `target/`; only `generate` modifies tracked files. Each step is printed before it runs. The
//! first failure stops the run and is reported with the name of its step.

mod bench;
mod check;
mod ci;
mod debug_build;
mod dev;
mod dist;
mod fuzz;
mod generate;
mod go;
mod markdown;
mod previous_release;
mod prove;
mod provision;
mod release_check;
mod script_lints;
mod sim;
mod source_tree;
mod step;
mod test;

#[cfg(test)]
mod dependencies;
#[cfg(test)]
mod docs;
#[cfg(test)]
mod layers;
#[cfg(test)]
mod layout;
#[cfg(test)]
mod warnings;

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
    /// Run the in-process tests and the essential cluster tests
    Test(test::TestArgs),
    /// Start a development cluster from the debug build
    Dev(dev::DevArgs),
    /// Run the formatter, the linters and the in-process tests
    Check(check::CheckArgs),
    /// Lint the Python, JavaScript and Go code, and check that the generated code is current
    Lint(check::CheckArgs),
    /// Regenerate the protocol code of the Python and Go client libraries
    Generate,
    /// Run the formatter, the linters and the tests of CI
    Ci(check::CheckArgs),
    /// Run the checks that CI leaves out, such as the upgrade test and other platforms
    ReleaseCheck(release_check::ReleaseCheckArgs),
    /// Benchmark a local cluster and compare it with etcd
    Bench(bench::BenchArgs),
    /// Check that `conclave chaos run` and the simulator detect deliberately broken guarantees
    Prove(prove::ProveArgs),
    /// Run consensus under random faults, in deterministic simulation
    Sim(sim::SimArgs),
    /// Build the last release, or another revision, for the upgrade test
    Previous(previous_release::PreviousArgs),
    /// Build the release binary, the packages, the container image and the air-gap bundle in `target/dist`
    Dist(dist::DistArgs),
    /// Check the artifacts that `dist` has built
    CheckDist(dist::check::CheckArgs),
}

fn main() -> ExitCode {
    let result = match Cli::parse().task {
        Task::Test(args) => test::Plan::new(args).and_then(|plan| plan.run()),
        Task::Dev(args) => dev::run(&args),
        Task::Check(args) => check::run(&args),
        Task::Lint(args) => step::target().and_then(|target| script_lints::lint(&target, args.skip_missing)),
        Task::Generate => generate::run(),
        Task::Ci(args) => ci::run(&args),
        Task::ReleaseCheck(args) => release_check::run(&args),
        Task::Bench(args) => bench::run(&args.options),
        Task::Sim(args) => sim::run(&args),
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
