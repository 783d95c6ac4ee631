//! Finds the files that have changed, which decide whether CI runs the expensive tests of a subject.

use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context, Result};

use crate::source_tree::source_files;
use crate::step::{Step, print_status};

/// The environment variable that names the revision to compare with.
const BASE: &str = "CONCLAVE_CI_BASE";
/// The file that holds the last commit that passed.
const PASSED: &str = "passed";

/// Returns the files that differ from the base revision. Without a Git history, every file counts as changed.
pub(super) fn changed_files(records: &Path) -> Result<Vec<PathBuf>> {
    let Some(base) = base(records)? else {
        print_status("changes: there is no earlier commit to compare with, so every subject is tested")?;
        return source_files();
    };
    let changed =
        git(&["diff", "--name-only", "--no-renames", &base, "--"]).context("cannot list the changed files")?;
    let untracked = git(&["ls-files", "--others", "--exclude-standard"]).context("cannot list the new files")?;
    let files: Vec<PathBuf> = changed.lines().chain(untracked.lines()).map(PathBuf::from).collect();
    print_status(format_args!(
        "changes: {} files since {base}; set {BASE} to compare with another commit",
        files.len()
    ))?;
    Ok(files)
}

/// Makes the current commit the base of the next run.
pub(super) fn record_pass(records: &Path) -> Result<()> {
    let Some(head) = commit("HEAD") else { return Ok(()) };
    fs::write(records.join(PASSED), head).context("cannot record the commit that passed")
}

/// Returns the revision in [`BASE`], or else the last commit that passed on this machine, the commit from which this
/// branch left its upstream, or the parent commit.
fn base(records: &Path) -> Result<Option<String>> {
    if let Ok(revision) = env::var(BASE) {
        return commit(&revision).map(Some).with_context(|| format!("{BASE}: there is no commit {revision:?}"));
    }
    let passed = fs::read_to_string(records.join(PASSED)).ok().and_then(|revision| commit(&revision));
    let fork = || git(&["merge-base", "HEAD", "@{upstream}"]).filter(|fork| commit("HEAD").as_ref() != Some(fork));
    Ok(passed.or_else(fork).or_else(|| commit("HEAD^")))
}

fn commit(revision: &str) -> Option<String> {
    git(&["rev-parse", "--verify", "--end-of-options", &format!("{revision}^{{commit}}")])
}

fn git(arguments: &[&str]) -> Option<String> {
    Some(Step::new("changes", "git").args(arguments).probe()?.trim().to_owned())
}
