//! Tests the packages: builds are reproducible, the bundle verifies, and a clean system can install a package, upgrade
//! it under a running node, and remove it without losing the node's data.

use std::fs;
use std::path::{Path, PathBuf};

use testkit::{Program, Provision, free_ports, tool};

/// The script that runs in the chroot.
const LIFECYCLE_SCRIPT: &str = include_str!("lifecycle.sh");
const RPM_SCRIPT: &str = include_str!("rpm.sh");
/// Source timestamps, in seconds since the Unix epoch, for a package and its upgrade.
const BUILDS: [(&str, &str); 2] = [("first", "1700000000"), ("second", "1700000001")];

/// The path of each prebuilt client, and part of the name of its archive.
const CLIENTS: [(&str, &str); 3] = [
    ("linux/conclave", "-client-linux-"),
    ("windows/conclave.exe", "-client-windows-amd64.zip"),
    ("macos/conclave", "-client-macos-arm64.tar.gz"),
];

fn xtask() -> Program {
    let xtask = Provision::from_environment().unwrap().sibling_binary("xtask").unwrap();
    // xtask runs Cargo and rustc.
    let inherited = std::env::vars().filter(|(name, _)| {
        name == "PATH" || name == "HOME" || name.starts_with("CARGO") || name.starts_with("RUSTUP")
    });
    Program::new(xtask, Path::new("/")).envs(inherited)
}

/// Returns the command that packages a binary into a new directory.
fn dist(program: &Path, date: &str, out: &Path) -> Program {
    // Skip compression, which takes a minute, since these packages are never shipped.
    let dist = xtask().args(["dist", "--no-compression", "--binary"]).args([program]).args(["--out"]).args([out]);
    dist.envs([("SOURCE_DATE_EPOCH", date)])
}

/// Compiles a binary that takes no time to package.
fn small_binary(dir: &Path) -> PathBuf {
    let binary = dir.join("small");
    let compile = Program::new("/usr/bin/cc", dir).args(["-x", "c", "-", "-o"]).args([&binary]);
    compile.stdin(include_str!("small_binary.c")).run().unwrap().success().unwrap();
    binary
}

/// Copies the clean Debian system to `root` in a temporary directory.
fn clean_system() -> tempfile::TempDir {
    let debian = tool("debian").unwrap();
    // Keep the copy on the same file system as the original, because that file system allows device nodes.
    let dir = tempfile::tempdir_in(debian.parent().unwrap()).unwrap();
    let root = dir.path().join("root");
    Program::new("/bin/cp", dir.path()).args(["--archive"]).args([&debian, &root]).run().unwrap().success().unwrap();
    dir
}

/// `.cargo/config.toml` asks rustc for partial RELRO and passes linker flags for the rest.
#[ignore = "cluster, retry"]
#[test]
fn binary_has_full_relro() {
    let provision = Provision::from_environment().unwrap();
    let readelf = Program::new("/usr/bin/readelf", Path::new("/")).args(["--program-headers", "--dynamic"]);
    let headers = readelf.args([provision.binary()]).run().unwrap().success().unwrap();
    assert!(headers.contains("GNU_RELRO") && headers.contains("BIND_NOW"), "{headers}");
}

