//! Granting, revoking and listing.

use std::sync::Arc;

use api::access::{GrantAccessInput, ListPathAccessInput};
use futures_util::FutureExt;
use futures_util::future::join_all;
use serde_json::{Value, json};
use state::{IdentityChange, ManagedPolicy, PolicyRef};
use types::{ErrorCode, Steps};

use super::{create_group, grant, grant_input, granted, revoke};
use crate::iam::ListPathAccess;
use crate::secrets::UpdateSecret;
use crate::secrets::messages::UpdateSecretInput;
use crate::tests::sign_in::session::code;
use crate::tests::support::principals::{People, denied};
use crate::tests::support::world::{account, text, token};

async fn with_secrets(names: &[&str]) -> People {
    let people = People::new();
    for name in names {
        people.world.create(name, Some("v")).await.unwrap();
    }
    people
}

fn first_policy(people: &People) -> Arc<ManagedPolicy> {
    people.world.state().managed_policies(account(), None).next().unwrap().clone()
}

#[tokio::test]
async fn fifty_grants_with_long_names_fit_one_identity() {
    let people = People::new();
    let names: Vec<_> = (0..50).map(|number| format!("{number:a>128}")).collect();
    for name in &names {
        people.world.create(name, Some("v")).await.unwrap();
        assert_eq!(grant(&people, name, "ann", true).await.unwrap(), "");
    }
    assert_eq!(revoke(&people, &names[20], "ann").await.unwrap(), "");
    for (number, name) in names.iter().enumerate() {
        assert_eq!(people.get(name).await.is_ok(), number != 20);
    }
}

#[tokio::test]
async fn rejected_grant_changes_nothing() {
    let people = People::new();
    create_group(&people, "app");
    let too_many = (0..100).map(|number| format!("{number:a>512}")).collect();
    for (input, expected) in [
        (grant_input("dev/*", "ann", false), ErrorCode::InvalidInput),
        (grant_input("${aws:username}/", "ann", false), ErrorCode::InvalidInput),
        (grant_input("", "ann", false), ErrorCode::InvalidInput),
        (grant_input("dev/", "nobody", false), ErrorCode::NoSuchEntity),
        (grant_input("dev/", "role/ann", false), ErrorCode::NoSuchEntity),
        // Both a role and a group have this name.
        (grant_input("dev/", "app", false), ErrorCode::InvalidInput),
        (GrantAccessInput { secret_paths: Some(too_many), ..grant_input("", "ann", true) }, ErrorCode::LimitExceeded),
    ] {
        let caller = people.world.caller.with_fresh_deadline();
        assert_eq!(code(people.world.pipeline.grant_access(&caller, input).await), Some(expected));
    }
    assert_eq!(people.world.cluster.lock().proposals, 0);
    grant(&people, "dev/", "group/app", false).await.unwrap();
}

#[tokio::test]
async fn grant_is_authorized_and_audited_as_its_iam_calls() {
    const NEEDED: [&str; 4] =
        ["iam:ListAttachedRolePolicies", "iam:CreatePolicy", "iam:AttachRolePolicy", "iam:CreatePolicyVersion"];
    let people = People::new();
    let allow = |actions: &[&str]| {
        people.allow_all(&json!({"Effect": "Allow", "Action": actions, "Resource": "*"}).to_string())
    };
    let attempt = |to| people.world.pipeline.grant_access(&people.ann, grant_input("dev/", to, false));
    let [existing, missing] = [denied(attempt("app").await), denied(attempt("nobody").await)].map(Option::unwrap);
    assert_eq!(existing.replace("app", "nobody"), missing);
    for lacking in NEEDED {
        allow(&Vec::from_iter(NEEDED.into_iter().filter(|action| *action != lacking)));
        assert!(denied(attempt("role/app").await).unwrap().contains(lacking));
    }
    assert_eq!(people.world.cluster.lock().proposals, 0);

    allow(&NEEDED);
    attempt("app").await.unwrap();
    let records = people.world.trail.records();
    let succeeded = records.iter().filter(|it| it.record.failure.is_none()).map(|it| it.record.name());
    assert_eq!(Vec::from_iter(succeeded), ["CreatePolicy", "AttachRolePolicy", "CreatePolicyVersion", "GrantAccess"]);
}

#[tokio::test]
async fn concurrent_changes_lose_nothing() {
    let people = People::new();
    // The first round races to create the policy, and the second runs into its version limit.
    for (added, removed) in [(["a/", "b/", "c/", "d/"], &[][..]), (["e/", "f/", "g/", "h/"], &["a/", "b/", "c/"])] {
        let revocations = removed.iter().map(|path| revoke(&people, path, "ann").boxed_local());
        let grants = added.map(|path| grant(&people, path, "ann", false).boxed_local());
        let mut changes = join_all(revocations.chain(grants));
        // All of them plan on the same state before the first is applied.
        let held = people.world.cluster.hold_proposals().await;
        assert!((&mut changes).now_or_never().is_none());
        drop(held);
        changes.await.into_iter().for_each(|result| drop(result.unwrap()));
    }
    assert_eq!(granted(&people).await, ["d/", "e/", "f/", "g/", "h/"]);
    assert_eq!(people.world.state().managed_policies(account(), None).count(), 1);
}

