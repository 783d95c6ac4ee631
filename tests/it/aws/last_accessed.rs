//! Last-accessed dates are committed in the background, and before a node stops.

use rustix::process::Signal;
use serde_json::json;
use testkit::process::{is_alive, signal};
use testkit::{Cluster, SignedClient, WAIT_TIMEOUT, until, until_async};
use uuid::Uuid;

async fn create_and_read(node: &SignedClient, name: &str) {
    let secret = json!({"Name": name, "ClientRequestToken": Uuid::new_v4().to_string(), "SecretString": "value"});
    node.call("CreateSecret", &secret).await.unwrap().success().unwrap();
    node.call("GetSecretValue", &json!({"SecretId": name})).await.unwrap().success().unwrap();
}

async fn wait_for_date(node: &SignedClient, name: &str) {
    until_async("the last-accessed date", WAIT_TIMEOUT, async || {
        let described = node.call("DescribeSecret", &json!({"SecretId": name})).await?.json()?;
        Ok(described.get("LastAccessedDate").map(drop))
    })
    .await
    .unwrap();
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn date_reaches_other_nodes() {
    let cluster = Cluster::start(3).unwrap();
    let ids = cluster.ids().unwrap();
    create_and_read(&cluster.signed(ids[0]).unwrap(), "read").await;
    wait_for_date(&cluster.signed(ids[1]).unwrap(), "read").await;
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn date_survives_graceful_shutdown() {
    let cluster = Cluster::start(1).unwrap();
    let node = cluster.node(1).unwrap();
    create_and_read(&cluster.signed(node.id).unwrap(), "read").await;
    signal(node.pid, Signal::TERM);
    until("the node to exit", WAIT_TIMEOUT, || Ok((!is_alive(node.pid)).then_some(()))).unwrap();
    cluster.restart(node.id).unwrap();
    wait_for_date(&cluster.signed(node.id).unwrap(), "read").await;
}
