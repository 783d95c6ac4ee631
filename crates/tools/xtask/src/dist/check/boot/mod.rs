//! Runs the scenarios in `tests/boot/` on Debian in QEMU. Each scenario is a script with one function per boot.

mod machine;
mod previous_package;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};

use self::machine::{Machine, Tpm};
use crate::previous_release::{self, LAST_RELEASE};
use crate::step::{print_status, root};

/// The pages whose commands the scenarios run.
const PAGES: [(&str, &str); 3] = [
    ("README.md", "README.md"),
    ("deploy/docs/getting-started/install.md", "install.md"),
    ("deploy/docs/getting-started/service.md", "service.md"),
];

#[derive(Debug, Args)]
pub(super) struct BootArgs {
    /// Scenarios of the `boot` check to run (default: all)
    #[arg(long = "scenario", value_name = "SCENARIOS", value_delimiter = ',')]
    scenarios: Vec<Scenario>,
    /// The binary of the previous release, for the `boot` check (default: what `cargo xtask previous` builds)
    #[arg(long, env = "CONCLAVE_PREVIOUS", value_name = "BINARY")]
    previous: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Scenario {
    /// The README's commands, on a machine without a TPM
    Readme,
    /// The production guide, followed by a Secure Boot update, a dead share and a stolen disk
    Install,
    /// An upgrade from the previous release, followed by a Secure Boot update
    Upgrade,
}

pub(super) fn check(deb: &Path, args: &BootArgs) -> Result<()> {
    ensure!(cfg!(target_arch = "x86_64"), "the boot check supports only x86-64");
    let scenarios = if args.scenarios.is_empty() { Scenario::value_variants() } else { &args.scenarios };
    for scenario in scenarios {
        match scenario {
            Scenario::Readme => check_readme(deb),
            Scenario::Install => check_install(deb),
            Scenario::Upgrade => check_upgrade(deb, args.previous.as_deref()),
        }?;
    }
    Ok(())
}

fn check_readme(deb: &Path) -> Result<()> {
    let machine = Machine::create("readme", |home| copy_inputs(deb, home))?;
    machine.boot("installation", Tpm::None)
}

fn check_install(deb: &Path) -> Result<()> {
    let machine = Machine::create("install", |home| copy_inputs(deb, home))?;
    machine.boot("installation", Tpm::Original)?;
    machine.boot("reboot_without_share", Tpm::Original)?;
    machine.boot("another_tpm", Tpm::Other)?;
    machine.ensure_system_disk_lacks("root.keyfile")?;
    print_status("boot: the keyfile is nowhere on the system disk")
}

fn check_upgrade(deb: &Path, previous: Option<&Path>) -> Result<()> {
    let binary = match previous {
        Some(binary) => std::path::absolute(binary)?,
        None => previous_release::build(LAST_RELEASE)?,
    };
    let machine = Machine::create("upgrade", |home| {
        copy_inputs(deb, home)?;
        previous_package::write(&binary, &home.join("previous"))
    })?;
    machine.boot("upgrade", Tpm::Original)?;
    machine.boot("reboot_after_update", Tpm::Original)
}

fn copy_inputs(deb: &Path, home: &Path) -> Result<()> {
    fs::copy(deb, home.join("conclave_test.deb"))?;
    for (page, name) in PAGES {
        fs::copy(root().join(page), home.join(name))?;
    }
    for entry in fs::read_dir(root().join("tests/boot"))? {
        let entry = entry?;
        fs::copy(entry.path(), home.join(entry.file_name()))?;
    }
    Ok(())
}
