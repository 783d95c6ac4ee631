//! A filter finds every request for its subject.

use serde_json::{Value, json};
use testkit::{Cluster, Program, SignedClient};

use crate::operations::cluster_health::signed_with;
use crate::support::health::{NO_ARGUMENTS, succeed};

fn json_of(conclave: &Program, line: &str) -> Value {
    conclave.clone().args(line.split(' ')).args(["--output", "json"]).run().unwrap().json().unwrap()
}

#[track_caller]
fn count(conclave: &Program, filters: &str) -> usize {
    let found = json_of(conclave, &format!("audit lookup {filters}"));
    assert_eq!(found["complete"], true, "{filters}");
    found["events"].as_array().unwrap().len()
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tenant_follows_sessions_and_aliases() {
    let cluster = Cluster::start(1).unwrap();
    let operator = cluster.conclave(NO_ARGUMENTS);
    let account = json_of(&operator, "account create shop");
    let [id, secret] = ["access_key_id", "secret_access_key"].map(|name| account[name].as_str().unwrap());
    let tenant = signed_with(operator, id, secret);
    Box::pin(sessions(&tenant, &cluster.signed(1).unwrap().with_key(id, secret), &account["account_id"])).await;
    aliases(&tenant);
}

async fn sessions(conclave: &Program, root: &SignedClient, account: &Value) {
    let allow = json!({"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}).to_string();
    let trust = json!({"Statement": {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": account}}});
    let role =
        root.iam("CreateRole", &[("RoleName", "ci"), ("AssumeRolePolicyDocument", &trust.to_string())]).await.unwrap();
    root.iam("PutRolePolicy", &[("RoleName", "ci"), ("PolicyName", "all"), ("PolicyDocument", &allow)]).await.unwrap();
    let assume = [("RoleArn", role.element("Arn").unwrap()), ("RoleSessionName", "same-name")];
    for user in ["anna", "bert"] {
        root.iam("CreateUser", &[("UserName", user)]).await.unwrap();
        root.iam("PutUserPolicy", &[("UserName", user), ("PolicyName", "all"), ("PolicyDocument", &allow)])
            .await
            .unwrap();
        let key = root.iam("CreateAccessKey", &[("UserName", user)]).await.unwrap();
        let key_id = key.element("AccessKeyId").unwrap();
        let mut caller = root.with_key(key_id, key.element("SecretAccessKey").unwrap());
        for _ in 0..3 {
            caller.call("ListSecrets", &json!({})).await.unwrap();
            let session = caller.sts("AssumeRole", &assume).await.unwrap();
            let [id, secret, token] =
                ["AccessKeyId", "SecretAccessKey", "SessionToken"].map(|name| session.element(name).unwrap());
            caller = root.with_session(id, secret, token);
        }
        json_of(conclave, "iam revoke-sessions --role-name ci");
        assert!(!caller.call("ListSecrets", &json!({})).await.unwrap().status.is_success());
        for filter in [format!("--user {user}"), format!("--access-key {key_id}")] {
            assert_eq!(count(conclave, &format!("--event ListSecrets {filter} --without-sessions")), 1);
            assert_eq!(count(conclave, &format!("--event ListSecrets {filter}")), 4);
            assert_eq!(count(conclave, &format!("--error * {filter} --with-sessions")), 1, "the revoked session");
        }
    }
}

fn aliases(conclave: &Program) {
    let encrypt = |key: &str| succeed(conclave.clone().args(["key", "encrypt", key]).stdin("text"));
    let key = json_of(conclave, "key create --alias alias/pay")["KeyMetadata"]["Arn"].take();
    let key = key.as_str().unwrap();
    let alias_arn = format!("{}:alias/pay", key.rsplit_once(':').unwrap().0);
    json_of(conclave, "key create --alias alias/payroll");
    for name in ["alias/pay", &alias_arn, key, "alias/payroll"] {
        encrypt(name);
    }
    for name in ["alias/pay", &alias_arn, key] {
        assert_eq!(count(conclave, &format!("--event Encrypt --resource {name}")), 3, "{name}");
    }
    json_of(conclave, "secret create card --no-value --kms-key-id alias/pay");
    assert_eq!(count(conclave, "--event CreateSecret --resource alias/pay"), 1);
    json_of(conclave, "key alias delete alias/pay");
    assert_eq!(count(conclave, "--event Encrypt --resource alias/pay"), 2);
}
