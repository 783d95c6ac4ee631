//! Empty databases. Each software makes one, which takes MySQL several seconds, and each server gets a copy.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};
use rustix::process::geteuid;

use super::MASTER_PASSWORD;

/// A file that marks cargo's folder for what it builds.
const MARK: &str = "CACHEDIR.TAG";
/// The folder in there for the databases.
const FOLDER: &str = "databases";

/// Runs a command that makes the database `dir/data`, or copies what it has made before.
///
/// # Errors
/// When either fails.
pub(super) fn make(mut install: Command, dir: &Path) -> Result<()> {
    let data = dir.join("data");
    let kept = place(&install, dir);
    if let Some(kept) = kept.as_ref().filter(|kept| kept.is_dir()) {
        return copy(kept, &data);
    }
    let installed = install.output()?;
    ensure!(installed.status.success(), "{}", String::from_utf8_lossy(&installed.stderr));
    if let Some(place) = kept {
        keep(&data, &place);
    }
    Ok(())
}

/// The place of what this command makes, whatever `dir` is; `None` for tests that run outside of cargo's folder.
fn place(install: &Command, dir: &Path) -> Option<PathBuf> {
    let tests = std::env::current_exe().ok()?;
    let target = tests.ancestors().find(|folder| folder.join(MARK).is_file())?;
    let command = format!("{install:?}").replace(dir.to_str()?, "");
    // Another version may have come in the place of the program.
    let program = fs::metadata(install.get_program()).ok()?.modified().ok()?;
    let mut hasher = DefaultHasher::new();
    (command, program, MASTER_PASSWORD, geteuid().as_raw()).hash(&mut hasher);
    Some(target.join(FOLDER).join(format!("{:016x}", hasher.finish())))
}

/// Keeps a copy for the next servers. It is no failure if there is no space, or if another process was faster.
fn keep(data: &Path, place: &Path) {
    let unfinished = place.with_extension(std::process::id().to_string());
    let _exists = place.parent().map(fs::create_dir_all);
    if copy(data, &unfinished).is_err() || fs::rename(&unfinished, place).is_err() {
        let _gone = fs::remove_dir_all(&unfinished);
    }
}

/// Copies a folder with the owners and permissions that servers insist on.
fn copy(from: &Path, to: &Path) -> Result<()> {
    let copied = Command::new("cp").arg("--archive").args([from, to]).output()?;
    ensure!(copied.status.success(), "{}", String::from_utf8_lossy(&copied.stderr));
    Ok(())
}
