//! Root recovers a tenant's locked key only with an unseal provider, and both accounts see the audit record.

use key_service::Keyfile;
use proto::cluster::v1::ResetKeyPolicyRequest;
use proto::cluster::v1::seal_client::SealClient;
use serde_json::json;
use testkit::{Cluster, WAIT_TIMEOUT, until};
use uuid::Uuid;

use super::account_isolation::{TENANT, call_ok};
use crate::encryption::seal::conclave;

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reset_needs_a_provider_and_is_audited() {
    let cluster = Cluster::start(1).unwrap();
    let account = conclave(&cluster, &["account", "create", "payments", "--account-id", TENANT]);
    let [id, secret] = ["access_key_id", "secret_access_key"].map(|field| account[field].as_str().unwrap());
    let tenant = cluster.signed(1).unwrap().with_key(id, secret);
    let created = call_ok(&tenant.kms(), "CreateKey", json!({})).await;
    let key = created["KeyMetadata"]["Arn"].as_str().unwrap();
    let token = Uuid::new_v4().to_string();
    let create = json!({ "Name": "db", "SecretString": "value", "KmsKeyId": key, "ClientRequestToken": token });
    call_ok(&tenant, "CreateSecret", create).await;
    let locked = r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"*","Resource":"*"}}"#;
    let lock = json!({ "KeyId": key, "Policy": locked, "BypassPolicyLockoutSafetyCheck": true });
    call_ok(&tenant.kms(), "PutKeyPolicy", lock).await;
    let reset = || cluster.conclave(["key", "policy", "reset", key]);

    // The node has the keyfile, but does not use it for root.
    let alone = ResetKeyPolicyRequest { key_id: key.to_owned(), keyfile_key: Vec::new(), credentials: Vec::new() };
    let refused = SealClient::new(cluster.channel(1).unwrap()).reset_key_policy(alone).await.unwrap_err();
    assert!(refused.message().contains("--keyfile"), "{refused}");

    let other = Keyfile::create(cluster.dir().join("other.keyfile")).unwrap();
    let refused = reset().args(["--keyfile", other.path().to_str().unwrap()]).run().unwrap();
    assert!(refused.code == Some(1) && refused.stderr.contains("none of this cluster's"), "{refused:?}");

    let added = conclave(&cluster, &["operator", "provider", "add", "shamir", "--shares", "2", "--threshold", "2"]);
    let shares: Vec<_> = added["shares"].as_array().unwrap().iter().map(|share| share.as_str().unwrap()).collect();
    let read = json!({ "SecretId": "db" });
    assert_eq!(tenant.call("GetSecretValue", &read).await.unwrap().error_code(), "AccessDeniedException");

    let keyfile = cluster.dir().join("nodes/1/root.keyfile");
    let done = conclave(&cluster, &["key", "policy", "reset", key, "--keyfile", keyfile.to_str().unwrap()]);
    assert!(done["KeyId"] == key && done["PreviousPolicy"] == locked, "{done}");
    assert_eq!(call_ok(&tenant, "GetSecretValue", read).await["SecretString"], "value");

    reset().args(["--with-shares"]).stdin(shares.join("\n")).run().unwrap().success().unwrap();

    let as_tenant =
        [("AWS_ACCESS_KEY_ID", id), ("AWS_SECRET_ACCESS_KEY", secret), ("CONCLAVE_CERT", ""), ("CONCLAVE_KEY", "")];
    for variables in [&[][..], &as_tenant] {
        let events = until("the reset to be recorded", WAIT_TIMEOUT, || {
            let lookup = cluster.conclave(["audit", "lookup", "--event", "ResetKeyPolicy", "--output", "json"]);
            let events = lookup.envs(variables.iter().copied()).run()?.json()?.to_string();
            Ok(events.contains(done["UnsealProvider"].as_str().unwrap()).then_some(events))
        })
        .unwrap();
        assert!(events.contains(key) && !events.contains("keyfileKey") && !events.contains(shares[0]), "{events}");
    }
}
