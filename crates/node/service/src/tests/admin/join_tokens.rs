//! Tests of join token management: validation, permissions, ID assignment and secrecy.

use std::time::SystemTime;

use api::join_tokens::{CreateJoinTokenInput, ListJoinTokensInput, RevokeJoinTokenInput};
use key_service::SealedKind;
use net::pki::CertificateAuthority;
use state::{
    AuthorityRole, Boots, Command, DataId, IdentityChange, JoinStage, JoiningMember, NewAuthority, Owner, RedeemJoin,
    RegisterBoot, SetAuthorities,
};
use types::{ErrorCode, NodeId};

use crate::admin::join::use_cases::{CreateJoinToken, ListJoinTokens, RevokeJoinToken};
use crate::tests::support::principals::People;
use crate::tests::support::world::{World, account};

/// Gives the cluster its CAs and one member, node 3.
fn prepare(world: &World) {
    let authority = |role| {
        let authority = CertificateAuthority::create("CA", SystemTime::now()).unwrap();
        let key = world.barrier.seal(SealedKind::AuthorityKey, b"unused", b"key").into();
        NewAuthority { role, number: 1, certificate: authority.to_pem().0.into(), key, by_former: None }
    };
    let authorities = [AuthorityRole::Node, AuthorityRole::Server].map(authority).into();
    let boot = RegisterBoot { node: NodeId(3), data: DataId([3; 16]), boots: Boots::new(1, vec![7]).unwrap() };
    for command in [Command::SetAuthorities(SetAuthorities { authorities }), Command::RegisterBoot(boot)] {
        world.cluster.lock().commit(command).unwrap();
    }
}

fn input() -> CreateJoinTokenInput {
    CreateJoinTokenInput { hosts: Some(vec!["node.example.com".to_owned()]), ..Default::default() }
}

#[tokio::test]
async fn ids_follow_members_tokens_and_offline_nodes() {
    let world = World::new();
    assert_eq!(world.write::<CreateJoinToken>(input()).await.unwrap_err().code, ErrorCode::ServiceUnavailable);
    prepare(&world);
    let mut ids = Vec::new();
    for highest_issued_id in [None, Some(2), Some(9), None] {
        let input = CreateJoinTokenInput { highest_issued_id, ..input() };
        ids.push(world.write::<CreateJoinToken>(input).await.unwrap().id.0);
    }
    assert_eq!(ids, [4, 5, 10, 11]);
}

#[tokio::test]
async fn token_records_the_role() {
    let world = World::new();
    prepare(&world);
    for standby in [true, false] {
        let input = CreateJoinTokenInput { standby: Some(standby), ..input() };
        let created = world.write::<CreateJoinToken>(input).await.unwrap();
        assert_eq!(created.standby, standby);
        assert_eq!(world.state().join(created.id).unwrap().standby, standby);
    }
}

#[tokio::test]
async fn invalid_requests_are_rejected() {
    let world = World::new();
    prepare(&world);
    let hosts = |hosts: &[&str]| CreateJoinTokenInput {
        hosts: Some(hosts.iter().map(ToString::to_string).collect()),
        ..input()
    };
    for invalid in [
        hosts(&[]),
        hosts(&["node", "two words"]),
        hosts(&["node"; 17]),
        CreateJoinTokenInput { ttl_seconds: Some(0), ..input() },
        CreateJoinTokenInput { ttl_seconds: Some(86_401), ..input() },
        CreateJoinTokenInput { highest_issued_id: Some(-1), ..input() },
        CreateJoinTokenInput { standby: Some(true), replaces: Some(3), ..input() },
    ] {
        assert_eq!(world.write::<CreateJoinToken>(invalid).await.unwrap_err().code, ErrorCode::Validation);
    }
    assert_eq!(world.state().joins().count(), 0);
}

#[tokio::test]
async fn replacement_also_needs_permission_to_remove() {
    let people = People::new();
    prepare(&people.world);
    let replacement = || CreateJoinTokenInput { replaces: Some(3), ..input() };
    people.allow("conclave:RemoveNode", "*");
    assert_eq!(people.write::<CreateJoinToken>(input()).await.unwrap_err().code, ErrorCode::AccessDenied);
    people.allow("conclave:AddNode", "*");
    people.write::<CreateJoinToken>(input()).await.unwrap();
    assert_eq!(people.write::<CreateJoinToken>(replacement()).await.unwrap_err().code, ErrorCode::AccessDenied);
    let revoked = people.write::<RevokeJoinToken>(RevokeJoinTokenInput { id: Some(4) }).await;
    assert_eq!(revoked.unwrap_err().code, ErrorCode::AccessDenied);
    people.allow("conclave:*", "*");
    people.write::<CreateJoinToken>(replacement()).await.unwrap();
}

#[tokio::test]
async fn token_is_not_recorded_and_does_not_survive_a_restore() {
    let world = World::new();
    prepare(&world);
    let created = world.write::<CreateJoinToken>(input()).await.unwrap();
    let recorded = format!("{:?} {created:?}", world.trail.records().pop().unwrap().record);
    assert!(recorded.contains("node.example.com") && !recorded.contains("cj1."), "{recorded}");

    let statuses = async || {
        let listed = world.read::<ListJoinTokens>(ListJoinTokensInput::default()).await.unwrap();
        Vec::from_iter(listed.tokens.iter().map(|token| token.status))
    };
    assert_eq!(statuses().await, ["unused"]);
    world.pass_hours(2);
    assert_eq!(statuses().await, ["expired"]);
    world.cluster.lock().start_epoch();
    assert_eq!(world.state().joins().count(), 0);
}

#[tokio::test]
async fn revoking_the_creator_revokes_tokens_and_cancels_joins() {
    let people = People::new();
    let world = &people.world;
    prepare(world);
    people.allow("conclave:AddNode", "*");
    world.write::<CreateJoinToken>(input()).await.unwrap();
    people.write::<CreateJoinToken>(input()).await.unwrap();
    let node = people.write::<CreateJoinToken>(input()).await.unwrap().id;
    let member = JoiningMember {
        public_key: vec![1],
        peer_address: "node:1".into(),
        client_address: "node:2".into(),
        source: "".into(),
    };
    let redeem = RedeemJoin { node, secret_hash: world.state().join(node).unwrap().secret_hash, member };
    world.cluster.lock().commit(Command::RedeemJoin(redeem)).unwrap();
    let stages = || Vec::from_iter(world.cluster.lock().committed_state().joins().map(|join| join.stage));

    people.change(IdentityChange::RevokeSessions(people.user)).unwrap();
    assert_eq!(stages(), [JoinStage::Unused, JoinStage::Revoked, JoinStage::Revoking]);
    let id = world.state().access_keys_of(&Owner::Root(account())).next().unwrap().id.clone();
    people.change(IdentityChange::UpdateAccessKey { id, active: false }).unwrap();
    assert_eq!(stages()[0], JoinStage::Revoked);
}
