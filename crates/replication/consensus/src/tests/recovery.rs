//! Tests of recovering from quorum loss on one survivor, and of the epoch check by nodes that come back.
//!
//! The recovered node is given no former members, so it sends no notifications: old nodes must find out by themselves.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use proto::raft::v1::SupersedeRequest;
use state::{Levels, Lineage, RestoreParams};
use storage::scratch;
use tokio::time::Instant;
use types::{NodeId, Timestamp};

use super::clock::now;
use super::harness::{CLUSTER, Cluster, FAST, create, has, member, soon};
use super::restore::{HOUR_MS, resume};
use crate::{DataDirError, EvictionReason, RecoveryDir, StoredNode, Tuning, check_data_dir};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = soon();
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Locks and reads a stopped node. Its tasks exit one by one, and the last one releases the log.
async fn open(cluster: &Cluster, id: u64) -> (RecoveryDir, StoredNode) {
    let mut locked = None;
    until("the log lock", || {
        locked = RecoveryDir::lock(&cluster.data_dir(id)).ok();
        locked.is_some()
    })
    .await;
    let dir = locked.unwrap();
    let stored = dir.read(&cluster.barrier, scratch::directory().path()).unwrap();
    (dir, stored)
}

/// Stages the recovery of a stopped node, dated `at`.
async fn stage(cluster: &Cluster, id: u64, at: Timestamp) -> RecoveryDir {
    let (dir, stored) = open(cluster, id).await;
    let params = RestoreParams {
        lineage: Lineage([u8::try_from(stored.state.epoch()).unwrap(); 16]),
        at,
        from_index: stored.head.last.index,
        last_epoch: 0,
        last_index: 0,
        level: stored.state.level(),
        former: Vec::new(),
        keyring: None,
    };
    let state = stored.state.clone().start_recovered_epoch(params).unwrap();
    dir.stage(&stored, member(id), &cluster.barrier, &state, "note").unwrap();
    dir
}

async fn recover(cluster: &mut Cluster, id: u64, at: Timestamp) {
    let dir = stage(cluster, id, at).await;
    dir.commit().unwrap();
    dir.install().unwrap();
    dir.finish().unwrap();
    Box::pin(cluster.start_node(id)).await;
    cluster.node(id).read_barrier(soon()).await.unwrap();
}

async fn stopped_cluster() -> Cluster {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    cluster.write(1, "kept").await;
    cluster.converge().await;
    for id in 1..=3 {
        Box::pin(cluster.stop_node(id)).await;
    }
    cluster
}

