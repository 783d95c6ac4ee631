//! Tests isolation between two accounts on one cluster, through the CLI and the AWS API.

use serde_json::{Value, json};
use testkit::{Cluster, SignedClient};
use uuid::Uuid;

use crate::aws::model;

const FIRST: &str = "123456789012";
pub(super) const TENANT: &str = "210987654321";

/// A cluster with two accounts, and a root client for each account on every node.
struct Tenants {
    cluster: Cluster,
    first: Vec<SignedClient>,
    tenant: Vec<SignedClient>,
}

impl Tenants {
    fn start() -> Self {
        let cluster = Cluster::start(3).unwrap();
        let create = ["account", "create", "payments", "--account-id", TENANT, "--output", "json"];
        let created = cluster.conclave(create).run().unwrap().json().unwrap();
        let id = created["access_key_id"].as_str().unwrap();
        let secret = created["secret_access_key"].as_str().unwrap();
        let first: Vec<_> = cluster.ids().unwrap().into_iter().map(|id| cluster.signed(id).unwrap()).collect();
        let tenant = first.iter().map(|client| client.with_key(id, secret)).collect();
        Self { cluster, first, tenant }
    }

    fn conclave(&self, arguments: &[&str]) -> Value {
        let arguments = arguments.iter().copied().chain(["--output", "json"]);
        self.cluster.conclave(arguments).run().unwrap().json().unwrap()
    }
}

pub(super) async fn call_ok(client: &SignedClient, operation: &str, body: Value) -> Value {
    let response = client.call(operation, &body).await.unwrap();
    assert!(response.status.is_success(), "{operation}: {}", response.body);
    response.json().unwrap()
}

/// Creates a secret under its own key, with policies on both that grant access to the other account.
async fn shared(owner: &SignedClient, from: &str, to: &str) -> String {
    let statement = |account: &str, actions: &str| json!({"Effect": "Allow", "Principal": {"AWS": account}, "Action": actions, "Resource": "*"});
    let policy =
        json!({"Version": "2012-10-17", "Statement": [statement(from, "kms:*"), statement(to, "kms:Decrypt")]});
    let key = call_ok(&owner.kms(), "CreateKey", json!({"Policy": policy.to_string()})).await;
    let create = json!({"Name": "shared", "SecretString": from, "KmsKeyId": key["KeyMetadata"]["KeyId"],
        "ClientRequestToken": Uuid::new_v4().to_string()});
    let arn = call_ok(owner, "CreateSecret", create).await["ARN"].as_str().unwrap().to_owned();
    let policy = json!({"Version": "2012-10-17", "Statement": [statement(to, "secretsmanager:GetSecretValue")]});
    call_ok(owner, "PutResourcePolicy", json!({"SecretId": arn, "ResourcePolicy": policy.to_string()})).await;
    arn
}

#[ignore = "cluster, essential"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accounts_are_isolated_except_by_policy() {
    let tenants = Tenants::start();
    let first = &tenants.first;
    let tenant = &tenants.tenant;

    // Both accounts use the same names, and each lists only its own resources.
    let arns = [shared(&first[0], FIRST, TENANT).await, shared(&tenant[1], TENANT, FIRST).await];
    for (clients, own, account) in [(first, &arns[0], FIRST), (tenant, &arns[1], TENANT)] {
        for client in clients {
            let listed = call_ok(client, "ListSecrets", json!({})).await;
            assert_eq!(listed["SecretList"].as_array().unwrap().len(), 1);
            assert_eq!(listed["SecretList"][0]["ARN"], **own);
            assert_eq!(call_ok(client, "GetSecretValue", json!({"SecretId": "shared"})).await["SecretString"], account);
        }
    }

    // Each account can read the other's secret by ARN on every node, until the policy is deleted.
    for (clients, owner, arn, account) in [(tenant, &first[2], &arns[0], FIRST), (first, &tenant[2], &arns[1], TENANT)]
    {
        for client in clients {
            assert_eq!(call_ok(client, "GetSecretValue", json!({"SecretId": arn})).await["SecretString"], account);
            let put = json!({"SecretId": arn, "SecretString": "x", "ClientRequestToken": Uuid::new_v4().to_string()});
            let rejected = client.call("PutSecretValue", &put).await.unwrap();
            assert_eq!(rejected.error_code(), "ResourceNotFoundException", "{}", rejected.body);
        }
        call_ok(owner, "DeleteResourcePolicy", json!({"SecretId": arn})).await;
        for client in clients {
            let rejected = client.call("GetSecretValue", &json!({"SecretId": arn})).await.unwrap();
            assert_eq!(rejected.error_code(), "ResourceNotFoundException", "{}", rejected.body);
        }
    }
    foreign_resources_look_missing(&tenants, &arns[0]).await;
    tenant_root_is_not_a_cluster_admin(&tenants);
    closed_account_is_rejected_until_reopened(&tenants).await;
    tenants.cluster.settled().await.unwrap();
    tenants.cluster.common_digest().await.unwrap();
}

