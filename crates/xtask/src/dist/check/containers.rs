//! Runs the scripts in `tests/containers`, which start the image under `runc`.

use std::env;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::dist::{chart, image};
use crate::provision;
use crate::step::{Step, root, target};

pub(super) fn check_compose(dir: &Path) -> Result<()> {
    script("check_compose.py", dir, provision::docker_compose(&target()?)?)?.args([dir.join("compose.yaml")]).run()
}

pub(super) fn check_chart(dir: &Path) -> Result<()> {
    provision::jq()?;
    provision::openssl()?;
    script("check_chart.py", dir, provision::kubernetes(&target()?)?)?.args([dir.join(chart::file_name())]).run()
}

/// Returns a step that runs a script on the image in `dir`, with `programs` and the AWS CLI on its `PATH`.
fn script(name: &str, dir: &Path, programs: PathBuf) -> Result<Step> {
    provision::check_can_chroot()?;
    provision::debian_program("runc", "runc")?;
    provision::debian_program("ip", "iproute2")?;
    let python = provision::python(&target()?)?;
    let python_programs = python.parent().context("the Python environment has no directory")?.to_owned();
    let inherited = env::var_os("PATH").unwrap_or_default();
    let path = env::join_paths([programs, python_programs].into_iter().chain(env::split_paths(&inherited)))?;
    let step = Step::new("containers", python).args(["-B".into(), root().join("tests/containers").join(name)]);
    Ok(step.args([dir.join(image::file_name())]).env("PATH", path))
}
