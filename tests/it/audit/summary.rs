//! A node that starts from the summary of its audit log loses nothing.

use proto::secrets::v1::BatchGetSecretValueRequest;
use testkit::{Cluster, WAIT_TIMEOUT, requests, until_async};
use uuid::Uuid;

/// The size of a batch read. Each secret in a batch gets its own record, which fills the log quickly.
const SECRETS: usize = 20;
/// The number of batch reads between two checks for the summary.
const READS: usize = 50;

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn summary_survives_a_crash() {
    let cluster = Cluster::start(1).unwrap();
    let node = cluster.nodes().unwrap().remove(0);
    let mut client = cluster.secrets(node.id).unwrap();
    let names: Vec<String> = (0..SECRETS).map(|number| format!("secret-{number}")).collect();
    for name in &names {
        client.create_secret(requests::create_secret(name, &Uuid::new_v4().to_string(), "value")).await.unwrap();
    }
    let summary = node.data_dir.join("audit").join("summary");
    let batch = BatchGetSecretValueRequest { secret_id_list: names, ..Default::default() };
    until_async("a summary", WAIT_TIMEOUT, async || {
        for _ in 0..READS {
            client.batch_get_secret_value(batch.clone()).await?;
        }
        Ok(summary.exists().then_some(()))
    })
    .await
    .unwrap();

    cluster.kill_9(&[node.id]).unwrap();
    cluster.restart(node.id).unwrap();
    cluster.settled().await.unwrap();
    let verified = cluster.conclave(["audit", "verify", "--output", "json"]).run().unwrap().json().unwrap();
    let chains = verified["nodes"][0]["chains"].as_array().unwrap();
    assert!(chains.len() == 1 && chains[0]["fault"].is_null(), "{verified}");
}
