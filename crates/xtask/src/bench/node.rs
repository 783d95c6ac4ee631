//! `cargo xtask bench` subcommands that measure a node's resource usage.
//!
//! * `budget`: the effect of the most expensive requests on other clients, and the memory that unauthenticated clients
//!   can consume.
//! * `growth`: the CPU time of each operation before and after a tenfold increase in data.
//! * `stored`: the space used by stored data.
//! * `watch` and `backup`: the cost of watches and backups.

use std::ffi::OsString;
use std::fs;

use anyhow::Result;

use crate::step::{Step, target};

/// The leading argument that selects a benchmark. It is also the name of the benchmark's binary.
pub(super) const BUDGET: &str = "budget";
pub(super) const GROWTH: &str = "growth";
pub(super) const STORED: &str = "stored";
pub(super) const WATCH: &str = "watch";
pub(super) const BACKUP: &str = "backup";
/// Selects a debug build, which compiles faster but runs about ten times slower.
const DEBUG: &str = "--debug";

/// Builds the server and the benchmark `name`, and runs the benchmark.
pub(super) fn run(name: &str, options: &[OsString]) -> Result<()> {
    let target = target()?;
    let is_debug = options.iter().any(|option| option == DEBUG);
    let (profile, built) = if is_debug { ("dev", target.join("debug")) } else { ("release", target.join("release")) };
    for (package, binary) in [("bench", name), ("conclave", "conclave")] {
        let build = ["build", "--profile", profile, "--locked", "--package", package, "--bin", binary];
        Step::cargo("build").args(build).run()?;
    }
    let files = target.join("bench");
    fs::create_dir_all(&files)?;
    let measure = Step::new("bench", built.join(name)).args(options.iter().filter(|option| *option != DEBUG));
    measure.env("CONCLAVE_BIN", built.join("conclave")).env("TMPDIR", files).run()
}
