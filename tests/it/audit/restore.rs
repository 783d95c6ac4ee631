//! Scheduled backups copy the audit trail. A restore recovers it and reports any gaps.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::s3_server::{BUCKET, PROFILE};
use testkit::{Canary, Cluster, StoreServer, WAIT_TIMEOUT, until};

use crate::operations::backup::files;
use crate::operations::restore::backup;
use crate::support::restored_node::Restored;
use crate::support::server::{Running, issue_arguments, server};

const NAME: &str = "canary-name-in-the-trail";
const VALUE: &str = "canary-value-in-the-trail";
/// Exit status of `audit verify` for a trail that is intact except for known gaps.
const KNOWN_GAPS: Option<i32> = Some(3);

fn read_at(cluster: &Cluster, id: u64) {
    let get = cluster.conclave(["secret", "get", NAME]);
    get.envs([("CONCLAVE_ENDPOINTS", cluster.node(id).unwrap().client_addr)])
        .run()
        .unwrap()
        .ignoring_audit_gaps()
        .success()
        .unwrap();
}

/// Sets a schedule, and returns its status after the first backup.
fn first_scheduled_backup(cluster: &Cluster, options: &[&str]) -> Value {
    let set = cluster.conclave(["backup", "schedule", "set", "--every", "1h"]).args(options);
    set.run().unwrap().success().unwrap();
    until("a scheduled backup", WAIT_TIMEOUT, || {
        let status = cluster.conclave(["backup", "schedule", "show", "--output", "json"]).run()?.json()?;
        Ok((!status["last"].is_null()).then_some(status))
    })
    .unwrap()
}

fn json_of(node: &Restored<'_>, line: &[&str]) -> Value {
    node.conclave(line).args(["--output", "json"]).run().unwrap().ignoring_audit_gaps().json().unwrap()
}

fn reads(node: &Restored<'_>) -> Value {
    json_of(node, &["secret", "access", NAME])["readers"][0]["reads"].clone()
}

