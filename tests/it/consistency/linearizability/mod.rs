//! Checks that operations on secrets are linearizable under faults.
//!
//! A run generates its faults and client operations from a seed. While faults are injected, clients write, read,
//! compare-and-swap and delete on all nodes. The resulting history must be equivalent to a sequential execution on a
//! single copy.

mod client;

use std::env;
use std::fs;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use chaos::history::{History, Tally};
use chaos::linearizable::{self, Failure};
use fastrand::Rng;
use proto::cluster::v1::CheckpointRequest;
use testkit::faults::{self, Plan};
use testkit::settings::{self, SEED_VARIABLE};
use testkit::{Cluster, Links, WAIT_TIMEOUT, scaled, until_async};
use tokio::task::JoinSet;

use client::{Client, Shared};

/// Number of consecutive seeds.
const RUNS: u64 = 2;
/// Restricts faults to one kind, such as `kill-all`. All kinds are used by default.
const FAULT: &str = "CONCLAVE_TEST_FAULT";
/// The number of runs that share a cluster, which takes seconds to start. Later runs restart nodes from checkpoints.
const RUNS_PER_CLUSTER: u64 = 5;
/// The number of clients, spread evenly over the three nodes.
const CLIENTS: usize = 24;
const FAULTS: usize = 9;
/// The minimum number of operations per run.
const OPERATIONS: usize = 2_000;
/// The number of definite responses required from every node between faults.
const PROGRESS: u64 = 25;

#[cfg_attr(not(feature = "clusters"), ignore = "needs `cargo xtask test`")]
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn secrets_are_linearizable_under_faults() {
    let (first, runs) = (settings::seed(), scaled(RUNS));
    let mut clusters: Option<(Cluster, Option<Links>)> = None;
    for seed in first..first.saturating_add(runs) {
        let plan = planned(seed).unwrap();
        if (seed - first).is_multiple_of(RUNS_PER_CLUSTER) {
            drop(clusters.take());
            clusters = Some(start(&plan).await.unwrap());
        }
        let (cluster, links) = clusters.as_ref().unwrap();
        let began = Instant::now();
        match run(cluster, links.as_ref(), seed, &plan).await {
            Ok(tally) => {
                println!("seed {seed}: {:.1} s, {tally:?}; {plan}", began.elapsed().as_secs_f64());
            }
            Err(error) => panic!("seed {seed}: {error:#}\n{}", replay(seed)),
        }
    }
}

/// Returns the command that replays the same faults and operations.
fn replay(seed: u64) -> String {
    let given = |name: &str| env::var(name).map(|value| format!("{name}={value} ")).unwrap_or_default();
    let (fault, binary) = (given(FAULT), given("CONCLAVE_BIN"));
    format!(
        "replay: {SEED_VARIABLE}={seed} {fault}{binary}\
         cargo test -p tests --features clusters --test it linearizability -- --nocapture"
    )
}

/// Generates the fault plan for a seed.
fn planned(seed: u64) -> Result<Plan> {
    let random = &mut Rng::with_seed(seed);
    match env::var(FAULT) {
        Ok(kind) => Plan::only(random, FAULTS, &kind),
        Err(_) => Ok(Plan::generate(random, FAULTS)),
    }
}

/// Starts a cluster, with controllable links only if the plan needs them. Setting up links kills every node. If a build
/// loses recently acknowledged writes, the checker should be what catches it, not the setup.
async fn start(plan: &Plan) -> Result<(Cluster, Option<Links>)> {
    if !plan.needs_links() {
        return Ok((Cluster::start(3)?, None));
    }
    let (cluster, links) = Cluster::with_links(3).await?;
    Ok((cluster, Some(links)))
}

async fn run(cluster: &Cluster, links: Option<&Links>, seed: u64, plan: &Plan) -> Result<Tally> {
    let shared = Shared::new(seed, &cluster.ids()?);
    let mut clients = JoinSet::new();
    for number in 0..CLIENTS {
        clients.spawn(Client::new(cluster, &shared, number)?.run());
    }
    let suffered = inject_faults(cluster, links, plan, &shared).await;
    shared.stop.store(true, Ordering::Relaxed);
    while let Some(ended) = clients.join_next().await {
        ended?;
    }
    let seen = match suffered {
        Ok(()) => check_convergence(cluster, &shared, plan.0.len() + 1).await,
        failed => failed,
    };

    // Check the history even after another failure, which may itself result from a violation.
    let history = shared.recorder.history();
    let checked = linearizable::check(&history);
    let unexpected = std::mem::take(&mut *shared.unexpected.lock().unwrap());
    if checked.is_err() || seen.is_err() || !unexpected.is_empty() {
        save_history(cluster, seed, &history)?;
    }
    if let Err(failure @ Failure::Violation(_)) = checked {
        bail!("{failure}\nthe faults: {plan}");
    }
    seen.with_context(|| format!("the faults: {plan}"))?;
    checked?;
    ensure!(unexpected.is_empty(), "unexpected responses: {}\nthe faults: {plan}", unexpected.join("\n"));
    let tally = history.tally();
    ensure!(tally.operations >= OPERATIONS, "too few operations: {tally:?}");
    Ok(tally)
}

/// Injects all faults, requiring progress on every node before and after each.
async fn inject_faults(cluster: &Cluster, links: Option<&Links>, plan: &Plan, shared: &Arc<Shared>) -> Result<()> {
    progress(shared).await.context("before the first fault")?;
    for (position, planned) in plan.0.iter().enumerate() {
        let fault = || format!("fault {position}, {planned}");
        faults::inject(cluster, links, planned).await.with_context(fault)?;
        progress(shared).await.with_context(|| format!("after {}", fault()))?;
        shared.phase.store(position + 1, Ordering::Relaxed);
        progress(shared).await.with_context(|| format!("after {}", fault()))?;
    }
    until_async("enough operations", WAIT_TIMEOUT, async || {
        Ok((shared.recorder.history().operations.len() >= OPERATIONS).then_some(()))
    })
    .await
}

/// Waits until every node has returned another batch of definite responses.
async fn progress(shared: &Shared) -> Result<()> {
    let answers = |id: &u64| shared.answers[id].load(Ordering::Relaxed);
    let targets: Vec<(u64, u64)> = shared.answers.keys().map(|id| (*id, answers(id) + PROGRESS)).collect();
    until_async(&format!("{PROGRESS} more responses from every node"), WAIT_TIMEOUT, async || {
        Ok(targets.iter().all(|(id, target)| answers(id) >= *target).then_some(()))
    })
    .await
}

/// Checks that all nodes converge and can serve every secret, once faults are healed and writes have stopped.
async fn check_convergence(cluster: &Cluster, shared: &Arc<Shared>, phases: usize) -> Result<()> {
    cluster.settled().await?;
    cluster.common_digest().await?;
    let mut readers = JoinSet::new();
    for number in 0..cluster.ids()?.len() {
        let mut reader = Client::new(cluster, shared, number)?;
        let keys = client::keys(shared.seed, phases);
        readers.spawn(async move {
            for key in keys {
                reader.read(&key).await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(read) = readers.join_next().await {
        read??;
    }
    cluster.common_digest().await?;
    cluster.admin(cluster.ids()?[0])?.checkpoint(CheckpointRequest {}).await?;
    Ok(())
}

/// Saves the full history next to the logs, for debugging.
fn save_history(cluster: &Cluster, seed: u64, history: &History) -> Result<()> {
    Ok(history.write(&mut fs::File::create(cluster.dir().join(format!("history-{seed}.jsonl")))?)?)
}
