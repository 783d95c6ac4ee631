//! `cargo xtask bench crypto` and `policies`. The first measures the key-committing encryption by itself, and then
//! reads under a customer's key against reads under the default one. The second measures reads by a user with policies
//! against reads by root, who has none.

use std::ffi::OsString;
use std::fs;

use anyhow::Result;

use super::HELP;
use crate::step::{Step, target};

/// The first of [`super::BenchArgs`] that selects one of these benchmarks.
pub(super) const CRYPTO: &str = "crypto";
pub(super) const POLICIES: &str = "policies";
const EXAMPLE: &str = "committed_rate";
const READS: &str = "reads";

/// Builds the measuring programs and the server in release, and measures. The options are those of the reads.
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
