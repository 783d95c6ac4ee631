//! Joining works after an upgrade, a restore, a recovery, and the rotation of CAs and keys.

use testkit::{WAIT_TIMEOUT, until};

use super::{assert_refused, assert_refused_without_changes};
use crate::support::joined_cluster::{HOST, JoinedCluster, SHARED_HOST};

#[ignore = "cluster"]
#[test]
fn members_are_joined_and_replaced_by_host() {
    let (mut cluster, _) = JoinedCluster::init(&[], "");
    cluster.start_node(1);
    cluster.create_secret("db", "correct horse");

    let token = cluster.create_token();
    cluster.join_and_start(cluster.new_machine(), &token);
    cluster.wait_for_join(token.0, "joined");
    let replacement = cluster.create_replacement_token(1);
    cluster.join_and_start(cluster.new_machine(), &replacement);
    cluster.wait_for_voters(&[token.0, replacement.0]);
    cluster.assert_readable(replacement.0, "db", "correct horse");

    cluster.json(&["cluster", "set-voters", "--yes", &replacement.0.to_string()]);
    assert_refused(&cluster.conclave(["cluster", "remove-node", HOST]), "is ambiguous");
    let created = cluster.json(&["cluster", "replace-node", &token.0.to_string(), "--host", "b1.invalid"]);
    assert_eq!(created["standby"], true);
    assert_eq!(cluster.json(&["cluster", "join-token", "revoke", "b1.invalid"])["id"], created["id"]);
}

#[ignore = "cluster"]
#[test]
fn former_machine_joins_a_restored_cluster() {
    let mut cluster = JoinedCluster::start_with(2, &["--host", SHARED_HOST]);
    cluster.create_secret("db", "correct horse");
    let (_, open) = cluster.create_token();
    let backups = cluster.path().join("backups");
    std::fs::create_dir(&backups).unwrap();
    cluster.json(&["backup", "create", "--to", backups.to_str().unwrap()]);

    let [mut first, mut second] = [1, 2].map(|id| cluster.take_machine(id));
    first.destroy();
    second.kill();
    let restore = cluster.program(["restore", "--host", HOST, "--keyfile"]).args([cluster.keyfile(), backups]);
    restore.args(first.options()).run().unwrap().success().unwrap();
    assert!(first.has_host(SHARED_HOST));
    cluster.put_machine(101, first);
    cluster.start_node(101);
    cluster.wait_for_voters(&[101]);
    assert_refused_without_changes(&second, &cluster.join(&second, &open), "does not know this join token");

    let token = cluster.create_token();
    cluster.join_and_start(second, &token);
    cluster.wait_for_voters(&[101, 102]);
    cluster.assert_readable(102, "db", "correct horse");
    cluster.wait_for_host(102, SHARED_HOST, true);
}

#[ignore = "cluster"]
#[test]
fn node_joins_after_cas_and_keys_were_rotated() {
    let mut cluster = JoinedCluster::start(1);
    // Certificates are checked at least 36 times per lifetime.
    cluster.server_env.insert("CONCLAVE_TLS_CERTIFICATE_LIFETIME_S", "120".to_owned());
    cluster.start_node(1);
    cluster.json(&["operator", "rotate-barrier"]);
    cluster.json(&["cluster", "authority", "rotate", "node"]);
    cluster.json(&["cluster", "authority", "rotate", "server"]);
    let old_node_ca_dropped =
        || Ok(cluster.machine(1).log().contains("the previous CA is no longer trusted").then_some(()));
    until("the previous node CA to be dropped", WAIT_TIMEOUT, old_node_ca_dropped).unwrap();

    // The new node's server certificate is from a CA that is dropped before the node first starts.
    let token = cluster.create_token();
    let machine = cluster.new_machine();
    cluster.join(&machine, &token.1).run().unwrap().success().unwrap();
    cluster.json(&["cluster", "authority", "rotate", "server", "--drop"]);
    cluster.put_machine(token.0, machine);
    cluster.start_node(token.0);
    let list = cluster.at(&[token.0], ["secret", "list"]);
    until("a certificate from the new CA", WAIT_TIMEOUT, || Ok(list.run()?.success().ok())).unwrap();
    cluster.wait_for_voters(&[1, token.0]);
    cluster.create_secret("db", "correct horse");
    cluster.assert_readable(token.0, "db", "correct horse");
}

#[ignore = "cluster"]
#[test]
fn nodes_join_a_recovered_cluster() {
    let mut cluster = JoinedCluster::start_with(3, &["--host", SHARED_HOST]);
    cluster.create_secret("db", "correct horse");
    let (_, open) = cluster.create_token();
    cluster.assert_readable(1, "db", "correct horse");
    (1..=3).for_each(|id| cluster.kill(id));
    let [mut second, third] = [2, 3].map(|id| cluster.take_machine(id));
    second.destroy();

    let recover = ["cluster", "recover", "--output", "json", "--config"];
    let recover = || cluster.program(recover).args([cluster.machine(1).config()]);
    let plan = recover().run().unwrap().json().unwrap();
    recover().args(["--apply", plan["code"].as_str().unwrap()]).run().unwrap().success().unwrap();
    cluster.start_node(1);
    let mut voters = Vec::from_iter(cluster.roles().into_keys());
    assert_refused_without_changes(&second, &cluster.join(&second, &open), "does not know this join token");

    for machine in [second, third] {
        let token = cluster.create_token();
        assert!(token.0 > 3, "ID {} was used before the recovery", token.0);
        cluster.join_and_start(machine, &token);
        voters.push(token.0);
        cluster.wait_for_voters(&voters);
        cluster.wait_for_host(token.0, SHARED_HOST, true);
        cluster.assert_readable(token.0, "db", "correct horse");
    }
}
