//! `cargo xtask generate`: regenerates the protocol code of the Python and Go client libraries.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};

use crate::go::{IMPORT_PATH, LIBRARY};
use crate::provision::sources;
use crate::step::{Step, root, target};

/// The directories that contain only generated code.
pub(crate) const GENERATED: [&str; 2] =
    ["proto/clients/go/secretsv1", "proto/clients/python/conclave_secrets/_generated"];
const PYTHON_GENERATOR: &str = "proto/clients/python/generate.py";
const SECRETS: &str = "conclave/secrets/v1/secrets.proto";
const GO_FILES: [&str; 2] = ["secretsv1/secrets.pb.go", "secretsv1/secrets_grpc.pb.go"];
/// Debian 12's version. Code from a later one does not build with Debian 12's libraries.
const PROTOC_GEN_GO: &str = "v1.28.1";

pub(crate) fn run() -> Result<()> {
    let target = target()?;
    python(&target)?.run()?;
    generate_go(&target, &root().join(LIBRARY))
}

/// Fails if the Python library's generated code is outdated.
pub(crate) fn check_python(target: &Path) -> Result<()> {
    python(target)?.args(["--check"]).run_quietly()
}

/// Fails if the Go library's generated code is outdated.
pub(crate) fn check_go(target: &Path) -> Result<()> {
    let fresh = tempfile::tempdir()?;
    generate_go(target, fresh.path())?;
    for file in GO_FILES {
        let is_current = fs::read(fresh.path().join(file))? == fs::read(root().join(LIBRARY).join(file))?;
        ensure!(is_current, "{LIBRARY}/{file} is outdated; run `cargo xtask generate`");
    }
    Ok(())
}

/// Returns whether this machine's code generator is the one that the Go library uses.
pub(crate) fn has_go_generator() -> bool {
    let version = Step::new("protoc-gen-go", "protoc-gen-go").args(["--version"]).probe();
    version.is_some_and(|version| version.trim().ends_with(PROTOC_GEN_GO))
}

fn python(target: &Path) -> Result<Step> {
    Ok(Step::new("generated python", sources::PYTHON.install(target)?).args([PYTHON_GENERATOR]))
}

fn generate_go(target: &Path, out: &Path) -> Result<()> {
    sources::GO.install(target)?;
    ensure!(
        has_go_generator(),
        "the Go library's code must be generated with protoc-gen-go {PROTOC_GEN_GO} (Debian 12)"
    );
    let options = format!("module={IMPORT_PATH},M{SECRETS}={IMPORT_PATH}/secretsv1");
    let plugins = ["go", "go-grpc"].into_iter();
    Step::new("generated go", "protoc")
        .args(plugins.flat_map(|name| [format!("--{name}_out={}", out.display()), format!("--{name}_opt={options}")]))
        .args(["-Iproto", SECRETS])
        .run_quietly()
}
