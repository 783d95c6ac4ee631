//! Read benchmarks. `cargo xtask bench crypto` measures key-committing encryption in isolation, then compares reads
//! with a customer managed key to reads with the default key. `policies` compares reads by a user with policies to
//! reads by root, which has none.

use std::ffi::OsString;
use std::fs;

use anyhow::Result;

use super::HELP;
use crate::step::{Step, target};

/// The leading argument that selects a benchmark.
pub(super) const CRYPTO: &str = "crypto";
pub(super) const POLICIES: &str = "policies";
const EXAMPLE: &str = "committed_rate";
const READS: &str = "reads";

/// Builds the benchmarks and the server in release mode and runs the benchmarks. `options` go to the read benchmark.
pub(super) fn run(mode: &str, options: &[OsString]) -> Result<()> {
    let build =
        |arguments: &[&str]| Step::cargo("build").args(["build", "--release", "--locked"]).args(arguments).run();
    let target = target()?;
    let release = target.join("release");
    build(&["--package", "bench", "--bin", READS])?;
    let files = target.join("bench");
    fs::create_dir_all(&files)?;
    let of = if mode == CRYPTO { "keys" } else { "policies" };
    let reads = Step::new("bench reads", release.join(READS)).args(["--of", of]).args(options);
    let reads = reads.env("CONCLAVE_BIN", release.join("conclave")).env("TMPDIR", files);
    if options.iter().any(|option| HELP.iter().any(|help| option == help)) {
        return reads.run();
    }
    build(&["--package", "conclave", "--bin", "conclave"])?;
    if mode == CRYPTO {
        build(&["--package", "key-service", "--example", EXAMPLE])?;
        Step::new("bench crypto", release.join("examples").join(EXAMPLE)).run()?;
    }
    reads.run()
}
