//! Benchmarks performance and startup time as the number of secrets grows: `cargo xtask bench scale`.
//!
//! For each size, both clusters are recreated and filled. Every secret is first read once, because the first read of
//! each day writes the last-accessed date; that pass is reported separately. Get requests then pick secrets uniformly
//! at random. Lookups by name, by ARN and by a prefix shared by ten names are interleaved, over gRPC. Next, all three
//! nodes are killed and restarted, and the benchmark measures the time until any of them serves a linearizable get.
//! Finally, it restarts one node and measures the time until that node serves a get.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Parser;
use proto::cluster::v1::CheckpointRequest;
use testkit::Cluster;
use tokio::task::JoinSet;
use types::limits;

use crate::args::{Etcd, Output};
use crate::clusters::{Clusters, NODES};
use crate::driver::{self, Operation, Run, SecretSequence, StopCondition};
use crate::progress;
use crate::resource_usage;
use crate::scale_report;
use crate::target::{self, Contestant, Frontend, LoadClient};

/// Number of clients that fill the clusters.
const FILLERS: usize = 256;
/// Number of clients in all other runs.
const CLIENTS: usize = 64;
/// Number of gRPC connections.
const CONNECTIONS: usize = 24;
/// Warm-up time before an operation's first pair of runs.
const WARM_UP: Duration = Duration::from_secs(1);
/// Number of secrets changed before the second checkpoint.
const CHANGED: usize = 1_000;
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// Timeout for one get while the nodes are starting.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
const ATTEMPT_PAUSE: Duration = Duration::from_millis(10);
/// The operations that show how the cost of a lookup grows with the number of secrets.
pub(crate) const LOOKUPS: [Operation; 3] = [Operation::Get, Operation::GetByArn, Operation::ListByPrefix];
/// More secrets than this would require a larger stride in the access order.
const MAX_SECRETS: usize = 5_000_000;

/// Measure performance and startup time as the number of secrets grows.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask bench scale")]
pub(crate) struct ScaleArgs {
    /// Numbers of secrets, with suffix `k` for thousands or `M` for millions.
    #[arg(long, value_delimiter = ',', default_values = ["1k", "100k", "1M"], value_parser = size)]
    sizes: Vec<usize>,
    /// Size of each secret value, in bytes.
    #[arg(long, default_value_t = 256)]
    value_bytes: usize,
    /// Number of run pairs per measurement.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=20))]
    pairs: u32,
    /// Duration of each run, in seconds.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=60))]
    seconds: u64,
    #[command(flatten)]
    etcd: Etcd,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Output::Text)]
    pub(crate) output: Output,
}

impl ScaleArgs {
    pub(crate) fn etcd(&self) -> Option<&Path> {
        self.etcd.program()
    }
}

/// The results of both systems for one number of secrets.
#[derive(Debug)]
pub(crate) struct Size {
    pub(crate) secrets: usize,
    pub(crate) value_bytes: usize,
    pub(crate) conclave: SystemResults,
    pub(crate) etcd: Option<SystemResults>,
}

/// The results of one system.
#[derive(Debug)]
pub(crate) struct SystemResults {
    pub(crate) fill: Run,
    /// The first read of each secret. `None` for etcd, which does not record access dates.
    pub(crate) first_reads: Option<Run>,
    /// The runs of each frontend.
    pub(crate) gets: Vec<(Frontend, Vec<Run>)>,
    pub(crate) puts: Vec<Run>,
    /// The gRPC runs of each lookup operation. Empty for etcd.
    pub(crate) lookups: Vec<(Operation, Vec<Run>)>,
    /// Mean resident bytes per node: empty, filled, after the load, and after a restart.
    pub(crate) resident: [u64; 4],
    /// Mean disk usage per node after the load, in bytes.
    pub(crate) disk: u64,
    /// Time from restarting all nodes to the first linearizable get.
    pub(crate) start: Duration,
    /// Time from restarting one node to the first linearizable get that it serves.
    pub(crate) start_one: Duration,
    /// Time to checkpoint all nodes, first with the existing log and then after changing [`CHANGED`] secrets.
    pub(crate) checkpoints: Option<[Duration; 2]>,
}

pub(crate) async fn run(args: &ScaleArgs) -> Result<Vec<Size>> {
    let mut sizes = Vec::new();
    for &secrets in &args.sizes {
        let size = Box::pin(measure(args, secrets)).await.with_context(|| format!("{secrets} secrets"))?;
        if args.output == Output::Text {
            scale_report::show(&scale_report::table(&size))?;
        }
        sizes.push(size);
    }
    Ok(sizes)
}

