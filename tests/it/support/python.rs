//! The Python client programs, and the library and gRPC code that they import.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use tempfile::TempDir;
use testkit::provision::source_root;
use testkit::{Cluster, Program, Provision};

/// Returns the path of a script in `clients/python`.
pub(crate) fn script(name: &str) -> String {
    source_root().join("tests/clients/python").join(name).display().to_string()
}

/// Builds the client library's wheel and installs it. Returns the directory to use as `PYTHONPATH`.
pub(crate) fn install_library(provision: &Provision) -> Result<TempDir> {
    let wheels = tempfile::tempdir()?;
    let site = tempfile::tempdir()?;
    let pip = Program::new(provision.python()?, wheels.path()).args(["-B", "-m", "pip", "--no-cache-dir"]);
    let offline = ["--no-index", "--no-deps", "--disable-pip-version-check"];
    let build = pip.clone().args(["wheel", "--no-build-isolation"]).args(offline).in_directory(wheels.path());
    build.args([source_root().join("proto/clients/python")]).run()?.success()?;
    let mut files = fs::read_dir(wheels.path())?.flatten().map(|entry| entry.path());
    let wheel = files.find(|path| path.extension().is_some_and(|end| end == "whl")).context("pip built no wheel")?;
    pip.args(["install"]).args(offline).args([Path::new("--target"), site.path(), &wheel]).run()?.success()?;
    Ok(site)
}

/// Generates Python code from `proto/` with plain protoc, as a user would.
pub(crate) fn generate(cluster: &Cluster) -> Result<TempDir> {
    let out = tempfile::tempdir()?;
    let proto = source_root().join("proto");
    let path = out.path().display().to_string();
    let compiler = cluster.python(&["-m", "grpc_tools.protoc"])?.in_directory(&proto);
    compiler
        .args(["-I.", &format!("--python_out={path}"), &format!("--grpc_python_out={path}")])
        .args(client_files(&proto)?)
        .run()?
        .success()?;
    Ok(out)
}

/// Returns the files in `proto/` that clients use.
fn client_files(proto: &Path) -> Result<Vec<String>> {
    let files = [
        "conclave/secrets/v1/secrets.proto",
        "conclave/keys/v1/keys.proto",
        "conclave/identity/v1/identity.proto",
        "conclave/identity/v1/mfa_devices.proto",
        "conclave/identity/v1/oidc_providers.proto",
        "conclave/identity/v1/sessions.proto",
        "conclave/cluster/v1/cluster.proto",
        "conclave/rotator/v1/rotator.proto",
        "conclave/audit/v1/audit.proto",
    ];
    for file in files {
        fs::metadata(proto.join(file))?;
    }
    Ok(files.map(str::to_owned).to_vec())
}
