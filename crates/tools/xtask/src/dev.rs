//! `cargo xtask dev`: starts a development cluster from the debug binary that the tests use.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::Command;

use anyhow::{Context, Result};
use clap::Args;

use crate::debug_build;
use crate::step::print_status;

#[derive(Debug, Args)]
#[command(disable_help_flag = true)]
pub(crate) struct DevArgs {
    /// Arguments for `conclave dev`
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

/// Replaces this process with `conclave dev`, which then receives signals directly.
pub(crate) fn run(args: &DevArgs) -> Result<()> {
    let binary = debug_build::server()?;
    print_status("this is a debug build, which is not for measurements: use `cargo run --release -- dev` for those")?;
    let error = Command::new(&binary).args(["dev", "--export-path"]).args(&args.arguments).exec();
    Err(error).with_context(|| format!("cannot start {}", binary.display()))
}
