//! Fills the clusters and measures them in alternating rounds.
//!
//! Each round runs every cluster once, back to back, so that background load affects all of them. The cluster that
//! goes first rotates, so that none always runs after the same other one.

use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result};
use types::format::{counted, grouped};

use super::args::{Measure, NodeArgs, Plan};
use super::clients::Operation;
use super::dataset::{Dataset, Sequence};
use super::driver::{Driver, Run, StopCondition};
use super::report::{Metric, Report};
use super::restart::{fail_over, restart};
use super::sync_calls::SyncCount;
use super::systems::{Api, NODES, System};
use super::{file_system, progress, resource_usage};

/// The start of the subject of repeated reads.
const GETS: &str = "Gets";
/// The most secrets that gRPC requests are spread over. Each must be read once beforehand, which takes time. A sample
/// of this size is already far larger than the CPU caches.
const MAX_WORKING_SET: usize = 200_000;
/// The number of clients that write during a backup.
const BACKUP_CLIENTS: usize = 8;
/// The length of the unmeasured run before the first round, as a fraction of a measured run.
const WARM_UP_DIVISOR: u32 = 4;

/// A cluster and the secrets in it.
#[derive(Debug)]
pub(crate) struct Contestant {
    pub(crate) name: String,
    pub(crate) system: System,
    dataset: Dataset,
}

impl Contestant {
    pub(crate) fn new(name: String, system: System, dataset: &Dataset) -> Self {
        Self { name, system, dataset: dataset.clone() }
    }

    async fn driver(&self, api: Api, plan: &Plan) -> Result<Driver> {
        let driver = Driver::new(self.system.target(api).await?, self.system.pids()?, &self.dataset);
        Ok(Driver { connections: plan.connections, ..driver })
    }

    /// Returns the secrets that requests over `api` are spread over.
    fn working_set(&self, api: Api, plan: &Plan) -> Arc<Sequence> {
        match api {
            Api::Grpc => Sequence::slice(self.dataset.secrets, 0..self.dataset.secrets.min(MAX_WORKING_SET)),
            Api::Https => Sequence::shuffled(plan.https_secrets),
        }
    }

    /// Performs one run. One that should contain checkpoints ends with a cycle, where the next run then begins.
    async fn run(&self, plan: &Plan, workload: &Workload, order: &Arc<Sequence>, stop: StopCondition) -> Result<Run> {
        let Workload { api, operation, clients, .. } = *workload;
        let driver = self.driver(api, plan).await?;
        match (self.system.conclave(), stop) {
            (Some(conclave), StopCondition::After(time)) if plan.whole_cycles && workload.causes_checkpoints() => {
                driver.run_during(operation, clients, order, Box::pin(conclave.checkpoint_cycles(time))).await
            }
            _ => driver.run(operation, clients, order, stop).await,
        }
    }

    fn supports(&self, workload: &Workload) -> bool {
        let has_operation = match workload.operation {
            Operation::Create | Operation::Put | Operation::Get => true,
            Operation::GetByArn | Operation::ListByPrefix => self.system.conclave().is_some(),
            Operation::Sign => self.dataset.public_key.is_some(),
        };
        has_operation && self.system.serves(workload.api)
    }
}

/// Describes how the results were measured.
pub(crate) fn method(plan: &Plan, nodes: &NodeArgs) -> String {
    let threads = nodes.threads.map_or("the default".to_owned(), |threads| threads.to_string());
    let cycles = if plan.whole_cycles { ", extended to whole checkpoint cycles for Conclave" } else { "" };
    format!(
        "Values are {} bytes. Three nodes per cluster and the load generator share {} CPUs ({}), and a disk with \
         {}. Threads per Conclave node: {threads}. Rounds: {} of {} s ({} s for concurrent puts over gRPC{cycles}), \
         and {} for restarts and failovers. Results are medians with ranges, and ratios are taken within each round.",
        plan.value_bytes,
        resource_usage::cpus(),
        resource_usage::cpu_model(),
        file_system::describe(),
        plan.rounds,
        plan.run.as_secs_f64(),
        plan.put_run.as_secs_f64(),
        plan.restarts,
    )
}

