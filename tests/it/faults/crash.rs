//! A node killed with SIGKILL during a checkpoint, log purge or snapshot transfer restarts without losing acknowledged
//! writes.
//!
//! Crashes are generated from a seed, which is printed with a replay command. The exact timing of each kill still
//! depends on the machine.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use testkit::settings::{SCALE_VARIABLE, SEED_VARIABLE, scale, seed};
use testkit::{Cluster, WAIT_TIMEOUT, scaled, until};

use crate::support::bulk::{self, SHORT_LOG};
use crate::support::load::{Load, read_all};

const WRITERS: usize = 4;
/// The number of crashes: one of each kind.
const CRASHES: usize = Crash::ALL.len();
/// The number of acknowledged writes required after each crash.
const PROGRESS: u64 = 20;
/// The number of large secrets written up front, which every snapshot contains.
const LARGE: usize = 150;
/// The number of large secrets written before each checkpoint.
const LARGE_PER_CHECKPOINT: usize = 6;
/// More entries than the log retains after a checkpoint.
const LAG_ENTRIES: u64 = 40;

/// The operation that a crash interrupts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Crash {
    /// Kills one node during a checkpoint and log purge.
    Checkpoint,
    /// Kills all nodes during a checkpoint and log purge.
    CheckpointAllNodes,
    /// Kills the node that receives a snapshot.
    Receiver,
    /// Kills the node that sends a snapshot.
    Sender,
}

impl Crash {
    const ALL: [Self; 4] = [Self::Checkpoint, Self::CheckpointAllNodes, Self::Receiver, Self::Sender];
}

/// Counts the crashes of each kind, and those that hit while the operation was in progress.
#[derive(Debug, Default)]
struct Tally {
    made: [u32; Crash::ALL.len()],
    hit: [u32; Crash::ALL.len()],
}

#[ignore = "cluster, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acked_writes_survive_checkpoint_and_snapshot_crashes() {
    let crashes = scaled(CRASHES);
    let seed = seed();
    println!("replay: {SEED_VARIABLE}={seed} {SCALE_VARIABLE}={} cargo xtask test faults::crash", scale());
    let mut random = fastrand::Rng::with_seed(seed);

    let cluster = Cluster::start_with(3, &SHORT_LOG).unwrap();
    bulk::write(&cluster, LARGE, None).await.unwrap();
    let load = Load::start(&cluster, WRITERS).await.unwrap();
    bulk::checkpoint(&cluster, 1).await.unwrap();
    bulk::write(&cluster, LARGE_PER_CHECKPOINT, None).await.unwrap();
    let began = Instant::now();
    bulk::checkpoint(&cluster, 1).await.unwrap();
    let whole_checkpoint = began.elapsed();
    let whole_transfer = transfer(&cluster, &load, None, Duration::ZERO).await.unwrap().took;

    let mut tally = Tally::default();
    // Cycle through the kinds so that each one occurs, in an order that depends on the seed.
    let mut kinds = Crash::ALL;
    random.shuffle(&mut kinds);
    for (number, crash) in kinds.into_iter().cycle().take(crashes).enumerate() {
        // Scale by 1.5, so that some crashes hit the end of the operation or come just after it.
        let moment = |whole: Duration, random: &mut fastrand::Rng| whole.mul_f64(1.5 * random.f64());
        let hit = match crash {
            Crash::Checkpoint | Crash::CheckpointAllNodes => {
                let moment = moment(whole_checkpoint, &mut random);
                let victim = random.choice(cluster.ids().unwrap()).filter(|_| crash == Crash::Checkpoint);
                interrupt_checkpoint(&cluster, victim, moment).await
            }
            Crash::Receiver | Crash::Sender => {
                let moment = moment(whole_transfer, &mut random);
                transfer(&cluster, &load, Some(crash), moment).await.map(|transfer| transfer.was_cut_off)
            }
        };
        let hit = hit.with_context(|| format!("crash {number}, {crash:?}")).unwrap();
        tally.made[crash as usize] += 1;
        tally.hit[crash as usize] += u32::from(hit);
        cluster.settled().await.with_context(|| format!("after crash {number}, {crash:?}")).unwrap();
        load.progress(PROGRESS).await.unwrap();
    }
    println!("{:?}: {tally:?}; a checkpoint took {whole_checkpoint:?}, a transfer {whole_transfer:?}", Crash::ALL);

    let oracle = load.stop().await.unwrap();
    cluster.settled().await.unwrap();
    let counts = oracle.check(&read_all(&cluster, &oracle).await.unwrap()).unwrap();
    println!("{counts:?}");
    cluster.common_digest().await.unwrap();
}

