//! `cluster replace-node` swaps a dead node, a live node or the leader, and never reduces the number of voters.

use std::time::Duration;

use regex::Regex;
use testkit::{WAIT_TIMEOUT, scaled, until};

use super::crashes::{pause_within, random};
use super::{asides, assert_refused, assert_refused_without_changes};
use crate::support::joined_cluster::{HOST, JoinedCluster, SHARED_HOST};

#[ignore = "cluster"]
#[test]
fn dead_node_is_replaced_on_its_own_machine() {
    let mut cluster = JoinedCluster::start(3);
    cluster.create_secret("db", "correct horse");
    cluster.assert_readable(3, "db", "correct horse");

    // A member's directories are off limits, whether it is running or not.
    let (_, plain) = cluster.create_token();
    assert_refused(&cluster.join(cluster.machine(3), &plain), "in use by a running server");
    cluster.kill(3);
    let machine = cluster.take_machine(3);
    assert_refused_without_changes(&machine, &cluster.join(&machine, &plain), "cluster replace-node 3");

    // A second token replaces an unused one, but not a replacement in progress.
    let (superseded, _) = cluster.create_replacement_token(3);
    let (id, token) = cluster.create_replacement_token(3);
    assert_eq!(cluster.join_status(superseded)["status"], "revoked");
    let keyfile = machine.dir().join("root.keyfile");
    cluster
        .join_without_keyfile(&machine, &token)
        .args(["--keyfile"])
        .args([keyfile])
        .run()
        .unwrap()
        .success()
        .unwrap();
    assert_refused(&cluster.conclave(["cluster", "replace-node", "3", "--host", HOST]), "already replacing node 3");
    assert_refused(&cluster.conclave(["cluster", "replace-node", "9", "--host", HOST]), "not a member");

    // Until the new node starts, the old one stays a member and the join shows why.
    until("the problem to be recorded", WAIT_TIMEOUT, || Ok(cluster.join_status(id)["problem"].as_str().map(drop)))
        .unwrap();
    assert_eq!(Vec::from_iter(cluster.roles().into_keys()), [1, 2, 3]);

    assert!(asides(&machine.data_dir())[0].join("audit").is_dir());
    cluster.put_machine(id, machine);
    cluster.start_node(id);
    cluster.wait_for_voters(&[1, 2, id]);
    cluster.assert_readable(id, "db", "correct horse");
    let merged = || Ok(cluster.machine(id).log().contains("merged a former audit trail").then_some(()));
    until("the former audit trail to be merged", WAIT_TIMEOUT, merged).unwrap();
}

#[ignore = "cluster"]
#[test]
fn sole_voter_is_replaced() {
    let mut cluster = JoinedCluster::start(1);
    cluster.create_secret("db", "correct horse");
    let token = cluster.create_replacement_token(1);
    cluster.join_and_start(cluster.new_machine(), &token);
    cluster.wait_for_voters(&[2]);
    cluster.kill(1);
    cluster.assert_readable(2, "db", "correct horse");
}

#[ignore = "cluster"]
#[test]
fn replacement_keeps_three_voters_through_leader_crashes() {
    let mut cluster = JoinedCluster::start(3);
    let mut random = random();
    let voters = Regex::new(r"raft.* voters=(\d+)").unwrap();
    let mut members = vec![1, 2, 3];
    let offsets: Vec<usize> = members.iter().map(|id| until_three_voters(&cluster, *id)).collect();
    for round in 0..scaled(2_usize) {
        let leader = cluster.leader();
        let old = if round % 2 == 0 { leader } else { *members.iter().find(|id| **id != leader).unwrap() };
        let token = cluster.create_replacement_token(old);
        cluster.join_and_start(cluster.new_machine(), &token);
        pause_within(Duration::from_millis(900), &mut random);
        cluster.start_node(leader);

        members.retain(|id| *id != old);
        members.push(token.0);
        cluster.wait_for_join(token.0, "joined");
        cluster.kill(old);
        cluster.wait_for_voters(&members);
    }

    // Every node logs each membership that it sees. The first three were present while the cluster was still growing.
    for (id, offset) in
        [1, 2, 3].into_iter().zip(offsets).chain(members.iter().filter(|id| **id > 3).map(|id| (*id, 0)))
    {
        let log = cluster.machine(id).log();
        let counts = voters.captures_iter(&log[offset..]).map(|found| found[1].parse::<usize>().unwrap());
        // A new node replays the cluster's history.
        let counts: Vec<usize> = counts.skip_while(|count| id > 3 && *count < 3).collect();
        assert!(counts.iter().all(|count| *count == 3), "node {id} saw {counts:?} voters");
    }
}

