//! A switch between sites loses no write, and a standby site that is cut off is reported but stops nothing.

use std::fs;

use chaos::links::Change;
use serde_json::{Value, json};
use testkit::{Cluster, Links, Program, WAIT_TIMEOUT, scaled, until};

use crate::support::health::{Health, NO_ARGUMENTS, succeed};
use crate::support::load::{Load, read_all};

const VOTERS: [u64; 3] = [1, 2, 3];
const STANDBYS: [u64; 3] = [4, 5, 6];

#[ignore = "cluster, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sites_switch_and_survive_a_cut() {
    let cluster = Cluster::start_with_faults(6).unwrap();
    set_voters(&cluster, VOTERS);
    let load = Load::start(&cluster, 2).await.unwrap();
    for site in [STANDBYS, VOTERS].repeat(scaled(1_usize)) {
        set_voters(&cluster, site);
        load.progress(10).await.unwrap();
    }
    let oracle = load.stop().await.unwrap();
    oracle.check(&read_all(&cluster, &oracle).await.unwrap()).unwrap();
    wait_for_lag(&cluster, |seconds| seconds == 0);

    let links = Links::of(&cluster).unwrap();
    links.partition(&[&VOTERS, &STANDBYS]);
    voters_work_alone(&cluster);
    wait_for_lag(&cluster, |seconds| seconds > 0);
    let (_, metrics) = cluster.get(1, "/metrics").await.unwrap();
    assert!(metrics.contains("conclave_standby_lag_seconds{peer=\"4\"}"), "{metrics}");
    let health = Health(at(&cluster, 1));
    let down = health.expect("node-down", "node 4 (standby, ");
    assert_eq!(down.json["severity"], "problem");

    links.heal_all();
    for id in STANDBYS {
        links.apply(Change::LimitNode(id, 2_000_000.try_into().unwrap()));
    }
    down.clears();
    wait_for_lag(&cluster, |seconds| seconds == 0);
    wait_for_audit_record(&cluster, 4);
    until("the cluster to be healthy", WAIT_TIMEOUT, || {
        Ok(health.findings().iter().all(|it| it["severity"] != "problem").then_some(()))
    })
    .unwrap();
}

fn voters_work_alone(cluster: &Cluster) {
    succeed(at(cluster, 2).args(["secret", "create", "during-cut"]).stdin("value"));
    wait_for_audit_record(cluster, 1);
    let backups = cluster.dir().join("backups");
    fs::create_dir(&backups).unwrap();
    succeed(at(cluster, 1).args(["backup", "schedule", "set", "--full", "cron(0 2 * * ? *)", "--to"]).args([backups]));
    wait_for(cluster, "cluster upgrade check", |checked| checked["voters"] == json!(VOTERS));
    wait_for(cluster, "cluster status", |status| status["backups"]["last"].is_string());
    // The standbys need the new key before they can store the audit records.
    assert_eq!(at(cluster, 1).args(["operator", "rotate-barrier"]).run().unwrap().code, Some(6));
}

/// Returns a `conclave` command that connects only to one node.
fn at(cluster: &Cluster, id: u64) -> Program {
    cluster.conclave(NO_ARGUMENTS).envs([("CONCLAVE_ENDPOINTS", cluster.node(id).unwrap().client_addr)])
}

/// Runs a command on node 1 until it succeeds with the expected output.
fn wait_for(cluster: &Cluster, line: &str, is_expected: impl Fn(&Value) -> bool) {
    let command = at(cluster, 1).args(line.split(' ')).args(["--output", "json"]);
    let found = until(line, WAIT_TIMEOUT, || Ok(command.run()?.json().ok().filter(&is_expected)));
    found.unwrap_or_else(|error| panic!("{error}: {:?}", command.run()));
}

fn set_voters(cluster: &Cluster, site: [u64; 3]) {
    let line = format!("cluster set-voters {}", site.map(|id| id.to_string()).join(" "));
    wait_for(cluster, &line, |changed| changed["voters"] == json!(site));
}

fn wait_for_lag(cluster: &Cluster, is_expected: fn(u64) -> bool) {
    wait_for(cluster, "cluster status", |status| {
        let nodes = status["nodes"].as_array().unwrap().iter();
        let standbys = nodes.filter(|node| node["standby"] == true && node["voter"] == false);
        standbys.filter(|node| node["lag_seconds"].as_u64().is_some_and(is_expected)).count() == STANDBYS.len()
    });
}

fn wait_for_audit_record(cluster: &Cluster, id: u64) {
    let lookup = at(cluster, id).args(["audit", "lookup", "--resource", "during-cut"]);
    let is_copied = || Ok(lookup.run()?.stdout.contains("CreateSecret").then_some(()));
    until("an audit record to be copied", WAIT_TIMEOUT, is_copied).unwrap();
}
