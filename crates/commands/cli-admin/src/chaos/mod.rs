//! `conclave chaos`: fault-tolerance testing. Each subcommand has its own file, and the `chaos` crate does the work.

pub mod args;
mod check;
pub mod run;
mod runner;
mod summary;
mod verify;

use std::io::{self, Write};
use std::process::ExitCode;

use chaos::history::History;
use chaos::report::Report;
use cli::output::{Output, warn};

use crate::chaos::args::ChaosCommand;

/// Runs a subcommand, and returns the exit code of its verdict.
pub fn run(command: ChaosCommand, output: Output) -> anyhow::Result<ExitCode> {
    match command {
        ChaosCommand::Run(args) => run::run(&args, output),
        ChaosCommand::Verify(args) => verify::run(&args, output),
        ChaosCommand::Check(args) => check::run(&args, output),
    }
}

/// Prints a report as JSON or with `text`, and returns its exit code. A failure to print must not replace the verdict:
/// other commands exit 0 when their output is closed.
fn conclude(
    report: &Report,
    history: &History,
    output: Output,
    text: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> ExitCode {
    if let Err(error) = output.print(&report.summary(history), text) {
        warn(&format!("cannot print the result: {error:#}"));
    }
    ExitCode::from(report.exit_code())
}
