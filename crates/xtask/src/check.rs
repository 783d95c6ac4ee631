//! `cargo xtask check`: runs the formatter, the linters and the in-process tests, and stops at the first failure.

use std::path::Path;

use anyhow::Result;
use clap::Args;

use crate::provision::cargo_tool;
use crate::script_lints;
use crate::step::{Step, print_status, root, target};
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
    denied_dependencies(&target)
}

fn unused_dependencies(target: &Path) -> Result<()> {
    let machete = cargo_tool(target, "cargo-machete", CARGO_MACHETE)?;
    Step::new("unused dependencies", machete).args(["--skip-target-dir"]).args([root()]).run_quietly()
}

fn denied_dependencies(target: &Path) -> Result<()> {
    let deny = cargo_tool(target, "cargo-deny", CARGO_DENY)?;
    let check = |checks: &[&str]| {
        Step::new("dependencies", &deny)
            .args(["--workspace", "--locked", "check", "--config", ".cargo/deny.toml"])
            .args(checks)
            .run_quietly()
    };
    check(&["bans", "licenses", "sources"])?;
    // The advisory database needs network access, so use it only if it has already been fetched.
    let home = std::env::var_os("CARGO_HOME").map_or_else(|| Path::new("").to_owned(), Into::into);
    let databases = [home.join("advisory-db"), home.join("advisory-dbs")];
    if databases.iter().any(|database| database.is_dir()) {
        return check(&["--disable-fetch", "advisories"]);
    }
    print_status("dependencies: SKIPPED advisories: the advisory database is missing (run `cargo deny fetch db`)")
}
