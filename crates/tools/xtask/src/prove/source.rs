//! Maintains a patched copy of the source tree. Unchanged files keep their timestamps, so Cargo rebuilds only what a
//! patch touches.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::step::{Step, root};

/// Makes `copy` equal to the working tree, except for the contents in `patched`.
pub(super) fn synchronize(copy: &Path, patched: &BTreeMap<PathBuf, String>) -> Result<()> {
    let files = source_files()?;
    for file in &files {
        if root().join(file).is_symlink() {
            link_if_changed(&copy.join(file), &fs::read_link(root().join(file))?)?;
            continue;
        }
        let contents = match patched.get(file) {
            Some(text) => text.clone().into_bytes(),
            None => fs::read(root().join(file)).with_context(|| format!("cannot read {}", file.display()))?,
        };
        write_if_changed(&copy.join(file), &contents)?;
    }
    remove_others(copy, &files.iter().map(|file| copy.join(file)).collect())
}

/// Returns the files that Git does not ignore, relative to the workspace root.
fn source_files() -> Result<Vec<PathBuf>> {
    let list = Step::new("source", "git").args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"]);
    let (code, names) = list.stdout()?;
    ensure!(code == Some(0), "`{list}` failed");
    let names = String::from_utf8(names)?;
    let is_present = |file: &PathBuf| root().join(file).symlink_metadata().is_ok_and(|found| !found.is_dir());
    Ok(names.split('\0').map(PathBuf::from).filter(is_present).collect())
}

fn link_if_changed(path: &Path, target: &Path) -> Result<()> {
    match fs::read_link(path) {
        Ok(current) if current == target => return Ok(()),
        Ok(_) => fs::remove_file(path)?,
        Err(_) => path.parent().map_or(Ok(()), fs::create_dir_all)?,
    }
    symlink(target, path).with_context(|| format!("cannot create the link {}", path.display()))
}

fn write_if_changed(path: &Path, contents: &[u8]) -> Result<()> {
    if fs::read(path).is_ok_and(|current| current == contents) {
        return Ok(());
    }
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::write(path, contents).with_context(|| format!("cannot write {}", path.display()))
}

/// Removes the files that are not in `keep`, and any directories that become empty.
fn remove_others(directory: &Path, keep: &BTreeSet<PathBuf>) -> Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let path = entry.path();
        if entry.file_type()?.is_dir() {
            remove_others(&path, keep)?;
            if fs::read_dir(&path)?.next().is_none() {
                fs::remove_dir(&path)?;
            }
        } else if !keep.contains(&path) {
            fs::remove_file(&path)?;
        }
    }
    Ok(())
}
