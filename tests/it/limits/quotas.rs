//! Quotas are cluster-wide: every node enforces them, including after checkpoints and restarts.

use client::{CreateSecret, DeleteSecret, ErrorCode};
use serde_json::{Value, json};
use testkit::Cluster;
use uuid::Uuid;

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quotas_apply_everywhere_and_survive_restarts() {
    let cluster = Cluster::start(3).unwrap();
    let ids = cluster.ids().unwrap();
    let conclave = |arguments: &[&str]| cluster.conclave(arguments.iter().copied()).run().unwrap();
    let versions = || {
        let quotas = conclave(&["cluster", "quotas", "--output", "json"]).json().unwrap();
        let all = quotas["quotas"].as_array().unwrap().clone();
        all.into_iter().find(|quota| quota["name"] == "versions-per-secret").unwrap()
    };
    assert_eq!((&versions()["value"], &versions()["default"]), (&json!(100), &json!(100)));

    // A rejected command changes nothing.
    for (arguments, code) in [
        (&["cluster", "set-quota", "versions-per-secret", "9"][..], 1),
        (&["cluster", "set-quota", "versions-per-secret", "18446744073709551615"], 1),
        (&["cluster", "set-quota", "no-such-quota", "10"], 1),
        (&["cluster", "set-quota", "versions-per-secret", "-1"], 2),
        (&["cluster", "set-quota", "versions-per-secret", "many"], 2),
        (&["cluster", "set-quota", "versions-per-secret"], 2),
    ] {
        let rejected = conclave(arguments);
        assert_eq!((rejected.code, rejected.stdout.as_str()), (Some(code), ""), "{rejected:?}");
    }
    assert_eq!(versions()["value"], 100);

    let set = conclave(&["cluster", "set-quota", "versions-per-secret", "10", "--output", "json"]).json().unwrap();
    assert_eq!((&set["name"], &set["value"], &set["lowest"]), (&json!("versions-per-secret"), &json!(10), &json!(10)));
    let text = conclave(&["cluster", "set-quota", "tags-per-secret", "1"]);
    assert_eq!(text.stdout, "tags-per-secret: 1\n");
    let shown = conclave(&["cluster", "quotas"]).stdout;
    assert!(shown.lines().any(|line| line.starts_with("versions-per-secret") && line.contains(" 10 ")), "{shown}");

    let node = cluster.signed(ids[0]).unwrap();
    let body = |members: Value| {
        let mut body = json!({"SecretId": "s", "ClientRequestToken": Uuid::new_v4().to_string()});
        body.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
        body
    };
    let create = body(json!({"Name": "s", "SecretString": "v", "Tags": [{"Key": "k", "Value": "v"}]}));
    assert!(node.call("CreateSecret", &create).await.unwrap().status.is_success());
    for _ in 1..10 {
        let put = node.call("PutSecretValue", &body(json!({"SecretString": "v"}))).await.unwrap();
        assert!(put.status.is_success(), "{}", put.body);
    }
    assert_quotas_enforced(&cluster, &ids).await;

    // Restart from the checkpoint alone, then with log entries after it.
    cluster.conclave(["cluster", "snapshot"]).run().unwrap().success().unwrap();
    restart_all(&cluster, &ids).await;
    assert_quotas_enforced(&cluster, &ids).await;
    conclave(&["cluster", "set-quota", "versions-per-secret", "11"]).success().unwrap();
    restart_all(&cluster, &ids).await;
    assert_eq!(versions()["value"], 11);
    let client = cluster.signed(ids[1]).unwrap();
    let put = client.call("PutSecretValue", &body(json!({"SecretString": "v"}))).await.unwrap();
    assert!(put.status.is_success(), "{}", put.body);
    let rejected = cluster.client().unwrap().set_quota("versions-per-secret", 1_001).await.unwrap_err();
    assert_eq!(rejected.code(), Some(ErrorCode::InvalidParameter));
    cluster.settled().await.unwrap();
    cluster.common_digest().await.unwrap();
}

/// Asserts that every node rejects more versions and tags for the secret `s`.
async fn assert_quotas_enforced(cluster: &Cluster, ids: &[u64]) {
    for id in ids {
        let node = cluster.signed(*id).unwrap();
        let put = json!({"SecretId": "s", "ClientRequestToken": Uuid::new_v4().to_string(), "SecretString": "v"});
        let rejected = node.call("PutSecretValue", &put).await.unwrap();
        assert_eq!(rejected.error_code(), "LimitExceededException", "{}", rejected.body);
        assert!(rejected.body.contains("quota of 10 versions"), "{}", rejected.body);
        let tag = json!({"SecretId": "s", "Tags": [{"Key": "other", "Value": "v"}]});
        let rejected = node.call("TagResource", &tag).await.unwrap();
        assert_eq!(rejected.error_code(), "InvalidRequestException", "{}", rejected.body);
        assert!(rejected.body.contains("too many tags"), "{}", rejected.body);
    }
}

async fn restart_all(cluster: &Cluster, ids: &[u64]) {
    cluster.kill_9(ids).unwrap();
    cluster.restart_all(ids).unwrap();
    cluster.settled().await.unwrap();
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stored_bytes_are_bounded_until_secrets_are_deleted() {
    let cluster = Cluster::start(1).unwrap();
    let conclave = |arguments: &[&str]| cluster.conclave(arguments.iter().copied()).run().unwrap();
    conclave(&["cluster", "set-quota", "stored-bytes", "1000000"]).success().unwrap();
    let client = cluster.client().unwrap();
    let value = "v".repeat(60_000);
    let mut stored = 0;
    let error = loop {
        match client.create_secret(CreateSecret::new(format!("s{stored}")).secret_string(&value)).await {
            Ok(_) => stored += 1,
            Err(error) => break error,
        }
        assert!(stored < 17, "the quota was exceeded");
    };
    assert_eq!(error.code(), Some(ErrorCode::LimitExceeded));
    let quotas = client.quotas_with_usage().await.unwrap();
    assert!(quotas.iter().any(|(quota, used)| quota.name == "stored-bytes" && *used > Some(900_000)), "{quotas:?}");
    assert_eq!(conclave(&["secret", "get", "s0"]).stdout.trim_end(), value);
    for name in ["s0", "s1", "s2"] {
        client.delete_secret(DeleteSecret::new(name).force_without_recovery()).await.unwrap();
    }
    client.create_secret(CreateSecret::new("after").secret_string(value)).await.unwrap();
}
