//! The contents of a directory tree, in memory.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, Metadata, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// The contents of each file by its relative path, and `None` for each directory.
pub struct Image(pub(super) BTreeMap<PathBuf, Option<Vec<u8>>>);

impl Image {
    pub(super) fn read(root: &Path) -> Result<Self> {
        let mut entries = BTreeMap::new();
        for (path, metadata) in list(root)? {
            let contents = metadata.is_file().then(|| fs::read(root.join(&path))).transpose()?;
            entries.insert(path, contents);
        }
        Ok(Self(entries))
    }

    /// Makes `root` equal to the image. Files that already are stay untouched.
    pub fn install(&self, root: &Path) -> Result<()> {
        let current = Self::read(root)?;
        // In reverse order, a directory is empty by the time it is removed.
        for (path, contents) in current.entries_not_in(self).rev() {
            let path = root.join(path);
            let removed = if contents.is_some() { fs::remove_file(&path) } else { fs::remove_dir(&path) };
            removed.with_context(|| format!("cannot remove {}", path.display()))?;
        }
        for (path, contents) in self.entries_not_in(&current) {
            match contents {
                Some(contents) => write_private(&root.join(path), contents)?,
                None => files::private_dir(&root.join(path))?,
            }
        }
        Ok(())
    }

    /// Returns a path at which the images differ.
    pub(super) fn difference<'a>(&'a self, other: &'a Self) -> Option<&'a PathBuf> {
        self.entries_not_in(other).chain(other.entries_not_in(self)).map(|(path, _)| path).next()
    }

    fn entries_not_in<'a>(
        &'a self,
        other: &'a Self,
    ) -> impl DoubleEndedIterator<Item = (&'a PathBuf, &'a Option<Vec<u8>>)> {
        self.0.iter().filter(move |(path, contents)| other.0.get(*path) != Some(*contents))
    }
}

impl fmt::Debug for Image {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// Returns the regular files and directories under `root`, by relative path.
pub(super) fn list(root: &Path) -> io::Result<BTreeMap<PathBuf, Metadata>> {
    let mut found = BTreeMap::new();
    let mut directories = vec![PathBuf::new()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(root.join(&directory))? {
            let entry = entry?;
            let path = directory.join(entry.file_name());
            let metadata = entry.metadata()?;
            if metadata.is_dir() {
                directories.push(path.clone());
            }
            if metadata.is_dir() || metadata.is_file() {
                found.insert(path, metadata);
            }
        }
    }
    Ok(found)
}

/// Writes a file with mode 0600, without syncing it.
pub(super) fn write_private(path: &Path, contents: &[u8]) -> Result<()> {
    let file = OpenOptions::new().create(true).truncate(true).write(true).mode(0o600).open(path);
    file.and_then(|mut file| file.write_all(contents)).with_context(|| format!("cannot write {}", path.display()))
}