async fn measure(args: &ScaleArgs, secrets: usize) -> Result<Size> {
    progress(format_args!("{secrets} secrets: starting the clusters"))?;
    let mut clusters = Clusters::start_with(args.etcd(), &[]).await?;
    let empty = clusters.memory()?;
    let value: Arc<str> = "v".repeat(args.value_bytes).into();
    let load = Load { secrets, value, run: Duration::from_secs(args.seconds) };

    let mut fillers = vec![Contestant::grpc(&clusters, FILLERS, CONNECTIONS)?];
    if let Some(etcd) = &clusters.etcd {
        fillers.push(Contestant::etcd(etcd, FILLERS, CONNECTIONS)?);
    }
    let mut fills = Vec::new();
    for filler in &mut fillers {
        fills.push(load.once(filler, Operation::Create).await?);
    }
    let filled = clusters.memory()?;
    // Only Conclave records last-accessed dates.
    let first_reads = load.once(&mut fillers[0], Operation::Get).await?;
    drop(fillers);

    let mut contestants = vec![
        Contestant::grpc(&clusters, CLIENTS, CONNECTIONS)?,
        Contestant::http(&clusters.conclave, clusters.conclave_pids()?, CLIENTS).await?,
    ];
    if let Some(etcd) = &clusters.etcd {
        contestants.push(Contestant::etcd(etcd, CLIENTS, CONNECTIONS)?);
    }
    let mut gets = load.pairs(&mut contestants, Operation::Get, args.pairs).await?;
    contestants.retain(|contestant| contestant.front != Frontend::Http);
    let arns = target::arns(&clusters.conclave, secrets).await?;
    let knowing = Contestant::grpc(&clusters, CLIENTS, CONNECTIONS)?.with_arns(&arns);
    let lookups = load.lookups(knowing, args.pairs).await?;
    let mut puts = load.pairs(&mut contestants, Operation::Put, args.pairs).await?;
    drop(contestants);
    let end = clusters.memory()?;

    let disk = mean_disk_usage(&clusters.conclave)?;
    let (start, start_one) = restart(&clusters.conclave, &load).await?;
    let again = clusters.memory()?;
    let checkpoints = [checkpoint(&clusters.conclave).await?, {
        load.change(&mut Contestant::grpc(&clusters, CLIENTS, CONNECTIONS)?).await?;
        checkpoint(&clusters.conclave).await?
    }];
    let node = |bytes: u64| bytes / NODES as u64;
    let etcd_gets = gets.split_off(2.min(gets.len()));
    let etcd_puts = puts.split_off(1);
    let conclave = SystemResults {
        fill: fills.swap_remove(0),
        first_reads: Some(first_reads),
        gets,
        puts: puts.swap_remove(0).1,
        lookups,
        resident: [empty, filled, end, again].map(|memory| node(memory.conclave)),
        disk,
        start,
        start_one,
        checkpoints: Some(checkpoints),
    };
    let etcd = match (&mut clusters.etcd, etcd_puts.into_iter().next(), fills.pop()) {
        (Some(etcd), Some((_, puts)), Some(fill)) => {
            let disk = node((0..NODES).map(|member| disk_usage(&etcd.data(member))).sum::<Result<u64>>()?);
            let (start, start_one) = etcd_restart(etcd, &load).await?;
            let again = node(resource_usage::resident(&etcd.pids())?);
            let [empty, filled, end] = [empty, filled, end].map(|memory| node(memory.etcd.unwrap_or(0)));
            let resident = [empty, filled, end, again];
            Some(SystemResults {
                fill,
                first_reads: None,
                gets: etcd_gets,
                puts,
                lookups: Vec::new(),
                resident,
                disk,
                start,
                start_one,
                checkpoints: None,
            })
        }
        _ => None,
    };
    Ok(Size { secrets, value_bytes: args.value_bytes, conclave, etcd })
}

struct Load {
    secrets: usize,
    value: Arc<str>,
    run: Duration,
}

impl Load {
    /// Runs `operation` once on each secret.
    async fn once(&self, contestant: &mut Contestant, operation: Operation) -> Result<Run> {
        let order = Arc::new(SecretSequence::new(self.secrets));
        let run = driver::drive(contestant, operation, &order, &self.value, StopCondition::Once).await?;
        ensure!(run.errors == 0, "{}: {:?}", contestant.front.name(), run.first_error);
        print_run(contestant.front, operation, &run)?;
        Ok(run)
    }

