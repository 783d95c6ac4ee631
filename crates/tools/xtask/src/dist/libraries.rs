//! What applications need for the gRPC API: the client libraries, and the `.proto` files for other languages.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::release::{DATE_VARIABLE, Release};
use super::staging::Staging;
use crate::go;
use crate::provision::sources;
use crate::source_tree::source_files;
use crate::step::{Step, root, target};

/// The directories in the bundle.
pub(super) const PYTHON: &str = "clients/python";
pub(super) const GO: &str = "clients/go";
pub(super) const PROTO: &str = "proto";
/// The peer protocol and the on-disk formats, which are not for clients.
const PRIVATE_PACKAGES: [&str; 2] = ["proto/conclave/raft", "proto/conclave/storage"];

/// Adds the wheel, the Go module and the `.proto` files to the output directory.
pub(super) fn build(release: &Release) -> Result<()> {
    let tree = Staging::new(release)?;
    Step::new("wheel", sources::PYTHON.install(&target()?)?)
        .args(["-m", "pip", "wheel", "--quiet", "--disable-pip-version-check", "--no-cache-dir"])
        .args(["--no-deps", "--no-index", "--no-build-isolation", "--wheel-dir"])
        .args([tree.root().join(PYTHON), root().join("proto/clients/python")])
        .env(DATE_VARIABLE, &release.version.epoch)
        .run()?;
    for file in source_files()? {
        if let Ok(relative) = file.strip_prefix(go::LIBRARY) {
            tree.copy(&file, Path::new(GO).join(relative))?;
        }
    }
    install_protos(&tree, "")?;
    for directory in ["clients", PROTO] {
        fs::rename(tree.root().join(directory), release.out.join(directory))
            .with_context(|| format!("cannot create {directory} in {}", release.out.display()))?;
    }
    Ok(())
}

/// Stages the public `.proto` files in the directory `proto` under `parent`.
pub(super) fn install_protos(tree: &Staging, parent: &str) -> Result<()> {
    public_protos()?.iter().try_for_each(|file| tree.copy(file, Path::new(parent).join(file)))
}

/// Returns the paths of the public `.proto` files, which are the same in the repository and in the bundle.
pub(super) fn public_protos() -> Result<Vec<PathBuf>> {
    let mut files = source_files()?;
    files.retain(|file| file.starts_with("proto/conclave") && file.extension() == Some("proto".as_ref()));
    files.retain(|file| !PRIVATE_PACKAGES.iter().any(|package| file.starts_with(package)));
    Ok(files)
}
