//! Benchmarks backups of many secrets: `cargo xtask bench backup`.
//!
//! The first backup runs on an idle cluster, and gives the memory overhead: the largest increase in any node's memory
//! use. With writes, that would include the new secrets and the checkpoints that they cause. Clients then create secrets
//! continuously, first to establish a baseline and then during each backup.

use std::io::Read;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use proto::cluster::v1::CheckpointRequest;
use serde_json::json;
use testkit::bulk_calls::{Call, Caller, fill};
use testkit::process::resident;
use testkit::{Cluster, SignedClient};
use tokio::task::JoinSet;
use uuid::Uuid;

use crate::output::{print_line, verdict};

const NODES: usize = 3;
/// The secrets-per-region quota, raised because a million secrets exceed the default.
const SECRETS_PER_REGION: u64 = 10_000_000;
/// Number of create calls held in memory at once.
const BATCH_SIZE: usize = 10_000;
/// Number of concurrent background writers.
const WRITERS: usize = 8;
/// Duration of the baseline measurement, which runs without a backup.
const BASELINE_DURATION: Duration = Duration::from_secs(10);
/// Interval between samples of the nodes' memory.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);
/// Upper limits: backup bytes per 256-byte secret, seconds per secret, and a node's memory growth in bytes.
const BYTES_TARGET: f64 = 1_100.0;
const SECONDS_TARGET: f64 = 60e-6;
const MEMORY_TARGET: f64 = 105e6;
/// Minimum write throughput during a backup, as a fraction of the baseline.
const WRITES_TARGET: f64 = 0.8;

/// Measure backup duration, size, memory use and impact on writes.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of secrets in the cluster.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(1..=10_000_000))]
    secrets: u32,
    /// Size of each secret value, in bytes.
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u16).range(1..=60_000))]
    value_bytes: u16,
    /// Number of backups.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    backups: u16,
    /// Run one more backup into a pipe throttled to this many MB/s.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    pipe: Option<u16>,
}

pub(crate) async fn run(args: &Args) -> Result<()> {
    let cluster = Cluster::start(NODES)?;
    cluster.client()?.set_quota("secrets-per-region", SECRETS_PER_REGION).await?;
    let root = cluster.signed(cluster.leader(None).await?)?;
    let value = "v".repeat(args.value_bytes.into());
    let mut left = usize::try_from(args.secrets)?;
    while left > 0 {
        let part = left.min(BATCH_SIZE);
        fill(&root, (0..part).map(|_| create(&value)).collect()).await?;
        left -= part;
    }
    cluster.settled().await?;
    // A checkpoint that is due would otherwise overlap the backup. The nodes then need time to release its memory.
    cluster.admin(cluster.ids()?[0])?.checkpoint(CheckpointRequest {}).await?;
    tokio::time::sleep(BASELINE_DURATION).await;
    let directory = tempfile::tempdir()?;
    let BackupStats { grown, .. } = backup(&cluster, directory.path()).await?;
    let is_met = grown <= MEMORY_TARGET;
    print_line(format_args!("peak node memory growth without writes: {:.0} MB{}", grown / 1e6, verdict(is_met)))?;

    let writers = Writers::start(&root, &value);
    let pause = async {
        tokio::time::sleep(BASELINE_DURATION).await;
        Ok(())
    };
    let ((), alone) = writers.during(pause).await?;
    print_line(format_args!("{} secrets stored; baseline {alone:.0} writes/s", args.secrets))?;

    for _ in 0..args.backups {
        let (created, writes) = writers.during(backup(&cluster, directory.path())).await?;
        let BackupStats { secrets, bytes, seconds, .. } = created;
        print_line(format_args!("{secrets} secrets: {seconds:.1} s{}", verdict(seconds <= secrets * SECONDS_TARGET)))?;
        let is_small = args.value_bytes != 256 || bytes <= secrets * BYTES_TARGET;
        print_line(format_args!(
            "  {:.0} MB, {:.0} bytes per secret{}",
            bytes / 1e6,
            bytes / secrets,
            verdict(is_small)
        ))?;
        let part = writes / alone;
        print_line(format_args!("  {writes:.0} writes/s, {part:.2} of baseline{}", verdict(part >= WRITES_TARGET)))?;
    }
    drop(writers);
    if let Some(megabytes) = args.pipe {
        let began = Instant::now();
        let bytes = tokio::task::block_in_place(|| through_pipe(&cluster, f64::from(megabytes) * 1e6))?;
        print_line(format_args!("through a pipe: {:.0} MB in {:.0} s", bytes / 1e6, began.elapsed().as_secs_f64()))?;
    }
    Ok(())
}

