//! Revoking a key, or the sessions of a user or role, reaches all descendants.

use state::{IdentityChange, NewRole, Owner};
use types::{AccessKeyId, ApiError, ErrorCode, IamPath, IdentityKind, PolicyName, RoleName, UniqueId, limits};

use super::sessions::in_session;
use crate::iam::messages::{RevokeRoleSessionsInput, RevokeUserSessionsInput};
use crate::iam::{RevokeRoleSessions, RevokeUserSessions};
use crate::pipeline::caller::Caller;
use crate::secrets::CreateSecret;
use crate::secrets::messages::CreateSecretInput;
use crate::sts::messages::{AssumeRoleInput, Credentials, GetCallerIdentityInput, GetSessionTokenInput};
use crate::sts::operations::{AssumeRole, GetCallerIdentity, GetSessionToken};
use crate::tests::sign_in::session::{code, people};
use crate::tests::support::principals::{People, USER_KEY, id, put};
use crate::tests::support::world::{caller, seal_named_key, signed, text};

/// Creates a role that anybody in the account may assume.
pub(crate) fn create_role(people: &People, name: &str) -> UniqueId {
    let trust = r#"{"Statement":{"Effect":"Allow","Principal":{"AWS":"*"},"Action":"sts:AssumeRole"}}"#.into();
    let id = UniqueId::new(IdentityKind::Role, key_service::random());
    let name = RoleName::parse(name).unwrap();
    let path = IamPath::root();
    let role =
        NewRole { id, name, path, trust, description: None, max_session_secs: 3_600, boundary: None, tags: Vec::new() };
    people.change(IdentityChange::CreateRole(role)).unwrap();
    id
}

pub(crate) async fn try_assume(people: &People, caller: &Caller, role: &str) -> Result<Credentials, ApiError> {
    let role_arn = Some(format!("arn:aws:iam::123456789012:role/{role}"));
    let input = AssumeRoleInput { role_arn, role_session_name: text("job"), ..Default::default() };
    Ok(people.world.pipeline.write::<AssumeRole>(caller, input).await?.output.credentials)
}

pub(crate) async fn assume(people: &People, caller: &Caller, role: &str) -> Caller {
    in_session(&try_assume(people, caller, role).await.unwrap())
}

pub(crate) async fn is_valid(people: &People, caller: &Caller) -> bool {
    people.world.pipeline.read::<GetCallerIdentity>(caller, GetCallerIdentityInput {}).await.is_ok()
}

async fn revoke_user(people: &People, name: &str) -> Result<(), ApiError> {
    people.world.write::<RevokeUserSessions>(RevokeUserSessionsInput { user_name: text(name) }).await
}

fn delete_ann(people: &People) {
    people
        .change(IdentityChange::DeleteInlinePolicy { of: people.user, name: PolicyName::parse("own").unwrap() })
        .unwrap();
    people.change(IdentityChange::DeleteAccessKey(AccessKeyId::parse(USER_KEY).unwrap())).unwrap();
    people.change(IdentityChange::DeleteUser(people.user)).unwrap();
}

#[tokio::test]
async fn revocation_and_deletion_each_end_derived_sessions() {
    #[derive(Clone, Copy, Debug, PartialEq)]
    enum Step {
        Revoke,
        Delete,
        Recreate,
    }
    use Step::{Delete, Recreate, Revoke};
    for steps in [[Revoke, Delete, Recreate], [Delete, Revoke, Recreate], [Delete, Recreate, Revoke]] {
        for is_user in [true, false] {
            let people = people();
            let [first, _] = ["first", "second"].map(|name| create_role(&people, name));
            let session = assume(&people, &assume(&people, &people.ann, "first").await, "second").await;
            for (at, step) in steps.iter().enumerate() {
                match (step, is_user) {
                    (Revoke, true) => revoke_user(&people, "ann").await.unwrap(),
                    (Revoke, false) => people
                        .world
                        .write::<RevokeRoleSessions>(RevokeRoleSessionsInput { role_name: text("first") })
                        .await
                        .unwrap(),
                    (Delete, true) => delete_ann(&people),
                    (Delete, false) => drop(people.change(IdentityChange::DeleteRole(first)).unwrap()),
                    (Recreate, true) => people.create_user(id(IdentityKind::User, b'C')),
                    (Recreate, false) => assert_ne!(create_role(&people, "first"), first),
                }
                assert!(!is_valid(&people, &session).await, "step {at} of {steps:?}, user: {is_user}");
            }
            let later = assume(&people, &assume(&people, &people.ann, "first").await, "second").await;
            assert!(is_valid(&people, &later).await);
            for unknown in ["first", "ANN"] {
                assert_eq!(code(revoke_user(&people, unknown).await), Some(ErrorCode::NoSuchEntity));
            }
        }
    }
}

#[tokio::test]
async fn chains_are_bounded_but_can_renew_indefinitely() {
    let people = people();
    let mut session = assume(&people, &people.ann, "app").await;
    for number in 1..limits::SESSION_ANCESTORS - 1 {
        create_role(&people, &format!("r{number}"));
        session = assume(&people, &session, &format!("r{number}")).await;
    }
    for _ in 0..300 {
        session = assume(&people, &session, "r1").await;
    }
    create_role(&people, "last");
    session = assume(&people, &session, "last").await;
    assert_eq!(code(try_assume(&people, &session, "r1").await), Some(ErrorCode::LimitExceeded));
    revoke_user(&people, "ann").await.unwrap();
    assert!(!is_valid(&people, &session).await);
}

#[tokio::test]
async fn lagging_node_rejects_writes_of_a_descendant() {
    let people = people();
    people.change(put(people.role, r#"{"Effect":"Allow","Action":"*","Resource":"*"}"#)).unwrap();
    people.world.create("first", Some("value")).await.unwrap();
    let session = assume(&people, &people.ann, "app").await;
    people.world.lag();
    people.change(IdentityChange::RevokeSessions(people.user)).unwrap();
    let input = CreateSecretInput { name: text("late"), ..Default::default() };
    assert_eq!(
        code(people.world.pipeline.write::<CreateSecret>(&session, input).await),
        Some(ErrorCode::UnrecognizedClient)
    );
}

#[tokio::test]
async fn sessions_end_with_their_access_key_and_no_other() {
    for is_deleted in [true, false] {
        let people = people();
        create_role(&people, "first");
        let [old, new] = [USER_KEY, "AKIANEW"].map(|id| AccessKeyId::parse(id).unwrap());
        let secret = seal_named_key(&people.world.barrier, "AKIANEW", b"new");
        people.change(IdentityChange::CreateAccessKey { owner: Owner::User(people.user), id: new, secret }).unwrap();
        let of_new_key = assume(&people, &caller(signed("AKIANEW", b"new"), "us-east-1"), "first").await;
        let started = people.write::<GetSessionToken>(GetSessionTokenInput::default()).await.unwrap();
        let own = in_session(&started.credentials);
        let role = assume(&people, &own, "first").await;
        let chained = assume(&people, &role, "first").await;

        if is_deleted {
            people.change(IdentityChange::DeleteAccessKey(old)).unwrap();
        } else {
            for active in [false, true] {
                people.change(IdentityChange::UpdateAccessKey { id: old.clone(), active }).unwrap();
            }
        }

        for session in [own, role, chained] {
            assert!(!is_valid(&people, &session).await, "deleted: {is_deleted}");
        }
        assert!(is_valid(&people, &of_new_key).await);
    }
}
