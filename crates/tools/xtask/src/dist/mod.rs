//! `cargo xtask dist`: builds the release binary, its packages and the air-gap bundle.
//!
//! The output is reproducible, given the same sources and tool versions. [`check`] verifies it.

mod archive;
mod binary;
mod bundle;
mod chart;
pub(crate) mod check;
pub(crate) mod client;
mod deb;
mod documentation;
mod image;
mod inventory;
mod libraries;
mod licenses;
mod package_files;
mod pgo;
mod release;
mod rpm;
mod sbom;
mod staging;

use std::fs;
use std::path::{Path, PathBuf, absolute};

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};

use self::bundle::SigningKey;
use self::client::{Client, System};
use self::inventory::Inventory;
use self::release::{Release, Version};
use crate::provision;
use crate::step::{print_status, target};

#[derive(Debug, Default, Args)]
pub(crate) struct DistArgs {
    /// Sign the bundle with this minisign secret key
    #[arg(long, value_name = "FILE", conflicts_with = "only")]
    signing_key: Option<PathBuf>,
    /// Package this binary, which must be built from the current sources (default: a new build for glibc 2.28)
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Package the clients in this directory: `linux/conclave`, `windows/conclave.exe` and `macos/conclave`
    #[arg(long, value_name = "DIR")]
    client_binaries: Option<PathBuf>,
    /// Optimize for this profile of an earlier build, instead of recording a new one
    #[arg(long, value_name = "FILE", conflicts_with_all = ["binary", "no_pgo"])]
    pgo_profile: Option<PathBuf>,
    /// Build once, without profile-guided optimization
    #[arg(long)]
    no_pgo: bool,
    /// Output directory, which must not exist (default: `target/dist`, which is recreated)
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Build only these artifacts, and no bundle
    #[arg(long, value_name = "ARTIFACTS", value_delimiter = ',')]
    only: Vec<Artifact>,
    /// Do not compress the packages and the image, which saves minutes in tests
    #[arg(long)]
    no_compression: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Artifact {
    Deb,
    Rpm,
    Image,
    Chart,
    Docs,
    Client,
}

impl DistArgs {
    fn wants(&self, artifact: Artifact) -> bool {
        self.only.is_empty() || self.only.contains(&artifact)
    }

