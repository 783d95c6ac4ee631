//! Tests of the leader's side of a join.

use std::collections::BTreeSet;

use openraft::ChangeMembers;
use state::{AdvanceJoin, Command, CreateJoin, JoinStage, JoiningMember, RedeemJoin, RevokeJoin};
use types::NodeId;

use super::harness::{Cluster, LIMIT, member, until, wait};
use crate::{Member, MembershipError, Replica};

const NEW: NodeId = NodeId(4);

pub(super) async fn run(replica: &Replica, command: Command) {
    replica.propose_as_system(command, LIMIT).await.unwrap().outcome.unwrap();
}

/// Creates and redeems a token for node 4.
async fn redeem(replica: &Replica, replaces: Option<u64>) {
    for command in token_commands(NEW.0, replaces, false) {
        run(replica, command).await;
    }
}

/// Returns the commands that create and redeem a token.
pub(super) fn token_commands(id: u64, replaces: Option<u64>, standby: bool) -> [Command; 2] {
    let secret_hash = [7; 32];
    let hosts = vec![format!("node-{id}.invalid").into()];
    let replaces = replaces.map(NodeId);
    let create = Command::CreateJoin(CreateJoin {
        node: NodeId(id),
        secret_hash,
        hosts,
        replaces,
        // Outlasts the suspensions and clock steps of the simulation.
        ttl_seconds: 1_000 * 86_400,
        creator: None,
        standby,
    });
    let Member { peer_address, client_address } = member(id);
    let member = JoiningMember {
        public_key: vec![4],
        peer_address: peer_address.into(),
        client_address: client_address.into(),
        source: "127.0.0.1".into(),
    };
    [create, Command::RedeemJoin(RedeemJoin { node: NodeId(id), secret_hash, member })]
}

async fn until_stage(replica: &Replica, stage: JoinStage) {
    until(stage.name(), || replica.local_state().state.join(NEW).is_some_and(|join| join.stage == stage)).await;
}

/// Waits until the members are exactly `ids`, and all of them vote.
async fn until_voters(replica: &Replica, ids: impl IntoIterator<Item = u64>) {
    let ids: BTreeSet<NodeId> = ids.into_iter().map(NodeId).collect();
    until("the expected voters", || {
        let roster = replica.roster();
        roster.voters == ids && roster.members.keys().eq(&ids)
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn next_leader_promotes_a_node_that_starts_late() {
    let mut cluster = Cluster::start_with_short_timeouts().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let observer = cluster.node(followers[0]);
    redeem(&observer, None).await;
    until("a problem", || observer.local_state().state.join(NEW).is_some_and(|join| join.problem.is_some())).await;
    assert_eq!(observer.members().len(), 3);
    let by_hand = observer.add_node(NEW, member(4)).await;
    assert!(matches!(&by_hand, Err(MembershipError::NotAllowed(why)) if why.contains("reserved")), "{by_hand:?}");

    cluster.stop_node(leader).await;
    cluster.start_node(4).await;
    until_stage(&observer, JoinStage::Joined).await;
    until_voters(&observer, 1..=4).await;
    assert_eq!(observer.local_state().state.join(NEW).unwrap().problem, None);
}

#[tokio::test(start_paused = true)]
async fn learner_that_cannot_persist_is_not_promoted_and_can_be_revoked() {
    let mut cluster = Cluster::start_with_short_timeouts().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let replica = cluster.node(leader);
    cluster.start_node(4).await;
    let disk = cluster.hold_disk(4).await;
    redeem(&replica, Some(followers[0])).await;
    until_stage(&replica, JoinStage::CatchingUp).await;
    cluster.write(leader, "meanwhile").await;
    assert_eq!(replica.roster().voters.len(), 3);

    run(&replica, Command::RevokeJoin(RevokeJoin { node: NEW })).await;
    until_stage(&replica, JoinStage::Revoked).await;
    until_voters(&replica, 1..=3).await;
    assert_eq!(replica.roster().highest_id, 4, "the ID is retired");
    drop(disk);
}

#[tokio::test(start_paused = true)]
async fn leader_is_replaced() {
    let mut cluster = Cluster::start_with_short_timeouts().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let observer = cluster.node(followers[0]);
    cluster.start_node(4).await;
    redeem(&observer, Some(leader)).await;
    until_stage(&observer, JoinStage::Joined).await;
    until_voters(&observer, followers.into_iter().chain([4])).await;
}

#[tokio::test(start_paused = true)]
async fn abandoned_joint_change_is_completed() {
    let mut cluster = Cluster::start_with_short_timeouts().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let replica = cluster.node(leader);
    let old = followers[0];
    cluster.start_node(4).await;
    let disk = cluster.hold_disk(4).await;
    redeem(&replica, Some(old)).await;
    until_stage(&replica, JoinStage::CatchingUp).await;

    // Start the swap as the leader would, and abandon it between its two entries.
    let turn = replica.inner.changes.changing.lock().await;
    let from = JoinStage::CatchingUp;
    let to = JoinStage::Promoting;
    let stall = cluster.hold_disk(followers[1]).await;
    let voters = BTreeSet::from([NodeId(leader), NodeId(followers[1]), NEW]);
    tokio::select! {
        _ = replica.inner.handles.raft.change_membership(ChangeMembers::ReplaceAllVoters(voters), true) => unreachable!(),
        _ = wait(&replica, "a joint configuration", |m| m.membership_config.voter_ids().count() == 4) => {}
    }
    drop((disk, stall));
    let advance = Command::AdvanceJoin(AdvanceJoin { node: NEW, from, to, problem: None });
    // The leader may get there first.
    let _either = replica.propose_as_system(advance, LIMIT).await;
    drop(turn);

    until_stage(&replica, JoinStage::Joined).await;
    until_voters(&replica, [leader, followers[1], 4]).await;
}

#[tokio::test(start_paused = true)]
async fn learner_without_a_token_stays_a_learner() {
    let mut cluster = Cluster::start_with_short_timeouts().await;
    let (leader, _) = cluster.leader_and_followers().await;
    let replica = cluster.node(leader);
    cluster.start_node(4).await;
    let newcomer = replica.inner.changes.probe_joining_node(NEW, &member(4)).await.unwrap();
    replica.inner.changes.add_learner(NEW, &member(4), newcomer).await.unwrap();

    // Give the leader's task a join to work on. Its node does not exist.
    let node = NodeId(5);
    let secret_hash = [7; 32];
    let hosts = vec!["127.0.0.1".into()];
    run(
        &replica,
        Command::CreateJoin(CreateJoin {
            node,
            secret_hash,
            hosts,
            replaces: None,
            ttl_seconds: 60,
            creator: None,
            standby: false,
        }),
    )
    .await;
    let address = || "not an address".into();
    let member =
        JoiningMember { public_key: vec![5], peer_address: address(), client_address: address(), source: address() };
    run(&replica, Command::RedeemJoin(RedeemJoin { node, secret_hash, member })).await;
    until("a problem", || replica.local_state().state.join(node).is_some_and(|join| join.problem.is_some())).await;
    cluster.converge().await;
    assert_eq!((replica.roster().members.len(), replica.roster().voters.len()), (4, 3));
}
