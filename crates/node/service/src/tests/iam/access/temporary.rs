//! Grants that end by themselves.

use api::access::{GrantTemporaryAccessInput, ListAccessGrantsInput, ListPathAccessInput, RevokeAccessGrantInput};
use api::console::ListAllowedPrincipalsInput;
use serde_json::{Value, json};
use types::{ApiError, ErrorCode};

use super::{create_group, grant, revoke};
use crate::iam::messages::CreateRoleInput;
use crate::iam::{CreateRole, ListAccessGrants, ListAllowedPrincipals, ListPathAccess};
use crate::tests::access_model::api::to_json;
use crate::tests::support::principals::{People, denied, put};
use crate::tests::support::world::{account, text};

const HOUR: i64 = 3_600;
const SECRET: &str = "prod/shop";

async fn people() -> People {
    let people = People::new();
    let (_, key) = people.key(None).await;
    people.secret_under(SECRET, &key).await;
    people
}

/// Grants a path as root, and returns the response.
async fn grant_for(people: &People, path: &str, to: &str, write: bool, seconds: i64) -> Result<Value, ApiError> {
    let input = GrantTemporaryAccessInput {
        identity_name: text(to),
        secret_paths: Some(vec![path.to_owned()]),
        write: Some(write),
        duration_seconds: Some(seconds),
    };
    let caller = people.world.caller.with_fresh_deadline();
    Ok(to_json(&people.world.pipeline.grant_temporary_access(&caller, input).await?.output))
}

async fn can_read(people: &People) -> bool {
    denied(people.get(SECRET).await).is_none()
}

/// Returns the end of each of ann's entries in the secret's access list.
async fn listed_ends(people: &People) -> Vec<Value> {
    let list = people.world.read::<ListPathAccess>(ListPathAccessInput { secret_path: text(SECRET) }).await.unwrap();
    let list = to_json(&list);
    let own = list["Entries"].as_array().unwrap().iter().filter(|entry| entry["IdentityName"] == "user/ann");
    own.map(|entry| entry["Expiration"].clone()).collect()
}

async fn temporary_grants(people: &People) -> Vec<Value> {
    let list = to_json(&people.world.read::<ListAccessGrants>(ListAccessGrantsInput::default()).await.unwrap());
    let policies = list["Policies"].as_array().unwrap().iter();
    policies.filter_map(|policy| policy["TemporaryGrants"].as_array()).flatten().cloned().collect()
}

#[tokio::test]
async fn grant_ends_at_the_listed_time() {
    let people = people().await;
    let granted = grant_for(&people, SECRET, "ann", true, 2 * HOUR).await.unwrap();
    let end = &granted["Expiration"];
    assert_eq!(temporary_grants(&people).await[0]["Expiration"], *end);
    assert_eq!(listed_ends(&people).await, [end.clone(), end.clone()]);

    // Log time gains a second with each write.
    people.world.pass_seconds(2 * 3_600 - 60);
    people.put_value(SECRET, "before").await.unwrap();
    people.get(SECRET).await.unwrap();

    people.world.pass_seconds(60);
    assert!(denied(people.put_value(SECRET, "after").await).is_some());
    assert!(!can_read(&people).await);
    assert_eq!(temporary_grants(&people).await, [Value::Null; 0]);
    assert_eq!(listed_ends(&people).await, [Value::Null; 0]);
}

#[tokio::test]
async fn expired_grant_stays_expired_when_the_clock_goes_back() {
    let people = people().await;
    grant_for(&people, SECRET, "ann", false, 5).await.unwrap();
    people.world.pass_seconds(10);
    grant_for(&people, "other", "ann", false, 5).await.unwrap();

    people.world.reset_local_clock();
    assert!(!can_read(&people).await);
}

#[tokio::test]
async fn grant_can_be_extended_but_not_shortened() {
    let people = people().await;
    grant_for(&people, SECRET, "ann", false, HOUR).await.unwrap();
    grant_for(&people, SECRET, "ann", false, 3 * HOUR).await.unwrap();
    let shorter = grant_for(&people, SECRET, "ann", false, HOUR).await.unwrap();
    assert_eq!(shorter["UnchangedPaths"][0], SECRET);
    assert_eq!(temporary_grants(&people).await.len(), 1);

    people.world.pass_hours(2);
    assert!(can_read(&people).await);
    grant(&people, SECRET, "ann", false).await.unwrap();
    people.world.pass_hours(2);
    assert!(can_read(&people).await);
}

#[tokio::test]
async fn temporary_write_leaves_permanent_read() {
    for is_permanent_first in [true, false] {
        let people = people().await;
        if is_permanent_first {
            grant(&people, SECRET, "ann", false).await.unwrap();
        }
        let granted = grant_for(&people, SECRET, "ann", true, HOUR).await.unwrap();
        grant(&people, SECRET, "ann", false).await.unwrap();
        people.put_value(SECRET, "before").await.unwrap();
        assert_eq!(listed_ends(&people).await, [Value::Null, granted["Expiration"].clone()]);

        people.world.pass_hours(1);
        assert!(denied(people.put_value(SECRET, "after").await).is_some());
        assert!(can_read(&people).await);
    }
}

