//! Repairs that must not depend on what they repair: expired certificates, changed addresses and a lost operator directory.

use std::fs;

use regex::Regex;
use testkit::{Program, Provision, WAIT_TIMEOUT, free_port, until};

use crate::support::joined_cluster::{HOST, JoinedCluster};

const ACCOUNT: &str = "123456789012";

/// Repeats a command until it succeeds and its output contains `expected`.
#[track_caller]
fn until_prints(command: &Program, expected: &str) {
    let printed = || Ok(command.run()?.ignoring_audit_gaps().success().ok().filter(|text| text.contains(expected)));
    assert!(until("a command", WAIT_TIMEOUT, printed).is_ok(), "expected {expected:?}: {:?}", command.run());
}

/// Follows "Unseal after certificates have expired" on two nodes, after root's certificate has expired too.
fn unseal_after_a_year(mut cluster: JoinedCluster, option: &str, credentials: &str) {
    let unseal = |cluster: &JoinedCluster| cluster.conclave(["operator", "unseal", option]).stdin(credentials);
    cluster.start_node(1);
    until_prints(&unseal(&cluster), "");
    let machine = cluster.new_machine();
    let (id, token) = cluster.create_token();
    until_prints(&cluster.join_without_keyfile(&machine, &format!("{token}\n{credentials}")).args([option]), "");
    cluster.put_machine(id, machine);
    cluster.start_node(id);
    until_prints(&unseal(&cluster), "");
    cluster.wait_for_voters(&[1, id]);
    cluster.create_secret("db", "correct horse");
    for node in [1, id] {
        let pins = || {
            let peers = fs::read(cluster.machine(node).data_dir().join("peers.json")).unwrap_or_default();
            let peers: serde_json::Value = serde_json::from_slice(&peers).unwrap_or_default();
            Ok(peers["pins"].as_object().filter(|pins| pins.len() == 2).map(drop))
        };
        until("the node to save its peer's key", WAIT_TIMEOUT, pins).unwrap();
    }

    let later = Provision::from_environment().unwrap().clock_offset_env(400).unwrap();
    cluster.server_env.extend(later.clone());
    for node in [1, id] {
        cluster.kill(node);
    }
    for node in [1, id] {
        cluster.start_node(node);
    }
    let pattern = Regex::new("--accept-certificate ([0-9a-f]{64},[0-9a-f]{64})`").unwrap();
    let fingerprints = until("both certificates to be refused", WAIT_TIMEOUT, || {
        let refused = unseal(&cluster).envs(later.clone()).run()?;
        anyhow::ensure!(refused.code == Some(1), "{refused:?}");
        Ok(pattern.captures(&refused.stderr).map(|found| found[1].to_owned()))
    })
    .unwrap();
    for (node, fingerprint) in [1, id].into_iter().zip(fingerprints.split(',')) {
        assert!(cluster.machine(node).log().contains(fingerprint));
    }
    let accept = ["--accept-certificate", &fingerprints];
    let as_root = cluster.conclave(["operator", "unseal"]).args(accept).envs(later.clone()).run().unwrap();
    assert!(as_root.stdout.contains("only root may unseal"), "an expired certificate is not root's: {as_root:?}");
    until_prints(&unseal(&cluster).args(accept).envs(later.clone()), "");

    let get = cluster.conclave(["secret", "get", "db"]).envs(later.clone());
    assert_ne!(get.run().unwrap().code, Some(0), "an unsealed node rejects the expired client");
    let renewed = cluster.path().join("renewed");
    let issue = cluster.program(["operator", "issue-root", "--account-id", ACCOUNT, "--dir"]).args([cluster.safe()]);
    issue.args(["--out"]).args([&renewed]).envs(later).run().unwrap().success().unwrap();
    for name in ["root.pem", "root.key"] {
        fs::rename(renewed.join(name), cluster.safe().join(name)).unwrap();
    }
    until_prints(&get, "correct horse");
}

#[ignore = "cluster, faketime"]
#[test]
fn year_off_is_survived_with_a_passphrase() {
    let passphrase = "correct horse battery staple\n";
    let options = ["--provider", "passphrase", "--passphrase-memory-mib", "64", "--account-id", ACCOUNT];
    unseal_after_a_year(JoinedCluster::init(&options, passphrase).0, "--with-passphrase", passphrase);
}

