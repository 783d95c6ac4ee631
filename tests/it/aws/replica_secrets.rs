//! Tests replication between the regions of one cluster: a single command applies a write to all regions on every node.

use serde_json::{Value, json};
use testkit::{Cluster, SignedClient};
use uuid::Uuid;

/// Calls an operation, expects success, and returns the response body.
async fn ok(node: &SignedClient, operation: &str, body: Value) -> Value {
    let response = node.call(operation, &body).await.unwrap();
    assert!(response.status.is_success(), "{operation}: {}", response.body);
    response.json().unwrap()
}

async fn expect_error(node: &SignedClient, operation: &str, body: Value) -> String {
    let response = node.call(operation, &body).await.unwrap();
    assert_eq!(response.status, 400, "{operation}: {}", response.body);
    response.json().unwrap()["Message"].as_str().unwrap_or_default().to_owned()
}

fn token() -> String {
    Uuid::new_v4().to_string()
}

async fn value(node: &SignedClient, id: &str) -> Value {
    ok(node, "GetSecretValue", json!({ "SecretId": id })).await["SecretString"].clone()
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_tracks_and_outlives_its_primary() {
    let cluster = Cluster::start(3).unwrap();
    let ids = cluster.ids().unwrap();
    let east: Vec<_> = ids.iter().map(|id| cluster.signed(*id).unwrap()).collect();
    let west: Vec<_> = east.iter().map(|node| node.in_region("us-west-2")).collect();

    let created = ok(
        &east[0],
        "CreateSecret",
        json!({
            "Name": "app/db", "ClientRequestToken": token(), "SecretString": "one",
            "AddReplicaRegions": [{"Region": "us-west-2"}],
        }),
    )
    .await;
    assert_eq!(created["ReplicationStatus"][0]["Status"], "InSync");
    let arn = created["ARN"].as_str().unwrap().replace("us-east-1", "us-west-2");

    // Each write is immediately visible in the other region on another node, by name and by ARN.
    for (at, text) in ["two", "three", "four"].iter().enumerate() {
        let body = json!({"SecretId": "app/db", "ClientRequestToken": token(), "SecretString": text});
        ok(&east[at], "PutSecretValue", body).await;
        assert_eq!(value(&west[(at + 1) % 3], "app/db").await, *text);
        assert_eq!(value(&west[(at + 2) % 3], &arn).await, *text);
    }
    let described = ok(&west[1], "DescribeSecret", json!({"SecretId": arn})).await;
    assert_eq!((&described["ARN"], &described["PrimaryRegion"]), (&json!(arn), &json!("us-east-1")));
    assert!(described["LastAccessedDate"].is_number());
    let primary = ok(&east[2], "DescribeSecret", json!({"SecretId": "app/db"})).await;
    assert!(primary.get("LastAccessedDate").is_none());
    let listed =
        ok(&west[2], "ListSecrets", json!({"Filters": [{"Key": "primary-region", "Values": ["us-east"]}]})).await;
    assert_eq!((listed["SecretList"].as_array().unwrap().len(), &listed["SecretList"][0]["ARN"]), (1, &json!(arn)));
    assert_eq!(
        expect_error(&west[0], "TagResource", json!({"SecretId": arn, "Tags": [{"Key": "a", "Value": "b"}]})).await,
        "Operation not permitted on a replica secret. Call must be made in primary secret's region."
    );
    let force = json!({"SecretId": "app/db", "ForceDeleteWithoutRecovery": true});
    assert_eq!(
        expect_error(&east[1], "DeleteSecret", force.clone()).await,
        "You can't delete secret app/db that still has replica regions [us-west-2]"
    );

    // Over gRPC and the CLI: add another region, and hit a name conflict.
    let body = json!({"Name": "app/db", "ClientRequestToken": token(), "SecretString": "other"});
    ok(&east[0].in_region("eu-west-1"), "CreateSecret", body).await;
    let replicate = ["secret", "replicate", "app/db", "eu-west-1", "--output", "json"];
    let refused = cluster.conclave(replicate).run().unwrap();
    assert_eq!(refused.code, Some(1), "{refused:?}");
    assert!(refused.stderr.contains("another secret has that name there"), "{refused:?}");
    let described = ok(&east[0], "DescribeSecret", json!({"SecretId": "app/db"})).await;
    assert_eq!(described["ReplicationStatus"].as_array().unwrap().len(), 1);
    assert_eq!(cluster.conclave(replicate).args(["--force-overwrite"]).run().unwrap().code, Some(2));
    let forced = replicate.iter().chain(&["--force-overwrite", "--yes"]);
    let response = cluster.conclave(forced).run().unwrap().json().unwrap();
    assert_eq!(response["ReplicationStatus"][1]["Status"], "InSync");
    assert_eq!(value(&east[1].in_region("eu-west-1"), "app/db").await, "four");
    let remove = ["secret", "remove-regions", "app/db", "eu-west-1", "--yes", "--output", "json"];
    let response = cluster.conclave(remove).run().unwrap().json().unwrap();
    assert_eq!(response["ReplicationStatus"].as_array().unwrap().len(), 1);

    // The replica survives a restart from a checkpoint.
    cluster.conclave(["cluster", "snapshot"]).run().unwrap().success().unwrap();
    cluster.kill_9(&ids[2..]).unwrap();
    cluster.restart(ids[2]).unwrap();
    cluster.settled().await.unwrap();
    assert_eq!(value(&west[2], &arn).await, "four");

    let stop = ["secret", "stop-replication", &arn, "--yes", "--region", "us-west-2", "--output", "json"];
    assert_eq!(cluster.conclave(stop).run().unwrap().json().unwrap()["ARN"], json!(arn));
    ok(&east[1], "DeleteSecret", force).await;
    assert_eq!(value(&west[0], &arn).await, "four");
    let body = json!({"SecretId": arn, "ClientRequestToken": token(), "SecretString": "five"});
    ok(&west[1], "PutSecretValue", body).await;
    assert_eq!(value(&west[2], "app/db").await, "five");
    cluster.common_digest().await.unwrap();
}
