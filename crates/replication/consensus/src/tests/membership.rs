//! Tests of leadership transfer, member removal and nodes that have lost their data.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use openraft::ChangeMembers;
use proto::raft::v1 as pb;
use state::State;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tonic::Code;
use types::{NodeId, TrailCopy, VerifyProgress, VerifyStep};

use super::harness::{Cluster, FAST, create, member, soon, until, wait};
use super::peer_auth::{client, code};
use crate::base::data_dir::node_file::DataId;
use crate::base::transport::client::DATA_METADATA;
use crate::replica::Tuning;
use crate::{
    EvictionReason, MembershipError, ProposeError, Replica, Role, StartError, TrailParcel, TrailSource, TransferError,
};

fn not_ready(id: u64, why: &str) -> Result<NodeId, TransferError> {
    Err(TransferError::NotReady { id: NodeId(id), why: why.to_owned() })
}

fn ids(ids: impl IntoIterator<Item = NodeId>) -> Vec<u64> {
    ids.into_iter().map(|id| id.0).collect()
}

/// Background writers and readers that run against some nodes until stopped.
struct Load {
    stop: Arc<AtomicBool>,
    done: Arc<AtomicU64>,
    workers: JoinSet<Vec<String>>,
}

impl Load {
    fn start(replicas: impl IntoIterator<Item = Replica>) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let done = Arc::new(AtomicU64::new(0));
        let mut workers = JoinSet::new();
        for replica in replicas {
            for worker in 0..4 {
                let replica = replica.clone();
                let stop = stop.clone();
                let done = done.clone();
                workers.spawn(async move {
                    let mut failures = Vec::new();
                    let mut number = 0;
                    while !stop.load(Ordering::Relaxed) {
                        let name = format!("through-{}-{worker}-{number}", replica.id());
                        let deadline = || Instant::now() + Duration::from_secs(10);
                        match replica.propose(create(&name), deadline()).await {
                            Ok(receipt) if receipt.outcome.is_ok() => {}
                            other => failures.push(format!("{name}: {other:?}")),
                        }
                        if let Err(error) = replica.read_barrier(deadline()).await {
                            failures.push(format!("read after {name}: {error}"));
                        }
                        number += 1;
                        done.fetch_add(1, Ordering::Relaxed);
                    }
                    failures
                });
            }
        }
        Self { stop, done, workers }
    }

    /// Waits until the load has made substantial progress.
    async fn wait_for_progress(&self) {
        let before = self.done.load(Ordering::Relaxed);
        until("progress", || self.done.load(Ordering::Relaxed) > before + 100).await;
    }

    async fn failures(self) -> Vec<String> {
        self.stop.store(true, Ordering::Relaxed);
        self.workers.join_all().await.into_iter().flatten().collect()
    }
}