/// Fills the empty clusters and takes the plan's measurements. After a failure, `report` has the results so far.
pub(crate) async fn measure(plan: &Plan, contestants: &mut [Contestant], report: &mut Report) -> Result<()> {
    let mut bench = Bench { plan, contestants, report };
    bench.fill().await?;
    if plan.has(Measure::Restart) {
        bench.restarts(NODES, plan.qualifier).await?;
    }
    if plan.has(Measure::CheckpointRestart) {
        for conclave in bench.contestants.iter().filter_map(|contestant| contestant.system.conclave()) {
            conclave.checkpoint().await?;
        }
        bench.restarts(NODES, ", after a checkpoint").await?;
    }
    if plan.has(Measure::NodeRestart) {
        bench.restarts(1, plan.qualifier).await?;
    }
    bench.reads().await?;
    if plan.has(Measure::Backups) {
        Box::pin(bench.backups()).await?;
    }
    if plan.has(Measure::Puts) {
        bench.grpc("Puts", Operation::Put).await?;
    }
    if plan.has(Measure::HttpsPuts) {
        bench.https("Puts", Operation::Put).await?;
    }
    if plan.has(Measure::HttpsSigns) {
        bench.signatures().await?;
    }
    if plan.has(Measure::Failover) {
        bench.failovers().await?;
    }
    if plan.has(Measure::Checkpoints) {
        bench.checkpoints().await?;
    }
    Ok(())
}

#[derive(Debug)]
struct Workload {
    subject: String,
    api: Api,
    operation: Operation,
    clients: usize,
}

impl Workload {
    fn new(name: &str, api: Api, operation: Operation, clients: usize) -> Self {
        Self { subject: format!("{name}, {}", counted(clients, "client")), api, operation, clients }
    }

    /// A single client would need minutes to reach a checkpoint.
    fn causes_checkpoints(&self) -> bool {
        (self.api, self.operation) == (Api::Grpc, Operation::Put) && self.clients > 1
    }
}

struct Bench<'a> {
    plan: &'a Plan,
    contestants: &'a mut [Contestant],
    report: &'a mut Report,
}

