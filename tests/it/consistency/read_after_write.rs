//! Reads are linearizable on every node.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use proto::secrets::v1::secrets_client::SecretsClient;
use testkit::{Cluster, requests};
use tokio::task::JoinSet;
use tonic::transport::Channel;
use uuid::Uuid;

use crate::support::load::{Load, read};

/// The number of background writers, which use all nodes.
const BACKGROUND: usize = 8;
/// The number of tracked secrets. Each has one writer, and one reader per node.
const TRACKED_SECRETS: usize = 4;
/// The number of writes per tracked secret, which is below the quota for recent versions.
const WRITES: u64 = 80;
/// The number of secrets that are created and deleted while other nodes read them.
const LIFECYCLES: usize = 30;

#[ignore = "cluster, exclusive"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_see_all_previously_acked_writes() {
    let cluster = Cluster::start(3).unwrap();
    let load = Load::start(&cluster, BACKGROUND).await.unwrap();
    load.progress(50).await.unwrap();
    let nodes: Vec<_> = cluster.ids().unwrap().iter().map(|id| cluster.secrets(*id).unwrap()).collect();

    let mut followed = JoinSet::new();
    for number in 0..TRACKED_SECRETS {
        followed.spawn(track_secret(format!("reads/{number}"), nodes.clone()));
    }
    followed.spawn(create_and_delete(nodes.clone()));
    while let Some(ended) = followed.join_next().await {
        ended.unwrap();
    }
    load.progress(50).await.unwrap();
    load.stop().await.unwrap();
}

/// Increments a value, sending the writes to the nodes round-robin, while a reader on each node reads continuously. No
/// read may return a value older than the last one acknowledged before the read started.
async fn track_secret(secret: String, nodes: Vec<SecretsClient<Channel>>) {
    create(&mut nodes[0].clone(), &secret, "0").await;
    let acknowledged = Arc::new(AtomicU64::new(0));
    let mut readers = JoinSet::new();
    for (position, mut node) in nodes.iter().cloned().enumerate() {
        let acknowledged = acknowledged.clone();
        let secret = secret.clone();
        readers.spawn(async move {
            let mut reads = 0u64;
            loop {
                let before = acknowledged.load(Ordering::SeqCst);
                let (_, value) = read(&mut node, &secret, None).await.unwrap().expect("the secret should exist");
                let value: u64 = value.parse().unwrap();
                assert!(value >= before, "node {position} read {value} of {secret} after {before} was acknowledged");
                reads += 1;
                if before == WRITES {
                    return reads;
                }
            }
        });
    }
    for count in 1..=WRITES {
        let mut node = nodes[usize::try_from(count).unwrap() % nodes.len()].clone();
        let request = requests::put_secret_value(&secret, &Uuid::new_v4().to_string(), &count.to_string());
        node.put_secret_value(request).await.unwrap();
        acknowledged.store(count, Ordering::SeqCst);
    }
    while let Some(reads) = readers.join_next().await {
        assert!(reads.unwrap() > 0);
    }
}

/// Checks that a created secret is visible on every node, and a deleted one on none.
async fn create_and_delete(nodes: Vec<SecretsClient<Channel>>) {
    for lifecycle in 0..LIFECYCLES {
        let secret = format!("lives/{lifecycle}");
        let mut at = nodes[lifecycle % nodes.len()].clone();
        create(&mut at, &secret, "alive").await;
        for (position, node) in nodes.iter().enumerate() {
            let seen = read(&mut node.clone(), &secret, None).await.unwrap();
            assert!(seen.is_some(), "node {position} does not see {secret}, which is acknowledged");
        }
        at.delete_secret(requests::force_delete(&secret)).await.unwrap();
        for (position, node) in nodes.iter().enumerate() {
            let seen = read(&mut node.clone(), &secret, None).await.unwrap();
            assert!(seen.is_none(), "node {position} still sees {secret}, which is deleted");
        }
    }
}

async fn create(node: &mut SecretsClient<Channel>, name: &str, value: &str) {
    node.create_secret(requests::create_secret(name, &Uuid::new_v4().to_string(), value)).await.unwrap();
}
