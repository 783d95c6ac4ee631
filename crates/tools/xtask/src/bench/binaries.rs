//! Builds the server and the `bench` binary, unless prebuilt ones were given.

use std::path::PathBuf;

use anyhow::{Result, ensure};

use super::options::Options;
use crate::step::{Step, target};

/// Returns the path of the `bench` binary.
pub(super) fn bench(options: &Options) -> Result<PathBuf> {
    match &options.prebuilt {
        Some(directory) => existing(directory.join("bench")),
        None => build(options, &["--package", "bench", "--bin", "bench"], "bench"),
    }
}

/// Returns the path of the server.
pub(super) fn server(options: &Options) -> Result<PathBuf> {
    match &options.conclave {
        Some(binary) => existing(binary.clone()),
        None => build(options, &["--bin", "conclave"], "conclave"),
    }
}

/// Builds the target that `selection` names, and returns its `path` within the profile's directory.
fn build(options: &Options, selection: &[&str], path: &str) -> Result<PathBuf> {
    // Selecting the server's package keeps the features of its dependencies, so that they are compiled only once.
    Step::cargo("build")
        .args(["build", "--locked", "--package", "conclave", "--profile", &options.profile])
        .args(selection)
        .run()?;
    existing(target()?.join(options.profile_dir()).join(path))
}

fn existing(binary: PathBuf) -> Result<PathBuf> {
    ensure!(binary.is_file(), "cannot find {}", binary.display());
    Ok(binary)
}