/// Waits until a node has logged a membership with three voters, and returns the length of its log.
fn until_three_voters(cluster: &JoinedCluster, id: u64) -> usize {
    let logged = || Ok(Some(cluster.machine(id).log()).filter(|log| log.contains("voters=3")).map(|log| log.len()));
    until("a node to log three voters", WAIT_TIMEOUT, logged).unwrap()
}

#[ignore = "cluster"]
#[test]
fn replacement_keeps_names_and_settings() {
    let mut cluster = JoinedCluster::start_with(1, &["--host", SHARED_HOST]);
    let wait_for = |cluster: &JoinedCluster, line: &[&str], expected: &str| {
        let found =
            until(expected, WAIT_TIMEOUT, || Ok(cluster.json(line).to_string().contains(expected).then_some(())));
        found.unwrap_or_else(|error| panic!("{error}: {}", cluster.json(line)));
    };
    wait_for(&cluster, &["cluster", "config", "get", "cluster.hosts"], SHARED_HOST);
    cluster.json(&["cluster", "config", "set", "audit.days=2555"]);
    cluster.json(&["cluster", "config", "unset", "audit"]);
    cluster.add_node();
    let created = cluster.json(&["cluster", "join-token", "create", "--host", HOST, "--host", "alias.test"]);
    let old = created["id"].as_u64().unwrap();
    cluster.join_and_start(cluster.new_machine(), &(old, created["token"].as_str().unwrap().to_owned()));
    cluster.wait_for_join(old, "joined");
    assert!(cluster.machine(old).has_host(SHARED_HOST));
    cluster.json(&["cluster", "config", "set", "cluster.hosts=['localhost']"]);
    for id in [1, 2, old] {
        cluster.wait_for_host(id, SHARED_HOST, false);
        assert!(cluster.machine(id).has_host("localhost"));
        assert_eq!(cluster.machine(id).has_host("alias.test"), id == old);
    }

    cluster.kill(old);
    let machine = cluster.take_machine(old);
    let ca = machine.dir().join("tls/webhook.pem");
    let shared_name = format!("localhost:{}", machine.client_port);
    std::fs::copy(cluster.safe().join("client-ca.pem"), &ca).unwrap();
    machine.edit_config(|text| {
        format!("{text}[audit]\nmax_bytes = 99999999999\n[reads]\nlease = true\n[notify]\nca = {ca:?}\n")
    });
    let token = cluster.create_replacement_token(old);
    cluster.join_and_start(machine, &token);
    cluster.wait_for_join(token.0, "joined");

    cluster.json(&["secret", "list", "--endpoints", &shared_name]);
    for difference in ["[audit] differs in max_bytes", "[reads] differs in lease", "[notify] differs in ca"] {
        wait_for(&cluster, &["cluster", "config", "get"], difference);
    }
    wait_for(&cluster, &["cluster", "config", "get", "audit.days"], &format!("\"nodes\":[1,2,{}]", token.0));
    assert_eq!(cluster.json(&["cluster", "config", "get", "audit.days"])["settings"][0]["value"], 2555);
    for change in ["added", "promoted", "removed"] {
        wait_for(&cluster, &["audit", "lookup", "--event", "ChangeMembership"], change);
    }
}

