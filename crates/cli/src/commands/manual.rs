//! `conclave manual`: writes the manual that is built into the binary.

use std::fs;
use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use serde_json::json;

use crate::output::Output;

#[derive(Debug, Args)]
pub(crate) struct ManualArgs {
    /// File to create or overwrite.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

pub(crate) fn run(args: &ManualArgs, html: &str, output: Output) -> anyhow::Result<()> {
    let path = args.out.display().to_string();
    fs::write(&args.out, html).with_context(|| format!("cannot write {path}"))?;
    output.print(&json!({ "file": path }), |out| writeln!(out, "Wrote the manual to {path}. Open it in a browser."))
}
