//! `cargo xtask check`: runs the formatter, the linters and the in-process tests, and stops at the first failure.

use std::fmt;
use std::path::Path;

use anyhow::{Result, ensure};
use clap::Args;

use crate::provision::cargo_tool;
use crate::script_lints;
use crate::step::{Step, cargo_home, print_status, root, target};
use crate::test::{Plan, Scope, TestArgs};

/// Tool versions that are available on conda-forge. From version 0.20, cargo-deny requires `--config` before `check`.
const CARGO_DENY: &str = "0.19.0";
const CARGO_MACHETE: &str = "0.9.1";

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// Leave out the checks whose tools cannot be installed on this machine
    #[arg(long)]
    pub(crate) skip_missing: bool,
}

pub(crate) fn run(args: &CheckArgs) -> Result<()> {
    let tests = Plan::new(TestArgs { scope: Scope { unit: true, ..Scope::default() }, ..TestArgs::default() })?;
    check_sources(args)?;
    Step::cargo("clippy")
        .args(["clippy", "--workspace", "--locked", "--all-targets", "--", "--deny=warnings"])
        .run()?;
    Step::cargo("clippy for the client")
        .args(["clippy", "--package=conclave", "--no-default-features", "--locked", "--", "--deny=warnings"])
        .run()?;
    // With the examples, Cargo resolves the same features as for clippy, and reuses the checked dependencies.
    Step::cargo("rustdoc")
        .args([
            "doc",
            "--workspace",
            "--locked",
            "--lib",
            "--bins",
            "--examples",
            "--no-deps",
            "--document-private-items",
        ])
        .env("RUSTDOCFLAGS", "--deny=warnings")
        .run()?;
    tests.run()
}

/// Runs the checks that do not compile the workspace.
pub(crate) fn check_sources(args: &CheckArgs) -> Result<()> {
    let target = target()?;
    Step::cargo("format").args(["fmt", "--all", "--check"]).run_quietly()?;
    script_lints::lint(&target, args.skip_missing)?;
    unused_dependencies(&target)?;
    cargo_deny(&target, &["bans", "licenses", "sources"])?;
    match advisories() {
        Err(error) if error.is::<NoAdvisoryDatabase>() => {
            print_status(format_args!("advisories: DID NOT RUN: {error}"))
        }
        result => result,
    }
}

/// Checks the dependencies for security advisories. Never downloads the database, which would need network access.
pub(crate) fn advisories() -> Result<()> {
    ensure!(has_advisory_database(&cargo_home()?), NoAdvisoryDatabase);
    cargo_deny(&target()?, &["--disable-fetch", "advisories"])
}

#[derive(Debug)]
pub(crate) struct NoAdvisoryDatabase;

impl fmt::Display for NoAdvisoryDatabase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the advisory database is missing; run `cargo deny fetch db`")
    }
}

fn unused_dependencies(target: &Path) -> Result<()> {
    let machete = cargo_tool(target, "cargo-machete", CARGO_MACHETE)?;
    Step::new("unused dependencies", machete).args(["--skip-target-dir"]).args([root()]).run_quietly()
}

fn cargo_deny(target: &Path, checks: &[&str]) -> Result<()> {
    Step::new("dependencies", cargo_tool(target, "cargo-deny", CARGO_DENY)?)
        .args(["--workspace", "--locked", "check", "--config", ".cargo/deny.toml"])
        .args(checks)
        .run_quietly()
}

/// A failed download leaves a directory with only a lock file.
fn has_advisory_database(cargo_home: &Path) -> bool {
    let directories = ["advisory-db", "advisory-dbs"].map(|name| cargo_home.join(name).read_dir());
    directories.into_iter().flatten().any(|entries| entries.flatten().any(|entry| entry.path().is_dir()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn failed_download_is_not_an_advisory_database() {
        let home = tempfile::tempdir().unwrap();
        assert!(!has_advisory_database(home.path()));
        let databases = home.path().join("advisory-dbs");
        fs::create_dir(&databases).unwrap();
        fs::write(databases.join("db.lock"), "").unwrap();
        assert!(!has_advisory_database(home.path()));
        fs::create_dir(databases.join("rustsec")).unwrap();
        assert!(has_advisory_database(home.path()));
    }
}
