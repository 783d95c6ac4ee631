//! Tests of standbys and of changing the voters. Nodes 1 to 3 form one site, and the higher IDs the other.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::FutureExt;
use openraft::async_runtime::watch::WatchReceiver;
use state::{Command, JoinStage, Level, RevokeJoin};
use storage::scratch;
use tempfile::TempDir;
use tokio::time::Instant;
use types::NodeId;
use types::limits::REQUEST_DEADLINE;

use super::harness::{Cluster, create, enter_simulation, next_number, put_policy, soon, until, wait};
use super::join::{run, token_commands};
use super::network::Link;
use crate::base::raft::adaptive_clock;
use crate::{EvictionReason, MembershipError, NextEpoch, NextWrite, ProposeError, Retention, Tuning};

async fn voters_without_retained_log(count: u64) -> (TempDir, Cluster) {
    enter_simulation();
    let dir = scratch::directory();
    let tuning = Tuning { retention: Retention { retained_entries: 0, ..Retention::default() }, ..Tuning::default() };
    let cluster = Box::pin(Cluster::start_in_memory(dir.path(), count, tuning)).await;
    (dir, cluster)
}

/// Starts three voters, led by node 1, and three standbys.
async fn two_sites() -> (TempDir, Cluster) {
    let (dir, mut cluster) = voters_without_retained_log(3).await;
    for id in 4..=6 {
        join_standby(&mut cluster, id, None).await;
    }
    (dir, cluster)
}

pub(super) async fn join_standby(cluster: &mut Cluster, id: u64, replaces: Option<u64>) {
    Box::pin(cluster.start_node(id)).await;
    for command in token_commands(id, replaces, true) {
        run(&cluster.node(1), command).await;
    }
    let stage = || cluster.node(id).local_state().state.join(NodeId(id)).map(|join| join.stage);
    until("the standby has joined", || stage() == Some(JoinStage::Joined)).await;
}

fn ids(ids: &[u64]) -> BTreeSet<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

fn set_site_link(cluster: &Cluster, condition: Link) {
    cluster.network.change(|from, to| (from <= 3) != (to <= 3), |link| *link = condition);
}

async fn set_voters(cluster: &Cluster, via: u64, voters: &[u64]) -> Result<BTreeSet<NodeId>, MembershipError> {
    let node = cluster.node(via);
    let target = ids(voters);
    cluster.host(via).spawn(async move { node.set_voters(&target).await }).await.unwrap()
}

async fn assert_refused(cluster: &Cluster, voters: &[u64], reason: &str) {
    let result = set_voters(cluster, 2, voters).await;
    assert!(matches!(&result, Err(MembershipError::NotAllowed(why)) if why.contains(reason)), "{result:?}");
    assert_eq!(cluster.node(1).voter_ids(), ids(&[1, 2, 3]));
}

