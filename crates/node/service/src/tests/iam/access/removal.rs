//! Removing an identity.

use api::access::RemoveIdentityInput;
use state::{IdentityChange, Owner};
use types::{AccessKeyId, ApiError, ErrorCode};

use super::{create_group, grant};
use crate::iam::BindCertificate;
use crate::iam::messages::BindCertificateInput;
use crate::pipeline::caller::Caller;
use crate::tests::sign_in::session::code;
use crate::tests::sts::ancestors::{assume, create_role, is_valid, try_assume};
use crate::tests::support::principals::{People, USER_KEY, USER_SECRET, denied, put};
use crate::tests::support::world::{Replication, account, caller, seal_named_key, signed, text};

async fn remove(people: &People, caller: &Caller, name: &str) -> Result<(), ApiError> {
    let input = RemoveIdentityInput { identity_name: text(name), dry_run: None };
    people.world.pipeline.remove_identity(caller, input).await.map(drop)
}

/// The fixture's own access key ID is too short for DeleteAccessKey.
fn with_deletable_key() -> People {
    const KEY: &str = "AKIAUSERUSERUSERUSER";
    let people = People { ann: caller(signed(KEY, USER_SECRET), "us-east-1"), ..People::new() };
    people.change(IdentityChange::DeleteAccessKey(AccessKeyId::parse(USER_KEY).unwrap())).unwrap();
    let id = AccessKeyId::parse(KEY).unwrap();
    let secret = seal_named_key(&people.world.barrier, KEY, USER_SECRET);
    people.change(IdentityChange::CreateAccessKey { owner: Owner::User(people.user), id, secret }).unwrap();
    people
}

#[tokio::test]
async fn removal_can_be_interrupted_at_every_step() {
    for name in ["ann", "first"] {
        let mut completed_calls = 0;
        while is_interrupted_after(completed_calls, name).await {
            completed_calls += 1;
        }
        assert!(completed_calls >= 7, "{name} took only {completed_calls} calls");
    }
}

/// Removes the user or the first role of a chain of sessions, and loses the quorum after some calls.
async fn is_interrupted_after(completed_calls: usize, name: &str) -> bool {
    let people = with_deletable_key();
    let world = &people.world;
    let [role, _] = ["first", "second"].map(|name| create_role(&people, name));
    world.create("prod/db", Some("v")).await.unwrap();
    let deny = r#"{"Effect":"Deny","Action":"secretsmanager:*","Resource":"*"}"#;
    people.change(put(create_group(&people, "restricted"), deny)).unwrap();
    people.allow("*", "*");
    grant(&people, "dev/", name, true).await.unwrap();
    let binding = BindCertificateInput {
        certificate_uri: text("spiffe://corp/ann"),
        user_name: text("ann"),
        ..Default::default()
    };
    world.write::<BindCertificate>(binding).await.unwrap();
    let derived = assume(&people, &assume(&people, &people.ann, "first").await, "second").await;

    (0..completed_calls).for_each(|_| world.before_next_proposal(|_| ()));
    world.before_next_proposal(Replication::lose_quorum);
    let Err(error) = remove(&people, &world.caller, name).await else { return false };
    world.cluster.lock().regain_quorum();
    let is_untouched = completed_calls == 0;
    assert_eq!(error.code, if is_untouched { ErrorCode::ServiceUnavailable } else { ErrorCode::OutcomeUnknown });
    assert_eq!(is_valid(&people, &derived).await, is_untouched);
    assert!(people.get("prod/db").await.is_err(), "a credential has outlived the Deny");
    assert_eq!(try_assume(&people, &people.ann, "first").await.is_ok(), completed_calls < 2);

    for _ in 0..2 {
        remove(&people, &world.caller, name).await.unwrap();
    }
    let state = world.state();
    assert!(state.permissions(if name == "ann" { &people.user } else { &role }).is_none());
    assert_eq!(state.managed_policies(account(), None).count(), 0);
    assert!(!is_valid(&people, &derived).await);
    true
}

#[tokio::test]
async fn refused_removal_changes_nothing() {
    let people = People::new();
    create_group(&people, "admins");
    grant(&people, "dev/", "app", false).await.unwrap();
    let proposals = people.world.cluster.lock().proposals;
    for lacking in ["iam:RevokeRoleSessions", "iam:DetachRolePolicy", "iam:DeletePolicy", "iam:DeleteRole"] {
        people.allow_all(&format!(r#"{{"Effect":"Allow","NotAction":"{lacking}","Resource":"*"}}"#));
        assert!(denied(remove(&people, &people.ann, "app").await).unwrap().contains(lacking));
    }
    people.allow("iam:*", "*");
    for own in ["ann", "admins"] {
        assert_eq!(code(remove(&people, &people.ann, own).await), Some(ErrorCode::InvalidInput));
    }
    assert_eq!(code(remove(&people, &people.ann, "nobody").await), Some(ErrorCode::NoSuchEntity));
    assert_eq!(people.world.cluster.lock().proposals, proposals);

    remove(&people, &people.ann, "app").await.unwrap();
    remove(&people, &people.world.caller, "admins").await.unwrap();
    assert!(people.world.state().user(&people.user).unwrap().groups.is_empty());
}

#[tokio::test]
async fn removal_by_id_spares_a_namesake() {
    let people = with_deletable_key();
    let group = create_group(&people, "team");
    let caller = people.world.caller.with_fresh_deadline();
    for (name, id) in [("user/ann", people.user), ("role/app", people.role), ("group/team", group)] {
        let remove = |id: &str| {
            let input = RemoveIdentityInput { identity_name: Some(format!("{name}:{id}")), dry_run: None };
            people.world.pipeline.remove_identity(&caller, input)
        };
        let refused = Box::pin(remove("AIDAOFANEARLIERONE")).await.err().map(|error| error.code);
        assert_eq!(refused, Some(ErrorCode::NoSuchEntity), "{name}");
        assert!(people.world.state().permissions(&id).is_some(), "{name}");

        Box::pin(remove(id.as_str())).await.unwrap();
        assert!(people.world.state().permissions(&id).is_none(), "{name}");
    }
}
