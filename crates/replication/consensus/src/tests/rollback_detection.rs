//! Tests of data directories that were rolled back to a stale copy.

use std::fs;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Duration;

use proto::raft::v1 as pb;
use state::Boot;
use storage::scratch;
use tonic::Code;
use types::NodeId;

use super::harness::{Cluster, FAST, has, soon, until};
use super::peer_auth::{client, code};
use crate::base::eligibility::boot_records::{BOOTS_METADATA, KNOWN_METADATA};
use crate::replica::Tuning;
use crate::{DataDirError, EvictionReason, Replica, Role, StartError};

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let (from, to) = {
            let entry = entry.unwrap();
            (entry.path(), to.join(entry.file_name()))
        };
        if from.is_dir() { copy(&from, &to) } else { fs::copy(&from, &to).map(drop).unwrap() }
    }
}

fn restore_copy(saved: &Path, dir: &Path) {
    fs::remove_dir_all(dir).unwrap();
    copy(saved, dir);
}

/// Returns the boot of `node` that is recorded in the state of `at`.
fn known(at: &Replica, node: u64) -> Option<Boot> {
    at.local_state().state.node_boot(NodeId(node)).map(|known| known.boot)
}

fn own(node: &Replica) -> Boot {
    node.inner.handles.boots.own_last()
}

impl Cluster {
    /// Waits until all running nodes have applied the latest boot of `node`.
    async fn wait_registered(&self, node: u64) -> Boot {
        let boot = own(&self.node(node));
        for at in self.all() {
            until("the boot is registered", || known(&at, node) == Some(boot)).await;
        }
        boot
    }

    async fn restart(&mut self, id: u64) {
        Box::pin(self.stop_node(id)).await;
        Box::pin(self.start_node(id)).await;
    }

    fn assert_healthy(&self, id: u64) {
        assert_eq!(self.node(id).eviction_reason(), None, "node {id}");
    }
}

#[tokio::test(start_paused = true)]
async fn copy_from_before_last_start_is_rejected() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let id = followers[0];
    let saved = scratch::directory();
    cluster.write(leader, "in-the-copy").await;
    cluster.wait_registered(id).await;
    cluster.stop_node(id).await;
    copy(&cluster.data_dir(id), saved.path());
    Box::pin(cluster.start_node(id)).await;
    let boot = cluster.wait_registered(id).await;
    cluster.write(leader, "after-the-copy").await;
    cluster.stop_node(id).await;

    restore_copy(saved.path(), &cluster.data_dir(id));
    let term = cluster.node(leader).status().term;
    Box::pin(cluster.start_node(id)).await;
    let back = cluster.node(id);
    until("the node detects its eviction", || back.eviction_reason() == Some(EvictionReason::OlderCopy)).await;
    let reason = tokio::time::timeout_at(soon(), back.tombstoned()).await.unwrap().to_string();
    assert!(reason.contains("stale copy") && reason.contains("cluster replace-node"), "{reason}");
    drop(back);
    cluster.stop_node(id).await;

    // The tombstone persists, and the other nodes are healthy.
    let again = cluster.try_start(id).await;
    assert!(matches!(again, Err(StartError::DataDir(DataDirError::OlderCopy { .. }))), "{again:?}");
    cluster.write(leader, "after-all").await;
    let status = cluster.node(leader).status();
    assert_eq!((status.term, status.role), (term, Role::Leader));
    assert_eq!(known(&cluster.node(leader), id), Some(boot), "a boot report from the copy was accepted");
    cluster.converge().await;

    // The copy is still detected, however often it is started before it contacts another node.
    restore_copy(saved.path(), &cluster.data_dir(id));
    cluster.isolate(id, true);
    for _ in 0..5 {
        Box::pin(cluster.start_node(id)).await;
        Box::pin(cluster.stop_node(id)).await;
    }
    Box::pin(cluster.start_node(id)).await;
    assert!(own(&cluster.node(id)).counter > boot.counter);
    cluster.assert_healthy(id);
    cluster.isolate(id, false);
    until("the node detects its eviction again", || {
        cluster.node(id).eviction_reason() == Some(EvictionReason::OlderCopy)
    })
    .await;
    assert_eq!(cluster.node(leader).status().role, Role::Leader);
}

