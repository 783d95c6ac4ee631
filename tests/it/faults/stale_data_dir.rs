//! A data directory that was rolled back to a stale copy is rejected without harming the cluster, and can be replaced
//! with `--rejoin`.

use std::fs;
use std::path::Path;

use serde_json::Value;
use tempfile::TempDir;
use testkit::process::is_alive;
use testkit::{Cluster, WAIT_TIMEOUT, until};

use crate::support::server::{Running, issue_arguments, server};

const OLDER_COPY: &str = "is a stale copy of node";

#[ignore = "cluster, exclusive"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_rolled_back_node_must_rejoin() {
    let cluster = Cluster::start(3).unwrap();
    write(&cluster, "in-the-copy");
    let leader = cluster.leader(None).await.unwrap();
    let ids = cluster.ids().unwrap();
    let node = cluster.node(*ids.iter().find(|id| **id != leader).unwrap()).unwrap();
    let saved = TempDir::with_prefix("conclave-saved-").unwrap();
    cluster.kill_9(&[node.id]).unwrap();
    copy(&node.data_dir, saved.path());

    // Ordinary restarts of any kind are accepted.
    cluster.restart(node.id).unwrap();
    for _ in 0..3 {
        cluster.kill_9(&[node.id]).unwrap();
        cluster.restart(node.id).unwrap();
    }
    cluster.settled().await.unwrap();
    cluster.kill_9(&ids).unwrap();
    cluster.restart_all(&ids).unwrap();
    cluster.settled().await.unwrap();
    write(&cluster, "after-the-copy");
    cluster.settled().await.unwrap();
    cluster.common_digest().await.unwrap();

    // With the stale copy in place, the node exits once it detects the rollback. On the next start, it exits
    // immediately.
    cluster.kill_9(&[node.id]).unwrap();
    restore_copy(saved.path(), &node.data_dir);
    let leader = cluster.leader(Some(node.id)).await.unwrap();
    for _ in 0..2 {
        let rejected = server(&cluster, node.id, &[]).run().unwrap();
        assert_eq!(rejected.code, Some(1), "{rejected:?}");
        assert!(rejected.stderr.contains(OLDER_COPY) && rejected.stderr.contains("--rejoin"), "{rejected:?}");
    }
    assert_eq!(cluster.leader(Some(node.id)).await.unwrap(), leader);
    write(&cluster, "without-it");

    // The machine rejoins with a new node ID.
    let id = ids.iter().max().unwrap() + 1;
    let issue = issue_arguments(&cluster, &node, id);
    cluster.conclave(issue).run().unwrap().success().unwrap();
    cluster.conclave(["cluster", "remove-node", "--yes", &node.id.to_string()]).run().unwrap().success().unwrap();
    let _rejoined = Running::start(&server(&cluster, id, &["--rejoin"]), saved.path());
    let add =
        ["cluster", "add-node", &id.to_string(), "--peer-addr", &node.peer_addr, "--client-addr", &node.client_addr];
    until("the node to be added", WAIT_TIMEOUT, || Ok((cluster.conclave(add).run()?.code == Some(0)).then_some(())))
        .unwrap();
    write(&cluster, "with-it-again");
    until("equal digests", WAIT_TIMEOUT, || {
        let digest = cluster.conclave(["cluster", "digest", "--output", "json"]).run()?.json()?;
        let nodes = digest["nodes"].as_array().unwrap();
        assert!(nodes.iter().any(|node| node["id"] == id), "{digest}");
        let same = |field: &str| {
            nodes.windows(2).all(|pair| pair[0][field] == pair[1][field] && pair[0][field] != Value::Null)
        };
        Ok((nodes.len() == 3 && same("applied") && same("digest")).then_some(()))
    })
    .unwrap();
    for name in ["in-the-copy", "after-the-copy", "without-it", "with-it-again"] {
        assert_eq!(read(&cluster, name).as_deref(), Some(name));
    }
}