    /// Runs the contestants alternately, after a warm-up round.
    async fn pairs(
        &self,
        contestants: &mut [Contestant],
        operation: Operation,
        pairs: u32,
    ) -> Result<Vec<(Frontend, Vec<Run>)>> {
        let mut runs: Vec<(Frontend, Vec<Run>)> = contestants.iter().map(|c| (c.front, Vec::new())).collect();
        // Spread puts evenly over the secrets, because versions per secret are limited.
        let orders: Vec<Arc<SecretSequence>> =
            contestants.iter().map(|_| SecretSequence::new(self.secrets).into()).collect();
        for pair in 0..=pairs {
            for (number, contestant) in contestants.iter_mut().enumerate() {
                let order = match operation {
                    Operation::Put => orders[number].clone(),
                    _ => SecretSequence::random(self.secrets, pair).into(),
                };
                let time = if pair == 0 { WARM_UP } else { self.run };
                let run =
                    driver::drive(contestant, operation, &order, &self.value, StopCondition::During(time)).await?;
                ensure!(
                    operation != Operation::Put || order.turns() / self.secrets + 3 < limits::VERSIONS_PER_SECRET,
                    "the secrets have reached their version limit: use fewer or shorter runs"
                );
                if pair > 0 {
                    print_run(contestant.front, operation, &run)?;
                    runs[number].1.push(run);
                }
            }
        }
        Ok(runs)
    }

    /// Runs the lookup operations alternately, on random secrets.
    async fn lookups(&self, mut contestant: Contestant, rounds: u32) -> Result<Vec<(Operation, Vec<Run>)>> {
        let mut runs = LOOKUPS.map(|operation| (operation, Vec::new())).to_vec();
        for round in 0..=rounds {
            for (operation, runs) in &mut runs {
                let order = SecretSequence::random(self.secrets, round).into();
                let time = if round == 0 { WARM_UP } else { self.run };
                let run = driver::drive(&mut contestant, *operation, &order, &self.value, StopCondition::During(time))
                    .await?;
                if round > 0 {
                    print_run(contestant.front, *operation, &run)?;
                    runs.push(run);
                }
            }
        }
        Ok(runs)
    }

    /// Writes a new version of [`CHANGED`] secrets.
    async fn change(&self, contestant: &mut Contestant) -> Result<()> {
        let order = Arc::new(SecretSequence::new(self.secrets.min(CHANGED)));
        driver::drive(contestant, Operation::Put, &order, &self.value, StopCondition::Once).await.map(drop)
    }
}

/// Kills and restarts all nodes, then a single node. Returns the time to the first successful get in each case.
async fn restart(cluster: &Cluster, load: &Load) -> Result<(Duration, Duration)> {
    let ids = cluster.ids()?;
    cluster.kill_9(&ids)?;
    let began = Instant::now();
    let start = spawn_restarts(cluster, &ids)?;
    let ways = || ids.iter().map(|id| Ok(LoadClient::grpc(cluster.secrets(*id)?))).collect::<Result<Vec<_>>>();
    first_get(ways()?, load).await?;
    let all = began.elapsed();
    join_restarts(start).await?;
    cluster.settled().await?;

    let one = ids[0];
    cluster.kill_9(&[one])?;
    let began = Instant::now();
    let start = spawn_restarts(cluster, &[one])?;
    first_get(vec![LoadClient::grpc(cluster.secrets(one)?)], load).await?;
    let alone = began.elapsed();
    join_restarts(start).await?;
    cluster.settled().await?;
    progress(format_args!("  restart of all nodes: {all:.2?}, of one node: {alone:.2?}"))?;
    Ok((all, alone))
}

/// Starts nodes concurrently. Each command exits once its node is listening.
fn spawn_restarts(cluster: &Cluster, ids: &[u64]) -> Result<JoinSet<Result<()>>> {
    let mut commands = JoinSet::new();
    for id in ids {
        let command = cluster.restart_command(*id);
        commands.spawn_blocking(move || command.run()?.success().map(drop));
    }
    Ok(commands)
}

async fn join_restarts(commands: JoinSet<Result<()>>) -> Result<()> {
    commands.join_all().await.into_iter().collect()
}

