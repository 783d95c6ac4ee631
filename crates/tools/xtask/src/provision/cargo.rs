//! Installs Cargo subcommands at pinned versions.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::{cache, conda};
use crate::step::{Step, print_status};

/// Returns the path of a Cargo tool. Prefers conda-forge's binary to a build from source.
pub(crate) fn cargo_tool(target: &Path, package: &str, version: &str) -> Result<PathBuf> {
    match conda::install(target, &[&format!("{package}={version}")]) {
        Ok(prefix) => Ok(prefix.join("bin").join(package)),
        Err(_) => build_cargo_tool(target, package, version),
    }
}

/// Returns the path of a Cargo tool, building it from source if necessary.
pub(crate) fn build_cargo_tool(target: &Path, package: &str, version: &str) -> Result<PathBuf> {
    let directory = cache(target).join(format!("tools/cargo/{package}-{version}"));
    let program = directory.join("bin").join(package);
    if program.is_file() {
        return Ok(program);
    }
    print_status(format_args!("install: building {package} from source, which is needed only once"))?;
    // These tools mostly wait for other processes, so optimizing them would not repay its build time.
    Step::cargo("install")
        .args(["install", "--quiet", "--debug", "--locked", "--no-default-features", "--version", version, package])
        .args([Path::new("--root"), &directory])
        .without_debug_info()
        .env("CARGO_PROFILE_DEV_DEBUG_ASSERTIONS", "false")
        .run()
        .with_context(|| format!("cannot install {package}"))?;
    Ok(program)
}
