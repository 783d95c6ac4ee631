//! Finds or installs the external tools that tests, benchmarks and release builds use.
//!
//! Everything is installed under `target/` or in the [`cache`], except for Debian packages, which only root can install,
//! and components of the Rust toolchain.

mod cargo;
mod conda;
mod debian;
mod interpreters;
mod privileges;
mod rustup;
pub(crate) mod sources;

use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context, Result, bail};

pub(crate) use cargo::{build_cargo_tool, cargo_tool};
pub(crate) use conda::{minimum_rust, portable_compiler};
pub(crate) use debian::{bootable_debian, debian_program, uefi_firmware, unpack_from_release};
pub(crate) use interpreters::gunicorn_environment;
pub(crate) use privileges::{
    check_can_chroot, check_can_isolate_network, check_can_mount, check_can_switch_user, check_can_trace,
};
pub(crate) use rustup::llvm_tool;

/// Where a tool comes from.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Source {
    /// System packages. `find` returns the tool's path once they are installed.
    Debian { packages: &'static [&'static str], find: fn() -> Option<PathBuf> },
    /// Debian packages that are only unpacked, because installing them would start a service. Each is listed with a
    /// file that it provides, and is skipped if that file exists. `path` is relative to the unpacked files.
    Unpacked { packages: &'static [(&'static str, &'static str)], path: &'static str },
    /// conda-forge packages in a prefix of their own, to which `path` is relative.
    Conda { packages: &'static [&'static str], path: &'static str },
    /// A tool that is set up with another one. `create` receives the target directory and the path of `base`.
    Derived { base: &'static Source, create: fn(&Path, &Path) -> Result<PathBuf> },
    /// A source that depends on the machine. The function receives the target directory.
    Choice(fn(&Path) -> Source),
}

/// Something that the user must install before a tool can be provided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Prerequisite {
    DebianPackages(&'static [&'static str]),
    Apt,
    Micromamba,
}

impl Source {
    /// Returns what would make [`Self::install`] fail on this machine. Changes nothing.
    pub(crate) fn missing_prerequisite(self, target: &Path) -> Option<Prerequisite> {
        match self {
            Self::Debian { packages, find } => {
                (find().is_none() && !debian::can_install()).then_some(Prerequisite::DebianPackages(packages))
            }
            Self::Unpacked { .. } => on_path("apt-get").is_none().then_some(Prerequisite::Apt),
            Self::Conda { packages, .. } => (!conda::can_provide(target, packages)).then_some(Prerequisite::Micromamba),
            Self::Derived { base, .. } => base.missing_prerequisite(target),
            Self::Choice(choose) => choose(target).missing_prerequisite(target),
        }
    }

    /// Returns the tool's path, installing the tool if necessary.
    pub(crate) fn install(self, target: &Path) -> Result<PathBuf> {
        match self {
            Self::Debian { packages, find } => {
                if find().is_none() {
                    debian::install(packages)?;
                }
                find().with_context(|| format!("cannot find the files of {} after installation", packages.join(", ")))
            }
            Self::Unpacked { packages, path } => Ok(debian::unpack(target, packages)?.join(path)),
            Self::Conda { packages, path } => Ok(conda::install(target, packages)?.join(path)),
            Self::Derived { base, create } => create(target, &base.install(target)?),
            Self::Choice(choose) => choose(target).install(target),
        }
    }
}

impl Prerequisite {
    /// Returns what the user should do.
    pub(crate) fn remedy(self) -> String {
        match self {
            Self::DebianPackages(packages) => format!("as root, run `apt-get install {}`", packages.join(" ")),
            Self::Apt => "use a system with apt-get".to_owned(),
            Self::Micromamba => "install micromamba".to_owned(),
        }
    }
}

/// Fails unless `missing` is empty. The error names every tool and its remedy, so that one attempt reveals them all.
pub(crate) fn ensure_none_missing(missing: &[(&str, Prerequisite)]) -> Result<()> {
    if missing.is_empty() {
        return Ok(());
    }
    let lines: Vec<_> = missing.iter().map(|(tool, missing)| format!("  {tool}: {}", missing.remedy())).collect();
    bail!("these tools cannot be installed:\n{}\nTo continue without them, pass --skip-missing", lines.join("\n"))
}

/// Searches `PATH` and `/usr/sbin`, which is often on the `PATH` of root only.
pub(crate) fn on_path(program: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let directories = env::split_paths(&path).chain(["/usr/sbin".into()]);
    directories.map(|directory| directory.join(program)).find(|program| program.is_file())
}

/// Returns where to install a tool that is slow to set up: a directory that outlives the checkout if
/// `CONCLAVE_TEST_CACHE` names one, and otherwise `target`. Other users may be unable to enter it.
pub(crate) fn cache(target: &Path) -> PathBuf {
    env::var_os("CONCLAVE_TEST_CACHE").map_or_else(|| target.to_owned(), PathBuf::from)
}

/// The file that records what a directory was installed from. It is written last, so a directory without it is
/// incomplete.
const STAMP: &str = ".installed";

fn is_installed(directory: &Path, pins: &str) -> bool {
    fs::read_to_string(directory.join(STAMP)).is_ok_and(|installed| installed == pins)
}

/// Runs `create`, which must create `directory`, unless the directory was already installed from the same `pins`.
fn install_once(directory: &Path, pins: &str, create: impl FnOnce() -> Result<()>) -> Result<()> {
    if is_installed(directory, pins) {
        return Ok(());
    }
    if directory.exists() {
        fs::remove_dir_all(directory).with_context(|| format!("cannot remove {}", directory.display()))?;
    }
    directory.parent().map_or(Ok(()), fs::create_dir_all)?;
    create()?;
    Ok(fs::write(directory.join(STAMP), pins)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interrupted_or_outdated_installation_is_repeated() {
        let target = tempfile::tempdir().unwrap();
        let directory = target.path().join("tools/tool");
        let create = || Ok(fs::create_dir(&directory)?);
        assert!(install_once(&directory, "1", || create().and_then(|()| bail!("interrupted"))).is_err());
        install_once(&directory, "1", create).unwrap();
        install_once(&directory, "1", || bail!("installed twice")).unwrap();
        assert!(install_once(&directory, "2", || bail!("the pins changed")).is_err());
    }
}
