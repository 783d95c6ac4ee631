//! Strategies for join tokens.

use std::sync::Arc;

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use state::{
    AdvanceJoin, Command, CreateJoin, Join, JoinCreator, JoinStage, JoiningMember, Parent, Record, RecordKey,
    RecordKind, RedeemJoin, RevokeJoin,
};
use types::NodeId;

use super::{text, timestamp};

fn node() -> impl Strategy<Value = NodeId> {
    any::<u64>().prop_map(NodeId)
}

fn name() -> impl Strategy<Value = Arc<str>> {
    "[a-z0-9.:]{1,40}".prop_map(Arc::from)
}

fn stage() -> impl Strategy<Value = JoinStage> {
    use JoinStage::{CatchingUp, Joined, Promoting, Revoked, Revoking, Starting, Unused};
    select(vec![Unused, Starting, CatchingUp, Promoting, Joined, Revoking, Revoked])
}

fn member() -> impl Strategy<Value = JoiningMember> {
    (vec(any::<u8>(), 65), name(), name(), name()).prop_map(|(public_key, peer_address, client_address, source)| {
        JoiningMember { public_key, peer_address, client_address, source }
    })
}

fn creator() -> impl Strategy<Value = JoinCreator> {
    let parent = prop_oneof![
        super::account().prop_map(Parent::Root),
        (super::some_text(), super::some_text()).prop_map(|(provider, subject)| Parent::Subject { provider, subject }),
    ];
    (any::<u64>(), vec(parent, 0..3)).prop_map(|(authenticated_at, parents)| JoinCreator { authenticated_at, parents })
}

fn create() -> impl Strategy<Value = CreateJoin> {
    (node(), any::<([u8; 32], u64, bool)>(), vec(name(), 1..3), option::of(node()), option::of(creator())).prop_map(
        |(node, (secret_hash, ttl_seconds, standby), hosts, replaces, creator)| CreateJoin {
            node,
            secret_hash,
            hosts,
            replaces,
            ttl_seconds,
            creator,
            standby,
        },
    )
}

pub(super) fn command() -> impl Strategy<Value = Command> {
    prop_oneof![
        create().prop_map(Command::CreateJoin),
        (node(), any::<[u8; 32]>(), member()).prop_map(|(node, secret_hash, member)| Command::RedeemJoin(RedeemJoin {
            node,
            secret_hash,
            member
        })),
        node().prop_map(|node| Command::RevokeJoin(RevokeJoin { node })),
        (node(), stage(), stage(), text()).prop_map(|(node, from, to, problem)| Command::AdvanceJoin(AdvanceJoin {
            node,
            from,
            to,
            problem
        })),
    ]
}

pub(super) fn record() -> impl Strategy<Value = (RecordKey, Record)> {
    let times = (timestamp(), timestamp(), option::of(timestamp()));
    (create(), stage(), times, option::of(member()), text()).prop_map(
        |(create, stage, (expires, since, redeemed), member, problem)| {
            let CreateJoin { node, secret_hash, hosts, replaces, creator, standby, .. } = create;
            let join = Join {
                node,
                secret_hash,
                hosts,
                replaces,
                expires,
                stage,
                since,
                member,
                redeemed,
                problem,
                creator,
                standby,
            };
            (RecordKey { kind: RecordKind::Join, id: node.0, part: 0 }, Record::Join(Arc::new(join)))
        },
    )
}
