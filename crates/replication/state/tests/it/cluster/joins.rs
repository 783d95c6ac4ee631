//! Join tokens.

use state::{
    AdvanceJoin, Applied, Command, CreateJoin, JoinStage, JoiningMember, Level, Outcome, RedeemJoin, Refusal,
    RevokeJoin, SetLevel,
};
use types::{ErrorCode, NodeId, limits};

use crate::support::node::{Node, refused};

const HOUR_MS: u64 = 3_600_000;
const SECRET: [u8; 32] = [7; 32];

fn create(node: &mut Node, id: u64, replaces: Option<u64>) -> Outcome {
    create_with_role(node, id, replaces, false)
}

fn create_with_role(node: &mut Node, id: u64, replaces: Option<u64>, standby: bool) -> Outcome {
    let hosts = vec!["host".into()];
    let replaces = replaces.map(NodeId);
    node.run(Command::CreateJoin(CreateJoin {
        node: NodeId(id),
        secret_hash: SECRET,
        hosts,
        replaces,
        ttl_seconds: 3_600,
        creator: None,
        standby,
    }))
}

fn redemption(id: u64, key: u8, port: u16) -> RedeemJoin {
    let peer_address = format!("host:{port}").into();
    let client_address = format!("host:{}", port + 1).into();
    let member = JoiningMember { public_key: vec![key; 65], peer_address, client_address, source: "192.0.2.1".into() };
    RedeemJoin { node: NodeId(id), secret_hash: SECRET, member }
}

fn redeem(node: &mut Node, id: u64, key: u8, port: u16) -> Outcome {
    node.run(Command::RedeemJoin(redemption(id, key, port)))
}

fn revoke(node: &mut Node, id: u64) -> Outcome {
    node.run(Command::RevokeJoin(RevokeJoin { node: NodeId(id) }))
}

fn advance(node: &mut Node, id: u64, from: JoinStage, to: JoinStage) -> Outcome {
    node.run(Command::AdvanceJoin(AdvanceJoin { node: NodeId(id), from, to, problem: None }))
}

fn stage(node: &Node, id: u64) -> JoinStage {
    node.state.join(NodeId(id)).unwrap().stage
}

#[test]
fn token_is_bound_to_the_first_key_and_its_addresses() {
    let node = &mut Node::at_newest_level();
    create(node, 2, None).unwrap();
    assert_eq!(create(node, 2, None), Err(Refusal::Conflict));
    let guess = RedeemJoin { secret_hash: [8; 32], ..redemption(2, 1, 10) };
    assert_eq!(node.run(Command::RedeemJoin(guess)), Err(Refusal::Conflict));

    assert_eq!(redeem(node, 2, 1, 10), Ok(Applied::Noted));
    node.pass(2 * HOUR_MS);
    assert_eq!(redeem(node, 2, 1, 10), Ok(Applied::Noted));
    assert_eq!(redeem(node, 2, 9, 10), Err(Refusal::Conflict));
    assert!(refused(&redeem(node, 2, 1, 20)).1.contains("same ports"));

    create(node, 3, None).unwrap();
    assert!(refused(&redeem(node, 3, 2, 10)).1.contains("Node 2 is already joining"));
}

#[test]
fn expired_or_revoked_token_cannot_be_redeemed() {
    let node = &mut Node::at_newest_level();
    create(node, 2, None).unwrap();
    create(node, 3, None).unwrap();
    revoke(node, 2).unwrap();
    assert_eq!(redeem(node, 2, 1, 10), Err(Refusal::Conflict));
    node.pass(HOUR_MS);
    assert_eq!(redeem(node, 3, 1, 10), Err(Refusal::Conflict));
}

