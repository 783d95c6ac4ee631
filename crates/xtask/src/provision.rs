//! The things that tests need beside cargo: a Python environment with boto3, the AWS CLI, Ansible and grpcio, and a
//! Node.js one with AWS's SDK, grpc-js and pg, at pinned versions, under `target/`; the AWS CLI 2; Go; strace; libfaketime;
//! Chromium; SoftHSM; PostgreSQL, PgBouncer, MariaDB, MySQL and MongoDB; SeaweedFS; Prometheus; Terraform; sops; Kubernetes' API server;
//! a clean Debian; and the privileges to trace, to mount and to change the root directory.

use std::env;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, bail, ensure};

use crate::step::{Step, exists, root, say};

/// The pinned packages.
const REQUIREMENTS: &str = "tests/clients/python/requirements.txt";

/// Ansible's collections, at a pinned version. Those for AWS are among them, and PyPI has no package with less.
const COLLECTIONS: &str = "ansible==12.3.0";

/// The pinned packages of JavaScript, and the lock of what they need.
const PACKAGES: [&str; 3] = ["package.json", "package-lock.json", ".npmrc"];
const PACKAGES_FOLDER: &str = "tests/clients/javascript";
/// The places of SoftHSM's library in distributions.
const SOFTHSM_LIBRARIES: &[&str] = &[
    "/usr/lib/softhsm/libsofthsm2.so",
    "/usr/lib64/pkcs11/libsofthsm2.so",
    "/usr/lib64/softhsm/libsofthsm2.so",
    "/usr/local/lib/softhsm/libsofthsm2.so",
];
/// Go, and the libraries and generators of gRPC services in it, by their packages in Debian.
const GO_PACKAGES: [&str; 6] = [
    "golang-go",
    "golang-google-grpc-dev",
    "golang-google-protobuf-dev",
    "golang-github-lib-pq-dev",
    "protoc-gen-go",
    "protoc-gen-go-grpc",
];
/// The places of these libraries.
const GO_LIBRARIES: [&str; 3] = ["google.golang.org/grpc", "google.golang.org/protobuf", "github.com/lib/pq"];
/// PostgreSQL, in its newest line of versions.
const POSTGRES: CondaPackage = CondaPackage { name: "postgresql=18", folder: "postgres-18", program: "postgres" };
/// MongoDB's server, in the line of versions that the tests were written for.
const MONGODB: CondaPackage = CondaPackage { name: "mongodb=8", folder: "mongodb", program: "mongod" };
/// The AWS CLI in its second line of versions; PyPI has the first one.
const AWS_CLI: CondaPackage = CondaPackage { name: "awscli=2", folder: "aws-cli", program: "aws" };
/// sops, which encrypts files with a KMS key.
const SOPS: CondaPackage = CondaPackage { name: "go-sops=3", folder: "sops", program: "sops" };
/// The newest line of MySQL.
const MYSQL: CondaPackage = CondaPackage { name: "mysql-server=9", folder: "mysql-9", program: "mysqld" };

/// Older versions that people run: `CONCLAVE_TEST_DATABASES=all` repeats the tests of a database with each.
pub(crate) const OLDER_DATABASES: [OlderDatabase; 5] = [
    OlderDatabase {
        package: CondaPackage { name: "postgresql=17", folder: "postgres-17", program: "postgres" },
        name: "postgres",
    },
    OlderDatabase {
        package: CondaPackage { name: "postgresql=16", folder: "postgres-16", program: "postgres" },
        name: "postgres",
    },
    OlderDatabase {
        package: CondaPackage { name: "postgresql=15", folder: "postgres-15", program: "postgres" },
        name: "postgres",
    },
    OlderDatabase {
        package: CondaPackage { name: "mysql-server=8.4", folder: "mysql-8.4", program: "mysqld" },
        name: "mysql",
    },
    OlderDatabase {
        package: CondaPackage { name: "mysql-server=8.0", folder: "mysql-8.0", program: "mysqld" },
        name: "mysql",
    },
];

