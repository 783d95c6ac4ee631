//! Tests the files in `deploy/observability` in a real Prometheus, against the metrics that nodes export.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use regex::Regex;
use serde_json::{Value, json};
use testkit::provision::source_root;
use testkit::{Cluster, Program, WAIT_TIMEOUT, free_port, tool, until, until_async};

use crate::support::server::Running;

/// A marker embedded in the secret's name and value, and in a user name.
const CANARY: &str = "canary-of-metrics";
/// The scrape targets in `prometheus.yml`.
const TARGETS: &str = "node1.example.com:7400, node2.example.com:7400, node3.example.com:7400";

fn observability_dir() -> PathBuf {
    source_root().join("deploy/observability")
}

fn file(name: &str) -> String {
    fs::read_to_string(observability_dir().join(name)).unwrap()
}

/// Returns a command that runs a Prometheus binary in `dir`.
fn program(name: &str, dir: &Path) -> Program {
    let programs = tool("prometheus").unwrap();
    Program::new(programs.join(name), dir).in_directory(dir)
}

/// Returns the first capture group of each match.
fn found(pattern: &str, text: &str) -> BTreeSet<String> {
    Regex::new(pattern).unwrap().captures_iter(text).map(|found| found[1].to_owned()).collect()
}

#[ignore = "cluster, prometheus, retry, on-change=observability"]
#[test]
fn alerts_fire_only_for_affected_nodes() {
    let alerts = found(r"- alert: (\w+)", &file("rules.yml"));
    assert!(!alerts.is_empty());
    assert_eq!(found(r#"alertname="(\w+)""#, &file("rules-test.yml")), alerts);
    program("promtool", &observability_dir())
        .args(["test", "rules", "rules-test.yml"])
        .run()
        .unwrap()
        .success()
        .unwrap();
}

#[ignore = "cluster, prometheus, contract, retry"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn prometheus_queries_work_and_detect_node_loss() {
    let home = tempfile::tempdir().unwrap();
    let sink = format!("{{ path = '{}' }}", home.path().join("audit.json").display());
    let cluster = Cluster::start_with(3, &[("CONCLAVE_AUDIT_FILE", &sink)]).unwrap();
    let schedule = cluster.conclave(["backup", "schedule", "set", "--every", "1h", "--to"]).args([home.path()]);
    schedule.run().unwrap().success().unwrap();
    let prometheus = Prometheus::start(&cluster, home.path());
    send_requests(&cluster).await;

    let dashboard: Value = serde_json::from_str(&file("dashboard.json")).unwrap();
    for title in ["Nodes with quorum", "Sealed nodes", "Last backup age", "Next certificate expiry"] {
        let panel = dashboard["panels"].as_array().unwrap().iter().find(|panel| panel["title"] == title).unwrap();
        assert_eq!(panel["fieldConfig"]["defaults"]["color"]["mode"], "thresholds", "{title}");
    }
    let queries = dashboard["panels"].as_array().unwrap().iter().flat_map(|panel| panel["targets"].as_array().unwrap());
    for query in queries {
        prometheus.wait_for_result(&query["expr"].as_str().unwrap().replace("$__rate_interval", "1m"));
    }
    for metric in found(r"(conclave_\w+(\{[^}]*\})?)", &file("rules.yml")) {
        prometheus.wait_for_result(&metric);
    }
    let reads = r#"conclave_requests_total{service="secretsmanager",operation="GetSecretValue""#;
    for counted in [
        &format!(r#"sum({reads},code="OK"}}) == 3"#),
        &format!(r#"sum({reads},code="AccessDeniedException"}}) == 1"#),
        r#"sum(conclave_requests_total{operation="UnknownOperation"}) == 1"#,
        "sum(conclave_requests_denied_total) == 1",
        "sum(conclave_requests_unauthenticated_total) == 1",
        "sum(conclave_raft_leader) == 1",
        "min(conclave_secrets) == 1",
        "min(conclave_disk_sync_duration_seconds_count) > 0",
        "sum(prometheus_rule_evaluations_total) > 0 and sum(prometheus_rule_evaluation_failures_total) == 0",
    ] {
        prometheus.wait_for_result(counted);
    }
    check_metrics_and_their_docs(&cluster, home.path()).await;

    cluster.kill_9(&[3]).unwrap();
    prometheus.wait_for_result(r#"count(ALERTS{alertname="ConclaveNodeDown"}) == 1"#);
    prometheus.wait_for_result(r#"count(ALERTS{alertname="ConclavePeerUnreachable",peer="3"}) == 2"#);
}

/// Sends node 1 three reads, a denied read, a request with a wrong signature, and an unknown operation.
async fn send_requests(cluster: &Cluster) {
    let root = cluster.signed(1).unwrap();
    let secret = json!({"SecretId": CANARY});
    cluster.conclave(["secret", "create", CANARY]).stdin(CANARY).run().unwrap().success().unwrap();
    root.iam("CreateUser", &[("UserName", CANARY)]).await.unwrap();
    let key = root.iam("CreateAccessKey", &[("UserName", CANARY)]).await.unwrap();
    let user = root.with_key(key.element("AccessKeyId").unwrap(), key.element("SecretAccessKey").unwrap());
    for caller in [&root, &root, &root, &user, &root.with_secret("wrong")] {
        caller.call("GetSecretValue", &secret).await.unwrap();
    }
    root.call(CANARY, &secret).await.unwrap();
}

async fn check_metrics_and_their_docs(cluster: &Cluster, home: &Path) {
    // The node may not know of the first backup yet.
    let text = until_async("the age of a backup", WAIT_TIMEOUT, async || {
        Ok(Some(cluster.get(1, "/metrics").await?.1).filter(|text| text.contains("backup_age")))
    });
    let text = text.await.unwrap();
    program("promtool", home).args(["check", "metrics"]).stdin(text.clone()).run().unwrap().success().unwrap();
    assert!(!text.contains(CANARY) && !text.contains("arn:"), "{text}");
    let manual = fs::read_to_string(source_root().join("deploy/docs/reference/generated/metrics.md")).unwrap();
    let (_, metrics) = manual.split_once("-->\n").unwrap();
    let first_cells = found(r"(?m)^\| (`[^|]*)\|", metrics).into_iter().collect::<String>();
    // This cluster has no standby. `standby_site.rs` covers the metric.
    let first_cells = first_cells.replace("`standby_lag_seconds`", "");
    assert_eq!(found(r"`(\w+)`", &first_cells), found(r"# TYPE conclave_(\w+)", &text));
}

/// A Prometheus server with the shipped configuration, which scrapes a cluster every two seconds.
struct Prometheus {
    promtool: Program,
    _server: Running,
}

impl Prometheus {
    fn start(cluster: &Cluster, home: &Path) -> Self {
        let address = format!("127.0.0.1:{}", free_port().unwrap());
        let nodes: Vec<_> = cluster.nodes().unwrap().into_iter().map(|node| node.client_addr).collect();
        let itself = format!("  - {{job_name: itself, static_configs: [{{targets: ['{address}']}}]}}\n");
        let config = file("prometheus.yml").replace(TARGETS, &nodes.join(", ")).replace("15s", "2s") + &itself;
        assert!(!config.contains("example.com"), "{config}");
        fs::write(home.join("prometheus.yml"), config).unwrap();
        fs::write(home.join("rules.yml"), file("rules.yml")).unwrap();
        fs::copy(cluster.variable("CONCLAVE_CA").unwrap(), home.join("ca.pem")).unwrap();
        let server = program("prometheus", home).args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"]);
        let server = Running::start(&server.args(["--web.listen-address", &address]), home);
        let promtool = program("promtool", home).args(["query", "instant", &format!("http://{address}")]);
        Self { promtool, _server: server }
    }

    /// Waits until a query returns a result.
    fn wait_for_result(&self, query: &str) {
        until(query, WAIT_TIMEOUT, || {
            Ok(self.promtool.clone().args([query]).run()?.stdout.contains("=>").then_some(()))
        })
        .unwrap();
    }
}
