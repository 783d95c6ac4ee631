//! Measures one cell of the benchmark matrix: all operations for one value size and one client count, in paired runs.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use types::limits;

use crate::args::Plan;
use crate::clusters::{Clusters, Memory};
use crate::driver::{self, Operation, Run, SecretSequence, StopCondition};
use crate::progress;
use crate::resource_usage;
use crate::sync_calls::SyncCount;
use crate::target::{Contestant, Frontend};

/// A pair of runs is discarded if the disk's sync latency exceeds this limit before or after the pair.
const MAX_SYNC_LATENCY: Duration = Duration::from_millis(1);
/// Warm-up time before an operation's first pair of runs.
const WARM_UP: Duration = Duration::from_secs(1);
/// Number of clients that fill the clusters.
const FILLERS: usize = 64;

/// The results for one value size and client count.
#[derive(Debug)]
pub(crate) struct Cell {
    pub(crate) value_bytes: usize,
    pub(crate) clients: usize,
    pub(crate) secrets: usize,
    pub(crate) run: Duration,
    pub(crate) fronts: Vec<Frontend>,
    pub(crate) operations: Vec<OperationResults>,
    /// Memory use when empty, after filling, and at the end.
    pub(crate) memory: [Memory; 3],
    pub(crate) puts: Puts,
}

/// Counts the puts made after the initial fill. The counts help explain the final memory use.
#[derive(Clone, Debug)]
pub(crate) struct Puts {
    /// Puts to Conclave, over both gRPC and HTTP.
    pub(crate) conclave: Arc<SecretSequence>,
    pub(crate) etcd: Arc<SecretSequence>,
    /// Puts to the other build, over both gRPC and HTTP.
    pub(crate) other: Arc<SecretSequence>,
}

/// The results for one operation.
#[derive(Debug)]
pub(crate) struct OperationResults {
    pub(crate) operation: Operation,
    pub(crate) pairs: Vec<Pair>,
    /// Number of pairs discarded because the disk was slow.
    pub(crate) discarded: usize,
    /// Sync calls per request across the three servers, in frontend order. Empty if not counted.
    pub(crate) syncs: Vec<f64>,
}

/// One run against each frontend.
#[derive(Debug)]
pub(crate) struct Pair {
    /// The median fdatasync latency before or after the pair, whichever is higher.
    pub(crate) sync_p50: Duration,
    /// In frontend order.
    pub(crate) runs: Vec<Run>,
}

/// Measures a cell on fresh clusters.
pub(crate) async fn measure(plan: &Plan, value_bytes: usize, clients: usize) -> Result<Cell> {
    progress(format_args!("{value_bytes} B, {clients} clients: starting the clusters"))?;
    let clusters = Clusters::start(plan).await?;
    let empty = clusters.memory()?;
    let value: Arc<str> = "v".repeat(value_bytes).into();
    let connections = plan.connections;
    fill(Contestant::grpc(&clusters, FILLERS, connections)?, plan.secrets, &value).await?;
    if let Some(etcd) = &clusters.etcd {
        fill(Contestant::etcd(etcd, FILLERS, connections)?, plan.secrets, &value).await?;
    }
    let filled = clusters.memory()?;
    let other = plan.against.as_deref().map(Clusters::start_build).transpose()?;
    if let Some(other) = &other {
        fill(Contestant::grpc(other, FILLERS, connections)?.into_other_build(), plan.secrets, &value).await?;
    }

    let mut contestants = vec![Contestant::grpc(&clusters, clients, connections)?];
    if let Some(etcd) = &clusters.etcd {
        contestants.push(Contestant::etcd(etcd, clients, connections)?);
    }
    if let Some(other) = &other {
        contestants.push(Contestant::grpc(other, clients, connections)?.into_other_build());
    }
    if plan.http_clients.contains(&clients) {
        contestants.push(http(&clusters, clients).await?);
        if let Some(other) = &other {
            contestants.push(http(other, clients).await?.into_other_build());
        }
    }
    let fronts = contestants.iter().map(|contestant| contestant.front).collect();
    let order = || Arc::new(SecretSequence::new(plan.secrets));
    let puts = Puts { conclave: order(), etcd: order(), other: order() };
    let mut bench = Bench { plan, value, contestants, puts: puts.clone() };
    let mut operations = Vec::new();
    for &operation in &plan.operations {
        operations.push(bench.operation(operation).await?);
    }
    let memory = [empty, filled, clusters.memory()?];
    Ok(Cell { value_bytes, clients, secrets: plan.secrets, run: plan.run, fronts, operations, memory, puts })
}