/// The boot counter cannot detect this copy, because the copy contains the registered boot. The leader detects it from
/// the acknowledged index.
#[tokio::test(start_paused = true)]
async fn truncated_log_is_rejected_without_harming_leader() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let id = followers[0];
    let saved = scratch::directory();
    for node in 1..=3 {
        cluster.wait_registered(node).await;
    }
    cluster.write(leader, "in-the-copy").await;
    cluster.converge().await;
    copy(&cluster.data_dir(id), saved.path());
    let mut last = 0;
    for number in 0..20 {
        last = cluster.write(leader, &format!("after-the-copy-{number}")).await.index;
    }
    let follower = cluster.node(id);
    until("it has acknowledged", || follower.status().last_log >= last).await;
    drop(follower);
    cluster.stop_node(id).await;
    restore_copy(saved.path(), &cluster.data_dir(id));
    let term = cluster.node(leader).status().term;
    Box::pin(cluster.start_node(id)).await;
    until("the node detects its eviction", || cluster.node(id).eviction_reason() == Some(EvictionReason::OlderCopy))
        .await;
    let state = cluster.node(leader);
    until("it is marked", || state.local_state().state.node_boot(NodeId(id)).is_some_and(|known| known.reverted)).await;
    cluster.write(leader, "after-all").await;
    let status = state.status();
    assert_eq!((status.term, status.role), (term, Role::Leader));
    drop(state);

    // Later leaders reject it too.
    cluster.stop_node(id).await;
    restore_copy(saved.path(), &cluster.data_dir(id));
    cluster.node(leader).transfer_leader(Some(NodeId(followers[1]))).await.unwrap();
    Box::pin(cluster.start_node(id)).await;
    until("the node detects its eviction again", || {
        cluster.node(id).eviction_reason() == Some(EvictionReason::OlderCopy)
    })
    .await;
    cluster.write(followers[1], "after-the-leader").await;
}

#[tokio::test(start_paused = true)]
async fn older_copy_and_lagging_node_elect_no_leader() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let id = followers[0];
    let lags = followers[1];
    let saved = scratch::directory();
    cluster.wait_registered(id).await;
    cluster.stop_node(id).await;
    copy(&cluster.data_dir(id), saved.path());
    Box::pin(cluster.start_node(id)).await;
    cluster.wait_registered(id).await;
    // This write ensures that the lagging node knows which entries are committed after it restarts.
    cluster.write(leader, "before").await;
    cluster.converge().await;
    Box::pin(cluster.stop_node(lags)).await;
    cluster.write(leader, "acknowledged").await;
    Box::pin(cluster.stop_node(leader)).await;
    cluster.stop_node(id).await;

    restore_copy(saved.path(), &cluster.data_dir(id));
    Box::pin(cluster.start_node(lags)).await;
    Box::pin(cluster.start_node(id)).await;
    // One peer's claim is not enough to evict the node, but it does stop the node from participating in Raft.
    until("the copy is suspected", || cluster.node(id).inner.handles.eviction.is_fenced()).await;
    cluster.assert_healthy(id);
    assert_ne!(cluster.node(lags).status().role, Role::Leader);
    Box::pin(cluster.start_node(leader)).await;
    until("the copy detects its eviction", || cluster.node(id).eviction_reason() == Some(EvictionReason::OlderCopy))
        .await;
    assert!(cluster.sees(lags, "acknowledged").await);
    cluster.assert_healthy(leader);
    cluster.assert_healthy(lags);
}

/// The accuser is a member and holds a barrier key term, but it is only one of three nodes.
#[tokio::test(start_paused = true)]
async fn single_peer_cannot_evict_a_node() {
    let cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    for accused in [leader, followers[0]] {
        let node = cluster.node(accused);
        let mut accuser = client(&cluster, followers[1], accused);
        let claim = format!("{} 99 {:016x} reverted", node.inner.handles.data, 1);
        let mut accuse = async || {
            let mut request = tonic::Request::new(pb::LocalStatusRequest::default());
            request.metadata_mut().insert(KNOWN_METADATA, claim.parse().unwrap());
            accuser.local_status(request).await
        };
        assert_eq!(code(accuse().await), None);
        // All voters are polled, including the accuser, and their states do not support the claim.
        until("the suspicion is cleared", || !node.inner.handles.eviction.is_fenced()).await;
        cluster.assert_healthy(accused);
        cluster.write(accused, &format!("after-the-claim-{accused}")).await;
    }
    cluster.converge().await;
}

/// A double fault: two nodes have lost the write, and nothing stops them. The node that still has the write must
/// neither discard it nor exit.
#[tokio::test(start_paused = true)]
async fn node_survives_leader_that_lost_acked_writes() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let id = followers[0];
    let lags = followers[1];
    let saved = scratch::directory();
    for node in 1..=3 {
        cluster.wait_registered(node).await;
    }
    cluster.write(leader, "before").await;
    cluster.converge().await;
    copy(&cluster.data_dir(id), saved.path());
    Box::pin(cluster.stop_node(lags)).await;
    for number in 0..20 {
        cluster.write(leader, &format!("acknowledged-{number}")).await;
    }
    cluster.stop_node(id).await;
    Box::pin(cluster.stop_node(leader)).await;

    restore_copy(saved.path(), &cluster.data_dir(id));
    Box::pin(cluster.start_node(id)).await;
    Box::pin(cluster.start_node(lags)).await;
    until("the two have a leader", || {
        cluster.node(id).status().role == Role::Leader || cluster.node(lags).status().role == Role::Leader
    })
    .await;
    Box::pin(cluster.start_node(leader)).await;
    let survivor = cluster.node(leader);
    until("it sees what they have lost", || survivor.inner.follower.outlived.load(Ordering::Relaxed)).await;
    assert!(has(&survivor.local_state().state, "acknowledged-19"));
    assert!(!survivor.inner.handles.view.has_stopped());
}

