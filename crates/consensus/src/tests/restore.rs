//! Tests of bootstrapping a cluster from another cluster's state, and of fencing the original nodes.

use std::path::Path;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use state::{Level, Lineage, RestoreParams, State};
use storage::{Head, log, scratch};
use types::NodeId;

use super::clock::now;
use super::harness::{Cluster, FAST, config, create, has, member, soon, until, wait};
use crate::base::raft::membership_codec;
use crate::{
    DataDirError, EvictionReason, PriorMembership, Replica, ReplicaConfig, StartError, Tuning, create_first_node,
};

const FIRST: u64 = 101;

/// Returns the cluster's membership as a backup would record it.
pub(super) fn prior_membership(replica: &Replica) -> PriorMembership {
    let server = replica.inner.handles.view.server.borrow_watched();
    let last = log::LogId { term: server.vote.leader_id.term, leader: NodeId(1), index: 9 };
    let membership = membership_codec::encode(server.membership_config.membership());
    PriorMembership::from_head(&Head { last, membership_log_id: None, membership }).unwrap()
}

fn restore_first_node(cluster: &Cluster, state: State, remains: &PriorMembership, dir: &Path) {
    let found = RestoreParams {
        lineage: Lineage([1; 16]),
        at: now(),
        from_index: 0,
        last_epoch: 0,
        last_index: 0,
        level: Level::FIRST,
        former: remains.former(),
        keyring: None,
    };
    let state = state.start_epoch(found).unwrap();
    let node = create_first_node(dir, &cluster.barrier, &state, member(FIRST), remains).unwrap();
    assert_eq!(node, NodeId(FIRST));
}

#[tokio::test(start_paused = true)]
async fn restored_cluster_fences_previous_epoch() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    cluster.write(1, "kept").await;
    let (state, remains) =
        (cluster.node(1).read_barrier(soon()).await.unwrap().state.clone(), prior_membership(&cluster.node(1)));
    let dir = scratch::directory();
    restore_first_node(&cluster, state, &remains, dir.path());

    let dial = (1..=3).map(|id| (NodeId(id), cluster.address_of(id))).collect();
    let own = config(FIRST, dir.path().to_owned(), cluster.barrier.clone(), &cluster.authority);
    let config = ReplicaConfig { dial, timing: FAST, ..own };
    let first = cluster.start_alone(config).await;
    wait(&first, "a leader", |m| m.current_leader == Some(NodeId(FIRST))).await;

    // The old nodes have been running for longer than the new epoch has existed, which indicates operator error.
    first.inner.fencing.fence_former_members().await;
    assert!(first.split_brain_peer().is_some_and(|at| at.ends_with(".invalid:2")), "{:?}", first.split_brain_peer());
    cluster.node(1).read_barrier(soon()).await.unwrap();

    // After a restart, the old nodes have no command newer than the restore, so their epoch ended before the restore.
    for id in 1..=3 {
        Box::pin(cluster.stop_node(id)).await;
    }
    for id in 1..=3 {
        Box::pin(cluster.start_node(id)).await;
        while cluster.node(id).eviction_reason().is_none() {
            first.inner.fencing.fence_former_members().await;
        }
        assert!(
            matches!(cluster.node(id).eviction_reason(), Some(EvictionReason::Superseded(next_epoch)) if next_epoch.epoch == 2)
        );
        let reason = tokio::time::timeout_at(soon(), cluster.node(id).tombstoned()).await.unwrap();
        assert!(matches!(reason, DataDirError::Superseded { .. }), "{reason}");
        Box::pin(cluster.stop_node(id)).await;
        let again = cluster.try_start(id).await;
        assert!(matches!(again, Err(StartError::DataDir(DataDirError::Superseded { .. }))), "{again:?}");
    }
    first.inner.fencing.fence_former_members().await;
    assert_eq!((first.split_brain_peer(), first.members().len()), (None, 1));
    until("a quorum", || first.has_quorum()).await;
    let decided_at = first.local_state().applied_index;
    let written = first.propose(crate::Proposal { decided_at, ..create("after") }, soon()).await.unwrap();
    assert!(written.outcome.is_ok(), "{:?}", written.outcome);
    let restored = first.read_barrier(soon()).await.unwrap();
    assert!(has(&restored.state, "kept") && has(&restored.state, "after"));
    assert!(restored.applied_index > 1 << 40);
    first.stop().await;

    for id in 1..=3 {
        until("the log lock", || crate::unfence(&cluster.data_dir(id)).is_ok()).await;
        Box::pin(cluster.start_node(id)).await;
    }
    assert!(cluster.sees(1, "kept").await);
}

