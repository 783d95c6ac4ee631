//! `cargo xtask bench failover`: measures how long a cluster takes to replace a lost leader.

use std::ffi::OsString;
use std::fs;

use anyhow::Result;

use crate::step::{Step, target};

/// The leading argument that selects this benchmark.
pub(super) const NAME: &str = "failover";

/// Builds the server and the benchmark in release mode and runs the benchmark.
pub(super) fn run(options: &[OsString]) -> Result<()> {
    let target = target()?;
    let release = target.join("release");
    for (package, binary) in [("bench", NAME), ("conclave", "conclave")] {
        let build = ["build", "--release", "--locked", "--package", package, "--bin", binary];
        Step::cargo("build").args(build).run()?;
    }
    let files = target.join("bench");
    fs::create_dir_all(&files)?;
    let measure = Step::new("bench failover", release.join(NAME)).args(options);
    measure.env("CONCLAVE_BIN", release.join("conclave")).env("TMPDIR", files).run()
}
