//! Runs the scripts in `tests/containers`, which start the image under `runc`.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::dist::{chart, image};
use crate::provision::{self, sources};
use crate::step::{Step, root, target};

pub(super) fn check_compose(dir: &Path) -> Result<()> {
    script("check_compose.py", dir, sources::COMPOSE.install(&target()?)?)?.args([dir.join("compose.yaml")]).run()
}

pub(super) fn check_chart(dir: &Path) -> Result<()> {
    sources::JQ.install(&target()?)?;
    sources::OPENSSL.install(&target()?)?;
    script("check_chart.py", dir, sources::KUBERNETES.install(&target()?)?)?.args([dir.join(chart::file_name())]).run()
}

/// Returns a step that runs a script on the image in `dir`, with `programs` and the AWS CLI on its `PATH`.
fn script(name: &str, dir: &Path, programs: PathBuf) -> Result<Step> {
    provision::check_can_chroot()?;
    provision::debian_program("runc", "runc")?;
    provision::debian_program("ip", "iproute2")?;
    let python = sources::PYTHON.install(&target()?)?;
    let python_programs = python.parent().context("the Python environment has no directory")?;
    let step = Step::new("containers", &python).args(["-B".into(), root().join("tests/containers").join(name)]);
    step.args([dir.join(image::file_name())]).prepend_path(&[&programs, python_programs])
}
