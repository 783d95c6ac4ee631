//! Tests of quorum loss and of leadership transfers with an unknown outcome.

use std::time::Duration;

use tokio::time::Instant;
use types::NodeId;

use super::harness::{Cluster, FAST, create, soon, until, wait};
use crate::replica::Tuning;
use crate::{NoQuorum, ProposeError, Replica, Role, TransferError};

#[tokio::test(start_paused = true)]
async fn isolated_leader_steps_down_and_rejoins_quietly() {
    let cluster = Cluster::start_with_short_timeouts().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let old = cluster.node(leader);
    let other = cluster.node(followers[0]);
    until("all have a quorum", || cluster.all().iter().all(|node| node.has_quorum() && node.status().quorum)).await;

    cluster.isolate(leader, true);
    until("the leader steps down", || !old.has_quorum() && old.status().role != Role::Leader).await;
    let status = old.status();
    assert_eq!((status.leader, status.quorum), (None, false));
    // Reads and writes both fail fast instead of waiting for their deadlines.
    assert_eq!(old.read_barrier(Instant::now() + Duration::from_secs(3_600)).await.err(), Some(NoQuorum));
    let proposed = old.propose(create("lost"), Instant::now() + Duration::from_secs(1)).await;
    assert_eq!(proposed.unwrap_err(), ProposeError::Unavailable);

    wait(&other, "another leader", |m| m.current_leader.is_some_and(|id| id.0 != leader)).await;
    cluster.write(followers[0], "meanwhile").await;
    until("the others have a quorum", || other.status().quorum).await;
    let before = other.status();

    cluster.isolate(leader, false);
    until("the node regains its quorum", || old.has_quorum()).await;
    assert!(cluster.sees(leader, "meanwhile").await);
    let after = old.status();
    assert_eq!((after.role, after.term, after.leader), (Role::Follower, before.term, before.leader));
    cluster.write(leader, "after").await;
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn leader_is_elected_when_quorum_returns() {
    let cluster = Cluster::start_with_short_timeouts().await;
    cluster.write(1, "before").await;
    for id in 1..=3 {
        cluster.isolate(id, true);
    }
    let nobody_leads = |node: &Replica| node.status().role != Role::Leader && node.status().leader.is_none();
    until("all know it", || cluster.all().iter().all(|node| !node.has_quorum() && nobody_leads(node))).await;
    for id in 1..=3 {
        cluster.isolate(id, false);
    }
    until("all know it", || cluster.all().iter().all(|node| node.has_quorum())).await;
    for id in 1..=3 {
        cluster.write(id, &format!("after-{id}")).await;
    }
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn lost_transfer_response_means_unknown_outcome() {
    let cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let target = followers[0];
    let next = followers[1];
    // The transfer target is missing an entry, so the leader waits for it.
    let disk = cluster.hold_disk(next).await;
    cluster.write(leader, "not-on-all").await;
    let replica = cluster.node(target);
    let transfer = tokio::spawn(async move { replica.transfer_leader(Some(NodeId(next))).await });
    let old = cluster.node(leader);
    until("the leader has been asked", || old.inner.transfers.handing_over.try_lock().is_err()).await;
    cluster.isolate(target, true);
    drop(disk);
    let response = transfer.await.unwrap();
    assert!(matches!(response, Err(TransferError::Unknown(_))), "{response:?}");

    cluster.isolate(target, false);
    assert!(cluster.node(target).read_barrier(soon()).await.is_ok());
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn leader_that_cannot_be_called_hands_over() {
    let cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    for follower in followers.iter() {
        cluster.cut(*follower, leader, true);
    }
    wait(&cluster.node(followers[0]), "another leader", |m| m.current_leader.is_some_and(|id| id.0 != leader)).await;
    cluster.write(followers[0], "meanwhile").await;
    assert!(cluster.sees(followers[1], "meanwhile").await);
    for follower in followers.iter() {
        cluster.cut(*follower, leader, false);
    }
    cluster.converge().await;
}

#[tokio::test]
async fn links_report_reachability_and_clock_skew() {
    const DAY_MS: i64 = 86_400_000;
    let cluster = Cluster::start().await;
    cluster.set_days_ahead(2, 3);
    let days_ahead = |of, peer| {
        let link = (*cluster.node(of).links().get(&NodeId(peer))?)?;
        Some((link.clock_ahead_ms + DAY_MS / 2).div_euclid(DAY_MS))
    };
    until("the clocks are read", || [days_ahead(1, 2), days_ahead(1, 3), days_ahead(2, 1)] == [3, 0, -3].map(Some))
        .await;
    cluster.isolate(3, true);
    until("node 3 is reported as missing", || cluster.node(1).links().get(&NodeId(3)) == Some(&None)).await;
}

#[tokio::test(start_paused = true)]
async fn leader_that_nobody_can_call_yields_even_if_it_reaches_only_one_follower() {
    let cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    cluster.isolate(leader, true);
    cluster.cut(leader, followers[0], false);
    cluster.write(followers[0], "served").await;
}