/// Checks that every Secrets Manager and KMS operation treats another account's resource like a missing one. The
/// request body sets every field that can identify a resource.
async fn foreign_resources_look_missing(tenants: &Tenants, secret: &str) {
    let owner = tenants.first[0].kms();
    let key = call_ok(&owner, "CreateKey", json!({})).await["KeyMetadata"]["Arn"].as_str().unwrap().to_owned();
    let sealed = call_ok(&owner, "Encrypt", json!({"KeyId": key, "Plaintext": "dmFsdWU="})).await;
    let (_, id) = key.rsplit_once('/').unwrap();
    let there = [secret.to_owned(), key.clone()];
    let nowhere =
        [format!("{}-Zz9Zz9", &secret[..secret.len() - 7]), key.replace(id, "00000000-0000-4000-8000-000000000000")];
    let body = |[secret, key]: &[String; 2]| {
        let tag = json!({"Key": "k", "Value": "v", "TagKey": "k", "TagValue": "v"});
        let policy = json!({"Version": "2012-10-17", "Statement": {
            "Effect": "Allow", "Principal": {"AWS": [FIRST, TENANT]}, "Action": "*", "Resource": "*"}});
        json!({
            "SecretId": secret, "SecretIdList": [secret], "Name": "never", "KmsKeyId": key, "SecretString": "v",
            "ClientRequestToken": "00000000-0000-4000-8000-000000000000", "VersionStage": "AWSCURRENT",
            "MoveToVersionId": "00000000-0000-4000-8000-000000000000", "ResourcePolicy": policy.to_string(),
            "AddReplicaRegions": [{"Region": "us-west-2"}], "RemoveReplicaRegions": ["us-west-2"],
            "Tags": [tag], "TagKeys": ["k"], "KeyId": key, "TargetKeyId": key, "AliasName": "alias/never",
            "Policy": policy.to_string(), "Plaintext": "dmFsdWU=", "CiphertextBlob": sealed["CiphertextBlob"],
            "SourceKeyId": key, "DestinationKeyId": key, "NumberOfBytes": 32, "GrantId": "0".repeat(64),
            "GranteePrincipal": format!("arn:aws:iam::{TENANT}:root"), "Operations": ["Decrypt"],
            "RetiringPrincipal": format!("arn:aws:iam::{FIRST}:root"), "Description": "d",
            "Message": "dmFsdWU=", "Signature": "dmFsdWU=", "SigningAlgorithm": "ECDSA_SHA_256", "Mac": "dmFsdWU=",
            "MacAlgorithm": "HMAC_SHA_256",
        })
    };
    let without_names = |response: &str, names: &[String; 2]| {
        let (_, id) = names[1].rsplit_once('/').unwrap();
        response.replace(&names[0], "SECRET").replace(&names[1], "KEY").replace(id, "KEY-ID")
    };
    // Skip operations whose results are random or time-dependent.
    let is_own = |operation: &&&str| !["CreateKey", "GenerateRandom", "GetRandomPassword"].contains(*operation);
    for (client, operations) in
        [(tenants.tenant[1].clone(), model::OPERATIONS), (tenants.tenant[1].kms(), model::key_operations())]
    {
        for operation in operations.iter().filter(is_own) {
            let one = client.call(operation, &body(&there)).await.unwrap();
            let other = client.call(operation, &body(&nowhere)).await.unwrap();
            assert_eq!(one.status, other.status, "{operation}: {} {}", one.body, other.body);
            let responses = (without_names(&one.body, &there), without_names(&other.body, &nowhere));
            assert_eq!(responses.0, responses.1, "{operation}");
            let names = |response: &testkit::signed_client::AwsResponse| {
                response.headers.keys().map(ToString::to_string).collect::<Vec<_>>()
            };
            assert_eq!(names(&one), names(&other), "{operation}");
        }
    }
}

