//! Modifies secrets, users and keys on a mixed-version cluster.

use anyhow::Result;
use serde_json::json;
use testkit::bulk_calls::{Call, Caller};
use testkit::{Cluster, scaled};
use uuid::Uuid;

/// The number of times that each change is made.
const ROUNDS: usize = 3;
const POLICY: &str = r#"{"Version":"2012-10-17","Statement":
    {"Effect":"Allow","Action":"secretsmanager:DescribeSecret","Resource":"*"}}"#;
const RESOURCE_POLICY: &str = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow",
    "Principal":{"AWS":"arn:aws:iam::123456789012:root"},"Action":"secretsmanager:DescribeSecret","Resource":"*"}}"#;

/// Makes every kind of change through each node in turn, then checks that all nodes have the same digest.
pub(super) async fn check_state_converges(cluster: &Cluster, prefix: &str) -> Result<()> {
    let mut callers = Vec::new();
    for id in cluster.ids()? {
        callers.push(Caller::new(&cluster.signed(id)?).await?);
    }
    let nodes = callers.len();
    for round in 0..scaled(ROUNDS) {
        let name = format!("{prefix}-{round}");
        let caller = &mut callers[round % nodes];
        let created = caller.send(&Call::kms("CreateKey", &json!({}))).await?.json()?;
        let key = created["KeyMetadata"]["KeyId"].as_str().unwrap_or_default();
        for call in secret_calls(&name, key).into_iter().chain(key_calls(&name, key)).chain(user_calls(&name)) {
            caller.send(&call).await?;
        }
    }
    cluster.common_digest().await.map(drop)
}

fn secret_calls(name: &str, key: &str) -> Vec<Call> {
    let [first, second, third] = [(); 3].map(|()| Uuid::new_v4().to_string());
    let calls = [
        ("PutSecretValue", json!({"ClientRequestToken": second, "SecretString": "two"})),
        ("GetSecretValue", json!({})),
        ("UpdateSecretVersionStage", json!({"VersionStage": "blue", "MoveToVersionId": first})),
        ("TagResource", json!({"Tags": [{"Key": "a", "Value": "1"}, {"Key": "b", "Value": "2"}]})),
        ("UntagResource", json!({"TagKeys": ["a"]})),
        ("PutResourcePolicy", json!({"ResourcePolicy": RESOURCE_POLICY})),
        ("DeleteResourcePolicy", json!({})),
        ("ReplicateSecretToRegions", json!({"AddReplicaRegions": [{"Region": "us-west-2"}]})),
        ("RemoveRegionsFromReplication", json!({"RemoveReplicaRegions": ["us-west-2"]})),
        ("UpdateSecret", json!({"ClientRequestToken": third, "Description": "changed", "KmsKeyId": key})),
        ("DeleteSecret", json!({})),
        ("RestoreSecret", json!({})),
    ];
    let create =
        Call::secrets("CreateSecret", &json!({"Name": name, "ClientRequestToken": first, "SecretString": "one"}));
    let calls = calls.map(|(operation, mut body)| {
        body["SecretId"] = json!(name);
        Call::secrets(operation, &body)
    });
    [create].into_iter().chain(calls).collect()
}

fn key_calls(name: &str, key: &str) -> Vec<Call> {
    let alias = format!("alias/{name}");
    let of_key = json!({"KeyId": key});
    let mut calls = vec![
        Call::kms("CreateAlias", &json!({"AliasName": alias, "TargetKeyId": key})),
        Call::kms("DeleteAlias", &json!({"AliasName": alias})),
    ];
    let operations = ["EnableKeyRotation", "RotateKeyOnDemand", "DisableKey", "EnableKey", "ScheduleKeyDeletion"];
    calls.extend(operations.map(|operation| Call::kms(operation, &of_key)));
    calls
}

fn user_calls(name: &str) -> [Call; 4] {
    let user = ("UserName", name);
    let policy = ("PolicyName", "own");
    [
        Call::iam("CreateUser", &[user]),
        Call::iam("CreateAccessKey", &[user]),
        Call::iam("PutUserPolicy", &[user, policy, ("PolicyDocument", POLICY)]),
        Call::iam("DeleteUserPolicy", &[user, policy]),
    ]
}
