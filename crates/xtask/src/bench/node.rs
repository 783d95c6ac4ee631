//! `cargo xtask bench budget`, `growth`, `stored`, `watch` and `backup`: the work of a node. The first measures the
//! effect of the most expensive requests on other clients, and the memory that strangers can make a node hold. The
//! second compares the processor time of each operation with some data and with ten times as much. The third measures
//! the room that stored data takes, and the last ones the cost of watches and of backups.

use std::ffi::OsString;
use std::fs;

use anyhow::Result;

use crate::step::{Step, target};

/// The first of [`super::BenchArgs`] that selects one of these measurements: the name of its program, too.
pub(super) const BUDGET: &str = "budget";
pub(super) const GROWTH: &str = "growth";
pub(super) const STORED: &str = "stored";
pub(super) const WATCH: &str = "watch";
pub(super) const BACKUP: &str = "backup";
/// Measures a debug build, which is there sooner and some ten times slower.
const DEBUG: &str = "--debug";

/// Builds the servers and the measuring program, and measures.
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
