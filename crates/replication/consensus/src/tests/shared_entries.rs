//! Tests of log entries that contain several commands.

use futures_util::FutureExt;
use futures_util::future::join_all;
use state::{Applied, Bootstrap, Command, Level, Proposal, Refusal, SetLevel};
use types::Principal;

use super::harness::{Cluster, FAST, bootstrap, create, find, namespace, next_number, proposal, put_version, until};
use crate::Receipt;
use crate::replica::Tuning;

/// Starts a cluster with the given secrets, and returns it with its leader.
async fn start(level: Level, names: &[&str]) -> (Cluster, u64) {
    let cluster = Cluster::start_empty(FAST, Tuning::default()).await;
    cluster.propose_on(1, proposal(0, Command::Bootstrap(Bootstrap { level, ..bootstrap() }))).await.unwrap();
    join_all(names.iter().map(|name| cluster.write(1, name))).await;
    cluster.converge().await;
    let (leader, _) = cluster.leader_and_followers().await;
    (cluster, leader)
}

/// Returns a put that neither conflicts nor is rejected as forgotten.
fn put(name: &str, bytes: usize) -> Proposal {
    let command = Command::PutSecretValue(put_version(name, next_number(), bytes));
    let principal = Principal::Root(namespace().account);
    Proposal { principal, decided_at: u64::MAX, ..proposal(next_number(), command) }
}

async fn propose_together(cluster: &Cluster, node: u64, proposals: Vec<Proposal>) -> Vec<Receipt> {
    let receipts = join_all(proposals.into_iter().map(|proposal| cluster.propose_on(node, proposal))).await;
    receipts.into_iter().map(Result::unwrap).collect()
}

/// Returns the number of commands in each entry.
fn entry_sizes(receipts: &[Receipt]) -> Vec<usize> {
    let mut indexes: Vec<_> = receipts.iter().map(|receipt| receipt.index).collect();
    indexes.sort_unstable();
    indexes.chunk_by(u64::eq).map(<[u64]>::len).collect()
}

fn written_name(receipt: &Receipt) -> &str {
    let Ok(Applied::Written { name, .. }) = &receipt.outcome else { panic!("{receipt:?}") };
    name.as_str()
}

fn versions(cluster: &Cluster, node: u64, name: &str) -> usize {
    find(&cluster.node(node).local_state().state, name).unwrap().versions.iter().count()
}

#[tokio::test(start_paused = true)]
async fn concurrent_puts_share_an_entry_and_get_their_own_outcomes() {
    let (mut cluster, leader) = start(Level::NEWEST, &["a", "b"]).await;
    let puts = vec![put("a", 10), put("missing", 10), put("b", 10)];
    let receipts = propose_together(&cluster, leader, puts.clone()).await;
    assert_eq!(entry_sizes(&receipts), [3]);
    assert_eq!(written_name(&receipts[0]), "a");
    assert_eq!(receipts[1].outcome, Err(Refusal::Conflict));
    assert_eq!(written_name(&receipts[2]), "b");

    // One node replays the entry, and one loads its results from a checkpoint.
    cluster.converge().await;
    cluster.node(1).checkpoint().await.unwrap();
    for id in [1, 2] {
        Box::pin(cluster.stop_node(id)).await;
        Box::pin(cluster.start_node(id)).await;
    }
    cluster.write(3, "missing").await;
    for (retry, first) in propose_together(&cluster, 3, puts).await.iter().zip(&receipts) {
        assert_eq!(retry.outcome, first.outcome);
    }
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn only_small_puts_of_distinct_secrets_share_an_entry() {
    let (cluster, leader) = start(Level::NEWEST, &["a", "b", "c"]).await;
    let repeated = put("a", 10);
    let many = (0..40).map(|number| put(&format!("missing-{number}"), 10)).collect();
    for (proposals, expected) in [
        (vec![put("a", 10), put("b", 10), put("a", 10)], vec![2, 1]),
        (vec![repeated.clone(), repeated], vec![1, 1]),
        (vec![put("a", 10), create("d"), put("b", 10)], vec![1, 1, 1]),
        (vec![put("a", 15_000), put("b", 15_000), put("c", 15_000)], vec![2, 1]),
        (many, vec![32, 8]),
    ] {
        assert_eq!(entry_sizes(&propose_together(&cluster, leader, proposals).await), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn no_entry_is_shared_at_level_7() {
    let (cluster, leader) = start(Level(7), &["a", "b"]).await;
    let before = cluster.node(leader).status().last_log;
    let receipts = propose_together(&cluster, leader, vec![put("a", 10), put("b", 10)]).await;
    assert_eq!([receipts[0].index, receipts[1].index], [before + 1, before + 2]);
}

#[tokio::test(start_paused = true)]
async fn cancelled_caller_does_not_affect_its_entry() {
    let (cluster, leader) = start(Level::NEWEST, &["a", "b"]).await;
    let node = cluster.node(leader);
    let before = node.status().last_log;
    cluster.hold_state(leader, true);
    let mut cancelled = Box::pin(cluster.propose_on(leader, put("a", 10)));
    assert!((&mut cancelled).now_or_never().is_none());

    let (kept, ()) = tokio::join!(cluster.propose_on(leader, put("b", 10)), async {
        until("the entry is appended", || node.status().last_log > before).await;
        drop(cancelled);
        tokio::task::yield_now().await;
        cluster.hold_state(leader, false);
    });
    let kept = kept.unwrap();
    assert_eq!((kept.index, written_name(&kept)), (before + 1, "b"));
    assert_eq!(versions(&cluster, leader, "a"), 1);
}

#[tokio::test(start_paused = true)]
async fn entry_overtaken_by_a_revert_is_proposed_again() {
    let (cluster, leader) = start(Level(8), &["a", "b"]).await;
    let node = cluster.node(leader);
    let before = node.status().last_log;
    let revert = proposal(next_number(), Command::SetLevel(SetLevel { from: Level(8), to: Level(7), held: true }));
    let receipts = propose_together(&cluster, leader, vec![revert, put("a", 10), put("b", 10)]).await;

    assert_eq!(receipts[0].index, before + 1);
    assert_eq!(entry_sizes(&receipts), [1, 1, 1]);
    assert!(receipts[1].index > before + 2, "the shared entry precedes the retries");
    assert_eq!([written_name(&receipts[1]), written_name(&receipts[2])], ["a", "b"]);
    cluster.converge().await;
}
