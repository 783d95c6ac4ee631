//! Tests the Debian package: builds are reproducible, and a clean Debian system can install it, upgrade it under a
//! running node, and remove it without losing the node's data.

use std::fs;
use std::path::Path;

use testkit::{Program, Provision, free_ports, tool};

/// The script that runs in the chroot.
const LIFECYCLE_SCRIPT: &str = include_str!("lifecycle.sh");

/// Packages a binary into a new directory. `date` is the source timestamp, in seconds since the Unix epoch.
fn pack(program: &Path, date: &str, out: &Path) {
    let xtask = Provision::from_environment().unwrap().sibling_binary("xtask").unwrap();
    let dist =
        Program::new(xtask, Path::new("/")).args(["dist", "--binary"]).args([program]).args(["--out"]).args([out]);
    // Skip compression, which takes a minute, since these packages are never shipped.
    let dist = dist.envs([("SOURCE_DATE_EPOCH", date), ("DPKG_DEB_COMPRESSOR_TYPE", "none")]);
    dist.run().unwrap().success().unwrap();
}

/// `.cargo/config.toml` asks rustc for partial RELRO and passes linker flags for the rest.
#[cfg_attr(not(feature = "clusters"), ignore = "needs `cargo xtask test`")]
#[test]
fn binary_has_full_relro() {
    let provision = Provision::from_environment().unwrap();
    let readelf = Program::new("/usr/bin/readelf", Path::new("/")).args(["--program-headers", "--dynamic"]);
    let headers = readelf.args([provision.binary()]).run().unwrap().success().unwrap();
    assert!(headers.contains("GNU_RELRO") && headers.contains("BIND_NOW"), "{headers}");
}

#[cfg_attr(not(feature = "clusters"), ignore = "needs `cargo xtask test`")]
#[test]
fn packages_are_reproducible() {
    let dir = tempfile::tempdir().unwrap();
    let sums = |name: &str| {
        let out = dir.path().join(name);
        // A small binary that also succeeds when asked for completions.
        pack(Path::new("/bin/true"), "1700000000", &out);
        fs::read_to_string(out.join("SHA256SUMS")).unwrap()
    };
    let first = sums("first");
    assert!(first.lines().count() == 4 && first.contains("+20231114.221320_"), "{first}");
    assert_eq!(first, sums("second"));
}

#[cfg_attr(not(feature = "clusters"), ignore = "needs `cargo xtask test`")]
#[test]
fn package_installs_and_removal_keeps_data() {
    let debian = tool("debian").unwrap();
    // Keep the copy on the same file system as the original, because that file system allows device nodes.
    let dir = tempfile::tempdir_in(debian.parent().unwrap()).unwrap();
    let root = dir.path().join("root");
    Program::new("/bin/cp", dir.path()).args(["--archive"]).args([&debian, &root]).run().unwrap().success().unwrap();
    fs::write(root.join("life.sh"), LIFECYCLE_SCRIPT).unwrap();
    let provision = Provision::from_environment().unwrap();
    for (name, date) in [("first", "1700000000"), ("second", "1700000001")] {
        pack(provision.binary(), date, &root.join(name));
    }

    let port = free_ports(2).unwrap();
    // The PID namespace ensures that no process outlives the script.
    let life = Program::new("/usr/bin/unshare", Path::new("/"))
        .args(["--pid", "--fork", "--kill-child", "--mount-proc"])
        .args([format!("--root={}", root.display())])
        .args(["/bin/sh", "-eux", "/life.sh", &port.to_string(), &(port + 1).to_string()])
        .envs([("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")]);
    life.run().unwrap().success().unwrap();
}
