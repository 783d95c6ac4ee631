//! Finds or installs the external dependencies of the tests and of release builds.
//!
//! * Under `target/`, at pinned versions: a Python environment with boto3, the AWS CLI, Ansible and grpcio, and a
//!   Node.js environment with the AWS SDK, grpc-js and pg.
//! * Tools: AWS CLI v2, Go, strace, libfaketime, Chromium, OpenSSL, SoftHSM, Terraform, sops, Helm, RPM and minisign.
//! * Servers: PostgreSQL, PgBouncer, MariaDB, MySQL, MongoDB, SeaweedFS, Prometheus, Vault and the Kubernetes API
//!   server.
//! * Minimal Debian root file systems, and a C compiler that targets an older glibc.
//!
//! Missing Debian packages are installed only when running as root on Debian. This module also checks for the
//! privileges to trace, mount and chroot.

use std::env;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, bail, ensure};

use crate::step::{Step, exists, print_status, root};

const REQUIREMENTS: &str = "tests/clients/python/requirements.txt";

/// The pinned Ansible collections. No smaller PyPI package includes the AWS collections.
const COLLECTIONS: &str = "ansible==12.3.0";

/// The files that pin the JavaScript packages and their dependencies.
const PACKAGES: [&str; 3] = ["package.json", "package-lock.json", ".npmrc"];
const PACKAGES_DIR: &str = "tests/clients/javascript";
/// Locations of the SoftHSM library in common distributions.
const SOFTHSM_LIBRARIES: &[&str] = &[
    "/usr/lib/softhsm/libsofthsm2.so",
    "/usr/lib64/pkcs11/libsofthsm2.so",
    "/usr/lib64/softhsm/libsofthsm2.so",
    "/usr/local/lib/softhsm/libsofthsm2.so",
];
/// Debian packages for Go and its gRPC libraries and code generators.
const GO_PACKAGES: [&str; 6] = [
    "golang-go",
    "golang-google-grpc-dev",
    "golang-google-protobuf-dev",
    "golang-github-lib-pq-dev",
    "protoc-gen-go",
    "protoc-gen-go-grpc",
];
/// The import paths of the Go libraries.
const GO_LIBRARIES: [&str; 3] = ["google.golang.org/grpc", "google.golang.org/protobuf", "github.com/lib/pq"];
/// The latest major version of PostgreSQL.
const POSTGRES: CondaPackage = CondaPackage { name: "postgresql=18", directory: "postgres-18", program: "postgres" };
/// The major version of MongoDB that the tests were written for.
const MONGODB: CondaPackage = CondaPackage { name: "mongodb=8", directory: "mongodb", program: "mongod" };
/// AWS CLI v2. PyPI only has v1.
const AWS_CLI: CondaPackage = CondaPackage { name: "awscli=2", directory: "aws-cli", program: "aws" };
const SOPS: CondaPackage = CondaPackage { name: "go-sops=3", directory: "sops", program: "sops" };
/// Vault, a source for `conclave import`.
const VAULT: CondaPackage = CondaPackage { name: "vault=2", directory: "vault", program: "vault" };
const COMPOSE: CondaPackage =
    CondaPackage { name: "docker-compose", directory: "docker-compose", program: "docker-compose" };
/// The latest major version of MySQL.
const MYSQL: CondaPackage = CondaPackage { name: "mysql-server=9", directory: "mysql-9", program: "mysqld" };

/// Older database versions that are still in common use. `CONCLAVE_TEST_DATABASES=all` repeats the database tests
/// against each one.
pub(crate) const OLDER_DATABASES: [OlderDatabase; 5] = [
    OlderDatabase {
        package: CondaPackage { name: "postgresql=17", directory: "postgres-17", program: "postgres" },
        name: "postgres",
    },
    OlderDatabase {
        package: CondaPackage { name: "postgresql=16", directory: "postgres-16", program: "postgres" },
        name: "postgres",
    },
    OlderDatabase {
        package: CondaPackage { name: "postgresql=15", directory: "postgres-15", program: "postgres" },
        name: "postgres",
    },
    OlderDatabase {
        package: CondaPackage { name: "mysql-server=8.4", directory: "mysql-8.4", program: "mysqld" },
        name: "mysql",
    },
    OlderDatabase {
        package: CondaPackage { name: "mysql-server=8.0", directory: "mysql-8.0", program: "mysqld" },
        name: "mysql",
    },
];