/// Proposes on an old node until it is superseded, and asserts that it acknowledges nothing.
async fn assert_fenced(cluster: &Cluster, id: u64, epoch: u64) {
    let node = cluster.node(id);
    let deadline = soon();
    while !matches!(node.eviction_reason(), Some(EvictionReason::Superseded(next)) if next.epoch == epoch) {
        let result = node.propose(create("lost"), Instant::now() + FAST.heartbeat).await;
        assert!(result.is_err() && Instant::now() < deadline, "node {id}: {result:?}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[tokio::test(start_paused = true)]
async fn recovery_keeps_uncommitted_entries() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    cluster.write(1, "checkpointed").await;
    let (leader, followers) = cluster.leader_and_followers().await;
    cluster.node(leader).checkpoint().await.unwrap();
    cluster.write(leader, "committed").await;
    for id in followers {
        Box::pin(cluster.stop_node(id)).await;
    }
    cluster.node(leader).propose(create("uncommitted"), Instant::now() + FAST.election_min).await.unwrap_err();
    Box::pin(cluster.stop_node(leader)).await;

    Box::pin(recover(&mut cluster, leader, now())).await;
    let state = cluster.node(leader).local_state().state.clone();
    assert!(["checkpointed", "committed", "uncommitted"].iter().all(|name| has(&state, name)));
    assert_eq!(cluster.node(leader).members().into_keys().collect::<Vec<_>>(), [NodeId(leader)]);
}

#[tokio::test(start_paused = true)]
async fn returning_majority_is_fenced_after_two_recoveries() {
    let mut cluster = stopped_cluster().await;
    Box::pin(recover(&mut cluster, 3, now())).await;
    Box::pin(cluster.stop_node(3)).await;
    Box::pin(recover(&mut cluster, 3, now())).await;
    for id in 1..=2 {
        Box::pin(cluster.start_node(id)).await;
    }
    tokio::join!(assert_fenced(&cluster, 1, 3), assert_fenced(&cluster, 2, 3));
    assert!(cluster.sees(3, "kept").await);
}

#[tokio::test(start_paused = true)]
async fn partitioned_majority_is_fenced_when_the_network_heals() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    cluster.converge().await;
    (1..=2).for_each(|id| cluster.isolate(id, true));
    Box::pin(cluster.stop_node(3)).await;
    until("the quorum to be lost", || (1..=2).all(|id| !cluster.node(id).has_quorum())).await;
    Box::pin(recover(&mut cluster, 3, now())).await;
    (1..=2).for_each(|id| cluster.isolate(id, false));
    tokio::join!(assert_fenced(&cluster, 1, 2), assert_fenced(&cluster, 2, 2));
}

/// Recovers node 3 while the others keep serving out of its reach.
async fn cluster_beside_recovery(at: impl FnOnce() -> Timestamp) -> Cluster {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    cluster.converge().await;
    Box::pin(cluster.stop_node(3)).await;
    cluster.isolate(3, true);
    cluster.node(1).read_barrier(soon()).await.unwrap();
    Box::pin(recover(&mut cluster, 3, at())).await;
    cluster.node(1).read_barrier(soon()).await.unwrap();
    tokio::time::sleep(2 * FAST.heartbeat).await;
    cluster
}

/// To nodes 1 and 2, this looks like the end of an hour's suspension.
fn jump_and_reconnect(cluster: &Cluster) {
    cluster.isolate(3, false);
    (1..=2).for_each(|id| cluster.clocks[&id].set_ahead_ms(HOUR_MS));
}

#[tokio::test(start_paused = true)]
async fn suspended_majority_is_fenced_when_it_wakes() {
    let cluster = Box::pin(cluster_beside_recovery(|| now().plus(Duration::from_mins(30)))).await;
    jump_and_reconnect(&cluster);
    for id in 1..=2 {
        cluster.node(id).read_barrier(Instant::now() + FAST.election_max).await.unwrap_err();
    }
    tokio::join!(assert_fenced(&cluster, 1, 2), assert_fenced(&cluster, 2, 2));
}

#[tokio::test(start_paused = true)]
async fn early_notification_does_not_let_a_suspended_majority_prevail() {
    // The operator's clock is behind, so the old nodes' writes look newer than the recovery.
    let cluster = Box::pin(cluster_beside_recovery(|| Timestamp::from_millis(1))).await;
    let nodes = [1, 2].map(|id| cluster.node(id));
    for node in &nodes {
        node.inner.handles.publisher.activity.record_change(now());
    }
    let notification = SupersedeRequest {
        epoch: 2,
        lineage: vec![1; 16].into(),
        founded_ms: 1,
        recovered: true,
        serves: true,
        ..SupersedeRequest::default()
    };

    jump_and_reconnect(&cluster);
    let responses = join_all(nodes.iter().map(|node| node.inner.fencing.handle_supersede(&notification))).await;

    for (node, response) in nodes.iter().zip(responses) {
        assert!(!response.prevails);
        assert!(node.history_conflict().unwrap().must_wait);
        node.read_barrier(Instant::now() + FAST.election_max).await.unwrap_err();
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_survey_does_not_let_a_suspended_node_prevail() {
    let cluster = Box::pin(cluster_beside_recovery(|| Timestamp::from_millis(1))).await;
    let node = cluster.node(1);
    let epoch_check = &node.inner.epoch_check;
    jump_and_reconnect(&cluster);

    let mut slow = Box::pin(epoch_check.check_epoch_after_wakeup());
    assert!(slow.as_mut().now_or_never().is_none());
    Box::pin(epoch_check.check_epoch_after_wakeup()).await;
    assert!(epoch_check.must_wait());
    slow.await;

    assert!(epoch_check.must_wait(), "the slower survey ended the wait");
    node.read_barrier(Instant::now() + FAST.election_max).await.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn clock_step_does_not_hand_production_to_a_copy() {
    let cluster = Box::pin(cluster_beside_recovery(now)).await;
    let term = cluster.node(1).status().term;
    jump_and_reconnect(&cluster);
    for _ in 0..10 {
        for node in [1, 2].map(|id| cluster.node(id)) {
            node.read_barrier(Instant::now() + FAST.election_min).await.unwrap();
        }
        tokio::time::sleep(FAST.election_max).await;
    }
    assert_eq!(cluster.node(1).status().term, term);
}

#[tokio::test(start_paused = true)]
async fn node_that_finds_a_resumed_recovery_is_fenced_despite_newer_writes() {
    let mut cluster = Box::pin(cluster_beside_recovery(now)).await;
    resume(&cluster.node(3)).await;
    cluster.write(1, "newer").await;
    Box::pin(cluster.stop_node(2)).await;
    cluster.isolate(3, false);
    until("the fence", || matches!(cluster.node(1).eviction_reason(), Some(EvictionReason::Superseded(_)))).await;
}

#[tokio::test(start_paused = true)]
async fn node_with_another_id_at_an_old_address_fences() {
    let mut cluster = stopped_cluster().await;
    Box::pin(recover(&mut cluster, 3, now())).await;
    // The new epoch responds only at the address of node 2. Node 4 is not running.
    cluster.redirect(2, 3);
    cluster.redirect(3, 4);
    Box::pin(cluster.start_node(1)).await;
    assert_fenced(&cluster, 1, 2).await;
}

#[tokio::test(start_paused = true)]
async fn nodes_with_newer_commands_wait_and_stay_usable() {
    let mut cluster = stopped_cluster().await;
    for id in 1..=2 {
        Box::pin(cluster.start_node(id)).await;
    }
    // A checkpoint ensures that a node has applied its commands as soon as it starts.
    for id in 1..=2 {
        cluster.node(id).read_barrier(soon()).await.unwrap();
        cluster.node(id).checkpoint().await.unwrap();
    }
    for id in 1..=2 {
        Box::pin(cluster.stop_node(id)).await;
    }
    Box::pin(recover(&mut cluster, 3, Timestamp::from_millis(1))).await;
    for id in 1..=2 {
        Box::pin(cluster.start_node(id)).await;
    }
    until("the quorum to be lost", || (1..=2).all(|id| !cluster.node(id).has_quorum())).await;
    assert!((1..=2).all(|id| cluster.node(id).eviction_reason().is_none()));
    Box::pin(cluster.stop_node(3)).await;
    // `has_quorum` is also true for a node that has not noticed yet that its peer is still waiting.
    let deadline = soon();
    while cluster.node(1).read_barrier(deadline).await.is_err() {
        assert!(Instant::now() < deadline, "the nodes still wait");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    assert!(cluster.sees(1, "kept").await);
}

#[tokio::test(start_paused = true)]
async fn recovery_can_be_interrupted_after_every_step() {
    let cluster = stopped_cluster().await;
    let path = cluster.data_dir(3);
    let check = || check_data_dir(&path, CLUSTER, NodeId(3), Levels::SUPPORTED);
    drop(stage(&cluster, 3, now()).await);
    check().unwrap();
    assert_eq!(open(&cluster, 3).await.1.state.epoch(), 1);

    stage(&cluster, 3, now()).await.commit().unwrap();
    let mut remaining = usize::MAX;
    while remaining > 0 {
        assert!(matches!(check(), Err(DataDirError::Recovering(_))));
        let dir = RecoveryDir::lock(&path).unwrap();
        assert_eq!(dir.pending_note().unwrap().as_deref(), Some("note"));
        let moves = dir.remaining_moves().unwrap();
        assert!(moves.len() < remaining);
        moves.iter().take(1).for_each(|(from, to)| std::fs::rename(from, to).unwrap());
        remaining = moves.len();
    }
    RecoveryDir::lock(&path).unwrap().finish().unwrap();
    check().unwrap();
    let (_, stored) = open(&cluster, 3).await;
    assert!(stored.state.epoch() == 2 && has(&stored.state, "kept"));
}
