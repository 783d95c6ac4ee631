//! A node joins a cluster that has many secrets, from a snapshot, and no concurrent write fails.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client::{Client, CreateSecret};
use testkit::scaled;
use tokio::task::JoinSet;

use crate::support::bulk::SHORT_LOG;
use crate::support::joined_cluster::JoinedCluster;

/// The number of concurrent requests while the cluster is being filled.
const FILLERS: usize = 64;
/// Four writers with this interval make 200 writes per second.
const WRITE_INTERVAL: Duration = Duration::from_millis(20);
const WRITERS: usize = 4;

pub(super) fn connect(cluster: &JoinedCluster, ids: &[u64]) -> Client {
    let safe = cluster.safe();
    let endpoints = ids.iter().map(|id| cluster.machine(*id).client_address());
    let builder = Client::builder().endpoints(endpoints).ca_file(safe.join("client-ca.pem")).unwrap();
    builder.identity_files(safe.join("root.pem"), safe.join("root.key")).unwrap().connect().unwrap()
}

async fn create(client: &Client, name: String) {
    client.create_secret(CreateSecret::new(name).secret_string("v".repeat(256))).await.unwrap();
}

#[ignore = "cluster, heavy"]
#[test]
fn join_under_load_fails_no_write() {
    let (mut cluster, _) = JoinedCluster::init(&[], "");
    cluster.server_env.extend(SHORT_LOG.map(|(name, value)| (name, value.to_owned())));
    cluster.start_node(1);
    let secrets = scaled(2_000_usize);
    cluster.json(&["cluster", "set-quota", "secrets-per-region", &(2 * secrets).max(500_000).to_string()]);
    let _voters = [cluster.add_node(), cluster.add_node()];

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let client = connect(&cluster, &cluster.running());
    let fill = |filler| {
        let client = client.clone();
        async move {
            for number in (filler..secrets).step_by(FILLERS) {
                create(&client, format!("bulk/{number}")).await;
            }
        }
    };
    runtime.block_on((0..FILLERS).map(fill).collect::<JoinSet<_>>().join_all());
    cluster.json(&["cluster", "snapshot"]);

    let stop = Arc::new(AtomicBool::new(false));
    let write = |writer| {
        let client = client.clone();
        let stop = stop.clone();
        async move {
            let mut ticks = tokio::time::interval(WRITE_INTERVAL);
            let mut count = 0;
            while count == 0 || !stop.load(Ordering::Relaxed) {
                ticks.tick().await;
                create(&client, format!("load/{writer}/{count}")).await;
                count += 1;
            }
            format!("load/{writer}/{}", count - 1)
        }
    };
    let writers: JoinSet<String> = (0..WRITERS).map(write).collect();
    let id = cluster.add_node();
    stop.store(true, Ordering::Relaxed);
    for last in runtime.block_on(writers.join_all()).into_iter().chain([format!("bulk/{}", secrets - 1)]) {
        cluster.assert_readable(id, &last, &"v".repeat(256));
    }
    assert!(cluster.machine(id).log().contains("snapshot received"));
}
