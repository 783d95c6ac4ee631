//! Tests of raising and lowering the cluster's level while nodes run different releases.

use std::collections::BTreeMap;
use std::time::Duration;

use state::{Bootstrap, Command, Level, Levels, SetLevel};
use types::NodeId;

use super::harness::{Cluster, FAST, LIMIT, bootstrap, create, member, proposal, until};
use crate::replica::Tuning;
use crate::{DataDirError, HourlyDigest, MembershipError, Replica, StartError, UpgradeError, UpgradeStatus};

const SECOND: Level = Level(2);

/// Starts a cluster that was created by a release without levels and then upgraded.
async fn upgraded() -> Cluster {
    let cluster = Cluster::start_empty(FAST, Tuning::default()).await;
    let first = Bootstrap { level: Level::FIRST, ..bootstrap() };
    cluster.propose_on(1, proposal(0, Command::Bootstrap(first))).await.unwrap().outcome.unwrap();
    cluster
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
    replace_binary(&mut cluster, 3, Levels::LEGACY).await;
    cluster.write(3, "through-the-old-one").await;
    run_upgrade_check(&cluster).await;
    let message = refused(cluster.node(1).finalize_upgrade().await);
    let unsupported = format!("does not support cluster version {} (it supports version 1)", Level::NEWEST);
    assert!(message.contains(&format!("node 3 runs conclave test, which {unsupported}")), "{message}");
    assert!(refused(cluster.node(1).hold_upgrade().await).contains("cluster version 1 does not support holds"));
    until_all_have(&cluster, Level::FIRST).await;

    replace_binary(&mut cluster, 3, Levels::SUPPORTED).await;
    run_upgrade_check(&cluster).await;
    until_all_have(&cluster, SECOND).await;
    let held = cluster.node(2).hold_upgrade().await.unwrap();
    assert!(held.held && held.level == SECOND);
    assert_eq!(cluster.node(2).finalize_upgrade().await.unwrap().level, Level::NEWEST);
    // Finalizing releases a hold even when there is no higher level.
    assert!(cluster.node(2).hold_upgrade().await.unwrap().held);
    assert!(!cluster.node(2).finalize_upgrade().await.unwrap().held);
    for lower in (SECOND.0..Level::NEWEST.0).rev().map(Level) {
        assert_eq!(cluster.node(2).revert_upgrade(lower.next()).await.unwrap().level, lower);
    }

    // The old binary checks the level before doing anything else, and a node running that binary cannot be added.
    Box::pin(cluster.stop_node(3)).await;
    cluster.levels.insert(3, Levels::LEGACY);
    let old = cluster.try_start(3).await;
    assert!(matches!(old, Err(StartError::DataDir(DataDirError::Level(_)))), "{old:?}");
    assert!(refused(cluster.node(1).revert_upgrade(SECOND).await).contains("node 3 is not responding"));
    cluster.levels.insert(4, Levels::LEGACY);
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
    let reverted = cluster.node(1).revert_upgrade(SECOND).await.unwrap();
    assert_eq!(reverted.level, Level::FIRST);
    let in_files: Vec<_> = reverted.nodes.values().map(|node| node.as_ref().unwrap().report.in_files).collect();
    assert_eq!(in_files, [Level::FIRST; 3]);
    replace_binary(&mut cluster, 3, Levels::LEGACY).await;
    // After a downgrade, the cluster accepts only proposals based on a newer state.
    cluster.node(3).propose_as_system(create("after-the-way-back").command, LIMIT).await.unwrap().outcome.unwrap();
    assert!(cluster.sees(1, "through-the-old-one").await);
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn unsupported_level_stops_node_with_error() {
    let mut cluster = upgraded().await;
    replace_binary(&mut cluster, 3, Levels::LEGACY).await;
    let old = cluster.node(3);
    // No node would propose this while a member does not support the level.
    let rise = SetLevel { from: Level::FIRST, to: SECOND, held: false };
    cluster.propose_on(1, proposal(77, Command::SetLevel(rise))).await.unwrap().outcome.unwrap();
    let message = tokio::time::timeout(LIMIT, old.failed()).await.unwrap();
    assert!(message.starts_with("this data has cluster version 2: conclave "), "{message}");
    drop(old);
    replace_binary(&mut cluster, 3, Levels::SUPPORTED).await;
    until_all_have(&cluster, SECOND).await;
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
    assert_eq!(run_upgrade_check(&cluster).await.local_state().state.level(), Level::FIRST);
    // The mismatch remains reported while the digests are from different hours.
    report(HourlyDigest { index: right.index + 1, ..right }, &[NodeId(3)]).await;
    let message = refused(cluster.node(1).finalize_upgrade().await);
    assert!(message.starts_with("node 3 has a different state"), "{message}");

    report(right, &[]).await;
    assert_eq!(cluster.node(1).finalize_upgrade().await.unwrap().level, Level::NEWEST);
}
