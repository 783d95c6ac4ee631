//! Replacing every node in turn loses no audit record, however slow the copy is.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use client::Client;
use client::audit::SearchEventsRequest;
use testkit::provision::source_root;
use testkit::{WAIT_TIMEOUT, until};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::load::connect;
use crate::support::bulk::SHORT_LOG;
use crate::support::joined_cluster::JoinedCluster;

const WRITE_INTERVAL: Duration = Duration::from_millis(100);

#[ignore = "cluster, heavy"]
#[test]
fn replacing_all_nodes_under_load_keeps_the_trail() {
    let (mut cluster, stall) = start_with_slow_archives();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let stop = CancellationToken::new();
    let mut writers: JoinSet<_> = (1..=3).map(|id| write(connect(&cluster, &[id]), stop.clone())).collect();
    cluster.create_secret("db", "correct horse");
    let mut reads = 0;
    for id in 1..=3 {
        let client = connect(&cluster, &[id]);
        while !cluster.machine(id).data_dir().join("audit/archive/0000000001.trail").exists() {
            let read = |client: Client| async move { client.get_secret_value("db").await.is_ok() };
            let batch: JoinSet<_> = vec![client.clone(); 32].into_iter().map(read).collect();
            reads += runtime.block_on(batch.join_all()).into_iter().filter(|is_served| *is_served).count();
            assert!(reads < 100_000, "node {id} archives nothing");
        }
    }
    cluster.json(&["audit", "verify"]);

    fs::write(&stall, "").unwrap();
    for old in 1..=3 {
        let token = cluster.create_replacement_token(old);
        let new = token.0;
        cluster.join_and_start(cluster.new_machine(), &token);
        writers.spawn(write(connect(&cluster, &[new]), stop.clone()));
        // Without node 2, only one of three voters would have the trail.
        if old == 2 {
            let is_waiting = || cluster.join_status(new)["problem"].to_string().contains("copying the audit trail");
            until("the replacement to wait", WAIT_TIMEOUT, || Ok(is_waiting().then_some(()))).unwrap();
            let client = connect(&cluster, &[new]);
            match runtime.block_on(client.audit().search_events(SearchEventsRequest::default())) {
                Ok(page) => assert_eq!(page.incomplete, Some(true)),
                Err(error) => assert!(!matches!(error, client::Error::Refused(_)), "{error}"),
            }
            assert!(cluster.roles().contains_key(&old));
            fs::remove_file(&stall).unwrap();
        }
        cluster.wait_for_join(new, "joined");
        cluster.take_machine(old).destroy();
    }
    stop.cancel();
    let created = runtime.block_on(writers.join_all()).concat();

    // This shows that all three copies reach every anchor.
    cluster.json(&["audit", "verify"]);
    let events = |name| cluster.json(&["audit", "lookup", "--event", name, "--max-items", "200000"])["events"].take();
    assert!(events("GetSecretValue").as_array().unwrap().len() >= reads);
    let all_are_recorded = || {
        let events = events("CreateSecret");
        let names = events.as_array().unwrap().iter().filter_map(|event| event["requestParameters"]["name"].as_str());
        let names: BTreeSet<&str> = names.collect();
        Ok(created.iter().all(|name| names.contains(name.as_str())).then_some(()))
    };
    until("a record of every acknowledged write", WAIT_TIMEOUT, all_are_recorded).unwrap();
}

/// Starts three nodes. Also returns the file whose existence stalls their archives.
fn start_with_slow_archives() -> (JoinedCluster, PathBuf) {
    let (mut cluster, _) = JoinedCluster::init(&[], "");
    let [library, stall] = ["slow_archive.so", "stall"].map(|name| cluster.path().join(name));
    let source = source_root().join("tests/it/operations/join/slow_archive.c");
    assert!(Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([&library, &source]).status().unwrap().success());
    cluster.server_env.extend(SHORT_LOG.map(|(name, value)| (name, value.to_owned())));
    cluster.server_env.insert("CONCLAVE_STORAGE_CHECKPOINT_LOG_BYTES", (2 << 20).to_string());
    cluster.server_env.insert("LD_PRELOAD", library.display().to_string());
    cluster.server_env.insert("STALL_ARCHIVE", stall.display().to_string());
    cluster.start_node(1);
    let _voters = [cluster.add_node(), cluster.add_node()];
    (cluster, stall)
}

/// Creates secrets through one node, and returns the names of those that were acknowledged.
async fn write(client: Client, stop: CancellationToken) -> Vec<String> {
    let mut created = Vec::new();
    let writing = async {
        loop {
            let name = Uuid::new_v4().to_string();
            if client.create_secret(client::CreateSecret::new(name.clone()).secret_string("v")).await.is_ok() {
                created.push(name);
            }
            tokio::time::sleep(WRITE_INTERVAL).await;
        }
    };
    stop.run_until_cancelled(Box::pin(writing)).await;
    created
}
