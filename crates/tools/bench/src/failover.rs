//! Benchmarks leader failover in a three-node cluster: `cargo xtask bench failover`.
//!
//! The leader of an idle cluster is killed with SIGKILL. A client that knows all nodes but is connected to none
//! immediately starts a put and a linearizable get, and the latency of each is recorded. The killed node is then
//! restarted and polled until it serves a linearizable get itself.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::ValueEnum;
use client::{Client, CreateSecret, PutSecretValue, SecretValue};
use rustix::process::Signal;
use serde_json::{Value, json};
use testkit::process::signal;
use testkit::{Cluster, WAIT_TIMEOUT, until_async};

use crate::output::print_line;
use crate::statistics::ms;

const NODES: usize = 3;
/// The secret that is read. Its version never changes, so no measured get has to write a last-accessed date.
const READ: &str = "failover/read";
/// The secret that is written.
const WRITTEN: &str = "failover/written";

/// Measure failover time by repeatedly killing the leader of a three-node cluster.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of times to kill the leader.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=100))]
    kills: u32,
    /// Instead, time the calls of clients whose node is killed, paused or partitioned.
    #[arg(long, conflicts_with_all = ["kills", "output"])]
    connected: bool,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Output::Text)]
    output: Output,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Output {
    Text,
    Json,
}

/// The measurements of one failover.
#[derive(Clone, Copy, Debug)]
struct Failover {
    leader: u64,
    times: [Duration; METRICS.len()],
}

/// The names of the durations in a [`Failover`]. The first two are measured from the kill, the last two from the
/// restart.
const METRICS: [&str; 4] = ["put_ms", "get_ms", "listens_ms", "serves_ms"];

pub(crate) async fn run(args: &Args) -> Result<()> {
    if args.connected {
        return Box::pin(crate::client_failover::run()).await;
    }
    let cluster = Cluster::start(NODES)?;
    let client = cluster.client()?;
    for name in [READ, WRITTEN] {
        client.create_secret(CreateSecret::new(name).value(SecretValue::string("0"))).await?;
    }
    client.get_secret_value(READ).await?;

    let mut failovers = Vec::new();
    if args.output == Output::Text {
        print_line(format_args!(
            "{:>6}  {:>6}  {:>8}  {:>8}  {:>10}  {:>9}",
            "kill", "leader", "put", "get", "listens", "serves"
        ))?;
    }
    for kill in 1..=args.kills {
        let failover = measure(&cluster, &client).await.with_context(|| format!("kill {kill}"))?;
        if args.output == Output::Text {
            print_line(line(&kill.to_string(), &failover.leader.to_string(), failover.times.map(ms)))?;
        }
        failovers.push(failover);
    }
    match args.output {
        Output::Text => {
            print_line(line("median", "", summary(&failovers, median)))?;
            print_line(line("most", "", summary(&failovers, maximum)))?;
            print_line(
                "times in ms; `put` and `get` are measured from when the leader is killed, `listens` and `serves` \
                 from its restart",
            )
        }
        Output::Json => print_line(format_args!("{:#}", report(&failovers))),
    }
}

/// Kills the leader once and restarts it.
async fn measure(cluster: &Cluster, client: &Client) -> Result<Failover> {
    cluster.settled().await?;
    let leader = cluster.leader(None).await?;
    let node = cluster.node(leader)?;

    let killed = Instant::now();
    signal(node.pid, Signal::KILL);
    let put = async {
        put(client).await?;
        anyhow::Ok(killed.elapsed())
    };
    let get = async {
        get(client).await?;
        anyhow::Ok(killed.elapsed())
    };
    let (put, get) = tokio::try_join!(put, get)?;

    cluster.kill_9(&[leader])?;
    let started = Instant::now();
    cluster.restart(leader)?;
    let listens = started.elapsed();
    get_from_node(cluster, leader).await?;
    Ok(Failover { leader, times: [put, get, listens, started.elapsed()] })
}

/// Retries a put until it is acknowledged. After an unknown outcome it sends a new put, because only the
/// acknowledgement matters.
async fn put(client: &Client) -> Result<()> {
    until_async("an acknowledged put", WAIT_TIMEOUT, async || {
        let put = PutSecretValue::new(WRITTEN, SecretValue::string("1"));
        Ok(client.put_secret_value(put).await.ok().map(drop))
    })
    .await
}

async fn get(client: &Client) -> Result<()> {
    until_async("a linearizable get", WAIT_TIMEOUT, async || Ok(client.get_secret_value(READ).await.ok().map(drop)))
        .await
}

/// Retries a get until node `id` serves it.
async fn get_from_node(cluster: &Cluster, id: u64) -> Result<()> {
    let node = cluster.client_at(id)?;
    get(&node).await
}

fn line(kill: &str, leader: &str, [put, get, listens, serves]: [f64; METRICS.len()]) -> String {
    format!("{kill:>6}  {leader:>6}  {put:>8.0}  {get:>8.0}  {listens:>10.0}  {serves:>9.0}")
}

fn report(failovers: &[Failover]) -> Value {
    let named = |times: [f64; METRICS.len()]| -> Value {
        METRICS.iter().zip(times).map(|(name, time)| ((*name).to_owned(), json!(time))).collect()
    };
    let kills = failovers.iter().map(|one| json!({"leader": one.leader, "times": named(one.times.map(ms))}));
    json!({
        "kills": kills.collect::<Vec<_>>(),
        "median": named(summary(failovers, median)),
        "most": named(summary(failovers, maximum)),
    })
}

fn summary(failovers: &[Failover], of: fn(Vec<f64>) -> f64) -> [f64; METRICS.len()] {
    std::array::from_fn(|measurement| of(failovers.iter().map(|one| ms(one.times[measurement])).collect()))
}

/// Returns the median. `values` must not be empty.
fn median(mut values: Vec<f64>) -> f64 {
    values.sort_unstable_by(f64::total_cmp);
    (values[(values.len() - 1) / 2] + values[values.len() / 2]) / 2.0
}

fn maximum(values: Vec<f64>) -> f64 {
    values.into_iter().fold(0.0, f64::max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_covers_all_kills() {
        assert_eq!(median(vec![9.0, 1.0, 4.0]), 4.0);
        assert_eq!(median(vec![9.0, 1.0, 4.0, 5.0]), 4.5);
        assert_eq!(maximum(vec![9.0, 1.0, 10.0]), 10.0);
        let one = |put| Failover { leader: 1, times: [put, 2, 3, 4].map(Duration::from_millis) };
        let report = report(&[one(1), one(8), one(3)]);
        assert_eq!(report["kills"][1]["times"]["put_ms"], 8.0);
        assert_eq!((&report["median"]["put_ms"], &report["most"]["put_ms"]), (&json!(3.0), &json!(8.0)));
        assert_eq!(report["median"]["serves_ms"], 4.0);
    }
}