#[ignore = "cluster, faketime"]
#[test]
fn year_off_is_survived_with_shares() {
    let (cluster, created) =
        JoinedCluster::init(&["--provider", "shamir", "--threshold", "2", "--account-id", ACCOUNT], "");
    let share = |number: usize| format!("{}\n", created["shares"][number].as_str().unwrap());
    unseal_after_a_year(cluster, "--with-shares", &(share(0) + &share(2)));
}

/// Stops a node and gives it two new ports. Returns its new peer address.
fn renumber(cluster: &mut JoinedCluster, id: u64) -> String {
    cluster.kill(id);
    let mut machine = cluster.take_machine(id);
    let client = free_port().unwrap();
    let peer = free_port().unwrap();
    for (old, new) in [(machine.client_port, client), (machine.peer_port, peer)] {
        machine.edit_config(|text| text.replace(&format!(":{old}\""), &format!(":{new}\"")));
    }
    machine.client_port = client;
    machine.peer_port = peer;
    cluster.put_machine(id, machine);
    format!("{HOST}:{peer}")
}

#[ignore = "cluster"]
#[test]
fn nodes_change_their_addresses() {
    let mut cluster = JoinedCluster::start(3);
    let status = |cluster: &JoinedCluster, id| cluster.at(&[id], ["cluster", "status"]);

    // An address at which the leader cannot reach the node is reported, not recorded.
    let wrong = format!("{HOST}:{}", free_port().unwrap());
    cluster.server_env.insert("CONCLAVE_PEER_ADVERTISE", wrong.clone());
    cluster.start_node(3);
    until_prints(
        &cluster.conclave(["cluster", "config", "get", "--output", "json"]),
        &format!("cannot reach node 3 at {wrong}"),
    );
    cluster.server_env.remove("CONCLAVE_PEER_ADVERTISE");

    // One node moves to other ports and another name, and the leader replicates to it there.
    let moved = renumber(&mut cluster, 3);
    cluster
        .machine(3)
        .edit_config(|text| text.replacen(&format!("advertise = \"{HOST}"), "advertise = \"localhost", 1));
    cluster.start_node(3);
    until_prints(&status(&cluster, 1), &moved);
    cluster.create_secret("db", "correct horse");
    let renamed = format!("localhost:{}", cluster.machine(3).client_port);
    until_prints(&cluster.conclave(["secret", "get", "db", "--endpoints", &renamed]), "correct horse");
    until_prints(&cluster.conclave(["audit", "lookup", "--event", "ChangeMembership", "--output", "json"]), &moved);
    cluster.json(&["cluster", "join-token", "list"]);
    assert!(cluster.env()["CONCLAVE_ENDPOINTS"].contains(&renamed));

    // All nodes move at once, and need the overrides only until their addresses are recorded.
    let addresses = [1, 2, 3].map(|id| (id, renumber(&mut cluster, id)));
    let dial = format!("\n[peer.dial]\n{}", addresses.each_ref().map(|(id, at)| format!("{id} = '{at}'\n")).concat());
    for id in 1..=3 {
        cluster.machine(id).edit_config(|text| text + &dial);
        cluster.start_node(id);
    }
    for id in 1..=3 {
        for (_, address) in addresses.iter() {
            until_prints(&status(&cluster, id), address);
        }
    }
    for id in 1..=3 {
        cluster.machine(id).edit_config(|text| text.replace(&dial, ""));
        cluster.start_node(id);
    }
    let joined = cluster.add_node();
    cluster.assert_readable(joined, "db", "correct horse");
}

