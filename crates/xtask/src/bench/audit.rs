//! Audit benchmarks. `cargo xtask bench audit` measures lookups in a long audit trail and the size of an audit record.
//! `audit-cost` compares the standard load against a build that writes no audit records.

use std::ffi::OsString;
use std::fs;

use anyhow::Result;

use super::AGAINST;
use crate::prove::unsafe_binary;
use crate::step::{Step, target};

/// The leading argument that selects this benchmark.
pub(super) const NAME: &str = "audit";
pub(super) const COST: &str = "audit-cost";
const PROGRAM: &str = "audit_lookup";
const WITHOUT_AUDIT: &str = "service/unsafe-without-audit";

/// Builds a server without auditing and returns the load generator's options, with that binary added as the baseline.
pub(super) fn against(options: &[OsString]) -> Result<Vec<OsString>> {
    let without = unsafe_binary(WITHOUT_AUDIT, "release")?;
    Ok(options.iter().cloned().chain([AGAINST.into(), without.into()]).collect())
}

/// Builds the benchmark in release mode and runs it.
pub(super) fn run(options: &[OsString]) -> Result<()> {
    let target = target()?;
    Step::cargo("build").args(["build", "--release", "--locked", "--package", "bench", "--bin", PROGRAM]).run()?;
    let files = target.join("bench");
    fs::create_dir_all(&files)?;
    Step::new("bench audit", target.join("release").join(PROGRAM)).args(options).env("TMPDIR", files).run()
}
