//! Replays the KMS calls of two certificate authorities, for which no packages are available: SPIRE's `aws_kms` key
//! manager with its default discovery by alias, and step-ca's `awskms` backend.

use serde_json::{Value, json};
use testkit::{Cluster, SignedClient, WAIT_TIMEOUT, until_async};

use crate::support::kms::{blob, call, public_key, sign_request};
use crate::support::openssl::{PublicKey, digest};

const CERTIFICATE: &[u8] = b"the signed part of a certificate";
const SPIRE_ALIAS: &str = "alias/SPIRE_SERVER/example_org/server-1/x509-CA-A";
const SPIRE_DESCRIPTION: &str = "SPIRE_SERVER_KEY/example_org/x509-CA-A";

#[ignore = "cluster, openssl"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spire_and_step_ca_manage_their_keys() {
    let cluster = Cluster::start(1).unwrap();
    let root = cluster.signed(1).unwrap();
    spire(&assume_spire_role(&root).await).await;
    step_ca(&root).await;
}

async fn spire(kms: &SignedClient) {
    assert_eq!(spire_alias(kms).await, None);
    let policy = spire_key_policy(kms).await;
    let create = async |spec: &str| {
        let key =
            json!({"Description": SPIRE_DESCRIPTION, "KeyUsage": "SIGN_VERIFY", "KeySpec": spec, "Policy": policy});
        let arn = call(kms, "CreateKey", key).await["KeyMetadata"]["Arn"].as_str().unwrap().to_owned();
        (public_key(kms, &arn).await, arn)
    };
    let (public, first) = create("ECC_NIST_P256").await;
    call(kms, "CreateAlias", json!({"AliasName": SPIRE_ALIAS, "TargetKeyId": first})).await;
    sign_certificate(kms, &first, &public, "ECDSA_SHA_256").await;

    // After a restart, the server loads its key through the alias's ARN.
    let alias = spire_alias(kms).await.unwrap();
    assert!(first.ends_with(alias["TargetKeyId"].as_str().unwrap()), "{alias}");
    let alias_arn = alias["AliasArn"].as_str().unwrap();
    let key = describe(kms, alias_arn).await;
    assert!(key["Arn"] == first && key["Enabled"] == true && key["KeySpec"] == "ECC_NIST_P256", "{key}");
    assert_eq!(public_key(kms, alias_arn).await, public);

    // The heartbeat points the alias at the key that it already has. Other servers delete the key if the alias's date
    // is two weeks old. A heartbeat can fall in the same clock tick as the creation, so it is repeated.
    let updated = |alias: &Value| alias["LastUpdatedDate"].as_f64().unwrap();
    until_async("a heartbeat to advance the alias's date", WAIT_TIMEOUT, async || {
        assert_eq!(describe(kms, SPIRE_ALIAS).await["Arn"], first);
        call(kms, "UpdateAlias", json!({"AliasName": SPIRE_ALIAS, "TargetKeyId": first})).await;
        let refreshed = spire_alias(kms).await.unwrap();
        assert_eq!(refreshed["CreationDate"], alias["CreationDate"]);
        Ok((updated(&refreshed) > updated(&alias)).then_some(()))
    })
    .await
    .unwrap();

    // A rotation moves the alias, here to another key type. The old key is then an orphan.
    let (public, second) = create("RSA_2048").await;
    call(kms, "UpdateAlias", json!({"AliasName": SPIRE_ALIAS, "TargetKeyId": second})).await;
    sign_certificate(kms, &second, &public, "RSASSA_PKCS1_V1_5_SHA_256").await;
    sign_certificate(kms, &second, &public, "RSASSA_PSS_SHA_256").await;
    assert_eq!(spire_orphans(kms).await, [first.as_str()]);
    let deletion = |arn: &str| json!({"KeyId": arn, "PendingWindowInDays": 7});
    call(kms, "ScheduleKeyDeletion", deletion(&first)).await;
    // SPIRE would retry most other errors forever.
    let repeated = kms.kms().call("ScheduleKeyDeletion", &deletion(&first)).await.unwrap();
    assert_eq!(repeated.error_code(), "KMSInvalidStateException");

    // Another server disposes of this one's key once the heartbeats have stopped.
    assert_eq!(describe(kms, alias_arn).await["Arn"], second);
    call(kms, "DeleteAlias", json!({ "AliasName": SPIRE_ALIAS })).await;
    call(kms, "ScheduleKeyDeletion", deletion(&second)).await;
    assert_eq!((spire_alias(kms).await, spire_orphans(kms).await), (None, Vec::new()));
}

