//! `cargo xtask prove`: checks that the tests for the most important guarantees can actually fail.
//!
//! Each guarantee is broken deliberately by a Cargo feature, in a separate build, and its test must detect the
//! violation. These features are never on by default and stay out of release builds.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};

use crate::step::{Step, print_status, target};

/// The feature that skips the read barrier, which breaks linearizable reads.
const WITHOUT_BARRIER: &str = "unsafe-without-read-barrier";
/// The feature that acknowledges writes before they are synced.
const BEFORE_SYNC: &str = "unsafe-acknowledge-before-sync";

/// The name of the linearizability test in the `tests` package.
const LINEARIZABILITY_TEST: &str = "secrets_are_linearizable_under_faults";
/// The output that distinguishes a linearizability violation from other test failures.
const VIOLATION: &str = "NOT LINEARIZABLE";
/// The test runs two seeds per unit of scale, and stops at the first violation.
const SCALE: u16 = 5;

#[derive(Debug, Args)]
pub(crate) struct ProveArgs {
    /// Check to run (default: all)
    #[arg(value_enum)]
    what: Option<Proof>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Proof {
    /// Expect a linearizability violation without the read barrier
    Barrier,
    /// Expect a linearizability violation when writes are acknowledged before they are synced
    Sync,
}

/// Runs the selected checks.
pub(crate) fn run(args: &ProveArgs) -> Result<()> {
    let chosen = |proof| args.what.is_none_or(|what| what == proof);
    if chosen(Proof::Barrier) {
        linearizability(&format!("consensus/{WITHOUT_BARRIER}"), None)?;
    }
    if chosen(Proof::Sync) {
        // Kill all nodes. If only one node loses entries that it acknowledged to the leader, it just falls behind
        // permanently, which is not a linearizability violation.
        linearizability(&format!("storage/{BEFORE_SYNC}"), Some("kill-all"))?;
    }
    Ok(())
}

/// Runs the linearizability test against a binary built with `feature`. The test must fail, and the failure must be a
/// linearizability violation.
fn linearizability(feature: &str, fault: Option<&str>) -> Result<()> {
    let binary = unsafe_binary(feature, "dev")?;
    let test = Step::cargo("linearizability").args(["test", "--package", "tests", "--locked"]);
    let test = test.args(["--features", "tests/clusters", "--test", "it"]);
    test.clone().args(["--no-run"]).run()?;
    let test = match fault {
        Some(fault) => test.env("CONCLAVE_TEST_FAULT", fault),
        None => test,
    };
    let (passed, printed) = test
        .args(["--", LINEARIZABILITY_TEST, "--nocapture"])
        .env("CONCLAVE_BIN", binary)
        .env("CONCLAVE_TEST_SEED", "1")
        .env(crate::test::SCALE, SCALE.to_string())
        .capture()?;
    ensure!(printed.contains(LINEARIZABILITY_TEST), "linearizability: test not found\n{printed}");
    ensure!(!passed, "linearizability: all seeds pass with {feature}\n{printed}");
    let (_, found) = printed.split_once(VIOLATION).with_context(|| {
        format!("linearizability: a run with {feature} failed, but not with a violation\n{printed}")
    })?;
    let shown = found.split("\nreplay").next().unwrap_or(found);
    print_status(format_args!("linearizability: violation detected with {feature}: {VIOLATION}{shown}"))
}

/// Builds the binary with `feature` at a separate path, so that a concurrent test run does not pick it up.
pub(crate) fn unsafe_binary(feature: &str, profile: &str) -> Result<PathBuf> {
    let directory = target()?.join("prove");
    std::fs::create_dir_all(&directory)?;
    let binary = directory.join(Path::new(feature).file_name().unwrap_or_default());
    Step::cargo("unsafe build")
        .args(["rustc", "--package", "conclave", "--bin", "conclave", "--locked", "--profile", profile])
        .args(["--features", feature, "--"])
        .args([format!("--emit=link={}", binary.display())])
        .run()?;
    ensure!(binary.is_file(), "unsafe build: the build did not produce {}", binary.display());
    Ok(binary)
}
