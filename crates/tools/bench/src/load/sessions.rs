//! Benchmarks the overhead of session tokens on reads: `cargo xtask bench sessions`.

use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;

use super::args::NodeArgs;
use super::clients::Operation;
use super::dataset::{Dataset, Sequence};
use super::driver::{Driver, StopCondition};
use super::systems::Conclave;
use super::{progress, report};
use crate::output::print_line;

const WARM_UP: Duration = Duration::from_secs(1);
const VALUE_BYTES: usize = 256;

#[derive(Debug, Args)]
pub(crate) struct SessionArgs {
    /// Number of concurrent requests.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..))]
    clients: u16,
    /// Number of secrets to read.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    secrets: u32,
    /// Number of run pairs.
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u32).range(1..=100))]
    pairs: u32,
    /// Duration of each run, in seconds.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=60))]
    seconds: u64,
    #[command(flatten)]
    nodes: NodeArgs,
}

pub(crate) async fn run(args: &SessionArgs) -> Result<()> {
    progress("starting the cluster")?;
    let conclave = Conclave::start(&args.nodes.binary()?, args.nodes.threads, &[]).await?;
    let dataset = Dataset::new(args.secrets as usize, VALUE_BYTES);
    let pids = conclave.pids()?;
    let driver = |target| Driver::new(target, pids.clone(), &dataset);
    let order = || Sequence::shuffled(dataset.secrets);
    // The first read of each secret also sets its last-accessed date.
    for operation in [Operation::Create, Operation::Get] {
        driver(conclave.grpc()?).prepare(operation, &order()).await?;
    }
    let drivers = [conclave.https()?, conclave.https_in_session().await?].map(driver);

    let mut ratios = Vec::new();
    let mut cpu = [Vec::new(), Vec::new()];
    for pair in 0..=args.pairs {
        let time = if pair == 0 { WARM_UP } else { Duration::from_secs(args.seconds) };
        let mut rates = [0.0; 2];
        // The second run benefits from a warmer machine, so alternate the order.
        for turn in 0..2 {
            let which = (turn + pair as usize) % 2;
            let run =
                drivers[which].run(Operation::Get, args.clients.into(), &order(), StopCondition::After(time)).await?;
            let run = run.without_errors()?;
            rates[which] = run.per_second;
            if pair > 0 {
                cpu[which].push(run.server_cpu_us);
            }
        }
        let [long_term, session] = rates;
        progress(format_args!("  long-term key: {long_term:.0}/s, session: {session:.0}/s"))?;
        if pair > 0 {
            ratios.push(session / long_term);
        }
    }
    let median = |metrics: Vec<f64>| report::median(metrics.into_iter()).context("no pairs were measured");
    let [long_term, session] = cpu;
    print_line(format_args!(
        "get throughput with a session, relative to a long-term key: {:.1} % (median of pairs)\nmedian server CPU \
         per get: {:.1} us with a long-term key, {:.1} us with a session",
        median(ratios)? * 100.0,
        median(long_term)?,
        median(session)?
    ))
}