/// Starts a checkpoint on all nodes, kills `victim` (or all nodes) after a delay, and restarts what was killed. Returns
/// whether the checkpoint was still in progress.
async fn interrupt_checkpoint(cluster: &Cluster, victim: Option<u64>, after: Duration) -> Result<bool> {
    bulk::write(cluster, LARGE_PER_CHECKPOINT, None).await?;
    let ids = cluster.ids()?;
    // Send the request through a node other than the victim.
    let through = ids.iter().copied().find(|id| Some(*id) != victim).context("there is no other node")?;
    let mut admin = cluster.admin(through)?;
    let call = tokio::spawn(async move { admin.checkpoint(proto::cluster::v1::CheckpointRequest {}).await });
    // This sleep sets the time of the crash; it is not for synchronization.
    tokio::time::sleep(after).await;
    let was_cut_off = !call.is_finished();
    let killed = victim.map_or(ids, |victim| vec![victim]);
    cluster.kill_9(&killed)?;
    cluster.restart_all(&killed)?;
    let _best_effort = call.await?;
    Ok(was_cut_off)
}

struct Transfer {
    took: Duration,
    was_cut_off: bool,
}

/// Restarts a node that has missed more entries than the log retains. If `crash` is set, kills and restarts the
/// receiver or the sender some time after the snapshot transfer starts. Otherwise, waits for the transfer to complete.
async fn transfer(cluster: &Cluster, load: &Load, crash: Option<Crash>, after: Duration) -> Result<Transfer> {
    let leader = cluster.leader(None).await?;
    let receiver = cluster.ids()?.into_iter().find(|id| *id != leader).context("there is no other node")?;
    cluster.kill_9(&[receiver])?;
    let missed = bulk::last_segment(cluster, leader)?;
    load.progress(LAG_ENTRIES).await?;
    bulk::purge(cluster, leader, receiver, &missed).await?;

    let log = cluster.node(receiver)?.log;
    let received = || anyhow::Ok(fs::read_to_string(&log)?.matches("snapshot received").count());
    // Count first, because the transfer may complete before the node is listening.
    let before = received()?;
    cluster.restart(receiver)?;
    let node = cluster.node(receiver)?;
    let began = Instant::now();
    until("a transfer to begin", WAIT_TIMEOUT, || {
        Ok((is_receiving(node.pid, &node.data_dir) || received()? > before).then_some(()))
    })?;
    match crash {
        None => until("the transfer to finish", WAIT_TIMEOUT, || Ok((received()? > before).then_some(())))?,
        // This sleep sets the time of the crash; it is not for synchronization.
        Some(_) => tokio::time::sleep(after).await,
    }
    let was_cut_off = is_receiving(node.pid, &node.data_dir);
    let took = began.elapsed();
    let killed = match crash {
        None => return Ok(Transfer { took, was_cut_off: false }),
        Some(Crash::Sender) => leader,
        Some(_) => receiver,
    };
    cluster.kill_9(&[killed])?;
    cluster.restart(killed)?;
    Ok(Transfer { took, was_cut_off })
}

/// Returns whether a process has a snapshot spool file open. The file is unnamed, so it is identified through its
/// descriptor.
fn is_receiving(pid: u32, data_dir: &Path) -> bool {
    let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    let incoming = data_dir.join("incoming");
    descriptors.filter_map(|descriptor| fs::read_link(descriptor.path()).ok()).any(|path| path.starts_with(&incoming))
}
