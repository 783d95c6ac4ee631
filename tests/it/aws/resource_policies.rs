//! A resource policy is returned byte for byte by every node, survives crashes, is never stored in plaintext, and is
//! rejected if invalid.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use testkit::{Canary, Cluster, SignedClient};
use uuid::Uuid;

use crate::encryption::plaintext_leaks::expect_clean;

/// Returns an unusually formatted policy that contains the unique `marker`.
fn policy(marker: &str, principal: &str) -> String {
    format!(
        "{{\t\"Version\" :\"2012-10-17\", \"Id\":\"{marker}\",\n \"Statement\":[ {{\"Effect\":\"Allow\",\"Principal\":\
         {principal},\"Action\":\"secretsmanager:GetSecretValue\",\"Resource\":\"*\"}}]}}\r\n"
    )
}

fn narrow(marker: &str) -> String {
    policy(marker, r#"{"AWS":"arn:aws:iam::210987654321:root"}"#)
}

fn broad(marker: &str) -> String {
    policy(marker, r#""*""#)
}

/// Calls an operation, expects success, and returns the response body.
async fn ok(node: &SignedClient, operation: &str, body: Value) -> Value {
    let response = node.call(operation, &body).await.unwrap();
    assert!(response.status.is_success(), "{operation}: {}", response.body);
    response.json().unwrap()
}

/// Expects an error, and returns its code and message.
async fn expect_error(node: &SignedClient, operation: &str, body: Value) -> (String, String) {
    let response = node.call(operation, &body).await.unwrap();
    assert_eq!(response.status, 400, "{operation}: {}", response.body);
    let message = response.json().unwrap()["Message"].as_str().unwrap_or_default().to_owned();
    (response.error_code(), message)
}

async fn put(node: &SignedClient, id: &str, policy: &str) {
    ok(node, "PutResourcePolicy", json!({"SecretId": id, "ResourcePolicy": policy})).await;
}

async fn policy_of(node: &SignedClient, id: &str) -> Option<String> {
    let got = ok(node, "GetResourcePolicy", json!({"SecretId": id})).await;
    assert_eq!(got["PolicyName"], "default");
    got.get("ResourcePolicy").map(|text| text.as_str().unwrap().to_owned())
}

async fn create(node: &SignedClient, name: &str) {
    let token = Uuid::new_v4().to_string();
    ok(node, "CreateSecret", json!({"Name": name, "ClientRequestToken": token, "SecretString": "v"})).await;
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn policies_are_replicated_durable_and_encrypted() {
    let cluster = Cluster::start(3).unwrap();
    let ids = cluster.ids().unwrap();
    let nodes: Vec<SignedClient> = ids.iter().map(|id| cluster.signed(*id).unwrap()).collect();
    let marker = |kind: &str| format!("canary-{kind}-{}", Uuid::new_v4().simple());
    let [checkpointed, replaced, deleted, logged, refused_one, validated] =
        ["checkpointed", "replaced", "deleted", "logged", "refused", "validated"].map(marker);

    // Putting, replacing or deleting a policy on one node is immediately visible on the others.
    for name in ["kept", "gone", "late", "window"] {
        create(&nodes[0], name).await;
    }
    put(&nodes[0], "kept", &broad(&replaced)).await;
    assert_eq!(policy_of(&nodes[1], "kept").await, Some(broad(&replaced)));
    put(&nodes[1], "kept", &narrow(&checkpointed)).await;
    assert_eq!(policy_of(&nodes[2], "kept").await, Some(narrow(&checkpointed)));
    put(&nodes[2], "gone", &narrow(&deleted)).await;
    ok(&nodes[0], "DeleteResourcePolicy", json!({"SecretId": "gone"})).await;
    assert_eq!(policy_of(&nodes[1], "gone").await, None);

    // The CLI returns the same bytes over gRPC, and exits 1 when validation fails.
    let run = |arguments: &[&str], stdin: &str| {
        cluster.conclave([&["secret", "policy"], arguments].concat()).stdin(stdin).run().unwrap()
    };
    let shown = run(&["get", "kept", "--output", "json"], "").json().unwrap();
    assert_eq!(shown["ResourcePolicy"], narrow(&checkpointed).as_str());
    assert_eq!(run(&["get", "gone"], "").stdout, "");
    assert_eq!(run(&["list", "kept"], "").stdout, "default\n");
    assert_eq!(run(&["validate", "--secret-id", "kept"], &narrow(&validated)).code, Some(0));
    let found = run(&["validate", "--output", "json"], &broad(&validated));
    assert_eq!(found.code, Some(1), "{}", found.stderr);
    assert!(found.stdout.contains("\"PolicyValidationPassed\": false"), "{}", found.stdout);
    assert_eq!(run(&["put", "window"], &narrow(&checkpointed)).code, Some(0));
    let blocked = run(&["put", "window", "--block-public-policy"], &broad(&refused_one));
    assert_eq!(blocked.code, Some(1));
    assert!(blocked.stderr.contains("PublicPolicyException"), "{}", blocked.stderr);
    let malformed = json!({"SecretId": "kept", "ResourcePolicy": format!("{{\"{refused_one}\": 1}}")});
    let (code, message) = expect_error(&nodes[1], "PutResourcePolicy", malformed).await;
    assert_eq!(code, "MalformedPolicyDocumentException");
    assert!(message.starts_with("This resource policy contains a syntax error. "), "{message}");
    ok(&nodes[2], "DeleteSecret", json!({"SecretId": "window", "RecoveryWindowInDays": 7})).await;

    // One policy is in the checkpoint, and another is in the log entries that follow the checkpoint.
    let markers = [&checkpointed, &replaced, &deleted, &logged, &refused_one, &validated];
    let needles = markers.map(|marker| (marker.split('-').nth(1).unwrap_or_default(), marker.as_str()));
    let scanner = Canary::new(needles).unwrap();
    cluster.conclave(["cluster", "snapshot"]).run().unwrap().success().unwrap();
    put(&nodes[0], "late", &narrow(&logged)).await;
    expect_clean(&cluster, &scanner, "with one policy in the checkpoint and one in the log");

    cluster.kill_9(&ids).unwrap();
    cluster.restart_all(&ids).unwrap();
    cluster.settled().await.unwrap();
    cluster.common_digest().await.unwrap();
    let expected =
        BTreeMap::from([("kept", Some(narrow(&checkpointed))), ("gone", None), ("late", Some(narrow(&logged)))]);
    for id in &ids {
        let node = cluster.signed(*id).unwrap();
        for (name, policy) in &expected {
            assert_eq!(policy_of(&node, name).await, *policy, "{name} at node {id}");
        }
        for (name, policies) in [("kept", json!([{"PolicyName": "default"}])), ("gone", json!([]))] {
            let listed = ok(&node, "ListResourcePolicies", json!({"SecretId": name})).await;
            assert_eq!(listed["ResourcePolicies"], policies, "{name} at node {id}");
        }
    }

    // Restoring a secret within its recovery window also restores its policy. After a forced deletion, the policy is
    // gone.
    let node = cluster.signed(ids[0]).unwrap();
    let (code, _) = expect_error(&node, "GetResourcePolicy", json!({"SecretId": "window"})).await;
    assert_eq!(code, "InvalidRequestException");
    ok(&node, "RestoreSecret", json!({"SecretId": "window"})).await;
    assert_eq!(policy_of(&node, "window").await, Some(narrow(&checkpointed)));
    ok(&node, "DeleteSecret", json!({"SecretId": "late", "ForceDeleteWithoutRecovery": true})).await;
    create(&node, "late").await;
    assert_eq!(policy_of(&node, "late").await, None);
    cluster.conclave(["cluster", "snapshot"]).run().unwrap().success().unwrap();
    expect_clean(&cluster, &scanner, "after a restart");
}

/// boto3 maps the errors to exception classes that it generates from the model.
#[ignore = "cluster, python"]
#[test]
fn boto3_manages_resource_policies() {
    let cluster = Cluster::start(1).unwrap();
    let program = r#"
import boto3, json
client = boto3.client("secretsmanager")
client.create_secret(Name="s", SecretString="v")
statement = {"Effect": "Allow", "Principal": {"AWS": "210987654321"}, "Action": "secretsmanager:*", "Resource": "*"}
policy = json.dumps({"Version": "2012-10-17", "Statement": statement}, indent=3)
broad = json.dumps({"Version": "2012-10-17", "Statement": statement | {"Principal": "*"}})
assert "ResourcePolicy" not in client.get_resource_policy(SecretId="s")
put = client.put_resource_policy(SecretId="s", ResourcePolicy=policy, BlockPublicPolicy=True)
assert put["Name"] == "s" and put["PolicyName"] == "default"
assert client.get_resource_policy(SecretId=put["ARN"])["ResourcePolicy"] == policy
assert client.validate_resource_policy(ResourcePolicy=policy)["PolicyValidationPassed"]
found = client.validate_resource_policy(SecretId="s", ResourcePolicy=broad)
assert not found["PolicyValidationPassed"] and len(found["ValidationErrors"]) == 1
for call, error in [
    (lambda: client.put_resource_policy(SecretId="s", ResourcePolicy=broad, BlockPublicPolicy=True), client.exceptions.PublicPolicyException),
    (lambda: client.put_resource_policy(SecretId="s", ResourcePolicy="{}"), client.exceptions.MalformedPolicyDocumentException),
    (lambda: client.validate_resource_policy(ResourcePolicy="x"), client.exceptions.MalformedPolicyDocumentException),
    (lambda: client.get_resource_policy(SecretId="nope"), client.exceptions.ResourceNotFoundException),
]:
    try:
        call()
    except error:
        continue
    raise AssertionError(error)
client.delete_resource_policy(SecretId="s")
client.delete_resource_policy(SecretId="s")
assert "ResourcePolicy" not in client.get_resource_policy(SecretId="s")
print("done")
"#;
    let printed = cluster.python(&["-c", program]).unwrap().run().unwrap().success().unwrap();
    assert_eq!(printed, "done\n");
}
