//! After a power failure at any sync, nodes start unaided and have every acknowledged write and audit record.
//!
//! Each test runs its scenario once and journals the disks. It then rebuilds them as they could have been at one sync
//! after another, and starts the nodes from them. A scale of 50 gives more than 1,000 cuts.

mod cuts;
mod ledger;
mod scenario;

use std::fs;

use anyhow::{Result, ensure};
use chaos::machine::{Journal, now};
use testkit::{Cluster, Machine, Program, WAIT_TIMEOUT, scaled, settings, until};

use self::ledger::Ledger;
use crate::support::server::{Running, server};

const KNOWN_GAPS: &[&str] = &["--allow-known-gaps"];

#[ignore = "cluster, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_survives() {
    Box::pin(cut_running_cluster(1, scaled(8))).await;
}

#[ignore = "cluster, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicated_clusters_survive() {
    Box::pin(cut_running_cluster(3, scaled(5))).await;
    if settings::scale() > 1 {
        Box::pin(cut_running_cluster(5, scaled(3))).await;
    }
}

#[ignore = "cluster, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_survives() {
    let cluster = Cluster::start(3).unwrap();
    let ledger = Ledger::start(&cluster).finish().await;
    cluster.settled().await.unwrap();
    scenario::stop_nodes(&cluster);
    let recover = || {
        let config = cluster.dir().join("nodes/1/conclave.toml");
        cluster.conclave(["cluster", "recover", "--output", "json", "--config"]).args([config])
    };
    let plan = recover().run().unwrap().json().unwrap();
    let apply = || recover().args(["--apply", plan["code"].as_str().unwrap()]);
    Box::pin(cut_command("recover", apply, &cluster.machine(1), server(&cluster, 1, &[]), &cluster, &ledger)).await;
}

#[ignore = "cluster, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_survives() {
    let cluster = Cluster::start(1).unwrap();
    let ledger = Ledger::start(&cluster).finish().await;
    // Only scheduled backups contain the audit trail.
    let backups = cluster.dir().join("backups");
    fs::create_dir(&backups).unwrap();
    scenario::run(&cluster.conclave(["backup", "schedule", "set", "--every", "1h", "--to"]).args([&backups]));
    let show = cluster.conclave(["backup", "schedule", "show", "--output", "json"]);
    until("a backup", WAIT_TIMEOUT, || Ok((!show.run()?.json()?["last"].is_null()).then_some(()))).unwrap();
    scenario::stop_nodes(&cluster);
    // Out of reach of the restored nodes, which continue the schedule.
    let source = cluster.dir().join("source");
    fs::rename(&backups, &source).unwrap();

    let machine = Machine::of(&cluster.dir().join("restored"));
    let old = cluster.node(1).unwrap();
    let config_dir = machine.data_dir().join("config");
    let data_dir = machine.data_dir().join("data");
    let [client_port, peer_port] = [&old.client_addr, &old.peer_addr].map(|it| it.rsplit_once(':').unwrap().1);
    let restore = || {
        let restore = cluster.conclave(["restore", "--host", "127.0.0.1", "--bind", "127.0.0.1"]).args([&source]);
        let restore = restore.args(["--client-port", client_port, "--peer-port", peer_port]);
        let restore = restore.args(["--dir"]).args([&config_dir]).args(["--data-dir"]).args([&data_dir]);
        restore.args(["--keyfile"]).args([cluster.dir().join("operator/root.keyfile")])
    };
    let node = cluster.conclave(["server", "--config"]).args([config_dir.join("conclave.toml")]);
    Box::pin(cut_command("restore", restore, &machine, node, &cluster, &ledger)).await;
}

/// Cuts the power of all nodes at once. Each loses a different part of its unsynced data, or none of it.
async fn cut_running_cluster(size: usize, count: usize) {
    let cluster = Cluster::start_with_faults_and(size, scenario::SETTINGS).unwrap();
    let ids = cluster.ids().unwrap();
    let ledger = scenario::exercise_all_files(&cluster).await;
    let journals: Vec<Journal> = ids.iter().map(|id| cluster.machine(*id).journal().unwrap()).collect();
    let cuts = cuts::choose(&journals, count);
    for cut in &cuts {
        for (id, journal) in ids.iter().zip(&journals) {
            cut.image(*id, journal).install(cluster.machine(*id).data_dir()).unwrap();
        }
        let nodes = ids.iter().map(|id| start(&cluster, *id, server(&cluster, *id, &[]))).collect();
        let checked = while_running(nodes, ledger.check(&cluster, &ids, cut.time, &[])).await;
        checked.unwrap_or_else(|error| panic!("{cut}: {error:#}"));
    }
    cuts::print(&format!("cluster of {size}"), &cuts);
}

/// Cuts the power during a command, which is then repeated, and once right after it has succeeded.
async fn cut_command(
    name: &str,
    command: impl Fn() -> Program,
    machine: &Machine,
    node: Program,
    cluster: &Cluster,
    ledger: &Ledger,
) {
    command().envs(machine.boot(true).unwrap()).run().unwrap().success().unwrap();
    let journals = [machine.journal().unwrap()];
    let finished = now();
    let mut cuts = cuts::choose(&journals, scaled(2));
    cuts.push(cuts::Cut::after_exit(finished));
    for cut in &cuts {
        cut.image(1, &journals[0]).install(machine.data_dir()).unwrap();
        // The command may refuse if it had already completed. The node must start either way.
        let repeated = (cut.time < finished).then(|| command().run().unwrap());
        let nodes = vec![start(cluster, 1, node.clone())];
        let checked = while_running(nodes, ledger.check(cluster, &[1], cut.time, KNOWN_GAPS)).await;
        checked.unwrap_or_else(|error| panic!("{cut}: {error:#}\n{repeated:?}"));
    }
    cuts::print(name, &cuts);
}

fn start(cluster: &Cluster, id: u64, node: Program) -> Running {
    Running::start(&node.envs(scenario::SETTINGS.iter().copied()), &cluster.dir().join(format!("nodes/{id}")))
}

/// Runs `check`, and then kills the nodes. Fails as soon as one of them exits.
async fn while_running(mut nodes: Vec<Running>, check: impl Future<Output = Result<()>>) -> Result<()> {
    let watch = async || {
        for node in &mut nodes {
            ensure!(node.exit_status().is_none(), "a node exited:\n{}", node.log());
        }
        Ok(None)
    };
    tokio::select! {
        checked = Box::pin(check) => checked,
        exited = testkit::until_async("the check", 3 * WAIT_TIMEOUT, watch) => exited,
    }
}