/// Requires a write and a read to succeed, each within `timeout` of virtual time.
async fn assert_serves(cluster: &Cluster, id: u64, timeout: Duration) {
    let node = cluster.node(id);
    let command = create(&format!("secret-{}", next_number())).command;
    node.propose_as_system(command, timeout).await.unwrap().outcome.unwrap();
    node.read_barrier(Instant::now() + timeout).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn voters_change_to_sets_of_any_size() {
    let (_dir, cluster) = two_sites().await;
    for voters in [&[4, 5, 6][..], &[4, 5, 6], &[1], &[4], &[1, 2, 3, 5, 6], &[1, 4], &[1, 2, 3]] {
        assert_eq!(set_voters(&cluster, 2, voters).await, Ok(ids(voters)));
        for id in 1..=6 {
            assert_serves(&cluster, id, REQUEST_DEADLINE).await;
            assert_eq!(cluster.node(id).inner.handles.view.voter_sets(), [ids(voters)]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn switch_to_a_distant_site_fails_no_request() {
    let (_dir, cluster) = two_sites().await;
    set_site_link(&cluster, Link { delay_ms: 200, ..Link::default() });
    let load = async {
        for id in (1..=6).cycle() {
            assert_serves(&cluster, id, REQUEST_DEADLINE).await;
        }
    };
    let switches = async {
        for voters in [[4, 5, 6], [1, 2, 3]] {
            assert_eq!(set_voters(&cluster, 1, &voters).await, Ok(ids(&voters)));
        }
    };
    tokio::select! {
        () = Box::pin(load) => unreachable!(),
        () = switches => {}
    }
}

#[tokio::test(start_paused = true)]
async fn failed_voter_is_demoted_first() {
    let (_dir, mut cluster) = two_sites().await;
    cluster.crash(3);
    assert_eq!(set_voters(&cluster, 2, &[1]).await, Ok(ids(&[1])));
}

#[tokio::test(start_paused = true)]
async fn nothing_changes_unless_every_target_is_ready() {
    let (_dir, mut cluster) = two_sites().await;
    assert_refused(&cluster, &[], "at least one voter").await;
    assert_refused(&cluster, &[4, 5, 9], "node 9 is not a member").await;
    let disk = cluster.hold_disk(6).await;
    assert_refused(&cluster, &[4, 5, 6], "node 6 cannot vote: its log is behind").await;
    drop(disk);
    cluster.crash(6);
    assert_refused(&cluster, &[4, 5, 6], "node 6 cannot vote: it is not responding").await;
}

#[tokio::test(start_paused = true)]
async fn pending_join_blocks_a_switch() {
    let (_dir, cluster) = two_sites().await;
    let leader = cluster.node(1);
    let [replacement, _] = token_commands(7, Some(3), false);
    run(&leader, replacement).await;
    assert_refused(&cluster, &[4, 5, 6], "join-token revoke 7").await;
    run(&leader, Command::RevokeJoin(RevokeJoin { node: NodeId(7) })).await;
    for command in token_commands(8, None, true) {
        run(&leader, command).await;
    }
    assert_refused(&cluster, &[4, 5, 6], "join-token revoke 8").await;
}

#[tokio::test(start_paused = true)]
async fn replacement_of_a_standby_is_a_standby() {
    let (_dir, mut cluster) = two_sites().await;
    cluster.crash(6);
    join_standby(&mut cluster, 7, Some(6)).await;
    let roster = cluster.node(1).roster();
    assert_eq!(roster.voters, ids(&[1, 2, 3]));
    assert!(roster.members.into_keys().eq(ids(&[1, 2, 3, 4, 5, 7])));
}

#[tokio::test(start_paused = true)]
async fn cancelled_switch_leaves_no_joint_membership() {
    let (_dir, cluster) = two_sites().await;
    let leader = cluster.node(1);
    let target = ids(&[4, 5, 6]);
    tokio::select! {
        _ = leader.set_voters(&target) => unreachable!(),
        _ = wait(&leader, "a joint membership", |m| m.membership_config.voter_ids().count() == 4) => {}
    }
    wait(&leader, "one set of voters", |m| m.membership_config.voter_ids().count() == 3).await;
    assert_eq!(set_voters(&cluster, 5, &[1, 2, 3]).await, Ok(ids(&[1, 2, 3])));
}

#[tokio::test(start_paused = true)]
async fn distant_standby_answers_heartbeats_and_does_not_slow_the_voters() {
    let (_dir, cluster) = two_sites().await;
    set_site_link(&cluster, Link { delay_ms: 400, ..Link::default() });
    let metrics = cluster.node(1).inner.handles.raft.metrics();
    let last_heartbeat = || metrics.borrow_watched().heartbeat.as_ref().unwrap()[&NodeId(4)];
    for _ in 0..10 {
        let before = last_heartbeat();
        until("the standby answers a heartbeat", || last_heartbeat() != before).await;
    }
    assert_eq!(cluster.host(1).spawn(async { adaptive_clock::current() }).await.unwrap(), 1);
    assert_serves(&cluster, 2, Duration::from_millis(200)).await;
    assert_serves(&cluster, 4, REQUEST_DEADLINE).await;
}

#[tokio::test(start_paused = true)]
async fn unreachable_site_holds_nothing_back() {
    let (_dir, mut cluster) = two_sites().await;
    set_site_link(&cluster, Link { holds_requests: true, holds_responses: true, ..Link::default() });
    cluster.write(1, "during-the-cut").await;
    let leader = cluster.node(1);
    let checkpoint = leader.checkpoint().await.unwrap();
    wait(&leader, "the log is purged", |m| m.purged.is_some_and(|id| id.index >= checkpoint)).await;
    for id in 1..=3 {
        assert_serves(&cluster, id, Duration::from_millis(200)).await;
    }
    assert!(leader.agreed_time().is_some());
    assert!(cluster.node(4).read_barrier(Instant::now() + REQUEST_DEADLINE).await.is_err());
    let refusal = Box::pin(leader.revert_upgrade(Level::NEWEST)).await.unwrap_err().to_string();
    assert!(refusal.contains("node 4 is not responding"), "{refusal}");
    let refusal = set_voters(&cluster, 4, &[4, 5, 6]).await.unwrap_err().to_string();
    assert!(refusal.contains("conclave cluster recover"), "{refusal}");

    cluster.crash(1);
    assert_serves(&cluster, 2, REQUEST_DEADLINE).await;
    set_site_link(&cluster, Link::default());
    until("the standby serves again", || cluster.node(4).has_quorum()).await;
    assert!(cluster.sees(4, "during-the-cut").await);
}

#[tokio::test(start_paused = true)]
async fn fenced_sole_voter_acknowledges_nothing() {
    let cluster = Cluster::start().await;
    set_voters(&cluster, 1, &[1]).await.unwrap();
    let epoch = NextEpoch::from_parts(2, 1).unwrap();
    cluster.node(1).inner.handles.eviction.evict(EvictionReason::Superseded(epoch));
    assert!(matches!(cluster.propose_on(1, create("lost")).await, Err(ProposeError::Unavailable)));
}

#[tokio::test(start_paused = true)]
async fn standby_catches_up_over_a_narrow_link() {
    let (_dir, mut cluster) = voters_without_retained_log(1).await;
    join_standby(&mut cluster, 4, None).await;
    let leader = cluster.node(1);
    for needs_snapshot in [false, true] {
        set_site_link(&cluster, Link { is_cut: true, ..Link::default() });
        // This takes 40 seconds to cross the link, which is longer than any timeout for a ping or a reply.
        for _ in 0..30 {
            let name = format!("secret-{}", next_number());
            let created = cluster.write(1, &name).await.index;
            let policy: String = std::iter::repeat_with(fastrand::alphanumeric).take(20_000).collect();
            cluster.propose_on(1, put_policy(&name, &policy, created)).await.unwrap().outcome.unwrap();
        }
        let last = leader.status().applied;
        if needs_snapshot {
            leader.checkpoint().await.unwrap();
            wait(&leader, "the log is purged", |m| m.purged.is_some_and(|id| id.index >= last)).await;
        }
        set_site_link(&cluster, Link { bytes_per_ms: Some(15), ..Link::default() });
        let publisher = cluster.node(4).inner.handles.publisher.clone();
        let caught_up = tokio::time::timeout(Duration::from_mins(2), publisher.applied_at_least(last)).await;
        assert!(caught_up.is_ok(), "snapshot: {needs_snapshot}");
    }
}

#[tokio::test(start_paused = true)]
async fn cut_off_standby_refuses_a_write_as_not_applied() {
    let (_dir, cluster) = two_sites().await;
    cluster.write(4, "before").await;
    set_site_link(&cluster, Link { holds_requests: true, holds_responses: true, ..Link::default() });
    let standby = cluster.node(4);
    until("the standby has no quorum", || !standby.has_quorum()).await;
    let result = standby.propose(create("refused"), soon()).now_or_never();
    assert!(matches!(result, Some(Err(ProposeError::Unavailable))), "{result:?}");
}

#[tokio::test(start_paused = true)]
async fn every_node_dates_the_first_write_that_a_standby_lacks() {
    let (_dir, mut cluster) = two_sites().await;
    let next_write = async |cluster: &Cluster, id, index| {
        let node = cluster.node(id);
        cluster.host(id).spawn(async move { node.next_write(index).await }).await.unwrap()
    };
    cluster.cut(1, 4, true);
    let leader = cluster.node(1);
    let missed = cluster.write(1, "missed").await.index;
    let at = leader.local_state().state.time();
    cluster.write(1, "later").await;
    cluster.crash(2);
    Box::pin(cluster.start_node(2)).await;
    assert!(cluster.sees(2, "later").await);
    for id in [1, 2, 4] {
        assert_eq!(next_write(&cluster, id, missed - 1).await, Some(NextWrite::At(at)), "node {id}");
        assert_eq!(next_write(&cluster, id, u64::MAX).await, Some(NextWrite::None), "node {id}");
    }
    leader.checkpoint().await.unwrap();
    wait(&leader, "the log is purged", |m| m.purged.is_some_and(|id| id.index >= missed)).await;
    assert_eq!(next_write(&cluster, 4, missed - 1).await, Some(NextWrite::Purged));
}
