//! `cargo xtask ci`: the tests and every gate.

use std::path::Path;

use anyhow::{Result, bail, ensure};

use crate::provision::cargo_tool;
use crate::script_lints;
use crate::step::{Step, both, exists, root, say, target};
use crate::test::{self, Compiler, TestArgs};

/// Versions that conda-forge has. From 0.20 on, cargo-deny wants `--config` before `check`.
const CARGO_DENY: &str = "0.19.0";
const CARGO_MACHETE: &str = "0.9.1";

/// Runs all of it. The build runs clippy and rustdoc. The other gates run while the tests leave processors idle.
pub(crate) fn run() -> Result<()> {
    let target = target()?;
    let before = changes()?;

    let tests = test::build(TestArgs::default(), Compiler::Linters)?;
    let (tested, gated) = both(|| tests.run(), || gates(&target));
    match (tested, gated) {
        (Err(tested), Err(gated)) => bail!("{tested:#}\nand {gated:#}"),
        (tested, gated) => tested.and(gated)?,
    }

    let after = changes()?;
    ensure!(before == after, "clean tree: something was written to it\nbefore:\n{before}\nafter:\n{after}");
    say("ci: all passed")
}

/// Runs the gates in the background.
fn gates(target: &Path) -> Result<()> {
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
    // The database of advisories comes from outside; where it was fetched before, it is used.
    let home = std::env::var_os("CARGO_HOME").map_or_else(|| Path::new("").to_owned(), Into::into);
    let databases = [home.join("advisory-db"), home.join("advisory-dbs")];
    if databases.iter().any(|database| database.is_dir()) {
        return check(&["--disable-fetch", "advisories"]);
    }
    say("dependencies: SKIPPED advisories: their database is not on this machine (`cargo deny fetch db`)")
}

/// The changes that git sees; empty in a clean clone, and where there is no git.
fn changes() -> Result<String> {
    if !exists("git", "--version") {
        return Ok(String::new());
    }
    Ok(Step::new("clean tree", "git").args(["status", "--porcelain"]).capture()?.1)
}
