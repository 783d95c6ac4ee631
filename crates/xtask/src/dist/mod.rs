//! `cargo xtask dist`: builds the release binary and its Debian package.
//!
//! The output is reproducible, given the same sources, tools and build directory.

mod deb;
mod documentation;

use std::env;
use std::fs;
use std::path::{Path, PathBuf, absolute};

use anyhow::{Context, Result, ensure};
use clap::Args;

use crate::step::{Step, print_status, target};

/// The standard variable for the source timestamp, in seconds since the Unix epoch. Other tools read it too.
const DATE: &str = "SOURCE_DATE_EPOCH";

#[derive(Debug, Args)]
pub(crate) struct DistArgs {
    /// Binary to package (default: a new build with the `dist` profile)
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Output directory, which must not exist (default: `target/dist`, which is recreated)
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

/// Writes the stripped binary, its debug symbols, the package, the documentation archive and their checksums.
pub(crate) fn run(args: &DistArgs) -> Result<()> {
    let date = date()?;
    let binary = match &args.binary {
        Some(binary) => absolute(binary)?,
        None => build()?,
    };
    let out = create_output_dir(args.out.as_deref())?;
    let program = strip(&binary, &out)?;
    deb::build(&program, &date, &out)?;
    Step::new("checksums", "sh")
        .args(["-c", "cd \"$0\" && sha256sum conclave* > SHA256SUMS"])
        .args([&out])
        .env("LC_ALL", "C")
        .run()?;
    print_status(format_args!("dist: wrote the artifacts to {}", out.display()))
}

fn date() -> Result<String> {
    if let Ok(date) = env::var(DATE) {
        return Ok(date);
    }
    let (is_known, date) = Step::new("date", "git").args(["log", "-1", "--format=%ct"]).capture()?;
    ensure!(is_known, "cannot get the source date from git; set {DATE}: {}", date.trim());
    Ok(date.trim().to_owned())
}

fn build() -> Result<PathBuf> {
    // Cargo would build this profile in `target/dist`, which is the output directory.
    let dir = target()?.join("packaging");
    let build = ["build", "--profile", "dist", "--locked", "--package", "conclave", "--bin", "conclave"];
    Step::cargo("build").args(build).args(["--target-dir"]).args([&dir]).run()?;
    Ok(dir.join("dist/conclave"))
}

fn create_output_dir(chosen: Option<&Path>) -> Result<PathBuf> {
    let dir = match chosen {
        Some(chosen) => absolute(chosen)?,
        None => {
            let usual = target()?.join("dist");
            if usual.exists() {
                fs::remove_dir_all(&usual).context("cannot remove the previous output directory")?;
            }
            usual
        }
    };
    fs::create_dir(&dir).with_context(|| format!("cannot create the directory {}", dir.display()))?;
    Ok(dir)
}

/// Moves a binary's debug symbols into a separate file next to it, where backtraces can find them.
fn strip(binary: &Path, out: &Path) -> Result<PathBuf> {
    let (program, symbols) = (out.join("conclave"), out.join("conclave.debug"));
    Step::new("symbols", "objcopy").args(["--only-keep-debug"]).args([binary, symbols.as_path()]).run()?;
    let link = format!("--add-gnu-debuglink={}", symbols.display());
    Step::new("program", "objcopy").args(["--strip-all", &link]).args([binary, program.as_path()]).run()?;
    Ok(program)
}
