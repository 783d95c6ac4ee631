//! Compares the SBOM with the binary itself, which names crates in panic locations and debug information.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::dist::sbom;
use crate::step::{Step, print_status, target};

pub(super) fn check(dir: &Path) -> Result<()> {
    let sbom: Value = serde_json::from_slice(&fs::read(dir.join(sbom::file_name()))?)?;
    let components = sbom["components"].as_array().context("the SBOM has no components")?;
    let name = |component: &Value| Some(component["bom-ref"].as_str()?.replace('@', "-"));
    let listed: BTreeSet<String> = components.iter().filter_map(name).collect();

    let scratch = tempfile::tempdir_in(target()?)?;
    let symbols = scratch.path().join("symbols");
    let decompress = Step::new("sbom", "objcopy").args(["--decompress-debug-sections"]);
    decompress.args([&dir.join("conclave.debug"), &symbols]).run()?;
    // The standard library's own dependencies are under `/rust/deps`, and do not match.
    let paths = Step::new("sbom", "grep")
        .args(["--text", "--only-matching", "--no-filename", "-E", "registry/src/[a-z0-9.-]+/[A-Za-z0-9_.+-]+/"])
        .args([dir.join("conclave"), symbols])
        .env("LC_ALL", "C")
        .output()
        .context("the binary names no crates")?;
    let linked: BTreeSet<&str> = paths.lines().filter_map(|path| path.split('/').nth(3)).collect();
    let missing: Vec<_> = linked.iter().filter(|name| !listed.contains(**name)).collect();
    ensure!(missing.is_empty(), "the SBOM does not list {missing:?}");
    print_status(format_args!(
        "sbom: {} components include all {} crates named in the binary",
        listed.len(),
        linked.len()
    ))
}