#[test]
fn revocation_and_promotion_exclude_each_other() {
    let node = &mut Node::at_newest_level();
    for id in [2, 3] {
        create(node, id, None).unwrap();
        redeem(node, id, 1, 10 * u16::try_from(id).unwrap()).unwrap();
        advance(node, id, JoinStage::Starting, JoinStage::CatchingUp).unwrap();
    }
    revoke(node, 2).unwrap();
    assert_eq!(advance(node, 2, JoinStage::CatchingUp, JoinStage::Promoting), Err(Refusal::Conflict));
    advance(node, 3, JoinStage::CatchingUp, JoinStage::Promoting).unwrap();
    assert!(refused(&revoke(node, 3)).1.contains("remove-node 3"));
}

#[test]
fn node_has_one_replacement_at_a_time() {
    let node = &mut Node::at_newest_level();
    create(node, 4, Some(1)).unwrap();
    create(node, 5, Some(1)).unwrap();
    assert_eq!(stage(node, 4), JoinStage::Revoked);
    redeem(node, 5, 1, 10).unwrap();
    assert!(refused(&create(node, 6, Some(1))).1.contains("Node 5 is already replacing node 1"));
    revoke(node, 5).unwrap();
    create(node, 6, Some(1)).unwrap();
}

#[test]
fn table_is_bounded_and_old_records_are_dropped() {
    let node = &mut Node::at_newest_level();
    let limit = limits::JOIN_TOKENS as u64;
    (1..=limit).for_each(|id| _ = create(node, id, None).unwrap());
    assert_eq!(refused(&create(node, limit + 1, None)).0, ErrorCode::LimitExceeded);
    redeem(node, 1, 1, 10).unwrap();
    node.pass(HOUR_MS);
    create(node, limit + 1, None).unwrap();
    assert_eq!(node.state.joins().count(), limits::JOIN_TOKENS);
    node.pass(25 * HOUR_MS);
    create(node, limit + 2, None).unwrap();
    assert_eq!(Vec::from_iter(node.state.joins().map(|join| join.node.0)), [1, limit + 2]);
}

#[test]
fn downgrade_to_level_3_keeps_joins() {
    let node = &mut Node::at_level(Level(4));
    create(node, 2, None).unwrap();
    create(node, 3, None).unwrap();
    redeem(node, 2, 1, 10).unwrap();
    node.run(Command::SetLevel(SetLevel { from: Level(4), to: Level(3), held: true })).unwrap();
    assert_eq!(node.state.joins().count(), 2);
}

#[test]
fn only_a_join_in_progress_blocks_a_downgrade() {
    let node = &mut Node::at_level(Level(3));
    let downgrade = || Command::SetLevel(SetLevel { from: Level(3), to: Level(2), held: true });
    create(node, 2, None).unwrap();
    create(node, 3, None).unwrap();
    redeem(node, 2, 1, 10).unwrap();
    node.run(downgrade()).unwrap_err();

    revoke(node, 2).unwrap();
    advance(node, 2, JoinStage::Revoking, JoinStage::Revoked).unwrap();
    node.run(downgrade()).unwrap();
    assert_eq!(node.state.joins().count(), 0);
    assert!(refused(&create(node, 4, None)).1.contains("upgrade finalize"));
}

#[test]
fn downgrade_never_turns_a_standby_token_into_a_voter_token() {
    let node = &mut Node::at_level(Level(5));
    let downgrade = || Command::SetLevel(SetLevel { from: Level(5), to: Level(4), held: true });
    create_with_role(node, 2, None, true).unwrap();
    create_with_role(node, 3, None, true).unwrap();
    create(node, 4, None).unwrap();
    redeem(node, 2, 1, 10).unwrap();
    node.run(downgrade()).unwrap_err();

    advance(node, 2, JoinStage::Starting, JoinStage::Joined).unwrap();
    node.run(downgrade()).unwrap();
    assert_eq!([2, 3, 4].map(|id| stage(node, id)), [JoinStage::Joined, JoinStage::Revoked, JoinStage::Unused]);
    assert!(node.state.joins().all(|join| !join.standby));
    assert!(refused(&create_with_role(node, 5, None, true)).1.contains("upgrade finalize"));
}
