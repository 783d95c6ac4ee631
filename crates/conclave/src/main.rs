//! The `conclave` binary: it connects the command line (`cli`) to the node (`server`).
//!
//! `conclave dev`, `chaos`, `init`, `join`, `provision` and `restore` live here because they need both crates.

mod chaos;
mod dev;
mod install;
mod provision;
mod rebuild;
mod recover;
mod restore;
mod unfence;
#[cfg(test)]
mod workspace_tests;

use std::process::ExitCode;

use allocator::Allocator;
use cli::output::Output;
use cli::{Binary, ServerArgs};
use server::{CheckReport, Options, Outcome};

/// Allocations dominate the cost of a put.
#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

fn main() -> ExitCode {
    // Any command may handle secrets: an operator key, an unseal share or a secret value.
    // `run` protects itself, because the program that it starts would inherit the changed resource limits.
    if !cli::is_run_command() {
        server::hardening::process(env!("CARGO_PKG_NAME"));
    }
    cli::run(&Binary {
        server: run_server,
        dev: dev::run,
        chaos: chaos::run,
        init: install::init::run,
        join: install::join::run,
        provision: provision::run,
        restore: restore::run,
        recover: |args, output| Box::pin(recover::run(args, output)),
        unfence: unfence::run,
        rebuild: rebuild::run,
        read_data_dir: recover::read_data_dir,
        barrier: server::barrier,
        rotator_helper: rotators::helper_main,
        manual: manual::HTML,
    })
}

fn run_server(args: &ServerArgs, output: Output) -> anyhow::Result<()> {
    let options = Options {
        config: args.config.clone(),
        check: args.check,
        rejoin: args.rejoin,
        levels: args.levels(),
        manual: manual::HTML,
    };
    match server::run(&options)? {
        Outcome::Stopped => Ok(()),
        Outcome::Checked(report) => print_check_report(report, output),
    }
}

fn print_check_report(report: CheckReport, output: Output) -> anyhow::Result<()> {
    let CheckReport { node, warnings, level, levels } = report;
    let json = serde_json::json!({
        "node": node.0,
        "good": true,
        "warnings": warnings,
        "data_level": level.map(|level| level.0),
        "newest_level": levels.newest.0,
    });
    output.print(&json, |out| {
        warnings.iter().try_for_each(|warning| writeln!(out, "warning: {warning}"))?;
        if let Some(level) = level.filter(|level| *level != levels.newest) {
            writeln!(
                out,
                "the data is at cluster version {level}, and this binary supports {levels}: the cluster stays at \
                 its version until all nodes support the next one"
            )?;
        }
        writeln!(out, "good: node {node} can start with this configuration")
    })
}
