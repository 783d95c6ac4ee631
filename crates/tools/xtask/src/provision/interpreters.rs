//! Creates the Python and Node.js environments, with the packages that `tests/clients` pins.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::{cache, install_once, on_path};
use crate::step::{Step, root};

const REQUIREMENTS: &str = "tests/clients/python/requirements.txt";
/// The pinned Ansible collections. No smaller PyPI package includes the AWS collections.
const COLLECTIONS: &str = "ansible==12.3.0";

/// The files that pin the JavaScript packages and their dependencies.
const PACKAGES: [&str; 3] = ["package.json", "package-lock.json", ".npmrc"];
const PACKAGES_DIR: &str = "tests/clients/javascript";
/// The version that `package.json` requires.
const MIN_NODE_VERSION: u32 = 26;

/// Returns an installed Python that can create virtual environments.
pub(super) fn system_python() -> Option<PathBuf> {
    // Another interpreter may precede Debian's on `PATH`.
    let mut candidates = on_path("python3").into_iter().chain(["/usr/bin/python3".into()]);
    candidates.find(|python| Step::new("python", python).args(["-c", "import ensurepip, venv"]).probe().is_some())
}

/// Returns the interpreter of the virtual environment, which is created from `base` if necessary.
pub(super) fn python_environment(target: &Path, base: &Path) -> Result<PathBuf> {
    let directory = cache(target).join("python");
    let interpreter = directory.join("bin/python");
    let version = Step::new("python", base).args(["--version"]).probe().unwrap_or_default();
    let requirements = fs::read_to_string(root().join(REQUIREMENTS))?;
    install_once(&directory, &format!("{}\n{version}{requirements}{COLLECTIONS}", base.display()), || {
        Step::new("python environment", base).args(["-m", "venv"]).args([&directory]).run()?;
        let pip = Step::new("python packages", &interpreter);
        let pip = pip.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check"]);
        pip.clone().args(["--requirement", REQUIREMENTS]).run()?;
        // Skip bytecode compilation: it takes a minute, and the tests use only a few modules.
        pip.args(["--no-deps", "--no-compile", COLLECTIONS]).run()
    })?;
    Ok(interpreter)
}

/// Returns the interpreter of a virtual environment that can install the client library and run it under gunicorn. The
/// packages are the newest that support `base`, as a user would get them.
pub(crate) fn gunicorn_environment(target: &Path, base: &Path) -> Result<PathBuf> {
    let packages = ["flit_core<5", "grpcio", "gunicorn[gevent]", "protobuf"];
    let version = Step::new("python", base).args(["--version"]).output()?;
    let directory = target.join("tools/gunicorn").join(version.replace(' ', "-"));
    let interpreter = directory.join("bin/python");
    install_once(&directory, &packages.join(" "), || {
        Step::new("python environment", base).args(["-m", "venv"]).args([&directory]).run()?;
        let pip = Step::new("python packages", &interpreter).args(["-m", "pip", "install", "--only-binary=:all:"]);
        pip.args(["--disable-pip-version-check"]).args(packages).run()
    })?;
    Ok(interpreter)
}

/// Returns the installed Node.js if it is recent enough and has npm.
pub(super) fn system_node() -> Option<PathBuf> {
    let node = on_path("npm").and(on_path("node"))?;
    let version = Step::new("node", &node).args(["--version"]).probe()?;
    let major: u32 = version.trim_start_matches('v').split('.').next()?.parse().ok()?;
    (major >= MIN_NODE_VERSION).then_some(node)
}

/// Returns a link to `node` in a directory with the pinned packages, which is created if necessary.
pub(super) fn node_environment(target: &Path, node: &Path) -> Result<PathBuf> {
    let directory = cache(target).join("javascript");
    let sources = root().join(PACKAGES_DIR);
    let interpreter = directory.join("node");
    let pins = format!("{}\n{}", node.display(), fs::read_to_string(sources.join("package-lock.json"))?);
    install_once(&directory, &pins, || {
        fs::create_dir(&directory)?;
        for file in PACKAGES {
            fs::copy(sources.join(file), directory.join(file))?;
        }
        symlink(node, &interpreter)?;
        Step::new("javascript packages", "npm")
            .args(["ci", "--silent", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix"])
            .args([&directory])
            .prepend_path(&[node.parent().context("the path of Node.js has no directory")?])?
            .run()
    })?;
    Ok(interpreter)
}
