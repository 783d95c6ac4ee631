//! Members that are missing or lost, and unfinished upgrades.

use serde_json::Value;
use testkit::{Cluster, Strace, WAIT_TIMEOUT, free_port, until};

use crate::support::health::{Health, NO_ARGUMENTS, succeed};
use crate::support::server::{Running, server};

/// Issues and starts a node that is not a member yet. Returns it with its client and peer addresses.
fn start_unjoined(cluster: &Cluster, id: u64) -> (Running, [String; 2]) {
    let [client, peer] = [(); 2].map(|()| free_port().unwrap());
    let issue = format!("operator issue-node --dir operator --id {id} --host 127.0.0.1 --bind 127.0.0.1");
    let issue = format!("{issue} --out nodes/{id} --client-port {client} --peer-port {peer}");
    succeed(cluster.conclave(issue.split(' ')).in_directory(cluster.dir()));
    let node = Running::start(&server(cluster, id, &[]), &cluster.dir().join(format!("nodes/{id}")));
    until("the node to start", WAIT_TIMEOUT, || Ok(node.log().contains("the node listens").then_some(()))).unwrap();
    (node, [client, peer].map(|port| format!("127.0.0.1:{port}")))
}

#[ignore = "cluster, strace"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hanging_learner_is_removed() {
    // From cluster version 5, such a learner is a standby.
    let cluster = Cluster::start_with(1, &[("CONCLAVE_MAX_LEVEL", "4")]).unwrap();
    let (node, [client, peer]) = start_unjoined(&cluster, 2);
    let strace = cluster.provision().strace().unwrap();
    let delay = ["-e", "inject=fdatasync:delay_enter=600s"];
    let hang = Strace::attach(strace, node.pid(), &["fdatasync"], &delay).unwrap();
    let add = cluster.conclave(["cluster", "add-node", "2", "--client-addr", &client, "--peer-addr", &peer]);
    let adding = Running::start(&add, cluster.dir());
    let learner = Health::of(&cluster).expect("learner", "node 2");

    // The restart abandons the promotion.
    drop(adding);
    cluster.kill_9(&[1]).unwrap();
    drop(hang);
    cluster.restart(1).unwrap();
    cluster.leader(None).await.unwrap();
    learner.printed("availability", "conclave cluster remove-node {}").run();
    learner.clears();
}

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
async fn cluster_without_join_tokens_is_resized_and_upgraded() {
    let cluster = Cluster::start_with(2, &[("CONCLAVE_MAX_LEVEL", "2")]).unwrap();
    let health = Health::of(&cluster);

    let even = health.expect("voters", "2 voters");
    let (third, [client, peer]) = start_unjoined(&cluster, 3);
    let add =
        even.printed("availability", "conclave cluster add-node ID --peer-addr HOST:7401 --client-addr HOST:7400");
    let add = add.with("HOST:7401", peer).with("HOST:7400", client);
    add.with("ID", "3").run();
    even.clears();

    drop(third);
    cluster.leader(Some(3)).await.unwrap();
    let down = health.expect("node-down", "node 3");
    down.printed("availability", "conclave cluster remove-node {}").run();
    down.clears();

    let alarm = "alarm put denied --metric AccessDenied --threshold 1";
    succeed(cluster.conclave(alarm.split(' ')));
    cluster.kill_9(&[1, 2]).unwrap();
    let newest = [("CONCLAVE_MAX_LEVEL", state::Level::NEWEST.0.to_string())];
    (1..=2).for_each(|id| _ = succeed(cluster.restart_command(id).envs(newest.clone())));
    cluster.settled().await.unwrap();
    let unfinalized = health.expect("version", "cluster version is");
    let unrecorded = health.expect("alarms", "does not record");
    unfinalized.printed("replication", "conclave cluster upgrade finalize").run();
    unfinalized.clears();
    unrecorded.printed("alarms", "conclave cluster upgrade finalize").run();
    unrecorded.clears();
}
