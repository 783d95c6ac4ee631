//! The part of the canary test that covers support bundles: with a quorum, without one, and of a stopped node.

use std::collections::BTreeMap;
use std::fs;

use testkit::{Canary, Cluster, Program, WAIT_TIMEOUT, free_port, until};

use crate::support::health::{NO_ARGUMENTS, succeed};

const SECRET_NAME: &str = "canary-name-of-the-backup-credentials";
const TOKEN: &str = "canary-token-of-the-collector";
const PASTED: &str = "canary-password-in-the-configuration";

/// Stops the cluster, which must have three nodes.
pub(super) fn expect_clean_bundles(cluster: &Cluster, mut needles: Vec<(String, Vec<u8>)>) {
    let dir = cluster.dir().join("nodes/1");
    needles.extend([SECRET_NAME, TOKEN, PASTED].map(|text| (text.to_owned(), text.into())));
    for name in ["root.keyfile", "tls/node.key", "tls/server.key", "../../operator/root.key"] {
        let text = fs::read_to_string(dir.join(name)).unwrap();
        needles.push((name.to_owned(), text.lines().find(|line| !line.starts_with('-')).unwrap().into()));
    }
    let scanner = Canary::new(needles).unwrap();
    put_canaries_in_settings(cluster);
    let bundle = |conclave: Program| {
        let local = ["support-bundle", "--config", "conclave.toml", "--log", "root.keyfile"];
        let logs = cluster.nodes().unwrap().into_iter().map(|node| format!("--log={}", node.log.display()));
        extract(conclave.in_directory(&dir).args(local).args(logs), &scanner)
    };

    let files = bundle(cluster.conclave(NO_ARGUMENTS));
    for name in ["health", "status", "certificates", "settings", "quotas", "seal", "joins", "backups", "upgrade"] {
        let text = files.get(&format!("cluster/{name}.json")).unwrap_or_else(|| panic!("{}", files["README.txt"]));
        serde_json::from_str::<serde_json::Value>(text).unwrap();
    }
    assert!(files["metrics/node-3-second.txt"].contains("conclave_build_info"));
    assert!(files["node/check.txt"].contains("can start") && files["node/files.txt"].contains("root.keyfile"));

    cluster.kill_9(&[2, 3]).unwrap();
    assert!(bundle(cluster.conclave(NO_ARGUMENTS))["cluster/health.json"].contains("no quorum"));

    cluster.kill_9(&[1]).unwrap();
    let config = fs::read_to_string(dir.join("conclave.toml")).unwrap();
    fs::write(dir.join("conclave.toml"), format!("# {PASTED}\nnotify = '{PASTED}'\n{config}")).unwrap();
    let files = bundle(Program::new(cluster.provision().binary(), &dir));
    assert!(files["node/check.txt"].contains("error") && files["logs/2.txt"].contains("the node listens"));
}

/// Makes a secret's name appear in the backup status and in the leader's log, and a token in a setting.
fn put_canaries_in_settings(cluster: &Cluster) {
    let closed = format!("https://127.0.0.1:{}", free_port().unwrap());
    succeed(cluster.conclave(["secret", "create", SECRET_NAME]).stdin("not an access key"));
    let schedule = cluster.conclave("backup schedule set --to s3://bucket/prefix --every 5m".split(' '));
    succeed(schedule.args(["--endpoint-url", &closed, "--credentials-secret", SECRET_NAME]));
    succeed(cluster.conclave(["cluster", "config", "set", &format!("audit.https.url={closed}/{TOKEN}")]));
    let has_failed = || Ok(cluster.conclave(["cluster", "health"]).run()?.stdout.contains("an error").then_some(()));
    until("the backup to fail", WAIT_TIMEOUT, has_failed).unwrap();
}

/// Creates a bundle, unpacks it with `tar`, scans it, and returns the text of each file.
fn extract(command: Program, scanner: &Canary) -> BTreeMap<String, String> {
    let home = tempfile::tempdir().unwrap();
    succeed(command.args(["--out"]).args([home.path().join("bundle.tar.gz")]));
    let listed =
        succeed(Program::new("/bin/tar", home.path()).in_directory(home.path()).args(["-xvzf", "bundle.tar.gz"]));
    let scan = scanner.scan([home.path()]).unwrap();
    assert!(scan.findings.is_empty(), "{scan:?}");
    let read =
        |path: &str| (path.split_once('/').unwrap().1.to_owned(), fs::read_to_string(home.path().join(path)).unwrap());
    listed.lines().map(read).collect()
}