fn create(value: &str) -> Call {
    let token = Uuid::new_v4().to_string();
    let name = format!("bench/{token}");
    Call::secrets("CreateSecret", &json!({"Name": name, "ClientRequestToken": token, "SecretString": value}))
}

/// Background clients that write until this value is dropped.
struct Writers {
    written: Arc<AtomicU64>,
    _clients: JoinSet<Result<()>>,
}

impl Writers {
    fn start(root: &SignedClient, value: &str) -> Self {
        let written = Arc::<AtomicU64>::default();
        let mut clients = JoinSet::<Result<()>>::new();
        for _ in 0..WRITERS {
            let root = root.clone();
            let value = value.to_owned();
            let written = written.clone();
            clients.spawn(async move {
                let mut caller = Caller::new(&root).await?;
                loop {
                    caller.send(&create(&value)).await?;
                    written.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        Self { written, _clients: clients }
    }

    /// Awaits `done` and returns its result, along with the writes per second during that time.
    async fn during<T>(&self, done: impl Future<Output = Result<T>>) -> Result<(T, f64)> {
        let before = self.written.load(Ordering::Relaxed);
        let began = Instant::now();
        let done = done.await?;
        let written = self.written.load(Ordering::Relaxed) - before;
        ensure!(written > 0, "no writes completed during the measurement");
        Ok((done, written as f64 / began.elapsed().as_secs_f64()))
    }
}

/// Measurements of one backup.
struct BackupStats {
    secrets: f64,
    bytes: f64,
    seconds: f64,
    /// The largest memory growth of any node, in bytes.
    grown: f64,
}

async fn backup(cluster: &Cluster, directory: &Path) -> Result<BackupStats> {
    let pids: Vec<u32> = cluster.nodes()?.iter().map(|node| node.pid).collect();
    let before = pids.iter().map(|pid| resident(*pid)).collect::<Result<Vec<_>>>()?;
    let command = cluster.conclave(["backup", "create", "--output", "json", "--to"]).args([directory]);
    let began = Instant::now();
    let created = tokio::task::spawn_blocking(move || command.run()?.json());
    let mut grown = 0;
    while !created.is_finished() {
        for (pid, before) in pids.iter().zip(&before) {
            grown = grown.max(resident(*pid)?.saturating_sub(*before));
        }
        tokio::time::sleep(SAMPLE_INTERVAL).await;
    }
    let seconds = began.elapsed().as_secs_f64();
    let created = created.await??;
    let number = |name: &str| {
        created[name].as_f64().with_context(|| format!("the output {created} is missing the {name} field"))
    };
    Ok(BackupStats { secrets: number("secrets")?, bytes: number("bytes")?, seconds, grown: grown as f64 })
}

/// Reads a backup from the command's stdout at `each_second` bytes per second and returns its size.
fn through_pipe(cluster: &Cluster, each_second: f64) -> Result<f64> {
    let mut command = cluster.conclave(["backup", "create", "--to", "-"]).command();
    let mut process = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
    let mut pipe = process.stdout.take().context("the command has no stdout")?;
    let mut chunk = vec![0; 64 << 10];
    let mut bytes = 0.0;
    let began = Instant::now();
    loop {
        let read = pipe.read(&mut chunk)?;
        if read == 0 {
            ensure!(process.wait()?.success(), "the backup failed after {bytes} bytes");
            return Ok(bytes);
        }
        bytes += read as f64;
        let due = Duration::from_secs_f64(bytes / each_second);
        std::thread::sleep(due.saturating_sub(began.elapsed()));
    }
}
