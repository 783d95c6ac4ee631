//! Compiles the client for each system, on Debian.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::{System, macos};
use crate::dist::binary::{Requirements, portable_build, reproducible_build};
use crate::provision;
use crate::step::{Step, target};

pub(crate) const WINDOWS_COMPILER: &str = "x86_64-w64-mingw32-gcc-win32";
const PROFILE: &str = "dist-client";

/// Installs the tools that [`build`] needs.
pub(crate) fn install_tools() -> Result<()> {
    provision::debian_program(WINDOWS_COMPILER, "gcc-mingw-w64-x86-64-win32")?;
    provision::minimum_rust(&target()?)?;
    macos::ZIG.install(&target()?)?;
    Ok(())
}

/// Builds the client for `system` in `dir`, and returns its path.
pub(crate) fn build(system: System, dir: &Path) -> Result<PathBuf> {
    let cargo = match system {
        System::Linux => portable_build(dir, &[])?,
        // conda-forge has no standard library for this platform, and the option that compiles one is unstable.
        System::Windows => cross_build(system, dir, &[format!("-Clinker={WINDOWS_COMPILER}")])?
            .args(["-Zbuild-std=std,panic_unwind"])
            .env("RUSTC_BOOTSTRAP", "1")
            .env("CC_x86_64_pc_windows_gnu", WINDOWS_COMPILER),
        System::MacOs => macos::with_sdk(cross_build(system, dir, &macos::LINKER_FLAGS.map(String::from))?, dir)?,
    };
    cargo.args(["--no-default-features", "--profile", PROFILE]).run()?;

    let program = dir.join(system.platform()).join(PROFILE).join(system.program());
    match system {
        System::Linux => Requirements::of(&program)?.ensure_portable()?,
        System::Windows => {}
        System::MacOs => macos::check_imports(&program)?,
    }
    Ok(program)
}

/// Returns the compiler of the client for `system`. The machine's own has no standard library for other systems.
pub(super) fn rustc(system: System) -> Result<PathBuf> {
    Ok(if system == System::Linux { "rustc".into() } else { provision::minimum_rust(&target()?)?.join("rustc") })
}

fn cross_build(system: System, dir: &Path, rustflags: &[String]) -> Result<Step> {
    let rustc = rustc(system)?;
    let cargo = Step::new("client build", rustc.with_file_name("cargo")).env("RUSTC", rustc);
    reproducible_build(cargo.env_remove("RUSTC_WORKSPACE_WRAPPER"), system.platform(), dir, rustflags)
}
