//! A node that was down for a long time catches up under load: from the log if the entries are retained, and otherwise
//! from a snapshot.

use std::fs;
use std::time::{Duration, Instant};

use testkit::oracle::Counts;
use testkit::{Cluster, WAIT_TIMEOUT, scaled, until_async};

use crate::support::bulk;
use crate::support::load::{Load, read_all};

const WRITERS: usize = 16;
/// The number of missed writes. It is more than fits in one replication message.
const MISSED: u64 = 1_200;
/// The number of missed writes when the log retains few entries.
const MISSED_WITH_SHORT_LOG: u64 = 300;
/// The number of acknowledged writes required during and after catch-up.
const PROGRESS: u64 = 100;
/// The time allowed for writing and replicating every thousand missed writes.
const TIMEOUT_PER_THOUSAND: Duration = Duration::from_secs(60);
/// The message that a node logs after it receives a snapshot.
const RECEIVED: &str = "snapshot received";

/// Returns the number of writes to miss and the corresponding timeout.
fn missed(default: u64) -> (u64, Duration) {
    let missed = scaled(default);
    (missed, TIMEOUT_PER_THOUSAND * u32::try_from(missed / 1_000 + 1).unwrap())
}

#[ignore = "cluster, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_catches_up_from_log_under_load() {
    let caught_up = miss_writes(MISSED, &[("CONCLAVE_STORAGE_KEPT_LOG_ENTRIES", "1000000")]).await;
    println!("{caught_up:?}");
    assert_eq!(caught_up.snapshots, 0);
}

#[ignore = "cluster, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_catches_up_from_snapshot_under_load() {
    let caught_up = miss_writes(MISSED_WITH_SHORT_LOG, &bulk::SHORT_LOG).await;
    println!("{caught_up:?}");
    assert!(caught_up.snapshots > 0);
}

/// Catch-up statistics. The durations are informational and never asserted.
#[derive(Debug)]
#[expect(dead_code, reason = "only printed with Debug")]
struct CaughtUp {
    missed: u64,
    missed_in: Duration,
    caught_up_in: Duration,
    snapshots: usize,
    counts: Counts,
}

/// Restarts a node after it has missed `count` writes, and waits for it to catch up under load.
async fn miss_writes(count: u64, settings: &[(&str, &str)]) -> CaughtUp {
    let (missed, timeout) = missed(count);
    let cluster = Cluster::start_with(3, settings).unwrap();
    let load = Load::start(&cluster, WRITERS).await.unwrap();
    let leader = cluster.leader(None).await.unwrap();
    let away = cluster.ids().unwrap().into_iter().find(|id| *id != leader).unwrap();
    let log = cluster.node(away).unwrap().log;
    let received = || fs::read_to_string(&log).unwrap().matches(RECEIVED).count();
    let before = received();

    cluster.kill_9(&[away]).unwrap();
    let missed_from = bulk::last_segment(&cluster, leader).unwrap();
    let began = Instant::now();
    load.progress_within(missed, timeout).await.unwrap();
    let missed_in = began.elapsed();
    if settings != bulk::SHORT_LOG {
        bulk::checkpoint(&cluster, leader).await.unwrap();
    } else {
        bulk::purge(&cluster, leader, away, &missed_from).await.unwrap();
    }

    let target = committed(&cluster, leader).await;
    cluster.restart(away).unwrap();
    let began = Instant::now();
    until_async("the node to catch up", timeout, async || {
        let nodes = cluster.status(Some(away)).await?.unwrap_or_default();
        let facts = nodes.iter().find(|node| node.id == away).and_then(|node| node.facts.as_ref());
        Ok(facts.is_some_and(|facts| facts.applied >= target).then_some(()))
    })
    .await
    .unwrap();
    let caught_up_in = began.elapsed();
    load.progress(PROGRESS).await.unwrap();

    let oracle = load.stop().await.unwrap();
    cluster.settled().await.unwrap();
    let counts = oracle.check(&read_all(&cluster, &oracle).await.unwrap()).unwrap();
    cluster.common_digest().await.unwrap();
    let snapshots = received() - before;
    CaughtUp { missed, missed_in, caught_up_in, snapshots, counts }
}

/// Returns the leader's commit index.
async fn committed(cluster: &Cluster, leader: u64) -> u64 {
    until_async("the leader's status", WAIT_TIMEOUT, async || {
        let nodes = cluster.status(None).await?.unwrap_or_default();
        let facts = nodes.iter().find(|node| node.id == leader).and_then(|node| node.facts.as_ref());
        Ok(facts.map(|facts| facts.committed))
    })
    .await
    .unwrap()
}
