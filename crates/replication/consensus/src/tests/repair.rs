//! Tests that a node with damaged files is repaired under its own ID, and that it cannot undo a write meanwhile.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use proto::raft::v1 as pb;
use storage::log::EndRecord;
use storage::media::BadSector;
use storage::scratch;
use tonic::Code;
use types::NodeId;

use super::harness::{Cluster, FAST, has, until};
use super::peer_auth::{client, code};
use super::standby::join_standby;
use crate::base::raft::log_store::from_store;
use crate::base::raft::wire;
use crate::{CheckpointError, StoredNode, Tuning, ensure_not_in_use};

fn first_segment(cluster: &Cluster, id: u64) -> PathBuf {
    cluster.data_dir(id).join("log/0000000001.log")
}

/// Zeroes the second half of the log.
fn zero_tail(cluster: &Cluster, id: u64) {
    let path = first_segment(cluster, id);
    let used = fs::read(&path).unwrap().iter().rposition(|byte| *byte != 0).unwrap();
    let file = fs::OpenOptions::new().write(true).open(path).unwrap();
    file.write_all_at(&vec![0; used], (used / 2).next_multiple_of(512) as u64).unwrap();
}

/// Stops a node, and makes that look like a crash.
async fn crash(cluster: &mut Cluster, id: u64) {
    cluster.node(id).inner.store.record_log_end().await.unwrap();
    cluster.stop_node(id).await;
    let dir = cluster.data_dir(id);
    until("the log is closed", || ensure_not_in_use(&dir).is_ok()).await;
    let log = dir.join("log");
    EndRecord { stopped_boot: None, ..EndRecord::read(&log).unwrap().unwrap() }.write(&log).unwrap();
}

async fn cluster_with_a_write() -> Cluster {
    let cluster = Cluster::start_with(FAST, Tuning::default()).await;
    cluster.write(1, "kept").await;
    cluster.converge().await;
    cluster
}

async fn assert_refilled(cluster: &Cluster, id: u64, name: &str) {
    let node = cluster.node(id);
    until("the node is refilled", || !node.is_refilling() && has(&node.local_state().state, name)).await;
    assert_eq!(node.eviction_reason(), None);
    assert!(!cluster.data_dir(id).join("log/damaged").exists());
}

