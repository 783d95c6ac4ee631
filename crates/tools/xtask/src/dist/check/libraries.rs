//! Uses the bundle's client libraries and `.proto` files, without the repository and without a package registry.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};

use crate::dist::{archive, bundle, libraries};
use crate::go;
use crate::provision::sources;
use crate::step::{Step, target};

pub(super) fn check(dir: &Path) -> Result<()> {
    let target = target()?;
    let scratch = tempfile::tempdir()?;
    let name = bundle::name();
    let scratch = scratch.path();
    Step::new("bundle", "tar")
        .args(["-xf".into(), dir.join(format!("{name}.tar"))])
        .args(["--strip-components=1".to_owned(), format!("{name}/clients"), format!("{name}/{}", libraries::PROTO)])
        .in_directory(scratch)
        .run()?;
    let python = Step::new("python", sources::PYTHON.install(&target)?).in_directory(scratch);
    check_protos(&python, scratch)?;
    check_wheel(&python, scratch)?;
    check_go_module(&target, scratch)
}

fn check_protos(python: &Step, bundle: &Path) -> Result<()> {
    fs::create_dir(bundle.join("generated"))?;
    let protoc = python.clone().args(["-m", "grpc_tools.protoc", "-I", libraries::PROTO]);
    protoc.args(["--python_out=generated", "--grpc_python_out=generated"]).args(libraries::public_protos()?).run()?;
    let import = "from conclave.secrets.v1.secrets_pb2_grpc import SecretsStub";
    python.clone().args(["-c", import]).env("PYTHONPATH", "generated").run()
}

fn check_wheel(python: &Step, bundle: &Path) -> Result<()> {
    let wheel = archive::entries(&bundle.join(libraries::PYTHON))?.pop().context("the bundle has no wheel")?;
    let pip = python.clone().args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check"]);
    pip.args(["--no-index", "--no-deps", "--target=installed"])
        .args([Path::new(libraries::PYTHON).join(wheel)])
        .run()?;
    ensure!(bundle.join("installed/conclave_secrets/py.typed").is_file(), "the wheel lacks py.typed");
    python.clone().args(["-c", "from conclave_secrets import Client"]).env("PYTHONPATH", "installed").run()
}

fn check_go_module(target: &Path, bundle: &Path) -> Result<()> {
    let library = bundle.join(libraries::GO);
    let project = bundle.join("project");
    fs::create_dir(&project)?;
    fs::copy(library.join(go::EXAMPLE).join("main.go"), project.join("main.go"))?;
    go::module(target, &library, &project)?.args(["build"]).run()
}
