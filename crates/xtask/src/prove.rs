//! `cargo xtask prove`: a test that cannot fail shows nothing.
//!
//! Each promise is broken on purpose, in a build of its own with a feature that says so, and its test must see that.
//! The features are in no default and stay out of release builds.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};

use crate::step::{Step, say, target};

/// A build in which linearizable reads are not.
const WITHOUT_BARRIER: &str = "unsafe-without-read-barrier";
/// A build that acknowledges before the sync.
const BEFORE_SYNC: &str = "unsafe-acknowledge-before-sync";

/// The promise of the whole cluster, by the name of its test in `tests`.
const LINEARIZABILITY_TEST: &str = "every_secret_is_one_copy_while_nodes_die_pause_and_are_cut_off";
/// The text that the test prints when it has found a violation, and not another failure.
const VIOLATION: &str = "NOT LINEARIZABLE";
/// The test runs two seeds per unit of scale, and stops at the first violation.
const SCALE: u16 = 5;

#[derive(Debug, Args)]
pub(crate) struct ProveArgs {
    /// The proof to run; all of them if left out.
    #[arg(value_enum)]
    what: Option<Proof>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Proof {
    /// The seeded runs find a violation in a cluster without the read barrier.
    Barrier,
    /// The seeded runs find a violation in a cluster that acknowledges before the sync.
    Sync,
}

/// Runs the proofs that were asked for.
pub(crate) fn run(args: &ProveArgs) -> Result<()> {
    let chosen = |proof| args.what.is_none_or(|what| what == proof);
    if chosen(Proof::Barrier) {
        linearizability(&format!("consensus/{WITHOUT_BARRIER}"), None)?;
    }
    if chosen(Proof::Sync) {
        // A single node that has lost entries which it acknowledged to its leader stays behind for good; that is no
        // violation.
        linearizability(&format!("storage/{BEFORE_SYNC}"), Some("kill-all"))?;
    }
    Ok(())
}

/// Runs the seeded runs against a binary with `feature`: one of them must find a violation, and nothing else.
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
    ensure!(printed.contains(LINEARIZABILITY_TEST), "linearizability: there is no such test\n{printed}");
    ensure!(!passed, "linearizability: all seeds pass with {feature}\n{printed}");
    let (_, found) = printed.split_once(VIOLATION).with_context(|| {
        format!("linearizability: with {feature} a run fails, but not because of a violation\n{printed}")
    })?;
    let shown = found.split("\nreplay").next().unwrap_or(found);
    say(format_args!("linearizability: found with {feature}: {VIOLATION}{shown}"))
}

/// Builds the binary with `feature` beside the others. The usual place keeps the usual binary: a test that is started
/// meanwhile must not get this one.
pub(crate) fn unsafe_binary(feature: &str, profile: &str) -> Result<PathBuf> {
    let directory = target()?.join("prove");
    std::fs::create_dir_all(&directory)?;
    let binary = directory.join(Path::new(feature).file_name().unwrap_or_default());
    Step::cargo("unsafe build")
        .args(["rustc", "--package", "conclave", "--bin", "conclave", "--locked", "--profile", profile])
        .args(["--features", feature, "--"])
        .args([format!("--emit=link={}", binary.display())])
        .run()?;
    ensure!(binary.is_file(), "unsafe build: there is no {}", binary.display());
    Ok(binary)
}
