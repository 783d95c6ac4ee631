//! No item of the production checklist passes while its subject is broken or cannot be observed.

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;
use testkit::{Cluster, WAIT_TIMEOUT, until};

use super::{reload, until_accepted};
use crate::support::health::scrape;

/// An item, a part of its finding, and how to break its subject.
type Fault = (&'static str, &'static str, fn(&Cluster));

/// A development cluster starts with some of these faults.
const FAULTS: &[Fault] = &[
    ("voters", "share the host", |_| ()),
    ("keyfile", "on its data disk", |_| ()),
    ("monitoring", "nothing has scraped", |_| ()),
    ("backup-schedule", "no backups are scheduled", |_| ()),
    ("operator-login", "nobody can log in", remove_the_only_administrator),
    ("join-token", "is unused", |cluster| run(cluster, "cluster join-token create --host 127.0.0.1")),
    ("audit-retention", "drops from 90 to 1", |cluster| run(cluster, "cluster config set audit.days=1")),
    ("backup-destination", "is missing or truncated", delete_the_latest_backup),
    ("backup", "reported an error", |cluster| run(cluster, "backup schedule set --to DIR/unmounted --every 5m")),
    ("settings", "cannot apply", remove_the_audit_directory),
    ("next-start", "root.keyfile", delete_a_keyfile),
    ("clock", "the clock of node 2", |cluster| cluster.machine(2).set_clock_offset(3).unwrap()),
];

#[ignore = "cluster"]
#[test]
fn every_item_is_unmet_while_its_subject_is_broken() {
    let cluster = Cluster::start_with_faults(3).unwrap();
    let first = report(&cluster);
    let items: BTreeSet<&str> = ["passed", "unmet", "unknown"].into_iter().flat_map(|it| names(&first, it)).collect();
    assert_eq!(items, FAULTS.iter().map(|(item, ..)| *item).collect(), "every item needs a fault");

    for (item, text, cause) in FAULTS {
        cause(&cluster);
        let report = wait_for_finding(&cluster, item, text);
        assert!(names(&report, "unmet").contains(item), "{report}");
    }
}

#[ignore = "cluster"]
#[test]
fn items_without_evidence_are_unknown() {
    let cluster = Cluster::start(3).unwrap();
    for node in cluster.nodes().unwrap() {
        scrape(cluster.dir(), &node.client_addr, &cluster.dir().join("operator/ca.pem"));
    }
    let report = wait_for_finding(&cluster, "monitoring", "is not being scraped regularly");
    assert!(names(&report, "unknown").contains(&"monitoring"), "{report}");

    cluster.kill_9(&[3]).unwrap();
    let report = wait_for_finding(&cluster, "node-report", "for node 3");
    for item in ["next-start", "settings", "clock", "audit-retention"] {
        assert!(names(&report, "unknown").contains(&item), "{report}");
    }
}

fn remove_the_only_administrator(cluster: &Cluster) {
    run(cluster, "access add-person alex --group admins");
    run(cluster, "iam attach-group-policy admins AdministratorAccess");
    assert!(names(&report(cluster), "passed").contains(&"operator-login"));
    run(cluster, "access remove alex --yes");
}

fn remove_the_audit_directory(cluster: &Cluster) {
    let directory = cluster.dir().join("audit-files");
    fs::create_dir(&directory).unwrap();
    run(cluster, "cluster config set audit.file.path=DIR/audit-files/audit.json");
    fs::rename(&directory, cluster.dir().join("moved-audit-files")).unwrap();
}

fn delete_the_latest_backup(cluster: &Cluster) {
    let directory = cluster.dir().join("backups");
    fs::create_dir(&directory).unwrap();
    run(cluster, "backup schedule set --to DIR/backups --every 1h");
    until("a backup", WAIT_TIMEOUT, || Ok(names(&report(cluster), "passed").contains(&"backup").then_some(())))
        .unwrap();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|extension| extension == "backup") {
            fs::remove_file(path).unwrap();
        }
    }
}

fn delete_a_keyfile(cluster: &Cluster) {
    fs::remove_file(cluster.dir().join("nodes/1/root.keyfile")).unwrap();
    reload(cluster, 1);
}

/// Runs a command, in which `DIR` stands for the cluster's directory.
fn run(cluster: &Cluster, arguments: &str) {
    let directory = cluster.dir().to_str().unwrap();
    until_accepted(&cluster.conclave(arguments.split(' ').map(|word| word.replace("DIR", directory))));
}

fn report(cluster: &Cluster) -> Value {
    let output = cluster.conclave(["cluster", "health", "--production", "--output", "json"]).run().unwrap();
    assert_eq!(output.code, Some(1), "{output:?}");
    serde_json::from_str(&output.stdout).unwrap()
}

fn names<'r>(report: &'r Value, result: &str) -> Vec<&'r str> {
    report[result].as_array().unwrap().iter().map(|name| name.as_str().unwrap()).collect()
}

#[track_caller]
fn wait_for_finding(cluster: &Cluster, check: &str, text: &str) -> Value {
    let is_expected = |it: &Value| it["check"] == check && it["message"].as_str().unwrap().contains(text);
    let mut last = Value::Null;
    let found = until(&format!("`{check}`: {text}"), WAIT_TIMEOUT, || {
        last = report(cluster);
        Ok(last["findings"].as_array().unwrap().iter().any(is_expected).then_some(()))
    });
    assert!(found.is_ok(), "{found:?}: {last}");
    last
}
