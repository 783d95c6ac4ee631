//! The leader repeats the revocations that a fork has discarded, as "Lost revocations" in the manual describes.

use std::sync::Arc;

use api::access::{GrantAccessInput, RemoveIdentityInput, RevokeAccessInput};
use audit::{ABANDONED_DETAIL, MemoryTrail, Trail as _, Value};
use state::{IdentityChange, Owner, State};
use types::{AccessKeyId, IdentityKind, Timestamp};

use crate::admin::lost_revocations::repeat_since;
use crate::iam::messages::{DeleteUserPolicyInput, PutUserPolicyInput, UpdateAccessKeyInput, UpdateUserInput};
use crate::iam::{DeleteUserPolicy, PutUserPolicy, UpdateAccessKey, UpdateUser};
use crate::kms::DisableKey;
use crate::kms::messages::DisableKeyInput;
use crate::tests::support::principals::{People, USER_KEY, USER_SECRET, id};
use crate::tests::support::world::{caller, seal_named_key, signed, text};

const KEY: &str = "AKIAANN0000000000000";
const ALLOW: &str = r#"{"Effect":"Allow","Action":"*","Resource":"*"}"#;
const DENY: &str = r#"{"Effect":"Deny","Action":"kms:*","Resource":"*"}"#;

async fn site() -> People {
    let mut people = People::new();
    // The fixture's key ID is too short for IAM's operations.
    people.change(IdentityChange::DeleteAccessKey(AccessKeyId::parse(USER_KEY).unwrap())).unwrap();
    let secret = seal_named_key(&people.world.barrier, KEY, USER_SECRET);
    let owner = Owner::User(people.user);
    people.change(IdentityChange::CreateAccessKey { owner, id: AccessKeyId::parse(KEY).unwrap(), secret }).unwrap();
    people.ann = caller(signed(KEY, USER_SECRET), "us-east-1");
    people.world.create("prod/db", Some("value")).await.unwrap();
    people
}

/// Continues from `state` in a new epoch. The trail keeps the records since `kept`, which searches mark as abandoned.
fn take_over(people: &mut People, (state, kept): (State, usize)) {
    let trail = Arc::new(MemoryTrail::default());
    for (number, mut located) in people.world.trail.records().into_iter().skip(kept).enumerate() {
        located.record.request_id = format!("lost-{number}");
        located.record.details.push((ABANDONED_DETAIL.to_owned(), Value::Bool(true)));
        drop(trail.add(located.record));
    }
    people.world.pipeline.recording.trail = trail.clone();
    people.world.trail = trail;
    let mut cluster = people.world.cluster.lock();
    cluster.rewind(state);
    cluster.start_epoch();
}

fn fork_point(people: &People) -> (State, usize) {
    // The log's clock advances with each entry, so put the records well after the creation of every identity.
    people.world.pass_hours(1);
    (people.world.state(), people.world.trail.records().len())
}

async fn repeat(people: &People) -> Vec<String> {
    repeat_since(&people.world.pipeline, Timestamp::ZERO).await.unwrap()
}

async fn grant(people: &People, path: &str) {
    let input = GrantAccessInput { identity_name: text("ann"), secret_paths: Some(vec![path.to_owned()]), write: None };
    people.world.pipeline.grant_access(&people.world.caller, input).await.unwrap();
}

async fn remove(people: &People, name: &str) {
    let input = RemoveIdentityInput { identity_name: text(name), ..Default::default() };
    people.world.pipeline.remove_identity(&people.world.caller, input).await.unwrap();
}

async fn set_key_status(people: &People, status: &str) {
    let input = UpdateAccessKeyInput { user_name: text("ann"), access_key_id: text(KEY), status: text(status) };
    people.world.write::<UpdateAccessKey>(input).await.unwrap();
}

