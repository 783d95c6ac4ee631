//! The manual and the man pages, for the Debian package and as an archive for other distributions.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::markdown::{self, MANUAL};
use crate::step::{Step, root};

/// Installs the manual and the man pages of `program` under `prefix`, such as the package's `usr`.
pub(super) fn install(program: &Path, prefix: &Path) -> Result<()> {
    // The repository's layout is kept, so that relative links work.
    let doc = prefix.join("share/doc/conclave");
    for file in manual_files()? {
        let copy = doc.join(&file);
        fs::create_dir_all(copy.parent().unwrap_or(&doc))?;
        fs::copy(root().join(&file), copy)
            .with_context(|| format!("cannot copy the linked file {}", file.display()))?;
    }

    let man = prefix.join("share/man/man1");
    fs::create_dir_all(&man)?;
    Step::new("man pages", program).args(["man-pages"]).args([&man]).run()?;
    Step::new("man pages", "gzip").args(["--best", "--no-name", "--recursive"]).args([&man]).run()
}

/// Writes `conclave-docs.tar.gz` into `out`. `date` is the timestamp of all entries, in seconds since the epoch.
pub(super) fn archive(prefix: &Path, date: &str, out: &Path) -> Result<()> {
    let tar = out.join("conclave-docs.tar");
    Step::new("archive", "tar")
        .args(["--create", "--format=gnu", "--sort=name", "--owner=0", "--group=0", "--numeric-owner"])
        .args([format!("--mtime=@{date}")])
        .args(["--file"])
        .args([&tar])
        .args(["--directory"])
        .args([prefix])
        .args(["share/doc", "share/man"])
        .run()?;
    Step::new("archive", "gzip").args(["--best", "--no-name"]).args([&tar]).run()
}

/// Returns the README, the pages of the manual, and every file that they link to, directly or through other pages.
fn manual_files() -> Result<BTreeSet<PathBuf>> {
    let mut pending = markdown::pages(Path::new(MANUAL))?;
    pending.push("README.md".into());
    let mut files = BTreeSet::new();
    while let Some(file) = pending.pop() {
        if root().join(&file).is_dir() {
            for entry in fs::read_dir(root().join(&file))? {
                let entry = entry?;
                if entry.file_type()?.is_file() {
                    pending.push(file.join(entry.file_name()));
                }
            }
        } else if files.insert(file.clone()) && markdown::is_page(&file) {
            pending.extend(markdown::links(&file)?.into_iter().map(|(target, _)| target));
        }
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manual_includes_linked_files() {
        let files = manual_files().unwrap();
        for file in ["deploy/docs/reference/cli.md", "deploy/observability/rules.yml", "deploy/console.png"] {
            assert!(files.contains(Path::new(file)), "{file}");
        }
    }
}
