//! `cargo xtask ci`: runs the tests and all checks.

use std::path::Path;

use anyhow::{Result, bail, ensure};

use crate::provision::cargo_tool;
use crate::script_lints;
use crate::step::{Step, exists, in_parallel, print_status, root, target};
use crate::test::{self, Compiler, TestArgs};

/// Tool versions that are available on conda-forge. From version 0.20, cargo-deny requires `--config` before `check`.
const CARGO_DENY: &str = "0.19.0";
const CARGO_MACHETE: &str = "0.9.1";

/// Runs CI. Clippy and rustdoc run as part of the build; the other checks use CPU time that the tests leave idle.
pub(crate) fn run() -> Result<()> {
    let target = target()?;
    let before = git_status()?;

    let tests = test::build(TestArgs::default(), Compiler::Linters)?;
    let (tested, gated) = in_parallel(|| tests.run(), || run_checks(&target));
    match (tested, gated) {
        (Err(tested), Err(gated)) => bail!("{tested:#}\nand {gated:#}"),
        (tested, gated) => tested.and(gated)?,
    }

    let after = git_status()?;
    ensure!(before == after, "clean tree: the run modified the working tree\nbefore:\n{before}\nafter:\n{after}");
    print_status("ci: all passed")
}

/// Runs the format, script and dependency checks at idle priority.
fn run_checks(target: &Path) -> Result<()> {
    Step::cargo("format").args(["fmt", "--all", "--check"]).run_in_background()?;
    script_lints::lint(target)?;
    unused_dependencies(target)?;
    denied_dependencies(target)
}

fn unused_dependencies(target: &Path) -> Result<()> {
    let machete = cargo_tool(target, "cargo-machete", CARGO_MACHETE)?;
    Step::new("unused dependencies", machete).args(["--skip-target-dir"]).args([root()]).run_in_background()
}

fn denied_dependencies(target: &Path) -> Result<()> {
    let deny = cargo_tool(target, "cargo-deny", CARGO_DENY)?;
    let check = |checks: &[&str]| {
        Step::new("dependencies", &deny)
            .args(["--workspace", "--locked", "check", "--config", ".cargo/deny.toml"])
            .args(checks)
            .run_in_background()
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

/// Returns the output of `git status --porcelain`, which is empty in a clean clone. Returns an empty string if git is
/// not installed.
fn git_status() -> Result<String> {
    if !exists("git", "--version") {
        return Ok(String::new());
    }
    Ok(Step::new("clean tree", "git").args(["status", "--porcelain"]).capture()?.1)
}
