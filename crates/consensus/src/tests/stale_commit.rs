//! A replication request that pairs a deposed leader's vote with a later term's commit position.

use proto::raft::v1 as pb;

use super::harness::{Cluster, wait};
use super::peer_auth::client;
use crate::raft::wire;

#[tokio::test(start_paused = true)]
async fn follower_ignores_a_later_leaders_commit() {
    let mut cluster = Cluster::start().await;
    cluster.converge().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    cluster.stop_node(followers[1]).await;
    cluster.stop_node(leader).await;
    let follower = cluster.node(followers[0]);
    let is_caught_up =
        |metrics: &crate::raft::type_config::Metrics| metrics.last_applied.map(|id| id.index) == metrics.last_log_index;
    let last = wait(&follower, "the whole log is applied", is_caught_up).await.last_applied.unwrap();

    let entry = pb::LogId { term: 1_000, node: leader, index: last.index + 1 };
    let request = |committed| pb::AppendRequest {
        vote: Some(pb::Ballot { term: entry.term, node: leader, committed: true }),
        previous: Some(wire::log_id_to(last)),
        entries: vec![pb::Entry { id: Some(entry), payload: None }],
        committed: Some(committed),
        ..Default::default()
    };
    let mut sender = client(&cluster, leader, followers[0]);
    let mut committed_after = async |committed| {
        let requests = futures_util::stream::iter([request(committed)]);
        let response = sender.append(requests).await.unwrap().into_inner().message().await.unwrap().unwrap();
        assert_eq!(response.log_id, Some(entry));
        follower.inner.handles.raft.with_raft_state(|state| state.local_committed().copied()).await.unwrap()
    };

    // In term 1,002 the sender has committed a different entry at the same index.
    assert_eq!(committed_after(pb::LogId { term: 1_002, ..entry }).await, Some(last));
    assert_eq!(committed_after(entry).await, Some(wire::log_id_from(entry)));
}
