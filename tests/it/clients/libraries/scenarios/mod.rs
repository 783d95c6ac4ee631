//! Runs the scenarios of `tests/clients/scenarios.toml` against the three libraries and the agent.
//!
//! Each scenario prints a table of the delays that it observes, but asserts none.

mod faults;
mod overload;
mod reader;

use std::collections::BTreeMap;
use std::fs;

use client::CreateSecret;
use serde::Deserialize;
use testkit::Cluster;
use testkit::provision::source_root;
use tokio::runtime::Runtime;

/// The secret that every client follows.
const FOLLOWED: &str = "followed";
/// The number of secrets that are read in turn. The agent would merge concurrent reads of the same one.
const SECRETS: usize = 100;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Scenarios {
    faults: BTreeMap<String, faults::Scenario>,
    overload: overload::Scenario,
}

impl Scenarios {
    fn load() -> Self {
        toml::from_str(&fs::read_to_string(source_root().join("tests/clients/scenarios.toml")).unwrap()).unwrap()
    }
}

fn secret_name(read: usize) -> String {
    format!("read/{}", read % SECRETS)
}

fn start_cluster(runtime: &Runtime) -> Cluster {
    let cluster = Cluster::start_with_faults(3).unwrap();
    runtime.block_on(async {
        let client = cluster.client().unwrap();
        for name in (0..SECRETS).map(secret_name).chain([FOLLOWED.to_owned()]) {
            client.create_secret(CreateSecret::new(&name).secret_string("first")).await.unwrap();
            // A secret's first read of the day also writes.
            client.get_secret_value(name).await.unwrap();
        }
    });
    cluster
}

fn run(name: &str) {
    Scenarios::load().faults[name].run(name);
}

#[ignore = "cluster, python, go, exclusive"]
#[test]
fn dead_node_fails_no_read() {
    run("dead-node");
}

#[ignore = "cluster, python, go, exclusive"]
#[test]
fn paused_node_fails_no_read() {
    run("paused-node");
}

#[ignore = "cluster, python, go, slow"]
#[test]
fn idle_watch_leaves_a_paused_node() {
    run("paused-node-without-reads");
}

#[ignore = "cluster, python, go, exclusive"]
#[test]
fn stall_fails_no_read() {
    run("stall");
}

#[ignore = "cluster, python, go, exclusive"]
#[test]
fn slow_disks_fail_no_read() {
    run("slow-disks");
}

#[ignore = "cluster, python, go"]
#[test]
fn clients_follow_a_takeover() {
    run("takeover");
}

#[ignore = "cluster, python, go, exclusive, release-build"]
#[test]
fn clients_recover_from_an_overload() {
    Scenarios::load().overload.run();
}