#[derive(Debug)]
pub(crate) struct CondaPackage {
    /// The package name with a version constraint.
    name: &'static str,
    /// The installation directory under `target/`.
    directory: &'static str,
    /// The name of the executable.
    program: &'static str,
}

/// A database version other than the one that the tests use by default.
#[derive(Debug)]
pub(crate) struct OlderDatabase {
    pub(crate) package: CondaPackage,
    /// The name of the database in the tools directory. The names of its tests contain this word.
    pub(crate) name: &'static str,
}
/// SeaweedFS, an S3-compatible store, on conda-forge. Pinned, because its options differ between versions.
const SEAWEEDFS_PACKAGE: &str = "seaweedfs=4.18";
/// The conda-forge packages for Terraform and its AWS provider.
const TERRAFORM_PACKAGES: [&str; 2] = ["terraform=1", "terraform-provider-aws=6"];
/// The conda-forge packages for the Kubernetes API server, kubectl, Helm and etcd.
const KUBERNETES_PACKAGES: [&str; 4] = ["kubernetes-server=1", "kubernetes-client=1", "kubernetes-helm", "etcd=3"];
/// The binaries from these packages that tests run, each with an argument that makes it exit successfully.
const KUBERNETES_PROGRAMS: [(&str, &str); 4] =
    [("kube-apiserver", "--version"), ("etcd", "--version"), ("kubectl", "help"), ("helm", "version")];
/// The C compiler for release builds.
const GCC_VERSION: &str = "14.3.0";
/// The minimum Node.js version for the AWS SDK.
const MIN_NODE_VERSION: u32 = 20;

/// Returns the interpreter of the Python environment, rebuilding the environment if it is missing or the pins changed.
pub(crate) fn python(target: &Path) -> Result<PathBuf> {
    let pins = fs::read_to_string(root().join(REQUIREMENTS))? + COLLECTIONS;
    let directory = target.join("python");
    let interpreter = directory.join("bin/python");
    // The stamp is written last, so an environment without it is incomplete.
    let stamp = directory.join("requirements.txt");
    if fs::read_to_string(&stamp).is_ok_and(|created| created == pins) && exists(&interpreter, "--version") {
        return Ok(interpreter);
    }
    if directory.exists() {
        fs::remove_dir_all(&directory).context("cannot remove the old Python environment")?;
    }
    let base = interpreter_with_venv(&directory)?;
    print_status(format_args!("python environment: created with {base} in {}", directory.display()))?;
    Step::new("python packages", &interpreter)
        .args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--requirement", REQUIREMENTS])
        .run()?;
    // Skip bytecode compilation: it takes a minute, and the tests use only a few modules.
    Step::new("ansible collections", &interpreter)
        .args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-deps", "--no-compile"])
        .args([COLLECTIONS])
        .run()?;
    fs::write(&stamp, pins)?;
    Ok(interpreter)
}

/// Creates an empty virtual environment with the first interpreter that supports `venv`, installing Python if
/// necessary.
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
    // Fall back to Debian's python3, in case another one precedes it on `PATH`.
    for base in ["python3", "/usr/bin/python3"] {
        if make(base)? {
            return Ok(base);
        }
    }
    bail!("cannot create a virtual environment, although python3-venv is installed")
}

