//! Tests the interfaces that scripts and users rely on: `conclave dev`, its files, and command output and exit codes.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use rustix::process::Signal;
use serde_json::Value;
use testkit::process::{is_alive, signal};
use testkit::{Cluster, ProcessOutput, WAIT_TIMEOUT, until};

const OK: Option<i32> = Some(0);
const USAGE: Option<i32> = Some(2);
const NOT_FOUND: Option<i32> = Some(4);

#[ignore = "cluster, essential, contract"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dev_keeps_its_contract() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start_in(dir.path(), &["--nodes", "3"]).unwrap();
    the_environment_is_complete(&cluster);
    nodes_json_is_complete(&cluster);
    status_and_digest_cover_every_node(&cluster);
    restart_node_skips_running_nodes(&cluster).await;

    put(&cluster, "kept", "over a restart of everything");
    let before = cluster.nodes().unwrap();
    let environment = cluster.environment().clone();
    stopping_dev_stops_every_node(&mut cluster);
    drop(cluster);

    // The cluster resumes with the same addresses, credentials and data. The node count comes from the directory.
    let cluster = Cluster::start_in(dir.path(), &[]).unwrap();
    let after = cluster.nodes().unwrap();
    let addresses = |nodes: &[testkit::Node]| -> Vec<(u64, String, String)> {
        nodes.iter().map(|node| (node.id, node.client_addr.clone(), node.peer_addr.clone())).collect()
    };
    assert_eq!(addresses(&before), addresses(&after));
    assert_eq!(&environment, cluster.environment());
    assert_eq!(get(&cluster, "kept").stdout.trim_end(), "over a restart of everything");
}

#[ignore = "cluster, contract"]
#[test]
fn dev_accepts_emulator_style_options() {
    let dir = tempfile::tempdir().unwrap();
    let base = testkit::free_ports(2).unwrap();
    let arguments = ["--nodes", "1", "--base-port", &base.to_string(), "--access-key-id", "test1"];
    let more = ["--secret-access-key", "test", "--account-id", "000000000042", "--region", "eu-west-1"];
    let arguments: Vec<&str> = arguments.into_iter().chain(more).chain(["--export-path"]).collect();
    let cluster = Cluster::start_in(dir.path(), &arguments).unwrap();
    let script = ["-c", ". ./env && command -v sh > /dev/null && echo \"${PATH%%:*}\""];
    let first = testkit::Program::new("/bin/sh", dir.path()).in_directory(dir.path()).args(script).run().unwrap();
    let binary = cluster.provision().binary().canonicalize().unwrap();
    assert_eq!(first.success().unwrap().trim_end(), binary.parent().unwrap().to_str().unwrap());
    let expected = [
        ("AWS_ACCESS_KEY_ID", "test1"),
        ("AWS_SECRET_ACCESS_KEY", "test"),
        ("AWS_REGION", "eu-west-1"),
        ("AWS_DEFAULT_REGION", "eu-west-1"),
    ];
    for (name, value) in expected {
        assert_eq!(cluster.variable(name).unwrap(), value);
    }
    let ports: BTreeSet<u16> = (base..base + 2).collect();
    let node = &cluster.nodes().unwrap()[0];
    for address in [&node.client_addr, &node.peer_addr] {
        assert!(ports.contains(&port(address)), "{address} is not among {ports:?}");
    }
    let created = cluster.conclave(["secret", "create", "here", "--output", "json"]).stdin("value").run().unwrap();
    let arn = created.json().unwrap()["ARN"].as_str().unwrap().to_owned();
    assert!(arn.starts_with("arn:aws:secretsmanager:eu-west-1:000000000042:secret:here-"), "{arn}");
}

