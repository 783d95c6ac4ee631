//! A lost majority, and unfinished upgrades.

use serde_json::Value;
use state::Level;
use testkit::Cluster;

use crate::support::health::{Health, NO_ARGUMENTS, succeed};

#[ignore = "cluster"]
#[test]
fn lost_majority_is_recovered() {
    let cluster = Cluster::start(2).unwrap();
    cluster.kill_9(&[2]).unwrap();
    let survivor = cluster.conclave(NO_ARGUMENTS).envs([("CONCLAVE_ENDPOINTS", cluster.node(1).unwrap().client_addr)]);
    let lost = Health(survivor).expect("quorum", "it needs 2");
    cluster.kill_9(&[1]).unwrap();
    let recover = lost.printed("availability", "conclave cluster recover --config /etc/conclave/conclave.toml");
    let recover = recover.with("/etc/conclave", cluster.dir().join("nodes/1")).program();
    let plan: Value = recover.clone().args(["--output", "json"]).run().unwrap().json().unwrap();
    succeed(recover.args(["--apply", plan["code"].as_str().unwrap()]));
    cluster.restart(1).unwrap();
    lost.clears();
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrade_is_finalized() {
    let previous = (Level::NEWEST.0 - 1).to_string();
    let cluster = Cluster::start_with(1, &[("CONCLAVE_MAX_LEVEL", &previous)]).unwrap();
    cluster.kill_9(&[1]).unwrap();
    succeed(cluster.restart_command(1).envs([("CONCLAVE_MAX_LEVEL", Level::NEWEST.to_string())]));
    cluster.settled().await.unwrap();

    let unfinalized = Health::of(&cluster).expect("version", "cluster version is");
    unfinalized.printed("replication", "conclave cluster upgrade finalize").run();
    unfinalized.clears();
}
