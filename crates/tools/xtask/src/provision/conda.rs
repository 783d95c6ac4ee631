//! Installs conda-forge packages with micromamba.

use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Result, ensure};

use super::{install_once, is_installed, on_path};
use crate::step::Step;

/// The C compiler for release builds.
const GCC_VERSION: &str = "14.3.0";

/// Returns the path of a C compiler that links against the given glibc version, installing it if necessary.
pub(crate) fn portable_compiler(target: &Path, glibc: &str) -> Result<PathBuf> {
    let platform = if cfg!(target_arch = "aarch64") { "linux-aarch64" } else { "linux-64" };
    let packages = [format!("gcc_impl_{platform}={GCC_VERSION}"), format!("sysroot_{platform}={glibc}")];
    let prefix = install(target, &packages.each_ref().map(String::as_str))?;
    let compiler = prefix.join(format!("bin/{}-conda-linux-gnu-gcc", env::consts::ARCH));
    // conda-forge's specs file adds the installation directory to the RPATH of every binary. Without the file, GCC
    // uses its built-in specs.
    let specs = PathBuf::from(Step::new("compiler", &compiler).args(["-print-file-name=specs"]).output()?);
    if specs.is_absolute() {
        fs::remove_file(specs)?;
    }
    Ok(compiler)
}

/// Returns the `bin` directory of the oldest supported Rust, with the standard library's source and its builds for
/// macOS and arm64 Linux.
pub(crate) fn minimum_rust(target: &Path) -> Result<PathBuf> {
    let version = concat!(env!("CARGO_PKG_RUST_VERSION"), ".0");
    let names = ["rust", "rust-src", "rust-std-aarch64-apple-darwin", "rust-std-aarch64-unknown-linux-gnu"];
    let packages = names.map(|name| format!("{name}={version}"));
    Ok(install(target, &packages.each_ref().map(String::as_str))?.join("bin"))
}

/// Returns whether `packages` are installed or can be.
pub(super) fn can_provide(target: &Path, packages: &[&str]) -> bool {
    on_path("micromamba").is_some() || is_installed(&prefix(target, packages), &packages.join(" "))
}

/// Returns the prefix of `packages`, installing them if necessary.
pub(super) fn install(target: &Path, packages: &[&str]) -> Result<PathBuf> {
    let prefix = prefix(target, packages);
    let pins = packages.join(" ");
    ensure!(can_provide(target, packages), "installing {pins} requires micromamba");
    install_once(&prefix, &pins, || {
        Step::new("conda packages", "micromamba")
            .args(["create", "--quiet", "--yes", "--override-channels", "--channel", "conda-forge", "--prefix"])
            .args([&prefix])
            .args(packages)
            .run()
    })?;
    Ok(prefix)
}

/// A prefix is named after its first package.
fn prefix(target: &Path, packages: &[&str]) -> PathBuf {
    target.join("tools/conda").join(packages[0].replace('=', "-"))
}
