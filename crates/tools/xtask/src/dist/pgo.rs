//! Profile-guided optimization: records which code a node runs under load, so that the compiler can optimize for it.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use super::{archive, binary};
use crate::step::Step;
use crate::{bench, provision};

/// The profile's name in the output directory.
pub(super) const FILE_NAME: &str = "conclave.profdata";

/// The benchmark's mix of gRPC and HTTPS traffic. The compiler optimizes code that never ran for size, so the mix also
/// has a start and a backup. A node saves its counts only if it exits normally, which rules out `failover`.
const TRAINING: &str = "--without-etcd --without-vault --secrets 20k --rounds 2 --seconds 1.5 --restarts 1 \
    --measure restart,first-reads,gets,lookups,https-gets,backups,puts,https-puts,https-signs,checkpoints";

/// Builds an instrumented binary in `dir`, runs the benchmark with it, and returns the path of the profile.
pub(super) fn train(dir: &Path) -> Result<PathBuf> {
    let merger = provision::llvm_tool("llvm-profdata")?;
    let counts = dir.join("counts");
    let binary = binary::build(dir, &[format!("-Cprofile-generate={}", counts.display())])?;
    if counts.exists() {
        fs::remove_dir_all(&counts)?;
    }
    let mut options = vec![OsString::from("--conclave"), binary.into()];
    options.extend(TRAINING.split(' ').map(OsString::from));
    bench::run(&options)?;

    ensure!(counts.is_dir(), "the instrumented binary saved no counts in {}", counts.display());
    let profile = dir.join(FILE_NAME);
    Step::new("profile", merger).args(["merge", "--output"]).args([&profile, &counts]).run()?;
    Ok(profile)
}

/// Builds the binary in `dir`, optimized for `profile`, and returns its path.
pub(super) fn build(dir: &Path, profile: &Path) -> Result<PathBuf> {
    // Cargo recompiles every crate if the flags change, so they name the file by its contents.
    let copy = dir.join(format!("{}.profdata", archive::sha256(profile)?));
    if !copy.exists() {
        fs::create_dir_all(dir)?;
        fs::copy(profile, &copy)?;
    }
    binary::build(dir, &[format!("-Cprofile-use={}", copy.display())])
}