#[ignore = "cluster, essential, contract"]
#[test]
fn commands_use_documented_exit_codes() {
    let cluster = Cluster::start(1).unwrap();
    let run = |arguments: &[&str], stdin: &str| cluster.conclave(arguments).stdin(stdin).run().unwrap();

    // Walk a secret through its lifecycle.
    assert_eq!(run(&["secret", "create", "a", "--description", "d", "--tag", "k=v"], "first").code, OK);
    assert_eq!(run(&["secret", "get", "a"], "").stdout.trim_end(), "first");
    assert_eq!(run(&["secret", "put", "a"], "second").code, OK);
    let got = run(&["secret", "get", "a", "--output", "json"], "").json().unwrap();
    assert!(got.to_string().contains("second"), "{got}");
    let described = run(&["secret", "describe", "a", "--output", "json"], "").json().unwrap().to_string();
    assert!(described.contains("AWSPREVIOUS") && !described.contains("second"), "{described}");
    let listed = run(&["secret", "list", "--output", "json"], "").json().unwrap().to_string();
    assert!(listed.contains("\"a\"") && !listed.contains("second"), "{listed}");
    let file = cluster.dir().join("value");
    fs::write(&file, "from a file").unwrap();
    assert_eq!(run(&["secret", "put", "a", "--from-file", &file.display().to_string()], "").code, OK);
    assert_eq!(run(&["secret", "get", "a"], "").stdout.trim_end(), "from a file");
    assert_eq!(run(&["secret", "delete", "a", "--force", "--yes"], "").code, OK);

    // The server's error message goes to stderr.
    let gone = run(&["secret", "get", "a"], "");
    assert_eq!((gone.code, gone.stdout.as_str()), (NOT_FOUND, ""));
    assert!(gone.stderr.contains("ResourceNotFoundException"), "{}", gone.stderr);

    // A value passed as an argument is rejected with an explanation, and is not echoed.
    for arguments in [
        &["secret", "create", "b", "hunter2"][..],
        &["secret", "put", "b", "--value", "hunter2"],
        &["secret", "put", "b", "--secret-string", "hunter2"],
    ] {
        let rejected = run(arguments, "");
        assert_eq!(rejected.code, USAGE, "{arguments:?}");
        assert!(
            rejected.stderr.contains("command line") && !rejected.stderr.contains("hunter2"),
            "{}",
            rejected.stderr
        );
    }
    for arguments in [&["secret"][..], &["secret", "brew"], &["cluster", "status", "--output", "xml"], &["nothing"]] {
        assert_eq!(run(arguments, "").code, USAGE, "{arguments:?}");
    }
}

fn the_environment_is_complete(cluster: &Cluster) {
    let file = cluster.dir().join("env");
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    for line in fs::read_to_string(&file).unwrap().lines() {
        let (name, _) =
            line.strip_prefix("export ").and_then(|rest| rest.split_once('=')).unwrap_or_else(|| panic!("{line:?}"));
        assert!(
            name.bytes().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_'),
            "{line:?}"
        );
    }
    let names: Vec<&str> = cluster.environment().keys().map(String::as_str).collect();
    let expected = [
        "AWS_ACCESS_KEY_ID",
        "AWS_CA_BUNDLE",
        "AWS_DEFAULT_REGION",
        "AWS_EC2_METADATA_DISABLED",
        "AWS_ENDPOINT_URL",
        "AWS_ENDPOINT_URL_STS",
        "AWS_REGION",
        "AWS_SECRET_ACCESS_KEY",
        "CONCLAVE_CA",
        "CONCLAVE_CERT",
        "CONCLAVE_ENDPOINTS",
        "CONCLAVE_KEY",
        "NODE_EXTRA_CA_CERTS",
        "SSL_CERT_FILE",
    ];
    assert_eq!(names, expected);
    let value = |name| cluster.variable(name).unwrap();
    assert_eq!((value("AWS_REGION"), value("AWS_DEFAULT_REGION")), ("us-east-1", "us-east-1"));
    assert_eq!(value("AWS_EC2_METADATA_DISABLED"), "true");
    let addresses: Vec<String> = cluster.nodes().unwrap().into_iter().map(|node| node.client_addr).collect();
    assert_eq!(value("CONCLAVE_ENDPOINTS"), addresses.join(","));
    assert_eq!(value("AWS_ENDPOINT_URL_STS"), value("AWS_ENDPOINT_URL"));
    let endpoint = value("AWS_ENDPOINT_URL").strip_prefix("https://").unwrap();
    assert!(addresses.iter().any(|address| address == endpoint), "{endpoint}");
    let ca = fs::read_to_string(value("CONCLAVE_CA")).unwrap();
    for bundle in ["AWS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS", "SSL_CERT_FILE"] {
        let text = fs::read_to_string(value(bundle)).unwrap();
        assert!(text.contains(ca.trim()), "{bundle} lacks the cluster's CA");
    }
    for name in ["CONCLAVE_CERT", "CONCLAVE_KEY"] {
        assert!(Path::new(value(name)).is_absolute(), "{name}");
        assert!(fs::read_to_string(value(name)).unwrap().contains("-----BEGIN "), "{name}");
    }
    assert!(cluster.ready_line().starts_with("ready"));
}

fn nodes_json_is_complete(cluster: &Cluster) {
    let nodes = cluster.nodes().unwrap();
    assert_eq!(nodes.len(), 3);
    for node in &nodes {
        assert!(is_alive(node.pid));
        assert!(node.client_addr.starts_with("127.0.0.1:") && node.peer_addr.starts_with("127.0.0.1:"), "{node:?}");
        assert!(port(&node.client_addr) > 0 && port(&node.peer_addr) > 0);
        assert!(node.data_dir.is_dir() && node.log.is_file(), "{node:?}");
    }
    let json: Value = serde_json::from_slice(&fs::read(cluster.dir().join("nodes.json")).unwrap()).unwrap();
    for entry in json.as_array().unwrap() {
        let fields: BTreeSet<&str> = entry.as_object().unwrap().keys().map(String::as_str).collect();
        assert_eq!(
            fields,
            BTreeSet::from(["client_addr", "console_addr", "data_dir", "id", "log", "peer_addr", "pid"])
        );
    }
}

