//! Tests of raising and lowering the cluster's level while nodes run different releases.

use std::collections::BTreeMap;
use std::time::Duration;

use state::{Bootstrap, Command, Level, Levels, SetLevel};
use types::NodeId;

use super::harness::{Cluster, FAST, LIMIT, bootstrap, create, member, proposal, soon, until};
use crate::replica::Tuning;
use crate::{
    DataDirError, HourlyDigest, MembershipError, ProposeError, Replica, StartError, UpgradeError, UpgradeStatus,
};

/// The levels of the previous release, and of the last one that does not support the floor.
const PREVIOUS: Levels = Levels { newest: Level(Level::NEWEST.0 - 1) };
const OUTDATED: Levels = Levels { newest: Level(Level::FLOOR.0 - 1) };

/// Starts a cluster that the previous release created.
async fn upgraded() -> Cluster {
    let cluster = Cluster::start_empty(FAST, Tuning::default()).await;
    bootstrap_at(&cluster, PREVIOUS.newest).await;
    cluster
}

async fn bootstrap_at(cluster: &Cluster, level: Level) {
    let first = Bootstrap { level, ..bootstrap() };
    cluster.propose_on(1, proposal(0, Command::Bootstrap(first))).await.unwrap().outcome.unwrap();
}

/// Restarts a node with a binary that supports `levels`.
async fn replace_binary(cluster: &mut Cluster, id: u64, levels: Levels) {
    Box::pin(cluster.stop_node(id)).await;
    cluster.levels.insert(id, levels);
    Box::pin(cluster.start_node(id)).await;
    let back = cluster.node(id);
    until("the node has caught up", || back.has_caught_up()).await;
}

fn refused(result: Result<UpgradeStatus, UpgradeError>) -> String {
    result.unwrap_err().to_string()
}

async fn until_all_have(cluster: &Cluster, level: Level) {
    let nodes = cluster.all();
    until("all nodes have the same level", || nodes.iter().all(|node| node.local_state().state.level() == level)).await;
}

/// Runs one automatic upgrade check on the leader, as if a day had passed.
async fn run_upgrade_check(cluster: &Cluster) -> Replica {
    let (leader, _) = cluster.leader_and_followers().await;
    let leader = cluster.node(leader);
    leader.inner.upgrades.raise_after(Duration::ZERO, &mut BTreeMap::new()).await;
    leader
}

