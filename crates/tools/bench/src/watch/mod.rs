//! Benchmarks the overhead and notification latency of watches: `cargo xtask bench watch`.
//!
//! Each watcher has its own connection. First, each watcher watches a different secret, and put throughput on those
//! secrets is measured with and without the watchers. The runs are paired, in alternating order, so that background
//! load affects both. Then all watchers watch the same secret, and the benchmark measures the time from the start of a
//! put until each watcher is notified. That time is shown next to the put latency without watchers.

mod lagging;

use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Subcommand;
use proto::secrets::v1::secrets_client::SecretsClient;
use proto::secrets::v1::watch_secrets_response::Event;
use proto::secrets::v1::{WatchSecretsRequest, WatchSecretsResponse};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use testkit::{Cluster, WAIT_TIMEOUT, requests};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tonic::Streaming;
use tonic::transport::Channel;
use uuid::Uuid;

use crate::statistics::ms;

const NODES: usize = 3;
/// The versions-per-secret quota, raised because the runs exceed the default daily limit.
const VERSIONS: u64 = 1_000;
/// Interval between changes to the shared secret.
const PAUSE: Duration = Duration::from_millis(100);
/// Minimum put throughput with watchers, as a fraction of the throughput without them.
const RATE_TARGET: f64 = 0.8;
/// Maximum p99 notification latency, in milliseconds.
const LATENCY_TARGET: f64 = 250.0;

/// Measure the overhead of watchers on puts, and their notification latency.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    other: Option<Other>,
    /// Number of watchers.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    watchers: u32,
    /// Number of run pairs.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=100))]
    pairs: u32,
    /// Duration of each run, in seconds.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Number of concurrent puts.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    clients: u32,
    /// Number of changes to the secret that all watchers share.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    changes: u32,
}

#[derive(Clone, Copy, Debug, Subcommand)]
enum Other {
    /// Show what watchers receive after falling far behind.
    Behind,
}

pub(crate) async fn run(args: &Args) -> Result<()> {
    if let Some(Other::Behind) = args.other {
        return Box::pin(lagging::run()).await;
    }
    ensure!(args.clients <= args.watchers, "--clients must not exceed --watchers: each client needs its own secret");
    // Each watcher needs a socket in this process.
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;

    let cluster = Cluster::start(NODES)?;
    cluster.client()?.set_quota("versions-per-secret", VERSIONS).await?;
    let clients = cluster.ids()?.iter().map(|id| cluster.secrets(*id)).collect::<Result<Vec<_>>>()?;
    let mut client = clients.first().context("the cluster has no nodes")?.clone();
    for number in 0..args.watchers {
        let token = Uuid::new_v4().to_string();
        client.create_secret(requests::create_secret(&name(number), &token, "v")).await?;
    }

    puts(&clients, args).await?;
    let mut usual = Vec::new();
    let mut watched = Vec::new();
    let mut ratios = Vec::new();
    for pair in 0..args.pairs {
        let (one, two) = if pair % 2 == 0 {
            let one = puts(&clients, args).await?;
            (one, watched_puts(&cluster, &clients, args).await?)
        } else {
            let two = watched_puts(&cluster, &clients, args).await?;
            (puts(&clients, args).await?, two)
        };
        usual.push(one);
        watched.push(two);
        ratios.push(two / one);
    }

    let mut done = Vec::new();
    for _ in 0..args.changes {
        sleep(PAUSE).await;
        let began = Instant::now();
        put(&mut client, &name(0)).await?;
        done.push(ms(began.elapsed()));
    }
    let mut watchers = Watchers::start(&cluster, args.watchers, |_| name(0)).await?;
    let mut events = Vec::new();
    for _ in 0..args.changes {
        sleep(PAUSE).await;
        let began = Instant::now();
        put(&mut client, &name(0)).await?;
        events.extend(watchers.wait_notified().await?.into_iter().map(|events| ms(events.duration_since(began))));
    }

    let ratio = quantile(ratios, 50);
    let events = quantile(events, 99);
    let verdict = |meets_target: bool| if meets_target { "" } else { "  MISSED TARGET" };
    let mut out = std::io::stdout().lock();
    writeln!(
        out,
        "{} watchers, {NODES} nodes, {} clients, median of {} pairs of {} s, {} changes",
        args.watchers, args.clients, args.pairs, args.seconds, args.changes
    )?;
    writeln!(out, "{:<40} {:>8.0} /s", "puts without watchers", quantile(usual, 50))?;
    writeln!(
        out,
        "{:<40} {:>8.0} /s, {ratio:.3} of baseline (target {RATE_TARGET}){}",
        "puts with one watcher per secret",
        quantile(watched, 50),
        verdict(ratio >= RATE_TARGET)
    )?;
    writeln!(out, "{:<40} {:>8.1} ms (p99)", "put latency without watchers", quantile(done, 99))?;
    writeln!(
        out,
        "{:<40} {events:>8.1} ms (p99, target {LATENCY_TARGET}){}",
        "notification latency, one shared secret",
        verdict(events <= LATENCY_TARGET)
    )?;
    Ok(())
}

