//! Runs the `sh` examples of the task pages, which have placeholders and need a situation, such as a leaked key.
//!
//! `follow.sh` creates each situation, and types the example as the user whom the page names.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use testkit::provision::source_root;
use testkit::{Cluster, tool};

use super::{bash, read_blocks};
use crate::support::health::succeed;
use crate::support::mfa::Device;
use crate::support::token_signer::TokenSigner;

const SECTIONS: [&str; 3] = ["getting-started", "guides", "operations"];

/// Lines that start with these commands are left out, because they inspect a machine with the package.
const ON_A_NODE: [&str; 2] = ["df ", "journalctl "];

/// The reasons why examples are not followed here, each with the beginnings of their names.
const NOT_FOLLOWED: &[(&str, &[&str])] = &[
    ("`aws/cloudwatch.rs` runs them", &["guides/alarms.md: Send an email", "guides/alarms.md: Alarm on audit events"]),
    ("`clients/kms_tools.rs` runs it", &["guides/keys.md: Sign with cosign"]),
    ("they take minutes; `faults/chaos_run.rs` covers shorter runs", &["guides/fault-tolerance.md"]),
    ("they install the libraries", &["guides/grpc.md"]),
    (
        "they need Docker or Kubernetes; the release checks in `tests/containers` run the main ones",
        &[
            "getting-started/containers.md",
            "getting-started/helm.md",
            "guides/kubernetes.md",
            "operations/kubernetes.md",
        ],
    ),
    (
        "they need root on a machine with the package; the release check `boot` runs the installation",
        &[
            "getting-started/install.md",
            "operations/audit.md: Recover records from an old disk",
            "operations/membership.md: Remove a node 2",
            "operations/membership.md: Replace a node",
            "operations/membership.md: Stop a node",
            "operations/monitoring.md: Logs",
            "operations/recovery.md: Restore a cluster",
            "operations/sealing.md",
            "operations/troubleshooting.md: A node does not start",
            "operations/troubleshooting.md: One node is down",
            "operations/upgrades.md: Perform a rolling upgrade",
        ],
    ),
    (
        "they need another cluster, site or server",
        &[
            "getting-started/clients.md",
            "guides/rotation.md: Rotate a Redis password",
            "operations/audit.md: Forward records 2",
            "operations/backups.md: Back up to object storage",
            "operations/drills.md",
            "operations/monitoring.md: Alerts and dashboards",
            "operations/recovery.md: Two histories",
            "operations/standby-site.md",
        ],
    ),
];

#[ignore = "cluster, python, aws-cli, curl, jq, contract"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn examples_run_as_their_users() {
    let port = testkit::free_port().unwrap();
    let smtp = format!("{{ address = '127.0.0.1:{port}', from = 'a@example.com', allow_domains = ['example.com'] }}");
    let cluster = Cluster::start_with(3, &[("CONCLAVE_NOTIFY_SMTP", &smtp)]).unwrap();
    succeed(cluster.conclave(["iam", "create-user", "anna"]));
    let device = Device::enable(&cluster, "anna").await;
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("jwks"), TokenSigner::new().jwks()).unwrap();
    let examples = write_examples(&dir.path().join("examples"));

    let scripts = source_root().join("tests/it/docs/tasks");
    let endpoint = cluster.variable("CONCLAVE_ENDPOINTS").unwrap().split(',').next().unwrap();
    let shell = bash(dir.path())
        .envs([("CLUSTER", cluster.dir()), ("VENDOR", &source_root().join("tests/clients/python/vendor.py"))])
        .envs([("AWS_CLI", tool("aws-cli").unwrap())])
        .envs([("ENDPOINT", endpoint), ("MFA_SERIAL", &device.serial)]);
    succeed(shell.args([scripts.join("follow.sh")]));

    let followed = fs::read_to_string(dir.path().join("followed")).unwrap();
    let followed: BTreeSet<&str> = followed.lines().collect();
    let excused = || NOT_FOLLOWED.iter().flat_map(|(_, starts)| *starts);
    let is_missing = |name: &&String| !followed.contains(name.as_str()) && !excused().any(|it| name.starts_with(it));
    let missing: Vec<_> = examples.iter().filter(is_missing).collect();
    assert!(missing.is_empty(), "add these to follow.sh: {missing:#?}");
    let stale: Vec<_> = excused().filter(|start| !examples.iter().any(|name| name.starts_with(**start))).collect();
    assert!(stale.is_empty(), "these examples no longer exist: {stale:#?}");
}

/// Writes each example to a file, and returns their names: `PAGE: HEADING`, then `PAGE: HEADING 2` and so on.
fn write_examples(dir: &Path) -> Vec<String> {
    let mut names = Vec::new();
    for section in SECTIONS {
        fs::create_dir_all(dir.join(section)).unwrap();
        for page in fs::read_dir(source_root().join("deploy/docs").join(section)).unwrap().map(Result::unwrap) {
            let mut counts = BTreeMap::new();
            for block in read_blocks(page.path()).into_iter().filter(|block| block.language == "sh") {
                let name = format!("{section}/{}: {}", page.file_name().display(), block.heading.replace('`', ""));
                let count = *counts.entry(name.clone()).and_modify(|count| *count += 1).or_insert(1);
                let name = if count == 1 { name } else { format!("{name} {count}") };
                let lines = block.text.split_inclusive('\n');
                let text: String = lines.filter(|line| !ON_A_NODE.iter().any(|it| line.starts_with(it))).collect();
                fs::write(dir.join(&name), text).unwrap();
                names.push(name);
            }
        }
    }
    names
}
