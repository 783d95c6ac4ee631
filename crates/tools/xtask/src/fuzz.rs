//! Builds the fuzz targets in `tests/fuzz` and runs each one briefly.

use std::path::Path;
use std::{env, fs};

use anyhow::{Result, ensure};

use crate::provision::{build_cargo_tool, on_path};
use crate::step::{Step, print_status, root, target};

const CARGO_FUZZ: &str = "0.13.2";
/// libFuzzer's limits, in seconds, for a whole target and for one input.
const LIMITS: [&str; 2] = ["-max_total_time=10", "-timeout=10"];

pub(crate) fn check_prerequisites() -> Result<()> {
    let has_compiler = env::var_os("CXX").is_some() || on_path("c++").is_some();
    ensure!(has_compiler, "fuzz: libFuzzer requires a C++ compiler (on Debian: apt-get install g++)");
    Ok(())
}

/// Runs every target, and fails at the end if any of them did.
pub(crate) fn run() -> Result<()> {
    let sources = root().join("tests/fuzz");
    let output = target()?.join("fuzz");
    let program = build_cargo_tool(&target()?, "cargo-fuzz", CARGO_FUZZ)?;
    // Fuzz the dependency versions that the product uses. Git ignores the copy.
    fs::copy(root().join("Cargo.lock"), sources.join("Cargo.lock"))?;
    let cargo_fuzz = |command| Step::new("fuzz", &program).args([command, "--fuzz-dir"]).args([&sources]);
    // Sanitizers require a nightly compiler, and optimizing would take far longer than these runs.
    let with_build = |command| {
        let step = cargo_fuzz(command).args(["--dev", "--sanitizer=none"]).args([Path::new("--target-dir"), &output]);
        step.without_debug_info()
    };
    with_build("build").run()?;

    let mut failed = Vec::new();
    for name in cargo_fuzz("list").output()?.lines() {
        // libFuzzer adds its inputs to the first corpus directory, which must not be the committed one.
        let generated = output.join("corpus").join(name);
        let committed = sources.join("corpus").join(name);
        fs::create_dir_all(&generated)?;
        let corpus = [generated, committed].into_iter().filter(|directory| directory.is_dir());
        if let Err(error) = with_build("run").args([name]).args(corpus).args(["--"]).args(LIMITS).run_quietly() {
            print_status(error)?;
            failed.push(name.to_owned());
        }
    }
    ensure!(failed.is_empty(), "{} failed; the inputs are in tests/fuzz/artifacts", failed.join(", "));
    Ok(())
}