#[ignore = "cluster"]
#[test]
fn lost_operator_directory_is_rebuilt() {
    let mut cluster = JoinedCluster::start(2);
    cluster.create_secret("db", "correct horse");
    cluster.json(&["cluster", "join-token", "list"]);
    let env = cluster.env();
    let lost = cluster.path().join("lost");
    fs::rename(cluster.safe(), &lost).unwrap();
    let rebuild = cluster.program(["operator", "rebuild", "--config"]).args([cluster.machine(2).config()]);
    let rebuild = rebuild.args(["--out"]).args([cluster.safe()]);
    assert!(rebuild.run().unwrap().stderr.contains("Stop the node first"));
    cluster.kill(2);
    let keyfile = cluster.machine(2).dir().join("root.keyfile");
    fs::write(&keyfile, [7; 32]).unwrap();
    assert!(rebuild.run().unwrap().code == Some(1) && !cluster.safe().exists(), "the data alone is not enough");
    fs::copy(lost.join("root.keyfile"), keyfile).unwrap();
    rebuild.run().unwrap().success().unwrap();
    cluster.start_node(2);

    assert!(cluster.env() == env, "the endpoints and the access key are recovered");
    cluster.assert_readable(1, "db", "correct horse");
    let event = "RebuildOperatorDirectory";
    until_prints(&cluster.at(&[1], ["audit", "lookup", "--event", event, "--output", "json"]), "clientCaFingerprint");
    cluster.json(&["audit", "verify"]);

    // The lost certificate works until its CA is removed.
    let files = [("CONCLAVE_CA", "client-ca.pem"), ("CONCLAVE_CERT", "root.pem"), ("CONCLAVE_KEY", "root.key")];
    let old_root = cluster.at(&[1], ["secret", "get", "db"]).envs(files.map(|(name, file)| (name, lost.join(file))));
    until_prints(&old_root, "correct horse");
    cluster.json(&["cluster", "client-ca", "remove", cluster.safe().join("former-client-cas/1.pem").to_str().unwrap()]);
    until("the old root to be rejected", WAIT_TIMEOUT, || Ok(old_root.run()?.success().err())).unwrap();

    // Node 1 has only the lost CA in its file, but follows the cluster even while it is sealed.
    cluster.assert_readable(1, "db", "correct horse");
    cluster.at(&[1], ["operator", "seal", "--yes"]).run().unwrap();
    let is_sealed = || Ok(cluster.machine(1).log().contains("certificate_fingerprint").then_some(()));
    until("node 1 to restart sealed", WAIT_TIMEOUT, is_sealed).unwrap();
    let unseal = cluster.conclave(["operator", "unseal"]);
    let by_old_root = unseal.clone().envs(files.map(|(name, file)| (name, lost.join(file)))).run().unwrap();
    assert!(
        by_old_root.code != Some(0) && !cluster.machine(1).log().contains("unsealed by a client"),
        "{by_old_root:?}"
    );
    let is_serving = || {
        unseal.run()?;
        Ok(cluster.at(&[1], ["secret", "get", "db"]).run()?.success().ok())
    };
    until("the new root to unseal both nodes", WAIT_TIMEOUT, is_serving).unwrap();
    until_prints(&cluster.at(&[1], ["audit", "lookup", "--event", "Unseal", "--output", "json"]), "unsealedBy");

    for role in ["node", "server"] {
        assert_eq!(cluster.json(&["cluster", "authority", "import", role])["changed"], false);
    }
    cluster.json(&["cluster", "authority", "rotate", "server"]);
    until_prints(&cluster.conclave(["cluster", "authority", "rotate", "server", "--drop"]), "server CA 2");
    let joined = cluster.add_node();
    cluster.assert_readable(joined, "db", "correct horse");
}

#[ignore = "cluster"]
#[test]
fn unfencing_is_audited() {
    let mut cluster = JoinedCluster::start(3);
    cluster.create_secret("db", "correct horse");
    (1..=3).for_each(|id| cluster.assert_readable(id, "db", "correct horse"));
    (1..=3).for_each(|id| cluster.kill(id));
    let recover = cluster.program(["cluster", "recover", "--output", "json", "--config"]);
    let recover = recover.args([cluster.machine(3).config()]);
    let plan = recover.run().unwrap().json().unwrap();
    recover.args(["--apply", plan["code"].as_str().unwrap()]).run().unwrap().success().unwrap();
    cluster.start_node(3);
    cluster.json(&["cluster", "resume", "--yes"]);
    let fenced = cluster.server(1).run().unwrap();
    assert!(fenced.stderr.contains("conclave cluster unfence"), "{fenced:?}");
    cluster.kill(3);

    let note = |cluster: &JoinedCluster, id| cluster.machine(id).data_dir().join("unfenced");
    for id in 1..=2 {
        until_prints(&cluster.program(["cluster", "unfence", "--config"]).args([cluster.machine(id).config()]), "");
    }
    assert!(!note(&cluster, 2).exists(), "node 2 was never fenced");
    (1..=2).for_each(|id| cluster.start_node(id));
    until_prints(&cluster.at(&[1], ["audit", "lookup", "--event", "UnfenceNode", "--output", "json"]), "fencedByEpoch");
    until("the note to be removed", WAIT_TIMEOUT, || Ok((!note(&cluster, 1).exists()).then_some(()))).unwrap();
}
