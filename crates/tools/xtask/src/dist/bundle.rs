//! The air-gap bundle: one archive with every artifact, and the checksums and signatures that verify it.
//!
//! The archive is signed as a whole, so that it can be verified before it is unpacked. `SHA256SUMS` inside it is signed
//! too, for files that are copied on from there.

use std::fs;
use std::path::{Path, PathBuf, absolute};

use anyhow::{Context, Result, ensure};

use super::archive;
use super::release::{ARCH, Release, VERSION};
use crate::provision;
use crate::step::{Step, print_status, root};

pub(super) const CHECKSUMS: &str = "SHA256SUMS";
/// Repository files and their names in the bundle.
const FILES: [(&str, &str); 5] = [
    ("deploy/bundle-readme.txt", "README.txt"),
    ("deploy/compose.yaml", "compose.yaml"),
    ("deploy/conclave.logrotate", "conclave.logrotate"),
    ("deploy/conclave.service", "conclave.service"),
    ("LICENSE", "LICENSE"),
];

/// Returns the name of the archive's only top-level directory, which is also the stem of its file name.
pub(super) fn name() -> String {
    format!("conclave-{VERSION}-bundle-{ARCH}")
}

pub(super) fn build(release: &Release, key: Option<&SigningKey>) -> Result<()> {
    for (file, name) in FILES {
        fs::copy(root().join(file), release.out.join(name)).with_context(|| format!("cannot copy {file}"))?;
    }
    write_checksums(release)?;
    if let Some(key) = key {
        key.sign(release, CHECKSUMS)?;
    }
    let contents = archive::entries(&release.out)?;
    let file = format!("{}.tar", name());
    archive::tar(release, &release.out.join(&file), &release.out, 0)
        .args(["--create", "--mode=u=rwX,go=rX", &format!("--transform=s,^,{}/,", name()), "--"])
        .args(contents)
        .run()?;
    match key {
        Some(key) => key.sign(release, &file),
        None => print_status("dist: the bundle is NOT SIGNED; pass --signing-key to sign it"),
    }
}

/// Lists the checksums of all files in the output directory.
pub(super) fn write_checksums(release: &Release) -> Result<()> {
    let step = Step::new("checksums", "sha256sum").args(archive::files(&release.out)?).in_directory(&release.out);
    Ok(fs::write(release.out.join(CHECKSUMS), step.output()? + "\n")?)
}

/// The path of a minisign secret key.
#[derive(Debug)]
pub(super) struct SigningKey(PathBuf);

impl SigningKey {
    /// Checks the file's format, and installs minisign.
    pub(super) fn new(path: &Path) -> Result<Self> {
        let key = fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
        ensure!(is_secret_key(&key), "{} is not a minisign secret key; create one with `minisign -G`", path.display());
        provision::debian_program("minisign", "minisign")?;
        Ok(Self(absolute(path)?))
    }

    /// Writes `FILE.minisig`. minisign reads the key's password, if it has one, from stdin.
    fn sign(&self, release: &Release, file: &str) -> Result<()> {
        // The default comment contains the current time. The signature itself is deterministic.
        let comment = format!("Conclave {VERSION} of {}, file {file}", release.version.rfc_3339);
        Step::new("signature", "minisign")
            .args(["-S", "-t", &comment, "-m", file, "-s"])
            .args([&self.0])
            .in_directory(&release.out)
            .run_interactively()
    }
}

/// A secret key file has a comment line, and then 158 bytes in base64 that start with `Ed`.
fn is_secret_key(file: &[u8]) -> bool {
    let key = file.split(|byte| *byte == b'\n').nth(1).unwrap_or_default().trim_ascii();
    key.starts_with(b"RW") && key.len() == 212
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compose_file_uses_the_bundled_image() {
        let compose = fs::read_to_string(root().join("deploy/compose.yaml")).unwrap();
        assert!(compose.contains(&format!("conclave:{VERSION}")));
    }
}
