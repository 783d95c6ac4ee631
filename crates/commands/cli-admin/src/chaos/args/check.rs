//! The arguments of `conclave chaos check`.

use std::path::PathBuf;

use clap::Args;

#[derive(Debug, Args)]
pub struct CheckArgs {
    /// History file, or `-` for standard input.
    pub(crate) file: PathBuf,
    /// Write report.html, report.json, junit.xml and history.jsonl to this directory.
    #[arg(long, value_name = "DIR")]
    pub(crate) report: Option<PathBuf>,
}
