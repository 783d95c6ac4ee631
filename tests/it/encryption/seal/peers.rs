//! With peer unseal enabled, a node without a provider gets the barrier key terms from its peers, and from no one else.

use super::*;

/// Waits until each node has persisted the list of peers that it may ask to unseal it. A node does this some time after
/// it learns the membership.
fn until_peers_are_known(cluster: &Cluster) {
    let ids = cluster.ids().unwrap();
    until("the peers to be persisted", WAIT_TIMEOUT, || {
        let knows = |id: &u64| {
            let text = fs::read_to_string(cluster.node(*id)?.data_dir.join("peers.json")).unwrap_or_default();
            anyhow::Ok(ids.iter().all(|other| text.contains(&format!("\"{other}\""))))
        };
        let all: Vec<bool> = ids.iter().map(knows).collect::<Result<_, _>>()?;
        Ok(all.iter().all(|knows| *knows).then_some(()))
    })
    .unwrap();
}

/// Counts the records of key transfers to node `to` on all other nodes.
fn transfers_to(cluster: &Cluster, to: u64) -> usize {
    let others = cluster.nodes().unwrap().into_iter().filter(|node| node.id != to);
    let records = others.map(|node| fs::read_to_string(node.data_dir.join("terms-given.jsonl")).unwrap_or_default());
    records.map(|text| text.matches(&format!("\"node\":{to},")).count()).sum()
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peers_unseal_a_node_without_provider() {
    let cluster = Cluster::start(3).unwrap();
    let ids = cluster.ids().unwrap();
    cluster.conclave(["secret", "create", NAME]).stdin(VALUE).run().unwrap().success().unwrap();
    cluster.settled().await.unwrap();
    until_peers_are_known(&cluster);
    hide_keyfile(&cluster, 3);
    restart(&cluster, &[3]);
    assert_readable(&cluster, 3).await;
    assert!(transfers_to(&cluster, 3) > 0);

    // After a full restart, no node has the barrier key terms until a provider is available on enough nodes.
    hide_keyfile(&cluster, 1);
    hide_keyfile(&cluster, 2);
    restart(&cluster, &ids);
    until_sealed(&cluster, &ids);
    restore_keyfile(&cluster, 1);
    restore_keyfile(&cluster, 2);
    for id in &ids {
        assert_readable(&cluster, *id).await;
    }
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_stays_sealed_without_peer_unseal() {
    let cluster = Cluster::start_with(3, &[("CONCLAVE_KEYS_PEER_UNSEAL", "false")]).unwrap();
    cluster.conclave(["secret", "create", NAME]).stdin(VALUE).run().unwrap().success().unwrap();
    hide_keyfile(&cluster, 3);
    restart(&cluster, &[3]);
    until_sealed(&cluster, &[3]);
    let seal = seal_statuses(&cluster).remove(&3).unwrap();
    assert!(seal["why"].as_str().unwrap().contains("keyfile") && seal["peer_unseal"] == false, "{seal}");
    until("the others to see it", WAIT_TIMEOUT, || {
        let status = conclave(&cluster, &["cluster", "status"]);
        let third = status["nodes"].as_array().unwrap().iter().find(|node| node["id"] == 3).unwrap();
        Ok((third["sealed"] == true && third["reachable"] == true).then_some(()))
    })
    .unwrap();
    assert_readable(&cluster, 1).await;
    restore_keyfile(&cluster, 3);
    assert_readable(&cluster, 3).await;

    // An operator's seal also applies to a node that was already sealed, regardless of which providers become available
    // later.
    hide_keyfile(&cluster, 3);
    restart(&cluster, &[3]);
    until_sealed(&cluster, &[3]);
    conclave(&cluster, &["operator", "seal", "--yes"]);
    restore_keyfile(&cluster, 3);
    assert!(cluster.node(3).unwrap().data_dir.join("sealed").exists());
    restart(&cluster, &[3]);
    until_sealed(&cluster, &[1, 2, 3]);
    conclave(&cluster, &["operator", "unseal"]);
    assert_readable(&cluster, 3).await;
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_node_receives_no_keys() {
    let cluster = Cluster::start(3).unwrap();
    cluster.conclave(["secret", "create", NAME]).stdin(VALUE).run().unwrap().success().unwrap();
    cluster.settled().await.unwrap();
    until_peers_are_known(&cluster);
    hide_keyfile(&cluster, 3);
    restart(&cluster, &[3]);
    assert_readable(&cluster, 3).await;
    let given = transfers_to(&cluster, 3);
    assert!(given > 0);

    cluster.kill_9(&[3]).unwrap();
    conclave(&cluster, &["cluster", "remove-node", "--yes", "3"]);
    cluster.restart(3).unwrap();
    until("the peers to refuse it", WAIT_TIMEOUT, || {
        let seal = seal_statuses(&cluster).remove(&3).unwrap_or_default();
        let reason = seal["why"].as_str().unwrap_or_default();
        Ok((reason.contains("node 1: ") && reason.contains("node 2: ") && reason.matches("removed").count() >= 2)
            .then_some(()))
    })
    .unwrap();
    assert_eq!(seal_statuses(&cluster)[&3]["sealed"], true);
    assert_eq!(transfers_to(&cluster, 3), given);
    let text = get(&cluster, 3, "/healthz").await.1;
    assert_eq!(text, "ok\nsealed\nrole: sealed\n");
    assert_readable(&cluster, 1).await;
}
