//! `conclave manual`: writes the manual that is built into the binary.

use std::fs;
use std::io::Write;
use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use cli::output::{Output, stdio};
use serde_json::json;

#[derive(Debug, Args)]
pub(crate) struct ManualArgs {
    /// File to create or overwrite, or `-` for stdout.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

pub(crate) fn run(args: &ManualArgs, html: &str, output: Output) -> anyhow::Result<()> {
    if args.out.as_os_str() == "-" {
        let mut out = stdio::raw_stdout();
        out.write_all(html.as_bytes())?;
        return Ok(out.flush()?);
    }
    let path = args.out.display().to_string();
    fs::write(&args.out, html).with_context(|| format!("cannot write {path}"))?;
    output.print(&json!({ "file": path }), |out| writeln!(out, "Wrote the manual to {path}. Open it in a browser."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dash_creates_no_file() {
        let args = ManualArgs { out: PathBuf::from("-") };
        run(&args, "", Output::Json).unwrap();
        assert!(!args.out.exists());
    }
}