#[tokio::test]
async fn delayed_grant_does_not_undo_a_revocation() {
    let people = People::new();
    grant(&people, "prod/", "ann", false).await.unwrap();
    let held = people.world.cluster.hold_proposals().await;
    let mut revocation = revoke(&people, "prod/", "ann").boxed_local();
    let mut delayed = grant(&people, "dev/", "ann", false).boxed_local();
    assert!((&mut revocation).now_or_never().is_none() && (&mut delayed).now_or_never().is_none());
    drop(held);
    revocation.await.unwrap();
    delayed.await.unwrap();
    assert_eq!(granted(&people).await, ["dev/"]);
}

#[tokio::test]
async fn detached_or_shared_policy_gains_no_grant() {
    for is_shared in [false, true] {
        let people = People::new();
        grant(&people, "prod/", "ann", false).await.unwrap();
        let before = first_policy(&people);
        let policy = PolicyRef::Customer(before.id);
        let change = match is_shared {
            true => IdentityChange::AttachPolicy { to: people.role, policy },
            false => IdentityChange::DetachPolicy { from: people.user, policy },
        };
        people.change(change).unwrap();
        grant(&people, "dev/", "ann", false).await.unwrap();
        assert_eq!(first_policy(&people), before);
        assert_eq!(granted(&people).await.contains(&"prod/".to_owned()), is_shared);
        assert_eq!(revoke(&people, "prod/", "ann").await.is_err(), is_shared);
    }
}

#[tokio::test]
async fn manual_edits_survive() {
    let people = with_secrets(&["dev/db", "dev/root", "test/db"]).await;
    grant(&people, "dev/", "ann", false).await.unwrap();
    let policy = first_policy(&people);
    let mut document: Value = serde_json::from_str(policy.default_version().unwrap().document.text()).unwrap();
    let deny = json!({"Effect": "Deny", "Action": "*", "Resource": "arn:aws:secretsmanager:*:*:secret:dev/root-*"});
    document["Statement"].as_array_mut().unwrap().push(deny);
    document["Statement"][1]["Action"] = json!("secretsmanager:*");
    let document = document.to_string().into();
    people.change(IdentityChange::CreatePolicyVersion { policy: policy.id, document, set_default: true }).unwrap();

    grant(&people, "test/", "ann", false).await.unwrap();
    people.get("test/db").await.unwrap();
    people.put_value("dev/db", "edited").await.unwrap();
    assert!(denied(people.put_value("test/db", "new").await).is_some());
    revoke(&people, "dev/", "ann").await.unwrap();
    assert!(denied(people.get("dev/db").await).is_some());
    assert!(grant(&people, "dev/", "ann", false).await.unwrap().contains("Deny"));
    assert!(denied(people.get("dev/root").await).is_some());
}

#[tokio::test]
async fn grants_are_well_formed() {
    let people = People::new();
    grant(&people, "dev/", "ann", true).await.unwrap();
    grant(&people, "prod/shop", "ann", false).await.unwrap();
    grant(&people, "test/shop", "ann", true).await.unwrap();
    let document = first_policy(&people).default_version().unwrap().document.parsed();
    let lints = policy::lint(&Steps::default(), &document, policy::Kind::Identity);
    // A request without tags is meant to be allowed.
    assert!(lints.iter().all(|lint| lint.code == "FOR_ALL_VALUES_WITHOUT_NULL"), "{lints:#?}");
}

#[tokio::test]
async fn key_access_is_limited_to_the_granted_secrets() {
    let people = People::new();
    let (key, _) = people.key(None).await;
    people.secret_under("dev/db", &key).await;
    people.secret_under("prod/db", &key).await;
    people.allow("secretsmanager:GetSecretValue", "*");
    assert_eq!(grant(&people, "dev/", "ann", true).await.unwrap(), "");
    people.get("dev/db").await.unwrap();
    assert!(denied(people.get("prod/db").await).is_some());
    // Under another key, others could read the secret.
    for other in ["", "alias/aws/secretsmanager", &people.key(None).await.0] {
        let input = UpdateSecretInput {
            secret_id: text("dev/db"),
            kms_key_id: text(other),
            client_request_token: text(&token("move")),
            ..Default::default()
        };
        assert!(denied(people.write::<UpdateSecret>(input).await).is_some(), "{other:?}");
    }
}