#[tokio::test]
async fn end_is_not_promised_if_other_access_remains() {
    let people = people().await;
    create_group(&people, "oncall");
    let longer = grant_for(&people, "prod/", "oncall", false, 5 * HOUR).await.unwrap();

    let granted = grant_for(&people, SECRET, "ann", false, HOUR).await.unwrap();

    assert!(granted["Warnings"].to_string().contains("still has read access"), "{granted}");
    assert_eq!(listed_ends(&people).await, [longer["Expiration"].clone()]);
}

#[tokio::test]
async fn end_is_not_taken_from_a_policy_of_the_same_name() {
    let people = People::new();
    people.world.create(SECRET, Some("v")).await.unwrap();
    let read = r#""Effect":"Allow","Action":"secretsmanager:GetSecretValue","Resource":"*""#;
    people.allow_all(&format!(r#"{{{read},"Condition":{{"DateLessThan":{{"aws:CurrentTime":"2020-01-01"}}}}}}"#));
    people.change(put(create_group(&people, "oncall"), &format!("{{{read}}}"))).unwrap();
    assert_eq!(listed_ends(&people).await, [Value::Null]);
}

#[tokio::test]
async fn revocation_ends_every_grant_of_the_path() {
    let people = people().await;
    grant_for(&people, SECRET, "ann", true, HOUR).await.unwrap();
    grant_for(&people, SECRET, "ann", false, 2 * HOUR).await.unwrap();
    assert_eq!(revoke(&people, SECRET, "ann").await.unwrap(), "");
    assert!(!can_read(&people).await);
}

#[tokio::test]
async fn expired_grants_use_no_room() {
    let people = People::new();
    for incident in 0..100 {
        grant_for(&people, &format!("incident/{incident}"), "ann", true, HOUR).await.unwrap();
        people.world.pass_hours(1);
    }
    assert_eq!(people.world.state().managed_policies(account(), None).count(), 1);
}

#[tokio::test]
async fn invalid_duration_changes_nothing() {
    let people = People::new();
    for seconds in [i64::MIN, -1, 0, 365 * 24 * HOUR + 1, i64::MAX] {
        assert_eq!(grant_for(&people, SECRET, "ann", false, seconds).await.unwrap_err().code, ErrorCode::InvalidInput);
    }
    assert_eq!(people.world.cluster.lock().proposals, 0);
}

#[tokio::test]
async fn each_grant_is_revoked_alone() {
    for (write, temporary, may_write) in
        [(Some(true), None, false), (None, Some(true), false), (None, Some(false), true)]
    {
        let people = people().await;
        grant(&people, SECRET, "ann", false).await.unwrap();
        grant_for(&people, SECRET, "ann", true, HOUR).await.unwrap();

        let secret_paths = Some(vec![SECRET.to_owned()]);
        let input = RevokeAccessGrantInput { identity_name: text("ann"), secret_paths, write, temporary };
        let caller = people.world.caller.with_fresh_deadline();
        let revoked = people.world.pipeline.revoke_access_grant(&caller, input).await.unwrap().output;

        assert!(can_read(&people).await);
        assert_eq!(people.put_value(SECRET, "next").await.is_ok(), may_write);
        // The write grant still allows what the revoked read grant did.
        assert_eq!(revoked.warnings.len(), usize::from(may_write));
    }
}

#[tokio::test]
async fn access_through_a_chain_of_roles_is_listed_with_its_end() {
    let people = people().await;
    for (role, trusted) in [("gate", "user/ann"), ("on-call", "role/gate")] {
        let principal = json!({"AWS": format!("arn:aws:iam::{}:{trusted}", account())});
        let statement = json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": principal});
        let document = Some(json!({"Version": "2012-10-17", "Statement": [statement]}).to_string());
        let input =
            CreateRoleInput { role_name: text(role), assume_role_policy_document: document, ..Default::default() };
        people.world.write::<CreateRole>(input).await.unwrap();
    }
    let end = grant_for(&people, SECRET, "on-call", false, HOUR).await.unwrap()["Expiration"].take();

    assert_eq!(listed_ends(&people).await, std::slice::from_ref(&end));
    let input = ListAllowedPrincipalsInput { secret_id: text(SECRET), ..Default::default() };
    let allowed = to_json(&people.world.read::<ListAllowedPrincipals>(input).await.unwrap());
    let ann = allowed["Principals"].as_array().unwrap().iter().find(|one| one["Name"] == "ann").unwrap();
    assert_eq!(ann["ThroughRoles"], json!(["role/gate", "role/on-call"]));
    assert_eq!(ann["Expiration"], end);
    let remaining = revoke(&people, SECRET, "ann").await.unwrap();
    assert!(remaining.contains("can still assume role/gate and then role/on-call"), "{remaining}");
}
