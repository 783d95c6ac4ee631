//! Tests that compaction leaves no old key material on any node's disk.

use std::fs;
use std::path::Path;
use std::time::Duration;

use state::{Access, Command, DeleteMode, DeleteSecret, Envelope, Proposal, Record, State, TagResource, Touch};
use types::{NodeId, Tag, Timestamp};

use super::harness::*;
use crate::protocol::local_store::usage;

/// Returns the stored bytes of the log entry at `index`.
fn payload(cluster: &Cluster, id: u64, index: u64) -> Vec<u8> {
    let entries = cluster.node(id).inner.handles.log.read(index..index + 1, usize::MAX).unwrap();
    entries[0].payload.bytes().to_vec()
}

/// Returns whether any file under `path` contains `part`.
fn is_on_disk(path: &Path, part: &[u8]) -> bool {
    fs::read_dir(path).unwrap().any(|entry| {
        let entry = entry.unwrap().path();
        if entry.is_dir() {
            return is_on_disk(&entry, part);
        }
        // The file may be deleted during the scan.
        fs::read(entry).is_ok_and(|bytes| bytes.windows(part.len()).any(|window| window == part))
    })
}

#[tokio::test(start_paused = true)]
async fn compaction_erases_old_data_on_all_nodes() {
    let cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let entry = cluster.write(followers[0], "before").await.index;
    cluster.converge().await;
    cluster.node(leader).checkpoint().await.unwrap();
    let payload = payload(&cluster, leader, entry);
    // A log sector holds at most 504 payload bytes, so the entry may span a sector boundary. Search only for the end of
    // the entry.
    let part = &payload[payload.len() - 48..];
    for (id, holdings) in cluster.node(leader).holdings().await {
        let holdings = holdings.unwrap();
        assert!(
            !holdings.is_free_of(entry) && holdings.log_from <= entry && holdings.state_from <= entry,
            "node {id}: {holdings:?}"
        );
        assert_eq!((holdings.active_term, holdings.oldest_term), (1, 1));
        assert!(holdings.sealed_records > 0);
    }
    let on_disk = |id| is_on_disk(&cluster.data_dir(id), part);
    assert!([1, 2, 3].into_iter().any(on_disk), "the search finds nothing at all");

    for (id, result) in cluster.node(followers[1]).compact_all().await {
        result.unwrap_or_else(|reason| panic!("node {id}: {reason}"));
    }
    for (id, holdings) in cluster.node(followers[0]).holdings().await {
        let holdings = holdings.unwrap();
        assert!(holdings.is_free_of(entry) && holdings.purged >= entry, "node {id}: {holdings:?}");
        assert!(!on_disk(id.0), "node {id}");
    }
    cluster.write(leader, "after").await;
    assert!(cluster.sees(followers[0], "before").await && cluster.sees(followers[0], "after").await);
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn nodes_restart_and_catch_up_after_compaction() {
    let mut cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    cluster.write(leader, "before").await;
    cluster.stop_node(followers[0]).await;
    let last = cluster.write(leader, "away").await.index;
    let results = cluster.node(leader).compact_all().await;
    assert!(results[&NodeId(leader)].is_ok() && results[&NodeId(followers[1])].is_ok(), "{results:?}");
    assert!(results[&NodeId(followers[0])].as_ref().unwrap_err().contains("is not responding"), "{results:?}");
    assert!(cluster.node(leader).holdings().await[&NodeId(followers[0])].is_err());

    cluster.start_node(followers[0]).await;
    cluster.converge().await;
    let holdings = cluster.node(leader).holdings().await[&NodeId(followers[0])].clone().unwrap();
    assert!(!holdings.is_free_of(last), "its files still hold the data from before the outage");
    for id in [followers[0], followers[1]] {
        cluster.stop_node(id).await;
        cluster.start_node(id).await;
        assert!(cluster.sees(id, "before").await && cluster.sees(id, "away").await, "node {id}");
    }
    cluster.node(followers[1]).compact(NodeId(followers[0])).await.unwrap();
    let holdings = cluster.node(leader).holdings().await[&NodeId(followers[0])].clone().unwrap();
    assert!(holdings.is_free_of(last), "{holdings:?}");
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn writes_continue_during_compaction() {
    let cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let (done, mut stop) = tokio::sync::oneshot::channel::<()>();
    let compacting = tokio::spawn({
        let node = cluster.node(leader);
        async move {
            for _ in 0..3 {
                for (id, result) in node.compact_all().await {
                    result.unwrap_or_else(|reason| panic!("node {id}: {reason}"));
                }
            }
            drop(done);
        }
    });
    let mut written = 0;
    while stop.try_recv() == Err(tokio::sync::oneshot::error::TryRecvError::Empty) {
        cluster.write(followers[0], &format!("during/{written}")).await;
        written += 1;
    }
    compacting.await.unwrap();
    assert!(written > 0);
    for number in 0..written {
        assert!(cluster.sees(followers[1], &format!("during/{number}")).await, "{number}");
    }
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn hung_follower_does_not_pin_the_log() {
    let retention = crate::Retention { retained_entries: 0, ..crate::Retention::default() };
    let cluster = Cluster::start_with(FAST, crate::Tuning { retention, ..crate::Tuning::default() }).await;
    cluster.converge().await;
    let hung = cluster.hold_disk(3).await;
    let index = cluster.write(1, "unacknowledged").await.index;
    cluster.node(1).checkpoint().await.unwrap();
    tokio::time::sleep(LIMIT).await;
    wait(&cluster.node(1), "the log is purged", |metrics| metrics.purged.is_some_and(|id| id.index >= index)).await;
    drop(hung);
    cluster.converge().await;
}

/// The follower never reaches the latest checkpoint.
#[tokio::test(start_paused = true)]
async fn slow_follower_does_not_pin_the_log() {
    let retention = crate::Retention { retained_entries: 0, ..crate::Retention::default() };
    let cluster = Cluster::start_with(FAST, crate::Tuning { retention, ..crate::Tuning::default() }).await;
    cluster.converge().await;
    let leader = cluster.node(1);
    cluster.disks[&3].slow_down(2_000);

    let mut checkpoints = Vec::new();
    for number in 0..30 {
        cluster.write(1, &format!("secret-{number}")).await;
        checkpoints.push(leader.checkpoint().await.unwrap());
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    let is_purged = |index| leader.inner.handles.log.state().purged.is_some_and(|id| id.index >= index);
    assert!(is_purged(checkpoints[2]), "the log was not purged during the writes");
    until("the rest is purged", || is_purged(checkpoints[29])).await;
}

#[tokio::test(start_paused = true)]
async fn former_leader_completes_a_postponed_purge() {
    let retention = crate::Retention { retained_entries: 0, ..crate::Retention::default() };
    let cluster = Cluster::start_with(FAST, crate::Tuning { retention, ..crate::Tuning::default() }).await;
    cluster.converge().await;
    let leader = cluster.node(1);
    let hung = cluster.hold_disk(3).await;
    let index = cluster.write(1, "unacknowledged").await.index;
    leader.checkpoint().await.unwrap();
    let is_purged = || leader.inner.handles.log.state().purged.is_some_and(|id| id.index >= index);

    assert_eq!(leader.transfer_leader(Some(NodeId(2))).await, Ok(NodeId(2)));
    assert!(!is_purged(), "the purge was not postponed");
    until("the log is purged", is_purged).await;
    drop(hung);
    cluster.converge().await;
}

#[test]
fn only_reads_postpone_a_checkpoint() {
    let now = Timestamp::from_millis(1_700_000_000_000);
    let apply = |state: &State, index, proposal: Proposal| {
        let mut next = state.clone();
        next.apply(index, Envelope { proposal, stamped: Timestamp::from_millis(now.as_millis() + index * 1_000) })
            .unwrap();
        next
    };
    let empty = apply(&State::default(), 1, proposal(0, Command::Bootstrap(bootstrap())));
    let created = apply(&empty, 2, create("first"));
    let checkpoint = apply(&created, 3, create("second"));
    let mut secrets = checkpoint.records().filter_map(|(_, record)| match record {
        Record::Secret(record) => Some(record.secret),
        _ => None,
    });
    let secret = secrets.next().unwrap();

    let touch = Touch { day: now, entries: vec![Access { secret: secret.uid, part: 0 }] };
    let read = apply(&checkpoint, 4, proposal(next_number(), Command::Touch(touch)));
    assert!(usage::is_only_change(&read, &checkpoint, 3));

    let tags = vec![Tag { key: "key".into(), value: "value".into() }];
    let tag = Command::TagResource(TagResource { target: secret.arn.clone(), tags });
    let delete = DeleteSecret { target: secret.arn.clone(), mode: DeleteMode::Force, expected_current: None };
    for (what, command) in [("tag", tag), ("delete", Command::DeleteSecret(delete))] {
        let written = apply(&read, 5, Proposal { decided_at: 4, ..proposal(next_number(), command) });
        assert!(!usage::is_only_change(&written, &checkpoint, 3), "{what}");
    }
}