/// Returns a symlink to Node.js in a directory with the pinned packages. The directory is rebuilt if it is missing or
/// the pins changed.
pub(crate) fn javascript(target: &Path) -> Result<PathBuf> {
    let directory = target.join("javascript");
    let interpreter = directory.join("node");
    let pins = fs::read_to_string(root().join(PACKAGES_DIR).join("package-lock.json"))?;
    // The stamp is written last, so a directory without it is incomplete.
    let stamp = directory.join("installed.json");
    if fs::read_to_string(&stamp).is_ok_and(|created| created == pins) && exists(&interpreter, "--version") {
        return Ok(interpreter);
    }
    if !exists("node", "--version") || !exists("npm", "--version") {
        debian_packages(&["nodejs", "npm"])?;
    }
    let (_, version) = Step::new("node", "node").args(["--version"]).capture()?;
    let major = version.trim().trim_start_matches('v').split('.').next().and_then(|major| major.parse::<u32>().ok());
    ensure!(
        major.is_some_and(|major| major >= MIN_NODE_VERSION),
        "Node.js {MIN_NODE_VERSION} or newer is required; found {}",
        version.trim()
    );
    if directory.exists() {
        fs::remove_dir_all(&directory).context("cannot remove the old JavaScript packages")?;
    }
    fs::create_dir_all(&directory)?;
    for file in PACKAGES {
        fs::copy(root().join(PACKAGES_DIR).join(file), directory.join(file))?;
    }
    Step::new("javascript packages", "npm")
        .args(["ci", "--silent", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix"])
        .args([&directory])
        .run()?;
    std::os::unix::fs::symlink(on_path("node")?, &interpreter)?;
    fs::write(&stamp, pins)?;
    Ok(interpreter)
}

/// Ensures that the tools for virtual networks and link delays are installed.
pub(crate) fn network_tools() -> Result<()> {
    if ["ip", "vde_switch", "wirefilter"].into_iter().all(|tool| on_path(tool).is_ok()) {
        return Ok(());
    }
    debian_packages(&["iproute2", "vde-switch", "vde-wirefilter"])
}

/// Installs a Debian package unless its `program` is already installed.
pub(crate) fn debian_program(program: &str, package: &str) -> Result<()> {
    // `/usr/sbin` may not be on the `PATH` of a non-root user.
    let is_installed = on_path(program).is_ok() || Path::new("/usr/sbin").join(program).is_file();
    if is_installed { Ok(()) } else { debian_packages(&[package]) }
}

/// Returns the path of a C compiler that links against the given glibc version, installing it if necessary.
pub(crate) fn portable_compiler(target: &Path, glibc: &str) -> Result<PathBuf> {
    let platform = if cfg!(target_arch = "aarch64") { "linux-aarch64" } else { "linux-64" };
    let directory = target.join(format!("tools/gcc-{GCC_VERSION}-glibc-{glibc}"));
    let compiler = directory.join(format!("bin/{}-conda-linux-gnu-gcc", env::consts::ARCH));
    if !exists(&compiler, "--version") {
        let packages = [format!("gcc_impl_{platform}={GCC_VERSION}"), format!("sysroot_{platform}={glibc}")];
        conda_forge("the release compiler", &directory, &packages.each_ref().map(String::as_str))?;
    }
    // conda-forge's specs file adds the installation directory to the RPATH of every binary. Without the file, GCC
    // uses its built-in specs.
    let specs = PathBuf::from(Step::new("compiler", &compiler).args(["-print-file-name=specs"]).output()?);
    if specs.is_absolute() {
        fs::remove_file(specs)?;
    }
    Ok(compiler)
}

/// Installs Debian packages. Fails unless running as root on Debian.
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

/// Runs `apt-get update`, at most once per run.
fn update_debian_lists() -> Result<()> {
    static UPDATED: AtomicBool = AtomicBool::new(false);
    if !UPDATED.load(Ordering::Relaxed) {
        Step::new("debian packages", "apt-get").args(["update", "--quiet"]).run()?;
        UPDATED.store(true, Ordering::Relaxed);
    }
    Ok(())
}

/// Returns the path of strace, installing it if necessary.
pub(crate) fn strace() -> Result<PathBuf> {
    if !exists("strace", "--version") {
        debian_packages(&["strace"])?;
    }
    on_path("strace")
}

/// Returns the path of the Chromium headless shell, which uses half the CPU time of the full browser. Falls back to the
/// full browser if the shell cannot be installed.
pub(crate) fn chromium() -> Result<PathBuf> {
    const SHELL: &str = "chromium-headless-shell";
    if on_path(SHELL).is_err()
        && let Err(error) = debian_packages(&[SHELL, "fonts-liberation"])
    {
        return on_path("chromium").map_err(|_| error);
    }
    on_path(SHELL)
}

/// Returns the path of libfaketime, installing it if necessary.
pub(crate) fn faketime() -> Result<PathBuf> {
    // The library may or may not be in a multiarch directory, depending on the distribution.
    let found = || {
        let kinds = fs::read_dir("/usr/lib").into_iter().flatten().flatten().map(|entry| entry.path());
        let dirs = kinds.chain(["/usr/lib".into(), "/usr/lib64".into()]);
        dirs.map(|dir| dir.join("faketime/libfaketimeMT.so.1")).find(|library| library.is_file())
    };
    if let Some(found) = found() {
        return Ok(found);
    }
    debian_packages(&["libfaketime"])?;
    found().context("cannot find libfaketime after installing it")
}

/// Returns the path of Go, installing it and its gRPC libraries and generators if necessary.
pub(crate) fn go() -> Result<PathBuf> {
    let has_libraries = GO_LIBRARIES.iter().all(|library| Path::new("/usr/share/gocode/src").join(library).is_dir());
    let has_programs =
        ["go", "protoc-gen-go", "protoc-gen-go-grpc"].into_iter().all(|program| on_path(program).is_ok());
    if !has_libraries || !has_programs {
        debian_packages(&GO_PACKAGES)?;
    }
    on_path("go")
}

/// Ensures that Vim is installed.
pub(crate) fn vim() -> Result<()> {
    if exists("vim", "--version") { Ok(()) } else { debian_packages(&["vim"]) }
}

/// Ensures that jq is installed.
pub(crate) fn jq() -> Result<()> {
    if exists("jq", "--version") { Ok(()) } else { debian_packages(&["jq"]) }
}

/// Installs the `openssl` command if necessary. The test identity provider creates its certificates with it.
pub(crate) fn openssl() -> Result<()> {
    if exists("openssl", "version") { Ok(()) } else { debian_packages(&["openssl"]) }
}

/// Returns the path of the SoftHSM library, installing it if necessary.
pub(crate) fn softhsm() -> Result<PathBuf> {
    if !exists("softhsm2-util", "--version") {
        debian_packages(&["softhsm2"])?;
    }
    let found = SOFTHSM_LIBRARIES.iter().map(PathBuf::from).find(|library| library.is_file());
    found.with_context(|| format!("cannot find the SoftHSM library; tried {}", SOFTHSM_LIBRARIES.join(", ")))
}

/// Returns the directory of the PostgreSQL server binaries, installing them if necessary. Prefers the latest version
/// from conda-forge over the distribution's version.
pub(crate) fn postgres(target: &Path) -> Result<PathBuf> {
    if exists("micromamba", "--version") && is_accessible_without_root(target) {
        return conda_package(target, &POSTGRES);
    }
    if let Some(found) = newest_postgres() {
        return Ok(found);
    }
    // Without this setting, the Debian package creates and starts a database cluster.
    let settings = Path::new("/etc/postgresql-common/createcluster.d");
    let file = settings.join("none-for-tests.conf");
    if rustix::process::geteuid().is_root() {
        fs::create_dir_all(settings).context("cannot stop the PostgreSQL package from starting a server")?;
        fs::write(&file, "create_main_cluster = false\n")?;
    }
    let installed = debian_packages(&["postgresql"]);
    // Restore the default behavior for anyone who installs the package later.
    if file.exists() {
        fs::remove_file(file)?;
    }
    installed?;
    newest_postgres().context("cannot find initdb in /usr/lib/postgresql after installing PostgreSQL")
}

/// Returns whether an unprivileged user can run a server from `directory`. PostgreSQL refuses to run as root.
fn is_accessible_without_root(directory: &Path) -> bool {
    let is_open = |part: &Path| fs::metadata(part).is_ok_and(|part| part.permissions().mode() & 0o001 != 0);
    !rustix::process::geteuid().is_root() || directory.ancestors().all(is_open)
}

/// Returns the path of PgBouncer, installing it if necessary.
pub(crate) fn pgbouncer() -> Result<PathBuf> {
    // `/usr/sbin` may not be on the `PATH` of a non-root user.
    let found = || {
        on_path("pgbouncer").ok().or_else(|| Some("/usr/sbin/pgbouncer".into()).filter(|path: &PathBuf| path.is_file()))
    };
    if let Some(found) = found() {
        return Ok(found);
    }
    // Debian starts a package's service on installation unless this script forbids it.
    let policy = Path::new("/usr/sbin/policy-rc.d");
    let is_ours = rustix::process::geteuid().is_root() && !policy.exists();
    if is_ours {
        fs::write(policy, "#!/bin/sh\nexit 101\n")
            .context("cannot stop the PgBouncer package from starting its service")?;
        fs::set_permissions(policy, fs::Permissions::from_mode(0o755))?;
    }
    let installed = debian_packages(&["pgbouncer"]);
    if is_ours {
        fs::remove_file(policy)?;
    }
    installed?;
    found().context("cannot find PgBouncer after installing it")
}

/// Finds the latest installed PostgreSQL. Distributions install versions side by side, outside `PATH`.
fn newest_postgres() -> Option<PathBuf> {
    let versions = fs::read_dir("/usr/lib/postgresql").ok()?.flatten();
    let version = |path: &Path| path.file_name()?.to_str()?.parse::<u32>().ok();
    let newest = versions.map(|entry| entry.path()).max_by_key(|path| version(path))?.join("bin");
    newest.join("initdb").is_file().then_some(newest)
}

/// Returns the directory of the MariaDB binaries, installing them if necessary. The packages do not install a system
/// service.
pub(crate) fn mariadb() -> Result<PathBuf> {
    if on_path("mariadb-install-db").is_err() || on_path("my_print_defaults").is_err() {
        debian_packages(&["mariadb-server-core", "mariadb-client-core"])?;
    }
    let program = on_path("mariadb-install-db")?;
    Ok(program.parent().context("the path of mariadb-install-db has no parent directory")?.to_owned())
}

/// Returns the directory of the MongoDB server binary. Uses the binary on `PATH` if there is one, and otherwise
/// installs it from conda-forge.
pub(crate) fn mongodb(target: &Path) -> Result<PathBuf> {
    match on_path(MONGODB.program) {
        Ok(server) => Ok(server.parent().context("the path of mongod has no parent directory")?.to_owned()),
        Err(_) => conda_package(target, &MONGODB),
    }
}

/// Returns the directory of the MySQL server from conda-forge. `PATH` is not searched, because MariaDB's server has the
/// same name.
pub(crate) fn mysql(target: &Path) -> Result<PathBuf> {
    conda_package(target, &MYSQL)
}

/// Returns the `bin` directory of a conda-forge package under `target/`, installing it with micromamba if necessary.
pub(crate) fn conda_package(target: &Path, package: &CondaPackage) -> Result<PathBuf> {
    let directory = target.join(package.directory);
    let programs = directory.join("bin");
    if !exists(programs.join(package.program), "--version") {
        conda_forge(package.program, &directory, &[package.name])?;
    }
    Ok(programs)
}

/// Returns the directory with Debian's `prometheus` and `promtool`.
pub(crate) fn prometheus(target: &Path) -> Result<PathBuf> {
    // Debian 13 ships `promtool` as a separate package.
    unpacked(target, "prometheus", "prometheus")?;
    unpacked(target, "promtool", "promtool")
}

/// Returns the directory that contains `program` from a Debian package. The package is unpacked under `target/`,
/// because installing it would start a service.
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
pub(crate) fn rsyslog(target: &Path) -> Result<PathBuf> {
    let directory = target.join("tools/rsyslog");
    // The server is unpacked last, so its presence means that everything is there.
    if !directory.join("usr/sbin/rsyslogd").is_file() {
        unpack(&directory, &["libestr0", "libfastjson4", "rsyslog-gnutls", "rsyslog"], "rsyslogd")?;
    }
    Ok(directory)
}

/// Downloads the Debian packages that provide `program` and extracts them into a directory.
fn unpack(directory: &Path, packages: &[&str], program: &str) -> Result<()> {
    let script = r#"cd "$1" && apt-get download "$0" && dpkg-deb --extract "$0"_*.deb . && rm "$0"_*.deb"#;
    for package in packages {
        let missing = || format!("{program} is missing, and the Debian package {package} cannot be unpacked");
        if rustix::process::geteuid().is_root() {
            update_debian_lists().with_context(missing)?;
        }
        fs::create_dir_all(directory)?;
        let step = Step::new("debian package", "sh").args(["-euc", script, package]).args([directory]);
        step.run().with_context(missing)?;
    }
    Ok(())
}

/// Returns the path of AWS CLI v2, installing it from conda-forge if necessary.
pub(crate) fn aws_cli(target: &Path) -> Result<PathBuf> {
    Ok(conda_package(target, &AWS_CLI)?.join(AWS_CLI.program))
}

/// Returns the path of sops, installing it from conda-forge if necessary.
pub(crate) fn sops(target: &Path) -> Result<PathBuf> {
    let directory = target.join(SOPS.directory);
    let program = directory.join("bin").join(SOPS.program);
    // `sops --version` would check online for a newer release.
    if !exists(&program, "--help") {
        conda_forge(SOPS.program, &directory, &[SOPS.name])?;
    }
    Ok(program)
}

/// Returns the path of Vault, installing it from conda-forge if necessary.
pub(crate) fn vault(target: &Path) -> Result<PathBuf> {
    Ok(conda_package(target, &VAULT)?.join(VAULT.program))
}

/// Returns the path of the SeaweedFS binary, installing it from conda-forge if necessary.
pub(crate) fn seaweedfs(target: &Path) -> Result<PathBuf> {
    let directory = target.join("seaweedfs");
    let program = directory.join("bin/weed");
    if !exists(&program, "version") {
        conda_forge("seaweedfs", &directory, &[SEAWEEDFS_PACKAGE])?;
    }
    Ok(program)
}

/// Returns the directory of Terraform and its AWS provider, installing them from conda-forge if necessary.
pub(crate) fn terraform(target: &Path) -> Result<PathBuf> {
    let directory = target.join("terraform");
    if !exists(directory.join("bin/terraform"), "-version") || !directory.join("plugins").is_dir() {
        conda_forge("terraform", &directory, &TERRAFORM_PACKAGES)?;
    }
    Ok(directory)
}

/// Returns the directory of the Kubernetes binaries, installing them from conda-forge if necessary.
pub(crate) fn kubernetes(target: &Path) -> Result<PathBuf> {
    let directory = target.join("kubernetes");
    let programs = directory.join("bin");
    if !KUBERNETES_PROGRAMS.into_iter().all(|(program, argument)| exists(programs.join(program), argument)) {
        conda_forge("kubernetes", &directory, &KUBERNETES_PACKAGES)?;
    }
    Ok(programs)
}

/// Returns the directory of Docker Compose, installing it from conda-forge if necessary.
pub(crate) fn docker_compose(target: &Path) -> Result<PathBuf> {
    conda_package(target, &COMPOSE)
}

/// Ensures that the tools for building and signing packages are installed.
pub(crate) fn packaging_tools() -> Result<()> {
    debian_program("rpmbuild", "rpm")?;
    debian_program("minisign", "minisign")
}

/// Returns a minimal Debian root file system under `target/`, bootstrapping it if necessary. It matches the host's
/// release, so that locally built binaries run in it.
///
/// # Errors
/// Fails if this process is not allowed to chroot, or if debootstrap fails.
pub(crate) fn debian(target: &Path) -> Result<PathBuf> {
    bootstrap_debian(&target.join("debian"), &[])
}

/// Like [`debian`], but with systemd, CA certificates and a kernel for virtual machines.
pub(crate) fn bootable_debian(target: &Path) -> Result<PathBuf> {
    bootstrap_debian(
        &target.join("debian-bootable"),
        &["--include=systemd-sysv,linux-image-cloud-amd64,ca-certificates"],
    )
}

fn bootstrap_debian(directory: &Path, options: &[&str]) -> Result<PathBuf> {
    check_can_chroot()?;
    let directory = directory.to_owned();
    if directory.is_dir() {
        return Ok(directory);
    }
    if !exists("debootstrap", "--version") {
        debian_packages(&["debootstrap"])?;
    }
    let system = fs::read_to_string("/etc/os-release").context("cannot determine this machine's Debian release")?;
    let release = system.lines().find_map(|line| line.strip_prefix("VERSION_CODENAME="));
    let release = release.context("/etc/os-release does not specify a Debian release")?;
    // Install under a temporary name, so that a directory with the final name is always complete.
    let unfinished = directory.with_extension("part");
    if unfinished.exists() {
        fs::remove_dir_all(&unfinished).context("cannot remove an incomplete Debian installation")?;
    }
    // A private mount namespace cleans up debootstrap's mounts even if it is killed.
    let debootstrap = Step::new("clean debian", "unshare").args(["--mount", "debootstrap", "--variant=minbase"]);
    let (is_made, said) = debootstrap.args(options).args([release]).args([&unfinished]).capture()?;
    ensure!(is_made, "debootstrap cannot install Debian {release}: {}", said.trim());
    fs::rename(&unfinished, &directory)?;
    Ok(directory)
}

/// Installs conda-forge packages into a dedicated prefix.
fn conda_forge(name: &'static str, directory: &Path, packages: &[&str]) -> Result<()> {
    ensure!(exists("micromamba", "--version"), "{name} is missing, and installing it requires micromamba");
    Step::new(name, "micromamba")
        .args(["create", "--quiet", "--yes", "--override-channels", "--channel", "conda-forge", "--prefix"])
        .args([directory])
        .args(packages)
        .run()
}

fn on_path(program: &str) -> Result<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let found = env::split_paths(&path).map(|directory| directory.join(program)).find(|program| program.is_file());
    found.with_context(|| format!("{program} not found on PATH"))
}

/// Checks that a server can be traced. Servers are not dumpable, so this requires root and a system that allows ptrace.
pub(crate) fn check_can_trace() -> Result<()> {
    ensure!(rustix::process::geteuid().is_root(), "tracing a server requires root");
    let step = Step::new("strace", "strace").args(["-qq", "-e", "trace=none", "true"]);
    ensure!(step.capture()?.0, "strace is not allowed to trace on this machine");
    Ok(())
}

/// Checks that a tmpfs can be mounted.
pub(crate) fn check_can_mount(target: &Path) -> Result<()> {
    let place = target.join("mounted");
    fs::create_dir_all(&place)?;
    let mount = Step::new("mount", "mount").args(["-t", "tmpfs", "-o", "size=64k", "tmpfs"]).args([&place]);
    let (mounted, said) = mount.capture()?;
    ensure!(mounted, "cannot mount a tmpfs on this machine: {}", said.trim());
    Step::new("mount", "umount").args([&place]).run()
}

/// Checks that a process can chroot and create PID and mount namespaces.
pub(crate) fn check_can_chroot() -> Result<()> {
    ensure!(rustix::process::geteuid().is_root(), "the Debian chroot requires root");
    let step = Step::new("namespaces", "unshare").args(["--pid", "--fork", "--kill-child", "--mount-proc", "true"]);
    let (may, said) = step.capture()?;
    ensure!(may, "cannot create PID and mount namespaces on this machine: {}", said.trim());
    Ok(())
}

/// Returns the path of a pinned Cargo tool under `target/tools`. If the tool is missing, installs it from conda-forge,
/// falling back to a source build.
pub(crate) fn cargo_tool(target: &Path, package: &'static str, version: &'static str) -> Result<PathBuf> {
    let dir = target.join(format!("tools/{package}-{version}"));
    let program = dir.join("bin").join(package);
    if exists(&program, "--version") {
        return Ok(program);
    }
    if conda_forge(package, &dir, &[&format!("{package}={version}")]).is_ok() {
        return Ok(program);
    }
    // Build without optimizations or debug info, since the tool only runs for seconds.
    Step::cargo("install")
        .args(["install", "--quiet", "--debug", "--locked", "--force", "--version", version, package, "--root"])
        .args([&dir])
        .env("CARGO_PROFILE_DEV_DEBUG", "false")
        .run_in_background()
        .with_context(|| format!("{package} is missing"))?;
    Ok(program)
}
