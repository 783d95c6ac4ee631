//! `cargo xtask bench network`: measures a cluster on a degraded network.

use std::ffi::OsString;

use anyhow::Result;

use crate::provision;
use crate::step::{Step, target};

/// The leading argument that selects this benchmark.
pub(super) const NAME: &str = "network";

/// Provisions the network tools, builds the server and the benchmark in release mode, and runs the benchmark.
pub(super) fn run(options: &[OsString]) -> Result<()> {
    provision::network_tools()?;
    let release = target()?.join("release");
    for (package, binary) in [("bench", NAME), ("conclave", "conclave")] {
        let build = ["build", "--release", "--locked", "--package", package, "--bin", binary];
        Step::cargo("build").args(build).run()?;
    }
    Step::new("bench network", release.join(NAME)).args(options).env("CONCLAVE_BIN", release.join("conclave")).run()
}
