//! The load generator behind `cargo xtask bench`. It compares Conclave with etcd over gRPC, with Vault over HTTPS, and
//! with other builds of Conclave.
//!
//! Each cluster is started and filled once, and then measured in alternating rounds. The generator shares the machine
//! with the servers, so only the ratios carry over to other hardware.
//!
//! A put is PutSecretValue with a fresh ClientRequestToken, and a get is a linearizable GetSecretValue. The etcd
//! equivalents are Put and a linearizable single-key Range, and Vault's are a write and a read of a KV secret.
//! A signature is ECDSA P-256 with SHA-256 over a secret's value, from KMS's Sign or from Vault's transit engine.

mod args;
mod clients;
mod comparison;
mod dataset;
mod driver;
mod file_system;
mod fleet;
mod report;
mod resource_usage;
mod restart;
mod rounds;
mod sync_calls;
mod systems;

use std::fmt::Display;
use std::io::Write;

use anyhow::{Result, bail};
use clap::Subcommand;
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{SignalKind, signal};

use comparison::ComparisonArgs;
use fleet::FleetArgs;

/// The generator uses one thread for this many CPUs, and leaves the rest to the servers.
const CPUS_PER_THREAD: usize = 4;

/// Compare Conclave with etcd and Vault.
///
/// By default, measures restarts, first reads, gets, puts, signatures and failovers with 100,000 secrets, over gRPC
/// and HTTPS, in five rounds.
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Args {
    #[command(subcommand)]
    task: Option<Task>,
    #[command(flatten)]
    comparison: ComparisonArgs,
}

#[derive(Debug, Subcommand)]
enum Task {
    /// Measure thousands of watching clients during a simultaneous start, restarts and overload.
    Fleet(FleetArgs),
}

pub(crate) fn run(args: &Args) -> Result<()> {
    runtime()?.block_on(async {
        // Install the handlers before any server starts, so that a signal always stops the servers too.
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        tokio::select! {
            done = run_task(args) => done,
            _ = interrupt.recv() => bail!("interrupted"),
            _ = terminate.recv() => bail!("terminated"),
        }
    })
}

async fn run_task(args: &Args) -> Result<()> {
    match &args.task {
        Some(Task::Fleet(args)) => Box::pin(fleet::run(args)).await,
        None => Box::pin(comparison::run(&args.comparison)).await,
    }
}

/// On a small machine the generator runs on one thread, which avoids the cost of waking other threads.
fn runtime() -> std::io::Result<Runtime> {
    match resource_usage::cpus() / CPUS_PER_THREAD {
        0 | 1 => Builder::new_current_thread().enable_all().build(),
        threads => Builder::new_multi_thread().worker_threads(threads).enable_all().build(),
    }
}

/// Prints progress to stderr.
fn progress(line: impl Display) -> Result<()> {
    Ok(writeln!(std::io::stderr().lock(), "{line}")?)
}
