//! Makes the nodes of a cluster write as many kinds of files as possible.

use std::fs;

use rustix::process::Signal;
use serde_json::{Value, json};
use testkit::process::{is_alive, signal};
use testkit::{Cluster, Links, Program, WAIT_TIMEOUT, until, until_async};

use super::ledger::Ledger;
use crate::support::bulk;

/// With these settings, a few megabytes of requests cause new and reused segments, checkpoints, purges and an audit archive.
pub(super) const SETTINGS: &[(&str, &str)] = &[
    ("CONCLAVE_STORAGE_LOG_SEGMENT_BYTES", "1048576"),
    ("CONCLAVE_STORAGE_CHECKPOINT_LOG_BYTES", "1048576"),
    ("CONCLAVE_STORAGE_KEPT_LOG_ENTRIES", "5"),
];

/// Runs the nodes from a restart to a clean stop, so that their journals begin with a formed cluster.
pub(super) async fn exercise_all_files(cluster: &Cluster) -> Ledger {
    let ids = cluster.ids().unwrap();
    let links = Links::of(cluster).unwrap();
    cluster.conclave(["secret", "create", "tagged"]).stdin("value").run().unwrap().success().unwrap();
    cluster.kill_9(&ids).unwrap();
    cluster.restart_all(&ids).unwrap();
    cluster.settled().await.unwrap();

    let recording = Ledger::start(cluster);
    run(&cluster.conclave(["cluster", "snapshot"]));
    run(&cluster.conclave(["operator", "rotate-barrier"]));
    bulk::reuse_segments(cluster).await.unwrap();
    if ids.len() > 1 {
        // The others purge the entries that this node misses, so it receives a snapshot.
        links.isolate(if cluster.leader(None).await.unwrap() == 2 { 3 } else { 2 });
    }
    Box::pin(fill_audit_log(cluster)).await;
    links.heal_all();
    cluster.settled().await.unwrap();
    run(&cluster.conclave(["cluster", "snapshot"]));
    let ledger = recording.finish().await;
    stop_nodes(cluster);
    ledger
}

/// Repeats a command until it succeeds.
pub(super) fn run(command: &Program) {
    until(&format!("`{command}` to succeed"), WAIT_TIMEOUT, || Ok(command.run()?.success().ok())).unwrap();
}

/// Stops the nodes. `dev` keeps running, and keeps their ports reserved.
pub(super) fn stop_nodes(cluster: &Cluster) {
    let pids: Vec<u32> = cluster.nodes().unwrap().iter().map(|node| node.pid).collect();
    for pid in pids.iter() {
        signal(*pid, Signal::TERM);
    }
    until("the nodes to exit", WAIT_TIMEOUT, || Ok((!pids.iter().copied().any(is_alive)).then_some(()))).unwrap();
}

/// Sends requests with large audit records until node 1 has archived some.
async fn fill_audit_log(cluster: &Cluster) {
    let client = cluster.signed(1).unwrap();
    let archive = cluster.node(1).unwrap().data_dir.join("audit/archive");
    let has_archived = async || {
        let value = || std::iter::repeat_with(fastrand::alphanumeric).take(256).collect::<String>();
        let tags: Vec<Value> = (0..50).map(|key| json!({"Key": format!("{key:0128}"), "Value": value()})).collect();
        let _may_fail = client.call("TagResource", &json!({"SecretId": "tagged", "Tags": tags})).await;
        let mut files = fs::read_dir(&archive).into_iter().flatten().flatten();
        Ok(files.any(|file| file.path().extension().is_some_and(|extension| extension == "trail")).then_some(()))
    };
    until_async("an audit archive", WAIT_TIMEOUT, has_archived).await.unwrap();
}