#[tokio::test(start_paused = true)]
async fn follower_does_not_record_its_log_end_for_every_write() {
    const WRITES: usize = 40;
    let cluster = Box::pin(cluster_with_a_write()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let log = cluster.data_dir(followers[0]).join("log");
    let mut recorded = BTreeSet::new();
    for write in 0..WRITES {
        cluster.write(leader, &format!("secret-{write}")).await;
        recorded.extend(EndRecord::read(&log).unwrap().map(|record| record.end.sequence));
    }
    assert!((1..WRITES / 4).contains(&recorded.len()), "{recorded:?}");
}

#[tokio::test(start_paused = true)]
async fn node_that_lost_a_write_does_not_elect_a_lagging_peer() {
    let mut cluster = Box::pin(cluster_with_a_write()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let damaged = followers[0];
    let lagging = followers[1];
    Box::pin(cluster.stop_node(lagging)).await;
    cluster.write(leader, "acknowledged").await;
    Box::pin(cluster.stop_node(leader)).await;
    crash(&mut cluster, damaged).await;
    zero_tail(&cluster, damaged);

    Box::pin(cluster.start_node(lagging)).await;
    // The second start finds an intact log, and must remember the loss.
    Box::pin(cluster.start_node(damaged)).await;
    Box::pin(cluster.stop_node(damaged)).await;
    Box::pin(cluster.start_node(damaged)).await;
    assert!(cluster.node(damaged).is_refilling());
    let survey = client(&cluster, lagging, damaged).survey(pb::SurveyRequest::default()).await.unwrap().into_inner();
    assert!(survey.former_last.map(wire::log_id_from) > survey.last.map(wire::log_id_from), "{survey:?}");
    let last = cluster.node(lagging).inner.handles.log.state().last.map(from_store).map(wire::log_id_to);
    let vote = Some(pb::Ballot { term: 1 << 20, node: lagging, committed: false });
    let request = pb::VoteRequest { vote, last, transferred_from: None };
    assert_eq!(code(client(&cluster, lagging, damaged).vote(request).await), Some(Code::Unavailable));

    Box::pin(cluster.start_node(leader)).await;
    assert_refilled(&cluster, damaged, "acknowledged").await;
}

#[tokio::test(start_paused = true)]
async fn follower_is_refilled_while_its_leader_runs() {
    let mut cluster = Box::pin(cluster_with_a_write()).await;
    let id = cluster.leader_and_followers().await.1[0];
    crash(&mut cluster, id).await;
    zero_tail(&cluster, id);
    Box::pin(cluster.start_node(id)).await;
    assert_refilled(&cluster, id, "kept").await;

    // Without the start of any log, only a snapshot can replace the checkpoint.
    for node in cluster.all() {
        Box::pin(node.inner.store.compact()).await.unwrap();
    }
    crash(&mut cluster, id).await;
    fs::remove_dir_all(cluster.data_dir(id).join("state")).unwrap();
    Box::pin(cluster.start_node(id)).await;
    assert_refilled(&cluster, id, "kept").await;
}

#[tokio::test(start_paused = true)]
async fn standby_is_refilled_and_stays_a_standby() {
    let mut cluster = Box::pin(cluster_with_a_write()).await;
    join_standby(&mut cluster, 4, None).await;
    crash(&mut cluster, 4).await;
    zero_tail(&cluster, 4);
    Box::pin(cluster.start_node(4)).await;
    assert!(cluster.node(4).is_refilling());
    assert_refilled(&cluster, 4, "kept").await;
    assert_eq!(cluster.node(4).voter_ids(), (1..=3).map(NodeId).collect());
}

#[tokio::test(start_paused = true)]
async fn unreadable_sector_is_salvaged_and_repaired() {
    let mut cluster = Box::pin(cluster_with_a_write()).await;
    cluster.node(2).checkpoint().await.unwrap();
    let dir = cluster.data_dir(2);
    let small_files = ["node", "log/node", "log/end", "state/marker"];
    let log = [("log/0000000001.log", 200_000), ("log/0000000002.log", 0), ("log/0000000003.log", 512)];
    for (file, offset) in log.into_iter().chain(small_files.map(|file| (file, 0))) {
        cluster.stop_node(2).await;
        until("the log is closed", || ensure_not_in_use(&dir).is_ok()).await;
        let _bad = BadSector::new(&dir.join(file), offset).unwrap();
        let stored = StoredNode::read(&dir, &cluster.barrier, scratch::directory().path()).unwrap();
        assert!(has(&stored.state, "kept"), "{file}");
        Box::pin(cluster.start_node(2)).await;
        assert_refilled(&cluster, 2, "kept").await;
    }
}

#[tokio::test(start_paused = true)]
async fn one_intact_node_refills_two_damaged_ones() {
    let mut cluster = Box::pin(cluster_with_a_write()).await;
    let mut ends = Vec::new();
    for id in 1..=3 {
        crash(&mut cluster, id).await;
        ends.push((EndRecord::read(&cluster.data_dir(id).join("log")).unwrap().unwrap().end.last, id));
    }
    // The longest log stays intact.
    ends.sort_unstable();
    zero_tail(&cluster, ends[0].1);
    fs::remove_file(first_segment(&cluster, ends[1].1)).unwrap();
    for id in 1..=3 {
        Box::pin(cluster.start_node(id)).await;
    }
    for id in 1..=3 {
        assert_refilled(&cluster, id, "kept").await;
    }
}

#[tokio::test(start_paused = true)]
async fn scrub_repairs_from_memory() {
    let mut cluster = Box::pin(cluster_with_a_write()).await;
    let dir = cluster.data_dir(2);
    let node = cluster.node(2);
    fs::write(dir.join("node"), "damaged").unwrap();
    fs::remove_file(first_segment(&cluster, 2)).unwrap();
    // This fails if the background pass is already compacting.
    let _scrubbed = Box::pin(node.inner.store.scrub()).await;
    until("the log is intact", || node.inner.store.segments.as_ref().unwrap().verify().is_ok()).await;
    assert!(fs::read_to_string(dir.join("node")).unwrap().starts_with("conclave node"));
    drop(node);
    crash(&mut cluster, 2).await;
    cluster.isolate(2, true);
    Box::pin(cluster.start_node(2)).await;
    assert!(!cluster.node(2).is_refilling() && has(&cluster.node(2).local_state().state, "kept"));
}

#[tokio::test(start_paused = true)]
async fn failed_checkpoint_is_reported_and_retried() {
    let cluster = Box::pin(cluster_with_a_write()).await;
    let obstacle = cluster.data_dir(2).join("state/marker.tmp");
    let node = cluster.node(2);
    fs::create_dir(&obstacle).unwrap();
    assert!(matches!(node.checkpoint().await, Err(CheckpointError::Failed(_))));
    assert!(node.checkpoint_failure().is_some());
    cluster.write(2, "after-the-failure").await;
    fs::remove_dir(&obstacle).unwrap();
    until("the retry succeeds", || node.checkpoint_failure().is_none() && node.status().checkpoint > 0).await;
}

#[tokio::test(start_paused = true)]
async fn node_without_peers_to_refill_it_keeps_a_second_copy() {
    let mut cluster = Box::pin(cluster_with_a_write()).await;
    let (id, followers) = cluster.leader_and_followers().await;
    Box::pin(cluster.node(id).inner.store.compact()).await.unwrap();
    let state = cluster.data_dir(id).join("state");
    until("one copy is left", || !state.join("sled-mirror").exists()).await;
    for follower in followers {
        Box::pin(cluster.node(id).remove_node(NodeId(follower))).await.unwrap();
    }
    until("the checkpoint is copied", || state.join("sled-mirror/marker").exists()).await;

    crash(&mut cluster, id).await;
    fs::remove_file(state.join("sled-2/db")).unwrap();
    Box::pin(cluster.start_node(id)).await;
    assert!(has(&cluster.node(id).local_state().state, "kept"));
}
