//! A secret lifecycle scenario in which every supported operation succeeds, using every field that the server reads.

use serde_json::{Value, json};
use uuid::Uuid;

use super::checks::Checks;

/// The initial version of `model/kept`.
const FIRST: &str = "00000000-0000-0000-0000-000000000001";
const SECOND: &str = "00000000-0000-0000-0000-000000000002";
const HOME: &str = "us-east-1";
const KEPT: &str = "model/kept";
const SCHEDULED: &str = "model/scheduled";
const BINARY: &str = "model/binary";
/// The default key, which every account has.
const DEFAULT_KEY: &str = "alias/aws/secretsmanager";

/// Runs the scenario. Afterwards, `model/kept` exists, `model/scheduled` is scheduled for deletion, and `model/missing`
/// has never existed.
pub(super) async fn play(checks: &mut Checks<'_>) {
    create(checks).await;
    versions(checks).await;
    listings(checks).await;
    tags_and_passwords(checks).await;
    policies(checks).await;
    replication(checks).await;
    deletion(checks).await;
}

async fn create(checks: &mut Checks<'_>) {
    let created = json!({
        "Name": KEPT, "ClientRequestToken": FIRST, "Description": "one of a few", "KmsKeyId": DEFAULT_KEY,
        "SecretString": "first", "Tags": [{"Key": "team", "Value": "blue"}],
    });
    checks.call_ok("CreateSecret", created).await;
    let binary = json!({"Name": BINARY, "ClientRequestToken": token(), "SecretBinary": "AAE="});
    checks.call_ok("CreateSecret", binary).await;
    checks
        .call_ok("CreateSecret", json!({"Name": SCHEDULED, "ClientRequestToken": token(), "SecretString": "s"}))
        .await;
}

async fn versions(checks: &mut Checks<'_>) {
    let of_kept = |mut body: Value| {
        body["SecretId"] = json!(KEPT);
        body
    };
    let put = json!({
        "ClientRequestToken": SECOND, "SecretString": "second", "VersionStages": ["AWSPENDING"],
        "RotationToken": "0".repeat(36),
    });
    checks.call_ok("PutSecretValue", of_kept(put)).await;
    let put = json!({"SecretId": BINARY, "ClientRequestToken": token(), "SecretBinary": "AAI="});
    checks.call_ok("PutSecretValue", put).await;
    let moved = json!({"VersionStage": "AWSCURRENT", "RemoveFromVersionId": FIRST, "MoveToVersionId": SECOND});
    checks.call_ok("UpdateSecretVersionStage", of_kept(moved)).await;
    let got = json!({"VersionId": SECOND, "VersionStage": "AWSCURRENT"});
    checks.call_ok("GetSecretValue", of_kept(got)).await;
    checks.call_ok("GetSecretValue", json!({"SecretId": BINARY})).await;
    let update =
        json!({"ClientRequestToken": token(), "Description": "another", "KmsKeyId": "", "SecretString": "third"});
    checks.call_ok("UpdateSecret", of_kept(update)).await;
    let update = json!({"SecretId": BINARY, "ClientRequestToken": token(), "SecretBinary": "AAM="});
    checks.call_ok("UpdateSecret", update).await;
    checks.call_ok("DescribeSecret", of_kept(json!({}))).await;
    let listed = of_kept(json!({"MaxResults": 1, "IncludeDeprecated": true}));
    pages(checks, "ListSecretVersionIds", listed).await;
}

async fn listings(checks: &mut Checks<'_>) {
    let filters = json!([{"Key": "name", "Values": ["model/"]}]);
    let listed = json!({
        "MaxResults": 1, "Filters": filters, "SortOrder": "desc", "SortBy": "name", "IncludePlannedDeletion": true,
    });
    pages(checks, "ListSecrets", listed).await;
    pages(checks, "BatchGetSecretValue", json!({"MaxResults": 1, "Filters": filters})).await;
    checks.call_ok("BatchGetSecretValue", json!({"SecretIdList": [KEPT, BINARY, "model/missing"]})).await;
}

