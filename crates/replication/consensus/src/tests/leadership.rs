//! Tests of leadership confirmation by votes, and of the request streams that carry them.

use std::time::Duration;

use futures_util::stream;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::TransferLeaderRequest;
use proto::raft::v1 as pb;
use proto::raft::v1::read_index_response::Result as WireResult;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tonic::Code;
use types::NodeId;

use super::harness::{Cluster, LIMIT, create, has, soon, until, wait};
use super::peer_auth::{client, code};
use crate::base::eligibility::eviction::EvictionReason;
use crate::base::raft::type_config::Vote;
use crate::base::raft::{log_store, wire};
use crate::replica::Tuning;
use crate::{Replica, Role, Timing};

/// No election starts by itself and no leader steps down during a test.
const STABLE: Timing = Timing {
    heartbeat: Duration::from_millis(150),
    election_min: Duration::from_secs(300),
    election_max: Duration::from_secs(600),
};

/// Starts a cluster that node 1 leads.
async fn stable_cluster() -> Cluster {
    let cluster = Cluster::start_with(STABLE, Tuning::default()).await;
    cluster.converge().await;
    cluster
}

async fn read_fails(node: &Replica) -> bool {
    node.read_barrier(Instant::now() + Duration::from_millis(300)).await.is_err()
}

/// Returns the node's vote. `confirming_vote` would return `None` on a new leader, which has no epoch lease until a
/// follower responds to its first heartbeat.
fn vote_of(node: &Replica) -> Vote {
    log_store::latest_vote(&*node.inner.handles.log).unwrap()
}

/// Returns once `leader` has been confirmed by votes.
async fn confirm_by_votes(leader: &Replica) {
    let leadership = leader.inner.reads.leadership().await.unwrap();
    let confirmed = async {
        while !leader.inner.reads.collect_votes(&leadership).await {
            tokio::time::sleep(types::limits::LEADER_RETRY_DELAY).await;
        }
    };
    timeout(LIMIT, confirmed).await.expect("the votes did not confirm the leader");
}

/// Starts elections on the candidates in turn until one wins. Either may have the longer log.
async fn elect_one_of(cluster: &Cluster, candidates: [u64; 2]) {
    let deadline = soon();
    for id in candidates.into_iter().cycle() {
        let raft = cluster.node(id).inner.handles.raft.clone();
        raft.trigger().elect(false).await.unwrap();
        if raft.wait(Some(Duration::from_secs(2))).current_leader(NodeId(id), "a successor").await.is_ok() {
            return;
        }
        assert!(Instant::now() < deadline, "no successor was elected");
    }
}

#[tokio::test(start_paused = true)]
async fn follower_read_needs_no_request_from_leader() {
    let cluster = stable_cluster().await;
    cluster.write(1, "a").await;
    cluster.converge().await;
    cluster.isolate(3, true);
    cluster.cut(1, 2, true);
    let follower = cluster.node(2);
    // The leader may have committed a system command that the follower cannot receive, so do not wait for the state.
    let round = follower.inner.reads.rounds.round(soon()).await.unwrap();
    assert!(round.index >= follower.local_state().applied_index);
    assert!(read_fails(&cluster.node(1)).await, "the follower's vote must not confirm the leader's own reads");
}

#[tokio::test(start_paused = true)]
async fn leader_is_confirmed_by_either_follower_after_restarts() {
    let mut cluster = stable_cluster().await;
    let leader = cluster.node(1);
    for stopped in [2, 3, 2] {
        confirm_by_votes(&leader).await;
        Box::pin(cluster.stop_node(stopped)).await;
        confirm_by_votes(&leader).await;
        Box::pin(cluster.start_node(stopped)).await;
        let name = format!("after-{}", leader.local_state().applied_index);
        cluster.write(stopped, &name).await;
        assert!(cluster.sees(stopped, &name).await);
    }
}

