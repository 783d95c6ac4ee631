//! A temporary directory that holds the files of one artifact.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use tempfile::TempDir;

use super::release::Release;
use crate::step::{Step, root};

#[derive(Debug)]
pub(super) struct Staging(TempDir);

impl Staging {
    /// Creates the directory inside the output directory, because `/tmp` may be small.
    pub(super) fn new(release: &Release) -> Result<Self> {
        Ok(Self(TempDir::with_prefix_in(".staging-", &release.out)?))
    }

    pub(super) fn root(&self) -> &Path {
        self.0.path()
    }

    /// Returns the path of a staged file, creating its parent directory.
    pub(super) fn path(&self, file: impl AsRef<Path>) -> Result<PathBuf> {
        let path = self.root().join(file);
        fs::create_dir_all(path.parent().unwrap_or(self.root()))?;
        Ok(path)
    }

    /// Stages a copy of `source`, which is absolute or relative to the repository root.
    pub(super) fn copy(&self, source: impl AsRef<Path>, file: impl AsRef<Path>) -> Result<()> {
        let source = root().join(source);
        fs::copy(&source, self.path(file)?).with_context(|| format!("cannot copy {}", source.display()))?;
        Ok(())
    }

    pub(super) fn write(&self, file: impl AsRef<Path>, contents: impl AsRef<[u8]>) -> Result<()> {
        Ok(fs::write(self.path(file)?, contents)?)
    }

    /// Sets every mode to 0644 or 0755, so that the builder's umask does not matter.
    pub(super) fn normalize_modes(&self) -> Result<()> {
        Step::new("modes", "chmod").args(["--recursive", "a-s,u=rwX,go=rX"]).args([self.root()]).run()
    }

    /// Creates a directory if necessary, and sets its mode. Its parents get mode 0755.
    pub(super) fn directory(&self, directory: &str, mode: u32) -> Result<()> {
        fs::create_dir_all(self.root().join(directory))?;
        for (depth, path) in Path::new(directory).ancestors().enumerate() {
            fs::set_permissions(self.root().join(path), Permissions::from_mode(if depth == 0 { mode } else { 0o755 }))?;
        }
        Ok(())
    }
}