fn tenant_root_is_not_a_cluster_admin(tenants: &Tenants) {
    let cluster = &tenants.cluster;
    let out = cluster.dir().join("tenant-root");
    let out = out.to_str().unwrap();
    let operator = cluster.dir().join("operator");
    let issue = ["operator", "issue-root", "--dir", operator.to_str().unwrap(), "--account-id", TENANT, "--out", out];
    cluster.conclave(issue).run().unwrap().success().unwrap();
    let by_tenant = |arguments: &[&str]| {
        let own = [("CONCLAVE_CERT", format!("{out}/root.pem")), ("CONCLAVE_KEY", format!("{out}/root.key"))];
        let no_access_key = [("AWS_ACCESS_KEY_ID", ""), ("AWS_SECRET_ACCESS_KEY", "")];
        cluster.conclave(arguments.iter().copied()).envs(own).envs(no_access_key).run().unwrap()
    };
    let listed = by_tenant(&["secret", "list", "--output", "json"]).json().unwrap();
    assert!(listed.to_string().contains(TENANT) && !listed.to_string().contains(FIRST), "{listed}");
    for arguments in [
        &["cluster", "status"][..],
        &["cluster", "digest"],
        &["cluster", "snapshot"],
        &["cluster", "quotas"],
        &["cluster", "set-quota", "tags-per-secret", "1"],
        &["cluster", "remove-node", "--yes", "3"],
        &["cluster", "set-voters", "--yes", "1"],
        &["cluster", "transfer-leader"],
        &["operator", "seal", "--yes"],
        &["account", "list"],
        &["account", "create", "mine"],
        &["account", "close", "--yes", TENANT],
        &["account", "reopen", TENANT],
    ] {
        let rejected = by_tenant(arguments);
        assert_eq!(rejected.code, Some(1), "{arguments:?}: {rejected:?}");
        assert!(rejected.stderr.contains("is not authorized to perform: conclave:"), "{arguments:?}: {rejected:?}");
    }
}

async fn closed_account_is_rejected_until_reopened(tenants: &Tenants) {
    let call = async |client: &SignedClient| {
        let secrets = client.call("GetSecretValue", &json!({"SecretId": "shared"})).await.unwrap();
        let keys = client.kms().call("ListKeys", &json!({})).await.unwrap();
        [secrets.error_code(), keys.error_code()]
    };
    for round in 0..3 {
        let closed = tenants.conclave(&["account", "close", "--yes", TENANT, "--window-in-days", "7"]);
        assert_eq!(closed["status"], "CLOSED", "{closed}");
        for client in &tenants.tenant {
            assert_eq!(call(client).await, ["UnrecognizedClientException"; 2], "round {round}");
        }
        let listed = tenants.conclave(&["account", "list"]);
        assert_eq!(listed["accounts"], json!([closed]));
        assert_eq!(tenants.conclave(&["account", "reopen", TENANT])["status"], "OPEN");
        for client in &tenants.tenant {
            assert_eq!(call(client).await, ["", ""], "round {round}");
        }
    }
}
