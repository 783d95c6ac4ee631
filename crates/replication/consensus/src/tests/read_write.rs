//! Tests of the cluster's read and write guarantees.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use net::pki::CertificateAuthority;
use state::{Command, DeleteMode, DeleteSecret, Levels, Refusal};
use storage::log::{IoCallback, LogOptions};
use storage::{Barrier, scratch};
use tokio::task::JoinSet;
use tokio::time::Instant;
use types::NodeId;

use super::harness::{
    CLUSTER, Cluster, FAST, LIMIT, RAPID_ELECTIONS, config, create, find, has, member, soon, until, wait,
};
use super::intercepted_log::AlteredLog;
use crate::base::repair::Stores;
use crate::protocol::local_store::checkpoint::Retention;
use crate::replica::Tuning;
use crate::{ProposeError, Replica, Role, Timing};

#[tokio::test(start_paused = true)]
async fn write_on_any_node_is_visible_everywhere() {
    let cluster = Cluster::start().await;
    for writer in 1..=3 {
        let name = format!("through-{writer}");
        cluster.write(writer, &name).await;
        for reader in 1..=3 {
            assert!(cluster.sees(reader, &name).await, "written on {writer}, read on {reader}");
        }
    }
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn follower_read_sees_prior_acked_writes() {
    let cluster = Cluster::start().await;
    let mut behind = 0;
    for round in 0..100 {
        let (leader, followers) = cluster.leader_and_followers().await;
        let name = format!("round-{round}");
        cluster.write(leader, &name).await;
        let reader = followers[round % followers.len()];
        behind += usize::from(!has(&cluster.node(reader).inner.handles.publisher.current().state, &name));
        assert!(cluster.sees(reader, &name).await, "round {round}: node {reader} does not see it");
    }
    // An acknowledgement needs only a quorum, so this follower learns of the commit later. If it had never lagged, the
    // test would also pass without a read barrier.
    assert!(behind > 0);
}

#[tokio::test(start_paused = true)]
async fn acked_writes_survive_restarts() {
    let mut cluster = Cluster::start().await;
    let mut acknowledged = Vec::new();
    for stopped in 1..=3 {
        Box::pin(cluster.stop_node(stopped)).await;
        for node in (1..=3).filter(|id| *id != stopped) {
            let name = format!("without-{stopped}-through-{node}");
            cluster.write(node, &name).await;
            acknowledged.push(name);
        }
        Box::pin(cluster.start_node(stopped)).await;
        assert!(cluster.node(stopped).recovered(LIMIT).await);
        for name in &acknowledged {
            assert!(cluster.sees(stopped, name).await, "{name} on {stopped}");
        }
    }
    cluster.converge().await;

    for id in 1..=3 {
        Box::pin(cluster.stop_node(id)).await;
    }
    for id in 1..=3 {
        Box::pin(cluster.start_node(id)).await;
    }
    for name in &acknowledged {
        assert!(cluster.sees(2, name).await, "{name} after all nodes were stopped");
    }
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn acked_writes_survive_leader_partition() {
    let cluster = Arc::new(Cluster::start_with(FAST, Tuning::default()).await);
    let stop = Arc::new(AtomicBool::new(false));
    let mut writers = JoinSet::new();
    for node in 1..=3 {
        let cluster = cluster.clone();
        let stop = stop.clone();
        writers.spawn(async move {
            let mut acknowledged = Vec::new();
            let mut number = 0;
            while !stop.load(Ordering::Relaxed) {
                let name = format!("writer-{node}-{number}");
                let proposed = cluster.node(node).propose(create(&name), Instant::now() + Duration::from_secs(2)).await;
                if proposed.is_ok_and(|receipt| receipt.outcome.is_ok()) {
                    acknowledged.push(name);
                }
                number += 1;
            }
            acknowledged
        });
    }
    for _ in 0..2 {
        let (leader, followers) = cluster.leader_and_followers().await;
        let other = cluster.node(followers[0]);
        cluster.isolate(leader, true);
        wait(&other, "another leader", |m| m.current_leader.is_some_and(|id| id.0 != leader)).await;
        let applied = other.read_barrier(soon()).await.unwrap().applied_index;
        wait(&other, "progress", |m| m.last_applied.is_some_and(|id| id.index > applied + 10)).await;
        let stale = cluster.node(leader).read_barrier(Instant::now() + Duration::from_millis(300)).await;
        assert!(stale.is_err(), "a leader without followers served a read");
        cluster.isolate(leader, false);
        let term = other.status().term;
        wait(&cluster.node(leader), "the old leader follows", |m| m.current_term >= term).await;
    }
    stop.store(true, Ordering::Relaxed);
    let acknowledged: Vec<_> = writers.join_all().await.into_iter().flatten().collect();
    assert!(!acknowledged.is_empty());
    for id in 1..=3 {
        let state = cluster.node(id).read_barrier(soon()).await.unwrap();
        for name in &acknowledged {
            assert!(has(&state.state, name), "{name} was acknowledged and is not on node {id}");
        }
    }
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn node_behind_purged_log_gets_snapshot() {
    let retention = Retention { retained_entries: 5, ..Retention::default() };
    let mut cluster = Cluster::start_with(Timing::default(), Tuning { retention, ..Tuning::default() }).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let behind = followers[0];
    let other = followers[1];
    cluster.converge().await;
    let last = cluster.node(behind).status().last_log;
    Box::pin(cluster.stop_node(behind)).await;
    for number in 0..40 {
        cluster.write(leader, &format!("secret-{number}")).await;
    }
    for id in [leader, other] {
        let checkpoint = cluster.node(id).checkpoint().await.unwrap();
        let purged = checkpoint - 5;
        assert!(purged > last);
        wait(&cluster.node(id), "the purge", |m| m.purged.is_some_and(|id| id.index >= purged)).await;
    }
    Box::pin(cluster.start_node(behind)).await;
    wait(&cluster.node(behind), "a snapshot", |m| m.snapshot.is_some_and(|id| id.index > last)).await;
    cluster.write(behind, "after").await;
    assert!(cluster.sees(behind, "secret-0").await);
    cluster.converge().await;

    // The installed snapshot is durable.
    Box::pin(cluster.stop_node(behind)).await;
    Box::pin(cluster.start_node(behind)).await;
    assert!(cluster.node(behind).status().checkpoint > last);
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn partitioned_node_keeps_its_term() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let term = cluster.node(followers[0]).status().term;
    cluster.isolate(followers[0], true);
    Box::pin(cluster.stop_node(followers[0])).await;
    cluster.timing = RAPID_ELECTIONS;
    Box::pin(cluster.start_node(followers[0])).await;
    let lonely = cluster.node(followers[0]);
    // The sleep checks that nothing happens: it is long enough for the node to start ten elections.
    tokio::time::sleep((RAPID_ELECTIONS.election_max + RAPID_ELECTIONS.election_max) * 10).await;
    assert_eq!(lonely.status().term, term);
    assert_ne!(lonely.status().role, Role::Leader);

    let undisturbed = cluster.node(leader).status();
    cluster.isolate(followers[0], false);
    until("the node regains its quorum", || lonely.has_quorum()).await;
    cluster.write(leader, "after").await;
    assert!(cluster.sees(followers[0], "after").await);
    let after = cluster.node(leader).status();
    assert_eq!((after.term, after.leader), (undisturbed.term, undisturbed.leader));
}

#[tokio::test(start_paused = true)]
async fn no_read_or_write_succeeds_without_quorum() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    for id in &followers {
        Box::pin(cluster.stop_node(*id)).await;
    }
    let brief = || Instant::now() + Duration::from_millis(300);
    // The leader keeps appending until its lease expires.
    let unavailable = async {
        let mut number = 0;
        loop {
            let name = format!("lost-{number}");
            match cluster.node(leader).propose(create(&name), brief()).await {
                Err(ProposeError::Unknown) => number += 1,
                Err(ProposeError::Unavailable) => return name,
                Ok(receipt) => panic!("acknowledged without a quorum: {receipt:?}"),
            }
        }
    };
    let unavailable =
        tokio::time::timeout(LIMIT, unavailable).await.expect("a leader without followers did not step down");
    assert!(cluster.node(leader).read_barrier(brief()).await.is_err());

    for id in followers {
        Box::pin(cluster.start_node(id)).await;
    }
    cluster.write(leader, "after").await;
    let state = cluster.node(leader).read_barrier(soon()).await.unwrap();
    assert!(!has(&state.state, &unavailable), "{unavailable} was reported as not submitted");
    cluster.converge().await;
}

/// A proposal that was never sent must not be reported as having an unknown outcome. AWS SDKs retry both errors, but
/// only an unknown outcome means that the write may have been applied.
#[tokio::test(start_paused = true)]
async fn unsent_proposal_fails_as_unavailable() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let brief = || Instant::now() + Duration::from_millis(300);
    for id in [followers[1], leader] {
        Box::pin(cluster.stop_node(id)).await;
    }
    // The first attempts may still use the old connection, whose failure is detected only when it is used.
    let rejected = async {
        loop {
            match cluster.node(followers[0]).propose(create("lost"), brief()).await.unwrap_err() {
                ProposeError::Unknown => {}
                ProposeError::Unavailable => return,
            }
        }
    };
    tokio::time::timeout(LIMIT, rejected).await.expect("a proposal that cannot be sent is still unknown");
}

#[tokio::test(start_paused = true)]
async fn retried_proposal_is_applied_once() {
    let cluster = Cluster::start().await;
    cluster.write(1, "a").await;
    let state = cluster.node(1).read_barrier(soon()).await.unwrap();
    let target = find(&state.state, "a").unwrap().arn.clone();
    let delete = Command::DeleteSecret(DeleteSecret { target, mode: DeleteMode::Force, expected_current: None });
    let delete = crate::Proposal { command: delete, ..create("unused") };
    let first = cluster.propose_on(1, delete.clone()).await.unwrap();
    assert!(first.outcome.is_ok());
    cluster.write(2, "a").await;
    for node in 1..=3 {
        let again = cluster.propose_on(node, delete.clone()).await.unwrap();
        assert_eq!(again.outcome, first.outcome);
    }
    assert!(cluster.sees(3, "a").await, "the new secret was deleted by the old proposal");

    // Once the proposal's result has been garbage collected, a retry is rejected.
    for number in 0..20 {
        cluster.write(1, &format!("more-{number}")).await;
    }
    let (leader, _) = cluster.leader_and_followers().await;
    let leader = cluster.node(leader);
    leader.inner.cleanup.collect_garbage(leader.local_state().applied_index).await;
    assert!(leader.local_state().state.proposals().len() < 20);
    let late = cluster.propose_on(1, delete).await.unwrap();
    assert_eq!(late.outcome, Err(Refusal::Forgotten));
    assert!(cluster.sees(3, "a").await, "a proposal was applied after its result was forgotten");
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn add_node_is_idempotent_and_keeps_address() {
    let cluster = Cluster::start().await;
    let (_, followers) = cluster.leader_and_followers().await;
    let replica = cluster.node(followers[0]);
    let voters = replica.add_node(NodeId(2), member(2)).await.unwrap();
    assert_eq!(voters.into_iter().map(|id| id.0).collect::<Vec<_>>(), [1, 2, 3]);
    let moved = replica.add_node(NodeId(2), member(3)).await;
    assert_eq!(moved, Err(crate::MembershipError::IdTaken(NodeId(2))));
    assert_eq!(replica.members().len(), 3);
    replica.initialize(member(followers[0])).await.unwrap();
    assert_eq!(replica.members().len(), 3);
}

#[tokio::test(start_paused = true)]
async fn peers_report_status_and_digest() {
    let cluster = Cluster::start().await;
    cluster.write(2, "a").await;
    cluster.converge().await;
    let (leader, _) = cluster.leader_and_followers().await;
    for (target, requester) in [(1, 2), (2, 3), (3, 1)] {
        let peer = cluster.node(requester).peer_status(NodeId(target)).await.unwrap();
        assert_eq!(peer.status.role == Role::Leader, target == leader);
        assert_eq!(peer.version, "test");
        let checkpoint = cluster.node(requester).peer_checkpoint(NodeId(target)).await.unwrap();
        assert!(checkpoint >= peer.status.applied);
        let digest = cluster.node(requester).peer_digest(NodeId(target)).await.unwrap();
        assert_eq!(digest, cluster.node(target).digest().await);
    }
}

#[tokio::test]
async fn failed_sync_stops_node_with_unknown_outcome() {
    let dir = scratch::directory();
    let authority = CertificateAuthority::create("node CA", SystemTime::now()).unwrap();
    let barrier = Arc::new(Barrier::ephemeral(CLUSTER));
    let options = LogOptions { segment_bytes: 1 << 20, ..LogOptions::default() };
    let mut stores = Stores::open(dir.path(), CLUSTER, NodeId(1), barrier.clone(), Levels::SUPPORTED, options).unwrap();
    let broken = Arc::new(AtomicBool::new(false));
    let is_broken = broken.clone();
    let fails = move |done: IoCallback| -> IoCallback {
        let broken = is_broken.clone();
        let failed = || std::io::Error::other("the disk is gone");
        Box::new(move |result| done(if broken.load(Ordering::Relaxed) { Err(failed()) } else { result }))
    };
    stores.log = Arc::new(AlteredLog::new(stores.log, fails));
    let config = config(1, dir.path().to_owned(), barrier, &authority);
    let replica = Box::pin(Replica::start_on(stores, config, Retention::default())).await.unwrap();
    replica.initialize(member(1)).await.unwrap();
    assert!(replica.recovered(LIMIT).await);

    broken.store(true, Ordering::Relaxed);
    let proposed = replica.propose(create("a"), Instant::now() + Duration::from_millis(500)).await;
    assert_eq!(proposed.unwrap_err(), ProposeError::Unknown);
    let failure = tokio::time::timeout(LIMIT, replica.failed()).await.unwrap();
    assert!(failure.contains("the disk is gone"), "{failure}");
}