/// A program in conda-forge.
#[derive(Debug)]
pub(crate) struct CondaPackage {
    /// The name, and the line of versions.
    name: &'static str,
    /// The folder under `target/` that it is installed in.
    folder: &'static str,
    /// The name of the program itself.
    program: &'static str,
}

/// A version of a database beside the one that all tests run with.
#[derive(Debug)]
pub(crate) struct OlderDatabase {
    /// The package.
    pub(crate) package: CondaPackage,
    /// The name of the database in the tools directory. The names of its tests contain this word.
    pub(crate) name: &'static str,
}
/// SeaweedFS in conda-forge, an S3-compatible store. Other versions have other options.
const SEAWEEDFS_PACKAGE: &str = "seaweedfs=4.18";
/// The names of Terraform and its AWS provider in conda-forge.
const TERRAFORM_PACKAGES: [&str; 2] = ["terraform=1", "terraform-provider-aws=6"];
/// The API server of Kubernetes, its database and its command in conda-forge.
const KUBERNETES_PACKAGES: [&str; 3] = ["kubernetes-server=1", "kubernetes-client=1", "etcd=3"];
/// The programs of these packages that tests run, each with an argument that it succeeds with.
const KUBERNETES_PROGRAMS: [(&str, &str); 3] =
    [("kube-apiserver", "--version"), ("etcd", "--version"), ("kubectl", "help")];
/// The oldest Node.js that AWS's SDK runs on.
const OLDEST_NODE: u32 = 20;

/// Makes the environment unless it is there with the same pins, and answers its interpreter.
///
/// # Errors
/// When Python, its venv module or a package is missing and cannot be installed.
pub(crate) fn python(target: &Path) -> Result<PathBuf> {
    let pins = fs::read_to_string(root().join(REQUIREMENTS))? + COLLECTIONS;
    let directory = target.join("python");
    let interpreter = directory.join("bin/python");
    // Written last: an environment without it was not finished.
    let stamp = directory.join("requirements.txt");
    if fs::read_to_string(&stamp).is_ok_and(|made| made == pins) && exists(&interpreter, "--version") {
        return Ok(interpreter);
    }
    if directory.exists() {
        fs::remove_dir_all(&directory).context("cannot remove the old Python environment")?;
    }
    let base = interpreter_with_venv(&directory)?;
    say(format_args!("python environment: made by {base} in {}", directory.display()))?;
    Step::new("python packages", &interpreter)
        .args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--requirement", REQUIREMENTS])
        .run()?;
    // To compile all of its modules takes a minute, and the tests need a few.
    Step::new("ansible's collections", &interpreter)
        .args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-deps", "--no-compile"])
        .args([COLLECTIONS])
        .run()?;
    fs::write(&stamp, pins)?;
    Ok(interpreter)
}

/// Makes an empty environment with the first interpreter that can; on Debian, as root, installs what is missing.
fn interpreter_with_venv(directory: &Path) -> Result<&'static str> {
    let make = |base: &'static str| -> Result<bool> {
        if !exists(base, "--version") {
            return Ok(false);
        }
        let step = Step::new("python environment", base).args(["-m", "venv", "--clear"]).args([directory]);
        Ok(step.capture()?.0)
    };
    if make("python3")? {
        return Ok("python3");
    }
    debian_packages(&["python3", "python3-venv"])?;
    // Debian's own, should another python3 stand before it on the path.
    for base in ["python3", "/usr/bin/python3"] {
        if make(base)? {
            return Ok(base);
        }
    }
    bail!("python3-venv is installed and still makes no environment")
}