async fn etcd_restart(etcd: &mut crate::etcd::EtcdCluster, load: &Load) -> Result<(Duration, Duration)> {
    let members: Vec<usize> = (0..NODES).collect();
    etcd.kill_9(&members)?;
    let began = Instant::now();
    etcd.restart(&members)?;
    let ways = members.iter().map(|member| Ok(LoadClient::etcd(etcd.client(*member)?))).collect::<Result<Vec<_>>>()?;
    first_get(ways, load).await?;
    let all = began.elapsed();
    etcd.ready().await?;

    etcd.kill_9(&[0])?;
    let began = Instant::now();
    etcd.restart(&[0])?;
    first_get(vec![LoadClient::etcd(etcd.client(0)?)], load).await?;
    let alone = began.elapsed();
    progress(format_args!("  restart of all etcd members: {all:.2?}, of one member: {alone:.2?}"))?;
    Ok((all, alone))
}

/// Retries a get on all clients until one succeeds.
async fn first_get(ways: Vec<LoadClient>, load: &Load) -> Result<()> {
    let mut attempts = JoinSet::new();
    for (number, mut way) in ways.into_iter().enumerate() {
        let (secret, value) = (number * 7_919 % load.secrets, load.value.clone());
        attempts.spawn(async move {
            loop {
                let get = way.send(Operation::Get, secret, &value);
                if matches!(tokio::time::timeout(ATTEMPT_TIMEOUT, get).await, Ok(Ok(()))) {
                    return;
                }
                tokio::time::sleep(ATTEMPT_PAUSE).await;
            }
        });
    }
    let first = tokio::time::timeout(START_TIMEOUT, attempts.join_next()).await;
    first.context("no node served a get after the restart")?.context("there are no clients")??;
    Ok(())
}

/// Triggers a checkpoint on every node and returns how long it took.
async fn checkpoint(cluster: &Cluster) -> Result<Duration> {
    let mut admin = cluster.admin(cluster.ids()?[0])?;
    let began = Instant::now();
    admin.checkpoint(CheckpointRequest {}).await?;
    Ok(began.elapsed())
}

fn mean_disk_usage(cluster: &Cluster) -> Result<u64> {
    let directories: Vec<PathBuf> = cluster.nodes()?.into_iter().map(|node| node.data_dir).collect();
    Ok(directories.iter().map(|path| disk_usage(path)).sum::<Result<u64>>()? / NODES as u64)
}

/// Returns the disk usage of a directory tree, in bytes. Files that disappear during the scan are skipped.
fn disk_usage(directory: &Path) -> Result<u64> {
    const BLOCK_BYTES: u64 = 512;
    let mut bytes = 0;
    for entry in fs::read_dir(directory).with_context(|| format!("cannot list {}", directory.display()))? {
        let entry = entry?;
        let Ok(metadata) = entry.metadata() else { continue };
        bytes += if metadata.is_dir() { disk_usage(&entry.path())? } else { metadata.blocks() * BLOCK_BYTES };
    }
    Ok(bytes)
}

fn print_run(frontend: Frontend, operation: Operation, run: &Run) -> Result<()> {
    let (name, rate, p99) = (frontend.name(), run.per_second, run.p99_ms);
    progress(format_args!("  {} {name}: {rate:.0}/s, p99 {p99:.1} ms, {} errors", operation.name(), run.errors))
}

/// Parses `1k`, `100k`, `1M` or a plain number.
fn size(text: &str) -> Result<usize, String> {
    let (digits, unit) = match text.strip_suffix('k') {
        Some(digits) => (digits, 1_000),
        None => text.strip_suffix('M').map_or((text, 1), |digits| (digits, 1_000_000)),
    };
    let count = digits.parse::<usize>().ok().and_then(|count| count.checked_mul(unit));
    let count = count.filter(|count| (1..=MAX_SECRETS).contains(count));
    count.ok_or_else(|| format!("expected a number from 1 to {MAX_SECRETS}, such as 500, 1k or 1M"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_parse_with_suffixes() {
        assert_eq!([size("1k"), size("100k"), size("1M"), size("7")], [Ok(1_000), Ok(100_000), Ok(1_000_000), Ok(7)]);
        for wrong in ["", "k", "0", "0k", "1G", "-1k", "6M", "99999999999999999999k", "18446744073709551615M"] {
            assert!(size(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn disk_usage_includes_nested_files() {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir(directory.path().join("deeper")).unwrap();
        let before = disk_usage(directory.path()).unwrap();
        let mut file = fs::File::create(directory.path().join("deeper/file")).unwrap();
        std::io::Write::write_all(&mut file, &[1; 100_000]).unwrap();
        file.sync_all().unwrap();
        assert!(disk_usage(directory.path()).unwrap() >= before + 100_000);
    }
}