#[tokio::test]
async fn grant_names_what_a_key_policy_lacks() {
    let people = People::new();
    create_group(&people, "team");
    let root_only = r#"{"Effect":"Allow","Principal":{"AWS":"123456789012"},"Action":"kms:*","Resource":"*",
        "Condition":{"StringEquals":{"aws:PrincipalType":"Account"}}}"#;
    let (key, arn) = people.key(Some(root_only)).await;
    people.secret_under("dev/db", &key).await;
    for name in ["ann", "team", "app"] {
        let refusal = grant(&people, "dev/", name, true).await.unwrap_err().message;
        assert!(refusal.contains(&arn), "{refusal}");
        assert!(refusal.contains("kms:Decrypt and kms:GenerateDataKey"), "{refusal}");
    }
    assert_eq!(granted(&people).await, [""; 0]);

    // A key that guards only some of a folder's secrets limits the grant, as a Deny statement does.
    people.secret_under("dev/open", &people.key(None).await.0).await;
    let warning = grant(&people, "dev/", "ann", false).await.unwrap();
    assert!(warning.contains(&arn), "{warning}");
    people.get("dev/open").await.unwrap();
}

#[tokio::test]
async fn revocation_names_the_commands_that_end_remaining_access() {
    let people = with_secrets(&["prod/db"]).await;
    create_group(&people, "team");
    grant(&people, "prod/", "team", false).await.unwrap();
    grant(&people, "prod/", "ann", false).await.unwrap();

    for path in ["prod/db", "prod"] {
        let remaining = revoke(&people, path, "ann").await.unwrap();
        assert!(remaining.contains("`conclave access revoke prod/ --from user/ann`"), "{remaining}");
        let leave = "`conclave iam remove-user-from-group --user-name ann --group-name team`";
        assert!(remaining.contains(leave), "{remaining}");
    }

    revoke(&people, "prod/", "team").await.unwrap();
    for _ in 0..2 {
        assert_eq!(revoke(&people, "prod/", "ann").await.unwrap(), "");
    }
    people.allow("secretsmanager:GetSecretValue", "*");
    let remaining = revoke(&people, "prod/", "ann").await.unwrap();
    assert!(remaining.contains("`conclave iam delete-user-policy --user-name ann --policy-name "), "{remaining}");
}

#[tokio::test]
async fn revocation_reports_remaining_access() {
    let people = with_secrets(&["dev/db", "prod/db"]).await;
    create_group(&people, "team");
    grant(&people, "dev/", "team", false).await.unwrap();
    grant(&people, "ops/", "app", false).await.unwrap();
    people.allow("sts:AssumeRole", "*");
    grant(&people, "test/future", "ann", false).await.unwrap();
    let shared = r#"{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::123456789012:user/ann"},
        "Action":"secretsmanager:GetSecretValue","Resource":"*"}"#;
    people.secret_policy("prod/db", shared).await.unwrap();
    for (path, from, remaining) in [
        ("dev/", "ann", "read access to dev/ through policy access-group-team"),
        ("dev/db", "team", "read access to dev/db through policy access-group-team"),
        ("test/", "ann", "read access to part of test/ through policy access-user-ann"),
        ("prod/", "ann", "read access to part of prod/, such as prod/db, through resource policy"),
        ("ops/", "ann", "can still assume role/app, which has read access to ops/"),
    ] {
        grant(&people, path, from, true).await.unwrap();
        let warning = revoke(&people, path, from).await.unwrap();
        assert!(warning.contains(remaining) && !warning.contains("write"), "{warning}");
    }
    assert_eq!(revoke(&people, "dev/", "team").await.unwrap(), "");
}

#[tokio::test]
async fn mistyped_slashes_are_never_taken_for_an_empty_path() {
    let people = with_secrets(&["dev/db"]).await;
    grant(&people, "dev/", "ann", false).await.unwrap();
    for (path, meant) in [("dev", "dev/"), ("/dev", "dev/"), ("/dev/", "dev/"), ("/dev/db", "dev/db")] {
        let expected = format!("No secret is at {path}. Did you mean {meant}?");
        assert_eq!(grant(&people, path, "app", false).await.unwrap_err().message, expected);
        let listed = people.world.read::<ListPathAccess>(ListPathAccessInput { secret_path: text(path) }).await;
        assert_eq!(listed.err().unwrap().message, expected);
        let remaining = revoke(&people, path, "ann").await.unwrap();
        assert!(remaining.contains(meant), "{path}: {remaining}");
    }
    assert_eq!(granted(&people).await, ["dev/"]);
}

#[tokio::test]
async fn path_listing_covers_groups_members_and_parts_of_folders() {
    let people = with_secrets(&["dev/db"]).await;
    create_group(&people, "team");
    grant(&people, "dev/", "team", true).await.unwrap();
    grant(&people, "dev/db", "app", false).await.unwrap();
    for (path, role_is_partial) in [("dev/", Some(true)), ("dev/db", Some(false)), ("dev/future", None)] {
        let listed =
            people.world.read::<ListPathAccess>(ListPathAccessInput { secret_path: text(path) }).await.unwrap();
        let writers = ["root", "group/team", "user/ann"];
        let mut expected = writers.map(|name| [(name, "read", false, 0), (name, "write", false, 0)]).concat();
        expected.extend(role_is_partial.map(|is_partial| ("role/app", "read", is_partial, 0)));
        assert_eq!(listed.summary(), expected, "{path}");
    }
}
