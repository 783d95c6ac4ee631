//! Installs or unpacks Debian packages, and bootstraps Debian root file systems.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, ensure};
use rustix::process::geteuid;
use tempfile::TempPath;

use super::{check_can_chroot, install_once, on_path};
use crate::step::Step;

/// Files that keep a package from creating or starting a system service: the package, the path and the contents.
const SERVICE_BLOCKERS: [(&str, &str, &str); 2] = [
    ("pgbouncer", "/usr/sbin/policy-rc.d", "#!/bin/sh\nexit 101\n"),
    ("postgresql", "/etc/postgresql-common/createcluster.d/none-for-tests.conf", "create_main_cluster = false\n"),
];

/// What the scenarios in `tests/boot/` need. The guest has no network, so this includes everything that the deb
/// recommends. `tpm2-tools` brings the other TPM libraries.
const GUEST_PACKAGES: &str = "systemd-sysv,systemd-timesyncd,udev,dbus,kmod,procps,linux-image-cloud-amd64,\
    ca-certificates,logrotate,sudo,curl,iproute2,nftables,nfs-kernel-server,efitools,haproxy,tpm2-tools,libtss2-rc0";

/// Installs a Debian package unless its `program` is already installed.
pub(crate) fn debian_program(program: &str, package: &str) -> Result<()> {
    if on_path(program).is_some() { Ok(()) } else { install(&[package]) }
}

/// Returns a Debian root file system with systemd and a kernel for virtual machines.
pub(crate) fn bootable_debian(target: &Path) -> Result<PathBuf> {
    debian_program("debootstrap", "debootstrap")?;
    bootstrap(target.join("debian-bootable"), &[&format!("--include={GUEST_PACKAGES}")])
}

/// Returns the directory of the UEFI firmware for virtual machines.
pub(crate) fn uefi_firmware() -> Result<PathBuf> {
    let directory = PathBuf::from("/usr/share/OVMF");
    if !directory.is_dir() {
        install(&["ovmf"])?;
    }
    Ok(directory)
}

pub(super) fn can_install() -> bool {
    geteuid().is_root() && on_path("apt-get").is_some()
}

/// Installs system packages without starting their services.
pub(super) fn install(packages: &[&str]) -> Result<()> {
    ensure!(can_install(), "{0} is missing (on Debian: apt-get install {0})", packages.join(" "));
    update_lists()?;
    let _blockers = block_services(packages).context("cannot keep a package from starting its service")?;
    Step::new("debian packages", "apt-get")
        .args(["install", "--quiet", "--yes", "--no-install-recommends"])
        .args(packages)
        .env("DEBIAN_FRONTEND", "noninteractive")
        .run()
}

/// Creates the [`SERVICE_BLOCKERS`] of `packages`. Dropping the result removes them.
fn block_services(packages: &[&str]) -> Result<Vec<TempPath>> {
    let mut created = Vec::new();
    for (package, path, contents) in SERVICE_BLOCKERS {
        let path = Path::new(path);
        if packages.contains(&package) && !path.exists() {
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            created.push(TempPath::try_from_path(path)?);
            fs::write(path, contents)?;
            fs::set_permissions(path, fs::Permissions::from_mode(0o755))?;
        }
    }
    Ok(created)
}

/// Runs `apt-get update` if permitted, at most once per run.
fn update_lists() -> Result<()> {
    static UPDATED: AtomicBool = AtomicBool::new(false);
    if can_install() && !UPDATED.load(Ordering::Relaxed) {
        Step::new("debian packages", "apt-get").args(["update", "--quiet"]).run()?;
        UPDATED.store(true, Ordering::Relaxed);
    }
    Ok(())
}

/// Downloads and extracts each package whose file is missing. Returns the root of the extracted files.
pub(super) fn unpack(target: &Path, packages: &[(&str, &str)]) -> Result<PathBuf> {
    let directory = target.join("tools/unpacked");
    fs::create_dir_all(&directory)?;
    let script = r#"apt-get download "$0" && dpkg-deb --extract "$0"_*.deb . && rm "$0"_*.deb"#;
    for (package, _) in packages.iter().filter(|(_, file)| !directory.join(file).exists()) {
        update_lists()?;
        let step = Step::new("debian package", "sh").args(["-euc", script, package]).in_directory(&directory);
        step.run().with_context(|| format!("cannot unpack the Debian package {package}"))?;
    }
    Ok(directory)
}

/// Extracts a package of another Debian `release`, from this machine's mirror and without changing its package lists.
/// Returns the root of the extracted files.
pub(crate) fn unpack_from_release(target: &Path, release: &str, package: &str) -> Result<PathBuf> {
    let directory = target.join("tools").join(package);
    let script = r#"
        mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' | grep -m 1 '/debian/$')
        echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $1 main" > sources.list
        mkdir -p lists/partial
        set -- -o Dir::Etc::sourcelist="$PWD/sources.list" -o Dir::Etc::sourceparts=- \
            -o Dir::State::lists="$PWD/lists" -o Dir::Cache="$PWD"
        apt-get "$@" update --quiet
        apt-get "$@" download "$0"
        dpkg-deb --extract "$0"_*.deb .
        rm -r lists "$0"_*.deb"#;
    install_once(&directory, release, || {
        fs::create_dir(&directory)?;
        Step::new("debian package", "sh").args(["-euc", script, package, release]).in_directory(&directory).run()
    })?;
    Ok(directory)
}

/// Creates a minimal root file system in `directory` if necessary. It matches the host's release, so that locally built
/// binaries run in it.
pub(super) fn bootstrap(directory: PathBuf, options: &[&str]) -> Result<PathBuf> {
    check_can_chroot()?;
    let system = fs::read_to_string("/etc/os-release").context("cannot determine this machine's Debian release")?;
    let release = system.lines().find_map(|line| line.strip_prefix("VERSION_CODENAME="));
    let release = release.context("/etc/os-release does not specify a Debian release")?;
    install_once(&directory, &[&[release], options].concat().join(" "), || {
        // A private mount namespace cleans up debootstrap's mounts even if it is killed.
        let debootstrap = Step::new("clean debian", "unshare").args(["--mount", "debootstrap", "--variant=minbase"]);
        debootstrap.args(options).args([release]).args([&directory]).run_quietly()
    })?;
    Ok(directory)
}
