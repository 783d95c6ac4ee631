//! The scenarios in which all libraries read at a steady rate while the cluster goes through a list of steps.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use client::call_limit::STARTUP_PERIOD;
use client::{PutSecretValue, SecretValue};
use serde::Deserialize;
use testkit::{Cluster, DiskFault, WAIT_TIMEOUT, until_async};
use tokio::runtime::Runtime;
use tokio_util::sync::CancellationToken;

use super::reader::Reader;
use super::{FOLLOWED, start_cluster};
use crate::support::languages::Languages;

const CLIENTS: usize = 2;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Scenario {
    /// For each client.
    reads_per_second: f64,
    #[serde(default)]
    reads_may_fail: bool,
    steps: Vec<Step>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Step {
    Kill(Vec<u64>),
    Restart(Vec<u64>),
    Pause(Vec<u64>),
    Resume(Vec<u64>),
    /// Delays every sync of every node. Zero repairs the disks.
    SyncMillis(u64),
    /// Turns the other nodes into standbys.
    Voters(Vec<u64>),
    TakeOver(u64),
    /// Lets the current fault last this long.
    HoldSeconds(u64),
    OutgrowStartup,
    /// Writes the followed secret, and waits until every client has the new value.
    Change,
}

impl Scenario {
    pub(super) fn run(&self, name: &str) {
        let runtime = Runtime::new().unwrap();
        let cluster = start_cluster(&runtime);
        let languages = Languages::install(&cluster).unwrap();
        let readers = Reader::start_all(&cluster, &languages, CLIENTS);
        let mut run = Run::new(&runtime, &cluster, &readers);
        // A watch opens only after the first read.
        run.change();
        run.delays.clear();

        let start = Instant::now();
        let end = CancellationToken::new();
        thread::scope(|scope| {
            let _ends_reads = end.drop_guard_ref();
            for reader in &readers {
                scope.spawn(|| reader.read_at(self.reads_per_second * CLIENTS as f64, || !end.is_cancelled()));
            }
            for step in &self.steps {
                run.perform(step);
            }
        });

        println!("| {name} | Reads | Failed | Slowest read (s) | Slowest change (s) |\n|---|--:|--:|--:|--:|");
        let mut failures = BTreeMap::new();
        for reader in &readers {
            let reads = reader.finish_reads(start);
            let failed: Vec<_> = reads.iter().filter(|read| read.failure.is_some()).collect();
            let slowest = reads.iter().filter_map(|read| read.latency).max().unwrap_or_default().as_secs_f64();
            let change = run.delays[reader.name.as_str()].as_secs_f64();
            println!("| {} | {} | {} | {slowest:.1} | {change:.1} |", reader.name, reads.len(), failed.len());
            if let Some(first) = failed.first().filter(|_| !reader.is_baseline && !self.reads_may_fail) {
                failures.insert(&reader.name, (*first).clone());
            }
        }
        assert!(failures.is_empty(), "reads failed: {failures:#?}");
        for reader in readers.iter().filter(|reader| !reader.is_baseline) {
            reader.assert_every_client_reads();
        }
    }
}

/// Performs the steps of one scenario.
struct Run<'a> {
    runtime: &'a Runtime,
    cluster: &'a Cluster,
    readers: &'a [Reader],
    started: Instant,
    /// The nodes that are dead or paused.
    down: Vec<u64>,
    changes: usize,
    /// For each reader, the longest time from the step before a change until it had the new value.
    delays: BTreeMap<&'a str, Duration>,
}

impl<'a> Run<'a> {
    fn new(runtime: &'a Runtime, cluster: &'a Cluster, readers: &'a [Reader]) -> Self {
        let started = Instant::now();
        Self { runtime, cluster, readers, started, down: Vec::new(), changes: 0, delays: BTreeMap::new() }
    }

    fn perform(&mut self, step: &Step) {
        let cluster = self.cluster;
        match step {
            Step::Kill(nodes) => {
                cluster.kill_9(nodes).unwrap();
                self.down.extend(nodes);
            }
            Step::Pause(nodes) => {
                nodes.iter().try_for_each(|node| cluster.pause(*node)).unwrap();
                self.down.extend(nodes);
            }
            Step::Restart(nodes) => {
                cluster.restart_all(nodes).unwrap();
                self.rejoin(nodes);
            }
            Step::Resume(nodes) => {
                nodes.iter().try_for_each(|node| cluster.resume(*node)).unwrap();
                self.rejoin(nodes);
            }
            Step::SyncMillis(millis) => self.delay_syncs(Duration::from_millis(*millis)),
            Step::Voters(nodes) => {
                let command = cluster.conclave(["cluster", "set-voters", "--yes"]);
                command.args(nodes.iter().map(u64::to_string)).run().unwrap().success().unwrap();
            }
            Step::TakeOver(node) => self.take_over(*node),
            Step::HoldSeconds(seconds) => thread::sleep(Duration::from_secs(*seconds)),
            Step::OutgrowStartup => thread::sleep(STARTUP_PERIOD.saturating_sub(self.started.elapsed())),
            Step::Change => self.change(),
        }
    }

    fn rejoin(&mut self, nodes: &[u64]) {
        self.down.retain(|node| !nodes.contains(node));
        self.runtime.block_on(self.cluster.settled()).unwrap();
    }

    fn delay_syncs(&self, delay: Duration) {
        for node in self.cluster.ids().unwrap() {
            let machine = self.cluster.machine(node);
            if delay.is_zero() { machine.heal() } else { machine.set_disk_fault(DiskFault::Slow(delay)) }.unwrap();
        }
    }

    fn take_over(&self, node: u64) {
        self.cluster.kill_9(&[node]).unwrap();
        let config = self.cluster.dir().join(format!("nodes/{node}/conclave.toml"));
        let recover = self.cluster.conclave(["cluster", "recover", "--output", "json", "--config"]).args([config]);
        let plan = recover.run().unwrap().json().unwrap();
        recover.args(["--apply", plan["code"].as_str().unwrap()]).run().unwrap().success().unwrap();
        self.cluster.restart(node).unwrap();
    }

    fn change(&mut self) {
        let start = Instant::now();
        self.changes += 1;
        let value = &format!("change-{}", self.changes);
        let node = self.cluster.ids().unwrap().into_iter().find(|node| !self.down.contains(node)).unwrap();
        let write = until_async("the write to succeed", WAIT_TIMEOUT, async || {
            let request = PutSecretValue::new(FOLLOWED, SecretValue::string(value));
            Ok(self.cluster.client_at(node)?.put_secret_value(request).await.ok())
        });
        self.runtime.block_on(write).unwrap();
        thread::scope(|scope| {
            let waits: Vec<_> = self.readers.iter().map(|it| scope.spawn(|| it.wait_for_change(value))).collect();
            for (reader, wait) in self.readers.iter().zip(waits) {
                let delay = self.delays.entry(&reader.name).or_default();
                *delay = (wait.join().unwrap() - start).max(*delay);
            }
        });
    }
}
