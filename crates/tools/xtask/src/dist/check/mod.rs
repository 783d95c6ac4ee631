//! `cargo xtask check-dist`: checks release artifacts in ways that take too long for CI.

mod boot;
mod bundle;
mod containers;
mod image;
mod libraries;
mod linked_crates;
mod vendored_client;

use std::fs;
use std::path::{Path, PathBuf, absolute};

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, ValueEnum};

use super::binary::{GLIBC, Requirements, ensure_pinned_compiler};
use super::bundle::CHECKSUMS;
use super::{DistArgs, archive, default_output_dir, pgo};
use crate::provision;
use crate::step::{Step, print_status, target};

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// Checks to run (default: all)
    checks: Vec<Check>,
    /// Directory that `dist` has written (default: `target/dist`)
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// minisign public key, which the `bundle` check requires
    #[arg(long, value_name = "FILE")]
    public_key: Option<PathBuf>,
    #[command(flatten)]
    boot: boot::BootArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Check {
    /// The binary needs nothing newer than glibc 2.28, and runs on it
    Glibc,
    /// The SBOM lists every crate whose source paths appear in the binary or its debug symbols
    Sbom,
    /// lintian reports no error for the deb
    Lintian,
    /// Podman loads the image, which is valid in both archive formats, has no shell, and runs as its user
    Image,
    /// The bundle verifies without a network, and changed bytes are detected
    Bundle,
    /// The manual's installation and an upgrade work in a virtual machine with UEFI, a TPM and NFS
    Boot,
    /// The Compose file and the `dev` container run under runc, and survive the loss of a node
    Compose,
    /// The Helm chart runs on a real Kubernetes control plane, from installation to restore
    Chart,
    /// The `client` crate at `HEAD` builds offline from a vendored copy
    Client,
    /// The bundle's wheel imports, its Go module builds, and its `.proto` files generate a client
    Libraries,
    /// A second build from scratch, in another directory and with the pinned Rust, has the same checksums
    Rebuild,
}

pub(crate) fn run(args: &CheckArgs) -> Result<()> {
    let checks = if args.checks.is_empty() { Check::value_variants() } else { &args.checks };
    let dir = args.dir.as_ref().map_or_else(default_output_dir, |dir| Ok(absolute(dir)?))?;
    let has_artifacts = dir.join(CHECKSUMS).is_file();
    ensure!(has_artifacts || checks == [Check::Client], "{} has no artifacts; run `cargo xtask dist`", dir.display());
    let public_key = || {
        let key = args.public_key.as_ref().context("the bundle check requires --public-key")?;
        fs::canonicalize(key).with_context(|| format!("cannot read {}", key.display()))
    };
    if checks.contains(&Check::Bundle) {
        public_key()?;
    }
    for check in checks {
        match check {
            Check::Glibc => check_glibc(&dir.join("conclave")),
            Check::Sbom => linked_crates::check(&dir),
            Check::Lintian => check_lintian(&deb(&dir)?),
            Check::Image => image::check(&dir),
            Check::Bundle => bundle::check(&dir, &public_key()?),
            Check::Boot => boot::check(&deb(&dir)?, &args.boot),
            Check::Compose => containers::check_compose(&dir),
            Check::Chart => containers::check_chart(&dir),
            Check::Client => vendored_client::check(),
            Check::Libraries => libraries::check(&dir),
            Check::Rebuild => check_rebuild(&dir),
        }?;
        print_status(format_args!("check-dist: {check:?} passed"))?;
    }
    Ok(())
}

fn deb(dir: &Path) -> Result<PathBuf> {
    let mut files = archive::entries(dir)?.into_iter().map(|name| dir.join(name));
    files.find(|file| file.extension() == Some("deb".as_ref())).with_context(|| format!("{} has no deb", dir.display()))
}

/// The compiler's sysroot contains a real glibc from a RHEL 8 rebuild, including its dynamic loader.
fn check_glibc(program: &Path) -> Result<()> {
    Requirements::of(program)?.ensure_portable()?;
    let compiler = provision::portable_compiler(&target()?, GLIBC)?;
    let ask = |option| Step::new("glibc", &compiler).args([option]).output().map(PathBuf::from);
    let glibc = ask("-print-sysroot")?.join("lib64");
    let libgcc = ask("-print-file-name=libgcc_s.so.1")?;
    Step::new("glibc", glibc.join(format!("ld-{GLIBC}.so")))
        .args(["--inhibit-cache", "--library-path"])
        .args([std::env::join_paths([&glibc, libgcc.parent().context("cannot find libgcc")?])?])
        .args([program])
        .args(["--version"])
        .env("LD_BIND_NOW", "1")
        .run()
}

fn check_lintian(deb: &Path) -> Result<()> {
    provision::debian_program("lintian", "lintian")?;
    Step::new("lintian", "lintian").args(["--no-cfg", "--allow-root", "--fail-on", "error"]).args([deb]).run()
}

fn check_rebuild(dir: &Path) -> Result<()> {
    ensure_pinned_compiler()?;
    let scratch = tempfile::tempdir_in(target()?)?;
    let out = scratch.path().join("dist");
    // No two training runs record the same profile.
    let pgo_profile = Some(dir.join(pgo::FILE_NAME)).filter(|profile| profile.exists());
    let args = DistArgs { out: Some(out.clone()), no_pgo: pgo_profile.is_none(), pgo_profile, ..DistArgs::default() };
    super::build(&args, &scratch.path().join("build"))?;
    let [first, second] = [dir, &out].map(|dir| fs::read_to_string(dir.join(CHECKSUMS)));
    let first = first?;
    let second = second?;
    if first != second {
        let kept = scratch.keep();
        bail!("the builds differ; the second is in {}\nfirst:\n{first}second:\n{second}", kept.display());
    }
    Ok(())
}
