//! Verifies the bundle with the commands in the manual, in a network namespace without interfaces.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use crate::dist::{archive, bundle};
use crate::provision;
use crate::step::{Step, print_status, target};

const TIME_LIMIT: Duration = Duration::from_secs(10);
/// The number of bytes to change in the archive, and again in its unpacked files.
const CHANGES: u64 = 25;

pub(super) fn check(dir: &Path, public_key: &Path) -> Result<()> {
    provision::debian_program("minisign", "minisign")?;
    let scratch = tempfile::tempdir_in(target()?)?;
    let name = format!("{}.tar", bundle::name());
    for file in [name.clone(), format!("{name}.minisig")] {
        ensure!(dir.join(&file).is_file(), "{file} is missing; run `cargo xtask dist` with --signing-key");
        fs::copy(dir.join(&file), scratch.path().join(&file))?;
    }
    let tar = scratch.path().join(&name);
    let unpacked = scratch.path().join(bundle::name());
    let offline = |script: &str, directory: &Path| {
        let step = Step::new("bundle", "unshare").args(["--map-root-user", "--net", "sh", "-c", script]);
        step.args([public_key, &tar]).in_directory(directory)
    };
    let verify_archive = offline(r#"minisign -V -p "$0" -m "$1""#, scratch.path());
    let verify_files = offline(r#"minisign -V -p "$0" -m SHA256SUMS && sha256sum -c SHA256SUMS"#, &unpacked);

    let started = Instant::now();
    verify_archive.run()?;
    offline(r#"tar -xf "$1""#, scratch.path()).run()?;
    verify_files.run()?;
    let elapsed = started.elapsed();
    ensure!(elapsed <= TIME_LIMIT, "verification took {elapsed:.1?}, more than {TIME_LIMIT:?}");

    // The offsets include the first and the last byte, which belong to no file in the archive.
    let last = fs::metadata(&tar)?.len() - 1;
    (0..CHANGES).try_for_each(|change| ensure_detected(&tar, last * change / (CHANGES - 1), &verify_archive))?;
    let mut files = archive::files(&unpacked)?;
    let listed = fs::read_to_string(unpacked.join(bundle::CHECKSUMS))?.lines().count();
    // The two others are the list and its signature.
    ensure!(listed + 2 == files.len(), "{} does not list every file in the bundle", bundle::CHECKSUMS);
    // One file stands for each directory.
    files.dedup_by_key(|file| file.iter().next().map(ToOwned::to_owned));
    ensure!(files.len() as u64 <= CHANGES, "the bundle has more files than this check changes");
    for (change, file) in (0..CHANGES).zip(files.iter().cycle()) {
        // The first line of a signature is a comment that is not signed, so stay in the second half.
        let (file, length) = (unpacked.join(file), fs::metadata(unpacked.join(file))?.len());
        ensure_detected(&file, length / 2 + length / 2 * change / CHANGES, &verify_files)?;
    }
    // The failures above would prove nothing if the changes had not been undone.
    verify_archive.run()?;
    verify_files.run()?;
    print_status(format_args!("bundle: verified in {elapsed:.1?}; detected all {} changed bytes", 2 * CHANGES))
}

/// Changes one byte, requires `verify` to fail, and restores the byte.
fn ensure_detected(path: &Path, offset: u64, verify: &Step) -> Result<()> {
    let file = File::options().read(true).write(true).open(path)?;
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset)?;
    file.write_all_at(&[byte[0] ^ 1], offset)?;
    ensure!(!verify.capture()?.0, "a change of byte {offset} in {} was not detected", path.display());
    Ok(file.write_all_at(&byte, offset)?)
}
