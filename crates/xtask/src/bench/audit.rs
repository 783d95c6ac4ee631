//! Audit benchmarks. `cargo xtask bench audit` measures lookups in a long audit trail and the size of an audit record.
//! `audit-cost` compares the standard load against a build that writes no audit records.

use std::ffi::OsString;
use std::fs;
use std::path::PathBuf;

use anyhow::{Result, ensure};

use super::AGAINST;
use crate::step::{Step, target};

/// The leading argument that selects this benchmark.
pub(super) const NAME: &str = "audit";
pub(super) const COST: &str = "audit-cost";
const PROGRAM: &str = "audit_lookup";
const WITHOUT_AUDIT: &str = "service/unsafe-without-audit";

/// Builds a server without auditing and returns the load generator's options, with that binary added as the baseline.
pub(super) fn against(options: &[OsString]) -> Result<Vec<OsString>> {
    let without = build_without_audit()?;
    Ok(options.iter().cloned().chain([AGAINST.into(), without.into()]).collect())
}

/// Builds the binary at a separate path, so that nothing mistakes it for a release.
fn build_without_audit() -> Result<PathBuf> {
    let directory = target()?.join("baseline");
    fs::create_dir_all(&directory)?;
    let binary = directory.join("unsafe-without-audit");
    Step::cargo("baseline build")
        .args(["rustc", "--package", "conclave", "--bin", "conclave", "--locked", "--release"])
        .args(["--features", WITHOUT_AUDIT, "--"])
        .args([format!("--emit=link={}", binary.display())])
        .run()?;
    ensure!(binary.is_file(), "baseline build: the build did not produce {}", binary.display());
    Ok(binary)
}

/// Builds the benchmark in release mode and runs it.
pub(super) fn run(options: &[OsString]) -> Result<()> {
    let target = target()?;
    Step::cargo("build").args(["build", "--release", "--locked", "--package", "bench", "--bin", PROGRAM]).run()?;
    let files = target.join("bench");
    fs::create_dir_all(&files)?;
    Step::new("bench audit", target.join("release").join(PROGRAM)).args(options).env("TMPDIR", files).run()
}
