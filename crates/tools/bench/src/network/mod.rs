//! Benchmarks a five-node cluster under network faults: `cargo xtask bench network`.
//!
//! * `minority`: partitions the leader and one other node from the rest. Measures how long each node's `/readyz` takes
//!   to report that quorum was lost and regained.
//! * `slow-leader`: delays all traffic to and from the leader. Measures acknowledged writes per second before and after
//!   the delay is added, with each client pinned to one node.
//!
//! The benchmark requires root and exits on its own. Its network is isolated. If `CONCLAVE_KEEP_LOGS` is set, the
//! nodes' logs are copied to that directory.

mod namespaces;

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, anyhow, bail, ensure};
use clap::Subcommand;
use client::{Client, CreateSecret, SecretValue};
use tokio::task::JoinSet;
use tonic::transport::Channel;

use crate::output::print_line;
use namespaces::Lab;

const NODES: u64 = 5;
/// Number of writers per node.
const WRITERS: u64 = 2;
/// Time for the cluster to reach a steady state.
const SETTLE_TIME: Duration = Duration::from_secs(5);
/// Interval between `/readyz` probes, and the timeout of each.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of writes per client.
const MAX_WRITES: u64 = 100_000;

/// Benchmark a five-node cluster under network faults, using network namespaces.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    task: Task,
}

#[derive(Debug, Subcommand)]
enum Task {
    /// Partition the leader and one other node from the rest.
    Minority {
        /// Duration of the partition, in seconds.
        #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u64).range(1..=600))]
        seconds: u64,
    },
    /// Delay all traffic to and from the leader.
    SlowLeader {
        /// Round-trip time, in milliseconds.
        #[arg(long, default_value_t = 450, value_parser = clap::value_parser!(u64).range(2..=5_000))]
        round_trip_ms: u64,
        /// Duration of each measurement, without and with the delay, in seconds.
        #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=600))]
        seconds: u64,
    },
    /// Write to the endpoints in the environment, printing a line per acknowledgement.
    #[command(hide = true)]
    Write { seconds: u64 },
    /// Poll a node's `/readyz`, printing a line per change.
    #[command(hide = true)]
    Look { address: String, authority: PathBuf, seconds: u64 },
}

#[tokio::main]
pub(crate) async fn run(args: Args) -> Result<()> {
    match args.task {
        Task::Write { seconds } => write(Duration::from_secs(seconds)).await,
        Task::Look { address, authority, seconds } => {
            poll_readiness(&address, &authority, Duration::from_secs(seconds)).await
        }
        task => tokio::select! {
            done = tokio::task::spawn_blocking(move || measure(&task)) => done?,
            // On shutdown the runtime waits for the measurement, which tears down its network.
            _ = tokio::signal::ctrl_c() => bail!("interrupted"),
        },
    }
}

fn measure(task: &Task) -> Result<()> {
    ensure!(rustix::process::geteuid().is_root(), "creating network namespaces requires root");
    let binary =
        std::env::var_os("CONCLAVE_BIN").context("CONCLAVE_BIN must be set to the path of the server binary")?;
    let lab = Lab::start(binary.into(), NODES)?;
    std::thread::sleep(SETTLE_TIME);
    match task {
        Task::Minority { seconds } => minority(&lab, Duration::from_secs(*seconds)),
        Task::SlowLeader { round_trip_ms, seconds } => {
            slow_leader(&lab, Duration::from_millis(*round_trip_ms), Duration::from_secs(*seconds))
        }
        Task::Write { .. } | Task::Look { .. } => bail!("not a measurement"),
    }
}

fn minority(lab: &Lab, cut: Duration) -> Result<()> {
    let leader = lab.leader()?;
    let companion = lab.ids().find(|id| *id != leader).context("the cluster has only one node")?;
    let total = (SETTLE_TIME + cut * 2).as_secs().to_string();
    let mut looks = Vec::new();
    for id in lab.ids() {
        let mut command = lab.command_at(id, &std::env::current_exe()?);
        command.args(["network", "look"]).arg(Lab::client_address(id)).arg(lab.ca_path()).arg(&total);
        looks.push((id, start(command)?));
    }
    std::thread::sleep(SETTLE_TIME);
    let began = now_ms()?;
    lab.partition(&[leader, companion])?;
    std::thread::sleep(cut);
    let healed = now_ms()?;
    lab.heal(&[leader, companion])?;

    print_line(format_args!("leader {leader} and node {companion} were partitioned for {} s", cut.as_secs()))?;
    for (id, looked) in looks {
        let since = |at: u64| match at {
            at if at < began => "before".to_owned(),
            at if at < healed => format!("{:.1} s after the partition", seconds(at - began)),
            at => format!("{:.1} s after healing", seconds(at - healed)),
        };
        let changes = looked.lines()?.into_iter().map(|(at, response)| format!("{response} ({})", since(at)));
        print_line(format_args!("node {id}: {}", changes.collect::<Vec<_>>().join(", ")))?;
    }
    Ok(())
}