#[ignore = "cluster, python, go, packaging, retry, on-change=packages"]
#[test]
fn signed_bundle_is_reproducible_and_verifies() {
    let dir = tempfile::tempdir().unwrap();
    let secret_key = dir.path().join("minisign.key");
    let public_key = dir.path().join("minisign.pub");
    let minisign = Program::new("/usr/bin/minisign", dir.path()).args(["-G", "-W", "-s"]).args([&secret_key]);
    minisign.args(["-p"]).args([&public_key]).run().unwrap().success().unwrap();

    let binary = small_binary(dir.path());
    let clients = dir.path().join("clients");
    for (program, _) in CLIENTS {
        fs::create_dir_all(clients.join(program).parent().unwrap()).unwrap();
        fs::write(clients.join(program), program).unwrap();
    }
    let [first, second] = ["first", "second"].map(|name| {
        let out = dir.path().join(name);
        let build = dist(&binary, "1700000000", &out).args(["--signing-key"]).args([&secret_key]);
        build.args(["--client-binaries"]).args([&clients]).run().unwrap().success().unwrap();
        out
    });
    let diff = Program::new("/usr/bin/diff", dir.path()).args(["--recursive", "--brief"]).args([&first, &second]);
    diff.run().unwrap().success().unwrap();
    let sums = fs::read_to_string(first.join("SHA256SUMS")).unwrap();
    for part in ["+20231114.221320_", ".rpm", "-image-", ".tgz", "compose.yaml", ".cdx.json", "THIRD-PARTY"] {
        assert!(sums.contains(part), "{part} is missing from:\n{sums}");
    }
    for file in ["clients/python/conclave_secrets-", "clients/go/go.mod", "proto/conclave/secrets/v1/secrets.proto"] {
        assert!(sums.contains(&format!("  {file}")), "{file} is missing from:\n{sums}");
    }
    assert!(!sums.contains("raft.proto") && !sums.contains("storage.proto"), "{sums}");
    for (program, pattern) in CLIENTS {
        let unpacked = tempfile::tempdir().unwrap();
        let archive = sums.lines().filter_map(|line| line.split_once("  ")).find(|(_, name)| name.contains(pattern));
        let archive = first.join(archive.unwrap().1);
        let unpack = if program.ends_with(".exe") { "unzip -q $0" } else { "tar -xzf $0" };
        let unpack = Program::new("/bin/sh", unpacked.path()).args(["-c", unpack]).args([archive]);
        unpack.in_directory(unpacked.path()).envs([("PATH", "/usr/bin:/bin")]).run().unwrap().success().unwrap();
        let read = |name| fs::read_to_string(unpacked.path().join(name)).unwrap();
        assert_eq!(read(program.split_once('/').unwrap().1), program);
        let licenses = read("THIRD-PARTY-LICENSES.txt");
        assert!(licenses.contains("rustls@"));
        assert!(!licenses.contains("sled@"));
        assert_eq!(licenses.contains("windows-sys@"), program.ends_with(".exe"));
    }

    let check = xtask().args(["check-dist", "bundle", "libraries", "--dir"]).args([&first]).args(["--public-key"]);
    check.args([&public_key]).run().unwrap().success().unwrap();
}

#[ignore = "cluster, packaging, debian, retry, on-change=packages"]
#[test]
fn package_installs_and_removal_keeps_data() {
    let dir = clean_system();
    let root = dir.path().join("root");
    fs::write(root.join("life.sh"), LIFECYCLE_SCRIPT).unwrap();
    let provision = Provision::from_environment().unwrap();
    for (name, date) in BUILDS {
        let build = dist(provision.binary(), date, &root.join(name)).args(["--only", "deb,docs"]);
        build.run().unwrap().success().unwrap();
    }

    let port = free_ports(2).unwrap();
    // The PID namespace ensures that no process outlives the script.
    let lifecycle = Program::new("/usr/bin/unshare", Path::new("/"))
        .args(["--pid", "--fork", "--kill-child", "--mount-proc"])
        .args([format!("--root={}", root.display())])
        .args(["/bin/sh", "-eux", "/life.sh", &port.to_string(), &(port + 1).to_string()])
        .envs([("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")]);
    lifecycle.run().unwrap().success().unwrap();
}

#[ignore = "cluster, packaging, debian, retry, on-change=packages"]
#[test]
fn rpm_installs_and_removal_keeps_data() {
    let dir = clean_system();
    let binary = small_binary(dir.path());
    for (name, date) in BUILDS {
        let build = dist(&binary, date, &dir.path().join(name)).args(["--only", "rpm"]);
        build.run().unwrap().success().unwrap();
    }
    let script = Program::new("/bin/sh", dir.path()).in_directory(dir.path()).args(["-euxc", RPM_SCRIPT]);
    script.envs([("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")]).run().unwrap().success().unwrap();
}
