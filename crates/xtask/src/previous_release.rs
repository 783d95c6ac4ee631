//! `cargo xtask previous`: the program that clusters are upgraded from.
//!
//! It is built in a work tree of its own, so that the tree here stays as it is. Libraries that both releases have are
//! built once.

use std::io::Write;
use std::path::Path;

use anyhow::{Result, ensure};
use clap::Args;

use crate::step::{Step, target};

/// Name of the steps in messages.
const NAME: &str = "previous release";
/// The commit of release 0.2.0.
const LAST_RELEASE: &str = "02a9ccf3";

#[derive(Debug, Args)]
pub(crate) struct PreviousArgs {
    /// Revision to build.
    #[arg(default_value = LAST_RELEASE)]
    revision: String,
}

/// Builds a revision and prints the path of the program, for `CONCLAVE_PREVIOUS`.
pub(crate) fn run(args: &PreviousArgs) -> Result<()> {
    let target = target()?;
    let directory = target.join("previous");
    let (tree, binary) = (directory.join("tree"), directory.join("conclave"));
    std::fs::create_dir_all(&directory)?;
    check_out(&args.revision, &tree)?;
    // The usual place keeps the usual program: a test that is started meanwhile must not get this one.
    Step::cargo(NAME)
        .args(["rustc", "--package", "conclave", "--bin", "conclave", "--locked", "--manifest-path"])
        .args([tree.join("Cargo.toml")])
        .args(["--target-dir"])
        .args([target])
        .args(["--".to_owned(), format!("--emit=link={}", binary.display())])
        .run()?;
    ensure!(binary.is_file(), "{NAME}: there is no {}", binary.display());
    Ok(writeln!(std::io::stdout().lock(), "{}", binary.display())?)
}

/// Has the work tree show a revision.
fn check_out(revision: &str, tree: &Path) -> Result<()> {
    let git = Step::new(NAME, "git");
    if tree.join(".git").exists() {
        return git.args(["-C"]).args([tree]).args(["checkout", "--quiet", "--force", "--detach", revision]).run();
    }
    // The directory of an earlier one may be gone.
    git.args(["worktree", "add", "--quiet", "--force", "--detach"]).args([tree]).args([revision]).run()
}
