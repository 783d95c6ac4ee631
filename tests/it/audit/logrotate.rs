//! The packaged logrotate configuration rotates the file sink without losing or repeating a record.

use std::fs;
use std::path::Path;

use serde_json::Value;
use testkit::provision::source_root;
use testkit::{Cluster, Program, WAIT_TIMEOUT, requests, tool, until};
use uuid::Uuid;

const ROTATIONS: usize = 4;

#[ignore = "cluster, logrotate"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_record_is_in_one_rotated_file() {
    let home = tempfile::tempdir().unwrap();
    let logs = home.path().join("logs");
    fs::create_dir(&logs).unwrap();
    let packaged = fs::read_to_string(source_root().join("deploy/conclave.logrotate")).unwrap();
    // This machine has no user `conclave`.
    let config = packaged.replace("/var/log/conclave", &logs.display().to_string()).replace("su conclave conclave", "");
    fs::write(home.path().join("logrotate.conf"), config).unwrap();
    let logrotate = tool("logrotate").unwrap().join("usr/sbin/logrotate");
    let libraries = tool("logrotate").unwrap().join(format!("usr/lib/{}-linux-gnu", std::env::consts::ARCH));
    let logrotate = Program::new(logrotate, home.path())
        .args(["--force", "--state", "state", "logrotate.conf"])
        .in_directory(home.path())
        .envs([("LD_LIBRARY_PATH", libraries)]);

    let cluster = Cluster::start(1).unwrap();
    let setting = format!("audit.file.path={}", logs.join("audit.json").display());
    let set = cluster.conclave(["cluster", "config", "set", &setting]).run().unwrap();
    assert!(set.stderr.contains("On node 1, the file grows by about 1.3 kB for each request"), "{set:?}");
    let mut client = cluster.secrets(1).unwrap();
    client.create_secret(requests::create_secret("db", &Uuid::new_v4().to_string(), "value")).await.unwrap();

    let mut reads = Vec::new();
    for _ in 0..ROTATIONS {
        // These records are on their way to the file while it is renamed.
        while reads.len() < 20 || !fs::metadata(logs.join("audit.json")).is_ok_and(|file| file.len() > 0) {
            let response = client.get_secret_value(requests::secret_value("db", None)).await.unwrap();
            reads.push(response.metadata().get("conclave-request-id").unwrap().to_str().unwrap().to_owned());
        }
        logrotate.run().unwrap().success().unwrap();
    }

    assert!(logs.join(format!("audit.json.{ROTATIONS}.gz")).exists());
    let delivered = until("all reads to be delivered", WAIT_TIMEOUT, || {
        Ok(Some(recorded_reads(&logs)?).filter(|delivered| delivered.last() == reads.last()))
    });
    assert_eq!(delivered.unwrap(), reads);
}

/// Returns the request IDs of the reads in all files, oldest first.
fn recorded_reads(logs: &Path) -> anyhow::Result<Vec<String>> {
    let compressed = (2..=ROTATIONS).rev().map(|number| format!("audit.json.{number}.gz"));
    let files = compressed.chain(["audit.json.1", "audit.json"].map(str::to_owned)).map(|name| logs.join(name));
    let text = Program::new("gzip", logs).args(["-cdf"]).args(files.filter(|file| file.exists())).run()?.stdout;
    let events = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let reads = events.filter(|event| event["eventName"] == "GetSecretValue");
    Ok(reads.filter_map(|event| event["requestID"].as_str().map(str::to_owned)).collect())
}