async fn put_policy(people: &People, statement: &str) {
    let policy_document = Some(format!(r#"{{"Statement":{statement}}}"#));
    let input = PutUserPolicyInput { user_name: text("ann"), policy_name: text("own"), policy_document };
    people.world.write::<PutUserPolicy>(input).await.unwrap();
}

async fn delete_policy(people: &People) {
    let input = DeleteUserPolicyInput { user_name: text("ann"), policy_name: text("own") };
    people.world.write::<DeleteUserPolicy>(input).await.unwrap();
}

#[tokio::test]
async fn lost_grant_revocation_is_repeated_once() {
    let mut people = site().await;
    people.world.create("dev/db", Some("value")).await.unwrap();
    grant(&people, "prod/").await;
    let fork = fork_point(&people);
    let paths = Some(vec!["prod/".to_owned()]);
    let input = RevokeAccessInput { identity_name: text("ann"), secret_paths: paths };
    people.world.pipeline.revoke_access(&people.world.caller, input).await.unwrap();
    take_over(&mut people, fork);
    grant(&people, "dev/").await;
    people.get("prod/db").await.unwrap();

    assert_eq!(repeat(&people).await, [""; 0]);
    people.get("prod/db").await.unwrap_err();
    people.get("dev/db").await.unwrap();

    grant(&people, "prod/").await;
    assert_eq!(repeat(&people).await, [""; 0]);
    people.get("prod/db").await.unwrap();
}

#[tokio::test]
async fn lost_removals_follow_a_rename() {
    let mut people = site().await;
    people.allow_all(&format!("{ALLOW},{DENY}"));
    let fork = fork_point(&people);
    remove(&people, "ann").await;
    remove(&people, "app").await;
    take_over(&mut people, fork);
    let rename = UpdateUserInput { user_name: text("ann"), new_user_name: text("bea"), ..Default::default() };
    people.world.write::<UpdateUser>(rename).await.unwrap();

    assert_eq!(repeat(&people).await, [""; 0]);
    assert!(people.world.state().user(&people.user).is_none());
    assert!(people.world.state().role(&people.role).is_none());
}

#[tokio::test]
async fn lost_removal_spares_a_namesake() {
    let mut people = site().await;
    let fork = fork_point(&people);
    remove(&people, "ann").await;
    take_over(&mut people, fork);
    people.change(IdentityChange::DeleteAccessKey(AccessKeyId::parse(KEY).unwrap())).unwrap();
    people.change(IdentityChange::DeleteUser(people.user)).unwrap();
    let namesake = id(IdentityKind::User, b'C');
    people.create_user_named(namesake, "ann");

    assert_eq!(repeat(&people).await, [""; 0]);
    assert!(people.world.state().user(&namesake).is_some());
}

#[tokio::test]
async fn lost_deactivations_are_repeated() {
    let mut people = site().await;
    people.allow_all(ALLOW);
    let (key, _) = people.key(None).await;
    people.secret_under("prod/card", &key).await;
    let fork = fork_point(&people);
    set_key_status(&people, "Inactive").await;
    people.world.write::<DisableKey>(DisableKeyInput { key_id: Some(key) }).await.unwrap();
    take_over(&mut people, fork);
    people.get("prod/card").await.unwrap();

    assert_eq!(repeat(&people).await, [""; 0]);
    people.get("prod/db").await.unwrap_err();
    people.world.get("prod/card").await.map(drop).unwrap_err();
}

#[tokio::test]
async fn policy_that_was_rewritten_since_is_left_to_a_person() {
    let mut people = site().await;
    people.allow_all(ALLOW);
    let fork = fork_point(&people);
    delete_policy(&people).await;
    take_over(&mut people, fork);
    put_policy(&people, ALLOW).await;

    assert_eq!(repeat(&people).await, ["DeleteUserPolicy arn:aws:iam::123456789012:user/ann own"]);
    people.get("prod/db").await.unwrap();

    delete_policy(&people).await;
    put_policy(&people, ALLOW).await;
    assert_eq!(repeat(&people).await, [""; 0]);
}

#[tokio::test]
async fn change_that_could_widen_access_is_never_repeated() {
    for is_deletion in [true, false] {
        let mut people = site().await;
        people.allow_all(DENY);
        let fork = fork_point(&people);
        if is_deletion {
            delete_policy(&people).await;
        } else {
            put_policy(&people, ALLOW).await;
        }
        take_over(&mut people, fork);
        let before = people.world.state().user(&people.user).cloned();

        assert_eq!(repeat(&people).await.len(), 1);
        assert!(people.world.state().user(&people.user).cloned() == before);
    }
}