/// Makes a folder with a link to Node.js and the packages beside it, unless it is there with the same pins, and answers
/// the link.
///
/// # Errors
/// When Node.js is missing or too old, or a package cannot be installed.
pub(crate) fn javascript(target: &Path) -> Result<PathBuf> {
    let directory = target.join("javascript");
    let interpreter = directory.join("node");
    let pins = fs::read_to_string(root().join(PACKAGES_FOLDER).join("package-lock.json"))?;
    // Written last: a folder without it was not finished.
    let stamp = directory.join("installed.json");
    if fs::read_to_string(&stamp).is_ok_and(|made| made == pins) && exists(&interpreter, "--version") {
        return Ok(interpreter);
    }
    if !exists("node", "--version") || !exists("npm", "--version") {
        debian_packages(&["nodejs", "npm"])?;
    }
    let (_, version) = Step::new("node", "node").args(["--version"]).capture()?;
    let major = version.trim().trim_start_matches('v').split('.').next().and_then(|major| major.parse::<u32>().ok());
    ensure!(
        major.is_some_and(|major| major >= OLDEST_NODE),
        "Node.js {OLDEST_NODE} or newer is missing; there is {}",
        version.trim()
    );
    if directory.exists() {
        fs::remove_dir_all(&directory).context("cannot remove the old packages of JavaScript")?;
    }
    fs::create_dir_all(&directory)?;
    for file in PACKAGES {
        fs::copy(root().join(PACKAGES_FOLDER).join(file), directory.join(file))?;
    }
    Step::new("javascript packages", "npm")
        .args(["ci", "--silent", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix"])
        .args([&directory])
        .run()?;
    std::os::unix::fs::symlink(on_path("node")?, &interpreter)?;
    fs::write(&stamp, pins)?;
    Ok(interpreter)
}

/// Looks for the programs that make networks and delays on them. On Debian, as root, it installs the missing ones.
///
/// # Errors
/// When a tool is missing and cannot be installed.
pub(crate) fn network_tools() -> Result<()> {
    if ["ip", "vde_switch", "wirefilter"].into_iter().all(|tool| on_path(tool).is_ok()) {
        return Ok(());
    }
    debian_packages(&["iproute2", "vde-switch", "vde-wirefilter"])
}

/// Installs packages on Debian, as root.
fn debian_packages(packages: &[&str]) -> Result<()> {
    if !rustix::process::geteuid().is_root() || !exists("apt-get", "--version") {
        bail!("{0} is missing (on Debian: apt-get install {0})", packages.join(" "));
    }
    update_debian_lists()?;
    Step::new("debian packages", "apt-get")
        .args(["install", "--quiet", "--yes", "--no-install-recommends"])
        .args(packages)
        .env("DEBIAN_FRONTEND", "noninteractive")
        .run()
}

/// Fetches the lists of Debian's packages, unless this run has done so.
fn update_debian_lists() -> Result<()> {
    static ARE_FRESH: AtomicBool = AtomicBool::new(false);
    if !ARE_FRESH.load(Ordering::Relaxed) {
        Step::new("debian packages", "apt-get").args(["update", "--quiet"]).run()?;
        ARE_FRESH.store(true, Ordering::Relaxed);
    }
    Ok(())
}

/// strace; on Debian, as root, installed when it is missing.
///
/// # Errors
/// When it is missing and cannot be installed.
pub(crate) fn strace() -> Result<PathBuf> {
    if !exists("strace", "--version") {
        debian_packages(&["strace"])?;
    }
    on_path("strace")
}

/// Chromium without its windows and menus, which takes half of the processor time; on Debian, as root, installed
/// when it is missing. Elsewhere the whole browser will do.
///
/// # Errors
/// Chromium is missing and cannot be installed.
pub(crate) fn chromium() -> Result<PathBuf> {
    const SHELL: &str = "chromium-headless-shell";
    if on_path(SHELL).is_err()
        && let Err(error) = debian_packages(&[SHELL, "fonts-liberation"])
    {
        return on_path("chromium").map_err(|_| error);
    }
    on_path(SHELL)
}

/// The library that gives a program another time; on Debian, as root, installed when it is missing.
///
/// # Errors
/// When it is missing and cannot be installed.
pub(crate) fn faketime() -> Result<PathBuf> {
    // Distributions have it in a folder of the machine's kind, or without one.
    let found = || {
        let kinds = fs::read_dir("/usr/lib").into_iter().flatten().flatten().map(|entry| entry.path());
        let folders = kinds.chain(["/usr/lib".into(), "/usr/lib64".into()]);
        folders.map(|folder| folder.join("faketime/libfaketimeMT.so.1")).find(|library| library.is_file())
    };
    if let Some(found) = found() {
        return Ok(found);
    }
    debian_packages(&["libfaketime"])?;
    found().context("libfaketime is installed and not found")
}

/// Go with what services in it need; on Debian, as root, installed when something is missing.
///
/// # Errors
/// When something is missing and cannot be installed.
pub(crate) fn go() -> Result<PathBuf> {
    let has_libraries = GO_LIBRARIES.iter().all(|library| Path::new("/usr/share/gocode/src").join(library).is_dir());
    let has_programs =
        ["go", "protoc-gen-go", "protoc-gen-go-grpc"].into_iter().all(|program| on_path(program).is_ok());
    if !has_libraries || !has_programs {
        debian_packages(&GO_PACKAGES)?;
    }
    on_path("go")
}

/// Looks for jq; on Debian, as root, it is installed when it is missing.
///
/// # Errors
/// When it is missing and cannot be installed.
pub(crate) fn jq() -> Result<()> {
    if exists("jq", "--version") { Ok(()) } else { debian_packages(&["jq"]) }
}

/// The library of SoftHSM; on Debian, as root, it is installed when it is missing.
///
/// # Errors
/// When it is missing and cannot be installed.
pub(crate) fn softhsm() -> Result<PathBuf> {
    if !exists("softhsm2-util", "--version") {
        debian_packages(&["softhsm2"])?;
    }
    let found = SOFTHSM_LIBRARIES.iter().map(PathBuf::from).find(|library| library.is_file());
    found.with_context(|| format!("SoftHSM's library is none of {}", SOFTHSM_LIBRARIES.join(", ")))
}

/// The directory of PostgreSQL's server programs: the newest ones from conda-forge, or else the distribution's. On
/// Debian, as root, these are installed when they are missing.
///
/// # Errors
/// When they are missing and cannot be installed.
pub(crate) fn postgres(target: &Path) -> Result<PathBuf> {
    if exists("micromamba", "--version") && nobody_may_enter(target) {
        return conda_package(target, &POSTGRES);
    }
    if let Some(found) = newest_postgres() {
        return Ok(found);
    }
    // Debian's package makes a database and starts it, unless it finds this setting.
    let settings = Path::new("/etc/postgresql-common/createcluster.d");
    let file = settings.join("none-for-tests.conf");
    if rustix::process::geteuid().is_root() {
        fs::create_dir_all(settings).context("cannot tell PostgreSQL's package to start nothing")?;
        fs::write(&file, "create_main_cluster = false\n")?;
    }
    let installed = debian_packages(&["postgresql"]);
    // A person who installs the package later wants its usual behaviour.
    if file.exists() {
        fs::remove_file(file)?;
    }
    installed?;
    newest_postgres().context("PostgreSQL is installed and has no initdb in /usr/lib/postgresql")
}

/// Returns whether a server under that directory can run as another user than root, which PostgreSQL refuses.
fn nobody_may_enter(directory: &Path) -> bool {
    let is_open = |part: &Path| fs::metadata(part).is_ok_and(|part| part.permissions().mode() & 0o001 != 0);
    !rustix::process::geteuid().is_root() || directory.ancestors().all(is_open)
}

/// PgBouncer; on Debian, as root, installed when it is missing.
///
/// # Errors
/// When it is missing and cannot be installed.
pub(crate) fn pgbouncer() -> Result<PathBuf> {
    // Users other than root may not have this folder on their search path.
    let found = || {
        on_path("pgbouncer").ok().or_else(|| Some("/usr/sbin/pgbouncer".into()).filter(|path: &PathBuf| path.is_file()))
    };
    if let Some(found) = found() {
        return Ok(found);
    }
    // Debian starts the service of a package, unless this program forbids it.
    let policy = Path::new("/usr/sbin/policy-rc.d");
    let is_ours = rustix::process::geteuid().is_root() && !policy.exists();
    if is_ours {
        fs::write(policy, "#!/bin/sh\nexit 101\n").context("cannot tell PgBouncer's package to start nothing")?;
        fs::set_permissions(policy, fs::Permissions::from_mode(0o755))?;
    }
    let installed = debian_packages(&["pgbouncer"]);
    if is_ours {
        fs::remove_file(policy)?;
    }
    installed?;
    found().context("PgBouncer is installed and not found")
}

/// Distributions keep the versions beside each other, and none on the search path.
fn newest_postgres() -> Option<PathBuf> {
    let versions = fs::read_dir("/usr/lib/postgresql").ok()?.flatten();
    let version = |path: &Path| path.file_name()?.to_str()?.parse::<u32>().ok();
    let newest = versions.map(|entry| entry.path()).max_by_key(|path| version(path))?.join("bin");
    newest.join("initdb").is_file().then_some(newest)
}

/// The directory of MariaDB's programs; on Debian, as root, installed when they are missing. These packages have no
/// service.
///
/// # Errors
/// When they are missing and cannot be installed.
pub(crate) fn mariadb() -> Result<PathBuf> {
    if on_path("mariadb-install-db").is_err() || on_path("my_print_defaults").is_err() {
        debian_packages(&["mariadb-server-core", "mariadb-client-core"])?;
    }
    let program = on_path("mariadb-install-db")?;
    Ok(program.parent().context("mariadb-install-db is in no directory")?.to_owned())
}

/// The directory of MongoDB's server: the one on the search path, or one from conda-forge under `target/`.
///
/// # Errors
/// When there is none, and no micromamba to install it.
pub(crate) fn mongodb(target: &Path) -> Result<PathBuf> {
    match on_path(MONGODB.program) {
        Ok(server) => Ok(server.parent().context("mongod is in no directory")?.to_owned()),
        Err(_) => conda_package(target, &MONGODB),
    }
}

/// The directory of MySQL's server, from conda-forge. One on the search path could be MariaDB's, which has the same
/// name.
///
/// # Errors
/// As for [`conda_package`].
pub(crate) fn mysql(target: &Path) -> Result<PathBuf> {
    conda_package(target, &MYSQL)
}

/// The directory of a package's programs under `target/`, installed when it is missing there.
///
/// # Errors
/// When there is no micromamba to install it.
pub(crate) fn conda_package(target: &Path, package: &CondaPackage) -> Result<PathBuf> {
    let directory = target.join(package.folder);
    let programs = directory.join("bin");
    if !exists(programs.join(package.program), "--version") {
        conda_forge(package.program, &directory, &[package.name])?;
    }
    Ok(programs)
}

/// The folder with `prometheus` and `promtool`, from Debian.
///
/// # Errors
/// As for [`unpacked`].
pub(crate) fn prometheus(target: &Path) -> Result<PathBuf> {
    // Debian 13 has `promtool` in a package of its own.
    unpacked(target, "prometheus", "prometheus")?;
    unpacked(target, "promtool", "promtool")
}

/// The folder with a program of one of Debian's packages. The package is unpacked under `target/`, because its
/// installation would start a service.
///
/// # Errors
/// When the package cannot be had.
pub(crate) fn unpacked(target: &Path, package: &str, program: &str) -> Result<PathBuf> {
    let directory = target.join("tools/unpacked");
    let programs = directory.join("usr/bin");
    if exists(programs.join(program), "--version") {
        return Ok(programs);
    }
    unpack(&directory, &[package], program)?;
    Ok(programs)
}

/// Returns the directory into which rsyslog, its TLS driver and their libraries are unpacked. Installing the package
/// would replace the system's syslog service.
///
/// # Errors
/// A package cannot be downloaded.
pub(crate) fn rsyslog(target: &Path) -> Result<PathBuf> {
    let directory = target.join("tools/rsyslog");
    // The server is unpacked last.
    if !directory.join("usr/sbin/rsyslogd").is_file() {
        unpack(&directory, &["libestr0", "libfastjson4", "rsyslog-gnutls", "rsyslog"], "rsyslogd")?;
    }
    Ok(directory)
}

/// Downloads the Debian packages that provide `program` and extracts them into a directory.
fn unpack(directory: &Path, packages: &[&str], program: &str) -> Result<()> {
    let script = r#"cd "$1" && apt-get download "$0" && dpkg-deb --extract "$0"_*.deb . && rm "$0"_*.deb"#;
    for package in packages {
        let missing = || format!("{program} is missing, and Debian's package {package} cannot be unpacked");
        if rustix::process::geteuid().is_root() {
            update_debian_lists().with_context(missing)?;
        }
        fs::create_dir_all(directory)?;
        let step = Step::new("debian package", "sh").args(["-euc", script, package]).args([directory]);
        step.run().with_context(missing)?;
    }
    Ok(())
}

/// The AWS CLI 2, from conda-forge.
///
/// # Errors
/// As for [`conda_package`].
pub(crate) fn aws_cli(target: &Path) -> Result<PathBuf> {
    Ok(conda_package(target, &AWS_CLI)?.join(AWS_CLI.program))
}

/// The sops binary, from conda-forge.
///
/// # Errors
/// If it is missing and micromamba cannot install it.
pub(crate) fn sops(target: &Path) -> Result<PathBuf> {
    let directory = target.join(SOPS.folder);
    let program = directory.join("bin").join(SOPS.program);
    // `sops --version` would ask the internet for a newer release.
    if !exists(&program, "--help") {
        conda_forge(SOPS.program, &directory, &[SOPS.name])?;
    }
    Ok(program)
}

/// The program of SeaweedFS, from conda-forge under `target/`.
///
/// # Errors
/// When there is none, and no micromamba to install it.
pub(crate) fn seaweedfs(target: &Path) -> Result<PathBuf> {
    let directory = target.join("seaweedfs");
    let program = directory.join("bin/weed");
    if !exists(&program, "version") {
        conda_forge("seaweedfs", &directory, &[SEAWEEDFS_PACKAGE])?;
    }
    Ok(program)
}

/// The directory of Terraform and its AWS provider, from conda-forge under `target/`.
///
/// # Errors
/// When there is none, and no micromamba to install it.
pub(crate) fn terraform(target: &Path) -> Result<PathBuf> {
    let directory = target.join("terraform");
    if !exists(directory.join("bin/terraform"), "-version") || !directory.join("plugins").is_dir() {
        conda_forge("terraform", &directory, &TERRAFORM_PACKAGES)?;
    }
    Ok(directory)
}

/// The directory of Kubernetes' programs, from conda-forge under `target/`.
///
/// # Errors
/// When there is none, and no micromamba to install it.
pub(crate) fn kubernetes(target: &Path) -> Result<PathBuf> {
    let directory = target.join("kubernetes");
    let programs = directory.join("bin");
    if !KUBERNETES_PROGRAMS.into_iter().all(|(program, argument)| exists(programs.join(program), argument)) {
        conda_forge("kubernetes", &directory, &KUBERNETES_PACKAGES)?;
    }
    Ok(programs)
}

/// A clean Debian under `target/`, installed when it is missing there. It is of this machine's release, so programs that
/// were built here run in it.
///
/// # Errors
/// When this process may not change its root directory, or Debian cannot be installed.
pub(crate) fn debian(target: &Path) -> Result<PathBuf> {
    may_change_root()?;
    let directory = target.join("debian");
    if directory.is_dir() {
        return Ok(directory);
    }
    if !exists("debootstrap", "--version") {
        debian_packages(&["debootstrap"])?;
    }
    let system = fs::read_to_string("/etc/os-release").context("the release of this machine's Debian is not known")?;
    let release = system.lines().find_map(|line| line.strip_prefix("VERSION_CODENAME="));
    let release = release.context("/etc/os-release does not name a release of Debian")?;
    // A folder with the other name is whole.
    let unfinished = target.join("debian.part");
    if unfinished.exists() {
        fs::remove_dir_all(&unfinished).context("cannot remove an unfinished Debian")?;
    }
    // Mounts of debootstrap end with it, even if it is killed.
    let debootstrap = ["--mount", "debootstrap", "--variant=minbase", release];
    let (is_made, said) = Step::new("clean debian", "unshare").args(debootstrap).args([&unfinished]).capture()?;
    ensure!(is_made, "debootstrap cannot install Debian {release}: {}", said.trim());
    fs::rename(&unfinished, &directory)?;
    Ok(directory)
}

/// Installs packages of conda-forge in a directory of their own.
fn conda_forge(name: &'static str, directory: &Path, packages: &[&str]) -> Result<()> {
    ensure!(exists("micromamba", "--version"), "{name} is missing, and micromamba, which would install it");
    Step::new(name, "micromamba")
        .args(["create", "--quiet", "--yes", "--override-channels", "--channel", "conda-forge", "--prefix"])
        .args([directory])
        .args(packages)
        .run()
}

fn on_path(program: &str) -> Result<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let found = env::split_paths(&path).map(|directory| directory.join(program)).find(|program| program.is_file());
    found.with_context(|| format!("{program} is not on the search path"))
}

/// Returns whether a server can be traced. It is not dumpable, so that takes root, and a system that lets root do it.
///
/// # Errors
/// When it cannot.
pub(crate) fn may_trace() -> Result<()> {
    ensure!(rustix::process::geteuid().is_root(), "tracing a server takes root");
    let step = Step::new("strace", "strace").args(["-qq", "-e", "trace=none", "true"]);
    ensure!(step.capture()?.0, "strace may not trace here");
    Ok(())
}

/// Returns whether small disks can be mounted.
///
/// # Errors
/// When they cannot.
pub(crate) fn may_mount(target: &Path) -> Result<()> {
    let place = target.join("mounted");
    fs::create_dir_all(&place)?;
    let mount = Step::new("mount", "mount").args(["-t", "tmpfs", "-o", "size=64k", "tmpfs"]).args([&place]);
    let (mounted, said) = mount.capture()?;
    ensure!(mounted, "a tmpfs cannot be mounted here: {}", said.trim());
    Step::new("mount", "umount").args([&place]).run()
}

/// Returns whether a program can have a root directory, processes and mounts of its own.
///
/// # Errors
/// When it cannot.
pub(crate) fn may_change_root() -> Result<()> {
    ensure!(rustix::process::geteuid().is_root(), "a clean Debian takes root");
    let step = Step::new("own processes", "unshare").args(["--pid", "--fork", "--kill-child", "--mount-proc", "true"]);
    let (may, said) = step.capture()?;
    ensure!(may, "a program cannot have processes and mounts of its own here: {}", said.trim());
    Ok(())
}

/// A cargo tool of a pinned version under `target/tools`, installed when it is missing there: from conda-forge, or
/// else from its source.
///
/// # Errors
/// When it cannot be installed.
pub(crate) fn cargo_tool(target: &Path, package: &'static str, version: &'static str) -> Result<PathBuf> {
    let folder = target.join(format!("tools/{package}-{version}"));
    let program = folder.join("bin").join(package);
    if exists(&program, "--version") {
        return Ok(program);
    }
    if conda_forge(package, &folder, &[&format!("{package}={version}")]).is_ok() {
        return Ok(program);
    }
    // Neither optimized nor for debuggers: it is made once and runs for seconds.
    Step::cargo("install")
        .args(["install", "--quiet", "--debug", "--locked", "--force", "--version", version, package, "--root"])
        .args([&folder])
        .env("CARGO_PROFILE_DEV_DEBUG", "false")
        .run_in_background()
        .with_context(|| format!("{package} is missing"))?;
    Ok(program)
}
