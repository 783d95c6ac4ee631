//! Authorization uses a secret's current tags whenever a policy tests them.

use std::time::Duration;

use state::{Command, CreateAlias, TagResource as Tagged};
use types::{AliasName, ErrorCode, Tag};

use crate::pipeline::consistency::RelaxedReads;
use crate::secrets::messages::{BatchGetSecretValueInput, TagInput, TagResourceInput, UntagResourceInput};
use crate::secrets::{BatchGetSecretValue, TagResource, UntagResource};
use crate::tests::support::principals::{People, denied};
use crate::tests::support::world::{home, text};

const BLUE: &str = r#"{"Effect":"Allow","Action":"secretsmanager:*","Resource":"*",
    "Condition":{"StringEquals":{"aws:ResourceTag/team":"${aws:PrincipalTag/team}"}}},
    {"Effect":"Allow","Action":"conclave:StaleRead","Resource":"*"}"#;

/// Creates a secret tagged for the blue team, to which the user belongs.
async fn blue_team_secret() -> (People, impl Fn(&str) -> Command) {
    let people = People::new();
    people.world.create("db", Some("v")).await.unwrap();
    let target = people.world.describe("db").await.unwrap().arn;
    let tag = move |team: &str| {
        let tags = vec![Tag { key: "team".into(), value: team.into() }];
        Command::TagResource(Tagged { target: target.clone(), tags })
    };
    people.world.cluster.lock().commit(tag("blue")).unwrap();
    people.allow_all(BLUE);
    (people, tag)
}

#[tokio::test]
async fn removed_tag_does_not_authorize_write() {
    let (people, tag) = blue_team_secret().await;
    people.put_value("db", "second").await.unwrap();
    let red = tag("red");
    people.world.before_next_proposal(move |cluster| drop(cluster.commit(red).unwrap()));
    assert!(denied(people.put_value("db", "third").await).is_some());
    // A tag change does not invalidate a write if the caller's policies do not test tags.
    people.allow("secretsmanager:*", "*");
    let proposals = people.world.cluster.lock().proposals;
    let blue = tag("blue");
    people.world.before_next_proposal(move |cluster| drop(cluster.commit(blue).unwrap()));
    people.put_value("db", "fourth").await.unwrap();
    assert_eq!(people.world.cluster.lock().proposals, proposals + 1);
}

#[tokio::test]
async fn removed_tag_does_not_authorize_stale_read() {
    let (mut people, tag) = blue_team_secret().await;
    *people.world.pipeline.relaxed_reads.get_mut() =
        RelaxedReads { lease: false, stale_max_age: Some(Duration::from_secs(3_600)) };
    people.ann.consistency = Some("stale; max-age=60".to_owned());
    people.get("db").await.unwrap();
    people.world.lag();
    people.world.cluster.lock().commit(tag("red")).unwrap();
    assert_eq!(people.get("db").await.unwrap_err().code, ErrorCode::AccessDenied);
}

#[tokio::test]
async fn stale_read_respects_resource_policy_deny() {
    let (mut people, tag) = blue_team_secret().await;
    let secret_id = people.world.describe("db").await.unwrap().arn;
    people.allow_all(r#"{"Effect":"Allow","Action":["secretsmanager:*","conclave:*"],"Resource":"*"}"#);
    let red = r#"{"Effect":"Deny","Principal":"*","Action":"secretsmanager:GetSecretValue","Resource":"*",
        "Condition":{"StringEquals":{"aws:ResourceTag/team":"red"}}}"#;
    people.secret_policy(secret_id.as_str(), red).await.unwrap();
    *people.world.pipeline.relaxed_reads.get_mut() =
        RelaxedReads { lease: false, stale_max_age: Some(Duration::from_secs(3_600)) };
    people.ann.consistency = Some("stale; max-age=60".to_owned());
    people.get("db").await.unwrap();
    people.world.lag();
    people.world.cluster.lock().commit(tag("red")).unwrap();
    assert_eq!(people.get("db").await.unwrap_err().code, ErrorCode::AccessDenied);
    // A batch read cannot bypass the deny either.
    people.world.lag();
    people.world.cluster.lock().commit(tag("blue")).unwrap();
    let batch = || BatchGetSecretValueInput { secret_id_list: Some(vec!["db".to_owned()]), ..Default::default() };
    assert_eq!(people.read::<BatchGetSecretValue>(batch()).await.unwrap().secret_values.len(), 1);
    people.world.lag();
    people.world.cluster.lock().commit(tag("red")).unwrap();
    let rejected = people.read::<BatchGetSecretValue>(batch()).await.unwrap().errors;
    assert_eq!(rejected[0].error.code, ErrorCode::AccessDenied);
}

/// Key aliases are tracked for conditions in the same way as tags.
#[tokio::test]
async fn new_key_alias_can_deny_write() {
    let people = People::new();
    let (key, _) = people.key(None).await;
    people.secret_under("db", &key).await;
    people.allow_all(
        r#"{"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Action":"kms:*","Resource":"*",
        "Condition":{"ForAnyValue:StringEquals":{"kms:ResourceAliases":"alias/closed"}}}"#,
    );
    people.put_value("db", "second").await.unwrap();
    let name = AliasName::parse("alias/closed").unwrap();
    let named = Command::CreateAlias(CreateAlias { namespace: home(), name, key: key.parse().unwrap() });
    people.world.before_next_proposal(move |cluster| drop(cluster.commit(named).unwrap()));
    assert!(denied(people.put_value("db", "third").await).is_some());
}

#[tokio::test]
async fn tagging_cannot_remove_own_access() {
    let (people, _) = blue_team_secret().await;
    let tag = async |key: &str, value: &str| {
        let tags = Some(vec![TagInput { key: text(key), value: text(value) }]);
        people.write::<TagResource>(TagResourceInput { secret_id: text("db"), tags }).await
    };
    assert!(denied(tag("team", "red").await).is_some());
    let untag = UntagResourceInput { secret_id: text("db"), tag_keys: Some(vec!["team".to_owned()]) };
    assert!(denied(people.write::<UntagResource>(untag).await).is_some());
    tag("stage", "red").await.unwrap();
    people.get("db").await.unwrap();
}
