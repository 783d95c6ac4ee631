//! `cargo xtask previous`: builds the binary that the upgrade test starts from.
//!
//! The build uses a separate git worktree, which leaves the current checkout untouched. Dependencies common to both
//! releases are built only once.

use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use clap::Args;

use crate::step::{Step, target};

/// The step name in messages.
const NAME: &str = "previous release";
/// The commit of release 0.7.0.
pub(crate) const LAST_RELEASE: &str = "5becae65";

#[derive(Debug, Args)]
pub(crate) struct PreviousArgs {
    /// Git revision to build
    #[arg(default_value = LAST_RELEASE)]
    revision: String,
}

/// Builds a revision and prints the path of its binary, for use as `CONCLAVE_PREVIOUS`.
pub(crate) fn run(args: &PreviousArgs) -> Result<()> {
    let binary = build(&args.revision)?;
    Ok(writeln!(std::io::stdout().lock(), "{}", binary.display())?)
}

/// Builds a revision and returns the path of its binary.
pub(crate) fn build(revision: &str) -> Result<PathBuf> {
    let target = target()?;
    let directory = target.join("previous");
    let tree = directory.join("tree");
    let binary = directory.join("conclave");
    std::fs::create_dir_all(&directory)?;
    check_out(revision, &tree)?;
    // Link to a separate path, so that a concurrent test run does not pick up this binary.
    Step::cargo(NAME)
        .args(["rustc", "--package", "conclave", "--bin", "conclave", "--locked", "--manifest-path"])
        .args([tree.join("Cargo.toml")])
        .args(["--target-dir"])
        .args([target])
        .args(["--".to_owned(), format!("--emit=link={}", binary.display())])
        .without_debug_info()
        .run()?;
    ensure!(binary.is_file(), "{NAME}: the build did not produce {}", binary.display());
    Ok(binary)
}

/// Checks out `revision` in the worktree, creating the worktree if necessary.
fn check_out(revision: &str, tree: &Path) -> Result<()> {
    let git = Step::new(NAME, "git");
    if tree.join(".git").exists() {
        return git.args(["-C"]).args([tree]).args(["checkout", "--quiet", "--force", "--detach", revision]).run();
    }
    // Use `--force`, because an earlier worktree may still be registered after its directory was deleted.
    git.args(["worktree", "add", "--quiet", "--force", "--detach"]).args([tree]).args([revision]).run()
}
