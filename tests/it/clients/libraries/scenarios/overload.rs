//! The scenario in which one library at a time offers more reads than the nodes can serve.

use std::thread;
use std::time::{Duration, Instant};

use client::call_limit::STARTUP_PERIOD;
use futures_util::future::join_all;
use rustix::process::Signal;
use serde::Deserialize;
use testkit::Cluster;
use testkit::process::{cpu_ticks, signal};
use tokio::runtime::Runtime;
use tokio_util::sync::CancellationToken;

use super::reader::{Read, Reader};
use super::{secret_name, start_cluster};
use crate::support::languages::Languages;

const CPU_CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// How much unused CPU time the nodes can save up.
const MAX_SAVED_TICKS: f64 = 5.0;
const CAPACITY_TIME: Duration = Duration::from_secs(10);
/// The number of reads that each client has in flight while the capacity is measured.
const CAPACITY_CONCURRENCY: usize = 8;
/// Service is normal once every read succeeds within this time.
const PROMPT: Duration = Duration::from_secs(1);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Scenario {
    clients: usize,
    /// The share of one CPU for all nodes together.
    cpu_percent: f64,
    factor: f64,
    seconds: u64,
    recovery_factor: f64,
    recovery_seconds: u64,
}

impl Scenario {
    pub(super) fn run(&self) {
        let runtime = Runtime::new().unwrap();
        let cluster = start_cluster(&runtime);
        let languages = Languages::install(&cluster).unwrap();
        let readers = Reader::start_all(&cluster, &languages, self.clients);
        thread::sleep(STARTUP_PERIOD);

        let end = CancellationToken::new();
        thread::scope(|scope| {
            let _frees_nodes = end.drop_guard_ref();
            scope.spawn(|| self.confine_nodes(&cluster, &end));
            let capacity = runtime.block_on(measure_capacity(&cluster, self.clients));
            println!("| overload, {capacity:.0} reads/s | Goodput | Succeeded afterwards | Normal after (s) |");
            println!("|---|--:|--:|--:|");
            for reader in &readers {
                self.overload(reader, capacity);
            }
        });
        for reader in readers.iter().filter(|reader| !reader.is_baseline) {
            reader.assert_every_client_reads();
        }
    }

    /// Pauses the nodes whenever they have used their share. Counting their CPU time keeps the capacity the same however
    /// busy the readers are.
    fn confine_nodes(&self, cluster: &Cluster, end: &CancellationToken) {
        let nodes = cluster.nodes().unwrap();
        let mut allowed = f64::INFINITY;
        while !end.is_cancelled() {
            let start = Instant::now();
            let used = nodes.iter().map(|node| cpu_ticks(node.pid).unwrap()).sum::<u64>() as f64;
            for node in &nodes {
                signal(node.pid, if used > allowed { Signal::STOP } else { Signal::CONT });
            }
            thread::sleep(CPU_CHECK_INTERVAL);
            // A tick is a hundredth of a second.
            allowed = (allowed + self.cpu_percent * start.elapsed().as_secs_f64()).min(used + MAX_SAVED_TICKS);
        }
        for node in &nodes {
            signal(node.pid, Signal::CONT);
        }
    }

    fn overload(&self, reader: &Reader, capacity: f64) {
        let start = Instant::now();
        let duration = Duration::from_secs(self.seconds);
        let relief = start + duration;
        reader.read_at(capacity * self.factor, || Instant::now() < relief);
        reader.read_at(capacity * self.recovery_factor, || relief.elapsed().as_secs() < self.recovery_seconds);
        let reads = reader.finish_reads(start);

        let measured = start + duration / 3..relief;
        let ends = reads.iter().filter_map(|read| Some(read.started + success_latency(read)?));
        let goodput = ends.filter(|end| measured.contains(end)).count() as f64 / (duration * 2 / 3).as_secs_f64();
        let later: Vec<_> = reads.iter().filter(|read| read.started >= relief).collect();
        let successes = later.iter().filter_map(|read| success_latency(read)).count();
        let last_degraded = later.iter().rfind(|read| success_latency(read).is_none_or(|latency| latency > PROMPT));
        println!(
            "| {} | {:.0}% | {}% | {:.0} |",
            reader.name,
            goodput * 100.0 / capacity,
            successes * 100 / later.len(),
            last_degraded.map_or(0.0, |read| (read.started - relief).as_secs_f64()),
        );
    }
}

fn success_latency(read: &Read) -> Option<Duration> {
    read.latency.filter(|_| read.failure.is_none())
}

/// Returns the reads per second of `count` clients that wait for their responses. Fewer clients would get more, because
/// the reads of one connection share work.
async fn measure_capacity(cluster: &Cluster, count: usize) -> f64 {
    let clients: Vec<_> = (0..count).map(|_| cluster.client().unwrap()).collect();
    for client in &clients {
        client.get_secret_value(secret_name(0)).await.unwrap();
    }
    let start = Instant::now();
    let workers = clients.iter().cycle().take(clients.len() * CAPACITY_CONCURRENCY).map(async |client| {
        let mut reads = 0;
        while start.elapsed() < CAPACITY_TIME {
            reads += usize::from(client.get_secret_value(secret_name(reads)).await.is_ok());
        }
        reads
    });
    join_all(workers).await.into_iter().sum::<usize>() as f64 / start.elapsed().as_secs_f64()
}
