//! Tests of bootstrapping a cluster from another cluster's state, and of fencing the original nodes.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use state::{Command, Level, Lineage, RestoreParams, Resume, State};
use storage::{Head, log, scratch};
use types::{NodeId, Timestamp};

use super::clock::{TestClock, now};
use super::harness::{Cluster, FAST, LIMIT, config, create, has, member, soon, until, wait};
use crate::base::raft::membership_codec;
use crate::{
    Clock, DataDirError, EvictionReason, PriorMembership, Replica, ReplicaConfig, StartError, Tuning, create_first_node,
};

const FIRST: u64 = 101;
pub(super) const HOUR_MS: i64 = 3_600_000;

/// Returns the cluster's membership as a backup would record it.
pub(super) fn prior_membership(replica: &Replica) -> PriorMembership {
    let server = replica.inner.handles.view.server.borrow_watched();
    let last = log::LogId { term: server.vote.leader_id.term, leader: NodeId(1), index: 9 };
    let membership = membership_codec::encode(server.membership_config.membership());
    PriorMembership::from_head(&Head { last, membership_log_id: None, membership }).unwrap()
}

pub(super) async fn resume(replica: &Replica) {
    let command = Command::Resume(Resume { epoch: 2 });
    replica.propose_as_system(command, LIMIT).await.unwrap().outcome.unwrap();
}

fn params(at: Timestamp, prior: &PriorMembership) -> RestoreParams {
    RestoreParams {
        lineage: Lineage([1; 16]),
        at,
        from_index: 0,
        last_epoch: 0,
        last_index: 0,
        level: Level::FIRST,
        former: prior.former(),
        keyring: None,
    }
}

fn restore_first_node(cluster: &Cluster, state: State, prior: &PriorMembership, dir: &Path) {
    let state = state.start_epoch(params(now(), prior)).unwrap();
    let node = create_first_node(dir, &cluster.barrier, &state, member(FIRST), prior).unwrap();
    assert_eq!(node, NodeId(FIRST));
}

#[tokio::test(start_paused = true)]
async fn restored_cluster_fences_previous_epoch() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    cluster.write(1, "kept").await;
    let state = cluster.node(1).read_barrier(soon()).await.unwrap().state.clone();
    let prior = prior_membership(&cluster.node(1));
    let dir = scratch::directory();
    restore_first_node(&cluster, state, &prior, dir.path());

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
    let state = cluster.node(1).read_barrier(soon()).await.unwrap().state.clone();
    let prior = prior_membership(&cluster.node(1));
    let dir = scratch::directory();
    restore_first_node(&cluster, state, &prior, dir.path());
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
    let state = cluster.node(1).read_barrier(soon()).await.unwrap().state.clone();
    let dir = scratch::directory();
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

/// How a later epoch began, and what has happened in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Later {
    UnusedRestore,
    ChangedRestore,
    ResumedRestore,
    Recovery,
    ResumedRecovery,
}

/// What the original cluster did after the later epoch began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Original {
    /// It was suspended at that moment, or its clocks were an hour behind and have been corrected.
    Woke,
    /// It served only reads, and its clocks were stepped by this many milliseconds.
    Stepped(i64),
    Wrote,
}

#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Fenced,
    Waits,
    Serves,
}

