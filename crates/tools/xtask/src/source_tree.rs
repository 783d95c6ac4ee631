//! Lists the source files without using Git, which the tests do not require.

use std::fs;
use std::path::PathBuf;

use anyhow::Result;

use crate::step::root;

/// Entries that contain no first-party source. In a worktree, `.git` is a file.
const IGNORED: [&str; 3] = [".git", "target", "node_modules"];

/// Returns the regular files in the source tree, sorted and relative to the workspace root.
pub(crate) fn source_files() -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    let mut directories = vec![PathBuf::new()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(root().join(&directory))? {
            let entry = entry?;
            let name = entry.file_name();
            let kind = entry.file_type()?;
            if IGNORED.iter().any(|ignored| name == *ignored) {
                continue;
            }
            if kind.is_dir() {
                directories.push(directory.join(name));
            } else if kind.is_file() {
                files.push(directory.join(name));
            }
        }
    }
    files.sort();
    Ok(files)
}
