//! A cache of initialized data directories. Initialization takes several seconds for MySQL, so it runs once per product
//! and each server gets a copy.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};
use rustix::process::geteuid;

use super::MASTER_PASSWORD;

/// The subdirectory of the target directory that holds the cache.
const CACHE_DIR: &str = "databases";

/// Creates `dir/data` by running `install`, or by copying its cached result.
pub(super) fn initialize(mut install: Command, dir: &Path) -> Result<()> {
    let data = dir.join("data");
    let cached = cache_path(&install, dir);
    if let Some(cached) = cached.as_ref().filter(|cached| cached.is_dir()) {
        return copy(cached, &data);
    }
    let installed = install.output()?;
    ensure!(installed.status.success(), "{}", String::from_utf8_lossy(&installed.stderr));
    if let Some(cache_dir) = cached {
        store_in_cache(&data, &cache_dir);
    }
    Ok(())
}

/// Returns the cache path for this command's result, independent of `dir`. Returns `None` if the tests run outside
/// Cargo's target directory.
fn cache_path(install: &Command, dir: &Path) -> Option<PathBuf> {
    let target = crate::provision::target_dir()?;
    let command = format!("{install:?}").replace(dir.to_str()?, "");
    // The binary may have been replaced by another version.
    let program = fs::metadata(install.get_program()).ok()?.modified().ok()?;
    let mut hasher = DefaultHasher::new();
    (command, program, MASTER_PASSWORD, geteuid().as_raw()).hash(&mut hasher);
    Some(target.join(CACHE_DIR).join(format!("{:016x}", hasher.finish())))
}

/// Caches a copy for later servers. Failures, such as a full disk or a race with another process, are ignored.
fn store_in_cache(data: &Path, cache_dir: &Path) {
    let unfinished = cache_dir.with_extension(std::process::id().to_string());
    let _exists = cache_dir.parent().map(fs::create_dir_all);
    if copy(data, &unfinished).is_err() || fs::rename(&unfinished, cache_dir).is_err() {
        let _gone = fs::remove_dir_all(&unfinished);
    }
}

/// Copies a directory, preserving the ownership and permissions that the servers require.
fn copy(from: &Path, to: &Path) -> Result<()> {
    let copied = Command::new("cp").arg("--archive").args([from, to]).output()?;
    ensure!(copied.status.success(), "{}", String::from_utf8_lossy(&copied.stderr));
    Ok(())
}
