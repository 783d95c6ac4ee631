//! Creates archives whose bytes do not depend on the build machine, with GNU tar, gzip and Info-ZIP.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::release::Release;
use crate::step::Step;

/// Returns a `tar` step that adds entries from `directory` to `archive`. The caller passes the operation and the names.
pub(super) fn tar(release: &Release, archive: &Path, directory: &Path, owner: u32) -> Step {
    Step::new("archive", "tar")
        .args(["--format=gnu", "--sort=name", "--numeric-owner"])
        .args([format!("--owner={owner}"), format!("--group={owner}"), format!("--mtime=@{}", release.version.epoch)])
        .args([Path::new("--file"), archive, Path::new("--directory"), directory])
        .env_remove("TAR_OPTIONS")
}

/// Archives the contents of `directory`, owned by root.
pub(super) fn create(release: &Release, archive: &Path, directory: &Path) -> Result<()> {
    tar(release, archive, directory, 0).args(["--create", "--"]).args(entries(directory)?).run()
}

/// Archives the files in `directory` in the ZIP format, after setting their dates.
pub(super) fn zip(release: &Release, archive: &Path, directory: &Path) -> Result<()> {
    let files = entries(directory)?;
    let touch = Step::new("archive", "touch").args([format!("--date=@{}", release.version.epoch)]);
    touch.args(&files).in_directory(directory).run()?;
    // The format stores local times. `-X` omits the owner and the access time.
    let zip = Step::new("archive", "zip").args(["-q", "-X", "-9"]).args([archive]).args(files);
    zip.env("TZ", "UTC").env_remove("ZIPOPT").env_remove("ZIP").in_directory(directory).run()
}

/// Replaces `file` with a compressed file, and returns its path.
pub(super) fn gzip(file: &Path) -> Result<PathBuf> {
    Step::new("archive", "gzip").args(["--best", "--no-name"]).args([file]).run()?;
    Ok(file.with_added_extension("gz"))
}

/// Returns the names in a directory, sorted.
pub(super) fn entries(directory: &Path) -> Result<Vec<OsString>> {
    let entries = fs::read_dir(directory).with_context(|| format!("cannot list {}", directory.display()))?;
    let mut names = entries.map(|entry| Ok(entry?.file_name())).collect::<Result<Vec<_>>>()?;
    names.sort();
    Ok(names)
}

/// Returns the paths of the regular files under `directory`, relative to it and sorted.
pub(super) fn files(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for name in entries(directory)? {
        let path = directory.join(&name);
        let kind = fs::symlink_metadata(&path)?.file_type();
        if kind.is_dir() {
            found.extend(files(&path)?.into_iter().map(|file| Path::new(&name).join(file)));
        } else if kind.is_file() {
            found.push(name.into());
        }
    }
    Ok(found)
}

/// Returns the SHA-256 hash of a file, in hexadecimal.
pub(super) fn sha256(file: &Path) -> Result<String> {
    let line = Step::new("checksum", "sha256sum").args(["--zero"]).args([file]).output()?;
    Ok(line.split_once(' ').context("sha256sum printed no checksum")?.0.to_owned())
}
