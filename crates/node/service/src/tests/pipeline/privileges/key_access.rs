//! The tools that predict access agree with a real read of a secret under a customer managed key.

use api::console::ListAllowedPrincipalsInput;
use state::{BuiltInPolicy, IdentityChange, PolicyRef};

use crate::iam::ExplainDecision;
use crate::iam::ListAllowedPrincipals;
use crate::iam::messages::ExplainDecisionInput;
use crate::kms::CreateGrant;
use crate::kms::messages::CreateGrantInput;
use crate::tests::support::principals::People;
use crate::tests::support::world::text;

const ANN: &str = "arn:aws:iam::123456789012:user/ann";
const READS: &str = r#"{"Effect":"Allow","Action":"secretsmanager:*","Resource":"*"}"#;

fn question(action: &str) -> ExplainDecisionInput {
    let action_name = Some(format!("secretsmanager:{action}"));
    ExplainDecisionInput { principal_arn: text(ANN), action_name, resource: text("db"), context_entries: None }
}

/// Returns the conditions under which "Who has access" lists a principal.
async fn listed(people: &People, action: &str, arn: &str) -> Option<Vec<String>> {
    let action_name = Some(format!("secretsmanager:{action}"));
    let input = ListAllowedPrincipalsInput { secret_id: text("db"), action_name, resource_policy: None };
    people.world.read::<ListAllowedPrincipals>(input).await.unwrap().conditions_of(arn)
}

async fn assert_predicted(people: &People, may_read: bool, may_write: bool) {
    assert_eq!(people.get("db").await.is_ok(), may_read);
    assert_eq!(people.put_value("db", "next").await.is_ok(), may_write);
    for (action, expected) in [("GetSecretValue", may_read), ("PutSecretValue", may_write), ("DescribeSecret", true)] {
        let explained = people.world.read::<ExplainDecision>(question(action)).await.unwrap();
        assert_eq!(explained.decision == "allowed", expected, "{action} {explained:?}");
        assert!(expected || explained.reason.contains("KMS key"), "{explained:?}");
        assert_eq!(listed(people, action, ANN).await, expected.then(Vec::new), "{action}");
    }
}

#[tokio::test]
async fn predictions_follow_key_permissions_and_grants() {
    let people = People::new();
    let (key, _) = people.key(None).await;
    people.secret_under("db", &key).await;
    people.allow_all(READS);
    assert_predicted(&people, false, false).await;

    let via = r#""Condition":{"StringEquals":{"kms:ViaService":"secretsmanager.us-east-1.amazonaws.com"}}"#;
    people.allow_all(&format!(r#"{READS},{{"Effect":"Allow","Action":"kms:Decrypt","Resource":"*",{via}}}"#));
    assert_predicted(&people, true, false).await;

    let operations = Some(vec!["GenerateDataKey".to_owned()]);
    let grant = CreateGrantInput { key_id: text(&key), grantee_principal: text(ANN), operations, ..Default::default() };
    people.world.write::<CreateGrant>(grant).await.unwrap();
    assert_predicted(&people, true, true).await;
}

#[tokio::test]
async fn key_policy_is_quoted_only_to_its_readers() {
    let people = People::new();
    let policy = format!(
        r#"{{"Effect":"Allow","Principal":{{"AWS":"123456789012"}},"Action":"kms:*","Resource":"*"}},
           {{"Sid":"Private","Effect":"Deny","Principal":{{"AWS":"{ANN}"}},"Action":"kms:Decrypt","Resource":"*"}}"#
    );
    let (key, _) = people.key(Some(&policy)).await;
    people.secret_under("db", &key).await;
    people.allow_all(r#"{"Effect":"Allow","Action":["secretsmanager:*","iam:Simulate*"],"Resource":"*"}"#);
    let explained = people.read::<ExplainDecision>(question("GetSecretValue")).await.unwrap();
    assert!(explained.decision == "explicitDeny" && !format!("{explained:?}").contains("Private"), "{explained:?}");

    let policy = PolicyRef::BuiltIn(BuiltInPolicy::ReadOnlyAccess);
    people.change(IdentityChange::AttachPolicy { to: people.user, policy }).unwrap();
    let explained = people.read::<ExplainDecision>(question("GetSecretValue")).await.unwrap();
    assert_eq!(explained.decided_by.unwrap().sid.as_deref(), Some("Private"));
}

#[tokio::test]
async fn other_account_is_listed_unless_the_key_is_the_default() {
    const OTHER: &str = "arn:aws:iam::210987654321:root";
    let allow = |who: &str| format!(r#"{{"Effect":"Allow","Principal":{{"AWS":{who}}},"Action":"*","Resource":"*"}}"#);
    for (key_users, expected) in
        [(None, false), (Some(r#"["123456789012","arn:aws:iam::210987654321:user/bob"]"#), true)]
    {
        let people = People::new();
        match key_users {
            Some(users) => people.secret_under("db", &people.key(Some(&allow(users))).await.0).await,
            None => drop(people.world.create("db", Some("v")).await.unwrap()),
        }
        people.secret_policy("db", &allow(&format!("\"{OTHER}\""))).await.unwrap();
        assert_eq!(listed(&people, "GetSecretValue", OTHER).await.is_some(), expected, "{key_users:?}");
    }
}