fn status_and_digest_cover_every_node(cluster: &Cluster) {
    let ids: Vec<Value> = cluster.ids().unwrap().into_iter().map(Value::from).collect();
    let status = status_with(cluster, 3);
    let nodes = status["nodes"].as_array().unwrap();
    assert_eq!(nodes.iter().map(|node| node["id"].clone()).collect::<Vec<_>>(), ids);
    for node in nodes {
        for field in ["role", "term", "last_log", "applied", "committed", "sealed", "version", "address", "reachable"] {
            assert!(!node[field].is_null(), "status lacks {field}: {node}");
        }
        assert_eq!(node["sealed"], false);
    }

    put(cluster, "for-the-digest", "value");
    assert_eq!(cluster.conclave(["cluster", "snapshot"]).run().unwrap().code, OK);
    let digest = || cluster.conclave(["cluster", "digest", "--output", "json"]).run()?.json();
    until("equal digests at one index", WAIT_TIMEOUT, || {
        let digest = digest()?;
        let nodes = digest["nodes"].as_array().unwrap();
        assert_eq!(nodes.len(), 3, "{digest}");
        let same = |field: &str| nodes.iter().all(|node| !node[field].is_null() && node[field] == nodes[0][field]);
        Ok((same("applied") && same("digest")).then_some(()))
    })
    .unwrap();
}

/// Waits for a status that shows `reachable` nodes and a leader. A busy node may fail to respond to a single status
/// request.
fn status_with(cluster: &Cluster, reachable: usize) -> Value {
    until(&format!("{reachable} nodes in the status"), WAIT_TIMEOUT, || {
        let status = cluster.conclave(["cluster", "status", "--output", "json"]).run()?.json()?;
        let nodes = status["nodes"].as_array().unwrap();
        assert_eq!(nodes.len(), 3, "{status}");
        let response = nodes.iter().filter(|node| node["reachable"] == true).count();
        let leaders = nodes.iter().filter(|node| node["role"] == "leader").count();
        Ok((response == reachable && leaders == 1).then_some(status))
    })
    .unwrap()
}

async fn restart_node_skips_running_nodes(cluster: &Cluster) {
    let pids = || cluster.nodes().unwrap().iter().map(|node| node.pid).collect::<Vec<_>>();
    let id = cluster.leader(None).await.unwrap();

    // A running node is left alone.
    let before = pids();
    assert_eq!(cluster.restart_command(id).run().unwrap().code, OK);
    assert_eq!(pids(), before);
    assert!(is_alive(cluster.node(id).unwrap().pid));

    // A killed node stays down until it is restarted. The others keep serving, and the status still lists it.
    cluster.kill_9(&[id]).unwrap();
    put(cluster, "without-one", "value");
    status_with(cluster, 2);
    assert!(is_alive(cluster.dev_pid()));

    assert_eq!(cluster.restart_command(id).run().unwrap().code, OK);
    let node = cluster.node(id).unwrap();
    assert!(is_alive(node.pid) && !before.contains(&node.pid));
    std::net::TcpStream::connect(&node.client_addr).unwrap();
    cluster.settled().await.unwrap();

    // Restarting also works without a quorum, because the command does not wait for one.
    let ids = cluster.ids().unwrap();
    cluster.kill_9(&ids).unwrap();
    assert_eq!(cluster.restart_command(ids[0]).run().unwrap().code, OK);
    cluster.restart_all(&ids[1..]).unwrap();
    cluster.settled().await.unwrap();
    assert_ne!(cluster.restart_command(99).run().unwrap().code, OK, "there is no node 99");
}

fn stopping_dev_stops_every_node(cluster: &mut Cluster) {
    let nodes = cluster.nodes().unwrap();
    assert_eq!(cluster.terminate().unwrap(), OK);
    for node in nodes {
        // Restarted nodes are not children of `dev`. It stops them anyway, but cannot reap them, so poll.
        until("the node to exit", WAIT_TIMEOUT, || Ok((!is_alive(node.pid)).then_some(()))).unwrap();
        signal(node.pid, Signal::KILL);
    }
}

fn put(cluster: &Cluster, name: &str, value: &str) {
    let created = cluster.conclave(["secret", "create", name]).stdin(value).run().unwrap();
    created.success().unwrap();
}

fn get(cluster: &Cluster, name: &str) -> ProcessOutput {
    cluster.conclave(["secret", "get", name]).run().unwrap()
}

fn port(address: &str) -> u16 {
    address.rsplit_once(':').unwrap().1.parse().unwrap()
}