#[tokio::test(start_paused = true)]
async fn no_request_fails_during_leadership_transfer() {
    let cluster = Cluster::start().await;
    let load = Load::start(cluster.all());
    for _ in 0..3 {
        load.wait_for_progress().await;
        let (leader, followers) = cluster.leader_and_followers().await;
        let target = cluster.node(followers[0]);
        let term = target.status().term;
        assert_eq!(target.transfer_leader(Some(NodeId(followers[1]))).await, Ok(NodeId(followers[1])));
        wait(&cluster.node(leader), "the old leader follows", |m| m.current_leader == Some(NodeId(followers[1]))).await;
        wait(&target, "the other one follows, too", |m| m.current_leader == Some(NodeId(followers[1]))).await;
        assert_eq!(target.status().term, term + 1);
    }
    load.wait_for_progress().await;
    assert_eq!(load.failures().await, [""; 0]);
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn leader_shutdown_fails_no_requests_elsewhere() {
    let mut cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let load = Load::start(followers.iter().map(|id| cluster.node(*id)));
    load.wait_for_progress().await;
    cluster.node(leader).resign().await;
    assert_ne!(cluster.node(leader).status().role, Role::Leader);
    Box::pin(cluster.stop_node(leader)).await;
    load.wait_for_progress().await;
    assert_eq!(load.failures().await, [""; 0]);
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn leadership_never_goes_to_ineligible_node() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let replica = cluster.node(leader);
    assert_eq!(replica.transfer_leader(Some(NodeId(9))).await, Err(TransferError::NotAVoter(NodeId(9))));
    let through_follower = cluster.node(followers[0]).transfer_leader(Some(NodeId(9))).await;
    assert_eq!(through_follower, Err(TransferError::NotAVoter(NodeId(9))));
    assert_eq!(replica.transfer_leader(Some(NodeId(leader))).await, Ok(NodeId(leader)));

    Box::pin(cluster.stop_node(followers[0])).await;
    let to_dead = replica.transfer_leader(Some(NodeId(followers[0]))).await;
    assert_eq!(to_dead, not_ready(followers[0], "it is not responding"));
    let through_follower = cluster.node(followers[1]).transfer_leader(Some(NodeId(followers[0]))).await;
    assert_eq!(through_follower, to_dead);
    assert_eq!(replica.status().role, Role::Leader);
    cluster.write(leader, "still").await;
    assert_eq!(replica.transfer_leader(None).await, Ok(NodeId(followers[1])));
}

#[tokio::test(start_paused = true)]
async fn removed_node_neither_serves_nor_disrupts() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let gone = followers[0];
    let other = followers[1];
    let removed = cluster.node(gone);
    let mut remaining = [leader, other];
    remaining.sort_unstable();
    assert_eq!(ids(cluster.node(other).remove_node(NodeId(gone)).await.unwrap()), remaining);
    // Removal is idempotent, whichever node receives the request.
    assert_eq!(ids(cluster.node(leader).remove_node(NodeId(gone)).await.unwrap()), remaining);
    until("the other node has seen the change", || ids(cluster.node(other).members().into_keys()) == remaining).await;

    until("the removed node detects its eviction", || removed.eviction_reason() == Some(EvictionReason::Removed)).await;
    assert_eq!(removed.propose(create("refused"), soon()).await.unwrap_err(), ProposeError::Unavailable);
    assert!(removed.read_barrier(soon()).await.is_err());
    let again = cluster.node(leader).add_node(NodeId(gone), member(gone)).await;
    assert!(matches!(again, Err(MembershipError::NotAllowed(why)) if why.contains("cannot be reused")));

    let mut outsider = client(&cluster, gone, leader);
    let vote = || Some(pb::Ballot { term: 1_000, node: gone, committed: false });
    let rejected = Some(Code::PermissionDenied);
    assert_eq!(code(outsider.vote(pb::VoteRequest { vote: vote(), ..Default::default() }).await), rejected);
    assert_eq!(code(outsider.pre_vote(pb::VoteRequest { vote: vote(), ..Default::default() }).await), rejected);
    assert_eq!(code(outsider.heartbeat(pb::AppendRequest { vote: vote(), ..Default::default() }).await), rejected);
    assert_eq!(code(outsider.append(futures_util::stream::empty()).await), rejected);
    assert_eq!(code(outsider.snapshot(futures_util::stream::empty()).await), rejected);
    assert_eq!(code(outsider.transfer_leader(pb::TransferLeaderRequest::default()).await), rejected);
    assert_eq!(code(outsider.read_indexes(futures_util::stream::empty()).await), rejected);
    assert_eq!(code(outsider.local_status(pb::LocalStatusRequest::default()).await), rejected);

    // The same holds after a restart.
    let term = cluster.node(leader).status().term;
    // Any remaining handle would keep the log locked.
    drop(removed);
    Box::pin(cluster.stop_node(gone)).await;
    Box::pin(cluster.start_node(gone)).await;
    until("the node detects its eviction again", || cluster.node(gone).eviction_reason().is_some()).await;
    assert_eq!(cluster.node(leader).status().term, term);
    assert_eq!(cluster.node(leader).status().role, Role::Leader);
    Box::pin(cluster.stop_node(gone)).await;
    cluster.write(other, "after").await;
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn node_removed_while_offline_does_not_disrupt() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    Box::pin(cluster.stop_node(followers[0])).await;
    cluster.node(leader).remove_node(NodeId(followers[0])).await.unwrap();
    let term = cluster.node(leader).status().term;
    // The node still believes that it is a voter and starts elections.
    Box::pin(cluster.start_node(followers[0])).await;
    let back = cluster.node(followers[0]);
    until("the node detects its eviction", || back.eviction_reason() == Some(EvictionReason::Removed)).await;
    assert!(!back.has_caught_up());
    assert_eq!(cluster.node(leader).status().term, term);
    assert_eq!(cluster.node(leader).status().role, Role::Leader);
}

