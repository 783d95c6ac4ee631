//! Benchmarks the overhead of metrics, usage accounting and alarms on reads: `cargo xtask bench monitoring`.
//!
//! A node aggregates its completed requests every 10 seconds. Each run therefore starts with 10 seconds of unmeasured
//! load, during which the other cluster finishes its last aggregation. The measured period then contains only full
//! intervals.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use testkit::Cluster;

use super::args::NodeArgs;
use super::clients::Operation;
use super::dataset::{Dataset, Sequence};
use super::driver::{Driver, StopCondition};
use super::systems::Conclave;
use super::{progress, report};
use crate::output::print_line;

const COUNT_EVERY: Duration = Duration::from_secs(10);
const WITHOUT_COUNTING: (&str, &str) = ("CONCLAVE_USAGE_COUNT_REQUESTS", "false");
const VALUE_BYTES: usize = 256;
const SECRETS: usize = 1_000;

#[derive(Debug, Args)]
pub(crate) struct MonitoringArgs {
    /// Number of concurrent requests.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..))]
    clients: u16,
    /// Number of alarms on the read count, each with a one-minute period.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    alarms: u16,
    /// Number of run pairs (40 seconds each).
    #[arg(long, default_value_t = 9, value_parser = clap::value_parser!(u16).range(3..=100))]
    pairs: u16,
    #[command(flatten)]
    nodes: NodeArgs,
}

pub(crate) async fn run(args: &MonitoringArgs) -> Result<()> {
    progress("starting the clusters")?;
    let binary = args.nodes.binary()?;
    let threads = args.nodes.threads;
    let clusters =
        [Conclave::start(&binary, threads, &[WITHOUT_COUNTING]).await?, Conclave::start(&binary, threads, &[]).await?];
    let monitored = &clusters[1].cluster;
    put_alarms(monitored, args.alarms).await?;
    let order = || Sequence::shuffled(SECRETS);
    let mut drivers = Vec::new();
    for conclave in &clusters {
        let driver = Driver::new(conclave.grpc()?, conclave.pids()?, &Dataset::new(SECRETS, VALUE_BYTES));
        driver.prepare(Operation::Create, &order()).await?;
        drivers.push(driver);
    }

    let mut pairs = Vec::new();
    for pair in 0..usize::from(args.pairs) {
        let mut metrics = [(0.0, 0.0); 2];
        // Alternate which cluster goes first.
        for which in [pair % 2, 1 - pair % 2] {
            for _lead_then_measured in 0..2 {
                let stop = StopCondition::After(COUNT_EVERY);
                let run =
                    drivers[which].run(Operation::Get, args.clients.into(), &order(), stop).await?.without_errors()?;
                metrics[which] = (run.per_second, run.server_cpu_us);
            }
        }
        progress(format_args!("  without: {:.0}/s, with: {:.0}/s", metrics[0].0, metrics[1].0))?;
        pairs.push(metrics);
    }
    ensure!(is_alarmed(monitored).await?, "the gets did not trigger any alarm");

    let median =
        |of: fn(&[(f64, f64); 2]) -> f64| report::median(pairs.iter().map(of)).context("no pairs were measured");
    print_line(format_args!(
        "get throughput with metrics and {} alarms, relative to baseline: {:.3} (median of pairs)\nmedian server \
         CPU per get: {:.1} us without monitoring, {:.1} us with monitoring",
        args.alarms,
        median(|[without, with]| with.0 / without.0)?,
        median(|[without, _]| without.1)?,
        median(|[_, with]| with.1)?,
    ))
}

async fn put_alarms(cluster: &Cluster, count: u16) -> Result<()> {
    let client = cluster.signed(1)?;
    for number in 0..count {
        let name = format!("gets-{number}");
        let threshold = number.to_string();
        let alarm = [
            ("AlarmName", name.as_str()),
            ("Namespace", "AWS/Usage"),
            ("MetricName", "CallCount"),
            ("Dimensions.member.1.Name", "Service"),
            ("Dimensions.member.1.Value", "Secrets Manager"),
            ("Dimensions.member.2.Name", "Type"),
            ("Dimensions.member.2.Value", "API"),
            ("Dimensions.member.3.Name", "Resource"),
            ("Dimensions.member.3.Value", "GetSecretValue"),
            ("Dimensions.member.4.Name", "Class"),
            ("Dimensions.member.4.Value", "None"),
            ("Statistic", "Sum"),
            ("Period", "60"),
            ("EvaluationPeriods", "1"),
            ("Threshold", &threshold),
            ("ComparisonOperator", "GreaterThanThreshold"),
        ];
        client.cloudwatch("PutMetricAlarm", &alarm).await?.success()?;
    }
    Ok(())
}

async fn is_alarmed(cluster: &Cluster) -> Result<bool> {
    let alarmed = cluster.signed(1)?.cloudwatch("DescribeAlarms", &[("StateValue", "ALARM")]).await?.success()?;
    Ok(alarmed.element("AlarmName").is_ok())
}