#[tokio::test(start_paused = true)]
async fn live_cluster_survives_restored_copy_and_restarts() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    cluster.write(1, "kept").await;
    let (state, remains) =
        (cluster.node(1).read_barrier(soon()).await.unwrap().state.clone(), prior_membership(&cluster.node(1)));
    let dir = scratch::directory();
    restore_first_node(&cluster, state, &remains, dir.path());
    // The write must be dated after the restore.
    tokio::time::advance(FAST.heartbeat).await;
    cluster.write(1, "goes-on").await;
    for id in 1..=3 {
        cluster.node(id).read_barrier(soon()).await.unwrap();
        cluster.node(id).checkpoint().await.unwrap();
        Box::pin(cluster.stop_node(id)).await;
        Box::pin(cluster.start_node(id)).await;
    }

    let dial = (1..=3).map(|id| (NodeId(id), cluster.address_of(id))).collect();
    let own = config(FIRST, dir.path().to_owned(), cluster.barrier.clone(), &cluster.authority);
    let config = ReplicaConfig { dial, timing: FAST, ..own };
    let copy = cluster.start_alone(config).await;
    wait(&copy, "a leader", |m| m.current_leader == Some(NodeId(FIRST))).await;
    cluster.node(1).read_barrier(soon()).await.unwrap();
    copy.inner.fencing.fence_former_members().await;
    assert!(copy.split_brain_peer().is_some());
    cluster.write(1, "still").await;
    assert!((1..=3).all(|id| cluster.node(id).eviction_reason().is_none()));
    assert!(copy.read_barrier(soon()).await.is_err() && copy.propose(create("lost"), soon()).await.is_err());

    // After a power cut, the first node to start has no quorum with which to prove that its history is live.
    for id in 1..=3 {
        Box::pin(cluster.stop_node(id)).await;
    }
    for id in 1..=3 {
        Box::pin(cluster.start_node(id)).await;
        tokio::time::sleep(Duration::from_secs(12)).await;
        assert!(cluster.node(id).history_conflict().is_some() && cluster.node(id).eviction_reason().is_none());
    }
    assert!(cluster.sees(1, "still").await);
    copy.stop().await;
}

#[tokio::test(start_paused = true)]
async fn restarts_alone_do_not_outrank_a_restored_cluster_in_use() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let (state, dir) = (cluster.node(1).read_barrier(soon()).await.unwrap().state.clone(), scratch::directory());
    restore_first_node(&cluster, state, &prior_membership(&cluster.node(1)), dir.path());
    for _ in 0..2 {
        for id in 1..=3 {
            Box::pin(cluster.stop_node(id)).await;
            Box::pin(cluster.start_node(id)).await;
        }
        tokio::time::sleep(Duration::from_secs(5)).await;
    }
    for id in 1..=3 {
        Box::pin(cluster.stop_node(id)).await;
    }
    let dial = (1..=3).map(|id| (NodeId(id), cluster.address_of(id))).collect();
    let own = config(FIRST, dir.path().to_owned(), cluster.barrier.clone(), &cluster.authority);
    let restored = cluster.start_alone(ReplicaConfig { dial, timing: FAST, ..own }).await;
    let decided_at = restored.read_barrier(soon()).await.unwrap().applied_index;
    restored.propose(crate::Proposal { decided_at, ..create("new") }, soon()).await.unwrap().outcome.unwrap();

    for id in 1..=3 {
        Box::pin(cluster.start_node(id)).await;
    }
    tokio::time::sleep(Duration::from_secs(12)).await;
    assert!(cluster.all().iter().all(|node| node.history_conflict().is_some_and(|conflict| conflict.must_wait)));
    restored.read_barrier(soon()).await.unwrap();
    restored.stop().await;
}