/// Starts a later epoch out of the original cluster's reach, and returns what its notifications do to that cluster.
async fn meet(later: Later, original: Original) -> Verdict {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    // The original cluster's uptime exceeds the later epoch's age.
    tokio::time::sleep(Duration::from_secs(10)).await;
    let clock = Arc::new(TestClock::default());
    let dir = scratch::directory();
    clock.set_ahead_ms(if original == Original::Woke { HOUR_MS } else { 0 });
    let state = cluster.node(1).read_barrier(soon()).await.unwrap().state.clone();
    let prior = prior_membership(&cluster.node(1));
    let state = match later {
        Later::Recovery | Later::ResumedRecovery => state.start_recovered_epoch(params(clock.now(), &prior)),
        _ => state.start_epoch(params(clock.now(), &prior)),
    };
    create_first_node(dir.path(), &cluster.barrier, &state.unwrap(), member(FIRST), &prior).unwrap();
    // The new node uses the links of node 4.
    cluster.isolate(4, true);
    let dial = (1..=3).map(|id| (NodeId(id), cluster.address_of(id))).collect();
    let own = config(FIRST, dir.path().to_owned(), cluster.barrier.clone(), &cluster.authority);
    let first = cluster.start_alone(ReplicaConfig { dial, clock, timing: FAST, ..own }).await;
    let decided_at = first.read_barrier(soon()).await.unwrap().applied_index;
    match later {
        Later::ResumedRestore | Later::ResumedRecovery => resume(&first).await,
        Later::ChangedRestore => {
            first.propose(crate::Proposal { decided_at, ..create("new") }, soon()).await.unwrap().outcome.unwrap();
        }
        Later::UnusedRestore | Later::Recovery => {}
    }
    // Whatever follows is dated after the start of the later epoch.
    tokio::time::sleep(FAST.heartbeat).await;
    if original == Original::Wrote {
        cluster.write(1, "newer").await;
        cluster.converge().await;
    }
    // Without newer writes, this node depends on the uptime that its peers report.
    Box::pin(cluster.stop_node(3)).await;
    Box::pin(cluster.start_node(3)).await;
    cluster.converge().await;
    match original {
        Original::Woke => (1..=3).for_each(|id| cluster.clocks[&id].set_ahead_ms(HOUR_MS)),
        Original::Stepped(by_ms) => (1..=3).for_each(|id| cluster.clocks[&id].set_ahead_ms(by_ms)),
        Original::Wrote => {}
    }

    cluster.isolate(4, false);
    for _ in 0..2 {
        first.inner.fencing.fence_former_members().await;
    }
    let verdict = |node: Replica| match (node.eviction_reason(), node.history_conflict()) {
        (Some(_), _) => Verdict::Fenced,
        (None, conflict) if conflict.as_ref().unwrap().must_wait => Verdict::Waits,
        (None, _) => Verdict::Serves,
    };
    let mut verdicts: Vec<_> = cluster.all().into_iter().map(verdict).collect();
    verdicts.dedup();
    assert_eq!(verdicts.len(), 1, "{verdicts:?}");
    assert_eq!(first.read_barrier(soon()).await.is_err(), verdicts[0] == Verdict::Serves);
    first.stop().await;
    verdicts.remove(0)
}

#[tokio::test(start_paused = true)]
async fn resumed_recovery_fences_nodes_with_newer_writes() {
    assert_eq!(Box::pin(meet(Later::ResumedRecovery, Original::Wrote)).await, Verdict::Fenced);
}

#[tokio::test(start_paused = true)]
async fn resumed_restore_makes_nodes_with_newer_writes_wait() {
    assert_eq!(Box::pin(meet(Later::ResumedRestore, Original::Wrote)).await, Verdict::Waits);
}

#[tokio::test(start_paused = true)]
async fn uptime_before_a_suspension_does_not_outrank_a_recovery() {
    assert_eq!(Box::pin(meet(Later::Recovery, Original::Woke)).await, Verdict::Fenced);
}

#[tokio::test(start_paused = true)]
async fn uptime_before_a_suspension_does_not_outrank_a_restore_in_use() {
    assert_eq!(Box::pin(meet(Later::ChangedRestore, Original::Woke)).await, Verdict::Fenced);
}

#[tokio::test(start_paused = true)]
async fn corrected_clock_does_not_lose_against_an_unused_restore() {
    assert_eq!(Box::pin(meet(Later::UnusedRestore, Original::Woke)).await, Verdict::Serves);
}

#[tokio::test(start_paused = true)]
async fn step_ahead_does_not_lose_against_an_earlier_restore() {
    assert_eq!(Box::pin(meet(Later::ChangedRestore, Original::Stepped(HOUR_MS))).await, Verdict::Serves);
}

#[tokio::test(start_paused = true)]
async fn step_back_does_not_lose_against_an_earlier_restore() {
    assert_eq!(Box::pin(meet(Later::ChangedRestore, Original::Stepped(-HOUR_MS))).await, Verdict::Serves);
}
