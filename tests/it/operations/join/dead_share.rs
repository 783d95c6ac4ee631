//! A node stops and starts while the share that holds its backups and its audit file is down.

use std::fs;
use std::process::Command;

use testkit::provision::source_root;
use testkit::{WAIT_TIMEOUT, until};

use crate::support::joined_cluster::JoinedCluster;

#[ignore = "cluster"]
#[test]
fn node_restarts_while_share_is_down() {
    let (mut cluster, _) = JoinedCluster::init(&[], "");
    let [library, share, audit_file] = ["dead_share.so", "nas", "nas/audit.json"].map(|name| cluster.path().join(name));
    let source = source_root().join("tests/it/operations/join/dead_share.c");
    assert!(Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([&library, &source]).status().unwrap().success());
    fs::create_dir(&share).unwrap();
    cluster.server_env.insert("LD_PRELOAD", library.display().to_string());
    cluster.server_env.insert("SHARE", share.display().to_string());
    cluster.machine(1).edit_config(|text| format!("{text}\n[audit.file]\npath = '{}'\n", audit_file.display()));
    cluster.start_node(1);
    cluster.create_secret("before", "value");

    let down = share.with_extension("down");
    fs::write(&down, "").unwrap();
    let schedule = cluster.conclave(["backup", "schedule", "set", "--every", "1h", "--to"]).args([&share]);
    schedule.run().unwrap().success().unwrap();
    until("the backup to block", WAIT_TIMEOUT, || Ok(share.with_extension("listing").exists().then_some(()))).unwrap();
    assert!(cluster.stop(1).success());

    cluster.start_node(1);
    cluster.assert_readable(1, "before", "value");
    assert!(cluster.machine(1).log().contains("its file system is not responding"));

    fs::remove_file(down).unwrap();
    let has_read = || Ok(fs::read_to_string(&audit_file).ok().filter(|records| records.contains("GetSecretValue")));
    until("the sink to catch up", WAIT_TIMEOUT, has_read).unwrap();
}