#[tokio::test(start_paused = true)]
async fn normal_restarts_are_never_rejected() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let (_, followers) = cluster.leader_and_followers().await;
    // Restart too quickly for the leader to register every boot.
    for _ in 0..5 {
        cluster.restart(followers[0]).await;
        cluster.assert_healthy(followers[0]);
    }
    cluster.isolate(followers[0], true);
    for _ in 0..5 {
        cluster.restart(followers[0]).await;
    }
    cluster.isolate(followers[0], false);
    cluster.wait_registered(followers[0]).await;
    // Restart all nodes at once, in several orders, so that no leader knows any of the new boots.
    for order in [[1, 2, 3], [3, 1, 2]] {
        for id in order {
            Box::pin(cluster.stop_node(id)).await;
        }
        for id in order {
            Box::pin(cluster.start_node(id)).await;
        }
        let (leader, _) = cluster.leader_and_followers().await;
        cluster.write(leader, &format!("after-{order:?}").replace(['[', ']', ',', ' '], "")).await;
    }
    for id in 1..=3 {
        let boot = cluster.wait_registered(id).await;
        let node = cluster.node(id);
        until("what is known is forgotten", || node.inner.handles.boots.own_first() == boot).await;
        cluster.assert_healthy(id);
    }
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn boots_advance_while_running_and_clear_on_removal() {
    let cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let mut before = Vec::new();
    for id in 1..=3 {
        before.push(cluster.wait_registered(id).await);
    }
    (1..=3).for_each(|id| cluster.set_days_ahead(id, 1));
    for (id, before) in (1..=3).zip(before) {
        until("the boot counter keeps increasing", || own(&cluster.node(id)).counter == before.counter + 1).await;
        let raised = cluster.wait_registered(id).await;
        assert_ne!(raised.nonce, before.nonce);
        cluster.assert_healthy(id);
    }
    cluster.node(leader).remove_node(NodeId(followers[0])).await.unwrap();
    for id in [leader, followers[1]] {
        let node = cluster.node(id);
        until("it is forgotten", || known(&node, followers[0]).is_none()).await;
        assert!(known(&node, leader).is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn only_contradictory_boot_reports_are_rejected() {
    let cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let id = followers[0];
    let voter = followers[1];
    let boot = cluster.wait_registered(id).await;
    let data = cluster.node(id).inner.handles.data;
    let mut as_node = client(&cluster, id, voter);
    let mut ask = async |boots: String| {
        let vote = Some(pb::Ballot { term: 1, node: id, committed: false });
        let mut request = tonic::Request::new(pb::VoteRequest { vote, ..Default::default() });
        request.metadata_mut().insert(BOOTS_METADATA, boots.parse().unwrap());
        as_node.pre_vote(request).await
    };
    let line = |first: u64, nonce: u64| format!("{data} {first} {nonce:016x}");
    assert_eq!(code(ask(line(boot.counter, boot.nonce)).await), None);
    let older = ask(line(boot.counter - 1, 1)).await.unwrap_err();
    assert_eq!(older.code(), Code::PermissionDenied);
    assert!(older.metadata().contains_key(KNOWN_METADATA));
    assert_eq!(code(ask(line(boot.counter, !boot.nonce)).await), Some(Code::PermissionDenied));
    assert_eq!(
        code(ask(line(boot.counter, boot.nonce).replace(&data.to_string()[..8], "00000000")).await),
        Some(Code::PermissionDenied)
    );
    assert_eq!(code(ask("nonsense".to_owned()).await), Some(Code::InvalidArgument));

    // A node checks a peer's claim against its own directory. A boot that the node itself reported is no evidence of a
    // rollback.
    let mut to_node = client(&cluster, voter, id);
    let mut request = tonic::Request::new(pb::LocalStatusRequest::default());
    let known = format!("{data} {} {:016x} current", boot.counter, boot.nonce);
    request.metadata_mut().insert(KNOWN_METADATA, known.parse().unwrap());
    assert_eq!(code(to_node.local_status(request).await), None);
    tokio::time::timeout(Duration::from_secs(30), cluster.converge()).await.unwrap();
    cluster.assert_healthy(id);
    cluster.assert_healthy(leader);
}
