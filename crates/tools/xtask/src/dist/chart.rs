//! Packages the Helm chart. `helm package` is not used, because it records the current time in the archive.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::archive;
use super::release::{Release, VERSION};
use super::staging::Staging;
use crate::step::root;

const CHART: &str = "deploy/helm/conclave";

pub(super) fn file_name() -> String {
    format!("conclave-{VERSION}.tgz")
}

pub(super) fn build(release: &Release) -> Result<()> {
    let tree = Staging::new(release)?;
    let chart = root().join(CHART);
    for file in archive::files(&chart)? {
        tree.copy(chart.join(&file), Path::new("conclave").join(file))?;
    }
    tree.normalize_modes()?;
    let tar = release.out.join("chart.tar");
    archive::create(release, &tar, tree.root())?;
    Ok(fs::rename(archive::gzip(&tar)?, release.out.join(file_name()))?)
}

/// Fails unless the chart has the workspace's version. Its default image tag would not match the image otherwise.
pub(super) fn check_version() -> Result<()> {
    let file = format!("{CHART}/Chart.yaml");
    let chart = fs::read_to_string(root().join(&file)).with_context(|| format!("cannot read {file}"))?;
    for key in ["version", "appVersion"] {
        let value = chart.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(':'));
        ensure!(
            value.is_some_and(|value| value.trim().trim_matches('"') == VERSION),
            "set {key} to {VERSION} in {file}"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chart_has_the_workspace_version() {
        check_version().unwrap();
    }
}
