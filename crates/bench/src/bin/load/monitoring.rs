//! `cargo xtask bench monitoring`: what metrics, usage and alarms cost a get.
//!
//! A node counts its requests every 10 seconds, after it has answered them. So each run begins with 10 seconds of load
//! that are not measured: the other cluster does its last count then, and the measured time has whole counts only.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Parser;
use proto::monitoring::v1::monitoring_client::MonitoringClient;
use proto::monitoring::v1::{DescribeAlarmsRequest, Dimension, PutMetricAlarmRequest};
use testkit::Cluster;

use crate::clusters::Clusters;
use crate::driver::{self, Extent, Operation, Order};
use crate::target::Contestant;
use crate::{progress, report, scale_report};

const COUNT_EVERY: Duration = Duration::from_secs(10);
const WITHOUT_COUNTING: (&str, &str) = ("CONCLAVE_USAGE_COUNT_REQUESTS", "false");
const VALUE_BYTES: usize = 256;
const SECRETS: usize = 1_000;
const CONNECTIONS: usize = 16;

/// Holds gets of a cluster that counts requests and evaluates alarms against those of a cluster that does neither.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask bench monitoring")]
pub(crate) struct MonitoringArgs {
    /// Requests under way at once.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..))]
    clients: u16,
    /// Alarms on the number of gets, each with a period of a minute.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    alarms: u16,
    /// Pairs of runs; a pair takes 40 seconds.
    #[arg(long, default_value_t = 9, value_parser = clap::value_parser!(u16).range(3..=100))]
    pairs: u16,
}

pub(crate) async fn run(args: &MonitoringArgs) -> Result<()> {
    progress("starting the clusters")?;
    let clusters = [Clusters::with(&[WITHOUT_COUNTING])?, Clusters::with(&[])?];
    let monitored = &clusters[1].conclave;
    put_alarms(monitored, args.alarms).await?;
    let value: Arc<str> = "v".repeat(VALUE_BYTES).into();
    let order = || Arc::new(Order::new(SECRETS));
    let mut contestants = Vec::new();
    for clusters in &clusters {
        let mut contestant = Contestant::grpc(clusters, args.clients.into(), CONNECTIONS)?;
        driver::drive(&mut contestant, Operation::Create, &order(), &value, Extent::Once).await?;
        contestants.push(contestant);
    }

    let mut pairs = Vec::new();
    for pair in 0..usize::from(args.pairs) {
        let mut figures = [(0.0, 0.0); 2];
        // Each cluster is the first one in every other pair.
        for which in [pair % 2, 1 - pair % 2] {
            for _lead_then_measured in 0..2 {
                let time = Extent::During(COUNT_EVERY);
                let run = driver::drive(&mut contestants[which], Operation::Get, &order(), &value, time).await?;
                ensure!(run.errors == 0, "a get has failed: {:?}", run.first_error);
                figures[which] = (run.per_second, run.server_cpu_us);
            }
        }
        progress(format_args!("  without: {:.0}/s, with: {:.0}/s", figures[0].0, figures[1].0))?;
        pairs.push(figures);
    }
    ensure!(is_alarmed(monitored).await?, "no alarm has seen the gets");

    let median = |of: fn(&[(f64, f64); 2]) -> f64| report::median(pairs.iter().map(of)).context("there are no pairs");
    scale_report::show(&format!(
        "gets with metrics and {} alarms, of those without: {:.3} (median of pairs)\n\
         CPU of the servers for a get, medians: {:.1} us without, {:.1} us with them\n",
        args.alarms,
        median(|[without, with]| with.0 / without.0)?,
        median(|[without, _]| without.1)?,
        median(|[_, with]| with.1)?,
    ))
}

async fn put_alarms(cluster: &Cluster, count: u16) -> Result<()> {
    let mut client = MonitoringClient::new(cluster.channel(1)?);
    let of_gets = [("Service", "Secrets Manager"), ("Type", "API"), ("Resource", "GetSecretValue"), ("Class", "None")];
    for number in 0..count {
        let alarm = PutMetricAlarmRequest {
            alarm_name: format!("gets-{number}"),
            namespace: Some("AWS/Usage".into()),
            metric_name: Some("CallCount".into()),
            dimensions: of_gets.map(|(name, value)| Dimension { name: name.into(), value: value.into() }).into(),
            statistic: Some("Sum".into()),
            period: Some(60),
            evaluation_periods: Some(1),
            threshold: Some(number.into()),
            comparison_operator: Some("GreaterThanThreshold".into()),
            ..Default::default()
        };
        client.put_metric_alarm(alarm).await?;
    }
    Ok(())
}

async fn is_alarmed(cluster: &Cluster) -> Result<bool> {
    let alarmed = DescribeAlarmsRequest { state_value: Some("ALARM".into()), ..Default::default() };
    let found = MonitoringClient::new(cluster.channel(1)?).describe_alarms(alarmed).await?;
    Ok(!found.into_inner().metric_alarms.is_empty())
}
