//! `cargo xtask ci`: runs the checks and the tests, and reports where the time went.

mod changes;
mod junit;
mod report;

use std::env;
use std::path::PathBuf;

use anyhow::{Result, ensure};

use crate::check::{CheckArgs, check_sources};
use crate::step::{Step, exists, print_status, target};
use crate::test::{Plan, Purpose, Scope, TestArgs};
pub(crate) use report::Report;

/// The environment variable that names a directory for the JUnit reports and the last commit that passed.
const RECORDS: &str = "CONCLAVE_CI_RECORDS";

/// Runs the stages from the cheapest to the most expensive, and stops after the first one that fails.
pub(crate) fn run(args: &CheckArgs) -> Result<()> {
    let before = git_status()?;
    let records = env::var_os(RECORDS).map_or(target()?.join("ci"), PathBuf::from);
    let scope = Scope { all: true, ..Scope::default() };
    let purpose = Purpose::Ci { changed_files: changes::changed_files(&records)? };
    let tests = Plan::new(TestArgs { scope, skip_missing: args.skip_missing, purpose, ..TestArgs::default() })?;

    let mut report = Report::new(records.join("junit"))?;
    let result = report.stage("lints", || check_sources(args)).and_then(|()| tests.run_in_stages(&mut report));
    print_status(&report)?;
    result?;

    let after = git_status()?;
    ensure!(before == after, "clean tree: the run modified the working tree\nbefore:\n{before}\nafter:\n{after}");
    if after.is_empty() && !args.skip_missing {
        changes::record_pass(&records)?;
    }
    tests.print_omissions()?;
    print_status("left out `prove` and the fuzz targets: run `cargo xtask release-check`")?;
    print_status("ci: passed")
}

/// Returns the output of `git status --porcelain`, which is empty in a clean clone. Returns an empty string if git is
/// not installed.
fn git_status() -> Result<String> {
    if !exists("git", "--version") {
        return Ok(String::new());
    }
    Ok(Step::new("clean tree", "git").args(["status", "--porcelain"]).capture()?.1)
}
