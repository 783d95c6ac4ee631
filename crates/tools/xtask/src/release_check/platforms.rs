//! Checks Windows, macOS, arm64 Linux and the minimum Rust version from a Debian machine.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use super::wine;
use crate::dist;
use crate::dist::client::{self, System};
use crate::provision::{self, Source};
use crate::step::{Step, print_status, root, target};

const ARM64: &str = "aarch64-unknown-linux-gnu";
const ARM64_COMPILER: &str = "aarch64-linux-gnu-gcc";
const ARM64_LIBC: Source = Source::Debian {
    packages: &["libc6-dev-arm64-cross"],
    find: || fs::canonicalize("/usr/aarch64-linux-gnu/lib/libc.so").ok(),
};
const EMULATOR: [&str; 3] = ["qemu-aarch64", "-L", "/usr/aarch64-linux-gnu"];
const EMULATION_TIMEOUT: &str = "5m";
const NAMES_TEST: &str = "dist::tests::artifacts_are_named_after_the_architecture";

pub(super) fn run() -> Result<()> {
    let target = target()?;
    provision::debian_program(ARM64_COMPILER, "gcc-aarch64-linux-gnu")?;
    provision::debian_program(EMULATOR[0], "qemu-user")?;
    ARM64_LIBC.install(&target)?;
    let toolchain = Toolchain::install(&target)?;

    client::install_tools()?;
    wine::test(&client::build(System::Windows, &dist::build_dir()?)?)?;
    client::build(System::MacOs, &dist::build_dir()?)?;

    toolchain.cargo("macOS type check", "check", System::MacOs.platform()).args(["--keep-going"]).run()?;
    toolchain.cargo("arm64 build", "build", ARM64).args(["--bin=conclave"]).run()?;
    store_secret(&toolchain.build_dir.join(ARM64).join("debug/conclave"))?;
    let results = toolchain.cargo("arm64 artifact names", "test", ARM64).args(["--bin=xtask", NAMES_TEST]).capture()?.1;
    ensure!(results.contains("ok. 1 passed"), "{NAMES_TEST} did not pass:\n{results}");

    let version = Step::new("compiler", toolchain.bin.join("rustc")).args(["--version"]).output()?;
    print_status(format_args!("platforms: used {version}"))?;
    print_status("Windows: tested the client under Wine")?;
    print_status("macOS: linked the client and type-checked the full binary; ran nothing")?;
    print_status(format_args!(
        "{ARM64}: built; under emulation, stored and read a secret and checked the artifact names"
    ))
}

struct Toolchain {
    bin: PathBuf,
    /// Both platforms use this directory, and so share the build scripts and procedural macros.
    build_dir: PathBuf,
    profile: PathBuf,
}

impl Toolchain {
    fn install(target: &Path) -> Result<Self> {
        let build_dir = target.join("platforms");
        let profile = build_dir.join("profile.toml");
        fs::create_dir_all(&build_dir)?;
        fs::write(&profile, cheapest_profile()?)?;
        Ok(Self { bin: provision::minimum_rust(target)?, build_dir, profile })
    }

    /// Every command has the same packages and variables, so that none recompiles the dependencies of another.
    fn cargo(&self, name: &'static str, command: &str, platform: &str) -> Step {
        Step::new(name, self.bin.join("cargo"))
            .args([command, "--locked", "--package=conclave", "--package=xtask", "--target", platform])
            .args([Path::new("--target-dir"), &self.build_dir, Path::new("--config"), &self.profile])
            .env("RUSTC", self.bin.join("rustc"))
            .env_remove("RUSTC_WORKSPACE_WRAPPER")
            // A type check needs the build scripts' Rust bindings, but not their C libraries.
            .env("CC_aarch64_apple_darwin", "true")
            .env("AR_aarch64_apple_darwin", "true")
            .env("CC_aarch64_unknown_linux_gnu", ARM64_COMPILER)
            .env("CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER", ARM64_COMPILER)
            .env("CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUNNER", EMULATOR.join(" "))
    }
}

/// Returns a Cargo configuration without debug info or optimization, even for the crates that the tests optimize.
fn cheapest_profile() -> Result<String> {
    let manifest: toml::Table = fs::read_to_string(root().join("Cargo.toml"))?.parse()?;
    let mut profile = "[profile.dev]\ndebug = false\nincremental = false\ncodegen-units = 1\n".to_owned();
    for (package, _) in manifest["profile"]["dev"]["package"].as_table().into_iter().flatten() {
        profile += &format!("package.{package:?}.opt-level = 0\n");
    }
    Ok(profile)
}

fn store_secret(binary: &Path) -> Result<()> {
    let dir = tempfile::tempdir()?;
    // The user's `CONCLAVE_*` variables may refer to a real cluster.
    Step::new("arm64 secret", "timeout")
        .args([EMULATION_TIMEOUT, "sh", "-c", r#"exec env -i PATH="$PATH" HOME="$PWD" sh "$0" "$@""#])
        .args([root().join("tests/emulation/store_secret.sh")])
        .args(free_ports()?.map(|port| port.to_string()))
        .args(EMULATOR)
        .args([binary])
        .in_directory(dir.path())
        .run()
}

fn free_ports() -> Result<[u16; 2]> {
    let client = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let peer = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    Ok([client.local_addr()?.port(), peer.local_addr()?.port()])
}
