//! `cargo xtask ci`: runs all checks and all test tiers.

use anyhow::{Result, ensure};

use crate::check::{CheckArgs, check_sources};
use crate::step::{Step, exists, print_status};
use crate::test::{Plan, Scope, TestArgs};

/// Runs the stages from the cheapest to the most expensive, and stops after the first one that fails: the source
/// checks, the build with clippy and rustdoc, the in-process tests, and the remaining tests.
pub(crate) fn run(args: &CheckArgs) -> Result<()> {
    let before = git_status()?;
    let scope = Scope { all: true, ..Scope::default() };
    let tests = Plan::new(TestArgs { scope, skip_missing: args.skip_missing, is_ci: true, ..TestArgs::default() })?;
    check_sources(args)?;
    tests.run()?;

    let after = git_status()?;
    ensure!(before == after, "clean tree: the run modified the working tree\nbefore:\n{before}\nafter:\n{after}");
    print_status("left out `prove`, slow tools and the fuzz targets: run `cargo xtask release-check`")?;
    print_status("ci: all passed")
}

/// Returns the output of `git status --porcelain`, which is empty in a clean clone. Returns an empty string if git is
/// not installed.
fn git_status() -> Result<String> {
    if !exists("git", "--version") {
        return Ok(String::new());
    }
    Ok(Step::new("clean tree", "git").args(["status", "--porcelain"]).capture()?.1)
}