/// The copy has the latest boot count, so only the leader can detect the rollback.
#[ignore = "cluster, exclusive"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_rejects_copy_missing_acked_entries() {
    let cluster = Cluster::start(3).unwrap();
    write(&cluster, "in-the-copy");
    cluster.settled().await.unwrap();
    let leader = cluster.leader(None).await.unwrap();
    let id = *cluster.ids().unwrap().iter().find(|id| **id != leader).unwrap();
    let node = cluster.node(id).unwrap();
    let saved = TempDir::with_prefix("conclave-saved-").unwrap();
    // Pause the node to get a consistent copy.
    cluster.pause(id).unwrap();
    copy(&node.data_dir, saved.path());
    cluster.resume(id).unwrap();
    for number in 0..5 {
        write(&cluster, &format!("after-the-copy-{number}"));
    }
    cluster.settled().await.unwrap();
    assert_eq!(
        cluster.leader(None).await.unwrap(),
        leader,
        "the leader must be the one that the rolled-back node sent acknowledgements to"
    );
    cluster.kill_9(&[id]).unwrap();
    restore_copy(saved.path(), &node.data_dir);

    let pid = cluster.node(leader).unwrap().pid;
    let rejected = server(&cluster, id, &[]).run().unwrap();
    assert_eq!(rejected.code, Some(1), "{rejected:?}");
    assert!(rejected.stderr.contains(OLDER_COPY), "{rejected:?}");
    assert!(is_alive(pid), "the leader crashed");
    assert_eq!(cluster.leader(Some(id)).await.unwrap(), leader);
    write(&cluster, "after-all");
}

#[ignore = "cluster, exclusive"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rollback_with_lagging_peer_loses_no_writes() {
    let cluster = Cluster::start(3).unwrap();
    let leader = cluster.leader(None).await.unwrap();
    let others: Vec<u64> = cluster.ids().unwrap().into_iter().filter(|id| *id != leader).collect();
    let node = cluster.node(others[0]).unwrap();
    let lags = others[1];
    let saved = TempDir::with_prefix("conclave-saved-").unwrap();
    cluster.kill_9(&[node.id]).unwrap();
    copy(&node.data_dir, saved.path());
    cluster.restart(node.id).unwrap();
    cluster.settled().await.unwrap();
    // Once the node's latest boot is recorded in the state, the node forgets its earlier boots, since it no longer
    // needs to report them.
    until("the boot to be recorded", WAIT_TIMEOUT, || Ok((reported_boots(&node.data_dir) == 1).then_some(()))).unwrap();
    write(&cluster, "before");
    cluster.settled().await.unwrap();
    cluster.conclave(["cluster", "snapshot"]).run().unwrap().success().unwrap();

    cluster.kill_9(&[lags]).unwrap();
    write(&cluster, "acknowledged");
    cluster.kill_9(&[leader, node.id]).unwrap();
    restore_copy(saved.path(), &node.data_dir);
    cluster.restart(lags).unwrap();
    let mut put_back = Running::start(&server(&cluster, node.id, &[]), saved.path());
    // One peer reports the rollback. That is enough for the node to stop participating, but not for it to exit.
    until("the node to check with the voters", WAIT_TIMEOUT, || {
        Ok(put_back.log().contains("checking with the voters").then_some(()))
    })
    .unwrap();
    assert!(put_back.exit_status().is_none(), "{}", put_back.log());
    cluster.restart(leader).unwrap();
    let ended = until("the older copy to exit", WAIT_TIMEOUT, || Ok(put_back.exit_status())).unwrap();
    assert_eq!(ended.code(), Some(1), "{}", put_back.log());
    assert!(put_back.log().contains(OLDER_COPY), "{}", put_back.log());
    cluster.leader(Some(node.id)).await.unwrap();
    assert_eq!(read(&cluster, "acknowledged").as_deref(), Some("acknowledged"));
}

/// Returns the number of boots that a node reports.
fn reported_boots(data_dir: &Path) -> usize {
    let marker = fs::read_to_string(data_dir.join("node")).unwrap();
    let line = marker.lines().find_map(|line| line.strip_prefix("boots ")).unwrap();
    line.split(' ').count() - 1
}

fn write(cluster: &Cluster, name: &str) {
    cluster.conclave(["secret", "create", name]).stdin(name).run().unwrap().success().unwrap();
}

fn read(cluster: &Cluster, name: &str) -> Option<String> {
    let read = cluster.conclave(["secret", "get", name]).run().unwrap().success().unwrap();
    Some(read.trim_end().to_owned())
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let from = entry.path();
        let to = to.join(entry.file_name());
        if from.is_dir() {
            copy(&from, &to);
        } else {
            fs::copy(&from, &to).unwrap();
        }
    }
}

fn restore_copy(saved: &Path, dir: &Path) {
    fs::remove_dir_all(dir).unwrap();
    copy(saved, dir);
}
