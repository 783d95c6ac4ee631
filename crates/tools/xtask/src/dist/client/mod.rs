//! The archives of the client, which is the binary without the commands that run a cluster.

mod build;
mod macos;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

pub(crate) use self::build::{WINDOWS_COMPILER, build, install_tools};
use super::inventory::Inventory;
use super::release::{ARCH, RUST_TARGET, Release, VERSION};
use super::staging::Staging;
use super::{archive, licenses, sbom};
use crate::step::Step;

/// Debian's list of the licenses of MinGW-w64, whose startup code is part of every Windows program that it links.
const MINGW_LICENSES: &str = "/usr/share/doc/mingw-w64-common/copyright";
const WINDOWS_NOTICE: &str = "The program also contains parts of libgcc (GPL-3.0-or-later WITH GCC-exception-3.1), \
    and the startup code of MinGW-w64, whose licenses follow.";
const MACOS_NOTICE: &str = "The program's C code was compiled with system headers that Apple publishes under the Apple \
    Public Source License 2.0. They and the license are available from https://opensource.apple.com.";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum System {
    Linux,
    Windows,
    MacOs,
}

impl System {
    pub(crate) const ALL: [Self; 3] = [Self::Linux, Self::Windows, Self::MacOs];

    /// Returns the path of this system's client in the directory of `--client-binaries`.
    pub(super) fn prebuilt(self, dir: &Path) -> PathBuf {
        dir.join(self.name()).join(self.program())
    }

    pub(crate) fn platform(self) -> &'static str {
        match self {
            Self::Linux => RUST_TARGET,
            Self::Windows => "x86_64-pc-windows-gnu",
            Self::MacOs => "aarch64-apple-darwin",
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Linux => "linux",
            Self::Windows => "windows",
            Self::MacOs => "macos",
        }
    }

    fn architecture(self) -> &'static str {
        match self {
            Self::Linux => ARCH,
            Self::Windows => "amd64",
            Self::MacOs => "arm64",
        }
    }

    fn program(self) -> &'static str {
        if self == Self::Windows { "conclave.exe" } else { "conclave" }
    }
}

/// A compiled client.
#[derive(Debug)]
pub(super) struct Client {
    system: System,
    program: PathBuf,
    inventory: Inventory,
    /// The notices of the code that the toolchain has added.
    notices: String,
}

impl Client {
    pub(super) fn build(system: System, dir: &Path) -> Result<Self> {
        let notices = match system {
            System::Linux => String::new(),
            System::Windows => {
                let licenses = fs::read_to_string(MINGW_LICENSES).context(format!("cannot read {MINGW_LICENSES}"))?;
                format!("\n{WINDOWS_NOTICE}\n\n{licenses}")
            }
            System::MacOs => format!("\n{MACOS_NOTICE}\n"),
        };
        let inventory = Inventory::of_client(system.platform(), &build::rustc(system)?)?;
        Ok(Self { system, program: build(system, dir)?, inventory, notices })
    }

    /// Describes a client in `dir` that was built elsewhere from the same sources, with the same version of Rust.
    pub(super) fn prebuilt(system: System, dir: &Path) -> Result<Self> {
        let inventory = Inventory::of_client(system.platform(), Path::new("rustc"))?;
        Ok(Self { system, program: system.prebuilt(dir), inventory, notices: String::new() })
    }

    /// Writes an archive in the format that the system opens without further tools.
    pub(super) fn archive(&self, release: &Release) -> Result<()> {
        let tree = Staging::new(release)?;
        let program = tree.path(self.system.program())?;
        tree.copy(&self.program, &program)?;
        Step::new("modes", "chmod").args(["u+x"]).args([&program]).run()?;
        tree.copy("LICENSE", "LICENSE")?;
        tree.write(licenses::FILE_NAME, licenses::text(&self.inventory)? + &self.notices)?;
        tree.write("conclave.cdx.json", sbom::document(&self.inventory, Vec::new(), release)?)?;
        tree.normalize_modes()?;

        let stem = format!("conclave-{VERSION}-client-{}-{}", self.system.name(), self.system.architecture());
        if self.system == System::Windows {
            return archive::zip(release, &release.out.join(format!("{stem}.zip")), tree.root());
        }
        let tar = release.out.join(format!("{stem}.tar"));
        archive::create(release, &tar, tree.root())?;
        archive::gzip(&tar).map(drop)
    }
}