fn name(number: u32) -> String {
    format!("watch/{number}")
}

async fn put(client: &mut SecretsClient<Channel>, name: &str) -> Result<()> {
    client.put_secret_value(requests::put_secret_value(name, &Uuid::new_v4().to_string(), "v")).await?;
    Ok(())
}

/// Writes to all secrets for one run and returns the puts per second.
async fn puts(clients: &[SecretsClient<Channel>], args: &Args) -> Result<f64> {
    let run = Duration::from_secs(args.seconds);
    let began = Instant::now();
    let puts = Arc::new(AtomicU32::new(0));
    let mut writers = JoinSet::new();
    for (client, first) in clients.iter().cycle().zip(0..args.clients) {
        let mut client = client.clone();
        let puts = puts.clone();
        let step = args.clients;
        let end = args.watchers;
        writers.spawn(async move {
            let mut number = first;
            while began.elapsed() < run {
                put(&mut client, &name(number)).await?;
                puts.fetch_add(1, Ordering::Relaxed);
                number = if number + step < end { number + step } else { first };
            }
            anyhow::Ok(())
        });
    }
    while let Some(ended) = writers.join_next().await {
        ended??;
    }
    Ok(f64::from(puts.load(Ordering::Relaxed)) / began.elapsed().as_secs_f64())
}

/// Measures puts per second with one watcher on each secret.
async fn watched_puts(cluster: &Cluster, clients: &[SecretsClient<Channel>], args: &Args) -> Result<f64> {
    let _watchers = Watchers::start(cluster, args.watchers, name).await?;
    puts(clients, args).await
}

/// A set of running watchers, which stop when it is dropped.
struct Watchers {
    count: u32,
    /// The times at which watchers received a change.
    events: UnboundedReceiver<Instant>,
    _tasks: JoinSet<Result<()>>,
    /// Keeps the connections open.
    _clients: Vec<SecretsClient<Channel>>,
}

impl Watchers {
    /// Starts `count` watches, spread over all nodes. `name` maps each watcher's number to its secret.
    async fn start(cluster: &Cluster, count: u32, name: impl Fn(u32) -> String) -> Result<Self> {
        let ids = cluster.ids()?;
        let (sender, events) = unbounded_channel();
        let mut tasks = JoinSet::new();
        let mut clients = Vec::new();
        for (number, id) in (0..count).zip(ids.iter().cycle()) {
            let request = WatchSecretsRequest { secret_ids: vec![name(number)], ..WatchSecretsRequest::default() };
            let mut client = cluster.secrets(*id)?;
            let mut stream = client.watch_secrets(request).await?.into_inner();
            while !matches!(next(&mut stream).await?, Event::Synced(_)) {}
            tasks.spawn(follow(stream, sender.clone()));
            clients.push(client);
        }
        Ok(Self { count, events, _tasks: tasks, _clients: clients })
    }

    /// Waits for one notification per watcher and returns the arrival times.
    async fn wait_notified(&mut self) -> Result<Vec<Instant>> {
        let mut times = Vec::new();
        for _ in 0..self.count {
            let events =
                timeout(WAIT_TIMEOUT, self.events.recv()).await.context("a watcher was not notified of a change")?;
            times.push(events.context("all watch streams closed")?);
        }
        Ok(times)
    }
}

async fn follow(mut stream: Streaming<WatchSecretsResponse>, sender: UnboundedSender<Instant>) -> Result<()> {
    loop {
        if matches!(next(&mut stream).await?, Event::Changed(_)) {
            sender.send(Instant::now())?;
        }
    }
}

async fn next(stream: &mut Streaming<WatchSecretsResponse>) -> Result<Event> {
    stream.message().await?.and_then(|message| message.event).context("the watch stream closed")
}

/// Returns the percentile given by `hundredths`, using the nearest-rank method.
fn quantile(mut metrics: Vec<f64>, hundredths: usize) -> f64 {
    metrics.sort_unstable_by(f64::total_cmp);
    let at = (metrics.len() * hundredths).div_ceil(100).saturating_sub(1);
    metrics.get(at).copied().unwrap_or_default()
}