#[tokio::test(start_paused = true)]
async fn upgrade_and_downgrade_restore_old_binary() {
    let mut cluster = upgraded().await;
    replace_binary(&mut cluster, 3, PREVIOUS).await;
    cluster.write(3, "through-the-old-one").await;
    run_upgrade_check(&cluster).await;
    let message = refused(cluster.node(1).finalize_upgrade().await);
    let unsupported = format!("does not support cluster version {} (it supports {PREVIOUS})", Level::NEWEST);
    assert!(message.contains(&format!("node 3 runs conclave test, which {unsupported}")), "{message}");
    until_all_have(&cluster, PREVIOUS.newest).await;

    assert!(cluster.node(2).hold_upgrade().await.unwrap().held);
    replace_binary(&mut cluster, 3, Levels::SUPPORTED).await;
    assert_eq!(run_upgrade_check(&cluster).await.local_state().state.level(), PREVIOUS.newest);
    assert_eq!(cluster.node(2).finalize_upgrade().await.unwrap().level, Level::NEWEST);
    // Finalizing releases a hold even when there is no higher level.
    assert!(cluster.node(2).hold_upgrade().await.unwrap().held);
    assert!(!cluster.node(2).finalize_upgrade().await.unwrap().held);

    // The old binary checks the level before doing anything else, and a node running that binary cannot be added.
    Box::pin(cluster.stop_node(3)).await;
    cluster.levels.insert(3, PREVIOUS);
    let old = cluster.try_start(3).await;
    assert!(matches!(old, Err(StartError::DataDir(DataDirError::Level(_)))), "{old:?}");
    assert!(refused(cluster.node(1).revert_upgrade(Level::NEWEST).await).contains("node 3 is not responding"));
    cluster.levels.insert(4, PREVIOUS);
    Box::pin(cluster.start_node(4)).await;
    let (leader, _) = cluster.leader_and_followers().await;
    let added = cluster.node(leader).add_node(NodeId(4), member(4)).await;
    assert!(
        matches!(&added, Err(MembershipError::NotAllowed(why)) if why.contains("runs a release that supports")),
        "{added:?}"
    );
    Box::pin(cluster.stop_node(4)).await;

    cluster.levels.insert(3, Levels::SUPPORTED);
    Box::pin(cluster.start_node(3)).await;
    let back = cluster.node(3);
    until("the node has caught up", || back.has_caught_up()).await;
    drop(back);
    let reverted = cluster.node(1).revert_upgrade(Level::NEWEST).await.unwrap();
    assert_eq!(reverted.level, PREVIOUS.newest);
    let in_files: Vec<_> = reverted.nodes.values().map(|node| node.as_ref().unwrap().report.in_files).collect();
    assert_eq!(in_files, [PREVIOUS.newest; 3]);
    replace_binary(&mut cluster, 3, PREVIOUS).await;
    // After a downgrade, the cluster accepts only proposals based on a newer state.
    cluster.node(3).propose_as_system(create("after-the-downgrade").command, LIMIT).await.unwrap().outcome.unwrap();
    assert!(cluster.sees(1, "through-the-old-one").await);
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn level_rises_automatically_once_all_members_support_it() {
    let cluster = upgraded().await;
    run_upgrade_check(&cluster).await;
    until_all_have(&cluster, Level::NEWEST).await;
}

#[tokio::test(start_paused = true)]
async fn revert_below_the_floor_proposes_nothing() {
    let cluster = Cluster::start_empty(FAST, Tuning::default()).await;
    bootstrap_at(&cluster, Level::FLOOR).await;

    let message = refused(cluster.node(1).revert_upgrade(Level::FLOOR).await);
    assert!(message.contains("cannot be lowered below 7"), "{message}");
    let state = &cluster.node(1).local_state().state;
    assert_eq!((state.level(), state.level_is_held()), (Level::FLOOR, false));
}

#[tokio::test(start_paused = true)]
async fn old_data_reaches_the_floor_without_a_dead_member() {
    let mut cluster = Cluster::start_empty(FAST, Tuning::default()).await;
    Box::pin(cluster.stop_node(3)).await;
    bootstrap_at(&cluster, Level::FIRST).await;
    assert_eq!(cluster.node(2).read_barrier(soon()).await.unwrap().state.level(), Level::FLOOR);
    cluster.write(2, "after-the-raise").await;

    // The member returns with its old binary, and then with a new one.
    cluster.levels.insert(3, OUTDATED);
    Box::pin(cluster.start_node(3)).await;
    let message = tokio::time::timeout(LIMIT, cluster.node(3).failed()).await.unwrap();
    assert!(message.starts_with("this data has cluster version 7: conclave 0.7 or later"), "{message}");
    replace_binary(&mut cluster, 3, Levels::SUPPORTED).await;
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn nothing_is_served_below_the_floor_while_an_outdated_member_runs() {
    let mut cluster = Cluster::start_empty(FAST, Tuning::default()).await;
    replace_binary(&mut cluster, 3, OUTDATED).await;
    bootstrap_at(&cluster, OUTDATED.newest).await;
    let node = cluster.node(2);
    until("the member is named", || node.outdated_member().is_some_and(|member| member.id == NodeId(3))).await;

    node.read_barrier(soon()).await.unwrap_err();
    node.read_stale(LIMIT, soon()).await.unwrap_err();
    assert_eq!(cluster.propose_on(2, create("early")).await.unwrap_err(), ProposeError::Unavailable);
    assert_eq!(node.local_state().state.level(), OUTDATED.newest);

    // A hold does not keep the cluster below the floor, but still applies to the next level.
    assert!(node.hold_upgrade().await.unwrap().held);
    replace_binary(&mut cluster, 3, Levels::SUPPORTED).await;
    let state = &node.read_barrier(soon()).await.unwrap().state;
    assert_eq!((state.level(), state.level_is_held()), (Level::FLOOR, true));
    assert_eq!(node.outdated_member(), None);
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn unsupported_level_stops_node_with_error() {
    let mut cluster = upgraded().await;
    replace_binary(&mut cluster, 3, PREVIOUS).await;
    let old = cluster.node(3);
    // No node would propose this while a member does not support the level.
    let rise = SetLevel { from: PREVIOUS.newest, to: Level::NEWEST, held: false };
    cluster.propose_on(1, proposal(77, Command::SetLevel(rise))).await.unwrap().outcome.unwrap();
    let message = tokio::time::timeout(LIMIT, old.failed()).await.unwrap();
    assert!(message.starts_with(&format!("this data has cluster version {}: conclave ", Level::NEWEST)), "{message}");
    drop(old);
    replace_binary(&mut cluster, 3, Levels::SUPPORTED).await;
    until_all_have(&cluster, Level::NEWEST).await;
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn hourly_digest_mismatch_blocks_upgrade() {
    let cluster = upgraded().await;
    let nodes = cluster.all();
    let today = cluster.write(1, "today").await.index;
    (1..=3).for_each(|id| cluster.set_days_ahead(id, 1));
    cluster.write(1, "tomorrow").await;
    let digest = |node: &Replica| node.status().digest.filter(|digest| digest.index > today);
    until("a digest of tomorrow everywhere", || nodes.iter().all(|node| digest(node).is_some())).await;
    let right = digest(&nodes[0]).unwrap();
    assert!(nodes.iter().all(|node| digest(node) == Some(right)));

    let report = async |digest, differing: &[NodeId]| {
        *cluster.node(3).inner.handles.publisher.digests.last.lock() = Some(digest);
        let node = cluster.node(1);
        // A peer may respond too late for a given comparison.
        let compared = async { while !node.inner.upgrades.compare_digests().await.iter().eq(differing) {} };
        tokio::time::timeout(LIMIT, compared).await.expect("the digests are compared");
    };
    report(HourlyDigest { digest: [0; 32], ..right }, &[NodeId(3)]).await;
    assert_eq!(run_upgrade_check(&cluster).await.local_state().state.level(), PREVIOUS.newest);
    // The mismatch remains reported while the digests are from different hours.
    report(HourlyDigest { index: right.index + 1, ..right }, &[NodeId(3)]).await;
    let message = refused(cluster.node(1).finalize_upgrade().await);
    assert!(message.starts_with("node 3 has a different state"), "{message}");

    report(right, &[]).await;
    assert_eq!(cluster.node(1).finalize_upgrade().await.unwrap().level, Level::NEWEST);
}
