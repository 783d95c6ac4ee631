//! Tests that a caller without access to a secret's KMS key cannot have the value used indirectly.

use std::sync::Arc;

use types::ApiError;

use crate::rotation::messages::{
    BuiltInInput, CreateRotatorInput, RetryRotationInput, RollBackRotationInput, RotatorInput,
};
use crate::rotation::progress::{RetryRotation, RollBackRotation};
use crate::rotation::rotate_secret::RotateSecret;
use crate::rotation::rotators::{CreateRotator, try_rotator};
use crate::secrets::messages::{
    DescribeSecretInput, ReplicaRegionInput, ReplicateSecretToRegionsInput, RotateSecretInput, RotationRulesInput,
};
use crate::secrets::{DescribeSecret, ReplicateSecretToRegions};
use crate::tests::support::principals::{People, denied};
use crate::tests::support::world::{region, text, token};

const NO_KEY: &str = "Access to KMS is not allowed";
const WITHOUT_KEYS: &str = r#"{"Effect":"Allow","Action":["secretsmanager:*","conclave:*"],"Resource":"*"}"#;
const WITH_KEYS: &str = r#"{"Effect":"Allow","Action":["secretsmanager:*","conclave:*","kms:*"],"Resource":"*"}"#;

/// Returns the input for a built-in PostgreSQL rotator.
pub(crate) fn built_in(name: &str, master_secrets: Vec<String>) -> CreateRotatorInput {
    let built_in = BuiltInInput {
        database: text("postgres"),
        allow_hosts: Some(vec!["db".to_owned()]),
        allow_cidrs: None,
        allow_users: Some(vec!["app".to_owned()]),
        master_secrets: Some(master_secrets),
    };
    let rotator = RotatorInput { name: text(name), built_in: Some(built_in), ..Default::default() };
    CreateRotatorInput { rotator: Some(rotator), ..Default::default() }
}

fn function(name: &str, url: &str) -> CreateRotatorInput {
    let rotator = RotatorInput { name: text(name), lambda_url: text(url), ..Default::default() };
    CreateRotatorInput { rotator: Some(rotator), ..Default::default() }
}

async fn arn_of_secret(people: &People, name: &str) -> String {
    let described = people.world.read::<DescribeSecret>(DescribeSecretInput { secret_id: text(name) }).await;
    described.unwrap().arn.as_str().to_owned()
}

#[tokio::test]
async fn master_secret_requires_key_access() {
    let people = People::new();
    let (_, key) = people.key(None).await;
    people.secret_under("master", &key).await;
    let master = arn_of_secret(&people, "master").await;
    people.allow_all(WITHOUT_KEYS);
    let rejected = people.write::<CreateRotator>(built_in("pg", vec![master.clone()])).await;
    assert_eq!(denied(rejected).as_deref(), Some(NO_KEY));
    people.write::<CreateRotator>(built_in("no-master", Vec::new())).await.unwrap();
    people.allow_all(WITH_KEYS);
    people.write::<CreateRotator>(built_in("pg", vec![master])).await.unwrap();
}

#[tokio::test]
async fn master_secret_is_authorized_across_regions() {
    let mut people = People::new();
    let here = std::mem::replace(&mut people.world.caller.region, region("eu-central-1"));
    let (_, key) = people.key(None).await;
    people.secret_under("master", &key).await;
    let master = arn_of_secret(&people, "master").await;
    let deny = r#"{"Effect":"Deny","Principal":{"AWS":"arn:aws:iam::123456789012:user/ann"},"Action":"secretsmanager:GetSecretValue","Resource":"*"}"#;
    people.allow_all(WITHOUT_KEYS);
    let rejected = people.write::<CreateRotator>(built_in("pg", vec![master.clone()])).await;
    assert_eq!(denied(rejected).as_deref(), Some(NO_KEY));
    people.secret_policy("master", deny).await.unwrap();
    people.world.caller.region = here;
    people.allow_all(WITH_KEYS);
    let rejected = denied(people.write::<CreateRotator>(built_in("pg", vec![master])).await).unwrap();
    assert!(rejected.contains("secretsmanager:GetSecretValue"), "{rejected}");
}

#[tokio::test]
async fn rotator_test_requires_read_access() {
    let people = People::new();
    let (_, key) = people.key(None).await;
    people.secret_under("db", &key).await;
    people.world.write::<CreateRotator>(built_in("pg", Vec::new())).await.unwrap();
    people.allow_all(WITHOUT_KEYS);
    let only_test = r#"{"Effect":"Allow","Action":["conclave:*","kms:*"],"Resource":"*"}"#;
    let change = |statements: &str| crate::tests::support::principals::put(people.user, statements);
    let without_secret = change(only_test);
    let with_both = change(WITH_KEYS);
    let cluster = people.world.cluster.clone();
    let ann = people.ann;
    let pipeline = Arc::new(people.world.pipeline);
    let tried = async || try_rotator(&pipeline, &ann, "pg", text("db")).await;

    assert_eq!(denied(tried().await).as_deref(), Some(NO_KEY));
    cluster.lock().commit(crate::tests::support::principals::command(without_secret)).unwrap();
    assert!(denied(tried().await).unwrap().contains("secretsmanager:GetSecretValue"));
    cluster.lock().commit(crate::tests::support::principals::command(with_both)).unwrap();
    // The value is used, but is not a database login.
    assert!(tried().await.unwrap().unwrap_err().contains("JSON"));
}

