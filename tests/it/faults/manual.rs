//! `conclave dev --faults` and the `fault` commands.

use std::process::{Command, Stdio};

use rustix::process::Signal;
use serde_json::{Value, json};
use testkit::process::{is_alive, signal};
use testkit::{Cluster, ProcessOutput, WAIT_TIMEOUT, until};

fn run(cluster: &Cluster, arguments: &str) -> ProcessOutput {
    let dev = cluster.conclave(["--output", "json", "dev", "--data-dir"]).args([cluster.dir()]);
    dev.args(["fault"]).args(arguments.split(' ')).run().unwrap()
}

fn fault(cluster: &Cluster, arguments: &str) -> Value {
    run(cluster, arguments).json().unwrap()
}

#[track_caller]
fn assert_fails(cluster: &Cluster, arguments: &str, code: i32, message: &str) {
    let output = run(cluster, arguments);
    assert!(output.code == Some(code) && output.stderr.contains(message), "{output:?}");
}

/// Waits until `fault status` reports a leader that satisfies `accept`.
fn wait_for_leader(cluster: &Cluster, accept: impl Fn(&Value) -> bool) {
    until("the expected leader", WAIT_TIMEOUT, || Ok(accept(&fault(cluster, "status")["leader"]).then_some(())))
        .unwrap();
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn faults_take_effect_and_heal_removes_them() {
    let (mut cluster, _) = Cluster::with_links(3).await.unwrap();
    assert_fails(&cluster, "kill 4", 2, "no node 4");
    assert_fails(&cluster, "partition 1,2 2", 2, "more than once");
    assert_fails(&cluster, "partition 1 4", 2, "no node 4");
    assert_fails(&cluster, "delay 1 200", 2, "200ms");
    assert_eq!(fault(&cluster, "status")["links"], json!([]));

    let isolated = fault(&cluster, "isolate leader")["node"].clone();
    wait_for_leader(&cluster, |leader| leader.is_u64() && *leader != isolated);
    fault(&cluster, "kill 1");
    fault(&cluster, "pause 2");
    fault(&cluster, "delay 3 200ms");
    fault(&cluster, "bandwidth 3 5mbit");
    assert_fails(&cluster, "pause 1", 1, "dead");
    let status = fault(&cluster, "status");
    let nodes = json!([{"id": 1, "state": "dead"}, {"id": 2, "state": "paused"}, {"id": 3, "state": "running"}]);
    assert_eq!(status["nodes"], nodes);
    assert_eq!(status["links"].as_array().unwrap().iter().filter(|link| link["delay_ms"] == 200).count(), 4);
    assert_eq!(
        status["links"].as_array().unwrap().iter().filter(|link| link["bits_per_second"] == 5_000_000).count(),
        4
    );

    assert_eq!(fault(&cluster, "heal"), json!({"resumed": [2], "restarted": [1]}));
    cluster.settled().await.unwrap();
    // The restarted node also dials through the proxies.
    fault(&cluster, "partition 1 2 3");
    wait_for_leader(&cluster, Value::is_null);
    assert!(cluster.admin(1).unwrap().status(proto::cluster::v1::StatusRequest {}).await.is_ok_and(|response| {
        response.into_inner().nodes.iter().all(|node| node.facts.is_some() == (node.id == 1))
    }));

    fault(&cluster, "pause 3");
    assert_eq!(fault(&cluster, "resume leader"), json!({"fault": "resume", "node": 3, "changed": true}));
    fault(&cluster, "pause 3");
    assert_eq!(cluster.terminate().unwrap(), Some(0));
    assert!(!cluster.nodes().unwrap().iter().any(|node| is_alive(node.pid)));
    assert!(!std::fs::read_to_string(cluster.dir().join("dev.log")).unwrap().contains("did not stop in time"));
    assert_fails(&cluster, "heal", 1, "--faults");
}

#[ignore = "cluster"]
#[test]
fn directory_can_switch_modes_after_dev_is_killed() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("longer-than-a-socket-address-".repeat(5));
    let kill_dev = |cluster: &Cluster| {
        signal(cluster.dev_pid(), Signal::KILL);
        until("dev to exit", WAIT_TIMEOUT, || Ok((!is_alive(cluster.dev_pid())).then_some(()))).unwrap();
    };
    let first = Cluster::start_in(&dir, &["--nodes", "2"]).unwrap();
    assert_fails(&first, "kill 1", 1, "--faults");
    kill_dev(&first);

    let second = Cluster::start_in(&dir, &["--faults"]).unwrap();
    fault(&second, "isolate 1");
    wait_for_leader(&second, Value::is_null);
    kill_dev(&second);

    // Becoming ready requires a quorum, so the nodes no longer dial the dead proxies.
    let third = Cluster::start_in(&dir, &[]).unwrap();
    assert_fails(&third, "status", 1, "--faults");
}

#[ignore = "cluster"]
#[test]
fn machine_faults_take_effect_and_leave_no_files() {
    let mut cluster = Cluster::start_with_faults(1).unwrap();
    cluster.conclave(["secret", "create", "name"]).stdin("value").run().unwrap().success().unwrap();
    fault(&cluster, "clock 1 -10m");
    assert_eq!(fault(&cluster, "suspend 1"), json!({"fault": "suspend", "node": 1, "changed": true}));
    assert_eq!(fault(&cluster, "suspend 1")["changed"], false);
    assert_eq!(fault(&cluster, "status")["nodes"][0]["state"], "suspended");
    fault(&cluster, "resume 1");
    assert_eq!(fault(&cluster, "disk-slow-all 1ms --calls all"), json!({"fault": "disk-slow-all", "nodes": [1]}));
    fault(&cluster, "disk-slow 1 1ms");
    let node = json!({"id": 1, "state": "running", "disk": "disk-slow", "clock_offset_s": -600});
    assert_eq!(fault(&cluster, "status")["nodes"][0], node);

    fault(&cluster, "power-all");
    assert_eq!(fault(&cluster, "heal")["restarted"], json!([1]));
    assert_eq!(fault(&cluster, "status")["nodes"][0], json!({"id": 1, "state": "running"}));
    let read = cluster.conclave(["secret", "get", "name"]);
    assert_eq!(until("a read", WAIT_TIMEOUT, || Ok(read.run()?.success().ok())).unwrap().trim_end(), "value");

    assert!(fault(&cluster, "corrupt 1 --seed 1")["file"].is_string());
    assert_eq!(cluster.terminate().unwrap(), Some(0));
    assert!(!cluster.dir().join("nodes/1/faults").exists());
}

#[ignore = "cluster"]
#[test]
fn reused_pid_is_not_signalled() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_in(dir.path(), &["--nodes", "1", "--faults"]).unwrap();
    fault(&cluster, "kill leader");
    // `cat` exits when `wait` closes its standard input.
    let mut bystander = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
    let file = dir.path().join("nodes.json");
    let mut nodes: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    nodes[0]["pid"] = bystander.id().into();
    std::fs::write(&file, nodes.to_string()).unwrap();

    assert_eq!(fault(&cluster, "kill 1")["changed"], false);
    assert_fails(&cluster, "pause 1", 1, "dead");
    assert_eq!(fault(&cluster, "heal")["restarted"], json!([1]));
    assert!(bystander.wait().unwrap().success());
}