fn slow_leader(lab: &Lab, round_trip: Duration, part: Duration) -> Result<()> {
    let mut command = lab.client_command(&std::env::current_exe()?);
    command.args(["network", "write"]).arg((SETTLE_TIME + part * 2).as_secs().to_string());
    let writes = start(command)?;
    std::thread::sleep(SETTLE_TIME + part);
    let leader = lab.leader()?;
    let began = now_ms()?;
    lab.delay(leader, round_trip / 2)?;

    let part_ms = u64::try_from(part.as_millis())?;
    let mut normal = 0;
    let mut later: BTreeMap<u64, u64> = (0..part.as_secs()).map(|second| (second, 0)).collect();
    for (at, _) in writes.lines()? {
        if (began - part_ms..began).contains(&at) {
            normal += 1;
        } else if at >= began
            && let Some(count) = later.get_mut(&((at - began) / 1_000))
        {
            *count += 1;
        }
    }
    let normal = normal / part.as_secs();
    print_line(format_args!(
        "leader {leader} has a round-trip time of {} ms, starting at second 0",
        round_trip.as_millis()
    ))?;
    print_line(format_args!("writes/s before the delay: {normal}"))?;
    let counts: Vec<String> = later.values().map(u64::to_string).collect();
    print_line(format_args!("writes in each second with the delay: {}", counts.join(" ")))?;
    match later.iter().find(|(_, count)| **count * 2 >= normal) {
        Some((second, _)) => print_line(format_args!("throughput reached half of the baseline in second {second}"))?,
        None => print_line("throughput never reached half of the baseline")?,
    }
    print_line(format_args!("the leader is now node {}", lab.leader()?))
}

/// Creates secrets with [`WRITERS`] clients per endpoint, each pinned to that node.
async fn write(time: Duration) -> Result<()> {
    let variable = |name| std::env::var(name).with_context(|| format!("{name} is not set"));
    let file = |name| anyhow::Ok(fs::read(variable(name)?)?);
    let ca = file("CONCLAVE_CA")?;
    let certificate = file("CONCLAVE_CERT")?;
    let key = file("CONCLAVE_KEY")?;
    let mut writers = JoinSet::new();
    for endpoint in variable("CONCLAVE_ENDPOINTS")?.split(',') {
        for writer in 0..WRITERS {
            let client = Client::builder().endpoints([endpoint]).ca_pem(&ca).identity_pem(&certificate, &key);
            let client = client.connect()?;
            let name = format!("network/{}/{writer}", endpoint.replace(':', "/"));
            writers.spawn(async move {
                // Create new secrets, because each secret accepts a limited number of versions per day.
                for number in 0..MAX_WRITES {
                    let new = CreateSecret::new(format!("{name}/{number}")).value(SecretValue::string("1"));
                    if client.create_secret(new).await.is_ok() {
                        print_line(format_args!("{} {name}", now_ms()?))?;
                    }
                }
                anyhow::Ok(())
            });
        }
    }
    // Requests still in flight at the deadline are not counted.
    match tokio::time::timeout(time, writers.join_all()).await {
        Ok(ended) => ended.into_iter().collect(),
        Err(_) => Ok(()),
    }
}

async fn poll_readiness(address: &str, authority: &Path, time: Duration) -> Result<()> {
    let tls = net::tls::client_config(&fs::read_to_string(authority)?, None)?;
    let channel = net::connect::client_channel(address, tls)?;
    tokio::time::timeout(time, show_changes(channel)).await.unwrap_or(Ok(()))
}

async fn show_changes(channel: Channel) -> Result<()> {
    let mut before = None;
    loop {
        let response = tokio::time::timeout(PROBE_TIMEOUT, testkit::http_get(channel.clone(), "/readyz")).await;
        let response = match response {
            Ok(Ok((status, body))) => format!("{} {}", status.as_u16(), body.trim_end()),
            Ok(Err(_)) | Err(_) => "no response".to_owned(),
        };
        if before.as_ref() != Some(&response) {
            print_line(format_args!("{} {response}", now_ms()?))?;
            before = Some(response);
        }
        tokio::time::sleep(PROBE_INTERVAL).await;
    }
}

/// A child process that prints timestamped lines. A thread drains the output so that the process never blocks.
struct CapturedProcess {
    child: Child,
    lines: JoinHandle<std::io::Result<Vec<String>>>,
}

fn start(mut command: Command) -> Result<CapturedProcess> {
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
    let output = child.stdout.take().context("the child process has no stdout")?;
    let lines = std::thread::spawn(move || BufReader::new(output).lines().collect());
    Ok(CapturedProcess { child, lines })
}

impl CapturedProcess {
    /// Waits for the process to exit and returns its lines with their timestamps.
    fn lines(mut self) -> Result<Vec<(u64, String)>> {
        let lines = self.lines.join().map_err(|_| anyhow!("the reader panicked"))??;
        self.child.wait()?;
        let timed = |line: String| {
            let (at, rest) = line.split_once(' ').context("a line has no timestamp")?;
            anyhow::Ok((at.parse::<u64>()?, rest.to_owned()))
        };
        lines.into_iter().map(timed).collect()
    }
}

fn now_ms() -> Result<u64> {
    Ok(u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis())?)
}

fn seconds(ms: u64) -> f64 {
    Duration::from_millis(ms).as_secs_f64()
}