/// Creates a role that may call only the operations that SPIRE uses, and returns a session of it.
async fn assume_spire_role(root: &SignedClient) -> SignedClient {
    let iam = async |action: &str, parameters: &[(&str, &str)]| {
        root.iam(action, parameters).await.unwrap().success().unwrap()
    };
    let user = iam("CreateUser", &[("UserName", "host")]).await;
    let key = iam("CreateAccessKey", &[("UserName", "host")]).await;
    let principal = json!({"AWS": user.element("Arn").unwrap()});
    let trust = document(&[json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": principal})]);
    let role = iam("CreateRole", &[("RoleName", "spire"), ("AssumeRolePolicyDocument", &trust)]).await;
    // The key policy allows the operations on SPIRE's own keys. The search for orphans describes all keys.
    let actions = ["CreateKey", "DescribeKey", "ListKeys", "ListAliases", "CreateAlias", "UpdateAlias", "DeleteAlias"];
    let actions = actions.map(|action| format!("kms:{action}"));
    let policy = document(&[json!({"Effect": "Allow", "Action": actions, "Resource": "*"})]);
    iam("PutRolePolicy", &[("RoleName", "spire"), ("PolicyName", "keys"), ("PolicyDocument", &policy)]).await;

    let host = root.with_key(key.element("AccessKeyId").unwrap(), key.element("SecretAccessKey").unwrap());
    let parameters = [("RoleArn", role.element("Arn").unwrap()), ("RoleSessionName", "server-1")];
    let session = host.sts("AssumeRole", &parameters).await.unwrap().success().unwrap();
    let field = |name| session.element(name).unwrap();
    root.with_session(field("AccessKeyId"), field("SecretAccessKey"), field("SessionToken"))
}

/// Returns a policy like SPIRE's default, which lets the caller's role do everything and the account only look.
async fn spire_key_policy(session: &SignedClient) -> String {
    let caller = session.sts("GetCallerIdentity", &[]).await.unwrap().success().unwrap();
    let account = caller.element("Account").unwrap();
    let arn = caller.element("Arn").unwrap();
    let role = arn.split_once(":assumed-role/").unwrap().1.split('/').next().unwrap();
    // SPIRE's statement IDs contain spaces, which IAM policies would reject.
    let allow = |sid: &str, principal: &str, actions: &[&str]| {
        let principal = json!({"AWS": format!("arn:aws:iam::{account}:{principal}")});
        json!({"Sid": sid, "Effect": "Allow", "Principal": principal, "Action": actions, "Resource": "*"})
    };
    document(&[
        allow("The server manages its keys", &format!("role/{role}"), &["kms:*"]),
        allow("The account reads metadata", "root", &["kms:Describe*", "kms:List*", "kms:Get*"]),
    ])
}

async fn spire_alias(kms: &SignedClient) -> Option<Value> {
    let listed = call(kms, "ListAliases", json!({"Limit": 100})).await;
    listed["Aliases"].as_array().unwrap().iter().find(|alias| alias["AliasName"] == SPIRE_ALIAS).cloned()
}

/// Returns the ARNs of the enabled SPIRE keys without an alias, which every server deletes after two days.
async fn spire_orphans(kms: &SignedClient) -> Vec<String> {
    let mut orphans = Vec::new();
    for listed in call(kms, "ListKeys", json!({"Limit": 1_000})).await["Keys"].as_array().unwrap() {
        let arn = listed["KeyArn"].as_str().unwrap();
        let key = describe(kms, arn).await;
        assert!(key["CreationDate"].is_number(), "{key}");
        if key["Enabled"] == true
            && key["Description"] == SPIRE_DESCRIPTION
            && call(kms, "ListAliases", json!({"KeyId": arn, "Limit": 1})).await["Aliases"] == json!([])
        {
            orphans.push(arn.to_owned());
        }
    }
    orphans
}

async fn step_ca(kms: &SignedClient) {
    let keys = [("root-ca", "ECC_NIST_P256", "ECDSA_SHA_256"), ("intermediate-ca", "RSA_3072", "RSASSA_PSS_SHA_384")];
    for (name, spec, algorithm) in keys {
        let tags = json!([{"TagKey": "name", "TagValue": name}]);
        let key = json!({"Description": name, "KeySpec": spec, "Tags": tags, "KeyUsage": "SIGN_VERIFY"});
        let created = call(kms, "CreateKey", key).await;
        let id = created["KeyMetadata"]["KeyId"].as_str().unwrap();
        call(kms, "CreateAlias", json!({"AliasName": format!("alias/{name}-{}", &id[..8]), "TargetKeyId": id})).await;
        // step-ca converts key IDs to lowercase.
        let id = id.to_lowercase();
        sign_certificate(kms, &id, &public_key(kms, &id).await, algorithm).await;
    }
}

/// Both programs implement Go's `crypto.Signer`, so they always send a digest.
async fn sign_certificate(kms: &SignedClient, key: &str, public: &PublicKey, algorithm: &str) {
    let mut request = sign_request(key, algorithm, &digest(algorithm, CERTIFICATE));
    request["MessageType"] = json!("DIGEST");
    let signature = blob(&call(kms, "Sign", request).await["Signature"]);
    assert!(public.verifies(algorithm, CERTIFICATE, &signature), "OpenSSL rejects {algorithm}");
}

async fn describe(kms: &SignedClient, key: &str) -> Value {
    call(kms, "DescribeKey", json!({ "KeyId": key })).await["KeyMetadata"].take()
}

fn document(statements: &[Value]) -> String {
    json!({"Version": "2012-10-17", "Statement": statements}).to_string()
}
