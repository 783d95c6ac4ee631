//! `cargo xtask bench network`: what a cluster does on a bad network.

use std::ffi::OsString;

use anyhow::Result;

use crate::provision;
use crate::step::{Step, target};

/// The first of [`super::BenchArgs`] that selects this measurement.
pub(super) const NAME: &str = "network";

/// Provides the tools, builds the servers and the measuring program in release, and measures.
pub(super) fn run(options: &[OsString]) -> Result<()> {
    provision::network_tools()?;
    let release = target()?.join("release");
    for (package, binary) in [("bench", NAME), ("conclave", "conclave")] {
        let build = ["build", "--release", "--locked", "--package", package, "--bin", binary];
        Step::cargo("build").args(build).run()?;
    }
    Step::new("bench network", release.join(NAME)).args(options).env("CONCLAVE_BIN", release.join("conclave")).run()
}