#[tokio::test(start_paused = true)]
async fn leader_can_be_removed_and_replaced() {
    let mut cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let load = Load::start(followers.iter().map(|id| cluster.node(*id)));
    load.wait_for_progress().await;
    let voters = cluster.node(leader).remove_node(NodeId(leader)).await.unwrap();
    assert_eq!(ids(voters), followers);
    let removed = cluster.node(leader);
    until("the node detects its eviction", || removed.eviction_reason() == Some(EvictionReason::Removed)).await;
    Box::pin(cluster.stop_node(leader)).await;

    Box::pin(cluster.start_node(4)).await;
    let voters = cluster.node(followers[0]).add_node(NodeId(4), member(4)).await.unwrap();
    assert_eq!(ids(voters), [followers[0], followers[1], 4]);
    until("the new node has caught up", || cluster.node(4).has_caught_up()).await;
    load.wait_for_progress().await;
    assert_eq!(load.failures().await, [""; 0]);
    // The new node also knows the removed IDs.
    let reason = cluster.node(4).add_node(NodeId(leader), member(leader)).await;
    assert!(matches!(reason, Err(MembershipError::NotAllowed(_))), "{reason:?}");
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn removal_that_loses_quorum_is_rejected() {
    let mut cluster = Cluster::start_with_short_timeouts().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let replica = cluster.node(leader);
    let refused = |response: Result<_, MembershipError>, why: &str| match response {
        Err(MembershipError::NotAllowed(text)) => assert!(text.contains(why), "{text}"),
        other => panic!("{other:?}"),
    };
    refused(replica.remove_node(NodeId(0)).await, "start at 1");

    // With one of three nodes down, only that node may be removed.
    Box::pin(cluster.stop_node(followers[0])).await;
    wait(&replica, "silence", |_| {
        replica.inner.transfers.responsive_voters().is_some_and(|responsive| responsive.len() == 2)
    })
    .await;
    refused(replica.remove_node(NodeId(followers[1])).await, "no quorum");
    refused(cluster.node(followers[1]).remove_node(NodeId(followers[1])).await, "no quorum");
    cluster.write(leader, "unharmed").await;
    replica.remove_node(NodeId(followers[0])).await.unwrap();
    replica.remove_node(NodeId(followers[1])).await.unwrap();
    cluster.write(leader, "alone").await;
    refused(replica.remove_node(NodeId(leader)).await, "last voter");
}

/// A certificate was issued for the unused ID and may have been stolen since then.
#[tokio::test(start_paused = true)]
async fn removing_unused_id_bans_it_permanently() {
    let mut cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let vote =
        || pb::VoteRequest { vote: Some(pb::Ballot { term: 1, node: 4, committed: false }), ..Default::default() };
    let mut issued = client(&cluster, 4, leader);
    assert_eq!(code(issued.pre_vote(vote()).await), None);
    // Removal is idempotent, whichever node receives the request.
    for target in [followers[0], leader] {
        assert_eq!(ids(cluster.node(target).remove_node(NodeId(4)).await.unwrap()), [1, 2, 3]);
    }
    assert_eq!(ids(cluster.node(leader).members().into_keys()), [1, 2, 3]);
    for node in cluster.all() {
        wait(&node, "the id to be known", |_| node.inner.handles.view.is_removed(NodeId(4))).await;
    }
    assert_eq!(code(issued.pre_vote(vote()).await), Some(Code::PermissionDenied));
    Box::pin(cluster.start_node(4)).await;
    let added = cluster.node(leader).add_node(NodeId(4), member(4)).await;
    assert!(matches!(added, Err(MembershipError::NotAllowed(why)) if why.contains("cannot be reused")));
}

/// A crash during its removal can leave a node leading without being a voter.
#[tokio::test(start_paused = true)]
async fn demoted_leader_can_be_removed_beside_a_single_voter() {
    let cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let demoted = cluster.node(leader);
    demoted.remove_node(NodeId(followers[1])).await.unwrap();
    let demotion = ChangeMembers::RemoveVoters([NodeId(leader)].into());
    Box::pin(demoted.inner.handles.raft.change_membership(demotion, true)).await.unwrap();
    let remaining = cluster.node(followers[0]);
    let view = &remaining.inner.handles.view;
    until("one voter is left", || ids(view.voters()) == [followers[0]]).await;
    assert_eq!(view.leader(), Some(NodeId(leader)));

    assert_eq!(ids(remaining.remove_node(NodeId(leader)).await.unwrap()), [followers[0]]);
    assert_eq!(ids(view.members().into_keys()), [followers[0]]);
    cluster.write(followers[0], "alone").await;
}

/// The node acknowledges heartbeats but cannot help commit an entry.
#[tokio::test(start_paused = true)]
async fn hung_disk_does_not_count_toward_quorum() {
    let cluster = Cluster::start_with_short_timeouts().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let replica = cluster.node(leader);
    let disk = cluster.hold_disk(followers[0]).await;
    match replica.remove_node(NodeId(followers[1])).await {
        Err(MembershipError::NotAllowed(reason)) => assert!(reason.contains("no quorum"), "{reason}"),
        other => panic!("{other:?}"),
    }
    let to_hanging = replica.transfer_leader(Some(NodeId(followers[0]))).await;
    let reason = "its log is behind, or its disk is not completing writes";
    assert_eq!(to_hanging, not_ready(followers[0], reason));
    cluster.write(leader, "unharmed").await;

    drop(disk);
    replica.remove_node(NodeId(followers[1])).await.unwrap();
    cluster.write(leader, "with-the-other").await;
}

/// The most dangerous mistake that a well-meaning operator can make: starting a node with an empty disk under its old
/// ID. Such a node could vote twice in one term, and could vote for candidates that lack entries it had acknowledged.
#[tokio::test(start_paused = true)]
async fn wiped_node_is_rejected_under_old_id() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let lost = followers[0];
    cluster.write(leader, "before").await;
    cluster.stop_node(lost).await;
    std::fs::remove_dir_all(cluster.data_dir(lost)).unwrap();
    Box::pin(cluster.start_node(lost)).await;
    let empty = cluster.node(lost);
    until("the node detects its eviction", || empty.eviction_reason() == Some(EvictionReason::OtherData)).await;
    assert_eq!(empty.status().last_log, 0);
    assert_eq!(empty.status().term, 0, "it voted");
    cluster.write(leader, "after").await;
    assert_eq!(cluster.node(leader).status().role, Role::Leader);
    for target in [leader, followers[1]] {
        let again = cluster.node(target).add_node(NodeId(lost), member(lost)).await;
        let way_out = format!("remove-node {lost}");
        assert!(matches!(&again, Err(MembershipError::NotAllowed(why)) if why.contains(&way_out)), "{again:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn request_for_other_data_directory_is_rejected() {
    let cluster = Cluster::start().await;
    let mut peer = client(&cluster, 2, 3);
    let mut ask = async |data: DataId| {
        let mut request = tonic::Request::new(pb::LocalStatusRequest::default());
        request.metadata_mut().insert(DATA_METADATA, data.to_string().parse().unwrap());
        code(peer.local_status(request).await)
    };
    assert_eq!(ask(cluster.node(3).inner.handles.data).await, None);
    assert_eq!(ask(DataId([5; 16])).await, Some(Code::PermissionDenied));
    // Node 3 still has its data, so a caller that specifies a different directory is mistaken.
    assert_eq!(cluster.node(3).eviction_reason(), None);
}

#[tokio::test(start_paused = true)]
async fn node_is_ready_only_after_catching_up() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let (leader, followers) = cluster.leader_and_followers().await;
    for node in cluster.all() {
        until("all have caught up", || node.has_caught_up()).await;
    }
    Box::pin(cluster.stop_node(followers[0])).await;
    cluster.write(leader, "meanwhile").await;
    let applied = cluster.node(leader).status().applied;
    cluster.isolate(followers[0], true);
    Box::pin(cluster.start_node(followers[0])).await;
    let back = cluster.node(followers[0]);
    // The node has recovered everything it had before it stopped, but that is not enough.
    assert!(back.status().applied < applied);
    assert!(back.inner.reads.read_barrier(Instant::now() + Duration::from_millis(500)).await.is_err());
    assert!(!back.has_caught_up());
    cluster.isolate(followers[0], false);
    until("it has caught up", || back.has_caught_up()).await;
    assert!(back.status().applied >= applied);
}

#[tokio::test(start_paused = true)]
async fn node_without_log_does_not_start() {
    let mut cluster = Cluster::start().await;
    let (_, followers) = cluster.leader_and_followers().await;
    cluster.stop_node(followers[0]).await;
    std::fs::remove_dir_all(cluster.data_dir(followers[0]).join("log")).unwrap();
    let started = cluster.try_start(followers[0]).await;
    assert!(matches!(started, Err(StartError::DataDir(_))), "{started:?}");
    crate::set_aside(&cluster.data_dir(followers[0]), NodeId(4), "now").unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn unreachable_node_is_not_added() {
    let mut cluster = Cluster::start_with_short_timeouts().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let has_default_quota = || cluster.node(leader).local_state().state.default_stored_bytes().is_some();
    until("the leader has finished its own writes", has_default_quota).await;
    let before = cluster.node(leader).status().last_log;
    let target = [leader, followers[0]].map(|target| cluster.node(target));
    for rejected in join_all(target.iter().map(|target| target.add_node(NodeId(4), member(4)))).await {
        match rejected {
            Err(MembershipError::NotAllowed(why)) => {
                assert!(why.contains("cannot reach node 4 at node-4.invalid:1"), "{why}");
                assert!(why.contains("Nothing was changed"), "{why}");
            }
            other => panic!("{other:?}"),
        }
    }
    cluster.redirect(4, followers[0]);
    let misled = cluster.node(leader).add_node(NodeId(4), member(4)).await;
    let other = "cannot reach node 4 at node-4.invalid:1: that address belongs to another node";
    assert!(matches!(&misled, Err(MembershipError::NotAllowed(why)) if why.contains(other)), "{misled:?}");
    assert_eq!(cluster.node(leader).status().last_log, before);
    assert_eq!(ids(cluster.node(leader).members().into_keys()), [1, 2, 3]);
    cluster.redirect(4, 4);
    Box::pin(cluster.start_node(4)).await;
    assert_eq!(ids(cluster.node(leader).add_node(NodeId(4), member(4)).await.unwrap()), [1, 2, 3, 4]);
}

#[tokio::test(start_paused = true)]
async fn lagging_node_stays_learner_until_retry() {
    let mut cluster = Cluster::start_with_short_timeouts().await;
    let (leader, _) = cluster.leader_and_followers().await;
    Box::pin(cluster.start_node(4)).await;
    let replica = cluster.node(leader);
    let inner = &replica.inner;
    let newcomer = inner.changes.probe_joining_node(NodeId(4), &member(4)).await.unwrap();
    assert!(inner.changes.describe_add_progress(NodeId(4)).contains("was not added"));

    cluster.isolate(4, true);
    let added = inner.changes.make_voter(NodeId(4), member(4), newcomer);
    assert!(tokio::time::timeout(Duration::from_millis(500), added).await.is_err());
    assert_eq!(ids(inner.handles.view.voters()), [1, 2, 3]);
    let message = inner.changes.describe_add_progress(NodeId(4));
    assert!(message.contains("node 4 was added as a learner") && message.contains("remove-node 4"), "{message}");

    // An immediate retry is rejected. Once the node is reachable again, a retry completes the change.
    assert!(matches!(replica.add_node(NodeId(4), member(4)).await, Err(MembershipError::NotAllowed(_))));
    cluster.isolate(4, false);
    assert_eq!(ids(replica.add_node(NodeId(4), member(4)).await.unwrap()), [1, 2, 3, 4]);
}

#[tokio::test(start_paused = true)]
async fn leadership_is_not_transferred_to_stopping_nodes() {
    let cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let replica = cluster.node(leader);
    for id in &followers {
        cluster.node(*id).resign().await;
    }
    assert_eq!(replica.transfer_leader(None).await, Err(TransferError::NoEligibleVoter));
    let to_stopping = replica.transfer_leader(Some(NodeId(followers[0]))).await;
    assert_eq!(to_stopping, not_ready(followers[0], "it is shutting down or being refilled"));
    assert_eq!(replica.status().role, Role::Leader);
    cluster.write(leader, "still").await;
}

/// An audit trail whose disk is full.
struct FullTrail;

impl TrailSource for FullTrail {
    fn copy_status(&self) -> TrailCopy {
        TrailCopy { is_complete: true, ..TrailCopy::default() }
    }

    fn is_ready(&self) -> bool {
        false
    }

    fn flush_soon(&self) {}

    fn parcels_after(&self, _: &BTreeMap<NodeId, u64>) -> io::Result<Vec<TrailParcel>> {
        Err(io::ErrorKind::StorageFull.into())
    }

    fn verify(&self, _: VerifyStep, _: &State) -> BoxFuture<'_, io::Result<VerifyProgress>> {
        Box::pin(async { Err(io::ErrorKind::StorageFull.into()) })
    }
}

#[tokio::test(start_paused = true)]
async fn leader_with_failed_audit_trail_transfers_leadership() {
    let cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    for id in [leader, followers[1]] {
        cluster.node(id).register_trail(Arc::new(FullTrail));
    }
    let former = cluster.node(leader);
    let next = cluster.node(followers[0]);
    until("another leader", || next.status().role == Role::Leader).await;
    let back = next.transfer_leader(Some(NodeId(leader))).await;
    assert_eq!(back, not_ready(leader, "its audit trail is not accepting records"));
    cluster.write(leader, "through-the-former-one").await;
    assert_eq!(former.status().role, Role::Follower);
}

#[tokio::test(start_paused = true)]
async fn repeated_change_does_not_succeed_before_it_is_committed() {
    let mut cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    cluster.start_node(4).await;
    let node = cluster.node(leader);
    let newcomer = node.inner.changes.probe_joining_node(NodeId(4), &member(4)).await.unwrap();
    node.inner.changes.add_learner(NodeId(4), &member(4), newcomer).await.unwrap();
    let _hung = [cluster.hold_disk(followers[0]).await, cluster.hold_disk(followers[1]).await];
    for _ in 0..2 {
        let added = node.add_node(NodeId(4), member(4)).await;
        assert!(matches!(added, Err(MembershipError::Unfinished(_))), "{added:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn lost_response_reports_that_the_change_may_have_taken_effect() {
    let mut cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    cluster.start_node(4).await;
    // The request can only reach the leader over a connection that is already open.
    let follower = cluster.node(followers[0]);
    follower.add_node(NodeId(4), member(4)).await.unwrap();
    cluster.hold_responses(followers[0], leader, true);
    let (removed, ()) = tokio::join!(follower.remove_node(NodeId(4)), async {
        until("the node is removed", || follower.inner.handles.view.is_removed(NodeId(4))).await;
        cluster.cut(followers[0], leader, true);
    });
    let message = removed.unwrap_err().to_string();
    assert!(message.contains("may have taken effect"), "{message}");

    assert_eq!(ids(cluster.node(leader).remove_node(NodeId(4)).await.unwrap()), [1, 2, 3]);
}