    fn wants_binary(&self) -> bool {
        self.only != [Artifact::Client]
    }
}

pub(crate) fn run(args: &DistArgs) -> Result<()> {
    // Users build their own packages, with any supported Rust.
    if let Err(error) = binary::ensure_pinned_compiler() {
        print_status(format_args!("warning: {error:#}"))?;
    }
    build(args, &build_dir()?)
}

/// Cargo would otherwise build the `dist` profile in `target/dist`, which is the output directory.
pub(crate) fn build_dir() -> Result<PathBuf> {
    Ok(target()?.join("packaging"))
}

/// Writes the artifacts. Cargo builds the binaries in `build_dir`.
fn build(args: &DistArgs, build_dir: &Path) -> Result<()> {
    // Find every problem with the input before the long build, and before the previous output is removed.
    let version = Version::of_sources()?;
    check_input(args)?;
    install_tools(args)?;
    let key = args.signing_key.as_deref().map(SigningKey::new).transpose()?;
    let inventory = Inventory::of_binary()?;
    let clients = build_clients(args, build_dir)?;
    let profile = pgo_profile(args, build_dir)?;
    let binary = args.wants_binary().then(|| build_binary(args, profile.as_deref(), build_dir)).transpose()?;

    let release = Release { version, out: create_output_dir(args.out.as_deref())?, compress: !args.no_compression };
    if let Some(binary) = &binary {
        binary::strip(binary, &release)?;
        fs::write(release.licenses(), licenses::text(&inventory)?)?;
        sbom::write_for_binary(&inventory, &release)?;
    }
    for artifact in Artifact::value_variants().iter().filter(|artifact| args.wants(**artifact)) {
        match artifact {
            Artifact::Deb => deb::build(&release)?,
            Artifact::Rpm => rpm::build(&release)?,
            Artifact::Image => image::build(&inventory, &release)?,
            Artifact::Chart => chart::build(&release)?,
            Artifact::Docs => documentation::archive(&release)?,
            Artifact::Client => clients.iter().try_for_each(|client| client.archive(&release))?,
        }
    }
    if args.only.is_empty() {
        libraries::build(&release)?;
        bundle::build(&release, key.as_ref())?;
    } else {
        bundle::write_checksums(&release)?;
    }
    // Only a rebuild needs the profile, so it stays out of the bundle.
    if let Some(profile) = profile {
        fs::copy(profile, release.out.join(pgo::FILE_NAME))?;
    }
    print_status(format_args!("dist: wrote the artifacts to {}", release.out.display()))
}

fn build_clients(args: &DistArgs, build_dir: &Path) -> Result<Vec<Client>> {
    if !args.wants(Artifact::Client) {
        return Ok(Vec::new());
    }
    let client = |system| match &args.client_binaries {
        Some(dir) => Client::prebuilt(system, &absolute(dir)?),
        None => Client::build(system, build_dir),
    };
    System::ALL.into_iter().map(client).collect()
}

/// Returns the profile that the binary is to be optimized for, and records one if necessary.
fn pgo_profile(args: &DistArgs, build_dir: &Path) -> Result<Option<PathBuf>> {
    if args.no_pgo || args.binary.is_some() || !args.wants_binary() {
        return Ok(None);
    }
    match &args.pgo_profile {
        Some(profile) => Ok(Some(absolute(profile)?)),
        None => pgo::train(build_dir).map(Some),
    }
}

fn build_binary(args: &DistArgs, profile: Option<&Path>, build_dir: &Path) -> Result<PathBuf> {
    match (&args.binary, profile) {
        (Some(binary), _) => Ok(absolute(binary)?),
        (None, Some(profile)) => pgo::build(build_dir, profile),
        (None, None) => binary::build(build_dir, &[]),
    }
}

fn check_input(args: &DistArgs) -> Result<()> {
    if let Some(out) = &args.out {
        ensure!(!out.exists(), "{} already exists; remove it or choose another --out", out.display());
        let has_parent = absolute(out)?.parent().is_some_and(Path::is_dir);
        ensure!(has_parent, "cannot create {}: its parent directory does not exist", out.display());
    }
    let clients = args.client_binaries.iter().flat_map(|dir| System::ALL.map(|system| system.prebuilt(dir)));
    let files = [&args.binary, &args.signing_key, &args.pgo_profile].into_iter().flatten().cloned();
    for input in files.chain(clients) {
        let path = fs::canonicalize(&input).with_context(|| format!("cannot read {}", input.display()))?;
        let is_removed =
            args.out.is_none() && fs::canonicalize(default_output_dir()?).is_ok_and(|out| path.starts_with(out));
        ensure!(!is_removed, "{} is in the output directory, which would be removed; move it", input.display());
    }
    if args.wants(Artifact::Chart) {
        chart::check_version()?;
    }
    Ok(())
}

fn install_tools(args: &DistArgs) -> Result<()> {
    provision::debian_program("objcopy", "binutils")?;
    if let Some(binary) = &args.binary {
        binary::Requirements::of(&absolute(binary)?)?;
    }
    if args.wants(Artifact::Rpm) {
        provision::debian_program("rpmbuild", "rpm")?;
    }
    if args.wants(Artifact::Image) {
        provision::debian_program("update-ca-certificates", "ca-certificates")?;
    }
    if args.wants(Artifact::Client) {
        provision::debian_program("zip", "zip")?;
        if args.client_binaries.is_none() {
            client::install_tools()?;
        }
    }
    if args.only.is_empty() {
        provision::sources::PYTHON.install(&target()?)?;
    }
    Ok(())
}

fn default_output_dir() -> Result<PathBuf> {
    Ok(target()?.join("dist"))
}

fn create_output_dir(chosen: Option<&Path>) -> Result<PathBuf> {
    let dir = match chosen {
        Some(chosen) => absolute(chosen)?,
        None => {
            let usual = default_output_dir()?;
            if usual.exists() {
                fs::remove_dir_all(&usual).context("cannot remove the previous output directory")?;
            }
            usual
        }
    };
    fs::create_dir(&dir).with_context(|| format!("cannot create the directory {}", dir.display()))?;
    Ok(dir)
}

#[cfg(test)]
mod tests {
    use super::release::{RUST_TARGET, VERSION};
    use super::*;

    /// `release-check platforms` also runs this test on an emulated arm64 machine.
    #[test]
    fn artifacts_are_named_after_the_architecture() {
        let machine = std::env::consts::ARCH;
        let expected = machine.replace("x86_64", "amd64").replace("aarch64", "arm64");
        assert_eq!(RUST_TARGET, format!("{machine}-unknown-linux-gnu"));
        assert_eq!(bundle::name(), format!("conclave-{VERSION}-bundle-{expected}"));
        assert_eq!(image::file_name(), format!("conclave-{VERSION}-image-{expected}.tar"));
        assert_eq!(sbom::file_name(), format!("conclave-{VERSION}-{expected}.cdx.json"));
    }
}
