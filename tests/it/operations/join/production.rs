//! Joining nodes inherit the options of `init`, and the production checklist prints working fixes.

use std::fs;

use testkit::free_port;

use super::assert_refused;
use crate::support::health::{Health, NO_ARGUMENTS, scrape, succeed};
use crate::support::joined_cluster::{HOST, JoinedCluster, token_of};

const PRODUCTION: &[&str] = &["--production"];

#[ignore = "cluster"]
#[test]
fn options_are_inherited_and_checklist_fixes_work() {
    let device = tempfile::tempdir_in("/dev/shm").unwrap();
    let protect = ["--protect-keyfile", device.path().to_str().unwrap()];
    let console = free_port().unwrap().to_string();
    let mut cluster =
        JoinedCluster::start_with(1, &[&protect[..], &["--peer-unseal", "--console-port", &console]].concat());
    let health = Health(cluster.conclave(NO_ARGUMENTS));

    // Another key is never overwritten, and the token stays unused.
    let stored = device.path().join("conclave.keyfile");
    fs::write(&stored, "another key").unwrap();
    let token = cluster.create_token();
    let machine = cluster.new_machine();
    assert_refused(&cluster.join(&machine, &token.1), "is not this cluster's keyfile");
    assert!(!machine.dir().exists());
    fs::remove_file(&stored).unwrap();
    cluster.join_and_start(machine, &token);
    cluster.wait_for_join(2, "joined");
    assert!(stored.exists() && [1, 2].iter().all(|id| !cluster.machine(*id).dir().join("root.keyfile").exists()));
    assert!(fs::read_to_string(cluster.machine(2).config()).unwrap().contains("peer_unseal = true"));

    protect_later(&mut cluster, &health, protect);

    cluster.create_token();
    let unused = health.expect_with(PRODUCTION, "join-token", "is unused");
    assert!(health.findings().iter().all(|finding| finding["check"] != "join-token"));
    unused.printed("production", "conclave cluster join-token revoke {}").run();
    unused.clears();

    let login = health.expect_with(PRODUCTION, "operator-login", "nobody");
    let add = login.printed("production", "conclave access add-person NAME --operator");
    add.with("NAME", "olga").run();
    login.clears();

    let unscraped = health.expect_with(PRODUCTION, "monitoring", "nothing has scraped");
    for id in cluster.running() {
        scrape(cluster.path(), &cluster.machine(id).client_address(), &cluster.safe().join("ca.pem"));
    }
    unscraped.clears();

    let backups = tempfile::tempdir().unwrap();
    cluster.json(&["backup", "create", "--to", backups.path().to_str().unwrap()]);
    fs::remove_file(&stored).unwrap();
    let spare = cluster.new_machine();
    let restore = cluster.program(["restore", "--drill", "--host", HOST, "--keyfile"]).args([cluster.keyfile()]);
    succeed(restore.args([backups.path()]).args(spare.options()));
    assert!(stored.exists() && !spare.dir().join("root.keyfile").exists());
}

/// Adds a node that opts out, and repairs it as the finding says.
fn protect_later(cluster: &mut JoinedCluster, health: &Health, protect: [&str; 2]) {
    let machine = cluster.new_machine();
    succeed(cluster.join(&machine, &cluster.create_token().1).args(["--protect-keyfile", "none"]));
    cluster.put_machine(3, machine);
    cluster.start_node(3);
    cluster.wait_for_join(3, "joined");

    let exposed = health.expect_with(PRODUCTION, "keyfile", "stores the keyfile");
    let replace = exposed.printed("keyfile", "conclave cluster replace-node {} --host {}").program();
    let (id, token) = token_of(&replace.args(["--output", "json"]).run().unwrap().json().unwrap());
    cluster.kill(3);
    let machine = cluster.take_machine(3);
    let home = tempfile::tempdir_in(cluster.path()).unwrap();
    let copy = home.path().join("copied.key");
    fs::copy(cluster.keyfile(), &copy).unwrap();
    let join = cluster.join_without_keyfile(&machine, &token).args(["--keyfile"]).args([&copy]);
    let joined = join.args(protect).run().unwrap();
    assert_eq!(joined.code, Some(0), "{joined:?}");
    assert!(joined.stderr.contains("copied.key is on the data disk"), "{joined:?}");
    assert!(fs::read_dir(machine.dir()).unwrap().all(|entry| !entry.unwrap().path().join("root.keyfile").exists()));
    cluster.put_machine(id, machine);
    cluster.start_node(id);
    cluster.wait_for_join(id, "joined");
    exposed.clears();

    let left_behind = health.expect_with(PRODUCTION, "keyfile", "copied.key");
    fs::remove_file(&copy).unwrap();
    left_behind.clears();
}