/// Returns the faulty chains on each node, provided that all faults are known gaps.
fn known_gaps(node: &Restored<'_>) -> Option<Vec<Vec<Value>>> {
    let verified = node.conclave(["audit", "verify", "--output", "json"]).run().unwrap();
    if verified.code != KNOWN_GAPS {
        return None;
    }
    let report: Value = serde_json::from_str(&verified.stdout).unwrap();
    let gaps = |member: &Value| {
        member["chains"].as_array().unwrap().iter().filter(|chain| !chain["fault"].is_null()).cloned().collect()
    };
    Some(report["nodes"].as_array().unwrap().iter().map(gaps).collect())
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_keeps_trail_and_reports_exact_gap() {
    let cluster = Cluster::start(3).unwrap();
    let directory = TempDir::new().unwrap();
    let ids = cluster.ids().unwrap();
    cluster.conclave(["secret", "create", NAME]).stdin(VALUE).run().unwrap().success().unwrap();
    for id in ids.iter() {
        read_at(&cluster, *id);
    }
    let status = first_scheduled_backup(&cluster, &["--to", directory.path().to_str().unwrap()]);
    assert_eq!(status["failure"], Value::Null, "{status}");
    read_at(&cluster, 1);
    // A lookup waits until the node's own audit records are durable.
    let lookup = cluster.conclave(["audit", "lookup"]);
    lookup.envs([("CONCLAVE_ENDPOINTS", cluster.node(1).unwrap().client_addr)]).run().unwrap().success().unwrap();
    let survivor = cluster.node(1).unwrap();
    cluster.kill_9(&ids).unwrap();

    let mut node = Restored::new(&cluster);
    let restore = |more: &[&str]| {
        node.restore(directory.path(), &node.keyfile())
            .args(more)
            .args(["--output", "json"])
            .run()
            .unwrap()
            .json()
            .unwrap()
    };
    let checked = restore(&["--check"]);
    let restored = restore(&[]);
    assert_eq!(checked["audit"], restored["audit"]);
    node.start();
    assert_eq!((reads(&node), &json_of(&node, &["secret", "access", NAME])["complete"]), (json!(3), &json!(false)));
    for event in ["RestoreCluster", "AuditGap"] {
        assert_eq!(json_of(&node, &["audit", "lookup", "--event", event])["events"].as_array().unwrap().len(), 1);
    }
    let gaps = known_gaps(&node).expect("only known gaps").remove(0);
    let range = |chain: &Value| json!({ "node": chain["node"], "first": chain["fault"]["sequence"], "last": null });
    assert_eq!(json!(gaps.iter().map(range).collect::<Vec<_>>()), restored["audit"]["missing"]);
    assert!(gaps.len() == 3 && gaps.iter().all(|chain| chain["last"] != 0));
    node.conclave(["audit", "verify", "--allow-known-gaps"]).run().unwrap().success().unwrap();
    let scanner = Canary::new([("name", NAME), ("value", VALUE), ("action", "GetSecretValue")]).unwrap();
    let scan = scanner.scan([directory.path().join("audit"), node.directories()[1].join("audit")]).unwrap();
    assert!(scan.bytes > 0 && scan.findings.is_empty(), "{scan:?}");

    // A joining node receives the restored audit records. Its old disk holds the read that followed the backup.
    cluster.conclave(issue_arguments(&cluster, &survivor, 102)).run().unwrap().success().unwrap();
    let logs = TempDir::new().unwrap();
    let _rejoined = Running::start(&server(&cluster, 102, &["--rejoin"]), logs.path());
    let add =
        ["cluster", "add-node", "102", "--peer-addr", &survivor.peer_addr, "--client-addr", &survivor.client_addr];
    until("the node to be added", WAIT_TIMEOUT, || Ok((node.conclave(add).run()?.code == Some(0)).then_some(())))
        .unwrap();
    until("the read on the old disk", WAIT_TIMEOUT, || Ok((reads(&node) == 4).then_some(()))).unwrap();
    until("both nodes to have the same records", WAIT_TIMEOUT, || {
        Ok(known_gaps(&node).filter(|members| members.len() == 2 && members[0] == members[1]))
    })
    .unwrap();
}

#[ignore = "cluster, seaweedfs"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trail_restores_from_bucket_or_reports_loss() {
    let mut cluster = Cluster::start(1).unwrap();
    let store = StoreServer::start().await.unwrap();
    cluster.conclave(["secret", "create", NAME]).stdin(VALUE).run().unwrap().success().unwrap();
    cluster.conclave(["secret", "create", "ops/s3"]).stdin(store.credentials()).run().unwrap().success().unwrap();
    read_at(&cluster, 1);
    let bucket = format!("s3://{BUCKET}/prod");
    let endpoint = store.endpoint();
    let ca = store.ca_file();
    let options = [
        "--to",
        &bucket,
        "--credentials-secret",
        "ops/s3",
        "--endpoint-url",
        &endpoint,
        "--s3-ca",
        ca.to_str().unwrap(),
    ];
    assert_eq!(first_scheduled_backup(&cluster, &options)["failure"], Value::Null);

    let [blocked, damaged, manual] = [(); 3].map(|()| TempDir::new().unwrap());
    first_scheduled_backup(&cluster, &["--to", damaged.path().to_str().unwrap()]);
    // With a dangling symlink, the backup succeeds but copying the audit trail fails.
    std::os::unix::fs::symlink("missing/audit", blocked.path().join("audit")).unwrap();
    let status = first_scheduled_backup(&cluster, &["--to", blocked.path().to_str().unwrap()]);
    assert!(status["failure"].to_string().contains("copying the audit trail failed"), "{status}");
    backup(&cluster, manual.path());
    cluster.terminate().unwrap();

    let mut node = Restored::new(&cluster);
    let restore = node.restore(Path::new(&bucket), &node.keyfile()).args(["--s3-profile", PROFILE]);
    restore.envs([("AWS_CONFIG_FILE", store.aws_config())]).run().unwrap().success().unwrap();
    node.start();
    assert_eq!(reads(&node), 1);
    drop(node);

    let mut node = Restored::new(&cluster);
    for manifest in files(&damaged.path().join("audit"), "manifest").unwrap() {
        fs::write(manifest, "damaged").unwrap();
    }
    let check =
        |more: &[&str]| node.restore(damaged.path(), &node.keyfile()).args(["--check"]).args(more).run().unwrap();
    let rejected = check(&[]);
    assert!(rejected.code == Some(1) && rejected.stderr.contains(".manifest: the file is damaged"), "{rejected:?}");
    assert!(check(&["--skip-unreadable"]).success().unwrap().contains("skipped audit/"));

    let output = node.restore(manual.path(), &node.keyfile()).run().unwrap().success().unwrap();
    assert!(output.contains("audit trail   not restored"), "{output}");
    node.start();
    let verified = node.conclave(["audit", "verify"]).run().unwrap();
    assert!(verified.code == KNOWN_GAPS && verified.stdout.contains("node 1: known gap: all"), "{verified:?}");
}
