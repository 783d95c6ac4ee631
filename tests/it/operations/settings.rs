//! Cluster settings take effect without a restart, reach new and restored nodes, and keep their secrets.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::process::ProcessOutput;
use testkit::webhook::Webhook;
use testkit::{Canary, Cluster, Program, WAIT_TIMEOUT, until};

use crate::operations::restore::backup;
use crate::support::health::{Health, NO_ARGUMENTS};
use crate::support::manual_cluster::ManualCluster;
use crate::support::restored_node::Restored;

const GET: [&str; 5] = ["cluster", "config", "get", "--output", "json"];
const SET: [&str; 3] = ["cluster", "config", "set"];
const UNSET: [&str; 3] = ["cluster", "config", "unset"];

#[track_caller]
fn succeed(program: &Program) -> ProcessOutput {
    let output = program.run().unwrap();
    assert_eq!(output.code, Some(0), "{output:?}");
    output
}

#[track_caller]
fn fail(program: &Program, reason: &str) {
    let output = program.run().unwrap();
    assert!(output.code != Some(0) && output.stderr.contains(reason), "{output:?}");
}

/// Waits until every node has applied the current revision and `condition` holds.
fn settings_when(get: &Program, condition: impl Fn(&Value) -> bool) -> Value {
    until("the nodes to apply the settings", WAIT_TIMEOUT, || {
        let is_current = |all: &Value| all["nodes"].as_array().unwrap().iter().all(|node| node["status"] == "current");
        Ok(get.run()?.json().ok().filter(|all| is_current(all) && condition(all)))
    })
    .unwrap()
}

/// Returns the distinct values of a key, each with its source.
fn values(settings: &Value, key: &str) -> Value {
    let rows = settings["settings"].as_array().unwrap().iter().filter(|row| row["key"] == key);
    rows.map(|row| json!([row["source"], row["value"]])).collect()
}

fn wait_for_record(file: &Path, text: &str) {
    until(&format!("{text} in {}", file.display()), WAIT_TIMEOUT, || {
        Ok(fs::read_to_string(file).is_ok_and(|records| records.contains(text)).then_some(()))
    })
    .unwrap();
}

fn file_sink(path: &Path) -> String {
    format!("audit.file.path={}", path.display())
}

#[ignore = "cluster"]
#[test]
fn file_settings_are_compared_imported_and_inherited() {
    let (mut cluster, _) = ManualCluster::init(&[], "");
    let logs = TempDir::new().unwrap();
    cluster.issue(&[]);
    let [first, second] = ["first.json", "missing/second.json"].map(|name| logs.path().join(name));
    let config = cluster.node_dir(1).join("conclave.toml");
    let original = fs::read_to_string(&config).unwrap();
    fs::write(&config, format!("{original}\n[audit.file]\npath = '{}'\n", first.display())).unwrap();
    cluster.start(&[1, 2, 3]);
    cluster.join();
    let difference = "[audit.file] is set on node 1 but not on nodes 2, 3";
    assert_eq!(settings_when(&cluster.conclave(GET), |_| true)["differences"][0]["description"], difference);
    assert!(succeed(&cluster.conclave(["cluster", "status"])).stderr.contains(difference));
    let health = Health(cluster.conclave(NO_ARGUMENTS));
    let differing = health.expect("settings", difference);
    assert_eq!(differing.json["severity"], "problem");
    assert!(differing.printed("settings", "conclave cluster config get").run().contains("first.json"));

    let imported = succeed(&cluster.conclave(["cluster", "config", "import"]).args([&config]));
    assert!(imported.stderr.contains("overrides [audit.file] on node 1."), "{imported:?}");
    let settings = settings_when(&cluster.conclave(GET), |_| true);
    assert_eq!(values(&settings, "audit.file.path"), json!([["file", first], ["cluster", first]]));
    assert_eq!(settings["differences"], json!([]));
    differing.clears();
    succeed(&cluster.at(&[3], ["secret", "create", "via-node-3"]).stdin("x"));
    wait_for_record(&first, "via-node-3");

    let lowered = succeed(&cluster.conclave(SET).args(["audit.days=1"]));
    assert!(lowered.stderr.contains("audit.days stays at 90 until"), "{lowered:?}");
    let settings = settings_when(&cluster.conclave(GET), |all| all["reductions"][0]["new_limit"] == 1);
    assert_eq!(values(&settings, "audit.days"), json!([["default", 90]]));
    let reduction = health.expect("audit-retention", "audit.days drops from 90 to 1");
    reduction.printed("audit_retention", "conclave cluster config set {}={}").run();
    reduction.clears();

    // A change that a file overrides, or that a node cannot apply, leaves the settings as they were.
    fail(&cluster.conclave(SET).args([file_sink(&second)]), "overrides [audit.file] on node 1.");
    fs::write(&config, original).unwrap();
    cluster.restart(&[1]);
    settings_when(&cluster.conclave(GET), |all| values(all, "audit.file.path") == json!([["cluster", first]]));
    fail(&cluster.conclave(SET).args([file_sink(&second)]), "The change was undone");
    let settings = settings_when(&cluster.conclave(GET), |_| true);
    assert_eq!(values(&settings, "audit.file.path"), json!([["cluster", first]]));

    // A node that can no longer apply a setting keeps serving, also after a restart, and recovers by itself.
    fs::create_dir(second.parent().unwrap()).unwrap();
    succeed(&cluster.conclave(SET).args([file_sink(&second)]));
    fs::rename(second.parent().unwrap(), logs.path().join("unmounted")).unwrap();
    cluster.restart(&[1, 2]);
    cluster.create("while-failing", "x");
    settings_when(&cluster.conclave(GET), |all| all["nodes"][0]["problems"] != json!([]));
    let unapplied = health.expect("settings", "node 1 cannot apply");
    assert!(unapplied.printed("settings", "conclave cluster config get").run().contains("second.json"));
    fs::create_dir(second.parent().unwrap()).unwrap();
    unapplied.clears();
    wait_for_record(&second, "while-failing");
    settings_when(&cluster.conclave(GET), |all| all["nodes"][0]["problems"] == json!([]));
    assert!(!fs::read_to_string(&second).unwrap().contains("via-node-3"), "a delivered record was sent again");

    let own_file = cluster.node_dir(1).join("data/peers.json");
    fail(&cluster.at(&[1], SET).args([file_sink(&own_file)]), "data or configuration directory");
}

