//! The manual and the man pages, for the packages and as an archive for other systems.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;

use super::archive;
use super::release::Release;
use super::staging::Staging;
use crate::markdown::{self, MANUAL};
use crate::step::{Step, root};

/// Stages the manual, the third-party licenses and the man pages under `share`, such as a package's `usr/share`.
pub(super) fn install(release: &Release, tree: &Staging, share: &str) -> Result<()> {
    // The repository's layout is kept, so that relative links work.
    let doc = Path::new(share).join("doc/conclave");
    for file in manual_files()? {
        tree.copy(&file, doc.join(&file))?;
    }
    let html = tree.root().join(&doc).join("manual.html");
    Step::new("manual", release.program()).args(["manual", "--out"]).args([&html]).output()?;
    tree.copy(release.licenses(), doc.join("THIRD-PARTY-LICENSES.txt"))?;

    let man = tree.root().join(share).join("man/man1");
    fs::create_dir_all(&man)?;
    Step::new("man pages", release.program()).args(["man-pages"]).args([&man]).run()?;
    Step::new("man pages", "gzip").args(["--best", "--no-name", "--recursive"]).args([&man]).run()
}

/// Writes `conclave-docs.tar.gz`.
pub(super) fn archive(release: &Release) -> Result<()> {
    let tree = Staging::new(release)?;
    let tar = release.out.join("conclave-docs.tar");
    install(release, &tree, "share")?;
    tree.normalize_modes()?;
    archive::tar(release, &tar, tree.root(), 0).args(["--create", "share/doc", "share/man"]).run()?;
    archive::gzip(&tar).map(drop)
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
        for file in ["deploy/docs/reference/generated/cli.md", "deploy/observability/rules.yml", "deploy/console.png"] {
            assert!(files.contains(Path::new(file)), "{file}");
        }
    }
}