#[tokio::test]
async fn rotator_update_requires_deletion_and_master_secret_access() {
    let people = People::new();
    let (_, key) = people.key(None).await;
    people.secret_under("master", &key).await;
    let master = arn_of_secret(&people, "master").await;
    people.world.write::<CreateRotator>(built_in("pg", Vec::new())).await.unwrap();
    let update = || {
        let replaces = built_in("pg", Vec::new()).rotator;
        people.write::<CreateRotator>(CreateRotatorInput { replaces, ..built_in("pg", vec![master.clone()]) })
    };
    people.allow_all(WITHOUT_KEYS);
    assert_eq!(denied(update().await).as_deref(), Some(NO_KEY));
    people.allow_all(&WITH_KEYS.replace("conclave:*", "conclave:CreateRotator"));
    assert!(denied(update().await).unwrap().contains("conclave:DeleteRotator"));
    people.allow_all(WITH_KEYS);
    update().await.unwrap();
}

#[tokio::test]
async fn built_in_rotation_requires_key_access() {
    let people = People::new();
    let (_, key) = people.key(None).await;
    people.secret_under("db", &key).await;
    let pg = people.world.write::<CreateRotator>(built_in("pg", Vec::new())).await.unwrap().arn;
    let own = people.world.write::<CreateRotator>(function("own", "http://function:8080")).await.unwrap().arn;
    let rotate = async |arn: &str, immediately: bool| -> Result<(), ApiError> {
        let input = RotateSecretInput {
            secret_id: text("db"),
            client_request_token: text(&token("rotate")),
            rotation_lambda_arn: text(arn),
            rotate_immediately: Some(immediately),
            rotation_rules: Some(RotationRulesInput { automatically_after_days: Some(30), ..Default::default() }),
            ..Default::default()
        };
        people.write::<RotateSecret>(input).await.map(drop)
    };
    let retry = || people.write::<RetryRotation>(RetryRotationInput { secret_id: text("db") });
    let roll_back = || people.write::<RollBackRotation>(RollBackRotationInput { secret_id: text("db") });

    people.allow_all(WITHOUT_KEYS);
    for immediately in [true, false] {
        assert_eq!(denied(rotate(&pg, immediately).await).as_deref(), Some(NO_KEY));
    }
    // A custom function reads and writes with its own credentials, but a configuration test starts by copying the
    // value.
    assert_eq!(denied(rotate(&own, false).await).as_deref(), Some(NO_KEY));
    // A rotation also writes.
    let only_read = r#"{"Effect":"Allow","Action":["secretsmanager:*","kms:Decrypt"],"Resource":"*"}"#;
    people.allow_all(only_read);
    assert_eq!(denied(rotate(&pg, true).await).as_deref(), Some(NO_KEY));

    people.allow_all(WITH_KEYS);
    rotate(&pg, true).await.unwrap();
    people.allow_all(WITHOUT_KEYS);
    assert_eq!(denied(retry().await).as_deref(), Some(NO_KEY));
    assert_eq!(denied(roll_back().await).as_deref(), Some(NO_KEY));
    people.allow_all(WITH_KEYS);
    assert_eq!(denied(retry().await), None);
}

#[tokio::test]
async fn custom_function_needs_only_rotate_permission() {
    let people = People::new();
    let (_, key) = people.key(None).await;
    people.secret_under("db", &key).await;
    let own = people.world.write::<CreateRotator>(function("own", "http://function:8080")).await.unwrap().arn;
    people.allow("secretsmanager:RotateSecret", "*");
    let input = RotateSecretInput {
        secret_id: text("db"),
        client_request_token: text(&token("rotate")),
        rotation_lambda_arn: text(&own),
        ..Default::default()
    };
    people.write::<RotateSecret>(input).await.unwrap();
}

#[tokio::test]
async fn replication_requires_access_to_both_keys() {
    let people = People::new();
    let (_, key) = people.key(None).await;
    people.secret_under("db", &key).await;
    people.allow_all(WITHOUT_KEYS);
    let replicate = async || {
        let to = ReplicaRegionInput { region: text("eu-central-1"), kms_key_id: None };
        let add_replica_regions = Some(vec![to]);
        let input = ReplicateSecretToRegionsInput { secret_id: text("db"), add_replica_regions, ..Default::default() };
        people.write::<ReplicateSecretToRegions>(input).await
    };
    assert_eq!(denied(replicate().await).as_deref(), Some(NO_KEY));
    people.allow_all(WITH_KEYS);
    replicate().await.unwrap();
}
