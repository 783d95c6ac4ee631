//! Builds the Debian package with `dpkg-deb`, which every Debian system has.
//!
//! File owners, modes, order and timestamps do not depend on the build machine. The maintainer scripts in `deploy/deb/`
//! run on installation and removal.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use super::documentation;
use crate::step::{Step, root};

/// Repository files and their paths in the package.
const FILES: [(&str, &str); 5] = [
    ("deploy/deb/copyright", "usr/share/doc/conclave/copyright"),
    ("deploy/conclave.service", "usr/lib/systemd/system/conclave.service"),
    ("deploy/conclave.toml", "etc/conclave/conclave.toml"),
    ("deploy/deb/postinst", "DEBIAN/postinst"),
    ("deploy/deb/postrm", "DEBIAN/postrm"),
];
/// Files whose local modifications survive an upgrade.
const CONFFILES: &str = "/etc/conclave/conclave.toml\n";
/// Shells and the paths of their completion scripts.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "usr/share/bash-completion/completions/conclave"),
    ("fish", "usr/share/fish/vendor_completions.d/conclave.fish"),
    ("zsh", "usr/share/zsh/vendor-completions/_conclave"),
];
const DATA: &str = "var/lib/conclave";
/// The directory of the audit file sink, which the node's group may read.
const LOGS: &str = "var/log/conclave";
const MAINTAINER: &str = "Conclave <conclave@example.invalid>";
/// Directories that only the node's user may access.
const PRIVATE: [&str; 2] = ["etc/conclave", DATA];

/// Packages `program` into `out`. `date` is the source timestamp, in seconds since the Unix epoch.
pub(super) fn build(program: &Path, date: &str, out: &Path) -> Result<()> {
    let tree = out.join("tree");
    stage_files(&tree, program)?;
    changelog(&tree, date)?;
    fs::write(staged_path(&tree, "DEBIAN/conffiles")?, CONFFILES)?;
    fs::write(staged_path(&tree, "DEBIAN/control")?, control(program, date)?)?;

    Step::new("modes", "chmod").args(["--recursive", "a-s,u=rwX,go=rX"]).args([&tree]).run()?;
    documentation::archive(&tree.join("usr"), date, out)?;
    for directory in PRIVATE {
        fs::set_permissions(tree.join(directory), Permissions::from_mode(0o700))?;
    }
    fs::set_permissions(tree.join(LOGS), Permissions::from_mode(0o750))?;
    Step::new("package", "dpkg-deb")
        .args(["--root-owner-group", "--build"])
        .args([tree.as_path(), out])
        .env(super::DATE, date)
        .run()?;
    fs::remove_dir_all(&tree).context("cannot remove the staging directory")
}

fn stage_files(tree: &Path, program: &Path) -> Result<()> {
    for (file, packed) in FILES {
        fs::copy(root().join(file), staged_path(tree, packed)?).with_context(|| format!("cannot copy {file}"))?;
    }
    fs::copy(program, staged_path(tree, "usr/bin/conclave")?)?;
    fs::create_dir_all(tree.join(DATA))?;
    fs::create_dir_all(tree.join(LOGS))?;
    for (shell, packed) in COMPLETIONS {
        let script = output(Step::new("completions", program).args(["completions", shell]))?;
        fs::write(staged_path(tree, packed)?, script + "\n")?;
    }
    documentation::install(program, &tree.join("usr"))
}

/// Writes the changelog that Debian policy requires, with one entry for this build.
fn changelog(tree: &Path, date: &str) -> Result<()> {
    let (version, release) = (version(date)?, env!("CARGO_PKG_VERSION"));
    let day = output(Step::new("changelog", "date").args(["--utc", "--rfc-email", &format!("--date=@{date}")]))?;
    let path = staged_path(tree, "usr/share/doc/conclave/changelog")?;
    let entry = format!(
        "conclave ({version}) unstable; urgency=medium\n\n  * Build of Conclave {release}.\n\n -- {MAINTAINER}  {day}\n"
    );
    fs::write(&path, entry)?;
    Step::new("changelog", "gzip").args(["--best", "--no-name"]).args([&path]).run()
}

/// Returns the path of `file` in the staging tree, creating its parent directory.
fn staged_path(tree: &Path, file: &str) -> Result<PathBuf> {
    let path = tree.join(file);
    fs::create_dir_all(path.parent().unwrap_or(tree))?;
    Ok(path)
}

fn control(program: &Path, date: &str) -> Result<String> {
    let version = version(date)?;
    let architecture = output(Step::new("architecture", "dpkg").args(["--print-architecture"]))?;
    let headers = output(Step::new("glibc", "objdump").args(["--private-headers"]).args([program]))?;
    let glibc = newest_glibc(&headers)?;
    let kibibytes = fs::metadata(program)?.len() / 1024;
    Ok(format!(
        "Package: conclave
Version: {version}
Architecture: {architecture}
Maintainer: {MAINTAINER}
Installed-Size: {kibibytes}
Depends: libc6 (>= {glibc}), libgcc-s1, passwd
Recommends: ca-certificates
Section: admin
Priority: optional
Description: replicated secrets store with the API of AWS Secrets Manager
 Three or five nodes keep secrets encrypted. Programs read them with any AWS
 SDK, or over gRPC. `conclave dev` starts a cluster on one machine.
"
    ))
}

/// Returns the package version. It includes the source date, so that a later build counts as an upgrade.
fn version(date: &str) -> Result<String> {
    let at = format!("--date=@{date}");
    let day = output(Step::new("version", "date").args(["--utc", &at, "+%Y%m%d.%H%M%S"]))?;
    // In Debian versions, a tilde sorts before anything else, so a release candidate precedes its release.
    Ok(format!("{}+{day}", env!("CARGO_PKG_VERSION").replace('-', "~")))
}

fn output(step: Step) -> Result<String> {
    let (succeeded, printed) = step.capture()?;
    ensure!(succeeded, "`{step}` failed: {printed}");
    Ok(printed.trim().to_owned())
}

/// Returns the newest glibc version that a binary requires, from `objdump` output.
fn newest_glibc(headers: &str) -> Result<&str> {
    let mut newest = None;
    for version in headers.split_whitespace().filter_map(|word| word.strip_prefix("GLIBC_")) {
        let numbers = version.split('.').map(str::parse::<u32>).collect::<Result<Vec<_>, _>>();
        let numbers = numbers.with_context(|| format!("GLIBC_{version} is not a valid glibc version"))?;
        newest = newest.max(Some((numbers, version)));
    }
    newest.map(|(_, version)| version).context("the binary references no glibc version")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn glibc_versions_compare_numerically() {
        let headers = "required from libm.so.6:\n 0x06969189 0x00 11 GLIBC_2.29\nrequired from libc.so.6:\n \
                       0x09691a75 0x00 03 GLIBC_2.2.5\n 0x069691b4 0x00 02 GLIBC_2.34\n 0x0d696919 0x00 17 GLIBC_2.9\n";
        assert_eq!(newest_glibc(headers).unwrap(), "2.34");
        assert!(newest_glibc("0x0 0x00 02 GLIBC_ABI_DT_RELR").is_err());
        assert!(newest_glibc("not a dynamic executable").is_err());
    }
}