#[ignore = "cluster"]
#[test]
fn replacement_node_inherits_settings() {
    let (mut cluster, _) = ManualCluster::init(&[], "");
    let logs = TempDir::new().unwrap();
    cluster.issue(&[]);
    cluster.start(&[1, 2, 3]);
    cluster.create("first", "x");
    let [old, new] = ["old.json", "new.json"].map(|name| logs.path().join(name));
    succeed(&cluster.at(&[1], SET).args([file_sink(&old)]));
    succeed(&cluster.at(&[1], SET).args([&file_sink(&new), "cluster.regions=['us-east-1', 'eu-west-1']"]));
    cluster.join();
    succeed(&cluster.conclave(["cluster", "remove-node", "--yes", "1"]));
    cluster.kill(1);

    assert_eq!(settings_when(&cluster.at(&[2], GET), |_| true)["differences"], json!([]));
    succeed(&cluster.at(&[2], ["secret", "create", "via-node-2", "--region", "eu-west-1"]).stdin("x"));
    wait_for_record(&new, "via-node-2");
    fail(&cluster.at(&[2], SET).args(["cluster.regions=['us-east-1']"]), "eu-west-1 cannot be removed");
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secret_settings_apply_live_survive_restore_and_never_leak() {
    const TOKEN: &str = "canary-token-of-the-collector";
    const QUERY: &str = "canary-token-in-the-query";
    const KEY: &str = "canary-key-that-signs-webhooks";
    let receiver = Webhook::start().await.unwrap();
    let outside = TempDir::new().unwrap();
    let cluster = Cluster::start_with(1, &[("CONCLAVE_LOG_FILTER", "debug")]).unwrap();
    let ca = receiver.ca_file().display().to_string();
    let key = outside.path().join("key");
    fs::write(&key, KEY).unwrap();
    let settings = [
        format!("audit.https.url={}", receiver.url(&format!("/sink?token={QUERY}"))),
        format!("audit.https.ca={ca}"),
        "audit.https.authorization_file=-".to_owned(),
        format!("notify.signing_key_file={}", key.display()),
        "usage.currency=EUR".to_owned(),
        "cluster.regions=['eu-west-1', 'us-east-1']".to_owned(),
    ];
    succeed(&cluster.conclave(SET).args(settings).stdin(TOKEN));
    let delivered = |text: &str| receiver.received("/sink").into_iter().find(|request| request.body.contains(text));
    let wait = |text: &str| until("the collector to receive a record", WAIT_TIMEOUT, || Ok(delivered(text))).unwrap();
    assert_eq!(wait("UpdateSettings").headers["authorization"], TOKEN);
    fail(&cluster.conclave(SET).args([format!("audit.https.url={}", receiver.url("/other"))]), "another destination");
    assert!(succeed(&cluster.conclave(["usage", "report", "--output", "json"])).stdout.contains("EUR"));
    succeed(&cluster.conclave(["operator", "rotate-barrier"]));
    let backups = TempDir::new().unwrap();
    let file = backup(&cluster, backups.path());
    let mut shown = vec![succeed(&cluster.conclave(GET)).stdout];
    cluster.kill_9(&[1]).unwrap();

    let mut clone = Restored::new(&cluster);
    succeed(&clone.restore(&file, &clone.keyfile()).args(["--as-new-cluster"]));
    clone.start_clone();
    let settings = settings_when(&clone.conclave(GET), |_| true);
    assert_eq!(values(&settings, "audit.https.url"), json!([]));
    assert_eq!(values(&settings, "notify.signing_key_file"), json!([]));
    assert_eq!(values(&settings, "usage.currency"), json!([["cluster", "EUR"]]));
    drop(clone);

    let mut node = Restored::new(&cluster);
    succeed(&node.restore(&file, &node.keyfile()));
    node.start();
    succeed(&node.conclave(["secret", "create", "after-restore"]).stdin("x"));
    succeed(&node.conclave(["cluster", "resume", "--yes"]));
    assert_eq!(wait("after-restore").headers["authorization"], TOKEN);
    let settings = settings_when(&node.conclave(GET), |_| true);
    assert_eq!(values(&settings, "cluster.regions"), json!([["cluster", ["eu-west-1", "us-east-1"]]]));

    shown.extend(receiver.received("/sink").into_iter().map(|request| request.body));
    fs::write(backups.path().join("shown"), shown.concat()).unwrap();
    let [dir, data] = node.directories();
    let canary = Canary::new([("token", TOKEN), ("query", QUERY), ("key", KEY)]).unwrap();
    let scan = canary.scan([cluster.dir(), backups.path(), &dir, &data]).unwrap();
    assert!(scan.bytes > 0 && scan.findings.is_empty(), "{scan:?}");
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn webhook_allowlist_changes_without_restart() {
    let receiver = Webhook::start().await.unwrap();
    let cluster = Cluster::start(1).unwrap();
    let client = cluster.signed(1).unwrap();
    let url = receiver.url("/hook");
    assert!(client.subscribe("before", &url, &[]).await.is_err());

    let ca = format!("notify.ca={}", receiver.ca_file().display());
    let allow = ["notify.allow_networks=['127.0.0.1/32']", "notify.allow_loopback=true", ca.as_str()];
    succeed(&cluster.conclave(SET).args(allow));
    let topic = client.subscribe("allowed", &url, &[]).await.unwrap();
    client.sns("Publish", &[("TopicArn", topic.as_str()), ("Message", "hello")]).await.unwrap().success().unwrap();
    until("the message", WAIT_TIMEOUT, || Ok(receiver.received("/hook").pop())).unwrap();

    succeed(&cluster.conclave(UNSET).args(["notify"]));
    assert!(client.subscribe("after", &url, &[]).await.is_err());
}

#[ignore = "cluster"]
#[test]
fn recorded_regions_survive_a_restore() {
    let regions = ("CONCLAVE_CLUSTER_REGIONS", "['eu-west-1', 'us-east-1']");
    let cluster = Cluster::start_with(1, &[regions]).unwrap();
    let expected = json!([["recorded", ["eu-west-1", "us-east-1"]]]);
    settings_when(&cluster.conclave(GET), |all| values(all, "cluster.regions") == expected);
    let backups = TempDir::new().unwrap();
    let file = backup(&cluster, backups.path());

    cluster.kill_9(&[1]).unwrap();
    let mut node = Restored::new(&cluster);
    succeed(&node.restore(&file, &node.keyfile()));
    node.start();
    assert_eq!(values(&settings_when(&node.conclave(GET), |_| true), "cluster.regions"), expected);
}