#[tokio::test(start_paused = true)]
async fn deposed_leader_serves_no_stale_read() {
    let cluster = stable_cluster().await;
    let old = cluster.node(1);
    let leadership = old.inner.reads.leadership().await.unwrap();
    let old_vote = vote_of(&old);
    confirm_by_votes(&old).await;

    // Elect a successor behind the leader's back.
    cluster.isolate(1, true);
    for id in [2, 3] {
        // A transfer to the absent leader only makes the followers willing to vote.
        let transfer = TransferLeaderRequest::new(old_vote, NodeId(1), None);
        cluster.node(id).inner.handles.raft.handle_transfer_leader(transfer).await.unwrap().unwrap();
    }
    let follower = cluster.node(2);
    let unanswered = follower.inner.handles.view.unless_replaced(NodeId(1), std::future::pending::<()>());
    let (abandoned, ()) = tokio::join!(timeout(LIMIT, unanswered), elect_one_of(&cluster, [2, 3]));
    assert_eq!(abandoned, Ok(None), "a call to the old leader must end when the new one is known");
    cluster.write(2, "newer").await;
    assert_eq!(old.status().role, Role::Leader);
    assert!(read_fails(&old).await);
    for id in [2, 3] {
        let vote = cluster.node(id).inner.reads.confirming_vote().unwrap();
        assert_eq!(old.inner.reads.read_index_for(NodeId(id), &vote).await, None);
    }

    cluster.isolate(1, false);
    for id in [2, 3] {
        let request = pb::ConfirmLeaderRequest::default;
        let responds = async {
            while old
                .inner
                .reads
                .confirm_leader_stream
                .call(&old.inner.handles.calls, NodeId(id), request())
                .await
                .is_err()
            {}
        };
        timeout(LIMIT, responds).await.unwrap();
    }
    assert!(!old.inner.reads.collect_votes(&leadership).await);
    assert!(has(&old.read_barrier(soon()).await.unwrap().state, "newer"));
}

/// The followers receive nothing after the read has begun, so they may have elected a successor before it.
#[tokio::test(start_paused = true)]
async fn delayed_acknowledgements_do_not_confirm_leader() {
    let cluster = stable_cluster().await;
    let leader = cluster.node(1);
    let last = leader.inner.handles.raft.metrics().borrow_watched().last_log_index;
    for id in [2, 3] {
        cluster.hold_responses(1, id, true);
    }
    let proposer = leader.clone();
    let write = tokio::spawn(async move { proposer.propose(create("a"), soon()).await });
    // On an overloaded machine, a keepalive timeout may close a held connection. The read must fail then as well.
    let limit = Duration::from_secs(2);
    for id in [2, 3] {
        let follower = cluster.node(id);
        drop(timeout(limit, wait(&follower, "the entry", |metrics| metrics.last_log_index > last)).await);
    }
    for id in [2, 3] {
        cluster.hold_requests(1, id, true);
    }

    let reader = leader.inner.reads.clone();
    let confirmation = tokio::spawn(async move { reader.confirm_leadership().await });
    assert!(read_fails(&leader).await);
    // The first acknowledgement commits the entry, which queues a new request for the other follower.
    cluster.hold_responses(1, 2, false);
    drop(timeout(limit, write).await);
    cluster.hold_responses(1, 3, false);
    assert_eq!(timeout(LIMIT, confirmation).await.unwrap().unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn fenced_node_confirms_nothing() {
    let cluster = stable_cluster().await;
    let leader = cluster.node(1);
    let follower = cluster.node(2);
    cluster.isolate(3, true);
    confirm_by_votes(&leader).await;
    let vote = follower.inner.reads.confirming_vote().unwrap();
    assert!(leader.inner.reads.read_index_for(NodeId(2), &vote).await.is_some());
    assert_eq!(leader.inner.reads.read_index_for(NodeId(4), &vote).await, None, "node 4 is not a voter");

    follower.inner.handles.eviction.evict(EvictionReason::OlderCopy);
    assert_eq!(follower.inner.reads.confirming_vote(), None);
    assert!(read_fails(&leader).await, "the stream was open before the follower was fenced");
    leader.inner.handles.eviction.evict(EvictionReason::OlderCopy);
    assert_eq!(leader.inner.reads.read_index_for(NodeId(2), &vote).await, None);
}

#[tokio::test(start_paused = true)]
async fn open_stream_rejects_removed_node() {
    let cluster = stable_cluster().await;
    let leader = cluster.node(1);
    let vote = Some(wire::vote_to(&vote_of(&leader)));
    let (requests, mut outgoing) = mpsc::channel(1);
    let outgoing = stream::poll_fn(move |context| outgoing.poll_recv(context));
    let mut responses = client(&cluster, 3, 1).read_indexes(outgoing).await.unwrap().into_inner();
    let mut read_index = async || {
        requests.send(pb::ReadIndexRequest { vote, ..Default::default() }).await.unwrap();
        responses.message().await
    };
    assert!(matches!(read_index().await.unwrap().unwrap().result, Some(WireResult::Index(_))));

    leader.remove_node(NodeId(3)).await.unwrap();
    until("the leader knows of the removal", || leader.inner.handles.view.is_removed(NodeId(3))).await;
    assert_eq!(code(read_index().await), Some(Code::PermissionDenied));
    assert_eq!(code(client(&cluster, 3, 1).propose_batches(stream::empty()).await), Some(Code::PermissionDenied));
    assert_eq!(code(client(&cluster, 3, 1).confirm_leader(stream::empty()).await), Some(Code::PermissionDenied));
}