#[ignore = "cluster"]
#[test]
fn protected_keyfile_stays_off_the_disk() {
    let mut cluster = JoinedCluster::start(1);
    let machine = cluster.new_machine();
    let copy = machine.dir().join("root.keyfile");
    let protected = cluster.path().join("protected.keyfile");
    std::fs::copy(cluster.keyfile(), &protected).unwrap();
    let (mut id, token) = cluster.create_token();
    let join = cluster.join_without_keyfile(&machine, &token).args(["--no-copy", "--keyfile"]).args([&protected]);
    join.run().unwrap().success().unwrap();
    assert!(!copy.exists());

    // Later joins on this machine need no option, and are given another copy of the keyfile.
    let mut join_again = |lacks_keyfile: bool| {
        cluster.json(&["cluster", "join-token", "revoke", &id.to_string()]);
        cluster.wait_for_join(id, "revoked");
        let token = cluster.create_token();
        id = token.0;
        if lacks_keyfile {
            std::fs::remove_file(&protected).unwrap();
            let refused = cluster.join(&machine, &token.1).run().unwrap();
            assert_eq!(refused.code, Some(1), "{refused:?}");
            assert!(refused.stderr.contains("protected.keyfile is missing"), "{refused:?}");
            std::fs::copy(cluster.keyfile(), &protected).unwrap();
        }
        let joined = cluster.join(&machine, &token.1).run().unwrap();
        assert!(joined.code == Some(0) && !copy.exists(), "{joined:?}");
        joined.stderr
    };
    assert!(!join_again(false).contains("warning"));
    join_again(true);
    let setting = format!("keyfile = \"{}\"", protected.display());
    machine.edit_config(|text| text.replace(&setting, "keyfile_credential = 'root.keyfile'"));
    assert!(join_again(false).contains("systemd credential"));

    // Only the unit receives the credential, which must not fail the check before an upgrade.
    let check = cluster.program(["server", "--check", "--config"]).args([machine.config()]);
    assert!(check.run().unwrap().success().unwrap().contains("unsealing was not tested"));

    cluster.server_env.insert("CREDENTIALS_DIRECTORY", cluster.safe().display().to_string());
    cluster.put_machine(id, machine);
    cluster.start_node(id);
    cluster.wait_for_join(id, "joined");
}

#[ignore = "cluster"]
#[test]
fn drill_or_clone_cannot_take_a_production_machine() {
    const DRILL: u64 = 101;
    const CLONE: u64 = 102;
    let mut cluster = JoinedCluster::start(2);
    cluster.json(&["cluster", "config", "set", &format!("cluster.hosts=['{SHARED_HOST}']")]);
    let backups = cluster.path().join("backups");
    std::fs::create_dir(&backups).unwrap();
    cluster.json(&["backup", "create", "--to", backups.to_str().unwrap()]);
    let [of_drill, of_clone] = [(DRILL, "--drill"), (CLONE, "--as-new-cluster")].map(|(id, option)| {
        let machine = cluster.new_machine();
        let restore = cluster.program(["restore", option, "--host", HOST, "--keyfile"]);
        restore.args([&cluster.keyfile(), &backups]).args(machine.options()).run().unwrap().success().unwrap();
        let ca = [("CONCLAVE_CA", machine.dir().join("tls/client-ca.pem"))];
        cluster.put_machine(id, machine);
        cluster.start_node(id);

        let health = cluster.at(&[1, id], ["cluster", "health"]).envs(ca.clone());
        let is_reported = || Ok(health.run()?.stdout.contains("do not share their data").then_some(()));
        until("the mixed endpoints to be reported", WAIT_TIMEOUT, is_reported).unwrap();
        let create = cluster.at(&[id], ["cluster", "join-token", "create", "--host", HOST]).envs(ca);
        let token = until("a token", WAIT_TIMEOUT, || Ok(create.run()?.success().ok())).unwrap();
        assert!(!cluster.machine(id).has_host(SHARED_HOST), "{option}");
        token
    });
    assert!(!cluster.at(&[1, 2], ["cluster", "health"]).run().unwrap().stdout.contains("do not share their data"));

    let set = cluster.at(&[CLONE], ["cluster", "config", "set", "cluster.hosts=['clone.test']"]);
    set.envs([("CONCLAVE_CA", cluster.machine(CLONE).dir().join("tls/ca.pem"))]).run().unwrap().success().unwrap();
    cluster.wait_for_host(CLONE, "clone.test", true);

    cluster.kill(2);
    assert_refused(&cluster.at(&[DRILL], ["cluster", "replace-node", "2", "--host", HOST]), "restore drill");
    let machine = cluster.machine(2);
    assert_refused_without_changes(machine, &cluster.join(machine, &of_drill), "restore drill");
    assert_refused_without_changes(machine, &cluster.join(machine, &of_clone), "another cluster");
    let on_spare = cluster.join(&cluster.new_machine(), &of_drill).run().unwrap();
    assert!(on_spare.code == Some(0) && on_spare.stderr.contains("restore drill"), "{on_spare:?}");
}