async fn tags_and_passwords(checks: &mut Checks<'_>) {
    let tags = json!([{"Key": "team", "Value": "red"}, {"Key": "cost"}]);
    checks.call_ok("TagResource", json!({"SecretId": KEPT, "Tags": tags})).await;
    checks.call_ok("UntagResource", json!({"SecretId": KEPT, "TagKeys": ["cost"]})).await;
    let generated = json!({
        "PasswordLength": 20, "ExcludeCharacters": "x", "ExcludeNumbers": true, "ExcludePunctuation": true,
        "ExcludeUppercase": true, "ExcludeLowercase": false, "IncludeSpace": true, "RequireEachIncludedType": true,
    });
    checks.call_ok("GetRandomPassword", generated).await;
}

async fn policies(checks: &mut Checks<'_>) {
    // Use a public policy, so that validation has something to report.
    let statement = json!({"Effect": "Allow", "Principal": "*", "Action": "secretsmanager:*", "Resource": "*"});
    let policy = json!({"Version": "2012-10-17", "Statement": [statement]}).to_string();
    let named = json!({"SecretId": KEPT, "PolicyName": "default"});
    let mut put = named.clone();
    put["ResourcePolicy"] = json!(policy);
    put["BlockPublicPolicy"] = json!(false);
    checks.call_ok("PutResourcePolicy", put).await;
    checks.call_ok("GetResourcePolicy", named.clone()).await;
    checks.call_ok("ListResourcePolicies", json!({"SecretId": KEPT, "MaxResults": 1})).await;
    checks.call_ok("ValidateResourcePolicy", json!({"SecretId": KEPT, "ResourcePolicy": policy})).await;
    checks.call_ok("DeleteResourcePolicy", named).await;
}

async fn replication(checks: &mut Checks<'_>) {
    let name = "model/replicated";
    let replicas = |region: &str| json!([{"Region": region, "KmsKeyId": DEFAULT_KEY}]);
    let created = json!({
        "Name": name, "ClientRequestToken": token(), "SecretString": "r", "AddReplicaRegions": replicas("us-east-2"),
        "ForceOverwriteReplicaSecret": true,
    });
    checks.call_ok("CreateSecret", created.clone()).await;
    let more = json!({
        "SecretId": name, "AddReplicaRegions": replicas("us-west-1"), "ForceOverwriteReplicaSecret": true,
    });
    checks.call_ok("ReplicateSecretToRegions", more).await;
    // Reading each replica sets its last-accessed date, which then appears in every replication status.
    for region in ["us-east-2", "us-west-1"] {
        checks.set_region(region);
        checks.call_ok("GetSecretValue", json!({"SecretId": name})).await;
    }
    checks.set_region(HOME);
    checks.call_ok("DescribeSecret", json!({"SecretId": name})).await;
    checks.call_ok("ListSecrets", json!({"Filters": [{"Key": "name", "Values": [name]}]})).await;
    checks
        .call_ok("ReplicateSecretToRegions", json!({"SecretId": name, "AddReplicaRegions": replicas("us-west-2")}))
        .await;
    // Repeating the request returns the current replication status.
    checks.call_ok("CreateSecret", created).await;
    checks
        .call_ok("RemoveRegionsFromReplication", json!({"SecretId": name, "RemoveReplicaRegions": ["us-west-2"]}))
        .await;
    checks.set_region("us-west-1");
    checks.call_ok("StopReplicationToReplica", json!({"SecretId": name})).await;
    checks.set_region(HOME);
}

async fn deletion(checks: &mut Checks<'_>) {
    let window = json!({"SecretId": SCHEDULED, "RecoveryWindowInDays": 7});
    checks.call_ok("DeleteSecret", window.clone()).await;
    checks.call_ok("RestoreSecret", json!({"SecretId": SCHEDULED})).await;
    checks.call_ok("DeleteSecret", window).await;
    checks.call_ok("DescribeSecret", json!({"SecretId": SCHEDULED})).await;
    let planned = json!({"Filters": [{"Key": "name", "Values": [SCHEDULED]}], "IncludePlannedDeletion": true});
    checks.call_ok("ListSecrets", planned).await;
    checks.call_ok("DeleteSecret", json!({"SecretId": BINARY, "ForceDeleteWithoutRecovery": true})).await;
}

/// Fetches the first two pages.
async fn pages(checks: &mut Checks<'_>, operation: &str, mut body: Value) {
    let first = checks.call_ok(operation, body.clone()).await;
    body["NextToken"] = first["NextToken"].clone();
    checks.call_ok(operation, body).await;
}

fn token() -> String {
    Uuid::new_v4().to_string()
}