async fn http(clusters: &Clusters, clients: usize) -> Result<Contestant> {
    Contestant::http(&clusters.conclave, clusters.conclave_pids()?, clients).await
}

/// Creates all secrets.
async fn fill(mut contestant: Contestant, secrets: usize, value: &Arc<str>) -> Result<()> {
    let order = Arc::new(SecretSequence::new(secrets));
    let run = driver::drive(&mut contestant, Operation::Create, &order, value, StopCondition::Once).await?;
    ensure!(run.errors == 0, "failed to fill {}: {:?}", contestant.front.name(), run.first_error);
    print_run(contestant.front, Operation::Create, &run)
}

struct Bench<'a> {
    plan: &'a Plan,
    value: Arc<str>,
    contestants: Vec<Contestant>,
    puts: Puts,
}

impl Bench<'_> {
    async fn operation(&mut self, operation: Operation) -> Result<OperationResults> {
        for number in 0..self.contestants.len() {
            self.run(number, operation, WARM_UP).await?;
        }
        let (mut pairs, mut discarded) = (Vec::new(), 0);
        // If the disk stays slow, give up and report the pairs measured so far, which may be none.
        while pairs.len() < self.plan.pairs && discarded <= self.plan.pairs {
            let pair = self.pair(operation, (pairs.len() + discarded) % 2 == 1).await?;
            if pair.sync_p50 <= MAX_SYNC_LATENCY {
                pairs.push(pair);
                continue;
            }
            discarded += 1;
            progress(format_args!("pair discarded: fdatasync takes {:?}", pair.sync_p50))?;
        }
        let mut syncs = Vec::new();
        if self.plan.strace && operation == Operation::Put {
            for number in 0..self.contestants.len() {
                let count = SyncCount::begin(&self.contestants[number].pids)?;
                let run = self.run(number, operation, self.plan.run).await?;
                syncs.push(count.finish()? as f64 / run.requests as f64);
            }
        }
        Ok(OperationResults { operation, pairs, discarded, syncs })
    }

    /// Runs each frontend once, in reverse order if `backwards`. Alternating the order keeps a run's leftover work,
    /// such as a checkpoint, from always affecting the same frontend.
    async fn pair(&mut self, operation: Operation, backwards: bool) -> Result<Pair> {
        let before = resource_usage::sync_p50()?;
        let count = self.contestants.len();
        let mut runs = Vec::new();
        for turn in 0..count {
            let number = if backwards { count - 1 - turn } else { turn };
            let run = self.run(number, operation, self.plan.run).await?;
            print_run(self.contestants[number].front, operation, &run)?;
            runs.push(run);
        }
        if backwards {
            runs.reverse();
        }
        Ok(Pair { sync_p50: before.max(resource_usage::sync_p50()?), runs })
    }

    async fn run(&mut self, number: usize, operation: Operation, time: Duration) -> Result<Run> {
        let contestant = self.contestants.get_mut(number).context("no such contestant")?;
        let order = match (contestant.front, operation) {
            (Frontend::Grpc | Frontend::Http, Operation::Put) => self.puts.conclave.clone(),
            (Frontend::Etcd, Operation::Put) => self.puts.etcd.clone(),
            (Frontend::OtherGrpc | Frontend::OtherHttp, Operation::Put) => self.puts.other.clone(),
            _ => SecretSequence::new(self.plan.secrets).into(),
        };
        let run = driver::drive(contestant, operation, &order, &self.value, StopCondition::During(time)).await?;
        // Allow for the initial version and for one more request in flight.
        ensure!(
            self.puts.conclave.turns() / self.plan.secrets + 2 < limits::VERSIONS_PER_SECRET,
            "the secrets have reached their version limit: increase --secrets, or use fewer or shorter runs"
        );
        Ok(run)
    }
}

fn print_run(frontend: Frontend, operation: Operation, run: &Run) -> Result<()> {
    let (name, rate, p99) = (frontend.name(), run.per_second, run.p99_ms);
    let failed = run.first_error.as_ref().map_or_else(String::new, |e| format!(", {} errors, first: {e}", run.errors));
    progress(format_args!("  {} {name}: {rate:.0}/s, p99 {p99:.1} ms{failed}", operation.name()))
}
