//! Builds the Debian package with `dpkg-deb`. The maintainer scripts are in `deploy/deb/`.

use std::fs;

use anyhow::Result;

use super::binary::Requirements;
use super::release::{ARCH, DATE_VARIABLE, Release, SUMMARY, VERSION, package_version};
use super::staging::Staging;
use super::{archive, package_files};
use crate::step::Step;

/// systemd only suggests these, and cannot use a TPM without them. Debian 13 and Ubuntu 24.04 have renamed them.
const TPM_LIBRARIES: &str = "libtss2-esys-3.0.2-0 | libtss2-esys-3.0.2-0t64, libtss2-rc0 | libtss2-rc0t64, \
                             libtss2-tcti-device0 | libtss2-tcti-device0t64";
/// Files in `deploy/deb/` and their paths in the package.
const FILES: [(&str, &str); 3] =
    [("copyright", "usr/share/doc/conclave/copyright"), ("postinst", "DEBIAN/postinst"), ("postrm", "DEBIAN/postrm")];
/// Files whose local modifications survive an upgrade.
const CONFFILES: &str = "/etc/conclave/conclave.toml\n/etc/logrotate.d/conclave\n";
const MAINTAINER: &str = "Conclave <conclave@example.invalid>";

pub(super) fn build(release: &Release) -> Result<()> {
    let tree = Staging::new(release)?;
    package_files::stage(release, &tree, "vendor-completions")?;
    for (file, packed) in FILES {
        tree.copy(format!("deploy/deb/{file}"), packed)?;
    }
    write_changelog(release, &tree)?;
    tree.write("DEBIAN/md5sums", checksums(&tree)?)?;
    tree.write("DEBIAN/conffiles", CONFFILES)?;
    tree.write("DEBIAN/control", control(release, &tree)?)?;
    package_files::finish(&tree)?;
    // Ubuntu's default is zstd, which older versions of dpkg cannot read.
    Step::new("deb", "dpkg-deb")
        .args([if release.compress { "-Zxz" } else { "-Znone" }, "--root-owner-group", "--build"])
        .args([tree.root(), &release.out])
        .env(DATE_VARIABLE, &release.version.epoch)
        .run()
}

/// Writes the changelog that Debian policy requires, with one entry for this build.
fn write_changelog(release: &Release, tree: &Staging) -> Result<()> {
    let version = version(release);
    let day = &release.version.rfc_5322;
    let path = tree.path("usr/share/doc/conclave/changelog")?;
    let entry = format!(
        "conclave ({version}) unstable; urgency=medium\n\n  * Build of Conclave {VERSION}.\n\n -- {MAINTAINER}  {day}\n"
    );
    fs::write(&path, entry)?;
    archive::gzip(&path).map(drop)
}

/// Returns the checksums that `dpkg --verify` uses.
fn checksums(tree: &Staging) -> Result<String> {
    let script = "find usr -type f -print0 | LC_ALL=C sort -z | xargs -0 md5sum";
    Ok(Step::new("md5sums", "sh").args(["-c", script]).in_directory(tree.root()).output()? + "\n")
}

fn control(release: &Release, tree: &Staging) -> Result<String> {
    let version = version(release);
    let glibc = Requirements::of(&release.program())?.glibc;
    let mut kibibytes = 0;
    for file in archive::files(tree.root())? {
        kibibytes += fs::metadata(tree.root().join(file))?.len().div_ceil(1024);
    }
    Ok(format!(
        "Package: conclave
Version: {version}
Architecture: {ARCH}
Maintainer: {MAINTAINER}
Installed-Size: {kibibytes}
Depends: libc6 (>= {glibc}), libgcc-s1, passwd
Recommends: ca-certificates, logrotate, {TPM_LIBRARIES}
Section: admin
Priority: optional
Description: {SUMMARY}
 Conclave stores encrypted secrets on a Raft cluster of three or five nodes.
 Applications read them with an AWS SDK or over gRPC. This package contains
 the server and the command-line client.
"
    ))
}

fn version(release: &Release) -> String {
    format!("{}+{}", package_version(), release.version.build)
}
