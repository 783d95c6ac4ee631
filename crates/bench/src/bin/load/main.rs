//! The load generator behind `cargo xtask bench`. It compares Conclave with etcd, using three nodes each and TLS on
//! every connection.
//!
//! For each value size and client count, both clusters are recreated and filled. Every operation is then measured in
//! pairs of back-to-back runs, one per system, so that background load affects both. The output shows each system's
//! medians and the medians of the per-pair ratios. The generator shares the machine with the servers, so only the
//! ratios carry over to other hardware.
//!
//! A put is PutSecretValue with a fresh ClientRequestToken, and a get is a linearizable GetSecretValue. The etcd
//! equivalents are Put and a linearizable single-key Range. Failed requests count as errors, never as throughput.

mod args;
mod clusters;
mod driver;
mod etcd;
mod etcd_client;
mod monitoring;
mod report;
mod resource_usage;
mod scale;
mod scale_report;
mod scenario;
mod sessions;
mod sync_calls;
mod target;

use std::io::Write;

use anyhow::{Result, bail};
use clap::{Parser, Subcommand};

use args::{Args, Output};
use monitoring::MonitoringArgs;
use report::Report;
use scale::ScaleArgs;
use sessions::SessionArgs;

#[derive(Debug, Parser)]
#[command(name = "cargo xtask bench", args_conflicts_with_subcommands = true)]
struct Cli {
    #[command(subcommand)]
    task: Option<Task>,
    #[command(flatten)]
    args: Args,
}

#[derive(Debug, Subcommand)]
enum Task {
    /// Measure performance and startup time as the number of secrets grows.
    Scale(ScaleArgs),
    /// Compare reads using session credentials with reads using a long-term key.
    Sessions(SessionArgs),
    /// Compare reads with and without metrics and alarms.
    Monitoring(MonitoringArgs),
}

#[tokio::main]
async fn main() -> Result<()> {
    let Cli { task, args } = Cli::parse();
    let work = async {
        match task {
            Some(Task::Scale(args)) => Box::pin(run_scale(&args)).await,
            Some(Task::Sessions(args)) => Box::pin(sessions::run(&args)).await,
            Some(Task::Monitoring(args)) => Box::pin(monitoring::run(&args)).await,
            None => Box::pin(run(&args.plan()?)).await,
        }
    };
    tokio::select! {
        done = work => done,
        _ = tokio::signal::ctrl_c() => bail!("interrupted"),
    }
}

async fn run_scale(args: &ScaleArgs) -> Result<()> {
    let sizes = scale::run(args).await?;
    match args.output {
        Output::Text => scale_report::show(&scale_report::verdict(&sizes)),
        Output::Json => scale_report::show(&format!("{:#}\n", scale_report::json(args, &sizes))),
    }
}

async fn run(plan: &args::Plan) -> Result<()> {
    let mut report = Report::default();
    for &value_bytes in &plan.value_bytes {
        for &clients in &plan.clients {
            let cell = scenario::measure(plan, value_bytes, clients).await?;
            if plan.output == Output::Text {
                write!(std::io::stdout().lock(), "{}", report::table(&cell))?;
            }
            report.push(cell);
        }
    }
    if plan.output == Output::Json {
        writeln!(std::io::stdout().lock(), "{:#}", report.json(plan))?;
    }
    Ok(())
}

/// Prints progress to stderr. Only results go to stdout.
fn progress(line: impl std::fmt::Display) -> Result<()> {
    Ok(writeln!(std::io::stderr().lock(), "{line}")?)
}