impl Bench<'_> {
    async fn fill(&mut self) -> Result<()> {
        for (number, contestant) in self.contestants.iter().enumerate() {
            let name = &contestant.name;
            let secrets = contestant.dataset.secrets;
            progress(format_args!("{name}: creating {} secrets", grouped(secrets)))?;
            let driver = contestant.driver(Api::Grpc, self.plan).await?;
            let run = driver.prepare(Operation::Create, &Sequence::in_order(secrets)).await;
            progress(format_args!("  {:.0}/s", run.with_context(|| format!("cannot fill {name}"))?.per_second))?;
            if contestant.system.serves(Api::Grpc) {
                let subject = format!("while creating the secrets{}", self.plan.qualifier);
                let peak = resource_usage::mean_megabytes(&driver.pids, "VmHWM")?;
                self.report.record(Api::Grpc, Metric::PeakMemory, &subject, number, peak);
            }
        }
        Ok(())
    }

    /// Measures restarts of the first `count` nodes of each cluster.
    async fn restarts(&mut self, count: usize, qualifier: &str) -> Result<()> {
        let subject = &format!("{}{qualifier}", if count == NODES { "all nodes" } else { "one node" });
        for round in 0..self.plan.restarts {
            for number in self.turns(round, |contestant| contestant.system.serves(Api::Grpc)) {
                let Contestant { name, system, dataset } = &mut self.contestants[number];
                let restarted =
                    restart(system, count, dataset).await.with_context(|| format!("cannot restart {name}"))?;
                let seconds = restarted.first_get.as_secs_f64();
                let megabytes = restarted.resident / 1e6;
                progress(format_args!("  Restart of {subject}, {name}: {seconds:.2} s, {megabytes:.0} MB"))?;
                self.report.record(Api::Grpc, Metric::StartTime, subject, number, seconds);
                if count == NODES {
                    let dirs = system.data_dirs()?;
                    let disk = dirs.iter().map(|dir| resource_usage::disk_usage(dir)).sum::<Result<u64>>()?;
                    self.report.record(Api::Grpc, Metric::Memory, qualifier, number, megabytes);
                    let during = format!("during a restart{qualifier}");
                    for (metric, subject, field) in [
                        (Metric::AnonymousMemory, qualifier, "RssAnon"),
                        (Metric::FileMemory, qualifier, "RssFile"),
                        (Metric::PeakMemory, during.as_str(), "VmHWM"),
                    ] {
                        let size = resource_usage::mean_megabytes(&system.pids()?, field)?;
                        self.report.record(Api::Grpc, metric, subject, number, size);
                    }
                    self.report.record(
                        Api::Grpc,
                        Metric::DiskSpace,
                        qualifier,
                        number,
                        disk as f64 / 1e6 / NODES as f64,
                    );
                }
            }
        }
        Ok(())
    }

    async fn failovers(&mut self) -> Result<()> {
        for round in 0..self.plan.restarts {
            for number in self.turns(round, |contestant| contestant.system.serves(Api::Grpc)) {
                let Contestant { name, system, dataset } = &mut self.contestants[number];
                let time =
                    Box::pin(fail_over(system, dataset)).await.with_context(|| format!("{name} did not fail over"))?;
                progress(format_args!("  Failover, {name}: {:.2} s", time.as_secs_f64()))?;
                self.report.record(Api::Grpc, Metric::Failover, "", number, time.as_secs_f64());
            }
        }
        Ok(())
    }

    async fn reads(&mut self) -> Result<()> {
        let plan = self.plan;
        if plan.has(Measure::FirstReads) {
            self.first_reads().await?;
        } else if plan.has(Measure::Gets) || plan.has(Measure::Lookups) {
            self.read_working_sets(Api::Grpc).await?;
        }
        if plan.has(Measure::Gets) {
            self.grpc(GETS, Operation::Get).await?;
        }
        if plan.has(Measure::Lookups) {
            for Contestant { system, dataset, .. } in self.contestants.iter_mut() {
                if let Some(conclave) = system.conclave() {
                    dataset.arns = conclave.arns(dataset.secrets).await?;
                }
            }
            self.grpc("Gets by ARN", Operation::GetByArn).await?;
            self.grpc("Listings by name prefix", Operation::ListByPrefix).await?;
        }
        if plan.has(Measure::HttpsGets) {
            self.read_working_sets(Api::Https).await?;
            self.https(GETS, Operation::Get).await?;
        }
        Ok(())
    }

    /// Reads each secret of the gRPC working set exactly once, divided among the client counts and rounds.
    async fn first_reads(&mut self) -> Result<()> {
        let plan = self.plan;
        for (index, &clients) in plan.clients.iter().enumerate() {
            let workload = Workload::new("First reads", Api::Grpc, Operation::Get, clients);
            for round in 0..plan.rounds {
                for number in self.turns(round, |contestant| contestant.supports(&workload)) {
                    let secrets = self.contestants[number].dataset.secrets;
                    // The secret at position 0 is read to detect the end of a restart.
                    let share = share(1..secrets.min(MAX_WORKING_SET), &plan.clients, index);
                    let positions = part(share, plan.rounds, round..round + 1);
                    self.run(number, &workload, &Sequence::slice(secrets, positions), StopCondition::Once).await?;
                }
            }
        }
        Ok(())
    }

    /// Reads the working sets once, so that later gets are repeated reads.
    async fn read_working_sets(&self, api: Api) -> Result<()> {
        for contestant in self.contestants.iter().filter(|contestant| contestant.system.serves(api)) {
            progress(format_args!("{}: reading each secret once", contestant.name))?;
            let driver = contestant.driver(Api::Grpc, self.plan).await?;
            driver.prepare(Operation::Get, &contestant.working_set(api, self.plan)).await?;
        }
        Ok(())
    }

    async fn signatures(&mut self) -> Result<()> {
        for Contestant { name, system, dataset } in self.contestants.iter_mut() {
            let created = Box::pin(system.create_signing_key()).await;
            dataset.public_key = created.with_context(|| format!("cannot create a key in {name}"))?.map(Arc::from);
        }
        self.https("P-256 signatures", Operation::Sign).await
    }

    async fn grpc(&mut self, name: &str, operation: Operation) -> Result<()> {
        for &clients in &self.plan.clients {
            self.timed_rounds(&Workload::new(name, Api::Grpc, operation, clients)).await?;
        }
        Ok(())
    }

    async fn https(&mut self, name: &str, operation: Operation) -> Result<()> {
        for &clients in &self.plan.https_clients {
            self.timed_rounds(&Workload::new(name, Api::Https, operation, clients)).await?;
        }
        Ok(())
    }

    async fn timed_rounds(&mut self, workload: &Workload) -> Result<()> {
        let plan = self.plan;
        let Workload { api, operation, .. } = *workload;
        let time = if workload.causes_checkpoints() { plan.put_run } else { plan.run };
        // Each run continues its cluster's sequence, so the rounds together cover the working set evenly.
        let orders: Vec<_> = self.contestants.iter().map(|contestant| contestant.working_set(api, plan)).collect();
        for number in self.turns(0, |contestant| contestant.supports(workload)) {
            let stop = StopCondition::After(plan.run / WARM_UP_DIVISOR);
            let run = self.contestants[number].run(plan, workload, &orders[number], stop);
            self.report.record_errors(number, &workload.subject, &run.await?);
        }
        for round in 0..plan.rounds {
            self.report.record_sync_latency(resource_usage::sync_p50()?);
            for number in self.turns(round, |contestant| contestant.supports(workload)) {
                self.run(number, workload, &orders[number], StopCondition::After(time)).await?;
            }
        }
        if plan.strace && operation == Operation::Put {
            for number in self.turns(0, |contestant| contestant.supports(workload)) {
                self.count_syncs(number, workload, &orders[number]).await?;
            }
        }
        Ok(())
    }

    /// Performs and records one run.
    async fn run(
        &mut self,
        number: usize,
        workload: &Workload,
        order: &Arc<Sequence>,
        stop: StopCondition,
    ) -> Result<()> {
        let contestant = &self.contestants[number];
        let what = format!("{}, {}", workload.subject, contestant.name);
        let run = contestant.run(self.plan, workload, order, stop).await.with_context(|| what.clone())?;
        progress(format_args!("  {what}: {:.0}/s, p99 {:.1} ms, {} errors", run.per_second, run.p99_ms, run.errors))?;
        self.report.record_run(workload.api, &workload.subject, number, &run);
        Ok(())
    }

    async fn count_syncs(&mut self, number: usize, workload: &Workload, order: &Arc<Sequence>) -> Result<()> {
        let driver = self.contestants[number].driver(workload.api, self.plan).await?;
        let count = SyncCount::begin(&driver.pids)?;
        let run = driver.run(workload.operation, workload.clients, order, StopCondition::After(self.plan.run)).await?;
        let per_request = count.finish()? as f64 / run.requests as f64;
        self.report.record_errors(number, &workload.subject, &run);
        self.report.record(workload.api, Metric::Syncs, &workload.subject, number, per_request);
        Ok(())
    }

    async fn backups(&mut self) -> Result<()> {
        let plan = self.plan;
        for round in 0..plan.rounds {
            for number in self.turns(round, |contestant| contestant.system.conclave().is_some()) {
                let contestant = &self.contestants[number];
                let Some(conclave) = contestant.system.conclave() else { continue };
                let driver = contestant.driver(Api::Grpc, plan).await?;
                let order = contestant.working_set(Api::Grpc, plan);
                let normal = driver.run(Operation::Put, BACKUP_CLIENTS, &order, StopCondition::After(plan.run)).await?;
                let during = driver.run_during(Operation::Put, BACKUP_CLIENTS, &order, conclave.back_up()).await?;
                let ratio = during.per_second / normal.per_second;
                progress(format_args!("  Puts during a backup, {}: {ratio:.2} of normal", contestant.name))?;
                self.report.record(Api::Grpc, Metric::DuringBackup, "", number, ratio);
                self.report.record_errors(number, "Puts before a backup", &normal);
                self.report.record_errors(number, "Puts during a backup", &during);
            }
        }
        Ok(())
    }

    async fn checkpoints(&mut self) -> Result<()> {
        for (number, contestant) in self.contestants.iter().enumerate() {
            let Some(conclave) = contestant.system.conclave() else { continue };
            // An unchanged state would not be written.
            contestant.driver(Api::Grpc, self.plan).await?.prepare(Operation::Put, &Sequence::in_order(1)).await?;
            let began = Instant::now();
            conclave.checkpoint().await?;
            self.report.record(Api::Grpc, Metric::Checkpoint, "", number, began.elapsed().as_secs_f64());
        }
        Ok(())
    }

    /// Returns the indexes of the contestants that take part in a round, in running order.
    fn turns(&self, round: usize, takes_part: impl Fn(&Contestant) -> bool) -> Vec<usize> {
        let mut turns: Vec<_> =
            (0..self.contestants.len()).filter(|turn| takes_part(&self.contestants[*turn])).collect();
        let first = round.checked_rem(turns.len()).unwrap_or(0);
        turns.rotate_left(first);
        turns
    }
}

/// Divides `positions` in proportion to the client counts and returns the share of the count at `index`.
fn share(positions: Range<usize>, clients: &[usize], index: usize) -> Range<usize> {
    let before = clients[..index].iter().sum();
    part(positions, clients.iter().sum(), before..before + clients[index])
}

/// Divides `whole` into `count` equal parts and returns the positions that the parts in `selected` cover.
fn part(whole: Range<usize>, count: usize, selected: Range<usize>) -> Range<usize> {
    let boundary = |part: usize| whole.start + whole.len() * part / count;
    boundary(selected.start)..boundary(selected.end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_reads_visit_each_position_once() {
        let clients = [1, 16, 64];
        let rounds = 5;
        for end in [406, 1_000, 99_999] {
            let shares = (0..clients.len()).map(|index| share(1..end, &clients, index));
            let runs: Vec<_> = shares
                .flat_map(|share| (0..rounds).map(move |round| part(share.clone(), rounds, round..round + 1)))
                .collect();
            assert!(runs.iter().all(|run| !run.is_empty()));
            assert!(runs.into_iter().flatten().eq(1..end));
        }
    }
}
