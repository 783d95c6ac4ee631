//! `cargo xtask bench audit`: lookups in a long audit trail, and the room that a record takes. `audit-cost`: the usual
//! load against a build that writes no records.

use std::ffi::OsString;
use std::fs;

use anyhow::Result;

use super::AGAINST;
use crate::prove::unsafe_binary;
use crate::step::{Step, target};

/// The first of [`super::BenchArgs`] that selects this benchmark.
pub(super) const NAME: &str = "audit";
pub(super) const COST: &str = "audit-cost";
const PROGRAM: &str = "audit_lookup";
const WITHOUT_AUDIT: &str = "service/unsafe-without-audit";

/// Builds a server without audit records, and adds it to the options of the load generator.
pub(super) fn against(options: &[OsString]) -> Result<Vec<OsString>> {
    let without = unsafe_binary(WITHOUT_AUDIT, "release")?;
    Ok(options.iter().cloned().chain([AGAINST.into(), without.into()]).collect())
}

/// Builds the measuring program in release, and measures.
pub(super) fn run(options: &[OsString]) -> Result<()> {
    let target = target()?;
    Step::cargo("build").args(["build", "--release", "--locked", "--package", "bench", "--bin", PROGRAM]).run()?;
    let files = target.join("bench");
    fs::create_dir_all(&files)?;
    Step::new("bench audit", target.join("release").join(PROGRAM)).args(options).env("TMPDIR", files).run()
}
