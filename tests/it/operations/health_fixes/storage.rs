//! Quotas, and disks that have lost data.

use std::fs;

use testkit::Cluster;

use crate::support::health::{Health, NO_ARGUMENTS, succeed};
use crate::support::server::{Running, server};

#[ignore = "cluster"]
#[test]
fn quotas_are_raised_and_lowered() {
    let cluster = Cluster::start(1).unwrap();
    let health = Health::of(&cluster);
    succeed(cluster.conclave(["secret", "create", "large"]).stdin("x".repeat(60_000)));
    for (quota, subject) in [("stored-bytes-per-account", "account"), ("stored-bytes", "the cluster stores")] {
        succeed(cluster.conclave(["cluster", "set-quota", quota, "60000"]));
        let full = health.expect("stored-bytes", subject);
        full.printed("stored_bytes", "conclave cluster set-quota {} BYTES").with("BYTES", "10000000").run();
        full.clears();
    }
    succeed(cluster.conclave(["cluster", "set-quota", "stored-bytes", &(1_u64 << 44).to_string()]));
    let excessive = health.expect("stored-bytes", "does not fit");
    excessive.printed("stored_bytes", "conclave cluster set-quota stored-bytes {}").run();
    excessive.clears();
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_that_a_majority_lost_are_rescued() {
    let cluster = Cluster::start(3).unwrap();
    let home = tempfile::tempdir().unwrap();
    let at = |id| cluster.conclave(NO_ARGUMENTS).envs([("CONCLAVE_ENDPOINTS", cluster.node(id).unwrap().client_addr)]);
    let data_dir = |id| cluster.node(id).unwrap().data_dir;
    let saved = |id: u64| home.path().join(id.to_string());
    // Peers cannot recognize a copy that was taken during the node's latest run.
    for id in [2, 3] {
        cluster.pause(id).unwrap();
        succeed(cluster.program("/bin/cp").args(["-a"]).args([data_dir(id), saved(id)]));
        cluster.resume(id).unwrap();
    }
    cluster.settled().await.unwrap();
    (0..5).for_each(|number| _ = succeed(at(2).args(["secret", "create", &format!("lost-{number}")]).stdin("x")));
    cluster.settled().await.unwrap();
    succeed(cluster.conclave(["cluster", "snapshot"]));
    cluster.kill_9(&[1, 2, 3]).unwrap();
    for id in [2, 3] {
        fs::remove_dir_all(data_dir(id)).unwrap();
        fs::rename(saved(id), data_dir(id)).unwrap();
    }
    cluster.restart_all(&[2, 3]).unwrap();
    cluster.leader(Some(1)).await.unwrap();
    (0..10).for_each(|number| _ = succeed(at(2).args(["secret", "create", &format!("new-{number}")]).stdin("x")));
    let survivor = Running::start(&server(&cluster, 1, &[]), home.path());

    let lost = Health(at(2)).expect("data-loss", "node 1 holds acknowledged writes");
    drop(survivor);
    let rescue = lost
        .printed("durability", "conclave backup create --from-data-dir DIRECTORY --keyfile KEYFILE --to DESTINATION");
    let rescue = rescue.with("DIRECTORY", data_dir(1)).with("KEYFILE", cluster.dir().join("operator/root.keyfile"));
    let rescued = rescue.with("DESTINATION", home.path()).run();
    assert!(rescued.contains("5 secrets"), "{rescued}");
    lost.clears();
}
