//! Tests of what stale reads do and do not wait for.

use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::Instant;

use super::harness::{Cluster, LIMIT, create, find, has, put_policy, soon, wait};
use crate::NoQuorum;
use crate::replica::Tuning;
use crate::{Replica, Timing};

/// A short deadline: long enough for a read that does not block, but quick to expire for a read that is expected to
/// time out.
fn brief() -> Instant {
    Instant::now() + Duration::from_millis(300)
}

/// Returns whether a stale read with no effective staleness limit sees a secret.
async fn sees_at_once(node: &Replica, name: &str) -> bool {
    has(&node.read_stale(LIMIT, soon()).await.unwrap().published.state, name)
}

#[tokio::test(start_paused = true)]
async fn lagging_node_serves_only_stale_reads() {
    let cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let node = cluster.node(followers[0]);
    cluster.write(leader, "before").await;
    assert!(cluster.sees(followers[0], "before").await);

    cluster.hold_state(followers[0], true);
    cluster.write(leader, "after").await;
    let stale = node.read_stale(LIMIT, soon()).await.unwrap();
    assert!(has(&stale.published.state, "before") && !has(&stale.published.state, "after"));
    assert!(stale.age > Duration::ZERO && stale.age < LIMIT, "{:?}", stale.age);
    assert_eq!(node.read_stale(Duration::ZERO, brief()).await.unwrap_err(), NoQuorum);
    assert_eq!(node.read_barrier(brief()).await.unwrap_err(), NoQuorum);
    assert!(!sees_at_once(&node, "after").await);

    cluster.hold_state(followers[0], false);
    let fresh = node.read_stale(Duration::ZERO, soon()).await.unwrap();
    assert!(has(&fresh.published.state, "after"));
    assert_eq!(fresh.age, Duration::ZERO);
    // The leader's own data is never stale.
    cluster.write(followers[1], "last").await;
    assert!(sees_at_once(&cluster.node(leader), "last").await);
}

#[tokio::test(start_paused = true)]
async fn data_from_before_a_suspension_is_not_recent() {
    let cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let node = cluster.node(followers[0]);
    node.read_barrier(soon()).await.unwrap();
    cluster.hold_state(followers[0], true);
    cluster.write(leader, "after").await;
    assert!(!sees_at_once(&node, "after").await);

    cluster.set_days_ahead(followers[0], 1);
    assert_eq!(node.read_stale(LIMIT, brief()).await.unwrap_err(), NoQuorum);
    cluster.hold_state(followers[0], false);
    assert!(sees_at_once(&node, "after").await);
}

#[tokio::test(start_paused = true)]
async fn stale_read_waits_for_identity_and_key_changes() {
    let cluster = Cluster::start_empty(Timing::default(), Tuning::default()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let node = cluster.node(followers[0]);
    assert!(node.read_barrier(soon()).await.unwrap().state.cluster().is_none());

    cluster.hold_state(followers[0], true);
    cluster.bootstrap().await;
    cluster.write(leader, "after").await;
    // The staleness bound alone would allow this read.
    assert_eq!(node.read_stale(LIMIT, brief()).await.unwrap_err(), NoQuorum);
    assert!(cluster.node(leader).read_stale(LIMIT, soon()).await.is_ok());

    cluster.hold_state(followers[0], false);
    let stale = node.read_stale(LIMIT, soon()).await.unwrap();
    assert!(stale.published.state.cluster().is_some());
    node.read_barrier(soon()).await.unwrap();
    cluster.hold_state(followers[0], true);
    cluster.write(leader, "last").await;
    assert!(!sees_at_once(&node, "last").await);
    cluster.hold_state(followers[0], false);
}

/// Followers can confirm their leader without disk I/O.
#[tokio::test(start_paused = true)]
async fn reads_do_not_wait_for_unrelated_writes() {
    let cluster = Cluster::start().await;
    let (leader, _) = cluster.leader_and_followers().await;
    cluster.write(leader, "before").await;
    for id in 1..=3 {
        assert!(cluster.sees(id, "before").await);
    }
    let node = cluster.node(leader);
    let last = node.inner.handles.raft.metrics().borrow_watched().last_log_index;
    let mut disks = Vec::new();
    for id in 1..=3 {
        disks.push(cluster.hold_disk(id).await);
    }
    let writing = tokio::spawn(async move { node.propose(create("after"), soon()).await });
    for node in cluster.all() {
        wait(&node, "an entry that is not synced", |metrics| metrics.last_log_index > last).await;
    }
    for id in 1..=3 {
        assert!(cluster.sees(id, "before").await && !cluster.sees(id, "after").await, "{id}");
    }
    drop(disks);
    writing.await.unwrap().unwrap().outcome.unwrap();
    assert!(cluster.sees(leader, "after").await);
}

/// Policies control access, so they must never be stale.
#[tokio::test(start_paused = true)]
async fn stale_read_waits_for_policy_changes() {
    let cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let node = cluster.node(followers[0]);
    cluster.write(leader, "guarded").await;
    assert!(cluster.sees(followers[0], "guarded").await);

    for (secret, policy) in [("one", "{}"), ("two", "{ }")] {
        cluster.hold_state(followers[0], true);
        let written = cluster.write(leader, secret).await.index;
        assert!(sees_at_once(&node, "guarded").await, "stale reads do not wait for writes that only change secrets");
        let put = cluster.propose_on(leader, put_policy("guarded", policy, written)).await.unwrap();
        put.outcome.unwrap();
        assert_eq!(node.read_stale(LIMIT, brief()).await.unwrap_err(), NoQuorum);

        cluster.hold_state(followers[0], false);
        let stale = node.read_stale(LIMIT, soon()).await.unwrap();
        let state = &stale.published.state;
        assert_eq!(state.resource_policy(find(state, "guarded").unwrap()).map(AsRef::as_ref), Some(policy));
    }
}

#[tokio::test(start_paused = true)]
async fn restart_sets_access_index_to_checkpoint() {
    let mut cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    // The access index advances per batch, so the follower must not apply the bootstrap and the write together.
    cluster.node(followers[0]).read_barrier(soon()).await.unwrap();
    let written = cluster.write(leader, "before").await.index;
    assert!(cluster.sees(followers[0], "before").await);
    let running = cluster.node(followers[0]).local_state();
    assert!(running.access_index < written && running.access_index > 0, "{}", running.access_index);

    let checkpoint = cluster.node(followers[0]).checkpoint().await.unwrap();
    Box::pin(cluster.stop_node(followers[0])).await;
    Box::pin(cluster.start_node(followers[0])).await;
    cluster.write(leader, "after").await;
    assert!(cluster.sees(followers[0], "after").await);
    let restarted = cluster.node(followers[0]).local_state();
    assert_eq!(restarted.access_index, checkpoint);
    assert!(restarted.applied_index > checkpoint);
}

/// An isolated leader would still authorize a caller whose access has since been revoked.
#[tokio::test(start_paused = true)]
async fn isolated_leader_serves_no_stale_reads() {
    let cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let node = cluster.node(leader);
    cluster.write(leader, "before").await;
    assert!(sees_at_once(&node, "before").await);
    cluster.isolate(leader, true);
    assert_eq!(node.read_stale(LIMIT, brief()).await.unwrap_err(), NoQuorum);
    cluster.write(followers[0], "after").await;
    assert_eq!(node.read_stale(LIMIT, brief()).await.unwrap_err(), NoQuorum);
    cluster.isolate(leader, false);
    assert!(sees_at_once(&node, "before").await);
}
